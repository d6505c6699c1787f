//! What a coordinator remembers between the pages of a scan: which nodes are holders, and which kept it waiting.
//!
//! A *holder* of a partition has hints for it, or has its records and is no replica. Within an epoch such copies only
//! move to replicas. So a node that holds nothing after a scan has begun never gets the last copy of an earlier write.

use std::collections::{BTreeMap, VecDeque};

use dynamo_ring::NodeId;

/// How many scans a node remembers. It forgets the one that was idle longest, whose nodes are then surveyed again.
const SCANS_MAX: usize = 16;
/// A failure that comes sooner is cheap to repeat.
const SLOW_US: u64 = 500_000;
/// A node that kept a scan waiting in vain is left out for this many times as long.
const BACKOFF_FACTOR: u64 = 10;

/// A node's memory of the scans that it coordinates. Forgetting it costs messages, and never correctness.
#[derive(Debug, Default)]
pub struct Surveys(VecDeque<Survey>);

/// What is remembered of one scan in one epoch.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    scan: u64,
    epoch: u64,
    /// The partitions that each node holds, sorted.
    held: BTreeMap<NodeId, Vec<u16>>,
    backoff_until_us: BTreeMap<NodeId, u64>,
}

impl Surveys {
    /// The survey of a scan in an epoch. It becomes the most recently used one.
    pub(crate) fn of(&mut self, scan: u64, epoch: u64) -> &mut Survey {
        let index = self.0.iter().position(|survey| survey.scan == scan);
        let survey = match index.and_then(|index| self.0.remove(index)) {
            // Scan 0 is never remembered: all callers that set no number would share it.
            Some(survey) if survey.epoch == epoch && scan != 0 => survey,
            _ => Survey { scan, epoch, ..Survey::default() },
        };
        self.0.truncate(SCANS_MAX - 1);
        self.0.push_front(survey);
        &mut self.0[0]
    }
}

impl Survey {
    /// Whether the node is a holder. `None` until it has answered.
    pub fn holds(&self, node: NodeId, partition: u16) -> Option<bool> {
        self.held.get(&node).map(|held| held.binary_search(&partition).is_ok())
    }

    pub fn record_holdings(&mut self, node: NodeId, mut held: Vec<u16>) {
        held.sort_unstable();
        self.held.insert(node, held);
    }

    /// Backs off from a node that has failed to answer, if the scan had to wait for that.
    pub fn record_failure(&mut self, node: NodeId, sent_us: u64, now_us: u64) {
        let waited_us = now_us.saturating_sub(sent_us);
        if waited_us >= SLOW_US {
            self.backoff_until_us.insert(node, now_us + BACKOFF_FACTOR * waited_us);
        }
    }

    pub fn is_backed_off(&self, node: NodeId, now_us: u64) -> bool {
        self.backoff_until_us.get(&node).is_some_and(|until_us| now_us < *until_us)
    }

    /// The next page asks all nodes again.
    pub fn clear_backoffs(&mut self) {
        self.backoff_until_us.clear();
    }
}
