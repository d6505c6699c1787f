//! A version of the ring configuration, prepared for requests. It is computed once for all nodes that use it.

use std::sync::Arc;

use dynamo_ring::{Partition, Ring, ring_config::RingConfig};
use smallvec::SmallVec;

use super::index_of;

/// A ring configuration with its preference lists. Nodes are given by their numbers.
pub struct View {
    pub version: u64,
    pub ring_config: Arc<RingConfig>,
    walks: Vec<SmallVec<u8, 8>>,
}

impl View {
    pub fn new(version: u64, ring_config: Arc<RingConfig>) -> Self {
        let ring = ring_config.ring();
        let number = |at: &u16| index_of(ring.members()[usize::from(*at)].id);
        let walk = |partition: Partition| ring.walk_ids(partition).iter().map(number).collect();
        let walks = ring.partitions().iter().map(walk).collect();
        Self { version, ring_config, walks }
    }

    pub fn ring(&self) -> &Ring {
        self.ring_config.ring()
    }

    pub fn epoch(&self) -> u64 {
        self.ring().epoch()
    }

    /// A partition's preference list, replicas first.
    pub fn walk(&self, partition: Partition) -> &[u8] {
        &self.walks[usize::from(partition.0)]
    }

    /// The partition's replicas.
    pub fn replicas(&self, partition: Partition) -> &[u8] {
        &self.walk(partition)[..self.ring().replicas()]
    }

    pub fn is_replica(&self, partition: Partition, node: u8) -> bool {
        self.replicas(partition).contains(&node)
    }

    /// The two groups of which one votes on the next version: all members, and those that should.
    pub fn possible_voters(&self) -> [Vec<u8>; 2] {
        let groups = [self.ring_config.member_disks(), self.ring_config.balanced_voters()];
        groups.map(|disks| disks.iter().map(|disk| index_of(disk.id)).collect())
    }

    pub fn is_member(&self, node: u8) -> bool {
        self.ring().members().iter().any(|member| index_of(member.id) == node)
    }
}
