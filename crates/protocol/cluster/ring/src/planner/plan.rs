//! A plan: the ring that is wanted, and what it takes to get there.

use std::collections::BTreeMap;

use super::{
    change::{MemberChange, replicas_held},
    fair::FairShares,
    shape::Shape,
    skips,
};
use crate::{
    id::NodeId,
    position::Partition,
    ring::{Member, Ring},
};

/// A token that changes owners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moved {
    /// The partition of the token.
    pub partition: Partition,
    /// The owner before.
    pub from: NodeId,
    /// The owner after.
    pub to: NodeId,
}

/// The load of a node or a zone.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Load {
    /// Tokens that it owns.
    pub tokens: usize,
    /// Replicas that it holds: partitions that have it in their preference list. For a zone each of its nodes counts.
    pub replicas: usize,
    /// How many replicas would be its fair share by weight. 0 if it is not in the ring.
    pub fair: f64,
}

/// How a plan changes a node.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeChange {
    /// The node as it will be, or as it was if it leaves.
    pub member: Member,
    /// Its load before. Empty if it joins.
    pub before: Load,
    /// Its load after. Empty if it leaves.
    pub after: Load,
}

/// How a plan changes a zone.
#[derive(Debug, Clone, PartialEq)]
pub struct ZoneChange {
    /// The name of the zone.
    pub zone: String,
    /// Before.
    pub before: Load,
    /// After.
    pub after: Load,
}

/// A plan that leads from one ring to another (§6.2).
#[derive(Debug, Clone)]
pub struct Plan {
    pub(super) current: Ring,
    /// The members after, sorted by id.
    pub members: Vec<Member>,
    /// By partition: the index in `members` of the token's new owner.
    pub owners: Vec<u16>,
    /// Tokens that change owners, clockwise.
    pub moved: Vec<Moved>,
    /// Replicas that move: pairs of a partition and a node that is in the partition's preference list after the change,
    /// and was not before.
    pub replicas_moved: usize,
    /// How many replicas would have to move at least so that every node held exactly its fair share. A plan may move
    /// fewer, because it leaves a node alone that is within one token of its share.
    pub replicas_least: usize,
    /// Every node that is in the ring before or after, by id.
    pub nodes: Vec<NodeChange>,
    /// Every zone that is in the ring before or after, by name.
    pub zones: Vec<ZoneChange>,
    /// Partitions whose walk skips a token before the change, so that their replicas are not the owners of the next
    /// tokens.
    pub skips_before: usize,
    /// The same after.
    pub skips_after: usize,
}

impl Plan {
    /// The plan by which `members`, sorted by id, own the tokens of `current` as `owners` says.
    pub(super) fn new(current: &Ring, members: Vec<Member>, owners: Vec<u16>, replicas_least: usize) -> Plan {
        let change = MemberChange::new(current, &members);
        let after = Ring::from_parts(current.epoch() + 1, current.partitions(), current.n(), members, owners)
            .expect("a walk has all the nodes and zones there are");

        let old_lists = change.replicas(current);
        let mut moved = Vec::new();
        let mut replicas_moved = 0;
        for (partition, old_list) in current.partitions().iter().zip(old_lists.chunks_exact(current.replicas())) {
            let from = current.owner(partition).id;
            let to = after.owner(partition).id;
            if from != to {
                moved.push(Moved { partition, from, to });
            }
            let new_list = &after.walk_ids(partition)[..after.replicas()];
            replicas_moved += new_list.iter().filter(|node| !old_list.contains(node)).count();
        }

        let (nodes, zones) = load_changes(current, &after);
        Plan {
            moved,
            replicas_moved,
            replicas_least,
            nodes,
            zones,
            skips_before: skips(current),
            skips_after: skips(&after),
            members: after.members().to_vec(),
            owners: after.owners().to_vec(),
            current: current.clone(),
        }
    }

    /// The ring that the plan starts from.
    pub fn current(&self) -> &Ring {
        &self.current
    }

    /// The ring to which the plan leads if it is carried out at once: one epoch later.
    pub fn ring(&self) -> Ring {
        let epoch = self.current.epoch() + 1;
        let partitions = self.current.partitions();
        let n = self.current.n();
        Ring::from_parts(epoch, partitions, n, self.members.clone(), self.owners.clone())
            .expect("the plan was made from this ring")
    }
}

/// The load of each node and each zone in the two rings.
fn load_changes(current: &Ring, after: &Ring) -> (Vec<NodeChange>, Vec<ZoneChange>) {
    let mut nodes: BTreeMap<NodeId, NodeChange> = BTreeMap::new();
    let mut zones: BTreeMap<String, ZoneChange> = BTreeMap::new();
    for (ring, is_after) in [(current, false), (after, true)] {
        for (member, load) in ring.members().iter().zip(loads(ring)) {
            let empty = Load::default();
            let new_node = || NodeChange { member: member.clone(), before: empty, after: empty };
            let new_zone = || ZoneChange { zone: member.zone.clone(), before: empty, after: empty };
            let node = nodes.entry(member.id).or_insert_with(new_node);
            let zone = zones.entry(member.zone.clone()).or_insert_with(new_zone);
            let zone_load = if is_after {
                node.member = member.clone();
                node.after = load;
                &mut zone.after
            } else {
                node.before = load;
                &mut zone.before
            };
            zone_load.tokens += load.tokens;
            zone_load.replicas += load.replicas;
            zone_load.fair += load.fair;
        }
    }
    (nodes.into_values().collect(), zones.into_values().collect())
}

/// By member: its load.
pub fn loads(ring: &Ring) -> Vec<Load> {
    let fair = FairShares::of(&Shape::new(ring.members(), ring.partitions(), ring.n()));
    let mut loads: Vec<Load> = replicas_held(ring)
        .into_iter()
        .zip(fair.nodes)
        .map(|(replicas, fair)| Load { tokens: 0, replicas, fair })
        .collect();
    for owner in ring.owners() {
        loads[usize::from(*owner)].tokens += 1;
    }
    loads
}
