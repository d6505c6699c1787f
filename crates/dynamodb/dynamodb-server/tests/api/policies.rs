//! Which requests each call makes to the policies, and the policies of tables. `tenants` tries random calls.

use std::sync::Arc;

use dynamo_admission::Grant;
use dynamo_dynamodb_server::Rights;
use dynamo_policy::Policy;

use crate::{streams::streamed, support::*};

const TABLE: &str = "arn:aws:dynamodb:here:000000000000:table/things";
const DENIED: &str = "AccessDeniedException";

fn allowing(actions: &[&str], condition: &Json) -> Json {
    let actions = Vec::from_iter(actions.iter().map(|name| format!("dynamodb:{name}")));
    json!({"Effect": "Allow", "Action": actions, "Resource": [TABLE, format!("{TABLE}/*")], "Condition": condition})
}

fn caller(node: &Node, statements: &Json) -> Node {
    let mut peer = node.peer();
    peer.rights = role(statements);
    peer
}

fn of_table(effect: &str, action: &str, principal: &str) -> String {
    policy_text(
        &json!({"Sid": "guard", "Effect": effect, "Action": action, "Resource": "*", "Principal": {"AWS": principal}}),
    )
}

#[test]
fn a_refusal_names_the_caller_the_action_the_resource_and_the_statement() {
    let denial = json!({"Sid": "NoScans", "Effect": "Deny", "Action": "dynamodb:Scan", "Resource": "*"});
    let app = caller(&Node::with_table("N"), &json!([allowing(&["*"], &json!({})), denial]));
    assert_eq!(
        app.refuses("Scan", json!({"IndexName": "by_i"}), DENIED).message(),
        format!(
            "User: arn:aws:iam::000000000000:role/app is not authorized to perform: dynamodb:Scan on resource: \
             {TABLE}/index/by_i because statement 2 (NoScans) of the caller's policy denies it: nothing was read or \
             written"
        )
    );
}

#[test]
fn each_call_about_items_needs_its_own_action() {
    let node = Node::with_table("N");
    let one = || json!({"TableName": "things", "Key": key("a", 1)});
    let transact = |kind: &str, part: Json| json!({"TransactItems": [{kind: part}]});
    let statement = |text: &str| json!({"Statement": text});
    let update = json!({"UpdateExpression": "REMOVE x"});
    let calls = [
        ("PutItem", "PutItem", json!({"Item": key("a", 1)})),
        ("GetItem", "GetItem", one()),
        ("UpdateItem", "UpdateItem", one()),
        ("Scan", "Scan", json!({})),
        (
            "Query",
            "Query",
            json!({"KeyConditionExpression": "p = :p", "ExpressionAttributeValues": {":p": {"S": "a"}}}),
        ),
        ("BatchGetItem", "BatchGetItem", json!({"RequestItems": {"things": {"Keys": [key("a", 1)]}}})),
        (
            "BatchWriteItem",
            "BatchWriteItem",
            json!({"RequestItems": {"things": [{"PutRequest": {"Item": key("a", 2)}}]}}),
        ),
        ("GetItem", "TransactGetItems", transact("Get", one())),
        ("PutItem", "TransactWriteItems", transact("Put", json!({"TableName": "things", "Item": key("a", 3)}))),
        ("UpdateItem", "TransactWriteItems", transact("Update", with(one(), update))),
        (
            "ConditionCheckItem",
            "TransactWriteItems",
            transact("ConditionCheck", with(one(), json!({"ConditionExpression": "attribute_exists(p)"}))),
        ),
        ("PartiQLSelect", "ExecuteStatement", statement("SELECT * FROM things")),
        ("PartiQLInsert", "ExecuteStatement", statement("INSERT INTO things VALUE {'p': 'a', 's': 4}")),
        ("PartiQLUpdate", "ExecuteStatement", statement("UPDATE things SET x = 1 WHERE p = 'a' AND s = 4")),
        ("PartiQLDelete", "ExecuteStatement", statement("DELETE FROM things WHERE p = 'a' AND s = 4")),
        ("DeleteItem", "TransactWriteItems", transact("Delete", one())),
        ("DeleteItem", "DeleteItem", one()),
    ];
    for (action, operation, parameters) in calls {
        let others = json!({"Effect": "Allow", "NotAction": format!("dynamodb:{action}"), "Resource": "*"});
        caller(&node, &others).refuses(operation, parameters.clone(), &format!("perform: dynamodb:{action} "));
        caller(&node, &allowing(&[action], &json!({}))).ok(operation, parameters);
    }
}

