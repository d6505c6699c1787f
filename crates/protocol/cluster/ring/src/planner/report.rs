//! A summary of a plan, for users to review before they carry it out. This module returns data and prints nothing.

use super::{
    forced_skips,
    plan::{Moved, NodeChange, Plan, ZoneChange},
    steps::steps,
};
use crate::{id::NodeId, position::Partition, ring::Ring};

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
    /// Summarises the plan, for [`steps`] of at most `tokens_max` tokens.
    pub fn report(&self, tokens_max: usize) -> Report {
        Report {
            nodes: self.nodes.clone(),
            zones: self.zones.clone(),
            tokens: self.moved.clone(),
            replicas: moved_replicas(&self.current, &self.ring()),
            replicas_least: self.replicas_least,
            steps: steps(self, tokens_max).len(),
            skips_before: self.skips_before,
            skips_after: self.skips_after,
            skips_forced: forced_skips::skips_forced(&self.members, self.current.partitions(), self.current.n()),
        }
    }
}

fn moved_replicas(before: &Ring, after: &Ring) -> Vec<ReplicaMoved> {
    let mut moved = Vec::new();
    for partition in before.partitions().iter() {
        let leaving = replicas_only_in(before, after, partition);
        let arriving = replicas_only_in(after, before, partition);
        for index in 0..leaving.len().max(arriving.len()) {
            moved.push(ReplicaMoved { partition, from: leaving.get(index).copied(), to: arriving.get(index).copied() });
        }
    }
    moved
}

/// The nodes that are replicas of a partition in `ring`, and not in `other`.
fn replicas_only_in(ring: &Ring, other: &Ring, partition: Partition) -> Vec<NodeId> {
    ring.preference_list(partition).into_iter().filter(|id| !other.is_replica(partition, *id)).collect()
}
