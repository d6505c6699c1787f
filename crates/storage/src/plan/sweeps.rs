//! Remembers how far the deletion of a whole range has come: a table's purge, a surrendered partition, or undo
//! records.
//!
//! The engine keeps a marker for each deleted key, and a scan has to pass over them. If each step of a deletion began
//! at the range's start, the deletion would take quadratic time. Nothing here is stored: after a restart, the first
//! step passes over the markers once.

use bytes::Bytes;

/// A node deletes few ranges at a time. The oldest one is forgotten, because its deletion may have been abandoned.
const SWEEPS_MAX: usize = 8;

/// The deletions that are under way.
#[derive(Default)]
pub struct Sweeps(Vec<Sweep>);

struct Sweep {
    prefix: Bytes,
    /// No record with the prefix is left up to this key.
    reached: Bytes,
}

impl Sweeps {
    /// The key behind which the records with this prefix begin, if it is known.
    pub(super) fn reached(&self, prefix: &[u8]) -> Option<&[u8]> {
        self.0.iter().find(|sweep| sweep.prefix == prefix).map(|sweep| &sweep.reached[..])
    }

    /// The records with this prefix are deleted up to a key. `None` ends the deletion.
    pub(super) fn advance(&mut self, prefix: &[u8], reached: Option<Bytes>) {
        self.0.retain(|sweep| sweep.prefix != prefix);
        self.0.extend(reached.map(|reached| Sweep { prefix: Bytes::copy_from_slice(prefix), reached }));
        if self.0.len() > SWEEPS_MAX {
            self.0.remove(0);
        }
    }

    /// A record is stored. A deletion that has passed its key begins again.
    pub(super) fn on_stored(&mut self, slot: &Bytes) {
        self.0.retain(|sweep| !slot.starts_with(&sweep.prefix) || *slot > sweep.reached);
    }
}
