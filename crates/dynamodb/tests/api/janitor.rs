//! Expiry, and what happens after the deletion of a table.

use dynamo_item::Error;

use crate::{
    memory::{PARTITIONS, START_SECONDS},
    support::*,
};

fn set_expiry(node: &Node, enabled: bool) {
    node.ok("UpdateTimeToLive", json!({"TimeToLiveSpecification": {"Enabled": enabled, "AttributeName": "t"}}));
}

fn expiring(sort: usize, seconds: u64) -> Json {
    with(key("a", sort), json!({"t": {"N": format!("{seconds}.5")}}))
}

#[test]
fn an_item_goes_seconds_after_its_time_and_others_stay() {
    let mut node = Node::with_table("N");
    set_expiry(&node, true);
    let text = with(key("a", 3), json!({"t": {"S": START_SECONDS.to_string()}}));
    let staying = [key("a", 0), expiring(1, 86_400), expiring(2, START_SECONDS * 1000), text];
    staying.iter().cloned().chain([expiring(4, START_SECONDS + 30)]).for_each(|item| node.put(item));
    assert!(node.sweep(30_000).iter().all(|step| step.expired.is_empty()));
    let expired: Vec<_> = node.sweep(5000).into_iter().flat_map(|step| step.expired).collect();
    assert_eq!(expired, [("things".into(), 1)]);
    assert_eq!(node.ok("Scan", json!({}))["Items"], json!(staying));
}

#[test]
fn an_item_that_is_prolonged_at_the_last_moment_stays() {
    let mut node = Node::with_table("N");
    set_expiry(&node, true);
    node.put(expiring(1, START_SECONDS + 999));
    let prolong = node.state().requests.pop();
    node.put(expiring(1, START_SECONDS - 9));
    node.state().racing = prolong;
    node.sweep(5000);
    assert_eq!(node.get(key("a", 1)), expiring(1, START_SECONDS + 999));
}

#[test]
fn many_items_expire_in_steps_that_report_the_backlog() {
    let mut node = Node::with_table("N");
    set_expiry(&node, true);
    (0..1000).for_each(|sort| node.put(expiring(sort, START_SECONDS - 9)));
    let first = node.sweep(1).remove(0);
    assert!(first.expired[0].1 <= 512 && first.pause_ms >= 50, "{first:?}");
    assert!(first.bytes as u64 > first.expired[0].1 * 1024, "{first:?}");
    assert_eq!(first.expired[0].1 + first.backlog[0].1, 1000);
    assert_eq!(node.sweep(5000).pop().unwrap().backlog, [("things".into(), 0)]);
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[test]
fn without_a_time_to_live_the_janitor_deletes_nothing_and_asks_little() {
    let mut node = Node::with_table("N");
    set_expiry(&node, true);
    node.put(expiring(1, START_SECONDS + 30));
    node.sweep(5000);
    set_expiry(&node.peer(), false);
    node.state().requests.clear();
    node.sweep(MINUTE_MS);
    assert!(node.state().requests.len() <= 30 + usize::from(PARTITIONS));
    assert_eq!(node.ok("Scan", json!({}))["Count"], 1);
}

#[test]
fn a_half_deleted_table_loses_its_entry_then_its_items_and_after_a_day_its_markers() {
    let mut node = Node::with_table("N");
    (0..40).for_each(|number| node.put(key(&format!("k{}", number % 8), number)));
    node.fail("b", Error::NoMajority);
    node.peer().ok("DeleteTable", json!({}));
    node.sweep(5000);
    node.state().failing.clear();
    node.sweep(10_000);
    assert!(node.state().items.keys().all(|(_, table)| table.marks().is_some()));
    for (hours, markers) in [(23, PARTITIONS), (1, 0)] {
        node.state().now_ms += hours * 60 * MINUTE_MS;
        node.sweep(2 * MINUTE_MS);
        assert_eq!(node.state().items.len(), usize::from(markers));
    }
}
