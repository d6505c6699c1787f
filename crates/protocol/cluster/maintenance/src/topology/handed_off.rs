//! Handed-off partitions: the node has records of them and is no replica of them any more. It hands the records over to
//! all replicas, then deletes them.
//!
//! No node waits for the deletion, and a deletion holds up the requests behind it. So the node deletes from one
//! partition at a time, a few records at a time, out of a small share of its own. Otherwise the rest of a ring change
//! would wait until its beginning is tidied up.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{NodeId, Partition};
use dynamo_transfer::{Class, Ended, Purpose, Slices};

use crate::{
    cluster::{NodeView, Peers},
    effect::{StoreDone, StoreRequest},
    input::{DriverContext, with_tree},
    outbox::{Outbox, PendingIo},
    repair::jobs::{Job, Why},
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
    forgetting: bool,
    /// The epoch for which it was fenced, so that nothing is added to it any more.
    fenced: u64,
}

impl HandedOff {
    /// Whether a deletion is under way. What is compared meanwhile may be gone the next moment.
    fn is_forgetting(&self) -> bool {
        self.forgetting
    }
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
        self.partitions.get(&partition).is_some_and(HandedOff::is_forgetting)
    }

    /// The replicas may have changed, so the handing over begins again. A deletion that is under way goes on.
    pub(crate) fn on_new_ring(&mut self) {
        self.next_scan = 0;
        self.partitions.retain(|_, entry| entry.is_forgetting());
    }

    /// Looks for handed-off partitions.
    pub(crate) fn scan(&mut self, node: &NodeView, handover: &Handover, at: &DriverContext<'_>) {
        if at.now < self.next_scan {
            return;
        }
        self.next_scan = at.now.saturating_add(CHECK_US);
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
            if with_tree(at.trees, partition.0, |tree| tree.root() != 0) {
                let lacking = ring.preference_list(partition).into_iter().collect();
                self.partitions.insert(partition.0, HandedOff { lacking, not_before: 0, forgetting: false, fenced: 0 });
            }
        }
    }

    pub(crate) fn due_pushes(&self, node: &NodeView, peers: &Peers, now: u64) -> Vec<Job> {
        let ready = |entry: &HandedOff| entry.not_before <= now && !entry.forgetting;
        // The records of a quarantined disk may be older than what was collected since.
        let sure = !node.quarantined;
        let jobs = self.partitions.iter().filter(|(_, entry)| sure && ready(entry)).flat_map(|(partition, entry)| {
            let replicas = entry.lacking.iter().filter(|id| peers.reachable().contains(id));
            replicas.map(|peer| Job { partition: *partition, peer: *peer, purpose: Purpose::Push, why: Why::HandedOff })
        });
        jobs.collect()
    }

    pub(crate) fn handed_over(&mut self, job: Job, ended: Ended, now: u64) {
        let Some(entry) = self.partitions.get_mut(&job.partition) else { return };
        if matches!(ended, Ended::Complete { .. }) {
            entry.lacking.remove(&job.peer);
        } else {
            entry.not_before = now.saturating_add(RETRY_US);
        }
    }

    pub(crate) fn forgot(
        &mut self,
        node: &NodeView,
        handover: &Handover,
        partition: u16,
        done: StoreDone,
        at: &DriverContext<'_>,
    ) {
        let Some(entry) = self.partitions.get_mut(&partition) else { return };
        entry.forgetting = false;
        match done {
            StoreDone::Forgot { left: false } => drop(self.partitions.remove(&partition)),
            StoreDone::Forgot { left: true } => {}
            _ => (entry.not_before, entry.fenced) = (at.now.saturating_add(RETRY_US), 0),
        }
        // The partition is being filled again, or was given back to this node. The records that are left stay.
        let replica = node.ring_config.ring().is_replica(Partition(partition), node.me);
        if replica || handover.gains(partition) {
            self.partitions.remove(&partition);
        }
    }

    /// Deletes records that all replicas have, once every member goes by the present ring. Then no node sends this one
    /// a request of an older ring. Returns the partition from which it deletes.
    pub(crate) fn delete_next(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        slices: &mut Slices,
        at: &DriverContext<'_>,
        out: &mut Outbox,
    ) -> Option<u16> {
        let version = node.version;
        let ring_config = &node.ring_config;
        let known = |id: &NodeId| *id == node.me || peers.versions().get(id).is_some_and(|known| *known >= version);
        if node.adopting || !ring_config.ring().members().iter().all(|member| known(&member.id)) {
            return None;
        }
        if self.partitions.values().any(HandedOff::is_forgetting) {
            return None;
        }
        let ready = |entry: &HandedOff| entry.lacking.is_empty() && entry.not_before <= at.now;
        let next = self.partitions.iter().find(|(_, entry)| ready(entry)).map(|(partition, _)| *partition);
        let epoch = ring_config.ring().epoch();
        let limit = self.forget_max;
        let partition = next?;
        if !slices.take(Class::Forget, limit as u64 * FORGET_BYTES, at.now) {
            return None;
        }
        let entry = self.partitions.get_mut(&partition).expect("just seen");
        entry.forgetting = true;
        let fenced = std::mem::replace(&mut entry.fenced, epoch) == epoch;

        if !fenced {
            out.store(PendingIo::Fenced, StoreRequest::Fence { partitions: vec![partition], epoch, watermark: 0 });
        }
        out.store(PendingIo::Forgot(partition), StoreRequest::Forget { partition, epoch, limit });
        Some(partition)
    }
}
