//! `Query` and `Scan`: order, bounds and pages.

use base64::{Engine, engine::general_purpose::STANDARD};
use dynamo_item::{Action, Error};
use dynamo_test_long::long;
use proptest::{collection::vec, prelude::*, sample::select};

use crate::support::*;

fn whole_partition() -> Json {
    json!({"KeyConditionExpression": "p = :p", "ExpressionAttributeValues": {":p": {"S": "a"}}})
}

fn awkward_bytes() -> BoxedStrategy<Vec<u8>> {
    vec(select(&[0, 1, 0xff][..]), 1..4).boxed()
}

fn binary(bytes: &[u8]) -> Json {
    json!({"B": STANDARD.encode(bytes)})
}

proptest! {
    #[long]
    #[test]
    fn numbers_sort_by_value(drawn in vec((any::<i128>(), 2..128), 1..12), power in -130..88) {
        let node = Node::with_table("N");
        let near = |number: i128| [number, number + 1, number / 1000 * 1000];
        let mut numbers: Vec<_> = drawn.iter().flat_map(|(number, shift)| near(number >> shift)).collect();
        for number in &numbers {
            node.put(json!({"p": {"S": "a"}, "s": {"N": format!("{number}e{power}")}, "v": {"S": number.to_string()}}));
        }
        numbers.sort_unstable();
        numbers.dedup();
        let found = node.pages("Query", whole_partition()).concat();
        let found: Vec<i128> = found.iter().map(|item| item["v"]["S"].as_str().unwrap().parse().unwrap()).collect();
        assert_eq!(found, numbers);
    }

    #[long]
    #[test]
    fn a_query_finds_exactly_its_range_in_table_and_index(
        mut keys in vec([awkward_bytes(), awkward_bytes()], 0..24),
        mut bounds in [awkward_bytes(), awkward_bytes()],
        (by, forward, limit) in (0..2usize, any::<bool>(), 1..12),
    ) {
        let node = Node::with_table("B");
        let item = |[sort, index]: &[Vec<u8>; 2]| json!({"p": {"S": "a"}, "s": binary(sort), "i": binary(index)});
        keys.sort();
        keys.dedup_by(|one, other| one[0] == other[0]);
        for key in keys.iter() {
            node.put(item(key));
        }
        keys.sort_by(|one, other| one[by].cmp(&other[by]));
        if !forward {
            keys.reverse();
        }
        bounds.sort();
        let [low, high] = &bounds;
        for (which, operator) in ["EQ", "LT", "LE", "GT", "GE", "BEGINS_WITH", "BETWEEN"].into_iter().enumerate() {
            let fits = |key: &Vec<u8>| {
                let is_between = low <= key && key <= high;
                [key == low, key < low, key <= low, key > low, key >= low, key.starts_with(low), is_between]
            };
            let name = ["s", "i"][by];
let values = &[binary(low), binary(high)][..=usize::from(operator == "BETWEEN")];
            let query = json!({
                "KeyConditions": {
                    "p": {"ComparisonOperator": "EQ", "AttributeValueList": [{"S": "a"}]},
                    name: {"ComparisonOperator": operator, "AttributeValueList": values},
                },
                "IndexName": (by == 1).then_some("by_i"), "ScanIndexForward": forward, "Limit": limit,
            });
            let expected: Vec<_> = keys.iter().filter(|key| fits(&key[by])[which]).map(item).collect();
            assert_eq!(node.pages("Query", query).concat(), expected, "{operator}");
        }
    }
}

#[test]
fn a_page_ends_after_a_megabyte_before_the_filter() {
    let node = Node::with_table("N");
    for sort in 0..9 {
        node.put(with(key("a", sort), json!({"v": {"S": "x".repeat(300_000)}})));
    }
    let lengths = |operation, parameters| node.pages(operation, parameters).iter().map(Vec::len).collect::<Vec<_>>();
    assert_eq!(lengths("Query", whole_partition()), [4, 4, 1]);
    assert_eq!(lengths("Scan", json!({"FilterExpression": "attribute_not_exists(v)"})), [0, 0, 0]);
    assert_eq!(lengths("Scan", json!({"IndexName": "by_i"})), [0, 0, 0]);
}

