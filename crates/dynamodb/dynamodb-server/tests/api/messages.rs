//! The texts of refusals, which applications compare, and the requests that only DynamoDB refuses.

use crate::{
    expressions::{node_with_sample, request},
    support::*,
};

const ONE: &str = "1 validation error detected:";
const MUST: &str = "failed to satisfy constraint: Member must";

#[track_caller]
fn check(operation: &str, parameters: Json, message: &str) {
    let error = Node::with_table("N").refuses(operation, taken_by(operation, parameters), "ValidationException");
    assert_eq!(error.message(), message);
}

#[test]
fn a_put_or_a_deletion_names_all_wrong_parameters_and_an_update_the_first() {
    let wrong = json!({
        "Item": key("a", 1), "Key": key("a", 1),
        "ReturnItemCollectionMetrics": "X", "ReturnValues": "Y", "ReturnConsumedCapacity": "Z",
    });
    let capacity =
        format!("Value 'Z' at 'returnConsumedCapacity' {MUST} satisfy enum value set: [INDEXES, TOTAL, NONE]");
    let values = "Failed to satisfy constraint: Member must satisfy enum value set: [ALL_OLD, UPDATED_OLD, ALL_NEW, \
                  UPDATE_NEW, NONE]";
    let metrics = format!("Value 'X' at 'returnItemCollectionMetrics' {MUST} satisfy enum value set: [SIZE, NONE]");
    for operation in ["PutItem", "DeleteItem"] {
        check(operation, wrong.clone(), &format!("3 validation errors detected: {capacity}; {values}; {metrics}"));
    }
    check("UpdateItem", wrong.clone(), &format!("{ONE} {values}"));
    check("UpdateItem", json!({"Key": key("a", 1), "ReturnConsumedCapacity": "Z"}), &capacity);
    let empty = format!("{ONE} Value at 'TableName' {MUST} have length greater than or equal to 1");
    check("PutItem", with(wrong, json!({"TableName": ""})), &empty);
    let short = format!("Value 'ab' at 'tableName' {MUST} have length greater than or equal to 3");
    let both = format!("2 validation errors detected: {short}; Value null at 'item' {MUST} not be null");
    check("PutItem", json!({"TableName": "ab"}), &both);
}

#[test]
fn a_batch_that_is_too_long_or_empty_names_its_limit() {
    for count in [26, 1000] {
        let puts: Json = (0..count).map(|sort| json!({"PutRequest": {"Item": key("a", sort)}})).collect();
        let message = format!(
            "{ONE} Value '{{things=[...]}}' at 'requestItems' failed to satisfy constraint: Map value must satisfy \
             constraint: [Member must have length less than or equal to 25, Member must have length greater than or \
             equal to 1]"
        );
        check("BatchWriteItem", json!({"RequestItems": {"things": puts}}), &message);
    }
    check("BatchWriteItem", json!({"RequestItems": {}}), "The requestItems parameter is required for BatchWriteItem");

    let keys = |count| json!({"Keys": Json::from_iter((0..count).map(|sort| key("a", sort)))});
    for (count, bound) in [(0, "greater than or equal to 1"), (101, "less than or equal to 100")] {
        let message = format!("{ONE} Value at 'RequestItems.things.member.Keys' {MUST} have length {bound}");
        check("BatchGetItem", json!({"RequestItems": {"things": keys(count)}}), &message);
    }
    let two_tables = json!({"RequestItems": {"things": keys(51), "others": keys(50)}});
    check("BatchGetItem", two_tables, "Too many items requested for the BatchGetItem call");
}

#[test]
fn a_wrong_query_or_scan_is_refused_in_dynamodbs_words() {
    let too_low = |at| format!("Value at '{at}' {MUST} have value greater than or equal to 1");
    let query = |condition| request("KeyConditionExpression", condition);
    check("Query", with(query("p = :a"), json!({"Limit": 0})), &format!("{ONE} {}", too_low("Limit")));
    for (condition, operator) in [("s <> :1", "<>"), ("s IN (:1)", "IN"), ("attribute_exists(s)", "attribute_exists")] {
        let message = format!("Invalid operator used in KeyConditionExpression: {operator}");
        check("Query", request("KeyConditionExpression", &format!("p = :a AND {condition}")), &message);
    }
    let older = json!({"KeyConditions": {"p": {"ComparisonOperator": "NE", "AttributeValueList": [{"S": "a"}]}}});
    check("Query", older, "Attempted conditional constraint is not an indexable operation");

    let both = format!("2 validation errors detected: {}; {}", too_low("Limit"), too_low("TotalSegments"));
    check("Scan", json!({"Limit": 0, "Segment": 0, "TotalSegments": 0}), &both);
    let beyond = "The Segment parameter is zero-based and must be less than parameter TotalSegments: Segment: 3 is \
                  not less than TotalSegments: 2";
    check("Scan", json!({"Segment": 3, "TotalSegments": 2}), beyond);
    let elsewhere = "The provided starting key is invalid: Invalid ExclusiveStartKey. Please use ExclusiveStartKey \
                     with correct Segment. TotalSegments: 1000 Segment: 0";
    check("Scan", json!({"Segment": 0, "TotalSegments": 1000, "ExclusiveStartKey": key("a", 1)}), elsewhere);
}

