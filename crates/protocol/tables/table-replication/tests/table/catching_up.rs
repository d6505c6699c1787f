//! How a follower becomes equal to its leader.

use dynamo_engine::{Batch, Space};
use dynamo_item::{Action, Error};
use dynamo_store::Room;
use dynamo_table_replication::{
    Event,
    message::{PartitionRequest, ReplicationResponse},
};
use dynamo_test_long::long;

use crate::cluster::{Cluster, delete, put};

/// Node 2 misses these writes.
pub fn miss(cluster: &mut Cluster, writes: impl IntoIterator<Item = Action>) {
    cluster.nodes[2].paused = true;
    cluster.disconnect(2);
    for write in writes {
        cluster.request(0, write).unwrap();
    }
    cluster.nodes[2].paused = false;
}

#[test]
fn a_follower_lags_after_its_start_and_when_catching_up_lasts() {
    let summary = |cluster: &Cluster| cluster.nodes[2].tables().summary();
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].lacks_history = true;
    cluster.run(500);
    let unused_partitions = summary(&cluster).behind;
    miss(&mut cluster, [put("x", "missed")]);
    cluster.hold = |message| matches!(message.response, Some(ReplicationResponse::Difference { .. }));
    cluster.run_until(Cluster::is_holding);
    assert_eq!(summary(&cluster).behind, unused_partitions + 1);
    assert_eq!(summary(&cluster).lagging, unused_partitions);
    cluster.run(2_500);
    assert_eq!(summary(&cluster).lagging, unused_partitions + 1);
    cluster.hold = |_| false;
    cluster.run_until(|cluster| summary(cluster).lagging == unused_partitions);

    cluster.restart(2);
    cluster.run_until(|cluster| summary(cluster).behind > 0);
    assert_eq!(summary(&cluster).lagging, unused_partitions + 1);
}

#[test]
fn a_comparison_does_not_undo_the_writes_that_overtook_it() {
    [false, true].into_iter().for_each(overtake_a_comparison);
}

fn overtake_a_comparison(lacks_history: bool) {
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].lacks_history = lacks_history;
    miss(&mut cluster, [delete("x"), put("y", "missed"), put("z", "missed")]);
    cluster.hold = |message| matches!(message.response, Some(ReplicationResponse::Difference { .. }));
    cluster.run_until(Cluster::is_holding);
    for write in [put("x", "new"), put("y", "new"), delete("z")] {
        cluster.request(0, write).unwrap();
    }
    cluster.hold = |_| false;
    cluster.run(100);
    assert_eq!(cluster.nodes[2].items(), cluster.nodes[0].items());
}

#[long]
#[test]
fn a_large_partition_key_is_compared_in_chunks() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].lacks_history = true;
    let puts = (0..5_000).map(|number| put(&format!("{number}"), "first"));
    let changes = (0..9_000).map(|number| match number % 3 {
        0 => delete(&format!("{number}")),
        _ => put(&format!("{number}+"), "second"),
    });
    for writes in [puts.collect::<Vec<_>>(), changes.collect()] {
        miss(&mut cluster, writes);
        cluster.run(3_000);
        assert!(cluster.nodes[2].items() == cluster.nodes[0].items());
        assert!(cluster.nodes[2].events.drain(..).filter(|event| matches!(event, Event::Copied(_))).count() >= 3);
    }
}

#[test]
fn a_leader_whose_only_copy_of_a_write_is_damaged_makes_room() {
    let mut cluster = Cluster::new(3);
    cluster.hold = |message| matches!(message.ask(), Some(PartitionRequest::Append { .. }));
    let write = cluster.begin(0, put("x", "new"));
    cluster.run_until(Cluster::is_holding);
    let mut damage = Batch::new();
    damage.put(Space::Data, cluster.nodes[0].items().remove(0).0, "no record".into());
    cluster.nodes[0].engine.commit(damage).unwrap();
    cluster.disconnect(1);
    cluster.run(100);
    cluster.disconnect(2);
    cluster.hold = |_| false;
    cluster.run(10_000);
    assert_eq!(cluster.replies[&write], Err(Error::MayBeWritten));
    assert_eq!(cluster.get(0).unwrap(), "old");
    assert_eq!(cluster.nodes[0].items(), cluster.nodes[1].items());
}

