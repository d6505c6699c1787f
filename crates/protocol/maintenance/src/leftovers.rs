//! Surrendered partitions: the node has records of them and is no home of them any more. It hands the records over to
//! all homes, then deletes them.
//!
//! No node waits for the deletion, and a deletion holds up the requests behind it. So the node deletes from one
//! partition at a time, a few records at a time, out of a small share of its own. Otherwise the rest of a ring change
//! would wait until its beginning is tidied up.

use std::collections::BTreeSet;

use dynamo_ring::{NodeId, Partition};
use dynamo_transfer::{Class, Ended, Purpose};

use crate::{
    effect::{Effects, StoreAsk, StoreDone},
    jobs::{Job, Why},
    maintenance::{Maintenance, Situation, Ticket, with_tree},
};

/// How long after a failure the node tries again, in microseconds.
const RETRY_US: u64 = 500_000;

/// How often the node looks for surrendered partitions, in microseconds. It also does so after each newer ring
/// configuration.
const LOOK_US: u64 = 2_000_000;

/// How many bytes the deletion of a record counts for. The record is read, and its deletion is written to the journal,
/// the tree and a table.
const FORGET_BYTES: u64 = 1024;

/// One surrendered partition.
#[derive(Debug)]
pub(crate) struct Leftover {
    /// Homes that may not have everything yet.
    lacking: BTreeSet<NodeId>,
    not_before: u64,
    forgetting: bool,
    /// The epoch for which it was fenced, so that nothing is added to it any more.
    fenced: u64,
}

impl Leftover {
    /// Whether a deletion is under way. What is compared meanwhile may be gone the next moment.
    pub(crate) fn is_forgetting(&self) -> bool {
        self.forgetting
    }
}

impl Maintenance {
    /// Looks for surrendered partitions.
    pub(crate) fn look_for_leftovers(&mut self, at: &Situation<'_>) {
        if at.now < self.next_look {
            return;
        }
        self.next_look = at.now.saturating_add(LOOK_US);
        let ring_config = self.ring_config().clone();
        if !ring_config.takes_from(self.me) {
            // No node accepts these records any more, because they may be older than what was collected since.
            return;
        }
        let ring = ring_config.ring();
        for partition in ring.partitions().iter() {
            let gains = self.fills.contains_key(&partition.0);
            if ring.is_home(partition, self.me) || gains || self.leftovers.contains_key(&partition.0) {
                continue;
            }
            if with_tree(at.trees, partition.0, |tree| tree.root() != 0) {
                let lacking = ring.preference_list(partition).into_iter().collect();
                self.leftovers.insert(partition.0, Leftover { lacking, not_before: 0, forgetting: false, fenced: 0 });
            }
        }
    }

    pub(crate) fn wanted_leftovers(&self, now: u64) -> Vec<Job> {
        let ready = |leftover: &Leftover| leftover.not_before <= now && !leftover.forgetting;
        // The records of a disk in doubt may be older than what was collected since.
        let sure = !self.in_doubt();
        let jobs =
            self.leftovers.iter().filter(|(_, leftover)| sure && ready(leftover)).flat_map(|(partition, leftover)| {
                let peers = leftover.lacking.iter().filter(|id| self.reachable.contains(id));
                peers.map(|peer| Job { partition: *partition, peer: *peer, purpose: Purpose::Push, why: Why::Leftover })
            });
        jobs.collect()
    }

    pub(crate) fn handed_over(&mut self, job: Job, ended: Ended, now: u64) {
        let Some(leftover) = self.leftovers.get_mut(&job.partition) else { return };
        if matches!(ended, Ended::Complete { .. }) {
            leftover.lacking.remove(&job.peer);
        } else {
            leftover.not_before = now.saturating_add(RETRY_US);
        }
    }

    /// Deletes records that all homes have, once every member goes by the present ring. Then no node sends this one a
    /// request of an older ring.
    pub(crate) fn let_go(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        let version = self.version();
        let ring_config = self.ring_config().clone();
        let known = |id: &NodeId| *id == self.me || self.versions.get(id).is_some_and(|known| *known >= version);
        if self.learning.is_some() || !ring_config.ring().members().iter().all(|member| known(&member.id)) {
            return;
        }
        if self.leftovers.values().any(Leftover::is_forgetting) {
            return;
        }
        let ready = |leftover: &Leftover| leftover.lacking.is_empty() && leftover.not_before <= at.now;
        let next = self.leftovers.iter().find(|(_, leftover)| ready(leftover)).map(|(partition, _)| *partition);
        let (epoch, limit) = (ring_config.ring().epoch(), self.settings.forget_max);
        let Some(partition) = next else { return };
        if !self.slices_take(Class::Forget, limit as u64 * FORGET_BYTES, at.now) {
            return;
        }
        let leftover = self.leftovers.get_mut(&partition).expect("just seen");
        leftover.forgetting = true;
        let fenced = std::mem::replace(&mut leftover.fenced, epoch) == epoch;
        self.collecting.forgets(partition);
        if !fenced {
            self.store(Ticket::Fenced, StoreAsk::Fence { partitions: vec![partition], epoch, floor: 0 }, effects);
        }
        self.store(Ticket::Forgot(partition), StoreAsk::Forget { partition, epoch, limit }, effects);
    }

    pub(crate) fn forgot(&mut self, partition: u16, done: StoreDone, at: &Situation<'_>) {
        let Some(leftover) = self.leftovers.get_mut(&partition) else { return };
        leftover.forgetting = false;
        match done {
            StoreDone::Forgot { left: false } => drop(self.leftovers.remove(&partition)),
            StoreDone::Forgot { left: true } => {}
            _ => (leftover.not_before, leftover.fenced) = (at.now.saturating_add(RETRY_US), 0),
        }
        // The partition is being filled again, or was given back to this node. The records that are left stay.
        let home = self.ring_config().ring().is_home(Partition(partition), self.me);
        if home || self.fills.contains_key(&partition) {
            self.leftovers.remove(&partition);
        }
    }
}
