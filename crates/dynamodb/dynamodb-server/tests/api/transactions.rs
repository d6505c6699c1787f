//! Transactions: what clients see, and what becomes of one whose coordinator fails.

use dynamo_dynamodb_server::{Operation, is_whole_json, whole_json};
use dynamo_item::{Action, Error, Request, Response, TableId, transaction::Step};
use dynamo_test_long::long;

use crate::{
    global_indexes::{indexed, item},
    support::*,
};

const WRITE: &str = "TransactWriteItems";

fn add(partition: &str, amount: i32) -> Json {
    let values = json!({":n": {"N": amount.to_string()}});
    let update = json!({"UpdateExpression": "ADD balance :n", "ExpressionAttributeValues": values});
    json!({"Update": with(update, json!({"TableName": "things", "Key": key(partition, 0)}))})
}

fn check(partition: &str, condition: &str) -> Json {
    let check = json!({"TableName": "things", "Key": key(partition, 0), "ConditionExpression": condition});
    json!({"ConditionCheck": with(check, json!({"ReturnValuesOnConditionCheckFailure": "ALL_OLD"}))})
}

fn transfer(token: &str) -> Json {
    let items = [add("a", -1), add("b", 1), check("c", "attribute_not_exists(p)")];
    json!({"TransactItems": items, "ClientRequestToken": token})
}

fn balances(node: &Node) -> Vec<i32> {
    let get = |name| json!({"Get": {"TableName": "things", "Key": key(name, 0), "ProjectionExpression": "balance"}});
    let response = node.ok("TransactGetItems", json!({"TransactItems": [get("a"), get("b")]}));
    let balance = |found: &Json| found["Item"]["balance"]["N"].as_str().map_or(0, |text| text.parse().unwrap());
    response["Responses"].as_array().unwrap().iter().map(balance).collect()
}

fn count(node: &Node, is_meant: fn(TableId) -> bool) -> usize {
    node.state().items.iter().filter(|((_, id), _)| is_meant(*id)).map(|(_, items)| items.len()).sum()
}

fn step_of(request: &Request) -> Option<&Step> {
    if let Action::Transact(step) = &request.action { Some(step) } else { None }
}

/// Leaves the locks of a transfer behind. Its coordinator has died just before or just after its commit.
fn abandoned(is_committed: bool) -> Node {
    let node = Node::with_table("N");
    let is_decision = |request: &Request| matches!(step_of(request), Some(Step::Decide(_)));
    node.state().sabotage = Some((is_decision, Error::MayBeWritten, is_committed));
    assert_eq!(node.call(WRITE, transfer("dead")).unwrap_err().status(), 500);
    node.state().sabotage = None;
    assert_eq!(count(&node, TableId::is_locks), 3);
    node
}

#[test]
fn a_transaction_changes_all_items_or_none_and_gives_its_reasons_in_order() {
    let node = Node::with_table("N");
    node.put(with(key("text", 0), json!({"balance": {"S": "none"}})));
    let items = json!([add("a", 1), check("text", "attribute_not_exists(p)"), check("b", "attribute_not_exists(p)")]);
    let error = node.refuses(WRITE, json!({"TransactItems": items}), "reasons [None, ConditionalCheckFailed, None]");
    let reasons = parsed(str::from_utf8(&error.to_json()).unwrap())["CancellationReasons"].take();
    let failed = json!({"Code": "ConditionalCheckFailed", "Message": "The conditional request failed"});
    assert_eq!(
        reasons,
        json!([{"Code": "None"}, with(failed, json!({"Item": node.get(key("text", 0))})), {"Code": "None"}])
    );
    node.refuses(WRITE, json!({"TransactItems": [add("a", 1), add("text", 1)]}), "[None, ValidationError]");
    assert_eq!((balances(&node), count(&node, TableId::is_locks)), (vec![0, 0], 0));

    let response = node.ok(WRITE, with(transfer("first"), json!({"ReturnConsumedCapacity": "TOTAL"})));
    assert_eq!(
        response["ConsumedCapacity"],
        json!([{"CapacityUnits": 6.0, "WriteCapacityUnits": 6.0, "TableName": "things"}])
    );
    assert_eq!((balances(&node), count(&node, TableId::is_locks)), (vec![-1, 1], 0));
    assert_eq!(node.get(key("c", 0)), Json::Null);
}

