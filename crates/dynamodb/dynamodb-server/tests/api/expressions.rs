//! What expressions and the older parameters mean.

use crate::support::*;

pub fn sample() -> Json {
    let attributes = r#"{"n": {"N": "2"}, "t": {"S": "abc"}, "ss": {"SS": ["a", "c"]},
        "l": {"L": [{"N": "0"}, {"N": "1"}, {"N": "2"}]}, "m": {"M": {"x": {"N": "1"}, "y": {"S": "a"}}}}"#;
    with(key("a", 1), parsed(attributes))
}

pub fn node_with_sample() -> Node {
    let node = Node::with_table("N");
    node.put(sample());
    node
}

/// A request about the sample, with the values that the expression uses.
pub fn request(parameter: &str, expression: &str) -> Json {
    let mut values = parsed(
        r#"{":1": {"N": "1.0"}, ":3": {"N": "3"}, ":a": {"S": "a"}, ":M": {"S": "M"}, ":l": {"L": [{"S": "z"}]},
        ":N": {"S": "N"}, ":S": {"S": "S"}, ":bc": {"SS": ["c", "b"]}, ":ca": {"SS": ["c", "a"]}}"#,
    );
    values.as_object_mut().unwrap().retain(|name, _| expression.contains(name));
    let values = Some(values).filter(|values| *values != json!({}));
    let is_of_range = ["FilterExpression", "KeyConditionExpression"].contains(&parameter);
    let key = if is_of_range { Json::Null } else { key("a", 1) };
    json!({"Key": key, parameter: expression, "ExpressionAttributeValues": values})
}

#[test]
fn conditions_hold_as_in_dynamodb() {
    let node = node_with_sample();
    for (condition, holds) in [
        ("m.x = :1 and l[1] = m.x AND ss = :ca", true),
        ("n BETWEEN :1 AND :3 AND n IN (:a, l[2])", true),
        ("n > :a OR n <= :a OR nothing = nil OR ss[0] = :a", false),
        ("nothing <> :1 AND n <> :a", true),
        ("n > :1 OR n = :1 AND n = :3", true),
        ("(n > :1 OR n = :1) AND n = :3", false),
        ("NOT n = :1 AND n = :3", false),
        ("(size(t)) = :3 AND ((n) = size(m))", true),
        ("contains(t, :a) AND contains(ss, :a) AND contains(l, :1) AND begins_with(t, m.y)", true),
        ("attribute_type(:1, :M)", false),
        ("attribute_type(:1, :N) AND attribute_type(:a, :S)", true),
        ("attribute_type(m, :M) AND attribute_exists(l[2]) AND attribute_not_exists(l[3].x)", true),
    ] {
        assert_eq!(node.ok("Scan", request("FilterExpression", condition))["Count"] == 1, holds, "{condition}");
        assert_eq!(node.call("UpdateItem", request("ConditionExpression", condition)).is_ok(), holds, "{condition}");
    }
}

