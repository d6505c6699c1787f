//! A search finds a table empty only where a read would.

use dynamo_ring::ring_config::RingConfig;
use dynamo_table_replication::message::PartitionRequest;

use crate::cluster::{Cluster, delete, put};

fn emptied(members: usize) -> Cluster {
    let mut cluster = Cluster::with_members(3, members);
    assert!(!cluster.finds_empty(0, true) && !cluster.finds_empty(0, false));
    cluster.request(0, delete("x")).unwrap();
    cluster.run(1_500);
    cluster
}

#[test]
fn each_member_finds_it_empty_while_a_majority_answers() {
    let mut cluster = emptied(4);
    assert!((0..4).all(|via| cluster.finds_empty(via, true) && cluster.finds_empty(via, false)));
    cluster.nodes[2].paused = true;
    assert!(cluster.finds_empty(3, true));
    cluster.nodes[1].paused = true;
    assert!(!cluster.finds_empty(3, true));
}

#[test]
fn a_replaced_leader_is_not_believed() {
    let mut cluster = emptied(3);
    cluster.nodes[0].paused = true;
    cluster.run(4_000);
    cluster.request(1, put("x", "new")).unwrap();
    cluster.hold = |message| message.ask().is_some();
    cluster.nodes[0].paused = false;
    assert!(!cluster.finds_empty(0, true));
    assert!(cluster.nodes[0].tables().summary().led.contains(&0), "it has not heard of its successor");
}

#[test]
fn a_follower_that_lacks_a_write_is_believed_only_by_those_that_have_not_seen_it() {
    let mut cluster = emptied(4);
    cluster.hold = |message| message.between == (0, 1) && message.ask().is_some();
    cluster.request(3, put("x", "new")).unwrap();
    assert!(cluster.finds_empty(1, false));
    assert!(!cluster.finds_empty(1, true) && !cluster.finds_empty(3, false));
}

#[test]
fn a_deletion_that_is_not_chosen_does_not_show() {
    let mut cluster = Cluster::new(3);
    cluster.hold =
        |message| matches!(message.ask(), Some(PartitionRequest::Append { .. })) && message.response.is_some();
    cluster.begin(0, delete("x"));
    cluster.run_until(Cluster::is_holding);
    assert!((0..3).all(|via| !cluster.finds_empty(via, true) && !cluster.finds_empty(via, false)));
}

#[test]
fn a_write_that_waits_for_the_disk_can_not_appear_afterwards() {
    let mut cluster = emptied(3);
    cluster.nodes[0].disk_busy = true;
    cluster.begin(0, put("x", "late"));
    cluster.run(10);
    assert!(!cluster.finds_empty(1, true));

    // It is applied after the store has looked, and before the leader hears of that.
    cluster.nodes[0].results_late = true;
    let search = cluster.begin_search(1, true);
    cluster.run(10);
    cluster.nodes[0].disk_busy = false;
    cluster.run(10);
    cluster.nodes[0].results_late = false;
    assert!(!cluster.has_found_empty(search));
}

#[test]
fn the_replicas_of_another_ring_do_not_count() {
    let mut cluster = emptied(3);
    let ring = cluster.first.ring().clone();
    let next = ring.next_epoch(ring.members().to_vec(), |partition| ring.owner(partition).id).unwrap();
    cluster.adopt([1], &RingConfig::first(next).with_tables().unwrap());
    assert!(!cluster.finds_empty(1, true));
}

#[test]
fn an_emptied_disk_neither_answers_nor_confirms() {
    let mut cluster = emptied(3);
    cluster.hold = |message| message.ask().is_some();
    cluster.wipe(1);
    cluster.nodes[2].paused = true;
    cluster.run(300);
    assert!(!cluster.finds_empty(1, false) && !cluster.finds_empty(1, true) && !cluster.finds_empty(0, true));
}
