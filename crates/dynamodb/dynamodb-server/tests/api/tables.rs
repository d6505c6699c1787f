//! Creating, changing and deleting tables, and the cache of their definitions.

use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_item::Error;
use dynamo_test_long::long;

use crate::{
    memory::{PARTITIONS, START_SECONDS},
    support::*,
};

#[test]
fn only_a_valid_create_table_switches_tables_on() {
    let node = Node::empty();
    assert_eq!(node.ok("ListTables", json!({})), json!({"TableNames": []}));
    node.refuses("DescribeTable", json!({}), "Requested resource not found: Table: things not found");
    for operation in ["DescribeContinuousBackups", "UpdateContinuousBackups"] {
        node.refuses(operation, json!({}), "TableNotFoundException: Table not found: things");
    }
    node.refuses("SearchVectors", json!({}), "UnknownOperationException");
    for (change, text) in [
        (r#"{"TableName": "a b"}"#, "1 validation error detected: Value 'a b' at 'tableName' failed"),
        (r#"{"GlobalSecondaryIndexes": [{}]}"#, "Value null at 'globalSecondaryIndexes.1.member.keySchema'"),
        (r#"{"StreamSpecification": {"StreamEnabled": true}}"#, "StreamViewType must be specified"),
        (
            r#"{"GlobalTableSourceArn": "arn:aws:dynamodb:there:1:table/things"}"#,
            "GlobalTableSourceArn is not supported",
        ),
        (r#"{"LocalSecondaryIndexes": null}"#, "does not exactly match"),
        (r#"{"AttributeDefinitions": []}"#, "not defined"),
        (r#"{"KeySchema": []}"#, "keySchema"),
        (r#"{"BillingMode": null}"#, "must both be specified"),
    ] {
        node.refuses("CreateTable", with(definition("N"), parsed(change)), text);
    }
    assert!(node.state().active.is_none());
    assert_eq!(node.ok("CreateTable", definition("N"))["TableDescription"]["TableStatus"], "ACTIVE");
    node.refuses("CreateTable", definition("N"), "ResourceInUseException");
}

#[test]
fn switching_on_continuous_backups_reports_a_missing_table_first() {
    let on = json!({"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true}});
    Node::empty().refuses("UpdateContinuousBackups", on.clone(), "TableNotFoundException: Table not found: things");
    Node::with_table("N").refuses("UpdateContinuousBackups", on, "needs an archiver");
}

#[test]
fn tables_are_listed_in_pages() {
    let node = Node::empty();
    let names = Vec::from_iter((0..20).map(|number| format!("{number:0255}")));
    for name in &names {
        node.ok("CreateTable", with(definition("N"), json!({"TableName": name})));
    }
    let first = node.ok("ListTables", json!({"Limit": 10}));
    assert_eq!(first, json!({"TableNames": names[..10], "LastEvaluatedTableName": names[9]}));
    let second = node.ok("ListTables", json!({"Limit": 10, "ExclusiveStartTableName": names[9]}));
    assert_eq!(second, json!({"TableNames": names[10..]}));
}

#[test]
fn settings_and_tags_reach_other_nodes_at_once() {
    let node = Node::with_table("N");
    let changed = node.peer().ok("UpdateTable", json!({"DeletionProtectionEnabled": true}));
    node.refuses("DeleteTable", json!({}), "protected against deletion");
    let arn = &changed["TableDescription"]["TableArn"];
    let tag = |key| json!({"Key": key, "Value": ""});
    node.refuses("TagResource", json!({"ResourceArn": arn, "Tags": [tag("a"), tag("a")]}), "Duplicate Tag Keys");
    node.ok("TagResource", json!({"ResourceArn": arn, "Tags": [tag("a"), tag("b")]}));
    node.peer().ok("UntagResource", json!({"ResourceArn": arn, "TagKeys": ["a"]}));
    assert_eq!(node.ok("ListTagsOfResource", json!({"ResourceArn": arn})), json!({"Tags": [tag("b")]}));
}

#[test]
fn a_table_on_demand_says_since_when() {
    let node = Node::with_table("N");
    let since = || {
        node.ok("DescribeTable", json!({}))["Table"]["BillingModeSummary"]["LastUpdateToPayPerRequestDateTime"].take()
    };
    let change = |settings| {
        node.state().now_ms += MINUTE_MS;
        node.ok("UpdateTable", settings);
    };
    change(json!({"BillingMode": "PAY_PER_REQUEST"}));
    assert_eq!(since(), START_SECONDS as f64);
    let units = json!({"ReadCapacityUnits": 1, "WriteCapacityUnits": 2});
    change(json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": units}));
    change(json!({"BillingMode": "PAY_PER_REQUEST"}));
    assert_eq!(since(), (START_SECONDS + 180) as f64);
}

#[test]
fn a_table_gets_and_shows_only_the_encryption_that_its_cluster_declares() {
    let plain = Node::empty();
    let mut encrypted = plain.peer();
    encrypted.api.declared.volumes_encrypted = true;
    let mut stand_in = plain.peer();
    stand_in.api.declared.volumes_encrypted = true;
    stand_in.api.declared.accept_kms_keys = true;
    let wanted = |specification| json!({"SSESpecification": specification});
    let shown = |node: &Node| node.ok("DescribeTable", json!({}))["Table"]["SSEDescription"].take();
    let enabled = json!({"Status": "ENABLED", "SSEType": "KMS"});

    let create = with(definition("N"), wanted(json!({"Enabled": true})));
    plain.refuses("CreateTable", create.clone(), "does not declare that its volumes are encrypted");
    encrypted.ok("CreateTable", create);
    plain.refuses("UpdateTable", wanted(json!({"Enabled": true})), "does not declare");
    let restore = json!({"SSESpecificationOverride": {"Enabled": true}});
    plain.refuses("RestoreTableFromBackup", restore.clone(), "does not declare");
    plain.refuses("RestoreTableToPointInTime", restore, "does not declare");
    let import = json!({"TableCreationParameters": wanted(json!({"Enabled": true}))});
    plain.refuses("ImportTable", import, "does not declare");
    // A table that is stored with the setting can still be changed.
    plain.ok("UpdateTable", json!({"DeletionProtectionEnabled": true}));
    assert_eq!([shown(&plain), shown(&encrypted)], [Json::Null, enabled.clone()]);

    for (key, arn) in [
        ("1234", "arn:aws:kms:here:000000000000:key/1234"),
        ("alias/mine", "arn:aws:kms:here:000000000000:alias/mine"),
        ("arn:aws:kms:there:7:key/1234", "arn:aws:kms:there:7:key/1234"),
    ] {
        let update = wanted(json!({"Enabled": true, "SSEType": "KMS", "KMSMasterKeyId": key}));
        encrypted.refuses("UpdateTable", update.clone(), "KMSMasterKeyId is not supported");
        stand_in.ok("UpdateTable", update);
        assert_eq!(shown(&stand_in)["KMSMasterKeyArn"], arn);
        assert_eq!(shown(&encrypted), enabled);
    }
    stand_in.refuses("UpdateTable", wanted(json!({"KMSMasterKeyId": "1234"})), "only if Enabled is true");
    plain.ok("UpdateTable", wanted(json!({"Enabled": false})));
    assert_eq!(shown(&encrypted), Json::Null);
}

#[test]
fn a_description_shows_only_the_limits_that_apply() {
    let node = Node::with_table("N");
    let limits = |given| json!({"OnDemandThroughput": given});
    let shown = || node.ok("DescribeTable", json!({}))["Table"]["OnDemandThroughput"].take();
    node.ok("UpdateTable", limits(json!({"MaxReadRequestUnits": 5, "MaxWriteRequestUnits": 7})));
    let response = node.ok("UpdateTable", limits(json!({"MaxReadRequestUnits": -1})))["TableDescription"].take();
    assert_eq!(response["OnDemandThroughput"], json!({"MaxReadRequestUnits": -1, "MaxWriteRequestUnits": 7}));
    assert_eq!(shown(), json!({"MaxWriteRequestUnits": 7}));

    let units = json!({"ReadCapacityUnits": 1, "WriteCapacityUnits": 1});
    node.ok("UpdateTable", json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": units}));
    node.refuses("UpdateTable", limits(json!({"MaxReadRequestUnits": 5})), "BillingMode is PROVISIONED");
    node.ok("UpdateTable", json!({"BillingMode": "PAY_PER_REQUEST"}));
    assert_eq!(shown(), Json::Null);
}

#[test]
fn only_aws_may_set_a_tag_with_its_prefix() {
    let node = Node::empty();
    let tags = |key: &str| json!({"Tags": [{"Key": key, "Value": "x"}]});
    let table = json!({"ResourceArn": "arn:aws:dynamodb:here:000000000000:table/things"});
    node.refuses("CreateTable", with(definition("N"), tags("aws:team")), "only AWS may use");
    node.ok("CreateTable", with(definition("N"), tags("aws-team")));
    node.refuses("TagResource", with(table.clone(), tags("AWS:team")), "only AWS may use");
    assert_eq!(node.ok("ListTagsOfResource", table), tags("aws-team"));
    // A backup of an earlier release may have such a tag.
    ItemFormat::of_definition(&with(definition("N"), tags("aws:team")).to_string()).unwrap();
}

#[test]
fn of_two_changes_at_once_neither_is_lost() {
    let node = Node::with_table("N");
    let before = node.state().items.clone();
    node.ok("UpdateTable", json!({"DeletionProtectionEnabled": true}));
    let protect = node.state().requests.iter().rfind(|request| request.is_write()).cloned();
    node.state().items = before;
    node.state().racing = protect;
    node.refuses("DeleteTable", json!({}), "protected against deletion");
}

#[test]
fn a_description_counts_items_and_does_not_try_each_failing_partition() {
    let node = Node::with_table("N");
    for number in 0..30 {
        node.put(key(&number.to_string(), 0));
    }
    assert_eq!(node.ok("DescribeTable", json!({}))["Table"]["ItemCount"], 30);
    let catalog = std::mem::take(&mut node.state().requests)[0].partition;
    node.state().failing = (0..PARTITIONS)
        .filter(|partition| *partition != catalog)
        .map(|partition| (partition, Error::NoMajority))
        .collect();
    assert_eq!(node.ok("DescribeTable", json!({}))["Table"]["TableStatus"], "ACTIVE");
    assert!(node.state().requests.len() < PARTITIONS.into());
}

#[test]
fn a_node_with_an_outdated_definition_uses_the_new_table() {
    let node = Node::with_table("N");
    let peer = node.peer();
    for (sort_type, item) in [("N", key("a", 1)), ("S", json!({"p": {"S": "a"}, "s": {"S": "b"}}))] {
        peer.ok("DeleteTable", json!({}));
        peer.ok("CreateTable", definition(sort_type));
        node.put(item.clone());
        assert_eq!(peer.ok("Scan", json!({}))["Items"], json!([item]));
    }
    peer.ok("DeleteTable", json!({}));
    node.refuses("Scan", json!({}), "ResourceNotFoundException");
}

#[long]
#[test]
fn items_are_served_for_an_hour_without_the_catalog() {
    let node = Node::with_table("N").peer();
    node.sweep(50 * MINUTE_MS);
    node.fail("tables", Error::NoMajority);
    node.sweep(59 * MINUTE_MS);
    node.put(key("a", 1));
    node.refuses("GetItem", json!({"Key": {}}), "does not match the schema");
    node.sweep(2 * MINUTE_MS);
    node.refuses("GetItem", json!({"Key": key("a", 1)}), "ServiceUnavailable");
}

#[test]
fn a_name_is_free_only_when_every_partition_knows_of_the_deletion() {
    let node = Node::with_table("N");
    node.fail("b", Error::NoMajority);
    node.ok("DeleteTable", json!({}));
    assert_eq!(node.ok("DescribeTable", json!({}))["Table"]["TableStatus"], "DELETING");
    node.refuses("CreateTable", definition("N"), "ResourceInUseException");
    node.state().failing.clear();
    node.ok("CreateTable", definition("N"));
}