#[test]
fn a_name_that_is_given_twice_is_named() {
    let invalid = "One or more parameter values were invalid:";
    let mut table = definition("N");
    table["AttributeDefinitions"].as_array_mut().unwrap().push(json!({"AttributeName": "s", "AttributeType": "N"}));
    check("CreateTable", table, &format!("{invalid} Duplicate AttributeName in AttributeDefinitions: s"));
    let get = json!({"Keys": [key("a", 1)], "AttributesToGet": ["x", "y", "x"]});
    for operation in ["GetItem", "Scan", "BatchGetItem"] {
        let request = with(get.clone(), json!({"Key": key("a", 1), "RequestItems": {"things": get}}));
        check(operation, request, &format!("{invalid} Duplicate value in attribute name: x"));
    }
}

#[test]
fn an_update_without_an_expression_is_refused_without_that_word() {
    let node = Node::with_table("N");
    node.put(with(key("a", 1), json!({"v": {"S": "text"}})));
    for (action, value) in [("ADD", json!({"N": "1"})), ("ADD", json!({"L": []})), ("DELETE", json!({"SS": ["a"]}))] {
        let request = json!({"Key": key("a", 1), "AttributeUpdates": {"v": {"Action": action, "Value": value}}});
        let error = node.refuses("UpdateItem", request, "ValidationException");
        assert_eq!(error.message(), "Type mismatch for attribute to update");
    }
}

#[test]
fn a_wrong_definition_names_each_wrong_member_by_its_place() {
    let mut table = definition("N");
    table["AttributeDefinitions"][1]["AttributeType"] = "X".into();
    let kind =
        format!("Value 'X' at 'attributeDefinitions.2.member.attributeType' {MUST} satisfy enum value set: [B, N, S]");
    check("CreateTable", table.clone(), &format!("{ONE} {kind}"));
    table["KeySchema"].as_array_mut().unwrap().push(json!({"AttributeName": "i", "KeyType": "RANGE"}));
    let message = format!(
        "2 validation errors detected: Value '[KeySchemaElement(attributeName=p, keyType=HASH), \
         KeySchemaElement(attributeName=s, keyType=RANGE), KeySchemaElement(attributeName=i, keyType=RANGE)]' at \
         'keySchema' {MUST} have length less than or equal to 2; {kind}"
    );
    check("CreateTable", table, &message);
}

/// docs/using/DIFFERENCES.md lists them.
#[test]
fn requests_that_dynamodb_refuses_and_earlier_releases_took_still_work() {
    let node = node_with_sample();
    let units = json!({"ReadCapacityUnits": 1, "WriteCapacityUnits": 1});
    node.ok("UpdateTable", json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": units}));
    let arn = node.ok("UpdateTable", json!({"ProvisionedThroughput": units}))["TableDescription"]["TableArn"].take();
    node.ok("TagResource", json!({"ResourceArn": arn, "Tags": [{"Key": "why?", "Value": ""}]}));
    node.ok("TagResource", json!({"ResourceArn": arn, "Tags": []}));
    node.ok("CreateTable", with(definition("N"), json!({"TableName": "untagged", "Tags": []})));
    for (name, stream) in
        [("empty", json!({})), ("off", json!({"StreamEnabled": false, "StreamViewType": "KEYS_ONLY"}))]
    {
        node.ok("CreateTable", with(definition("N"), json!({"TableName": name, "StreamSpecification": stream})));
    }
    node.put(with(key("b", 1), json!({"x".repeat(65_536): {"N": "0e126"}})));
    assert_eq!(node.get(key("b", 1))["x".repeat(65_536)], json!({"N": "0"}));
    node.ok("UpdateItem", request("UpdateExpression", "SET kind = :N, l = list_append(list_append(l, :l), :l)"));
    node.ok("UpdateItem", request("ConditionExpression", "attribute_type(n, kind) AND size(l) > :3"));
}