/// docs/using/TRANSACTIONS-AND-PARTIQL.md#transactions states this limit.
#[test]
fn the_items_that_a_transaction_updates_may_have_5_mib_in_each_partition() {
    let node = Node::with_table("N");
    let keys = Vec::from_iter((0..14).map(|sort| key("a", sort)).chain((0..7).map(|sort| key("b", sort))));
    for key in keys.iter() {
        node.put(with(key.clone(), json!({"v": {"S": "x".repeat(400_000)}})));
    }
    let update = |key: &Json| json!({"Update": with(add("a", 1)["Update"].take(), json!({"Key": key}))});
    node.refuses(WRITE, json!({"TransactItems": Json::from_iter(keys[..14].iter().map(update))}), "4MB limit");
    node.ok(WRITE, json!({"TransactItems": Json::from_iter(keys[1..].iter().map(update))}));
    assert_eq!(balances(&node), [0, 1]);
}

#[long]
#[test]
fn a_wrong_transaction_writes_nothing() {
    let node = Node::with_table("N");
    let value = || json!({"v": {"S": "x".repeat(400_000)}});
    let large = |name: usize| json!({"Put": {"TableName": "things", "Item": with(key("x", name), value())}});
    let elsewhere = json!({"Delete": {"TableName": "other", "Key": key("a", 0)}});
    for (items, text) in [
        (json!([]), "length greater than or equal to 1"),
        (Json::from_iter((0..101).map(|at| add(&at.to_string(), 1))), "length less than or equal to 100"),
        (json!([add("a", 1), check("a", "attribute_exists(p)")]), "multiple operations on one item"),
        (json!([add("a", 1), {}]), "should contain Delete or Put or Update"),
        (json!([with(add("a", 1), check("b", "attribute_exists(p)"))]), "can only contain one of"),
        (
            json!([{"Update": {"TableName": "things", "Key": key("a", 0)}}]),
            "transactItems.1.member.update.updateExpression",
        ),
        (json!([add("a", 1), elsewhere]), "ResourceNotFoundException"),
        (Json::from_iter((0..11).map(large)), "exceeding the 4MB limit"),
    ] {
        node.refuses(WRITE, json!({"TransactItems": items}), text);
    }
    node.refuses(WRITE, transfer(&"x".repeat(37)), "clientRequestToken");
    node.state().lacks_features = true;
    node.refuses(WRITE, transfer("old"), "ValidationException: upgrade first");
    assert_eq!(count(&node, |table| table != TableId::CATALOG), 0);
    node.state().lacks_features = false;
    node.ok(WRITE, json!({"TransactItems": Json::from_iter((0..10).map(large))}));
    assert_eq!(node.pages("Scan", json!({})).concat().len(), 10);
}

#[test]
fn each_key_that_does_not_fit_gets_its_reason() {
    let unfit = json!({"Delete": {"TableName": "things", "Key": {"p": {"N": "1"}}}});
    let items = json!({"TransactItems": [unfit, add("a", 1), unfit]});
    Node::with_table("N").refuses(WRITE, items, "[ValidationError, None, ValidationError]");
}

#[test]
fn the_collections_that_a_transaction_writes_are_reported() {
    let response = Node::with_table("N").ok(WRITE, with(transfer("t"), json!({"ReturnItemCollectionMetrics": "SIZE"})));
    let collection = |name| json!({"ItemCollectionKey": {"p": {"S": name}}, "SizeEstimateRangeGB": [0.0, 1.0]});
    assert_eq!(response, json!({"ItemCollectionMetrics": {"things": [collection("a"), collection("b")]}}));
}

#[test]
fn each_item_needs_its_right() {
    let mut node = Node::with_table("N");
    node.rights = lists(&[], &["things"], &[]);
    node.ok(WRITE, json!({"TransactItems": [add("a", 1)]}));
    node.refuses(WRITE, transfer("checks"), "perform: dynamodb:ConditionCheckItem");
    let get = json!({"Get": {"TableName": "things", "Key": key("a", 0)}});
    node.refuses("TransactGetItems", json!({"TransactItems": [get]}), "perform: dynamodb:GetItem");
    node.rights = lists(&["things"], &[], &[]);
    node.refuses(WRITE, transfer("writes"), "perform: dynamodb:UpdateItem");
}

#[test]
fn a_token_counts_once_for_ten_minutes_and_is_forgotten_later() {
    let node = Node::with_table("N");
    node.ok(WRITE, transfer("once"));
    node.sweep(9 * MINUTE_MS);
    node.put(key("c", 0));
    node.peer().ok(WRITE, transfer("once"));
    node.refuses(
        WRITE,
        json!({"TransactItems": [add("a", 5)], "ClientRequestToken": "once"}),
        "IdempotentParameterMismatch",
    );
    assert_eq!((balances(&node), count(&node, TableId::is_locks)), (vec![-1, 1], 0));
    node.sweep(21 * MINUTE_MS);
    assert_eq!(count(&node, |table| table == TableId::DECISIONS), 0);
}

