//! The background work for global indexes: delivery, filling, deletion, throttling, repair and rebuilding.

use dynamo_item::{
    Action, Error, Item, Key, LogPosition, Request, TableId,
    cursor::cursor_of,
    log::{self, LogAction},
    partition_of,
};
use dynamo_table_layer::tasks::TaskKind;
use dynamo_test_long::long;

use crate::{
    global_indexes::{attributes, group, index, indexed, item, table},
    memory::PARTITIONS,
    support::*,
};

fn scan(node: &Node, index: Option<&str>) -> Vec<String> {
    let items = node.peer().pages("Scan", json!({"IndexName": index})).concat();
    let mut items: Vec<_> = items.iter().filter(|item| item["g"]["S"].is_string()).map(Json::to_string).collect();
    items.sort();
    items
}

#[track_caller]
fn assert_converged(node: &Node) {
    assert_eq!(scan(node, Some("by_g")), scan(node, None), "the index differs from its table");
    assert!(node.state().items.iter().all(|((_, id), items)| !id.is_log() || items.len() as u64 <= log::EMPTY_RECORDS));
}

fn status(node: &Node) -> Json {
    node.ok("DescribeTable", json!({}))["Table"]["GlobalSecondaryIndexes"][0]["IndexStatus"].take()
}

fn add_index(node: &Node) -> Json {
    let updates = json!([{"Create": index("by_g", "g", "", "ALL")}]);
    node.ok("UpdateTable", json!({"AttributeDefinitions": attributes("g"), "GlobalSecondaryIndexUpdates": updates}))
}

/// The partitions of the index that have entries.
fn targets(node: &Node) -> Vec<(u16, TableId)> {
    let is_index = |id: TableId| id.is_derived() && !id.is_log() && id != id.positions();
    node.state().items.keys().copied().filter(|(_, id)| is_index(*id)).collect()
}

#[test]
fn an_index_is_filled_under_writes_and_leaves_out_what_it_cannot_take() {
    let node = Node::empty();
    node.ok("CreateTable", table("p s", &[]));
    for number in 0..600 {
        node.put(with(item(number, "old"), key("one", number)));
    }
    node.put(with(key("odd", 1), json!({"g": {"N": "1"}})));
    let stale = node.peer();
    stale.put(item(0, "old"));

    let added = &add_index(&node)["TableDescription"]["GlobalSecondaryIndexes"][0];
    assert_eq!((&added["IndexStatus"], &added["Backfilling"]), (&json!("CREATING"), &json!(true)));
    node.refuses("Scan", json!({"IndexName": "by_g"}), "Cannot read from backfilling global secondary index: by_g");
    for number in 0..150 {
        node.work();
        stale.put(with(item(number, "new"), key("one", 4 * number)));
    }
    node.keep_indexes(8000);
    assert_eq!(status(&node), "ACTIVE");
    assert_converged(&node);
    assert_eq!(stale.ok("Scan", json!({"IndexName": "by_g", "Select": "COUNT"}))["Count"], 601);
    let update = json!({"UpdateExpression": "SET x = :x, g = :x", "ExpressionAttributeValues": {":x": {"N": "1"}}});
    node.ok("UpdateItem", with(update, json!({"Key": key("odd", 1)})));
}

