//! Expiry, and what happens after the deletion of a table.

use dynamo_item::{Action, Error};
use dynamo_table_layer::{
    Backend,
    tasks::{Progress, TaskKind},
};
use dynamo_test_long::long;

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
    let node = Node::with_table("N");
    set_expiry(&node, true);
    let text = with(key("a", 3), json!({"t": {"S": START_SECONDS.to_string()}}));
    let staying = [key("a", 0), expiring(1, 86_400), expiring(2, START_SECONDS * 1000), text];
    for item in staying.iter().cloned().chain([expiring(4, START_SECONDS + 30)]) {
        node.put(item);
    }
    assert!(node.sweep(30_000).iter().all(|step| step.expired.is_none()));
    let expired: Vec<_> = node.sweep(5000).into_iter().filter_map(|step| step.expired).collect();
    assert_eq!(expired, [("things".into(), 1)]);
    assert_eq!(node.ok("Scan", json!({}))["Items"], json!(staying));
}

#[test]
fn an_item_that_is_prolonged_at_the_last_moment_stays() {
    let node = Node::with_table("N");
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
    let node = Node::with_table("N");
    set_expiry(&node, true);
    for sort in 0..1000 {
        node.put(expiring(sort, START_SECONDS - 9));
    }
    assert!(node.work().surveyed);
    let first = node.work();
    assert!(first.expired == Some(("things".into(), 7)) && first.bytes > 7 * 1024 && first.pause_ms > 0, "{first:?}");
    assert!(matches!(&node.state().requests.last().unwrap().action, Action::WriteMany(writes) if writes.len() == 7));
    assert_eq!(node.tasks()[0].progress, Some(Progress { left: 993, backlog: 993 }));
    node.sweep(5000);
    assert_eq!(node.tasks(), []);
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[test]
fn without_a_time_to_live_the_node_deletes_nothing_and_asks_little() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    node.put(expiring(1, START_SECONDS + 30));
    node.sweep(5000);
    set_expiry(&node.peer(), false);
    node.sweep(3000);
    node.state().requests.clear();
    node.sweep(MINUTE_MS);
    assert!(node.state().requests.len() <= 30, "it only reads the catalog");
    assert_eq!(node.ok("Scan", json!({}))["Count"], 1);
}

#[test]
fn a_half_deleted_table_loses_its_entry_then_its_items_and_after_a_day_its_markers() {
    let node = Node::with_table("N");
    for number in 0..40 {
        node.put(key(&format!("k{}", number % 8), number));
    }
    node.fail("b", Error::NoMajority);
    node.peer().ok("DeleteTable", json!({}));
    node.sweep(5000);
    node.state().failing.clear();
    node.sweep(10_000);
    assert!(node.state().items.keys().all(|(_, table)| table.marks().is_some()));
    for (hours, markers) in [(23, PARTITIONS), (1, 0)] {
        node.state().now_ms += hours * 60 * MINUTE_MS;
        node.sweep(3 * MINUTE_MS);
        assert!(node.tasks().iter().all(|report| report.tasks == 1));
        assert_eq!(node.state().items.len(), usize::from(markers));
    }
}

#[test]
fn a_large_table_is_purged_in_the_order_of_its_partitions_and_passes_one_that_fails() {
    let node = Node::with_table("N");
    for name in ["a", "b", "c", "d"] {
        for sort in 0..520 {
            node.put(key(name, sort));
        }
    }
    let large = |node: &Node| {
        Vec::from_iter(node.state().items.iter().filter(|(_, items)| items.len() > 500).map(|((at, _), _)| *at))
    };
    let before = large(&node);
    node.ok("DeleteTable", json!({}));
    for _ in 0..50 {
        node.work();
    }
    assert_eq!(large(&node), before[1..]);
    node.state().failing.insert(before[0], Error::NoMajority);
    for _ in 0..30 {
        node.work();
    }
    assert_eq!(large(&node), before[2..]);
}

#[test]
fn a_purge_makes_two_steps_a_second_while_a_node_is_strained() {
    let node = Node::with_table("N");
    for sort in 0..800 {
        node.put(key("a", sort));
    }
    node.ok("DeleteTable", json!({}));
    let [first, second, third] = [true, true, false].map(|is_strained| {
        node.state().is_strained = is_strained;
        let step =
            (0..1000).map(|_| (node.memory().now_ms(), node.work())).find(|(_, worked)| worked.bytes == 32 << 10);
        step.unwrap().0
    });
    assert_eq!((second - first, third - second), (500, 4));
}

