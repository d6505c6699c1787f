//! Single items: values, limits, errors and rights.

use base64::{Engine, engine::general_purpose::STANDARD};
use dynamo_item::Error;
use dynamo_test_long::long;
use proptest::{collection, prelude::*};

use crate::support::*;

fn value() -> BoxedStrategy<Json> {
    let leaf = prop_oneof![
        "(?s).{0,70}".prop_map(|text| json!({"S": text})),
        "-?(0\\.0{0,90}[1-9]|[1-9][0-9]{0,18}(\\.[0-9]{0,18}[1-9]|0{0,90}))".prop_map(|text| json!({"N": text})),
        any::<Vec<u8>>().prop_map(|bytes| json!({"B": STANDARD.encode(bytes)})),
        any::<bool>().prop_map(|truth| json!({"BOOL": truth})),
        collection::btree_set(".{0,3}", 1..4).prop_map(|members| json!({"SS": members})),
    ];
    let nested = leaf.boxed().prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            collection::vec(inner.clone(), 0..4).prop_map(|list| json!({"L": list})),
            collection::vec((".{1,3}", inner), 0..4).prop_map(|map| json!({"M": Json::from_iter(map)})),
        ]
    });
    nested.boxed()
}

fn sum(node: &Node, left: &str, sign: &str, right: &str) -> Result<Json, String> {
    let update = json!({
        "Key": key("a", 1), "UpdateExpression": format!("SET n = :l {sign} :r"), "ReturnValues": "ALL_NEW",
        "ExpressionAttributeValues": {":l": {"N": left}, ":r": {"N": right}},
    });
    node.call("UpdateItem", update).map(|mut new| new["Attributes"]["n"]["N"].take()).map_err(|error| error.to_string())
}

proptest! {
    #[long]
    #[test]
    fn any_value_comes_back_as_it_was_put(value in value()) {
        let node = Node::with_table("N");
let item = with(key("a", 1), json!({"v": value}));
        node.put(item.clone());
        assert_eq!(node.get(key("a", 1)), item);
    }

    #[long]
    #[test]
    fn sums_and_differences_are_exact(numbers: [i128; 2], shifts in [3..128, 3..128], power in -130..88) {
        let node = Node::with_table("N");
let text = |number: i128| format!("{number}e{power}");
        let left = numbers[0] >> shifts[0];
let right = numbers[1] >> shifts[1];
        for (sign, expected) in [("+", left + right), ("-", left - right)] {
            node.put(with(key("a", 2), json!({"n": {"N": text(expected)}})));
            assert_eq!(sum(&node, &text(left), sign, &text(right)).unwrap(), node.get(key("a", 2))["n"]["N"]);
        }
    }
}

#[test]
fn a_sum_that_does_not_fit_is_refused_and_not_rounded() {
    let node = Node::with_table("N");
    assert!(sum(&node, "1e38", "+", "1").unwrap_err().contains("38 significant digits"));
    assert!(sum(&node, "9e125", "+", "1e125").unwrap_err().contains("overflow"));
    assert!(sum(&node, "1.1e-130", "-", "1e-130").unwrap_err().contains("underflow"));
    assert_eq!(sum(&node, "1e38", "-", "1").unwrap(), "9".repeat(38));
}