#[test]
fn a_repeated_call_that_came_in_time_writes_nothing_however_long_it_has_waited() {
    let statement = json!({"Statement": "UPDATE things SET balance = balance + 1 WHERE p = 'b' AND s = 0"});
    let statements = json!({"TransactStatements": [statement], "ClientRequestToken": "once"});
    for (operation, call) in [(WRITE, transfer("once")), ("ExecuteTransaction", statements)] {
        let mut node = Node::with_table("N");
        node.put(with(key("b", 0), json!({"balance": {"N": "0"}})));
        node.ok(operation, call.clone());
        node.sweep(21 * MINUTE_MS);
        assert_eq!(count(&node, |table| table == TableId::DECISIONS), 0);
        node.arrived_ms = Some(9 * MINUTE_MS);
        assert_eq!(node.call(operation, call).unwrap_err().status(), 500);
        node.arrived_ms = None;
        assert_eq!(balances(&node)[1], 1);
    }
}

#[test]
fn a_consistent_read_ends_the_locks_of_a_dead_coordinator_as_its_decision_says() {
    for (is_committed, expected) in [(false, 0), (true, 1)] {
        let in_b = json!({"KeyConditionExpression": "p = :p", "ExpressionAttributeValues": {":p": {"S": "b"}}});
        for (operation, read) in [("GetItem", json!({"Key": key("b", 0)})), ("Query", in_b), ("Scan", json!({}))] {
            let node = abandoned(is_committed);
            assert!(!node.ok(operation, read.clone()).to_string().contains("balance"));
            let response = node.ok(operation, with(read, json!({"ConsistentRead": true})));
            assert_eq!(response.to_string().contains("balance"), is_committed, "{response}");
            assert!(node.state().now_ms >= 1000);
            assert_eq!(balances(&node), [-expected, expected]);
        }
    }
}

#[test]
fn a_plain_write_waits_also_for_an_item_that_is_only_checked() {
    let node = abandoned(true);
    node.ok("GetItem", json!({"Key": key("c", 0), "ConsistentRead": true}));
    assert_eq!(node.state().now_ms, 0);
    node.put(key("c", 0));
    assert!(node.state().now_ms >= 1000);
    node.ok("UpdateItem", add("a", 10)["Update"].take());
    assert_eq!(balances(&node), [9, 1]);
}

#[test]
fn a_repeated_call_hears_what_became_of_its_first_attempt() {
    let node = abandoned(true);
    node.ok(WRITE, transfer("dead"));
    assert_eq!(balances(&node), [-1, 1]);
    let node = abandoned(false);
    node.refuses(WRITE, transfer("dead"), "TransactionConflict");
    node.ok(WRITE, transfer("next"));
    assert_eq!(balances(&node), [-1, 1]);
}

#[test]
fn a_lock_that_a_late_request_takes_again_has_no_effect() {
    check_late_lock(&Node::with_table("N"));
}

pub fn check_late_lock(node: &Node) {
    node.ok(WRITE, transfer("once"));
    let is_lock = |request: &&Request| matches!(step_of(request), Some(Step::Lock { .. }));
    let late: Vec<Request> = node.state().requests.iter().filter(is_lock).cloned().collect();
    for request in late {
        node.state().serve(request).unwrap();
    }
    assert_eq!(count(node, TableId::is_locks), 3);
    assert_eq!(balances(node), [-1, 1], "the transfer does not count once");
}

#[long]
#[test]
fn a_decision_stays_while_its_locks_do_and_a_late_step_finds_the_horizon() {
    let node = abandoned(true);
    let late: Vec<Request> =
        node.state().requests.iter().filter(|request| step_of(request).is_some()).cloned().collect();
    node.state().sabotage =
        Some((|request| matches!(step_of(request), Some(Step::Unlock { .. })), Error::NoMajority, false));
    node.sweep(30 * MINUTE_MS);
    assert_eq!(count(&node, |table| table == TableId::DECISIONS), 1);
    node.state().sabotage = None;
    node.sweep(10 * MINUTE_MS);
    assert_eq!(count(&node, |table| table.is_locks() || table == TableId::DECISIONS), 0);

    let responses: Vec<_> = late.into_iter().map(|request| node.state().serve(request)).collect();
    assert_eq!(responses.last(), Some(&Ok(Response::Decided(None))));
    assert_eq!(balances(&node), [-1, 1]);
}