#[test]
fn a_leader_whose_engine_was_reopened_steps_down_so_that_followers_can_catch_up() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].core.reopen().unwrap();
    cluster.disconnect(1);
    cluster.run(100);
    cluster.disconnect(2);
    cluster.run(2_000);
    cluster.request(0, put("x", "new")).unwrap();
}

#[test]
fn the_scrubber_finds_damage_within_its_share_of_the_background_rate() {
    let mut cluster = Cluster::new(3);
    cluster.request(0, put("x", "v".repeat(4 << 20).leak())).unwrap();
    let (storage_key, record) = cluster.nodes[2].items().remove(0);
    let mut damage = Batch::new();
    damage.put(Space::Data, storage_key, vec![0; record.len()].into());
    cluster.nodes[2].engine.commit(damage).unwrap();
    // The first pass has left the partition behind, and the second one begins a minute later.
    for _ in 0..3 {
        cluster.run(25_000);
    }
    assert!(cluster.nodes[2].items() == cluster.nodes[0].items());
    let maintenance = &cluster.nodes[2].maintenance;
    assert_eq!(maintenance.scrubbing().0, 1);
    assert!(maintenance.budget(0).classes.iter().any(|class| class.taken_bytes > 4 << 20));
}

#[long]
#[test]
fn a_node_that_always_restarts_early_in_a_pass_still_scrubs_the_end_of_a_large_partition_key() {
    let mut cluster = Cluster::new(3);
    let value = &*"v".repeat(64 << 10).leak();
    for number in 0..100 {
        cluster.request(0, put(&format!("{number:03}"), value)).unwrap();
    }
    let (storage_key, record) = cluster.nodes[2].items().remove(99);
    let mut damage = Batch::new();
    damage.put(Space::Data, storage_key, [&record[..record.len() - 1], b"!"].concat().into());
    cluster.nodes[2].engine.commit(damage).unwrap();
    let finds_it = |_| {
        cluster.restart(2);
        cluster.nodes[2].maintenance.on_stored_bytes(1 << 30, 0, cluster.now);
        // Each shard's scrubber has a part of the node's rate.
        cluster.run(6_000);
        cluster.nodes[2].maintenance.scrubbing().0 > 0
    };
    assert!((0..100).any(finds_it));
}

#[test]
fn an_answer_that_has_overtaken_a_write_waits_for_it() {
    let mut cluster = Cluster::new(3);
    miss(&mut cluster, [put("y", "missed")]);
    cluster.hold = |message| matches!(message.ask(), Some(PartitionRequest::Fetch { .. }));
    cluster.run_until(Cluster::is_holding);
    let before = cluster.nodes[2].items();
    cluster.hold = |message| {
        matches!(
            (message.between, message.ask()),
            ((2, _), Some(PartitionRequest::Fetch { .. })) | ((_, 2), Some(PartitionRequest::Append { .. }))
        )
    };
    cluster.request(0, put("y", "new")).unwrap();
    cluster.hold = |message| message.between.1 == 2 && matches!(message.ask(), Some(PartitionRequest::Append { .. }));
    cluster.run(100);
    assert!(cluster.nodes[2].events.contains(&Event::ResponseHeld));
    assert_eq!(cluster.nodes[2].items(), before);
    cluster.hold = |_| false;
    cluster.run(100);
    assert_eq!(cluster.nodes[2].items(), cluster.nodes[0].items());
    assert!(cluster.nodes[2].core.table_states().iter().all(|(_, state)| !state.has_undo));
}

#[test]
fn a_replica_without_space_catches_up_on_chosen_deletions_because_they_need_no_undo_records() {
    let mut cluster = Cluster::new(3);
    miss(&mut cluster, [delete("x")]);
    cluster.nodes[2].room = Room::BookKeeping;
    cluster.run_until(|cluster| cluster.nodes[2].items().is_empty());
    assert!(cluster.nodes[2].core.table_states().iter().all(|(_, state)| !state.has_undo));
}
