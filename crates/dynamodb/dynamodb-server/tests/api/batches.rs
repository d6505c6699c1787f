//! Batches that can't be done as a whole.

use dynamo_item::Error;
use dynamo_test_long::long;

use crate::support::*;

fn puts(items: &[Json]) -> Json {
    let requests: Json = items.iter().map(|item| json!({"PutRequest": {"Item": item}})).collect();
    json!({"RequestItems": {"things": requests}})
}

#[test]
fn what_fails_is_unprocessed_unless_everything_fails() {
    let node = Node::with_table("N");
    node.fail("b", Error::Overloaded);
    let both = [key("a", 1), key("b", 1)];
    let failing = [key("b", 1)];
    assert_eq!(node.ok("BatchWriteItem", puts(&both))["UnprocessedItems"], puts(&failing)["RequestItems"]);
    node.refuses("BatchWriteItem", puts(&failing), "ThrottlingException");

    let how = json!({"ConsistentRead": true, "ProjectionExpression": "#p", "ExpressionAttributeNames": {"#p": "p"}});
    let gets = |keys: &[Json]| json!({"things": with(how.clone(), json!({"Keys": keys}))});
    let response = node.ok("BatchGetItem", json!({"RequestItems": gets(&both)}));
    assert_eq!(response, json!({"Responses": {"things": [{"p": {"S": "a"}}]}, "UnprocessedKeys": gets(&failing)}));
    node.refuses("BatchGetItem", json!({"RequestItems": gets(&failing)}), "ThrottlingException");
}

#[test]
fn a_write_of_unknown_outcome_is_not_called_unprocessed() {
    let node = Node::with_table("N");
    node.fail("b", Error::MayBeWritten);
    node.refuses("BatchWriteItem", puts(&[key("a", 1), key("b", 1)]), "InternalServerError");
}

#[test]
fn a_wrong_batch_writes_nothing() {
    let node = Node::with_table("N");
    node.refuses("BatchWriteItem", puts(&[key("a", 1), key("a", 1)]), "duplicates");
    node.refuses("BatchWriteItem", puts(&[key("a", 1), json!({})]), "ValidationException");
    node.refuses("BatchWriteItem", puts(&Vec::from_iter((0..26).map(|sort| key("a", sort)))), "equal to 25");
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[long]
#[test]
fn a_batch_reads_sixteen_megabytes_and_returns_the_other_keys() {
    let node = Node::with_table("N");
    let keys = Vec::from_iter((0..45).map(|sort| key("a", sort)));
    for key in keys.iter() {
        node.put(with(key.clone(), json!({"v": {"S": "x".repeat(400_000)}})));
    }
    let first = node.ok("BatchGetItem", json!({"RequestItems": {"things": {"Keys": keys}}}));
    let second = node.ok("BatchGetItem", json!({"RequestItems": first["UnprocessedKeys"]}));
    assert_eq!([first, second].map(|response| response["Responses"]["things"].as_array().unwrap().len()), [40, 5]);
}
