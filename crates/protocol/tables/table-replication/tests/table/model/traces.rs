//! Runs the real [`Trace`] on every pair of short histories of one leaf, each with any of its transitions missing.
//!
//! The leaf has two items with three values each. So states repeat, as they do when an item is created and deleted.
//! Each replica may show any state of its history: its later changes came after its tree was read, or were lost.

use std::collections::BTreeSet;

use dynamo_item::{Ballot, LogPosition};
use dynamo_store::tables::{HistoryCursor, HistoryPage, Transition};
use dynamo_table_replication::trace::{LeafSums, Trace, TraceStep};
use dynamo_test_long::long;

const COMPLETE: LogPosition = LogPosition { ballot: Ballot { epoch: 1, number: 1 }, sequence: 1 };

/// The value of each item.
type Leaf = [u8; 2];

fn sum(leaf: Leaf) -> u64 {
    u16::from_be_bytes(leaf).into()
}

#[derive(Clone, Debug, Default)]
struct Replica {
    shown: Leaf,
    last: Leaf,
    /// Newest first.
    history: Vec<Transition>,
    has_gap: bool,
}

/// All replicas that have made up to so many changes since a common state.
fn replicas(changes: usize) -> Vec<Replica> {
    let mut all = vec![Replica::default()];
    for replica in if changes > 0 { replicas(changes - 1) } else { Vec::new() } {
        for (item, step) in [(0, 1), (0, 2), (1, 1), (1, 2)] {
            let mut last = replica.last;
            last[item] = (last[item] + step) % 3;
            let change = Transition {
                storage_key: vec![item as u8].into(),
                leaf: 0,
                before: sum(replica.last),
                after: sum(last),
            };
            let history = [vec![change], replica.history.clone()].concat();
            for shown in [replica.shown, last] {
                all.push(Replica { shown, last, history: history.clone(), ..replica });
                all.push(Replica { shown, last, history: replica.history.clone(), has_gap: true });
            }
        }
    }
    all
}

fn page(replica: &Replica, cursor: HistoryCursor, length: usize) -> HistoryPage {
    let skipped = (u32::MAX - cursor.frames) as usize;
    let transitions = replica.history.iter().skip(skipped).take(length).cloned().collect();
    let older = HistoryCursor { frames: cursor.frames - length as u32, ..cursor };
    HistoryPage {
        transitions,
        since: Some(COMPLETE),
        older: (skipped + length < replica.history.len()).then_some(older),
    }
}

/// The items that the trace fetches. `None` if it leaves the leaf to a comparison.
fn fetched(follower: &Replica, leader: &Replica, page_length: usize) -> Option<BTreeSet<u8>> {
    let mut trace = Trace::new([LeafSums { leaf: 0, own: sum(follower.shown), leaders: sum(leader.shown) }], COMPLETE);
    let mut fetched = BTreeSet::new();
    loop {
        match trace.next_step() {
            TraceStep::OwnPage(cursor) => trace.on_own_page(page(follower, cursor, page_length)),
            TraceStep::LeadersPage(cursor) => trace.on_leaders_page(page(leader, cursor, page_length)),
            TraceStep::Fetch(storage_keys) => {
                assert!(fetched.insert(storage_keys[0][0]), "an item is fetched twice");
                trace.on_fetched(&storage_keys[0]);
            }
            TraceStep::End => return trace.open_leaves().is_empty().then_some(fetched),
        }
    }
}

fn check(followers: &[Replica], leaders: &[Replica]) {
    let pairs = followers.iter().flat_map(|follower| leaders.iter().map(move |leader| (follower, leader)));
    for (follower, leader) in pairs.filter(|(follower, leader)| follower.shown != leader.shown) {
        let differing = (0..2).filter(|item| follower.shown[usize::from(*item)] != leader.shown[usize::from(*item)]);
        for page_length in [1, 3] {
            match fetched(follower, leader, page_length) {
                Some(fetched) => assert!(fetched.is_superset(&differing.clone().collect()), "{follower:?} {leader:?}"),
                None => assert!(follower.has_gap || leader.has_gap, "whole histories meet: {follower:?} {leader:?}"),
            }
        }
    }
}

#[test]
fn a_trace_fetches_each_item_that_differs_or_leaves_the_leaf_open() {
    check(&replicas(2), &replicas(2));
}

#[long]
#[test]
fn that_holds_for_longer_histories() {
    check(&replicas(3), &replicas(2));
    check(&replicas(2), &replicas(3));
}
