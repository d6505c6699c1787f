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
    plan::Planner,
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
        let mut saved = Vec::new();
        for (change, stored) in changes.iter().zip(stored) {
            let key = Bytes::from([&prefix[..], &change.storage_key].concat());
            if self.raw(Space::Meta, &key)?.is_none() {
                saved.push(((Space::Meta, key), Some(stored.clone().unwrap_or_default())));
            }
        }
        self.overlay.extend(saved);
        Ok(())
    }

    pub(super) fn revert_some(
        &mut self,
        partition: u16,
        complete: LogPosition,
        quarantine_below: Option<Ballot>,
    ) -> Result<Detail, Failure> {
        let prefix = undo::back_to(partition, complete);
        let (found, go_on) = self.some_records(Space::Meta, &prefix, DELETIONS_MAX)?;
        let back = |(key, saved): &(Bytes, Bytes)| undo::change_back(key.slice(prefix.len()..), saved.clone());
        let changes: Vec<Change> = found.iter().map(back).collect();
        let stored = self.stored_for(&changes)?;
        self.replace_all(partition, &changes, stored, quarantine_below);
        Ok(Detail::Reverted { records: changes.len(), left: self.delete_undo(&prefix, found, go_on) })
    }

    /// Returns whether the partition has more.
    pub(super) fn discard_some_undo(&mut self, partition: u16) -> Result<bool, Failure> {
        let prefix = undo::all_of(partition);
        let (found, go_on) = self.some_records(Space::Meta, &prefix, DISCARDS_MAX)?;
        Ok(self.delete_undo(&prefix, found, go_on))
    }

    fn delete_undo(&mut self, prefix: &[u8], found: Vec<(Bytes, Bytes)>, go_on: Option<Bytes>) -> bool {
        self.overlay.extend(found.into_iter().map(|(key, _)| ((Space::Meta, key), None)));
        let left = go_on.is_some();
        self.sweeps.advance(prefix, go_on);
        left
    }
}
