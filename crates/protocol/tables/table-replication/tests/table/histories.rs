//! Catching up reads what has changed, and not what is stored. All items have one partition key, and so one leaf.

use std::{collections::BTreeMap, ops::Range};

use dynamo_item::{Action, Condition, Mutation};
use dynamo_table_replication::{Event, message::PartitionRequest};
use dynamo_test_long::long;

use crate::{
    catching_up::miss,
    cluster::{Cluster, key, put},
};

const ITEMS: u32 = 2_000;

/// Writes of 100 items each.
fn puts(numbers: Range<u32>) -> impl Iterator<Item = Action> {
    let put =
        |number: u32| (key(&number.to_string()), Mutation::Put { condition: Condition::Always, value: "v".into() });
    numbers.step_by(100).map(move |first| Action::WriteMany((first..first + 100).map(put).collect()))
}

fn filled(items: u32) -> Cluster {
    let mut cluster = Cluster::new(3);
    for write in puts(0..items) {
        cluster.request(0, write).unwrap();
    }
    cluster
}

/// Lets all replicas catch up, beside writes. Returns the items that they have read for it.
fn catch_up(cluster: &mut Cluster) -> u64 {
    for _ in 0..100 {
        cluster.begin(1, put("x", "load"));
        cluster.run(50);
    }
    cluster.run(5_000);
    assert!(cluster.nodes[1..3].iter().all(|node| node.items() == cluster.nodes[0].items()));
    let events = cluster.nodes.iter_mut().flat_map(|node| node.events.drain(..));
    events.map(|event| if let Event::Read(items) = event { items } else { 0 }).sum()
}

fn read_after_absence(items: u32, keys: u32, times: u32) -> u64 {
    let mut cluster = filled(items);
    miss(&mut cluster, (0..times).flat_map(|_| puts(0..keys)));
    for node in 0..3 {
        cluster.restart(node);
    }
    catch_up(&mut cluster)
}

#[test]
fn each_missed_key_is_read_once_even_if_all_nodes_have_restarted() {
    assert_eq!(read_after_absence(ITEMS, 200, 30) / 10, 20);
}

#[long]
#[test]
fn half_a_million_missed_writes_cost_a_read_for_each_of_their_keys() {
    assert_eq!(read_after_absence(100_000, 10_000, 50) / 10, 1_000);
}

#[test]
fn a_killed_leader_takes_back_its_unchosen_writes_by_its_own_history() {
    let mut cluster = filled(ITEMS);
    cluster.hold = |message| matches!(message.ask(), Some(PartitionRequest::Append { .. }));
    cluster.begin(0, put("never", "chosen"));
    cluster.run_until(Cluster::is_holding);
    cluster.restart(0);
    cluster.nodes[0].paused = true;
    cluster.hold = |_| false;
    cluster.run(4_000);
    cluster.request(1, put("missed", "value")).unwrap();
    cluster.nodes[0].paused = false;
    assert!((2..10).contains(&catch_up(&mut cluster)));
    assert_eq!(cluster.nodes[0].items().len() as u32, ITEMS + 2);
}

#[test]
fn an_interrupted_catch_up_goes_on_by_the_histories() {
    let mut cluster = filled(3 * ITEMS);
    // The follower's own changes then fill several pages.
    cluster.nodes[2].core.limit_history(200_000);
    miss(&mut cluster, puts(0..600));
    cluster.hold = |message| match message.ask() {
        Some(PartitionRequest::Fetch { storage_keys, .. }) => storage_keys.len() < 512,
        _ => false,
    };
    cluster.run_until(Cluster::is_holding);
    cluster.request(0, put("streamed", "value")).unwrap();
    miss(&mut cluster, [put("missed", "value")]);
    cluster.hold = |_| false;
    assert_eq!(catch_up(&mut cluster) / 10, (512 + 600) / 10);
}

#[test]
fn a_missing_or_damaged_history_only_costs_reads() {
    type Files = BTreeMap<u64, Vec<u8>>;
    let harms: [fn(&mut Files); 3] = [
        Files::clear,
        |files| files.values_mut().for_each(|file| file.truncate(file.len() - 1)),
        |files| files.values_mut().for_each(|file| *file.iter_mut().nth_back(20).unwrap() ^= 1),
    ];
    for harm in harms {
        let mut cluster = filled(ITEMS);
        miss(&mut cluster, puts(0..200));
        for node in 0..2 {
            cluster.nodes[node].history.edit(harm);
            cluster.restart(node);
        }
        assert!(catch_up(&mut cluster) >= 2 * u64::from(ITEMS));
    }
}

#[test]
fn a_history_that_is_too_short_is_not_read() {
    let mut cluster = filled(ITEMS);
    cluster.nodes[0].core.limit_history(20_000);
    miss(&mut cluster, puts(0..ITEMS));
    cluster.hold = |message| matches!(message.ask(), Some(PartitionRequest::History { .. }));
    assert_eq!(catch_up(&mut cluster) / 10, 2 * u64::from(ITEMS) / 10);
}

#[test]
fn a_leader_answers_within_its_own_background_rate() {
    let mut cluster = Cluster::new(3);
    let value = &*"v".repeat(1 << 20).leak();
    miss(&mut cluster, (0..8).map(|number| put(&number.to_string(), value)));
    cluster.nodes[2].maintenance.on_foreground(None, cluster.now);
    cluster.run(2_000);
    assert!((5..9).contains(&cluster.nodes[2].items().len()), "a burst of 4 MiB, and 1 MiB a second");
    // With a terabyte, the least rate fills a disk in twelve hours.
    cluster.nodes[0].maintenance.on_stored_bytes(0, 1_000_000_000_000, cluster.now);
    assert_eq!(cluster.nodes[0].maintenance.budget(cluster.now).rate_bytes_per_s, 23_148_148);
    cluster.run(300);
    assert_eq!(cluster.nodes[2].items().len(), 9);
}
