//! Anti-entropy (§4.7): the replicas of each partition compare what they have, all the time, and move what differs.
//!
//! Replicas exchange the roots of their Merkle trees. Where the roots differ, a comparison follows.

use std::collections::BTreeSet;

use dynamo_merkle::Tree;
use dynamo_ring::NodeId;
use dynamo_transfer::{Ended, RootsReply, RootsRequest, Schedule, ScheduleEffects, ScheduleSettings};

use crate::{
    cluster::NodeView,
    input::{DriverContext, Trees, with_tree},
    repair::jobs::Job,
};

/// Decides when this node compares which partition with which replica.
pub(crate) struct AntiEntropy {
    schedule: Schedule,
}

impl AntiEntropy {
    pub(crate) fn new(me: NodeId, settings: ScheduleSettings, now: u64, random: u64) -> Self {
        Self { schedule: Schedule::new(me, settings, now, random) }
    }

    /// The settled ring has changed, so other replicas have to be equal.
    pub(crate) fn schedule_ring(&mut self, node: &NodeView, now: u64) {
        let me = node.me;
        let ring_config = node.ring_config.clone();
        let ring = ring_config.ring();
        let replicas = ring.partitions().iter().filter(|partition| ring.is_replica(*partition, me)).map(|partition| {
            let others = ring.preference_list(partition).into_iter().filter(|id| *id != me).collect();
            (partition.0, others)
        });
        self.schedule.set_ring(ring.epoch(), replicas, now);
    }

    pub(crate) fn compare_replicas(&mut self, node: &NodeView, at: &DriverContext<'_>) -> ScheduleEffects {
        if node.quarantined {
            return ScheduleEffects::new();
        }
        let mut out = ScheduleEffects::new();
        self.schedule.on_time(at.now, |partition| Some(with_tree(at.trees, partition, |tree| tree.root())), &mut out);
        out
    }

    pub(crate) fn roots_answered(
        &mut self,
        from: NodeId,
        reply: RootsReply,
        at: &DriverContext<'_>,
    ) -> ScheduleEffects {
        let mut out = ScheduleEffects::new();
        let root_of = |partition| Some(with_tree(at.trees, partition, |tree| tree.root()));
        // The schedule learns nothing from a reply that makes no sense. The next round asks again.
        let _ = self.schedule.on_reply(from, reply, at.now, root_of, &mut out);
        out
    }

    pub(crate) fn replicas_compared(&mut self, job: Job, ended: Ended, at: &DriverContext<'_>) -> ScheduleEffects {
        let mut out = ScheduleEffects::new();
        self.schedule.on_compared(job.partition, job.peer, &ended, at.now, &mut out);
        out
    }

    /// The longest time for which two replicas of some partition have not been known to be equal, in microseconds.
    pub(crate) fn stalest_us(&self, now: u64) -> u64 {
        self.schedule.stalest().map_or(0, |(_, _, since)| now.saturating_sub(since))
    }

    pub(crate) fn on_reachable(&mut self, before: &BTreeSet<NodeId>, now: &BTreeSet<NodeId>) {
        for id in before.symmetric_difference(now) {
            self.schedule.set_up(*id, now.contains(id));
        }
    }

    /// A peer compares a partition with this node.
    pub(crate) fn on_asked(&mut self, partition: u16, from: NodeId) {
        self.schedule.on_asked(partition, from);
    }

    /// Answers a peer's request about the roots.
    pub(crate) fn answer(&mut self, from: NodeId, request: &RootsRequest, trees: &dyn Trees) -> RootsReply {
        self.schedule.answer(from, request, |partition| Some(with_tree(trees, partition, Tree::root)))
    }
}