#[test]
fn a_partition_that_is_down_fails_the_call_and_leaves_its_token_unused() {
    let node = Node::with_table("N");
    node.fail("b", Error::NoMajority);
    assert_eq!(node.call(WRITE, transfer("again")).unwrap_err().status(), 503);
    assert_eq!(count(&node, TableId::is_locks), 0);
    node.state().failing.clear();
    node.ok(WRITE, transfer("again"));
    assert_eq!(balances(&node), [-1, 1]);
    node.fail("b", Error::NoMajority);
    node.ok(WRITE, transfer("again"));
}

/// Adds 1 to two items of the partition key `a`.
fn within_a_key() -> Json {
    let mut second = add("a", 1);
    second["Update"]["Key"] = key("a", 1);
    json!({"TransactItems": [add("a", 1), second]})
}

fn steps_of(node: &Node, call: &Json) -> usize {
    node.state().requests.clear();
    let _ = node.call(WRITE, call.clone());
    node.state().requests.iter().filter_map(step_of).count()
}

#[test]
fn a_transaction_within_one_partition_takes_one_round_if_its_token_lies_there_too() {
    let node = Node::with_table("N");
    assert_eq!(steps_of(&node, &within_a_key()), 1);
    let calls = (1..).map(|tries| (tries, with(within_a_key(), json!({"ClientRequestToken": tries.to_string()}))));
    let (tries, call) = calls.take(1000).find(|(_, call)| steps_of(&node, call) == 1).unwrap();
    assert_eq!((steps_of(&node, &call), balances(&node)), (1, vec![tries + 1, 0]));
    node.refuses(WRITE, with(call, json!({"TransactItems": [add("a", 5)]})), "IdempotentParameterMismatch");

    let mut refused = within_a_key();
    refused["TransactItems"][1]["Update"]["ConditionExpression"] = "attribute_not_exists(p)".into();
    node.refuses(WRITE, refused.clone(), "[None, ConditionalCheckFailed]");
    assert_eq!((steps_of(&node, &refused), balances(&node)), (2, vec![tries + 1, 0]));
    node.sweep(21 * MINUTE_MS);
    assert_eq!(count(&node, |table| table.is_locks() || table == TableId::DECISIONS), 0);
}

#[test]
fn one_round_with_an_unknown_outcome_counts_once_and_waits_for_locks() {
    for is_served in [false, true] {
        let node = Node::with_table("N");
        let is_at_once = |request: &Request| matches!(step_of(request), Some(Step::AtOnce { .. }));
        node.state().sabotage = Some((is_at_once, Error::MayBeWritten, is_served));
        node.ok(WRITE, within_a_key());
        let at_once = |request: &Request| {
            let Some(Step::Lock { attempt, intents }) = step_of(request).cloned() else { return None };
            Some(Request { action: Action::Transact(Box::new(Step::AtOnce { attempt, intents })), ..request.clone() })
        };
        let late = node.state().requests.iter().find_map(at_once).unwrap();
        node.state().sabotage = None;
        node.state().serve(late).unwrap();
        assert_eq!((balances(&node), count(&node, TableId::is_locks)), (vec![1, 0], 0));
    }
    let node = abandoned(true);
    node.ok(WRITE, within_a_key());
    assert_eq!(balances(&node), [0, 1]);
}

#[test]
fn the_locks_in_a_deleted_table_go_without_effect() {
    let node = abandoned(true);
    node.ok("DeleteTable", json!({}));
    node.sweep(MINUTE_MS);
    assert_eq!(count(&node, |table| table.is_locks() || table.is_dynamodb()), 0);
}

#[test]
fn a_transaction_reaches_the_global_indexes() {
    let node = indexed();
    let put = |number| json!({"Put": {"TableName": "things", "Item": item(number, "a")}});
    node.ok(WRITE, json!({"TransactItems": Json::from_iter((0..100).map(put))}));
    assert_eq!(node.pages("Scan", json!({"IndexName": "by_g"})).concat().len(), 100);
    let wrong = json!({"Put": {"TableName": "things", "Item": with(key("x", 1), json!({"g": {"N": "1"}}))}});
    let error = node.refuses(WRITE, json!({"TransactItems": [put(0), wrong]}), "[None, ValidationError]");
    assert!(str::from_utf8(&error.to_json()).unwrap().contains("Type mismatch for Index Key g"));
}

