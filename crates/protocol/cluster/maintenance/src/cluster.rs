//! What every part of maintenance may read: a view of this node, and what it knows about its peers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dynamo_ring::{NodeId, Ring, register::Value, ring_config::RingConfig};

/// This node's state at the moment when a part is called.
pub(crate) struct NodeView {
    pub me: NodeId,
    pub incarnation: u64,
    /// The version of the register that this node has adopted.
    pub version: u64,
    pub ring_config: Arc<RingConfig>,
    /// The register's value of that version. It names the voters.
    pub known: Value,
    /// Whether a newer ring configuration is on its way to the disk.
    pub adopting: bool,
    /// Whether this node is trying to change the register.
    pub proposing: bool,
    /// Whether rollback detection has found that the disk is no old copy.
    pub verified: bool,
    /// Whether the disk's records may be older than the last collection of tombstones.
    pub quarantined: bool,
}

/// What this node knows about the other nodes.
pub(crate) struct Peers {
    reachable: BTreeSet<NodeId>,
    versions: BTreeMap<NodeId, u64>,
    needed: usize,
}

impl Peers {
    pub(crate) fn new(ring: &Ring) -> Self {
        Self { reachable: BTreeSet::new(), versions: BTreeMap::new(), needed: usize::from(ring.n()) / 2 + 1 }
    }

    /// The other nodes that answer.
    pub(crate) fn reachable(&self) -> &BTreeSet<NodeId> {
        &self.reachable
    }

    /// The register's version at each other node.
    pub(crate) fn versions(&self) -> &BTreeMap<NodeId, u64> {
        &self.versions
    }

    /// From how many replicas a partition must be copied. RING.md calls this S: max(R, N - R + 1), the largest over the
    /// buckets.
    pub(crate) fn needed(&self) -> usize {
        self.needed
    }

    pub(crate) fn set_reachable(&mut self, reachable: BTreeSet<NodeId>, needed: usize) {
        self.reachable = reachable;
        self.needed = needed.max(1);
    }

    pub(crate) fn set_version(&mut self, of: NodeId, version: u64) {
        self.versions.insert(of, version);
    }

    /// The nodes that answer, this node included.
    pub(crate) fn alive(&self, me: NodeId) -> BTreeSet<NodeId> {
        let mut alive = self.reachable.clone();
        alive.insert(me);
        alive
    }

    /// Whether this node drives ring changes and calls rounds of collection. The first member that answers does.
    /// Each node judges that by itself, and two leaders at once do no harm.
    pub(crate) fn leads(&self, node: &NodeView) -> bool {
        let mut members = node.ring_config.ring().members().iter().map(|member| member.id);
        node.ring_config.ring().member(node.me).is_some()
            && members.find(|id| *id == node.me || self.reachable.contains(id)) == Some(node.me)
    }
}