#[test]
fn a_deleted_index_leaves_nothing_and_its_table_is_logged_no_more() {
    let node = indexed();
    let stale = node.peer();
    for number in 0..20 {
        stale.put(item(number, "a"));
    }
    node.keep_indexes(100);
    let delete = json!({"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "by_g"}}]});
    let deleted = &node.ok("UpdateTable", delete.clone())["TableDescription"];
    assert_eq!(deleted["GlobalSecondaryIndexes"][0]["IndexStatus"], "DELETING");
    assert_eq!(deleted["AttributeDefinitions"], attributes("p s"));
    node.refuses("UpdateTable", delete, "ResourceNotFoundException");
    stale.refuses("Scan", json!({"IndexName": "by_g"}), "does not have the specified index");
    node.keep_indexes(8000);
    assert!(node.state().items.keys().all(|(_, id)| !id.is_derived() || id.is_log()));
    for number in 0..20 {
        node.put(with(item(number, "a"), json!({"g": {"N": "1"}})));
    }
    assert_eq!(node.state().logged, []);

    node.ok("DeleteTable", json!({}));
    node.keep_indexes(8000);
    assert!(node.state().items.keys().all(|(_, id)| id.marks().is_some()));
}

#[long]
#[test]
fn a_target_that_is_down_delays_only_its_own_entries_until_writers_are_throttled() {
    check_throttling(&indexed());
}

pub fn check_throttling(node: &Node) {
    node.put(item(0, "down"));
    node.keep_indexes(100);
    let [(down, _)] = targets(node)[..] else { panic!("one entry has one target") };
    node.state().failing.insert(down, Error::NoMajority);
    let in_one = |number, group| with(item(number, group), key("one", number));
    for number in 1..10 {
        node.put(in_one(number, ["down", "up"][number % 2]));
    }
    node.keep_indexes(5000);
    assert_eq!(node.peer().ok("Query", group("up"))["Count"], 5);
    let report = node.tasks().into_iter().find(|report| report.kind == TaskKind::Delivery).unwrap();
    assert_eq!((report.progress.unwrap().left, report.problem), (9, Some(Error::NoMajority.into())));
    assert!(report.lag_ms > 4000);

    let large = |number| json!({"Item": with(in_one(number, "down"), json!({"shown": {"S": "x".repeat(400_000)}}))});
    let refused = (10..200).find(|number| node.call("PutItem", large(*number)).is_err()).expect("no write is refused");
    assert_eq!(refused - 10, (log::BYTES_MAX as usize).div_ceil(400_100));
    node.refuses("PutItem", large(refused), "ThrottlingException: the table's global indexes or its stream are");
    assert_eq!(node.get(key("one", refused)), Json::Null);
    node.put(item(500, "up"));

    node.state().failing.clear();
    node.keep_indexes(5000);
    assert_converged(node);
    node.ok("PutItem", large(refused));
}

#[test]
fn the_next_leader_delivers_what_the_last_one_has_left() {
    let node = indexed();
    for number in 0..50 {
        node.put(item(number, "a"));
    }
    node.keep_indexes(100);
    for number in 0..50 {
        node.put(item(number, "b"));
    }
    node.state().logged.clear();
    node.state().ballot.number += 1;
    node.peer().keep_indexes(3000);
    assert_converged(&node);
}

#[test]
fn the_checker_repairs_a_missing_entry_a_wrong_one_and_a_ghost() {
    let node = indexed();
    for number in 0..40 {
        node.put(item(number, "a"));
    }
    node.keep_indexes(100);
    let [target] = targets(&node)[..] else { panic!("one key has one target") };
    let before = node.state().items[&target].clone();
    node.ok("DeleteItem", json!({"Key": key("p0", 0)}));
    node.put(with(item(1, "a"), json!({"shown": {"S": "new"}})));
    node.put(item(2, "b"));
    node.put(item(40, "a"));
    node.keep_indexes(20_000);
    assert!(node.api.database.take_repairs().is_empty());

    node.state().items.insert(target, before);
    node.keep_indexes(20_000);
    assert_converged(&node);
    assert_eq!(node.api.database.take_repairs()["things"], 4);
}

#[test]
fn a_late_repair_keeps_the_entry_of_an_item_that_has_moved_to_the_suspect_key() {
    check_late_repair(&indexed());
}

pub fn check_late_repair(node: &Node) {
    node.put(item(0, "a"));
    node.keep_indexes(100);
    let [target] = targets(node)[..] else { panic!("one entry has one target") };
    let ghost = node.state().items[&target].clone();
    node.put(item(0, "b"));
    node.keep_indexes(2000);
    node.state().items.entry(target).or_default().extend(ghost);
    node.keep_indexes(20_000);
    assert_eq!(scan(node, Some("by_g")).len(), 1);

    let is_repair = |request: &&Request| match &request.action {
        Action::Log(action) => matches!(**action, LogAction::Repair { .. }),
        _ => false,
    };
    let late = node.state().requests.iter().find(is_repair).unwrap().clone();
    node.put(item(0, "a"));
    node.keep_indexes(2000);
    node.state().serve(late).unwrap();
    node.keep_indexes(3000);
    assert_converged(node);
}

#[test]
fn after_a_possible_loss_an_index_is_built_again_and_stays_readable() {
    let node = indexed();
    node.put(item(0, "kept"));
    node.keep_indexes(2000);
    let before = node.state().items.clone();
    for number in 0..20 {
        node.put(item(number, "lost"));
    }
    node.keep_indexes(2000);
    // The table and its logs go back, so that they use positions again that the index has had.
    node.state().items.retain(|(_, id), _| id.is_derived() && !id.is_log());
    node.state().items.extend(before.into_iter().filter(|((_, id), _)| !id.is_derived() || id.is_log()));
    node.state().ballot.number += 1;
    node.state().losses = 1;
    let (_, id) = node.state().items.keys().copied().find(|(_, id)| id.is_log()).unwrap();
    let orphan = Item::new(LogPosition::default(), vec![0; 1 << 20].into());
    let orphans = (500..510).map(|position| (log::entry_key(position), orphan.clone()));
    node.state().items.iter_mut().find(|((_, table_id), _)| *table_id == id).unwrap().1.extend(orphans);
    for number in 10..30 {
        node.put(item(number, "later"));
    }
    while status(&node) == "ACTIVE" {
        node.work();
    }
    assert_eq!(status(&node), "UPDATING");
    assert_eq!(scan(&node, Some("by_g")).len(), 20);
    node.keep_indexes(9000);
    assert_eq!(status(&node), "ACTIVE");
    assert_converged(&node);
    assert_eq!(targets(&node).len(), 2);
}

#[test]
fn deletions_on_full_disks_reach_the_index_and_leave_the_log() {
    check_full_disks(&indexed());
}

pub fn check_full_disks(node: &Node) {
    for number in 0..20 {
        node.put(item(number, "a"));
    }
    node.state().is_full = true;
    node.refuses("PutItem", json!({"Item": item(20, "a")}), "full or failing disk");
    for number in 0..10 {
        node.ok("DeleteItem", json!({"Key": key(&format!("p{number}"), number)}));
    }
    node.keep_indexes(3000);
    assert_converged(node);
}

#[test]
fn a_target_that_is_slow_gets_its_entries() {
    let node = indexed();
    for number in 0..20 {
        node.put(item(number, "a"));
    }
    node.state().delivery_ms = 700;
    node.keep_indexes(9000);
    assert_converged(&node);
}

#[test]
fn a_fill_pays_for_each_small_item_and_a_new_leader_knows_about_how_far_it_has_come() {
    let node = Node::with_table("N");
    let partitions = u32::from(PARTITIONS).try_into().unwrap();
    // The order of these names is that of their hashes, in which a real store has them.
    for place in 0..32 {
        let fits = |name: &String| {
            let key = Key { partition_key: name.clone().into(), sort_key: Default::default() };
            cursor_of(&key)[0] / 8 == place && partition_of(partitions, name.as_bytes()) == 0
        };
        let name = (0..100_000).map(|salt| format!("{place:02}-{salt}")).find(fits).unwrap();
        for sort in 0..40 {
            node.put(key(&name, sort));
        }
    }
    add_index(&node);
    let next_page_kib = || (0..1000).map(|_| node.work().bytes as u64 >> 10).find(|kib| *kib > 0).unwrap();
    let mut copied = 0;
    while copied < 500 {
        copied += next_page_kib();
    }
    node.state().ballot.number += 1;
    copied += next_page_kib();
    let fill = node.tasks().into_iter().find(|report| report.kind == TaskKind::Fill).unwrap();
    assert!(fill.progress.unwrap().left.abs_diff(32 * 40 - copied) < 40, "{fill:?}");
}
