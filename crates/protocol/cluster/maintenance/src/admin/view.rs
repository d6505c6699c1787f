//! The ring and its nodes, as one node can describe them: what is registered, from one ring configuration, and what
//! each node says about itself.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{
    Member, NodeId, Ring,
    ring_config::{self, RingConfig},
};

use super::edits::KnownNode;

/// The sources of the view.
#[derive(Clone, Copy)]
pub struct View<'a> {
    /// The register's version.
    pub version: u64,
    /// The ring configuration of that version.
    pub ring_config: &'a RingConfig,
    /// Every node that gossip knows.
    pub known: &'a [KnownNode],
}

/// The nodes that come and go with the present change.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Moves {
    /// Nodes that join.
    pub joins: Vec<NodeId>,
    /// Nodes that leave or are removed.
    pub leaves: Vec<NodeId>,
    /// Of these, nodes that are down for good and whose tokens do not all go to one new node.
    pub removes: Vec<NodeId>,
    /// Of these, nodes that are down for good, each with the new node that gets all of its tokens.
    pub replaces: Vec<Replaced>,
}

/// A node that is down for good, and its successor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replaced {
    /// The node that is down for good.
    pub node: NodeId,
    /// The new node that gets all of its tokens.
    pub with: NodeId,
}

impl View<'_> {
    /// All nodes that the register names or gossip knows.
    pub fn ids(&self) -> BTreeSet<NodeId> {
        let registered = self.registered().map(|member| member.id).chain(self.ring_config.leavers().iter().copied());
        registered.chain(self.known.iter().map(|known| known.info.id)).collect()
    }

    /// The members of the ring, and those before and after the change under way.
    fn registered(&self) -> impl Iterator<Item = &Member> {
        let moving = self
            .ring_config
            .change()
            .into_iter()
            .flat_map(|change| change.members.iter().chain(&change.original_members));
        self.ring_config.ring().members().iter().chain(moving)
    }

    /// What gossip knows about a node.
    pub fn known(&self, id: NodeId) -> Option<&KnownNode> {
        self.known.iter().find(|known| known.info.id == id)
    }

    /// A node's name, from the ring configuration or from gossip.
    pub fn name(&self, id: NodeId) -> Option<String> {
        let registered = self.registered().find(|member| member.id == id);
        registered.map(|member| member.name.clone()).or_else(|| self.known(id).map(|known| known.info.name.clone()))
    }

    /// Whether a member has not reported yet that it has adopted this version of the ring.
    pub fn is_behind(&self, id: NodeId) -> bool {
        let version = self.known(id).map_or(0, |known| known.info.ring_version);
        self.ring_config.ring().member(id).is_some() && version < self.version
    }

    /// All different preference lists.
    pub fn replicas(&self) -> BTreeSet<Vec<NodeId>> {
        let ring = self.ring_config.ring();
        ring.partitions().iter().map(|partition| ring.preference_list(partition).to_vec()).collect()
    }

    /// The last incarnation of each node that must not return.
    pub fn last_gone(&self) -> BTreeMap<NodeId, u64> {
        let mut last: BTreeMap<NodeId, u64> = BTreeMap::new();
        for gone in self.ring_config.gone() {
            let incarnation = last.entry(gone.id).or_default();
            *incarnation = gone.incarnation.max(*incarnation);
        }
        last
    }

    /// The nodes that come and go, if a change is under way.
    pub fn moves(&self) -> Option<Moves> {
        let change = self.ring_config.change()?;
        let absent = |from: &[Member], id: NodeId| from.iter().all(|member| member.id != id);
        let only = |these: &[Member], others: &[Member]| -> Vec<NodeId> {
            these.iter().map(|member| member.id).filter(|id| absent(others, *id)).collect()
        };
        let joins = only(&change.members, &change.original_members);
        let leaves = only(&change.original_members, &change.members);

        let mut removes = Vec::new();
        let mut replaces = Vec::new();
        for &lost in leaves.iter().filter(|id| change.lost.contains(id)) {
            match heir(self.ring_config.ring(), change, lost) {
                Some(heir) if joins.contains(&heir) => replaces.push(Replaced { node: lost, with: heir }),
                _ => removes.push(lost),
            }
        }
        Some(Moves { joins, leaves, removes, replaces })
    }
}

/// The node that gets all tokens of a node which is down for good, if there is a single one. Tokens that a step has
/// already moved are found in the steps that would undo it.
fn heir(ring: &Ring, change: &ring_config::RingChange, lost: NodeId) -> Option<NodeId> {
    let moved = change.undo.iter().flatten().filter(|step| step.to == lost).map(|step| ring.owner(step.partition).id);
    let ahead = change.steps.iter().flatten().filter(|step| ring.owner(step.partition).id == lost).map(|step| step.to);
    let heirs: BTreeSet<NodeId> = moved.chain(ahead).collect();
    if heirs.len() == 1 { heirs.first().copied() } else { None }
}