#[test]
fn wrong_values_are_refused() {
    let node = Node::with_table("N");
    for (value, text) in [
        ("{}", "AttributeValue is empty"),
        (r#"{"S": "a", "N": "1"}"#, "more than one datatypes"),
        (r#"{"N": "NaN"}"#, "cannot be converted to a numeric value"),
        (r#"{"N": "1e126"}"#, "overflow"),
        (r#"{"NS": ["1", "1.0"]}"#, "duplicates"),
        (r#"{"BS": []}"#, "should not be empty"),
        (r#"{"M": {"": {"S": ""}}}"#, "Empty attribute name"),
        (r#"{"N": 1}"#, "SerializationException"),
        (r#"{"B": "%"}"#, "SerializationException"),
    ] {
        node.refuses("PutItem", json!({"Item": with(key("a", 1), json!({"v": parsed(value)}))}), text);
    }
}

#[test]
fn limits_hold_to_the_byte_and_to_the_level() {
    let node = Node::with_table("S");
    let text = |length: usize| json!({"S": "x".repeat(length)});
    let nested = |levels| (1..levels).fold(text(1), |inner, _| json!({"L": [inner]}));
    let small = json!({"p": text(1), "s": text(1)});
    for (name, largest, too_large, message) in [
        ("p", text(2048), text(2049), "Size of hashkey"),
        ("s", text(1024), text(1025), "range keys"),
        ("i", text(1), text(0), "empty string"),
        ("v", nested(32), nested(33), "Nesting Levels"),
        ("v", text(409_595), text(409_596), "Item size has exceeded"),
    ] {
        node.put(with(small.clone(), json!({name: largest})));
        node.refuses("PutItem", json!({"Item": with(small.clone(), json!({name: too_large}))}), message);
    }
    node.refuses("UpdateItem", json!({"Key": small, "UpdateExpression": "SET w = p"}), "Item size to update");
    node.put(with(small.clone(), json!({"v": nested(32)})));
    node.refuses("UpdateItem", json!({"Key": small, "UpdateExpression": "SET v[0] = v"}), "Nesting Levels");
}

#[test]
fn a_failed_condition_changes_nothing_and_can_show_the_item() {
    let node = Node::with_table("N");
    node.put(key("a", 1));
    let delete = json!({
        "Key": key("a", 1), "Expected": {"p": {"Exists": false}}, "ReturnValuesOnConditionCheckFailure": "ALL_OLD",
    });
    let body: Json = serde_json::from_slice(&node.refuses("DeleteItem", delete, "").to_json()).unwrap();
    let kind = "com.amazonaws.dynamodb.v20120810#ConditionalCheckFailedException";
    assert_eq!(body, json!({"__type": kind, "message": "The conditional request failed", "Item": key("a", 1)}));
    assert_eq!(node.get(key("a", 1)), key("a", 1));
}

#[test]
fn capacity_counts_the_table_and_its_indexes() {
    let node = Node::with_table("N");
    let units = |operation, parameters| {
        let response = node.ok(operation, with(parameters, json!({"ReturnConsumedCapacity": "TOTAL"})));
        response["ConsumedCapacity"]["CapacityUnits"].as_f64().unwrap()
    };
    let item = with(key("a", 1), json!({"i": {"N": "7"}, "v": {"S": "x".repeat(5000)}}));
    assert_eq!(units("PutItem", json!({"Item": item})), 5.0 + 1.0);
    assert_eq!(units("UpdateItem", json!({"Key": key("a", 1), "UpdateExpression": "SET i = s"})), 5.0 + 2.0);
    assert_eq!(units("GetItem", json!({"Key": key("a", 1), "ConsistentRead": true})), 2.0);
    assert_eq!(units("GetItem", json!({"Key": key("a", 2)})), 0.5);
}

#[test]
fn a_failed_write_is_sent_once_and_its_status_tells_the_outcome() {
    let node = Node::with_table("N");
    for (error, status, name) in [
        (Error::MayBeWritten, 500, "InternalServerError"),
        (Error::NoMajority, 503, "ServiceUnavailable"),
        (Error::NotReady, 503, "ServiceUnavailable"),
        (Error::TimedOut, 503, "ServiceUnavailable"),
        (Error::DiskFull, 503, "ServiceUnavailable"),
        (Error::Overloaded, 400, "ThrottlingException"),
    ] {
        node.fail("a", error);
        node.state().requests.clear();
        assert_eq!(node.refuses("PutItem", json!({"Item": key("a", 1)}), name).status(), status);
        assert_eq!(node.state().requests.len(), 1);
    }
}

#[test]
fn a_key_that_may_only_write_can_neither_read_nor_manage() {
    let mut node = Node::with_table("N");
    node.ok("CreateTable", with(definition("N"), json!({"TableName": "secret"})));
    node.rights = lists(&[], &["thi*", "secre"], &[]);
    node.put(key("a", 1));
    assert_eq!(node.ok("ListTables", json!({}))["TableNames"], json!(["things"]));
    for (operation, parameters) in [
        ("GetItem", json!({"Key": key("a", 1)})),
        ("Scan", json!({})),
        ("BatchGetItem", json!({"RequestItems": {"things": {"Keys": [key("a", 1)]}}})),
        ("UpdateItem", json!({"Key": key("a", 1), "ReturnValues": "ALL_OLD"})),
        ("PutItem", json!({"Item": key("a", 1), "TableName": "arn:aws:dynamodb:here:0:table/secret"})),
        ("DescribeTable", json!({"TableName": "missing"})),
        ("CreateTable", definition("N")),
        ("DeleteTable", json!({})),
    ] {
        node.refuses(operation, parameters, "AccessDeniedException");
    }
}