#[test]
fn any_number_of_segments_finds_each_item_once() {
    let node = Node::with_table("N");
    for number in 0..200 {
        node.put(key(&format!("k{}", number % 20), number));
    }
    for (total, limit) in [(1, 1000), (1, 1), (3, 9), (64, 10), (1000, 4)] {
        let segment = |segment| node.pages("Scan", json!({"Segment": segment, "TotalSegments": total, "Limit": limit}));
        let items = (0..total).flat_map(segment).flatten();
        let mut found: Vec<usize> = items.map(|item| item["s"]["N"].as_str().unwrap().parse().unwrap()).collect();
        found.sort_unstable();
        assert_eq!(found, Vec::from_iter(0..200));
    }
}

#[test]
fn a_scan_skips_empty_partitions_but_not_failing_ones() {
    let node = Node::with_table("N");
    node.put(key("a", 1));
    assert_eq!(node.ok("Scan", json!({}))["Count"], 1);
    assert_eq!(node.state().requests.iter().filter(|request| matches!(request.action, Action::Scan { .. })).count(), 1);
    let counts = node
        .state()
        .requests
        .iter()
        .filter(|request| request.action == Action::Count && request.table.is_dynamodb())
        .count();
    assert_eq!(counts, 2);
    node.fail("b", Error::NoMajority);
    node.refuses("Scan", json!({}), "ServiceUnavailable");
}

#[test]
fn a_consistent_scan_has_a_count_confirmed_only_if_it_finds_no_item() {
    let node = Node::with_table("N");
    node.put(key("a", 1));
    assert_eq!(node.ok("Scan", json!({"ConsistentRead": true}))["Count"], 1);
    let state = node.state();
    let confirmed = state.requests.iter().filter(|request| request.consistent && request.table.is_dynamodb());
    let confirmed =
        Vec::from_iter(confirmed.map(|request| &request.action).skip_while(|action| **action != Action::Count));
    // The first partition is empty, and is counted before the search for the others.
    assert!(matches!(confirmed[..], [Action::Count, Action::FindEmpty(_), Action::Scan { .. }]), "{confirmed:?}");
}

#[test]
fn a_page_whose_items_take_long_lets_other_calls_run() {
    let node = Node::with_table("N");
    for number in 0..40 {
        node.put(key("a", number));
    }
    for (operation, input) in [("Scan", json!({})), ("Query", whole_partition())] {
        for (step_ms, pauses) in [(0, 0), (1, 10), (50, 40)] {
            node.state().step_ms = step_ms;
            node.state().pauses = 0;
            node.state().requests.clear();
            assert_eq!(node.ok(operation, input.clone())["Count"], 40);
            let state = node.state();
            // Each request pauses once, too.
            assert_eq!(state.pauses - state.requests.len(), pauses, "{operation}, {step_ms} ms for each item");
        }
    }
}

#[test]
fn a_page_reports_its_index_its_scanned_items_and_the_time_of_its_filter() {
    let node = Node::with_table("N");
    for number in 0..10 {
        node.put(with(key("a", number), json!({"i": {"N": "5"}})));
    }
    node.state().step_ms = 1;
    let report = |input: Json| {
        let body = with(input, json!({"TableName": "things"})).to_string();
        let page = node.outcome(dynamo_dynamodb_server::Operation::Scan, body.into()).report.page.unwrap();
        (page.index, page.scanned, page.filter_ms)
    };
    assert_eq!(report(json!({})), (None, Some(10), 0));
    let filtered = json!({"IndexName": "by_i", "FilterExpression": "attribute_exists(v)", "Limit": 7});
    assert_eq!(report(filtered.clone()), (Some("by_i".into()), Some(7), 7));
    node.fail("a", dynamo_item::Error::TimedOut);
    assert_eq!(report(filtered), (Some("by_i".into()), None, 0));
}

#[test]
fn an_index_shows_its_projection_unless_the_query_asks_for_more() {
    let node = Node::with_table("N");
    let query = with(whole_partition(), json!({"IndexName": "by_i"}));
    let entry = with(key("a", 1), json!({"i": {"N": "5"}, "shown": {"BOOL": true}}));
    let item = with(entry.clone(), json!({"v": {"NULL": true}}));
    node.put(item.clone());
    assert_eq!(node.ok("Query", query.clone())["Items"], json!([entry]));
    assert_eq!(node.ok("Query", with(query.clone(), json!({"Select": "ALL_ATTRIBUTES"})))["Items"], json!([item]));
    let hidden = json!({"FilterExpression": "attribute_exists(v)", "ProjectionExpression": "v"});
    assert_eq!(node.ok("Query", with(query.clone(), hidden))["Items"], json!([{"v": item["v"]}]));
    node.ok("UpdateItem", json!({"Key": key("a", 1), "UpdateExpression": "REMOVE i"}));
    assert_eq!(node.ok("Query", query)["Count"], 0);
}
