//! Which replica may lead, and what a leader may answer.

use dynamo_item::{Action, Ballot, Error, Response};
use dynamo_table_replication::{Event, message::PartitionRequest};

use crate::cluster::{Cluster, key, put};

fn high_ballot(cluster: &Cluster) -> Ballot {
    Ballot { epoch: cluster.first.ring().epoch(), number: 100 << 32 }
}

#[test]
fn an_emptied_disk_does_not_follow_a_leader_that_was_replaced() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].paused = true;
    cluster.run(4_000);
    cluster.request(1, put("x", "new")).unwrap();
    cluster.nodes[0].paused = false;
    cluster.nodes[1].paused = true;
    cluster.wipe(2);
    assert_eq!(cluster.get(0), Err(Error::TimedOut));
    cluster.nodes[1].paused = false;
    assert_eq!(cluster.get(0).unwrap(), "new");
}

#[test]
fn a_promise_that_was_lost_with_its_disk_elects_no_leader() {
    let mut cluster = Cluster::new(5);
    // Node 1 runs for leader, and reaches only node 2. Node 3 gets no more writes.
    cluster.hold = |message| {
        matches!(
            (message.between, message.ask()),
            ((0, 1) | (1, 0 | 3 | 4), _) | ((0, 3), Some(PartitionRequest::Append { .. }))
        )
    };
    cluster.inject((0, 1), PartitionRequest::TakeOver(high_ballot(&cluster)));
    cluster.wipe(2);
    cluster.run(500);
    cluster.request(0, put("x", "new")).unwrap();
    // The third promise arrives. None of the three knew of the write.
    cluster.nodes[0].paused = true;
    cluster.hold = |message| message.between == (1, 4);
    cluster.run(100);
    cluster.hold = |_| false;
    assert_eq!(cluster.get(1).unwrap(), "new");
}

#[test]
fn a_candidate_that_lacks_a_write_asks_a_replica_that_has_it_to_run() {
    let mut cluster = Cluster::new(3);
    cluster.hold =
        |message| matches!((message.between, message.ask()), ((0, 1), Some(PartitionRequest::Append { .. })));
    cluster.request(0, put("x", "new")).unwrap();
    cluster.nodes[0].paused = true;
    // Node 2 can't begin an election by itself.
    cluster.hold = |message| matches!((message.between, message.ask()), ((2, _), Some(PartitionRequest::Poll { .. })));
    cluster.run_until(|cluster| cluster.nodes[1].events.contains(&Event::Referred));
    assert_eq!(cluster.get(1).unwrap(), "new");
}

#[test]
fn a_late_candidate_interrupts_no_write() {
    let mut cluster = Cluster::new(3);
    cluster.hold = |message| matches!(message.ask(), Some(PartitionRequest::Append { .. }));
    let write = cluster.begin(0, put("x", "new"));
    cluster.run_until(Cluster::is_holding);
    for replica in [0, 2] {
        cluster.inject((1, replica), PartitionRequest::Prepare { ballot: high_ballot(&cluster), successor: false });
    }
    cluster.hold = |_| false;
    cluster.run(100);
    assert!(cluster.replies[&write].is_ok());
}

#[test]
fn a_consistent_read_does_not_overtake_a_write_that_waits_for_the_disk() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].disk_busy = true;
    let write = cluster.begin(3, put("x", "new"));
    cluster.run(100);
    cluster.disconnect(3);
    cluster.run(400);
    assert_eq!(cluster.replies[&write], Err(Error::MayBeWritten));
    let read = cluster.begin(0, Action::Get(key("x")));
    cluster.run(100);
    cluster.nodes[0].disk_busy = false;
    cluster.run(100);
    assert!(matches!(&cluster.replies[&read], Ok(Response::Item(Some(item))) if item.value == "new"));
}

#[test]
fn two_emptied_disks_wait_for_the_third_and_go_on_with_its_items() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[2].paused = true;
    cluster.wipe(0);
    cluster.wipe(1);
    cluster.run(100);
    assert_eq!(cluster.get(0), Err(Error::TimedOut));
    cluster.nodes[2].paused = false;
    assert_eq!(cluster.get(0).unwrap(), "old");
}

#[test]
fn only_the_first_request_waits_for_a_ballot_that_was_lost_with_all_disks() {
    let mut cluster = Cluster::new(3);
    cluster.inject((0, 1), PartitionRequest::TakeOver(high_ballot(&cluster)));
    cluster.run(500);
    cluster.request(3, put("x", "lost")).unwrap();
    for node in 0..3 {
        cluster.wipe(node);
    }
    cluster.run(5_000);
    let mut waits_ms = || {
        let began = cluster.now;
        cluster.request(3, put("x", "new")).unwrap();
        (cluster.now - began) / 1000
    };
    assert!(waits_ms() >= 300);
    assert!(waits_ms() < 300);
}

#[test]
fn a_read_that_waits_for_a_busy_leader_times_out_and_blames_no_missing_majority() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].reader_busy = true;
    assert_eq!([cluster.get(0), cluster.get(3)], [Err(Error::TimedOut), Err(Error::TimedOut)]);
}

#[test]
fn the_request_of_a_task_is_served_only_under_its_ballot() {
    let mut cluster = Cluster::new(3);
    let first = cluster.nodes[0].tables().leadership(0).unwrap().chosen;
    cluster.request_as_leader(0, first.ballot, put("x", "first")).unwrap();
    assert_eq!(cluster.nodes[0].tables().leadership(0).unwrap().chosen, first.next());
    assert_eq!(cluster.request_as_leader(1, first.ballot, put("x", "follower")), Err(Error::NotReady));

    cluster.nodes[0].paused = true;
    cluster.run_until(|cluster| cluster.nodes[1].tables().leadership(0).is_some());
    cluster.nodes[0].paused = false;
    cluster.run_until(|cluster| {
        cluster.nodes[0].tables().leadership(0).is_some_and(|leadership| leadership.chosen.ballot > first.ballot)
    });
    assert_eq!(cluster.request_as_leader(0, first.ballot, put("x", "late")), Err(Error::NotReady));
    assert_eq!(cluster.get(0).unwrap(), "first");
}

#[test]
fn a_replica_reports_its_slow_store_although_the_others_have_chosen_the_write() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[2].disk_busy = true;
    cluster.request(0, put("x", "new")).unwrap();
    for (is_busy, ms, is_slow) in [(true, 200, false), (true, 500, true), (false, 100, false)] {
        cluster.nodes[2].disk_busy = is_busy;
        cluster.run(ms);
        assert_eq!(cluster.nodes[2].tables().summary().is_store_slow, is_slow);
    }
}
