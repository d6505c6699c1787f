//! What the shards of a node tell each other at each tick, so that they keep the node's limits together.

use dynamo_ring::NodeId;

use super::Tables;

/// What one shard uses of the things that all shards share.
pub(crate) struct Load {
    /// Whether the store stands still for it.
    is_stalled: bool,
    /// The bytes of its writes that each peer has not answered.
    backlogs: Vec<(NodeId, usize)>,
    /// Whether it is ahead of the rate of background work.
    pub is_copying: bool,
    pub is_cleaning_up: bool,
}

impl Tables {
    pub fn load(&self) -> Load {
        Load {
            is_stalled: self.node.stalled,
            backlogs: self.node.peers.backlogs().collect(),
            is_copying: self.node.copies.budget.is_in_debt(),
            is_cleaning_up: self.cleanup_budget.is_in_debt(),
        }
    }

    /// Takes the loads of all shards, in their order.
    pub fn share(&mut self, loads: &[Load]) {
        let own = self.node.shard;
        let others = || loads.iter().enumerate().filter(move |(shard, _)| *shard != own).map(|(_, load)| load);
        self.node.is_other_shard_stalled = others().any(|load| load.is_stalled);
        self.node.peers.set_other_backlogs(others().flat_map(|load| load.backlogs.iter().copied()));
    }
}