#[test]
fn a_condition_on_attributes_covers_each_place_where_a_call_names_or_returns_one() {
    let node = Node::with_table("N");
    node.put(with(key("a", 1), json!({"open": {"N": "1"}, "salary": {"N": "9"}})));
    let open = json!({"ForAllValues:StringEquals": {"dynamodb:Attributes": ["p", "s", "open"]}});
    let app = caller(&node, &allowing(&["*"], &open));
    let one = |more: Json| with(json!({"Key": key("a", 1)}), more);
    let select = |text: &str| json!({"Statement": format!("SELECT {text}")});
    app.ok("GetItem", one(json!({"ProjectionExpression": "#o", "ExpressionAttributeNames": {"#o": "open"}})));
    app.ok("ExecuteStatement", select("s FROM things WHERE p = 'a'"));
    app.ok("Scan", json!({"Select": "COUNT"}));
    let on_failure =
        json!({"ConditionExpression": "attribute_not_exists(p)", "ReturnValuesOnConditionCheckFailure": "ALL_OLD"});
    for (operation, parameters) in [
        ("GetItem", one(json!({}))),
        ("GetItem", one(json!({"AttributesToGet": ["salary"]}))),
        ("GetItem", one(json!({"ProjectionExpression": "salary.part"}))),
        ("UpdateItem", one(json!({"UpdateExpression": "REMOVE salary"}))),
        ("UpdateItem", one(json!({"UpdateExpression": "SET #o = salary", "ExpressionAttributeNames": {"#o": "open"}}))),
        ("UpdateItem", one(json!({"ConditionExpression": "size(salary) > s"}))),
        ("UpdateItem", one(json!({"Expected": {"salary": {"Exists": false}}}))),
        ("UpdateItem", one(json!({"ReturnValues": "ALL_NEW"}))),
        ("UpdateItem", one(on_failure)),
        ("Scan", json!({"ProjectionExpression": "p", "FilterExpression": "attribute_exists(salary)"})),
        ("Scan", json!({"IndexName": "by_i", "Select": "COUNT"})),
        ("ExecuteStatement", select("s FROM things.by_i WHERE p = 'a'")),
        ("ExecuteStatement", select("* FROM things WHERE p = 'a'")),
        ("ExecuteStatement", select("s FROM things WHERE p = 'a' AND salary > 5")),
    ] {
        app.refuses(operation, parameters, DENIED);
    }
}