#[test]
fn expiry_reads_a_partition_again_only_after_a_write_or_when_an_item_is_due() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    node.put(expiring(1, START_SECONDS + 100));
    let scans = |duration_ms| {
        node.state().requests.clear();
        node.sweep(duration_ms);
        node.state().requests.iter().filter(|request| matches!(request.action, Action::Scan { .. })).count()
    };
    assert_eq!([scans(30_000), scans(30_000)], [1, 0]);
    node.put(expiring(2, START_SECONDS + 999));
    assert_eq!([scans(10_000), scans(20_000)], [1, 0]);
    scans(20_000);
    assert_eq!(node.ok("Scan", json!({}))["Count"], 1);
}

#[test]
fn a_task_reports_why_it_fails_and_ends_with_its_ballot() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    for sort in 0..100 {
        node.put(expiring(sort, START_SECONDS - 9));
    }
    node.work();
    node.fail("a", Error::DiskFull);
    node.work();
    let report = node.tasks().remove(0);
    assert_eq!((report.kind, &*report.table, report.tasks), (TaskKind::Expiry, "things", 1));
    assert_eq!(report.problem, Some(Error::DiskFull.into()));

    node.state().failing.clear();
    node.state().ballot.number += 1;
    node.sweep(5000);
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[test]
fn nothing_expires_while_the_catalog_is_unreadable() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    node.put(expiring(1, START_SECONDS + 30));
    node.sweep(5000);
    node.fail("tables", Error::NoMajority);
    assert!(node.sweep(MINUTE_MS).iter().all(|step| step.expired.is_none()));
    node.state().failing.clear();
    assert!(node.sweep(5000).iter().any(|step| step.expired.is_some()));
}

#[long]
#[test]
fn a_backlog_does_not_lengthen_the_rest_of_expiry() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    for sort in 0..3000 {
        node.put(expiring(sort, START_SECONDS - 9));
    }
    node.put(expiring(3000, START_SECONDS + 3));
    node.sweep(7000);
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[test]
fn writes_pay_for_as_many_deletions_so_that_expiry_keeps_up_with_them() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    for sort in 0..300 {
        node.put(expiring(sort, START_SECONDS - 9));
    }
    assert!(node.work().surveyed && node.work().bytes > 0);
    for sort in 300..370 {
        node.put(expiring(sort, START_SECONDS - 9));
    }
    let free = std::iter::repeat_with(|| node.work()).take_while(|step| step.bytes == 0).take(40);
    // Its own writes count, too.
    assert_eq!(free.map(|step| step.expired.unwrap().1).sum::<u64>(), 77);
}

#[long]
#[test]
fn each_new_leader_begins_a_long_pass_elsewhere_and_then_reads_everything() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    for sort in 0..5000 {
        node.put(expiring(sort, START_SECONDS - 9));
    }
    let mut beginnings = std::collections::BTreeSet::new();
    for _ in 0..3 {
        node.state().ballot.number += 1;
        while !node.work().surveyed {}
        node.state().requests.clear();
        node.work();
        let Action::Scan { after: Some(key), .. } = node.state().requests[0].action.clone() else { panic!() };
        beginnings.insert(key);
    }
    assert_eq!(beginnings.len(), 3);
    node.sweep(10_000);
    assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
}

#[long]
#[test]
fn leaders_that_each_read_only_a_few_pages_reach_the_end_of_a_large_partition_key() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    for sort in 0..5000 {
        node.put(key("a", sort));
    }
    node.put(expiring(5000, START_SECONDS - 9));
    let finds_it = |_| {
        node.state().ballot.number += 1;
        while !node.work().surveyed {}
        (0..2).any(|_| node.work().expired.is_some())
    };
    assert!((0..200).any(finds_it));
}

#[test]
fn items_that_expiry_fails_to_delete_count_as_its_backlog() {
    let node = Node::with_table("N");
    set_expiry(&node, true);
    for sort in 0..5 {
        node.put(expiring(sort, START_SECONDS - 9));
    }
    node.state().is_read_only = true;
    node.sweep(5000);
    assert_eq!(node.tasks()[0].progress.unwrap().backlog, 5);
}