#[test]
fn all_actions_of_an_update_see_the_old_item() {
    for (update, changed) in [
        ("SET n = t, t = n", r#"{"n": {"S": "abc"}, "t": {"N": "2"}}"#),
        ("SET c = if_not_exists(c, :3) - :1, n = if_not_exists(n, nothing)", r#"{"c": {"N": "2"}}"#),
        ("REMOVE l[0], l[1], l[3] SET l[9] = :a, l[8] = :3", r#"{"l": {"L": [{"N": "2"}, {"N": "3"}, {"S": "a"}]}}"#),
        ("SET k = list_append(if_not_exists(k, :l), :l)", r#"{"k": {"L": [{"S": "z"}, {"S": "z"}]}}"#),
        ("ADD ss :bc, m.x :3 REMOVE m.y", r#"{"ss": {"SS": ["a", "b", "c"]}, "m": {"M": {"x": {"N": "4"}}}}"#),
        ("DELETE ss :bc, nothing :bc", r#"{"ss": {"SS": ["a"]}}"#),
        ("DELETE ss :ca", r#"{"ss": null}"#),
    ] {
        let node = node_with_sample();
        let mut expected = with(sample(), parsed(changed));
        expected.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        node.ok("UpdateItem", request("UpdateExpression", update));
        assert_eq!(node.get(key("a", 1)), expected, "{update}");
    }
}

#[test]
fn a_wrong_update_says_why_and_changes_nothing() {
    let node = node_with_sample();
    for (update, text) in [
        ("SET n = :1 + :1 + :1", r#"Syntax error; token: "+", near: ":1 + :1""#),
        ("SET Name = :1", "reserved keyword: Name"),
        ("SET #x = :1", "attribute name: #x"),
        ("SET m.x = :1 REMOVE m", "overlap"),
        ("REMOVE m.x, m[0]", "conflict"),
        ("SET n = :1, nothing.x = :1", "invalid for update"),
        ("REMOVE nothing.x", "invalid for update"),
        ("SET n = nothing", "does not exist in the item"),
        ("ADD t :1", "incorrect data type"),
        ("SET n = size(t)", "function is not allowed"),
        ("REMOVE s", "part of the key"),
        ("SET i = t", "Type mismatch for Index Key i"),
    ] {
        node.refuses("UpdateItem", request("UpdateExpression", update), text);
    }
    assert_eq!(node.get(key("a", 1)), sample());
}

#[test]
fn an_update_that_only_removes_creates_no_item() {
    let node = Node::with_table("N");
    for update in ["REMOVE n", "REMOVE profile.phone", "REMOVE l[0]"] {
        node.ok("UpdateItem", request("UpdateExpression", update));
    }
    assert_eq!(node.get(key("a", 1)), Json::Null);
    node.ok("UpdateItem", json!({"Key": key("a", 1)}));
    assert_eq!(node.get(key("a", 1)), key("a", 1));
}

#[test]
fn a_projection_keeps_the_shape_and_leaves_out_what_is_missing() {
    let response = node_with_sample().ok("GetItem", request("ProjectionExpression", "l[2], m.z, t.x, l[0], ss[0], n"));
    assert_eq!(response["Item"], json!({"l": {"L": [{"N": "0"}, {"N": "2"}]}, "n": {"N": "2"}}));
}

#[test]
fn a_lease_is_taken_once_with_the_older_parameters() {
    let node = node_with_sample();
    let take = json!({
        "Key": key("a", 1), "ReturnValues": "UPDATED_NEW",
        "Expected": {"n": {"Value": {"N": "2"}}, "owner": {"ComparisonOperator": "NULL"}},
        "AttributeUpdates": {"n": {"Action": "ADD", "Value": {"N": "1"}}, "owner": {"Value": {"S": "me"}}},
    });
    assert_eq!(node.ok("UpdateItem", take.clone())["Attributes"], json!({"n": {"N": "3"}, "owner": {"S": "me"}}));
    node.refuses("UpdateItem", take.clone(), "ConditionalCheckFailed");
    node.refuses("UpdateItem", with(take, json!({"ConditionExpression": "n = t"})), "Can not use both");
}

#[test]
fn return_values_show_only_what_existed_and_was_named() {
    let returned = |node: Node, update, which| {
        node.ok("UpdateItem", with(request("UpdateExpression", update), json!({"ReturnValues": which})))
    };
    assert_eq!(returned(Node::with_table("N"), "SET n = :3", "ALL_OLD"), json!({}));
    for (which, number) in [("UPDATED_OLD", "1"), ("UPDATED_NEW", "3")] {
        let parts = json!({"l": {"L": [{"N": number}]}, "m": {"M": {"x": {"N": number}}}});
        assert_eq!(returned(node_with_sample(), "SET l[1] = :3, m.x = :3", which)["Attributes"], parts);
    }
}

#[test]
fn values_without_an_order_and_reversed_bounds_are_refused() {
    let node = node_with_sample();
    for (filter, text) in [
        ("n < :l", "operand type: L"),
        ("n BETWEEN :3 AND :1", "requires upper bound"),
        ("n BETWEEN :1 AND :a", "same data type"),
    ] {
        node.refuses("Scan", request("FilterExpression", filter), text);
    }
}

#[test]
fn not_contains_needs_the_attribute() {
    let clause = json!({"ComparisonOperator": "NOT_CONTAINS", "AttributeValueList": [{"S": "b"}]});
    for (name, count) in [("ss", 1), ("t", 0), ("nothing", 0)] {
        assert_eq!(node_with_sample().ok("Scan", json!({"ScanFilter": {name: clause}}))["Count"], count);
    }
}