#[test]
fn a_transaction_reserves_memory_for_each_item_that_a_failed_check_may_return() {
    for items in [1, 12, 50, 100] {
        let body = json!({"TransactItems": vec![check("a", "attribute_not_exists(p)"); items]}).to_string();
        assert!(Operation::TransactWriteItems.memory_bytes(body.as_bytes()) > items * (400 << 10), "{items}");
    }
}

#[test]
fn the_further_items_of_a_long_answer_become_json_only_when_it_is_sent() {
    let node = Node::with_table("N");
    let numbers = |count| json!({"L": vec![json!({"N": "1E125"}); count]});
    for (name, count) in [("a", 32_000), ("b", 1000), ("c", 1000)] {
        node.put(with(key(name, 0), json!({"v": numbers(count), "z": {"S": "\0{"}})));
    }
    let checks = ["a", "b", "c"].map(|name| check(name, "attribute_not_exists(p)"));
    let response = node.refuses(WRITE, json!({"TransactItems": checks}), "ConditionalCheckFailed").to_json();
    let whole = Vec::from_iter(whole_json(response.clone())).concat();
    assert!(!is_whole_json(&response) && is_whole_json(&whole) && response.len() + 200_000 < whole.len());
    let reasons = serde_json::from_slice::<Json>(&whole).unwrap()["CancellationReasons"].take();
    assert!(reasons[1]["Item"] == node.get(key("b", 0)) && reasons[2]["Item"] == node.get(key("c", 0)));
}

/// One item, and the requests of a transaction and of a plain write for it, as its leader gets them.
struct Contended {
    node: Node,
    lock: Request,
    unlock: Request,
    write: Request,
}

impl Contended {
    /// A lock has blocked the write, and has ended.
    fn after_a_blocked_write() -> Self {
        let node = Node::with_table("N");
        node.ok(WRITE, transfer("first"));
        node.put(key("a", 0));
        let requests = node.state().requests.clone();
        let write = requests.last().unwrap().clone();
        let step = |is_meant: fn(&Step) -> bool| {
            let is_found =
                |request: &&Request| request.partition == write.partition && step_of(request).is_some_and(is_meant);
            requests.iter().find(is_found).unwrap().clone()
        };
        let lock = step(|step| matches!(step, Step::Lock { .. }));
        let unlock = step(|step| matches!(step, Step::Unlock { .. }));
        let mut item = Self { node, lock, unlock, write };

        let locked = item.try_lock().unwrap();
        assert!(!item.try_write());
        assert_eq!(item.try_lock(), Some(locked), "a repeated request keeps its lock");
        let Action::Transact(step) = &mut item.unlock.action else { unreachable!() };
        let Step::Unlock { number, .. } = &mut **step else { unreachable!() };
        *number = locked;
        assert!(matches!(item.node.state().serve(item.unlock.clone()), Ok(Response::Unlocked { ended: 1.., .. })));
        item
    }

    fn try_lock(&self) -> Option<dynamo_item::LogPosition> {
        let Ok(Response::Locked { number, .. }) = self.node.state().serve(self.lock.clone()) else { unreachable!() };
        number
    }

    fn try_write(&self) -> bool {
        matches!(self.node.state().serve(self.write.clone()), Ok(Response::Written { .. }))
    }
}

#[test]
fn a_blocked_write_passes_before_the_next_lock_and_further_writes_do_not_keep_that_out() {
    let item = Contended::after_a_blocked_write();
    item.node.state().now_ms += 100;
    assert_eq!(item.try_lock(), None);
    for _ in 0..3 {
        assert!(item.try_write() && item.try_lock().is_none());
        item.node.state().now_ms += 1;
    }
    assert!(item.try_write() && item.try_lock().is_some());
}

#[test]
fn a_blocked_write_that_never_returns_only_delays_a_transaction() {
    let item = Contended::after_a_blocked_write();
    let began_ms = item.node.state().now_ms;
    item.node.ok(WRITE, transfer("second"));
    assert!((250..300).contains(&(item.node.state().now_ms - began_ms)));
}

#[test]
fn a_clock_that_goes_back_ends_the_turn_of_a_write() {
    let item = Contended::after_a_blocked_write();
    item.node.state().clock_error_ms = 60_000;
    assert!(item.try_lock().is_some() && !item.try_write());
    item.node.state().items.retain(|(_, table), _| !table.is_locks());
    assert_eq!(item.try_lock(), None);
    item.node.state().clock_error_ms = 0;
    assert!(item.try_lock().is_some());
}
