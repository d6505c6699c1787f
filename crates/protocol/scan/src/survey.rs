//! What a coordinator remembers between the pages of a scan: which nodes are holders, and which kept it waiting.
//!
//! A *holder* of a partition has hints for it, or has its records and is no replica. Within an epoch such copies only
//! move to replicas. So a node that holds nothing after a scan has begun never gets the last copy of an earlier write.

use std::collections::{BTreeMap, VecDeque};

use dynamo_ring::NodeId;

/// With more scans at once, the one that has waited longest is surveyed again.
const SCANS_MAX: usize = 16;
/// A failure that comes sooner is cheap to repeat.
const SLOW_US: u64 = 500_000;
/// A node that kept a scan waiting in vain is left out for this many times as long.
const REST_FACTOR: u64 = 10;

/// A node's memory of the scans that it coordinates. Forgetting it costs messages, and never correctness.
#[derive(Debug, Default)]
pub struct Surveys(VecDeque<Survey>);

#[derive(Debug, Default)]
pub(crate) struct Survey {
    scan: u64,
    epoch: u64,
    /// The partitions that each node holds, sorted.
    held: BTreeMap<NodeId, Vec<u16>>,
    resting_until_us: BTreeMap<NodeId, u64>,
}

impl Surveys {
    /// The survey of a scan in an epoch. That of scan 0 is always empty: callers that set no number would share it.
    pub(crate) fn of(&mut self, scan: u64, epoch: u64) -> &mut Survey {
        let known = self.0.iter().position(|survey| survey.scan == scan).and_then(|at| self.0.remove(at));
        let valid = known.filter(|survey| survey.epoch == epoch && scan != 0);
        self.0.truncate(SCANS_MAX - 1);
        self.0.push_front(valid.unwrap_or_else(|| Survey { scan, epoch, ..Survey::default() }));
        &mut self.0[0]
    }
}

impl Survey {
    /// Whether the node is a holder. `None` until it has answered.
    pub fn holds(&self, node: NodeId, partition: u16) -> Option<bool> {
        self.held.get(&node).map(|held| held.binary_search(&partition).is_ok())
    }

    pub fn answered(&mut self, node: NodeId, mut held: Vec<u16>) {
        held.sort_unstable();
        self.held.insert(node, held);
    }

    pub fn failed(&mut self, node: NodeId, asked_us: u64, now_us: u64) {
        let waited_us = now_us.saturating_sub(asked_us);
        if waited_us >= SLOW_US {
            self.resting_until_us.insert(node, now_us + REST_FACTOR * waited_us);
        }
    }

    pub fn is_resting(&self, node: NodeId, now_us: u64) -> bool {
        self.resting_until_us.get(&node).is_some_and(|until_us| now_us < *until_us)
    }

    /// The next page asks all nodes again.
    pub fn end_rests(&mut self) {
        self.resting_until_us.clear();
    }
}
