//! Saves, restores and deletes [undo records](crate::tables::undo).
//!
//! Between any two batches, the items with their undo records on top are the last complete state. So each step may be
//! the last one before a crash.

use bytes::Bytes;
use dynamo_engine::Space;
use dynamo_item::{Ballot, LogPosition};

use super::DELETIONS_MAX;
use crate::{
    StoreError,
    plan::{Planner, ranges::SweepStep},
    tables::{Change, Detail, Failure, undo},
};

/// Undo records that one operation deletes. That costs less than deleting an item.
const DISCARDS_MAX: usize = 4 * DELETIONS_MAX;

impl Planner<'_> {
    /// Saves what is stored for each item, unless an earlier change has.
    pub(super) fn save_undo(
        &mut self,
        partition: u16,
        complete: LogPosition,
        changes: &[Change],
        stored: &[Option<Bytes>],
    ) -> Result<(), StoreError> {
        let prefix = undo::back_to(partition, complete);
        // They reach the batch only when all reads have succeeded.
        let mut saved = Vec::new();
        for (change, stored) in changes.iter().zip(stored) {
            let key = Bytes::from([&prefix[..], &change.storage_key].concat());
            if self.get(Space::Meta, &key)?.is_none() {
                saved.push((key, stored.clone().unwrap_or_default()));
            }
        }
        for (key, record) in saved {
            self.overlay.set(Space::Meta, key, Some(record));
        }
        Ok(())
    }

    /// Restores some items from their undo records, and deletes these.
    pub(super) fn revert_step(
        &mut self,
        partition: u16,
        complete: LogPosition,
        quarantine_below: Option<Ballot>,
    ) -> Result<Detail, Failure> {
        let prefix = undo::back_to(partition, complete);
        let step = self.next_sweep_step(Space::Meta, &prefix, DELETIONS_MAX)?;
        let change_back = |(key, saved): &(Bytes, Bytes)| undo::change_back(key.slice(prefix.len()..), saved.clone());
        let changes: Vec<Change> = step.records.iter().map(change_back).collect();
        let stored = self.stored_for(&changes)?;
        self.replace_all(partition, &changes, stored, quarantine_below);
        Ok(Detail::Reverted { records: changes.len(), left: self.delete_undo(&prefix, step) })
    }

    /// Deletes some undo records. Returns whether the partition has more.
    pub(super) fn discard_undo_step(&mut self, partition: u16) -> Result<bool, Failure> {
        let prefix = undo::all_of(partition);
        let step = self.next_sweep_step(Space::Meta, &prefix, DISCARDS_MAX)?;
        Ok(self.delete_undo(&prefix, step))
    }

    /// Returns whether there are more with this prefix.
    fn delete_undo(&mut self, prefix: &[u8], step: SweepStep) -> bool {
        for (key, _) in step.records {
            self.overlay.set(Space::Meta, key, None);
        }
        let left = step.resume_after.is_some();
        self.sweeps.advance(prefix, step.resume_after);
        left
    }
}
