//! A summary of a plan, for users to review before they carry it out. This module returns data and prints nothing.

use super::{
    forced,
    plan::{Moved, NodeChange, Plan, ZoneChange},
    steps::steps,
};
use crate::{
    id::NodeId,
    position::Partition,
    ring::{Member, Ring},
};

/// A replica that moves: one node leaves a partition's preference list and another takes its place.
///
/// Which leaving node is paired with which new one follows from their order in the lists. This only serves to count: a
/// new replica copies from any node that has the replica (§4.9).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaMoved {
    /// The replica's partition.
    pub partition: Partition,
    /// The node that has it before and not after. None if lists get longer, because there were fewer nodes than N.
    pub from: Option<NodeId>,
    /// The node that has it after and not before. None if lists get shorter.
    pub to: Option<NodeId>,
}

/// A summary of a plan for users.
#[derive(Debug, Clone, PartialEq)]
pub struct Report {
    /// Tokens and replicas of every node that is in the ring before or after, by id.
    pub nodes: Vec<NodeChange>,
    /// The same for every zone, by name.
    pub zones: Vec<ZoneChange>,
    /// Partitions whose token changes owners, clockwise.
    pub tokens: Vec<Moved>,
    /// Replicas that move, by partition.
    pub replicas: Vec<ReplicaMoved>,
    /// How many replicas would have to move at least: see [`Plan::replicas_least`].
    pub replicas_least: usize,
    /// The number of steps.
    pub steps: usize,
    /// Walks that skip a token before the change.
    pub skips_before: usize,
    /// Walks that skip a token after the change.
    pub skips_after: usize,
    /// Walks that would skip a token after the change whichever nodes owned the tokens. Members, N and Q alone force at
    /// least this many.
    pub skips_forced: usize,
}

impl Plan {
    /// The plan in statistics, if it is carried out in [`steps`] of at most `tokens_max` tokens.
    pub fn report(&self, tokens_max: usize) -> Report {
        Report {
            nodes: self.nodes.clone(),
            zones: self.zones.clone(),
            tokens: self.moved.clone(),
            replicas: replicas(&self.current, &self.ring()),
            replicas_least: self.replicas_least,
            steps: steps(self, tokens_max).len(),
            skips_before: self.skips_before,
            skips_after: self.skips_after,
            skips_forced: forced::skips_forced(&self.members, self.current.partitions(), self.current.n()),
        }
    }
}

fn replicas(before: &Ring, after: &Ring) -> Vec<ReplicaMoved> {
    let ids = |ring: &Ring, other: &Ring, partition: Partition| {
        let gone = ring.walk(partition).take(ring.replicas()).map(|member: &Member| member.id);
        gone.filter(|id| !other.is_replica(partition, *id)).collect::<Vec<_>>()
    };
    let moved = |partition: Partition| {
        let from = ids(before, after, partition);
        let to = ids(after, before, partition);
        (0..from.len().max(to.len())).map(move |at| ReplicaMoved {
            partition,
            from: from.get(at).copied(),
            to: to.get(at).copied(),
        })
    };
    before.partitions().iter().flat_map(moved).collect()
}
