//! Collects the hash tree leaves that a batch changes. Each leaf is stored once, however many of its keys the batch
//! changes.

use std::ops::Range;

use dynamo_merkle::entry_sum;
use dynamo_ring::Partition;

use super::Trees;
use crate::key::RecordKey;

/// A leaf's sum before and after a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlannedLeaf {
    pub partition: Partition,
    pub leaf: u32,
    pub before: u64,
    pub after: u64,
}

/// The leaves that a batch has touched so far, in order of partition and leaf.
#[derive(Debug, Default)]
pub(crate) struct PlannedLeaves {
    /// Sorted. A batch has a few hundred leaves, so insertions move little, and a lookup touches few cache lines.
    leaves: Vec<PlannedLeaf>,
}

impl PlannedLeaves {
    /// A record's digest changes from `before` to `after`. None means that there is no record.
    pub fn record_changed(&mut self, trees: &Trees, key: &RecordKey, before: Option<u64>, after: Option<u64>) {
        self.entry_changed(trees, key.partition(), key.tree_hash(), before, after);
    }

    /// The same for the record whose key has this [`tree_hash`](crate::tree_hash). Returns its leaf, with the sums
    /// before and after this one change.
    pub fn entry_changed(
        &mut self,
        trees: &Trees,
        partition: Partition,
        hash: u64,
        before: Option<u64>,
        after: Option<u64>,
    ) -> PlannedLeaf {
        let sum = |digest: Option<u64>| digest.map_or(0, |digest| entry_sum(hash, digest));
        let planned = self.touch(trees, partition, trees.shape().leaf_of(hash));
        let added = sum(after).wrapping_sub(sum(before));
        let before = planned.after;
        planned.after = before.wrapping_add(added);
        PlannedLeaf { before, ..*planned }
    }

    /// The sum of the leaf with this [`tree_hash`](crate::tree_hash), after the changes so far.
    pub fn sum(&mut self, trees: &Trees, partition: Partition, hash: u64) -> u64 {
        self.touch(trees, partition, trees.shape().leaf_of(hash)).after
    }

    /// Sets the sum of a leaf that was summed up again.
    pub fn set(&mut self, trees: &Trees, partition: Partition, leaf: u32, sum: u64) {
        self.touch(trees, partition, leaf).after = sum;
    }

    /// The sums of a partition's leaves after the changes so far. Sums of 0 are left out.
    pub fn sums(&self, trees: &Trees, partition: Partition) -> Vec<(u32, u64)> {
        self.sums_in(trees, partition, 0..trees.shape().leaves())
    }

    /// As [`PlannedLeaves::sums`], for a range of leaves.
    pub fn sums_in(&self, trees: &Trees, partition: Partition, range: Range<u32>) -> Vec<(u32, u64)> {
        let mut sums: Vec<(u32, u64)> = trees.with(partition, |tree| tree.leaves_in(range.clone()).collect());
        let first_from = |leaf| self.position(partition, leaf).unwrap_or_else(|at| at);
        let touched = &self.leaves[first_from(range.start)..first_from(range.end)];
        if !touched.is_empty() {
            sums.retain(|(leaf, _)| self.position(partition, *leaf).is_err());
            sums.extend(touched.iter().map(|planned| (planned.leaf, planned.after)).filter(|(_, sum)| *sum != 0));
            sums.sort_unstable();
        }
        sums
    }

    /// The touched leaves, one slice for each partition.
    pub fn by_partition(&self) -> impl Iterator<Item = &[PlannedLeaf]> {
        self.leaves.chunk_by(|one, next| one.partition == next.partition)
    }

    /// The leaves whose sums have changed.
    pub fn changed(&self) -> impl Iterator<Item = &PlannedLeaf> {
        self.leaves.iter().filter(|planned| planned.before != planned.after)
    }

    /// The index of a leaf, or where it would be inserted.
    fn position(&self, partition: Partition, leaf: u32) -> Result<usize, usize> {
        self.leaves.binary_search_by_key(&(partition, leaf), |planned| (planned.partition, planned.leaf))
    }

    /// The planned leaf, which begins with the sum in the committed tree.
    fn touch(&mut self, trees: &Trees, partition: Partition, leaf: u32) -> &mut PlannedLeaf {
        let at = self.position(partition, leaf).unwrap_or_else(|at| {
            let sum = trees.with(partition, |tree| tree.leaf(leaf));
            self.leaves.insert(at, PlannedLeaf { partition, leaf, before: sum, after: sum });
            at
        });
        &mut self.leaves[at]
    }
}
