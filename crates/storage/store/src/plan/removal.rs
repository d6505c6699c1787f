//! Removes what is no longer needed: the records of handed-off partitions (§4.9), tombstones, and retired actors.
//!
//! The caller must know that a removal is safe with respect to the other replicas. Here each operation is only
//! compared with what is stored at that moment. Each operation reads first, and changes the batch afterwards, so a
//! failed one changes nothing.

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_engine::Space;
use dynamo_ring::{NodeId, Partition};
use dynamo_version::{Actor, SiblingSet};

use super::{OwnRecord, Planner, corrupt, ranges::SweepStep};
use crate::{
    apply,
    counters::RecordSize,
    error::StoreError,
    key::{RecordKey, hint_key, partition_prefix},
    record::{HEAD_BYTES, Head, Record},
    store::OpOutcome,
};

/// A record to remove.
pub(super) struct Removal {
    key: RecordKey,
    size: RecordSize,
    /// `None` if the record's head is damaged. Its leaf then has to be summed up again.
    pub digest: Option<u64>,
}

impl Removal {
    /// For a stored value that may be damaged.
    pub(super) fn of(key: RecordKey, value: &Bytes) -> Removal {
        let storage_key = key.as_bytes();
        let digest = Head::decode(storage_key, value).ok().map(|head| head.digest);
        let body = value.get(HEAD_BYTES..).map(|body| value.slice_ref(body));
        let deleted = body.is_some_and(|body| SiblingSet::decode(body).is_ok_and(|set| set.is_deleted()));
        Removal { size: RecordSize { bytes: storage_key.len() + value.len(), deleted }, key, digest }
    }
}

/// The copy of a record that replaces a note.
struct HintCopy {
    target: NodeId,
    storage_key: Bytes,
    body: Bytes,
}

/// The node's own record, decoded.
struct DecodedRecord {
    set: SiblingSet,
    own_epoch: Option<u64>,
    stored_bytes: usize,
}

