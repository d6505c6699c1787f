//! How a partition moves to other replicas.

use dynamo_item::{Action, Error};
use dynamo_ring::{
    NodeId,
    ring_config::{Move, Proposed, RingConfig},
};
use dynamo_table_replication::{Event, message::PartitionRequest};

use crate::cluster::{Cluster, id, key, member, put};

/// Begins a change in which the spare takes the place of node 0.
fn replacing(config: &RingConfig, lost: Vec<NodeId>) -> RingConfig {
    let ring = config.ring();
    let spare = config.ring().members().len();
    let owned = ring.partitions().iter().filter(|partition| ring.owner(*partition).id == id(0));
    let steps = vec![owned.map(|partition| Move { partition, to: id(spare) }).collect()];
    let (what, accept_loss, incarnations) = Default::default();
    let members = (1..=spare).map(member).collect();
    config.begin(1, Proposed { description: what, members, steps, lost, accept_loss, incarnations }).unwrap()
}

fn changing(n: usize) -> (Cluster, RingConfig) {
    let mut cluster = Cluster::new(n);
    let change = replacing(&cluster.first, Vec::new());
    cluster.adopt(0..=n, &change);
    (cluster, change)
}

fn hand_over(cluster: &mut Cluster) {
    cluster.seal(0);
    cluster.run_until(|cluster| cluster.nodes[0].events.contains(&Event::HandedOver));
}

#[test]
fn a_future_replica_reports_what_it_still_copies_and_is_not_behind() {
    let mut cluster = Cluster::new(3);
    cluster.hold = |message| matches!((message.between, message.ask()), ((3, _), Some(_)));
    let change = replacing(&cluster.first, Vec::new());
    cluster.adopt(0..=3, &change);
    cluster.run_until(|cluster| cluster.nodes[3].tables().summary().arriving > 0);
    assert_eq!(cluster.nodes[3].tables().summary().behind, 0);
    cluster.hold = |_| false;
    cluster.run_until(|cluster| cluster.nodes[3].tables().summary().arriving == 0);
    assert_eq!(cluster.nodes[3].items(), cluster.nodes[0].items());
}

#[test]
fn after_a_handover_the_old_replicas_take_no_writes() {
    let (mut cluster, change) = changing(3);
    hand_over(&mut cluster);
    assert_eq!(cluster.request(1, put("x", "new")), Err(Error::TimedOut));
    cluster.adopt(0..=3, &change.switch_epoch().unwrap());
    assert_eq!(cluster.get(1).unwrap(), "old");
    assert_eq!(cluster.nodes[0].items(), []);
}

#[test]
fn a_read_that_ends_after_the_leaders_own_seal_does_not_stop_the_handover() {
    let (mut cluster, _) = changing(3);
    cluster.hold = |message| matches!(message.ask(), Some(PartitionRequest::Seal { .. }));
    cluster.nodes[0].reader_busy = true;
    cluster.begin(0, Action::Get(key("x")));
    cluster.run(10);
    cluster.seal(0);
    cluster.run_until(Cluster::is_holding);
    cluster.nodes[0].reader_busy = false;
    cluster.run(10);
    cluster.hold = |_| false;
    cluster.run(10);
    assert!(cluster.nodes[0].events.contains(&Event::HandedOver));
}

#[test]
fn a_learner_that_hears_late_of_a_cancellation_gets_the_items_again() {
    let (mut cluster, change) = changing(1);
    let cancelled = change.cancel().unwrap();
    let again = replacing(&cancelled, Vec::new());
    cluster.adopt([0], &again);
    cluster.adopt([1], &cancelled);
    assert!(cluster.nodes[1].events.contains(&Event::Forgot));
    cluster.adopt([1], &again);
    hand_over(&mut cluster);
    cluster.adopt(0..=1, &again.switch_epoch().unwrap());
    assert_eq!(cluster.get(1).unwrap(), "old");
}

#[test]
fn a_replica_that_has_lost_its_seal_with_its_disk_gets_no_vote_in_the_old_epoch() {
    let (mut cluster, _) = changing(5);
    cluster.hold =
        |message| matches!((message.between, message.ask()), ((0, 2..), Some(PartitionRequest::Seal { .. })));
    cluster.nodes[0].disk_busy = true;
    cluster.seal(0);
    cluster.run_until(Cluster::is_holding);
    cluster.wipe(1);
    cluster.run(1_000);
    cluster.nodes[0].disk_busy = false;
    cluster.hold =
        |message| matches!((message.between, message.ask()), ((0, 3..), Some(PartitionRequest::Seal { .. })));
    hand_over(&mut cluster);
    assert_eq!(cluster.request(1, put("x", "new")), Err(Error::TimedOut));
}

#[test]
fn a_removed_leader_that_still_runs_finds_no_follower() {
    let mut cluster = Cluster::new(2);
    cluster.nodes[0].paused = true;
    let change = replacing(&cluster.first, vec![id(0)]);
    cluster.adopt(1..=2, &change);
    cluster.seal(1);
    cluster.run_until(|cluster| cluster.nodes[1].events.contains(&Event::HandedOver));
    cluster.adopt(1..=2, &change.switch_epoch().unwrap());
    cluster.request(1, put("x", "new")).unwrap();
    // Node 0 notices the restart of node 1 in time to stay the leader.
    cluster.nodes[0].paused = false;
    cluster.nodes[2].paused = true;
    cluster.hold = |_| true;
    cluster.run(100);
    cluster.wipe(1);
    cluster.hold = |_| false;
    assert_eq!(cluster.get(0), Err(Error::TimedOut));
}
