//! Gives protocol code the root and the fence of a partition, without a way to reach the engine.

use dynamo_ring::Partition;

use crate::{Completion, Core, Store};

/// What a store knows without waiting for its disk.
pub trait PartitionFacts {
    /// The root of the partition's hash tree. 0 if the partition has no records.
    fn root(&self, partition: Partition) -> u64;
    /// The lowest epoch that the store accepts for the partition.
    fn fence(&self, partition: Partition) -> u64;
}

impl PartitionFacts for Core {
    fn root(&self, partition: Partition) -> u64 {
        self.with_tree(partition, |tree| tree.root())
    }

    fn fence(&self, partition: Partition) -> u64 {
        Core::fence(self, partition)
    }
}

impl<C: Completion> PartitionFacts for Store<C> {
    fn root(&self, partition: Partition) -> u64 {
        self.with_tree(partition, |tree| tree.root())
    }

    fn fence(&self, partition: Partition) -> u64 {
        Store::fence(self, partition)
    }
}