impl Planner<'_> {
    /// See [`Op::Forget`](crate::Op::Forget).
    pub(super) fn forget(&mut self, partition: Partition, epoch: u64, limit: usize) -> Result<OpOutcome, StoreError> {
        let fence = self.fence(partition);
        if fence != epoch || epoch == 0 {
            return Err(StoreError::Serving { fence });
        }
        let prefix = &partition_prefix(partition);
        let SweepStep { records, resume_after } = self.next_sweep_step(Space::Data, prefix, limit.max(1))?;
        let left = resume_after.is_some();

        let mut removals = Vec::with_capacity(records.len());
        let mut copies = Vec::new();
        // Keys that can't be decoded. They are in no count and no tree.
        let mut malformed_keys = Vec::new();
        for (storage_key, value) in records {
            let Ok(key) = RecordKey::decode(&storage_key) else {
                malformed_keys.push(storage_key);
                continue;
            };
            let removal = Removal::of(key, &value);
            if let Ok(record) = Record::decode(&storage_key, value) {
                self.copy_for_notes(&removal.key, record, &mut copies)?;
            }
            removals.push(removal);
        }
        let leaf_sums = if left {
            self.sums_of_damaged_leaves(partition, &removals)?
        } else {
            // No record is left, so every leaf is 0, whatever the tree says.
            self.leaves.sums(&self.live.trees, partition).into_iter().map(|(leaf, _)| (leaf, 0)).collect()
        };

        // Nothing can fail from here on.
        for HintCopy { target, storage_key, body } in copies {
            // The limit on hints does not apply, because each copy replaces a record that is removed.
            self.totals.hint_changed(target, Some(storage_key.len()), Some(storage_key.len() + body.len()));
            self.overlay.set(Space::Hints, storage_key, Some(body));
        }
        for removal in removals {
            self.remove(removal);
        }
        for storage_key in malformed_keys {
            self.overlay.set(Space::Data, storage_key, None);
        }
        for (leaf, sum) in leaf_sums {
            self.leaves.set(&self.live.trees, partition, leaf, sum);
        }
        self.sweeps.advance(prefix, resume_after);
        Ok(OpOutcome::Forgot { left })
    }

    /// A record without a readable digest can't be subtracted from its leaf. This returns each such leaf, with the sum
    /// that it has after the removals. These are in key order.
    fn sums_of_damaged_leaves(
        &self,
        partition: Partition,
        removals: &[Removal],
    ) -> Result<Vec<(u32, u64)>, StoreError> {
        let is_removed = |storage_key: &[u8]| {
            removals.binary_search_by(|removal| removal.key.as_bytes()[..].cmp(storage_key)).is_ok()
        };
        let damaged = removals.iter().filter(|removal| removal.digest.is_none());
        let leaves: BTreeSet<u32> = damaged.map(|removal| self.leaf_of(&removal.key)).collect();
        leaves.into_iter().map(|leaf| Ok((leaf, self.leaf_sum(partition, leaf, is_removed)?))).collect()
    }

    /// A note refers to the node's own record. So before that record is removed, each note needs a copy of it.
    fn copy_for_notes(&self, key: &RecordKey, record: Record, copies: &mut Vec<HintCopy>) -> Result<(), StoreError> {
        let record = Record { own_epoch: None, ..record };
        for &target in self.totals.hints.keys() {
            let storage_key = hint_key(target, key);
            if self.get(Space::Hints, &storage_key)?.is_some_and(|body| body.is_empty()) {
                let body = record.encode(&storage_key);
                copies.push(HintCopy { target, storage_key, body });
            }
        }
        Ok(())
    }

    /// See [`Op::Collect`](crate::Op::Collect).
    pub(super) fn collect(&mut self, key: &RecordKey, digest: u64) -> Result<OpOutcome, StoreError> {
        let Some(record) = self.record_with_digest(key, digest)? else { return Ok(OpOutcome::Collected(false)) };
        if !record.set.is_deleted() || self.is_hinted(key)? {
            return Ok(OpOutcome::Collected(false));
        }
        let size = RecordSize { bytes: record.stored_bytes, deleted: true };
        self.remove(Removal { key: key.clone(), size, digest: Some(digest) });
        Ok(OpOutcome::Collected(true))
    }

    /// See [`Op::Prune`](crate::Op::Prune).
    pub(super) fn prune(
        &mut self,
        key: &RecordKey,
        digest: u64,
        retired: &[(u128, u64)],
    ) -> Result<OpOutcome, StoreError> {
        let Some(before) = self.record_with_digest(key, digest)? else { return Ok(OpOutcome::Pruned(false)) };
        let Some(set) = apply::pruned(&before.set, retired) else { return Ok(OpOutcome::Pruned(false)) };

        // If the record's own actor was just removed, the node must not go on counting under it, or a dot would be
        // used twice.
        let own_epoch = before.own_epoch.filter(|&key_epoch| {
            let actor = Actor { node: self.settings.node, incarnation: self.settings.incarnation, key_epoch };
            set.causality().highest(&actor) == before.set.causality().highest(&actor)
        });
        let encoded = set.encode();
        let pruned = Record { own_epoch, digest: SiblingSet::digest(&encoded), set: encoded };
        let storage_key = key.as_bytes().clone();
        let value = pruned.encode(&storage_key);

        let size = |bytes| Some(RecordSize { bytes, deleted: set.is_deleted() });
        self.totals.record_changed(size(before.stored_bytes), size(storage_key.len() + value.len()));
        self.leaves.record_changed(&self.live.trees, key, Some(digest), Some(pruned.digest));
        self.overlay.set(Space::Data, storage_key, Some(value));
        Ok(OpOutcome::Pruned(true))
    }

    /// The node's own record, unless it is missing or has another digest.
    fn record_with_digest(&self, key: &RecordKey, digest: u64) -> Result<Option<DecodedRecord>, StoreError> {
        match self.own_record(key)? {
            Some(OwnRecord { record, stored_bytes }) if record.digest == digest => {
                let set = SiblingSet::decode(record.set).map_err(|_| corrupt(key))?;
                Ok(Some(DecodedRecord { set, own_epoch: record.own_epoch, stored_bytes }))
            }
            _ => Ok(None),
        }
    }

    fn is_hinted(&self, key: &RecordKey) -> Result<bool, StoreError> {
        for target in self.totals.hints.keys() {
            if self.get(Space::Hints, &hint_key(*target, key))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Removes a record from the batch and the counts, and from its leaf if its digest is known.
    pub(super) fn remove(&mut self, Removal { key, size, digest }: Removal) {
        self.totals.record_changed(Some(size), None);
        if digest.is_some() {
            self.leaves.record_changed(&self.live.trees, &key, digest, None);
        }
        self.overlay.set(Space::Data, key.as_bytes().clone(), None);
    }
}
