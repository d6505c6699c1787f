//! Global indexes as a client sees them: their definitions, writes, and reads.

use dynamo_dynamodb_server::portable;
use dynamo_table_layer::backend::Feature;

use crate::support::*;

pub fn attributes(names: &str) -> Json {
    let kind = |name: &str| if name.starts_with(['s', 'n']) { "N" } else { "S" };
    names.split(' ').map(|name| json!({"AttributeName": name, "AttributeType": kind(name)})).collect()
}

pub fn index(name: &str, partition: &str, sort: &str, projection: &str) -> Json {
    let of_kind = |names: &str, kind: &str| -> Vec<Json> {
        names.split_whitespace().map(|name| json!({"AttributeName": name, "KeyType": kind})).collect()
    };
    let projection = match projection {
        "ALL" | "KEYS_ONLY" => json!({"ProjectionType": projection}),
        name => json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": [name]}),
    };
    let keys = [of_kind(partition, "HASH"), of_kind(sort, "RANGE")].concat();
    json!({"IndexName": name, "KeySchema": keys, "Projection": projection})
}

/// The table's keys are `p` and `s`. Attributes whose names begin with s or n are numbers.
pub fn table(names: &str, indexes: &[Json]) -> Json {
    let keys = index("", "p", "s", "ALL")["KeySchema"].take();
    let table = json!({"AttributeDefinitions": attributes(names), "KeySchema": keys, "BillingMode": "PAY_PER_REQUEST"});
    if indexes.is_empty() { table } else { with(table, json!({"GlobalSecondaryIndexes": indexes})) }
}

/// The index `by_g` has the keys `g` and `n`, and shows `shown`.
pub fn indexed() -> Node {
    let node = Node::empty();
    node.ok("CreateTable", table("p s g n", &[index("by_g", "g", "n", "shown")]));
    node
}

pub fn item(number: usize, group: &str) -> Json {
    with(key(&format!("p{number}"), number), json!({"g": {"S": group}, "n": {"N": number.to_string()}}))
}

fn query(condition: &str, values: Json) -> Json {
    json!({"IndexName": "by_g", "KeyConditionExpression": condition, "ExpressionAttributeValues": values})
}

pub fn group(name: &str) -> Json {
    query("g = :g", json!({":g": {"S": name}}))
}

fn numbers(node: &Node, query: Json) -> Vec<usize> {
    let items = node.pages("Query", query).concat();
    items.iter().map(|item| item["s"]["N"].as_str().unwrap().parse().unwrap()).collect()
}

#[test]
fn a_client_reads_its_own_writes_although_no_sender_runs() {
    let node = indexed();
    for number in 0..30 {
        node.put(item(number, ["even", "odd"][number % 2]));
    }
    node.put(key("sparse", 1));
    assert!(numbers(&node.peer(), group("odd")).is_empty());
    assert_eq!(numbers(&node, with(group("odd"), json!({"Limit": 4}))), Vec::from_iter((1..30).step_by(2)));

    node.put(item(1, "even"));
    node.ok("DeleteItem", json!({"Key": key("p3", 3)}));
    node.ok("UpdateItem", json!({"Key": key("p5", 5), "UpdateExpression": "REMOVE n"}));
    let some = query("g = :g AND n < :n", json!({":g": {"S": "odd"}, ":n": {"N": "11"}}));
    assert_eq!(numbers(&node, with(some, json!({"ScanIndexForward": false, "Limit": 1}))), [9, 7]);
    assert_eq!(node.pages("Scan", json!({"IndexName": "by_g", "Limit": 5})).concat().len(), 28);
    let described = &node.ok("DescribeTable", json!({}))["Table"]["GlobalSecondaryIndexes"][0];
    assert_eq!((&described["IndexStatus"], &described["ItemCount"]), (&json!("ACTIVE"), &json!(28)));
}

#[test]
fn an_index_shows_only_what_it_projects() {
    let node = indexed();
    let shown = with(item(1, "a"), json!({"shown": {"BOOL": true}}));
    node.put(with(shown.clone(), json!({"hidden": {"BOOL": true}})));
    assert_eq!(node.pages("Query", group("a")).concat(), [shown]);
    for (more, text) in [
        (json!({"ConsistentRead": true}), "Consistent reads are not supported on global secondary indexes"),
        (json!({"Select": "ALL_ATTRIBUTES"}), "because its projection type is not ALL"),
        (json!({"ProjectionExpression": "shown, elsewhere"}), "by_g does not project [elsewhere]"),
        (json!({"FilterExpression": "attribute_exists(elsewhere)"}), "one or more filter attributes: [elsewhere]"),
        (json!({"FilterExpression": "attribute_exists(n)"}), "Primary key attribute: n"),
        (json!({"ExclusiveStartKey": key("p1", 1)}), "The provided starting key is invalid"),
        (json!({"ExclusiveStartKey": item(1, "b")}), "outside query boundaries"),
        (json!({"IndexName": "other"}), "does not have the specified index: other"),
    ] {
        node.refuses("Query", with(group("a"), more), text);
    }
    assert_eq!(numbers(&node, with(group("a"), json!({"FilterExpression": "attribute_exists(p)"}))), [1]);
}

