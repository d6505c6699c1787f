//! A partition that is being filled at this node, because a step of a ring change gives it to the node or because the
//! node's disk was emptied.
//!
//! The node runs one comparison with each source to its end. For a step a second comparison follows after the source
//! has sealed the partition. That one brings everything that the source ever applied.

use std::collections::BTreeSet;

use dynamo_ring::NodeId;
use dynamo_transfer::{Ended, Purpose};

use super::jobs::{Job, JobReason};

/// How long after a failure a source is asked again, in microseconds.
const RETRY_US: u64 = 300_000;
/// How long after catching up with a source the node compares with it again, in microseconds. This leaves little to do
/// once the source seals.
const REFRESH_US: u64 = 3_000_000;
/// The same for a source that had not sealed yet when it was asked for everything that it ever applied, in
/// microseconds. Its seal is on the way to its disk, and requests wait for the epoch switch meanwhile.
const SEALING_US: u64 = 10_000;

/// After this many failures in a row the error is reported.
const FAILURES_TO_REPORT: u32 = 4;

/// A node from which a partition is copied.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Source {
    node: NodeId,
    /// Whether a comparison with it has run to its end.
    caught_up: bool,
    /// Whether the source was complete itself at that time.
    complete: bool,
    /// Whether this node has everything that the source applied before it sealed.
    drained: bool,
    /// Whether a comparison with it is under way.
    busy: bool,
    not_before: u64,
}

/// A partition that is being filled, and its sources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fill {
    /// The partition that this node is being filled with.
    pub partition: u16,
    sources: Vec<Source>,
    sealing: bool,
    /// The source with which the last comparison failed, and how it ended.
    error: Option<(NodeId, Ended)>,
    /// Failures since the last comparison that succeeded.
    failures: u32,
}

impl Fill {
    /// A partition that has not been compared yet. Sources are asked in the order given.
    pub fn new(partition: u16, sources: impl IntoIterator<Item = NodeId>) -> Fill {
        let source =
            |node| Source { node, caught_up: false, complete: false, drained: false, busy: false, not_before: 0 };
        Fill { partition, sources: sources.into_iter().map(source).collect(), sealing: false, error: None, failures: 0 }
    }

    /// The sources to compare with now. That is one at a time, but once the sources seal, it is all that have not given
    /// everything.
    pub fn next(&self, sealing: bool, reachable: &BTreeSet<NodeId>, now: u64) -> Vec<NodeId> {
        let ready = |source: &&Source| !source.busy && source.not_before <= now && reachable.contains(&source.node);
        if sealing {
            let undrained = self.sources.iter().filter(ready).filter(|source| !source.drained);
            return undrained.map(|source| source.node).collect();
        }
        if self.sources.iter().any(|source| source.busy) {
            return Vec::new();
        }
        // A source that was never copied goes before one that is only refreshed.
        let uncopied = self.sources.iter().filter(ready).find(|source| !source.caught_up);
        let next = uncopied.or_else(|| self.sources.iter().find(ready));
        Vec::from_iter(next.map(|source| source.node))
    }

    /// The comparisons with the sources of [`Fill::next`].
    pub(crate) fn jobs(&self, reason: JobReason, sealing: bool, reachable: &BTreeSet<NodeId>, now: u64) -> Vec<Job> {
        let job = |peer| Job { partition: self.partition, peer, purpose: Purpose::Pull, reason };
        self.next(sealing, reachable, now).into_iter().map(job).collect()
    }

    /// A comparison with a source has begun.
    pub fn begun(&mut self, node: NodeId) {
        if let Some(source) = self.source(node) {
            source.busy = true;
        }
    }

    /// A comparison with a source has ended.
    pub fn ended(&mut self, node: NodeId, ended: Ended, now: u64) {
        let again_us = if self.sealing { SEALING_US } else { REFRESH_US };
        let Some(source) = self.source(node) else { return };
        source.busy = false;
        if let Ended::Complete { sealed, peer_is_complete, .. } = ended {
            source.caught_up = true;
            source.complete |= peer_is_complete;
            source.drained |= sealed;
            source.not_before = if sealed { 0 } else { now.saturating_add(again_us) };
            self.error = None;
            self.failures = 0;
        } else {
            source.not_before = now.saturating_add(RETRY_US);
            self.error = Some((node, ended));
            self.failures += 1;
        }
    }

    /// The sources seal. The node compares once more with all of them at once.
    pub fn sealing(&mut self) {
        self.sealing = true;
        for source in &mut self.sources {
            source.not_before = 0;
        }
    }

    /// The sources from which this node had everything once.
    pub fn caught_up(&self) -> Vec<NodeId> {
        self.sources.iter().filter(|source| source.caught_up).map(|source| source.node).collect()
    }

    /// Whether an emptied replica has everything that it ever acknowledged. That is so if it copied from `needed`
    /// replicas that had lost nothing themselves, because each such write reached one of them. It is also so if it
    /// copied from all other replicas, complete or not: no node has more.
    pub fn is_refilled(&self, needed: usize) -> bool {
        let complete = self.sources.iter().filter(|source| source.caught_up && source.complete).count();
        complete >= needed || self.sources.iter().all(|source| source.caught_up)
    }

    /// The sources from which this node has everything that they ever applied.
    pub fn drained(&self) -> Vec<NodeId> {
        self.sources.iter().filter(|source| source.drained).map(|source| source.node).collect()
    }

    /// How many sources there are.
    pub fn sources(&self) -> usize {
        self.sources.len()
    }

    /// Why the copy makes no progress, for people: the source with which it failed, and how. Occasional failures, as
    /// when an epoch switches, are not reported.
    pub fn error(&self) -> Option<(NodeId, Ended)> {
        if self.failures >= FAILURES_TO_REPORT { self.error } else { None }
    }

    fn source(&mut self, node: NodeId) -> Option<&mut Source> {
        self.sources.iter_mut().find(|source| source.node == node)
    }
}
