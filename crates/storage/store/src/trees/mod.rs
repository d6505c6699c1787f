//! The hash trees over this node's replicas (§4.7). There is one tree for each partition. The trees are in memory, and
//! their leaves are also on disk.
//!
//! A write changes one leaf. The new sum is stored in the same atomic batch as the record ([`plan`], [`notes`]), and
//! readers see the changed tree once the batch is committed. So the trees always match the records, even after a
//! crash. An opening loads the leaves ([`load`]), and rebuilds trees that can't be read.
//!
//! A tree covers the records of [`Space::Data`](dynamo_engine::Space::Data), tombstones included, by the digests in
//! their heads. If a record's head is damaged later, the tree still counts the record. A rebuilt tree does not.

pub(crate) mod load;
pub(crate) mod notes;
pub(crate) mod plan;

use dynamo_merkle::{Shape, Tree};
use dynamo_ring::Partition;
use parking_lot::RwLock;
use plan::PlannedLeaves;

use crate::per_partition::PerPartition;

/// The deepest tree whose leaves are ranges of keys, because a key begins with 16 bits of its hash.
pub const TREE_DEPTH_MAX: u8 = 4;

pub(crate) struct Trees {
    shape: Shape,
    /// Each lock is held for a few additions, and never during I/O.
    by_partition: PerPartition<RwLock<Tree>>,
}

impl Trees {
    pub fn new(shape: Shape) -> Trees {
        assert!(shape.depth() <= TREE_DEPTH_MAX, "the settings were checked: a leaf is a range of keys");
        Trees { shape, by_partition: PerPartition::new() }
    }

    pub fn shape(&self) -> Shape {
        self.shape
    }

    pub fn with<T>(&self, partition: Partition, read: impl FnOnce(&Tree) -> T) -> T {
        match self.by_partition.get(partition) {
            Some(tree) => read(&tree.read()),
            None => read(&Tree::new(self.shape)),
        }
    }

    /// Shows the changes of a committed batch to readers.
    pub fn on_committed(&self, planned: &PlannedLeaves) {
        for changes in planned.by_partition() {
            let mut tree = self.tree_of(changes[0].partition).write();
            for change in changes {
                tree.set_leaf(change.leaf, change.after);
            }
        }
    }

    pub fn install(&self, partition: Partition, tree: Tree) {
        *self.tree_of(partition).write() = tree;
    }

    /// The partitions whose trees are not empty.
    pub fn occupied(&self) -> Vec<Partition> {
        let empty = Tree::new(self.shape);
        self.by_partition.iter().filter(|(_, tree)| *tree.read() != empty).map(|(partition, _)| partition).collect()
    }

    fn tree_of(&self, partition: Partition) -> &RwLock<Tree> {
        self.by_partition.get_or(partition, || RwLock::new(Tree::new(self.shape)))
    }
}
