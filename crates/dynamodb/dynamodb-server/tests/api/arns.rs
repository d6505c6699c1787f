//! The account in ARNs.

use crate::{streams::streamed, support::*};

const OURS: &str = "111111111111";

fn arn(account: &str) -> String {
    format!("arn:aws:dynamodb:here:{account}:table/things")
}

#[test]
fn the_arn_of_another_account_names_no_table_here() {
    let node = Node::with_table("N");
    let foreign = arn("222222222222");
    let put = json!({"TableName": foreign, "Item": key("a", 1)});
    for (operation, parameters) in [
        ("DeleteTable", json!({"TableName": foreign})),
        ("UntagResource", json!({"ResourceArn": foreign, "TagKeys": ["team"]})),
        ("DeleteBackup", json!({"BackupArn": format!("{foreign}/backup/1")})),
        ("PutItem", put.clone()),
        ("TransactWriteItems", json!({"TransactItems": [{"Put": put}]})),
        ("BatchWriteItem", json!({"RequestItems": {&foreign: [{"PutRequest": {"Item": key("a", 1)}}]}})),
    ] {
        let error = node.refuses(operation, parameters, "names the account 222222222222");
        assert_eq!(error.name(), "AccessDeniedException");
    }
    node.refuses("DeleteTable", json!({"TableName": "arn:aws:glue:here:000000000000:table/things"}), "tableName");
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[test]
fn a_declared_account_is_in_each_arn_and_earlier_arns_stay_valid() {
    let (mut node, earlier_stream) = streamed("KEYS_ONLY");
    node.refuses("DescribeTable", json!({"TableName": arn(OURS)}), "AccessDeniedException");
    node.api.declared.account = OURS.to_owned();
    for account in [OURS, "000000000000"] {
        let table = node.ok("DescribeTable", json!({"TableName": arn(account)}))["Table"].take();
        assert_eq!(table["TableArn"], arn(OURS));
        assert!(!table.to_string().contains(":000000000000:"), "{table}");
    }
    let listed = node.ok("ListStreams", json!({}))["Streams"][0]["StreamArn"].take();
    assert!(listed.as_str().unwrap().starts_with(&arn(OURS)), "{listed}");
    node.ok("DescribeStream", json!({"StreamArn": listed}));
    node.ok("DescribeStream", json!({"StreamArn": earlier_stream}));
}
