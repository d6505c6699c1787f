//! Repairs local damage: removes damaged records, and makes the hash trees match the records again.
//!
//! It fetches nothing. Anti-entropy sees afterwards what is missing, and gets it from another replica.

use bytes::Bytes;
use dynamo_engine::Space;
use dynamo_merkle::Tree;
use dynamo_ring::Partition;
use dynamo_version::{DecodeError, SiblingSet};

use super::{Planner, removal::Removal};
use crate::{
    error::StoreError,
    key::{RecordKey, leaf_range, partition_prefix, tree_hash},
    record::{Record, RecordError},
    store::OpOutcome,
};

impl Planner<'_> {
    /// See [`Op::Mend`](crate::Op::Mend).
    pub(super) fn mend(&mut self, key: &RecordKey) -> Result<OpOutcome, StoreError> {
        let storage_key = key.as_bytes();
        let Some(value) = self.get(Space::Data, storage_key)?.filter(|value| is_damaged(storage_key, value)) else {
            return Ok(OpOutcome::Mended(false));
        };
        let removal = Removal::of(key.clone(), &value);
        if removal.digest.is_none() {
            // Without its digest the record can't be subtracted from its leaf, so the leaf is summed up again.
            let leaf = self.leaf_of(key);
            let sum = self.leaf_sum(key.partition(), leaf, |other| other == &storage_key[..])?;
            self.leaves.set(&self.live.trees, key.partition(), leaf, sum);
        }
        self.remove(removal);
        Ok(OpOutcome::Mended(true))
    }

    /// See [`Op::Rebuild`](crate::Op::Rebuild).
    pub(super) fn rebuild(&mut self, partition: Partition) -> Result<OpOutcome, StoreError> {
        let trees = &self.live.trees;
        let mut built = Tree::new(trees.shape());
        self.for_each_digest(&partition_prefix(partition), None, None, |storage_key, digest| {
            built.apply(tree_hash(storage_key), None, Some(digest));
        })?;

        let kept = Tree::from_leaves(trees.shape(), self.leaves.sums(trees, partition)).expect("leaves of one shape");
        let mut changed_leaves = 0;
        for leaf in built.differing_leaves(&kept) {
            self.leaves.set(trees, partition, leaf, built.leaf(leaf));
            changed_leaves += 1;
        }
        if changed_leaves > 0 {
            tracing::error!(partition = partition.0, changed_leaves, "a hash tree did not match the records");
        }
        Ok(OpOutcome::Rebuilt { changed_leaves })
    }

    pub(super) fn leaf_of(&self, key: &RecordKey) -> u32 {
        self.live.trees.shape().leaf_of(key.tree_hash())
    }

    /// Sums up a leaf from its records, without the excluded ones.
    pub(super) fn leaf_sum(
        &self,
        partition: Partition,
        leaf: u32,
        is_excluded: impl Fn(&[u8]) -> bool,
    ) -> Result<u64, StoreError> {
        let shape = self.live.trees.shape();
        let (from, until) = leaf_range(partition, leaf, shape.leaf_bits());
        let until = until.as_ref().map(|until| &until[..]);
        let mut tree = Tree::new(shape);
        self.for_each_digest(&partition_prefix(partition), Some(&from), until, |storage_key, digest| {
            if !is_excluded(storage_key) {
                tree.apply(tree_hash(storage_key), None, Some(digest));
            }
        })?;
        Ok(tree.leaf(leaf))
    }
}

/// A record from a newer version is not damaged: this version just can't read it.
fn is_damaged(storage_key: &[u8], value: &Bytes) -> bool {
    match Record::decode(storage_key, value.clone()) {
        Ok(record) => !matches!(SiblingSet::decode(record.set), Ok(_) | Err(DecodeError::NewerFormat { .. })),
        Err(RecordError::NewerFormat(_)) => false,
        Err(RecordError::Short | RecordError::Head | RecordError::Body) => true,
    }
}
