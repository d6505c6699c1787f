//! Handed-off partitions: the node has records of them and is no replica of them any more. It hands the records over to
//! all replicas, then deletes them (RING.md, "Joins and leaves", step 4).
//!
//! No node waits for the deletion, and a deletion holds up the requests behind it. So the node deletes from one
//! partition at a time, a few records at a time, out of a small share of its own. Otherwise the rest of a ring change
//! would wait until its beginning is tidied up.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{NodeId, Partition};
use dynamo_transfer::{BackgroundBudget, Class, Ended, Purpose};

use crate::{
    cluster::{NodeView, Peers},
    effect::{StoreDone, StoreRequest},
    input::{DriverContext, with_tree},
    outbox::{Outbox, PendingIo},
    repair::jobs::{Job, JobReason},
    topology::handover::Handover,
};

/// How long after a failure the node tries again, in microseconds.
const RETRY_US: u64 = 500_000;

/// How often the node looks for handed-off partitions, in microseconds. It also does so after each newer ring
/// configuration.
const CHECK_US: u64 = 2_000_000;

/// How many bytes the deletion of a record counts for. The record is read, and its deletion is written to the journal,
/// the tree and a table.
const FORGET_BYTES: u64 = 1024;

/// One handed-off partition.
#[derive(Debug)]
struct HandedOff {
    /// Replicas that may not have everything yet.
    lacking: BTreeSet<NodeId>,
    not_before: u64,
    /// Whether a deletion is under way. What is compared meanwhile may be gone the next moment.
    forgetting: bool,
    /// The epoch for which it was fenced, so that nothing is added to it any more.
    fenced: u64,
}

/// The handed-off partitions of this node.
pub(crate) struct HandedOffPartitions {
    partitions: BTreeMap<u16, HandedOff>,
    next_scan: u64,
    forget_max: usize,
}

impl HandedOffPartitions {
    pub(crate) fn new(forget_max: usize) -> Self {
        Self { partitions: BTreeMap::new(), next_scan: 0, forget_max }
    }

    pub(crate) fn len(&self) -> usize {
        self.partitions.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(crate) fn contains(&self, partition: u16) -> bool {
        self.partitions.contains_key(&partition)
    }

    pub(crate) fn is_deleting(&self, partition: u16) -> bool {
        self.partitions.get(&partition).is_some_and(|entry| entry.forgetting)
    }

    /// The replicas may have changed, so the handing over begins again. A deletion that is under way goes on.
    pub(crate) fn on_new_ring(&mut self) {
        self.next_scan = 0;
        self.partitions.retain(|_, entry| entry.forgetting);
    }

    /// Looks for handed-off partitions.
    pub(crate) fn scan(&mut self, node: &NodeView, handover: &Handover, context: &DriverContext<'_>) {
        if context.now < self.next_scan {
            return;
        }
        self.next_scan = context.now.saturating_add(CHECK_US);
        let ring_config = &node.ring_config;
        if !ring_config.takes_from(node.me) {
            // No node accepts these records any more, because they may be older than what was collected since.
            return;
        }
        let ring = ring_config.ring();
        for partition in ring.partitions().iter() {
            let gains = handover.gains(partition.0);
            if ring.is_replica(partition, node.me) || gains || self.partitions.contains_key(&partition.0) {
                continue;
            }
            if with_tree(context.trees, partition.0, |tree| tree.root() != 0) {
                let lacking = ring.preference_list(partition).into_iter().collect();
                self.partitions.insert(partition.0, HandedOff { lacking, not_before: 0, forgetting: false, fenced: 0 });
            }
        }
    }

    /// The comparisons that hand records over to the replicas which may lack them.
    pub(crate) fn due_pushes(&self, node: &NodeView, peers: &Peers, now: u64) -> Vec<Job> {
        // The records of a quarantined disk may be older than what was collected since.
        if node.quarantined {
            return Vec::new();
        }
        let mut jobs = Vec::new();
        for (&partition, entry) in &self.partitions {
            if entry.not_before > now || entry.forgetting {
                continue;
            }
            for &peer in entry.lacking.intersection(peers.reachable()) {
                jobs.push(Job { partition, peer, purpose: Purpose::Push, reason: JobReason::HandedOff });
            }
        }
        jobs
    }

    /// Such a comparison has ended.
    pub(crate) fn on_push_ended(&mut self, job: Job, ended: Ended, now: u64) {
        let Some(entry) = self.partitions.get_mut(&job.partition) else { return };
        if matches!(ended, Ended::Complete { .. }) {
            entry.lacking.remove(&job.peer);
        } else {
            entry.not_before = now.saturating_add(RETRY_US);
        }
    }

    /// The store has deleted some records of a partition, or has failed to.
    pub(crate) fn on_deleted(
        &mut self,
        node: &NodeView,
        handover: &Handover,
        partition: u16,
        done: StoreDone,
        context: &DriverContext<'_>,
    ) {
        let Some(entry) = self.partitions.get_mut(&partition) else { return };
        entry.forgetting = false;
        match done {
            StoreDone::Forgot { left: false } => {
                self.partitions.remove(&partition);
            }
            StoreDone::Forgot { left: true } => {}
            _ => {
                entry.not_before = context.now.saturating_add(RETRY_US);
                // The fence before the deletion may have failed too.
                entry.fenced = 0;
            }
        }
        // The partition is being filled again, or was given back to this node. The records that are left stay.
        let replica = node.ring_config.ring().is_replica(Partition(partition), node.me);
        if replica || handover.gains(partition) {
            self.partitions.remove(&partition);
        }
    }

    /// Deletes records that all replicas have, once every member has the present ring. Then no node sends this one
    /// a request of an older ring. Returns the partition from which it deletes.
    pub(crate) fn delete_next(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        budget: &mut BackgroundBudget,
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) -> Option<u16> {
        let version = node.version;
        let ring_config = &node.ring_config;
        let known = |id: &NodeId| *id == node.me || peers.versions().get(id).is_some_and(|known| *known >= version);
        if node.adopting || !ring_config.ring().members().iter().all(|member| known(&member.id)) {
            return None;
        }
        if self.partitions.values().any(|entry| entry.forgetting) {
            return None;
        }

        let ready = |entry: &HandedOff| entry.lacking.is_empty() && entry.not_before <= context.now;
        let (&partition, entry) = self.partitions.iter_mut().find(|(_, entry)| ready(entry))?;
        assert!(!ring_config.ring().is_replica(Partition(partition), node.me), "a replica never deletes its partition");
        let epoch = ring_config.ring().epoch();
        let limit = self.forget_max;
        if !budget.take(Class::Forget, limit as u64 * FORGET_BYTES, context.now) {
            return None;
        }

        entry.forgetting = true;
        if entry.fenced != epoch {
            entry.fenced = epoch;
            out.store(PendingIo::Unawaited, StoreRequest::Fence { partitions: vec![partition], epoch, watermark: 0 });
        }
        out.store(PendingIo::Forgot(partition), StoreRequest::Forget { partition, epoch, limit });
        Some(partition)
    }
}