#[test]
fn keys_of_several_attributes_are_named_from_the_left() {
    let node = Node::empty();
    node.ok("CreateTable", table("p s a b c n", &[index("by_g", "a b", "c n", "KEYS_ONLY")]));
    let rows =
        [("x", "yz", "c", 1), ("xy", "z", "c", 2), ("xy", "z", "c", 10), ("xy", "z", "c\0", 0), ("xy", "z", "d", 3)];
    for (number, (a, b, c, n)) in rows.into_iter().enumerate() {
        node.put(with(
            key("p", number),
            json!({"a": {"S": a}, "b": {"S": b}, "c": {"S": c}, "n": {"N": n.to_string()}}),
        ));
    }
    let ask = |condition: &str| {
        let all = [
            (":a", json!({"S": "xy"})),
            (":b", json!({"S": "z"})),
            (":c", json!({"S": "c"})),
            (":n", json!({"N": "2"})),
        ];
        let values =
            all.into_iter().filter(|(name, _)| condition.contains(name)).map(|(name, value)| (name.into(), value));
        with(query(condition, Json::Object(values.collect())), json!({"Limit": 1}))
    };
    for (condition, expected) in [
        ("", &[1, 2, 3, 4][..]),
        ("AND c = :c", &[1, 2]),
        ("AND c > :c", &[3, 4]),
        ("AND begins_with(c, :c)", &[1, 2, 3]),
        ("AND n > :n AND c = :c", &[2]),
        ("AND c = :c AND n <= :n", &[1]),
    ] {
        assert_eq!(numbers(&node, ask(&format!("b = :b AND a = :a {condition}"))), expected, "{condition}");
    }
    node.refuses("Query", ask("a = :a"), "HASH key attributes b must have equality conditions");
    node.refuses("Query", ask("a = :a AND b = :b AND n = :n"), "RANGE key attributes c must have equality");
    node.refuses("Query", ask("a = :a AND b = :b AND c > :c AND n = :n"), "RANGE key attributes c must have equality");
    node.refuses("Query", ask("a = :a AND b = :b AND p = :c"), "missed key schema element: c");
}

