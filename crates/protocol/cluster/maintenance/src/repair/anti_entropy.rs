//! Anti-entropy (§4.7): the replicas of each partition compare what they have, all the time, and move what differs.
//!
//! Replicas exchange the roots of their Merkle trees. Where the roots differ, a comparison follows (BUCKETS.md,
//! "Anti-entropy"). [`Schedule`] decides when. This module connects it with the ring and the trees.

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
        let ring = node.ring_config.ring();
        let replicas = ring.partitions().iter().filter(|partition| ring.is_replica(*partition, me)).map(|partition| {
            let others = ring.preference_list(partition).into_iter().filter(|id| *id != me).collect();
            (partition.0, others)
        });
        self.schedule.set_ring(ring.epoch(), replicas, now);
    }

    /// The requests and comparisons that are due.
    pub(crate) fn due_work(&mut self, node: &NodeView, context: &DriverContext<'_>) -> ScheduleEffects {
        // The records of a quarantined disk may be older than what was collected since.
        if node.quarantined {
            return ScheduleEffects::new();
        }
        let mut out = ScheduleEffects::new();
        self.schedule.on_time(context.now, |partition| Some(with_tree(context.trees, partition, Tree::root)), &mut out);
        out
    }

    /// A peer has answered a request about the roots. Returns the comparisons that follow.
    pub(crate) fn on_roots_reply(
        &mut self,
        from: NodeId,
        reply: RootsReply,
        context: &DriverContext<'_>,
    ) -> ScheduleEffects {
        let mut out = ScheduleEffects::new();
        let root_of = |partition| Some(with_tree(context.trees, partition, Tree::root));
        // The schedule learns nothing from a reply that makes no sense. The next round asks again.
        let _ = self.schedule.on_reply(from, reply, context.now, root_of, &mut out);
        out
    }

    /// A comparison of anti-entropy has ended. Returns the work that follows.
    pub(crate) fn replicas_compared(&mut self, job: Job, ended: Ended, context: &DriverContext<'_>) -> ScheduleEffects {
        let mut out = ScheduleEffects::new();
        self.schedule.on_compared(job.partition, job.peer, &ended, context.now, &mut out);
        out
    }

    /// The longest time for which two replicas of some partition have not been known to be equal, in microseconds.
    pub(crate) fn stalest_us(&self, now: u64) -> u64 {
        self.schedule.stalest().map_or(0, |(_, _, since)| now.saturating_sub(since))
    }

    /// A demoted node is not compared, like one that is down. It misses writes all the time, and hints bring them. So
    /// comparisons would never end, and would take from the other nodes what their clients need.
    pub(crate) fn on_reachable(
        &mut self,
        me: NodeId,
        before: &BTreeSet<NodeId>,
        after: &BTreeSet<NodeId>,
        demoted: &BTreeSet<NodeId>,
    ) {
        for peer in before.union(after) {
            let is_either_demoted = demoted.contains(&me) || demoted.contains(peer);
            self.schedule.set_up(*peer, after.contains(peer) && !is_either_demoted);
        }
    }

    /// A peer compares a partition with this node.
    pub(crate) fn on_peer_compares(&mut self, partition: u16, from: NodeId) {
        self.schedule.on_peer_request(partition, from);
    }

    /// Answers a peer's request about the roots.
    pub(crate) fn respond(&mut self, from: NodeId, request: &RootsRequest, trees: &dyn Trees) -> RootsReply {
        self.schedule.respond(from, request, |partition| Some(with_tree(trees, partition, Tree::root)))
    }
}