#[test]
fn a_condition_on_keys_allows_no_call_that_names_none() {
    let (node, stream) = streamed("NEW_IMAGE");
    let app = caller(&node, &allowing(&["*"], &json!({"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "a"}})));
    app.put(key("a", 1));
    let shard = node.ok("DescribeStream", json!({"StreamArn": stream}))["StreamDescription"]["Shards"][0].take();
    for (operation, parameters) in [
        ("Scan", json!({})),
        ("DeleteTable", json!({})),
        ("CreateBackup", json!({"BackupName": "all"})),
        ("ExportTableToPointInTime", json!({"TableArn": TABLE, "S3Bucket": "lake"})),
        ("GetShardIterator", json!({"StreamArn": stream, "ShardId": shard["ShardId"], "ShardIteratorType": "LATEST"})),
    ] {
        app.refuses(operation, parameters, "never holds for a call that names none");
    }
}

#[test]
fn a_policy_for_one_stream_finds_it_in_the_list_of_its_table() {
    let (node, stream) = streamed("NEW_IMAGE");
    let list = json!({"Effect": "Allow", "Action": "dynamodb:ListStreams", "Resource": "*"});
    let app =
        caller(&node, &json!([list, {"Effect": "Allow", "Action": "dynamodb:DescribeStream", "Resource": stream}]));
    assert_eq!(app.ok("ListStreams", json!({}))["Streams"][0]["StreamArn"], stream);
    app.refuses("ListStreams", json!({"TableName": "missing"}), DENIED);
    caller(&node, &list).refuses("ListStreams", json!({}), DENIED);
}

#[test]
fn a_tables_policy_allows_and_denies_and_never_locks_an_administrator_out() {
    let node = Node::with_table("N");
    let put = |text: String| json!({"ResourceArn": TABLE, "Policy": text});
    let about = || json!({"ResourceArn": TABLE});
    let nothing = json!({"Effect": "Allow", "Action": "dynamodb:ListTables", "Resource": "*"});
    let everything = allowing(&["*"], &json!({}));
    let app = "arn:aws:iam::000000000000:role/app";

    node.ok("PutResourcePolicy", put(of_table("Allow", "dynamodb:Scan", "000000000000")));
    caller(&node, &nothing).refuses("Scan", json!({}), DENIED);
    let revision = node.ok("PutResourcePolicy", put(of_table("Allow", "dynamodb:Scan", app)))["RevisionId"].take();
    caller(&node, &nothing).ok("Scan", json!({}));
    assert_eq!(node.ok("GetResourcePolicy", about())["RevisionId"], revision);
    node.refuses("DeleteResourcePolicy", with(about(), json!({"ExpectedRevisionId": "1"})), "PolicyNotFoundException");

    let lock = put(of_table("Deny", "dynamodb:*", "*"));
    caller(&node, &everything).refuses("PutResourcePolicy", lock.clone(), "ConfirmRemoveSelfResourceAccess");
    caller(&node, &everything).ok("PutResourcePolicy", with(lock, json!({"ConfirmRemoveSelfResourceAccess": true})));
    caller(&node, &everything).refuses("Scan", json!({}), "statement 1 (guard) of the table's policy denies it");
    caller(&node, &everything).refuses("DeleteResourcePolicy", about(), DENIED);
    node.ok("DeleteResourcePolicy", about());
    caller(&node, &everything).ok("Scan", json!({}));
}

#[test]
fn a_tables_policy_that_would_not_be_obeyed_is_refused() {
    let node = Node::empty();
    let other_table =
        of_table("Deny", "dynamodb:Scan", "*").replace(r#""Resource":"*""#, &format!(r#""Resource":"{TABLE}2""#));
    for (text, cause) in [
        (of_table("Allow", "dynamodb:Scan", "111122223333"), "names the account 111122223333"),
        (of_table("Deny", "dynamodb:Scann", "*"), "check its spelling"),
        (other_table, "names the table things2"),
        (format!("{:20481}", of_table("Deny", "dynamodb:Scan", "*")), "at most 20480"),
    ] {
        node.refuses("CreateTable", with(definition("N"), json!({"ResourcePolicy": text})), cause);
    }
    assert_eq!(node.ok("ListTables", json!({}))["TableNames"], json!([]));
}

#[test]
fn only_a_key_with_all_three_lists_sets_a_policy() {
    let mut node = Node::with_table("N");
    let put = json!({"ResourceArn": TABLE, "Policy": of_table("Allow", "dynamodb:*", "*")});
    node.rights = lists(&[], &["*"], &["*"]);
    node.refuses("PutResourcePolicy", put.clone(), DENIED);
    node.rights = lists(&["things"], &["th*"], &["*"]);
    node.ok("PutResourcePolicy", put);
}

#[test]
fn no_policy_reaches_beyond_its_grant() {
    let (node, stream) = streamed("NEW_IMAGE");
    node.ok("PutResourcePolicy", json!({"ResourceArn": TABLE, "Policy": of_table("Allow", "dynamodb:*", "*")}));
    let mut team = node.peer();
    team.rights = Rights::of_policy("role/team/app", Policy::allowing_all());
    team.rights.identities[0].bounds.push(Policy::of_grant("team-").into());
    team.rights.import_from = vec!["s3://lake".into()];
    let named = |name: &str| with(definition("N"), json!({"TableName": name}));
    let import = |name: &str| {
        let mut table = named(name);
        table.as_object_mut().unwrap().remove("LocalSecondaryIndexes");
        table["AttributeDefinitions"].as_array_mut().unwrap().pop();
        json!({"S3BucketSource": {"S3Bucket": "lake"}, "InputFormat": "DYNAMODB_JSON",
            "TableCreationParameters": table})
    };
    let restore = |source: &str, target: &str| {
        json!({"SourceTableName": source, "TargetTableName": target,
            "UseLatestRestorableTime": true})
    };

    team.ok("CreateTable", named("team-a"));
    assert_eq!(team.ok("ListTables", json!({}))["TableNames"], json!(["team-a"]));
    assert_eq!(team.raw("ListStreams", b"{}".into()).unwrap()["Streams"], json!([]));
    for (operation, parameters) in [
        ("GetItem", json!({"Key": key("a", 1)})),
        ("CreateTable", named("other")),
        ("DescribeStream", json!({"StreamArn": stream})),
        ("ImportTable", import("other")),
        ("RestoreTableToPointInTime", restore("things", "team-b")),
        ("RestoreTableToPointInTime", restore("team-a", "other")),
        (
            "RestoreTableFromBackup",
            json!({"BackupArn": format!("{TABLE}/backup/01700000000000-0a1b2c3d"), "TargetTableName": "team-b"}),
        ),
        ("UpdateTable", json!({"TableName": "team-a", "ReplicaUpdates": [{"Create": {"RegionName": "us"}}]})),
    ] {
        team.refuses(operation, parameters, "the grant of the caller's namespace does not allow it");
    }
    team.rights.grant = Some(Arc::new(Grant { prefix: "team-".into(), tables: Some(1), ..Grant::default() }));
    for (operation, parameters) in [
        ("CreateTable", named("team-b")),
        ("ImportTable", import("team-b")),
        ("RestoreTableToPointInTime", restore("team-a", "team-b")),
    ] {
        team.refuses(operation, parameters, "allows 1 tables");
    }
}