#[test]
fn a_write_with_a_wrong_index_key_writes_nothing() {
    let node = indexed();
    for (value, text) in [
        (json!({"N": "1"}), "Type mismatch for Index Key g Expected: S Actual: N IndexName: by_g"),
        (json!({"S": ""}), "cannot contain an empty string value"),
        (json!({"S": "x".repeat(2049)}), "Size limit exceeded for Index Key g Actual Size: 2049 bytes"),
    ] {
        let item = with(key("a", 1), json!({"g": value}));
        node.refuses("PutItem", json!({"Item": item}), text);
        let puts = json!([{"PutRequest": {"Item": key("a", 2)}}, {"PutRequest": {"Item": item}}]);
        node.refuses("BatchWriteItem", json!({"RequestItems": {"things": puts}}), text);
        let update = json!({"UpdateExpression": "SET g = :g", "ExpressionAttributeValues": {":g": value}});
        node.refuses("UpdateItem", with(update, json!({"Key": key("a", 1)})), text);
    }
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[test]
fn consumed_capacity_counts_the_entries_that_change() {
    let node = indexed();
    let units = |operation, parameters| {
        let consumed = node.ok(operation, with(parameters, json!({"ReturnConsumedCapacity": "INDEXES"})));
        let consumed = &consumed["ConsumedCapacity"];
        (
            consumed["CapacityUnits"].as_f64().unwrap(),
            consumed["GlobalSecondaryIndexes"]["by_g"]["CapacityUnits"].as_f64(),
        )
    };
    let put = |item| units("PutItem", json!({"Item": item}));
    assert_eq!(put(item(1, "a")), (2.0, Some(1.0)));
    assert_eq!(put(with(item(1, "a"), json!({"hidden": {"S": "x".repeat(1500)}}))), (2.0, None));
    assert_eq!(put(item(1, "b")), (4.0, Some(2.0)));
    assert_eq!(units("Query", group("b")), (0.5, Some(0.5)));
    assert_eq!(units("DeleteItem", json!({"Key": key("p1", 1)})), (2.0, Some(1.0)));
}

#[test]
fn a_wrong_definition_creates_nothing() {
    let node = Node::empty();
    let by_g = || index("by_g", "g", "", "ALL");
    let many: Vec<_> = (0..21).map(|number| index(&format!("by_{number}"), "g", "", "ALL")).collect();
    let provisioned = json!({"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}});
    for (definition, text) in [
        (table("p s", &[by_g()]), "Some index key attributes are not defined"),
        (table("p s g h", &[by_g()]), "Some AttributeDefinitions are not used"),
        (table("p s g", &[by_g(), by_g()]), "Duplicate index name: by_g"),
        (table("p s g", &many), "exceeds the per-table limit of 20"),
        (table("p s g", &[index("by_g", "", "g", "ALL")]), "The first KeySchemaElement is not a HASH key type"),
        (table("p s g", &[index("by_g", "g", "g", "ALL")]), "have the same name"),
        (table("p s a b c", &[index("by_g", "p s a b c", "", "ALL")]), "maximum allowed number of HASH"),
        (table("p s g", &[with(by_g(), provisioned)]), "should not be specified for index: by_g"),
    ] {
        node.refuses("CreateTable", definition, text);
    }
    assert_eq!(node.state().active, None);
    node.ok("CreateTable", table("p s g", &many[..20]));
    node.put(item(1, "a"));
    assert_eq!(node.ok("Scan", json!({"IndexName": "by_19"}))["Count"], 1);
}

#[test]
fn only_an_index_that_is_created_ends_the_way_back() {
    let node = Node::empty();
    node.ok("CreateTable", table("p s", &[]));
    let create = json!({"GlobalSecondaryIndexUpdates": [{"Create": index("by_g", "g", "", "ALL")}]});
    node.refuses("UpdateTable", create.clone(), "Some index key attribute have no definition");
    node.refuses("CreateTable", table("p s g", &[index("by_g", "g", "", "ALL")]), "Table already exists");
    node.state().lacks_features = true;
    node.refuses("UpdateTable", with(create, json!({"AttributeDefinitions": attributes("g")})), "upgrade first");
    assert_eq!(node.state().active, Some(Feature::Tables));
    assert!(node.ok("DescribeTable", json!({}))["Table"]["GlobalSecondaryIndexes"].is_null());
}

#[test]
fn a_copy_of_the_definition_has_the_indexes() {
    let node = indexed();
    let copy = Node::empty();
    let (key, entry) =
        node.state().items.values().flatten().map(|(key, item)| (key.clone(), item.clone())).next().unwrap();
    let definition = parsed(&portable::table_in(&key, &entry).unwrap().definition);
    assert_eq!(definition["GlobalSecondaryIndexes"], json!([index("by_g", "g", "n", "shown")]));
    copy.ok("CreateTable", definition);
}

#[test]
fn a_table_may_have_as_many_key_attributes_as_its_indexes_can() {
    let names = |index: usize, kind: &str| Vec::from_iter((0..4).map(|at| format!("{kind}{index}_{at}"))).join(" ");
    let indexes = Vec::from_iter((0..20).map(|at| index(&format!("by_{at}"), &names(at, "a"), &names(at, "b"), "ALL")));
    let all = Vec::from_iter((0..20).flat_map(|at| [names(at, "a"), names(at, "b")])).join(" ");
    Node::empty().ok("CreateTable", table(&format!("p s {all}"), &indexes));
}

#[test]
fn a_new_index_cannot_give_a_key_attribute_another_type() {
    let node = indexed();
    let create = |key: &str, types: &[(&str, &str)]| {
        let types =
            Json::from_iter(types.iter().map(|(name, kind)| json!({"AttributeName": name, "AttributeType": kind})));
        let updates = json!([{"Create": index("other", key, "", "ALL")}]);
        json!({"AttributeDefinitions": types, "GlobalSecondaryIndexUpdates": updates})
    };
    for (key, types) in [("g", &[("g", "N")][..]), ("p", &[("p", "N")]), ("x", &[("x", "S"), ("x", "N")])] {
        node.refuses("UpdateTable", create(key, types), &format!("{key} has the type S, and is defined again as N"));
    }
    // The new index does not use `g`.
    let changed = node.ok("UpdateTable", create("x", &[("g", "N"), ("x", "S"), ("x", "S")]));
    assert_eq!(changed["TableDescription"]["AttributeDefinitions"], attributes("p s g n x"));
}
