//! What a recovery of the register means for a node that took no part in it (RING.md, "The loss ledger").
//!
//! A recovery goes on from the members' ring, so it forgets a join that none of them knows. The new node's disk then
//! has fences and ballots of epochs that will come again, and records that no collection waits for. It can't be used.
//!
//! Emptied founders that still attest each other forget such a join too. They need no recovery for that, so only the
//! absence of the new node shows it.

use std::collections::BTreeSet;

use dynamo_ring::{NodeId, Partition, register::Voter, ring_config::RingConfig};

use crate::cluster::NodeView;

/// What is left to do before this node gives its disk up.
pub(super) struct Forgotten {
    /// Whether the tables may still take writes. The loss's time has to be later than all of them.
    pub serves_tables: bool,
    /// The lost partitions, until the ledger has them.
    pub unrecorded: Vec<u16>,
    /// The members of the recovered ring. One of them has to get the ledger.
    pub members: BTreeSet<NodeId>,
}

impl Forgotten {
    /// `None` if the node may adopt the recovered ring.
    pub fn by(recovered: &RingConfig, node: &NodeView) -> Option<Self> {
        if !is_forgotten(node, recovered) {
            return None;
        }
        Some(Self {
            serves_tables: node.ring_config.has_tables(),
            unrecorded: lost_partitions(node, recovered),
            members: recovered.ring().members().iter().map(|member| member.id).collect(),
        })
    }
}

/// Whether a `later` configuration can't follow from this node's. Along one chain, a member stays a member, or is
/// listed as gone. A founder may go unlisted, because no node has to know its incarnation.
pub(crate) fn is_on_other_chain(node: &NodeView, later: &RingConfig) -> bool {
    node.ring_config.disk_of(node.me).is_some_and(|disk| disk.incarnation != 0 && !later.remembers(disk))
}

/// Whether this node's disk may hold something of a ring that the `recovered` one does not follow from.
fn is_forgotten(node: &NodeView, recovered: &RingConfig) -> bool {
    let config = &node.ring_config;
    let voter = config.disk_of(node.me);
    let disk = voter.unwrap_or(Voter { id: node.me, incarnation: node.incarnation });

    // The disk matters if it is a member's, takes part in a change that the recovery has dropped, or has a later epoch.
    let dropped = config.change().filter(|change| recovered.change().is_none_or(|kept| kept.id != change.id));
    let joins = dropped.is_some_and(|change| change.members.iter().any(|member| member.id == node.me));
    let is_ahead = config.ring().epoch() > recovered.ring().epoch();

    // Each ring follows from the first version, with which an empty disk begins.
    node.version > 1 && (voter.is_some() || joins || is_ahead) && !recovered.remembers(disk)
}

/// This node's partitions that have lost most of their replicas. A replica is lost if it is forgotten or has a new
/// disk.
fn lost_partitions(node: &NodeView, recovered: &RingConfig) -> Vec<u16> {
    let config = &node.ring_config;
    let ring = node.ring_config.ring();
    let is_lost = |partition: &Partition| {
        let replicas = ring.preference_list(*partition);
        let lost = replicas.iter().filter(|id| config.disk_of(**id) != recovered.disk_of(**id)).count();
        replicas.contains(&node.me) && 2 * lost > replicas.len()
    };
    ring.partitions().iter().filter(is_lost).map(|partition| partition.0).collect()
}
