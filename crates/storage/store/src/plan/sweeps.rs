//! Remembers how far each *sweep* has come. A sweep deletes a whole range in steps: a table's purge, a handed-off
//! partition, or undo records.
//!
//! The engine keeps a tombstone for each deleted key, and a scan has to pass over them. If each step of a deletion
//! began at the range's start, the deletion would take quadratic time. Nothing here is stored: after a restart or an
//! election, a read before the first step notes the tombstones as a gap.

use std::{collections::BTreeMap, ops::Bound};

use bytes::Bytes;

/// A node deletes all its ranges in turn. A deletion that has missed this many rounds of all others was abandoned.
const MISSED_ROUNDS_MAX: u64 = 1024;

/// The deletions that are under way.
#[derive(Default)]
pub struct Sweeps {
    /// No prefix begins with another one.
    by_prefix: BTreeMap<Bytes, Sweep>,
    /// The steps of all sweeps so far. It is the clock for [`Sweep::last_step`].
    steps: u64,
}

struct Sweep {
    /// No record with the prefix is left up to this key.
    reached: Bytes,
    last_step: u64,
}

impl Sweeps {
    /// The key behind which the records with this prefix begin, if it is known.
    pub(super) fn reached(&self, prefix: &[u8]) -> Option<&[u8]> {
        self.by_prefix.get(prefix).map(|sweep| &sweep.reached[..])
    }

    /// The records with this prefix are deleted up to a key. `None` ends the deletion.
    pub(super) fn advance(&mut self, prefix: &[u8], reached: Option<Bytes>) {
        self.steps += 1;
        let is_new = self.by_prefix.remove(prefix).is_none();
        let Some(reached) = reached else { return };
        if is_new {
            // A new sweep drops those that were abandoned, and those that overlap it.
            let oldest = self.steps.saturating_sub(MISSED_ROUNDS_MAX * self.by_prefix.len() as u64);
            let overlaps = |other: &[u8]| other.starts_with(prefix) || prefix.starts_with(other);
            self.by_prefix.retain(|other, sweep| sweep.last_step >= oldest && !overlaps(other));
        }
        self.by_prefix.insert(Bytes::copy_from_slice(prefix), Sweep { reached, last_step: self.steps });
    }

    /// A record is stored. A deletion that has passed its key begins again.
    pub(super) fn on_stored(&mut self, storage_key: &[u8]) {
        let before = self.by_prefix.range::<[u8], _>((Bound::Unbounded, Bound::Included(storage_key))).next_back();
        if let Some((prefix, _)) = before.filter(|(_, sweep)| *storage_key <= *sweep.reached) {
            self.by_prefix.remove(&prefix.clone());
        }
    }
}
