//! No field of a request is ignored. The suite `sdk` walks through all fields that AWS's newest SDK has.

use dynamo_dynamodb_server::portable::settings;

use crate::support::*;

#[test]
fn a_field_that_the_operation_lacks_is_refused_at_any_depth() {
    let node = Node::with_table("N");
    let item = key("a", 1);
    let put = json!({"TableName": "things", "Item": item, "Guard": true});
    let condition = json!({"Item": item, "ConditionExpression": "attribute_exists(p)"});
    for (operation, parameters, name) in [
        ("PutItem", put.clone(), "Guard"),
        ("PutItem", json!({"Item": item, "Expected": {"p": {"Exists": false, "Guard": []}}}), "Guard"),
        ("TransactWriteItems", json!({"TransactItems": [{"Put": put}]}), "Guard"),
        ("BatchWriteItem", json!({"RequestItems": {"things": [{"PutRequest": condition}]}}), "ConditionExpression"),
        // Other operations have these fields.
        ("PutItem", json!({"Item": item, "FilterExpression": "a = b"}), "FilterExpression"),
        ("DeleteTable", json!({"IndexName": "by_i"}), "IndexName"),
        ("UpdateTable", json!({"OnDemandThroughput": {"ReadCapacityUnits": 1}}), "ReadCapacityUnits"),
        ("ListStreams", json!({"Guard": 1}), "Guard"),
    ] {
        let error = node.refuses(operation, parameters, &format!("knows no parameter {name} "));
        assert_eq!(error.name(), "ValidationException");
    }
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[test]
fn a_feature_that_is_missing_is_refused_unless_its_value_asks_for_nothing() {
    let node = Node::empty();
    node.ok("CreateTable", with(definition("N"), json!({"ResourcePolicy": "", "VectorIndexes": [], "Guard": null})));
    let later_check = node.raw("RestoreTableFromBackup", br#"{"VectorIndexOverride": [ ]}"#.into()).unwrap_err();
    assert!(later_check.message().contains("targetTableName"), "{later_check}");
    let export = json!({"TableArn": "things", "S3Bucket": "lake", "S3SseAlgorithm": "AES256"});
    let mut exporter = node.peer();
    exporter.rights.export_to = vec!["s3://lake".into()];
    exporter.refuses("ExportTableToPointInTime", export, "AES256 is not supported");
    let replica = json!({"ReplicaUpdates": [{"Create": {"RegionName": "us", "KMSMasterKeyId": "1234"}}]});
    node.refuses("UpdateTable", replica, "KMSMasterKeyId is not supported");
}

#[test]
fn a_definition_from_a_file_or_from_aws_keeps_its_guards_or_is_refused() {
    let read = |more| settings::read("things", &with(definition("N"), more), &mut Vec::new());
    assert!(read(json!({"ResourcePolicy": {"PolicyDocument": {}}})).unwrap()["ResourcePolicy"] == "{}");
    for (given, expected) in [
        (json!({"SSEDescription": {"Status": "ENABLED", "KMSMasterKeyArn": "theirs"}}), json!({"Enabled": true})),
        (json!({"SSESpecification": {"SSEEnabled": "true"}}), json!({"Enabled": true})),
        (
            json!({"SSESpecification": {"Enabled": true, "KMSMasterKeyId": "1234"}}),
            json!({"Enabled": true, "KMSMasterKeyId": "1234"}),
        ),
        (json!({"SSESpecification": {"SSEEnabled": false}}), Json::Null),
    ] {
        assert_eq!(read(given).unwrap()["SSESpecification"], expected);
    }
    let tags = read(json!({"Tags": {"aws:cloudformation:stack-name": "shop", "team": "a"}})).unwrap()["Tags"].take();
    assert_eq!(tags, json!([{"Key": "team", "Value": "a"}]));
}
