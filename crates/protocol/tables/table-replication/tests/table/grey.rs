//! Cut links, demoted nodes and slow disks (TABLES.md, "Replication", rules 14 to 16).

use dynamo_health::Advice;
use dynamo_item::Error;
use dynamo_table_replication::{Event, message::PartitionRequest};

use crate::cluster::{Cluster, Message, id, put};

fn is_between_0_and_1(message: &Message) -> bool {
    matches!(message.between, (0, 1) | (1, 0))
}

/// Node 1 does not reach its leader, and knows that.
fn with_cut_link() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.hold = is_between_0_and_1;
    cluster.run(4_000);
    cluster
}

fn demoted(node: usize) -> Advice {
    Advice { demoted: [id(node)].into(), ..Advice::default() }
}

fn leader(cluster: &Cluster) -> Option<usize> {
    cluster.nodes.iter().rposition(|node| node.tables().leadership(0).is_some())
}

fn elections(cluster: &Cluster) -> usize {
    cluster.nodes.iter().flat_map(|node| &node.events).filter(|event| matches!(event, Event::Elected(_))).count()
}

#[test]
fn a_replica_behind_a_cut_link_writes_and_reads_by_a_relay() {
    let mut cluster = with_cut_link();
    cluster.request(2, put("x", "from 2")).unwrap();
    cluster.run(1_500);
    assert_eq!(cluster.get_eventually(1).unwrap(), "from 2");
    cluster.request(1, put("x", "from 1")).unwrap();
    assert_eq!(cluster.get(1).unwrap(), "from 1");
    assert!(cluster.nodes[2].events.contains(&Event::Relayed));
    assert_eq!(elections(&cluster), 0);
}

#[test]
fn a_relayed_write_that_is_late_does_not_appear_after_its_error() {
    let mut cluster = with_cut_link();
    cluster.request(1, put("x", "first")).unwrap();
    cluster.hold = |message| is_between_0_and_1(message) || (message.between == (2, 0) && message.is_forward());
    assert_eq!(cluster.request(1, put("x", "late")), Err(Error::MayBeWritten));
    cluster.hold = is_between_0_and_1;
    cluster.run(100);
    assert!(cluster.nodes[0].events.contains(&Event::RefusedLate));
    assert_eq!(cluster.get(0).unwrap(), "first");
}

#[test]
fn a_replica_that_reaches_no_other_still_answers_eventually_consistent_reads() {
    let mut cluster = Cluster::new(3);
    cluster.run(1_500);
    cluster.hold = |message| message.between.0 == 1 || message.between.1 == 1;
    cluster.run(4_000);
    assert_eq!(cluster.get_eventually(1).unwrap(), "old");
}

#[test]
fn a_demoted_leader_hands_over_and_gets_the_partition_back_afterwards() {
    let mut cluster = Cluster::new(3);
    cluster.advise(0..3, &demoted(0));
    cluster.run(10_000);
    assert_eq!((leader(&cluster), elections(&cluster)), (Some(1), 1));
    assert!(cluster.nodes[0].events.contains(&Event::Transferred));

    // It still counts in majorities, and answers no read that another replica can answer.
    assert_eq!(cluster.get_eventually(0).unwrap(), "old");
    assert!(!cluster.nodes[0].events.contains(&Event::ReadAsFollower));
    cluster.nodes[2].disk_busy = true;
    cluster.request(1, put("x", "new")).unwrap();
    cluster.nodes[2].disk_busy = false;

    cluster.advise(0..3, &Advice::default());
    cluster.run(1_000);
    assert_eq!(leader(&cluster), Some(0));
}

#[test]
fn a_demoted_leader_that_does_not_give_way_is_deposed() {
    let mut cluster = Cluster::new(3);
    cluster.advise(1..3, &demoted(0));
    cluster.run(3_000);
    assert_eq!(elections(&cluster), 0);
    cluster.run(10_000);
    assert_eq!((leader(&cluster), elections(&cluster)), (Some(1), 1));
    assert_eq!(cluster.get(0).unwrap(), "old");
}

#[test]
fn a_demoted_replica_that_lags_gets_no_writes_and_catches_up_later() {
    fn is_append_from(message: &Message, sequence: u64) -> bool {
        let Some(PartitionRequest::Append { position, .. }) = message.ask() else { return false };
        message.between == (0, 2) && position.sequence >= sequence
    }
    for (advice, is_left_behind) in [(demoted(2), true), (Advice::default(), false)] {
        let mut cluster = Cluster::new(3);
        cluster.advise(0..3, &advice);
        cluster.hold = |message| is_append_from(message, 2);
        cluster.request(0, put("a", "late")).unwrap();
        cluster.request(0, put("b", "later")).unwrap();
        cluster.run(1_200);
        cluster.hold = |message| is_append_from(message, 3);
        cluster.run(10);
        cluster.request(0, put("c", "missed")).unwrap();

        cluster.hold = |_| false;
        cluster.run(2_000);
        assert_eq!(cluster.nodes[2].events.contains(&Event::Copied(1)), is_left_behind);
        assert_eq!(cluster.nodes[2].items(), cluster.nodes[0].items());
    }
}

#[test]
fn a_demoted_replica_leads_if_no_other_can() {
    let mut cluster = Cluster::new(3);
    cluster.advise(0..3, &demoted(0));
    cluster.nodes[1].paused = true;
    cluster.nodes[2].room = dynamo_store::Room::Deletions;
    cluster.run(10_000);
    assert_eq!(cluster.get(0).unwrap(), "old");
}

#[test]
fn a_leader_whose_disk_stands_still_gives_way_only_if_the_others_are_quicker() {
    for (usual_disk_us, for_ms, expected) in [(2_000, 4_000, 1), (1_500_000, 18_000, 0), (1_500_000, 28_000, 1)] {
        let mut cluster = Cluster::new(3);
        cluster.advise(0..3, &Advice { usual_disk_us, ..Advice::default() });
        cluster.nodes[0].disk_busy = true;
        cluster.begin(0, put("x", "new"));
        cluster.run(for_ms);
        assert_eq!(elections(&cluster), expected, "{usual_disk_us} µs, after {for_ms} ms");
    }
}

#[test]
fn a_write_that_has_begun_may_outlast_its_deadline_while_all_disks_are_slow() {
    for grace_us in [0, 5_000_000] {
        let mut cluster = Cluster::new(3);
        cluster.advise(0..3, &Advice { usual_disk_us: 1_500_000, grace_us, ..Advice::default() });
        cluster.nodes.iter_mut().for_each(|node| node.disk_busy = true);
        let callers = [0, 1].map(|via| cluster.begin(via, put("x", "new")));
        cluster.run(7_000);
        cluster.nodes.iter_mut().for_each(|node| node.disk_busy = false);
        cluster.run(1_000);
        assert_eq!(callers.map(|caller| cluster.replies[&caller].is_ok()), [grace_us > 0; 2]);
    }
}
