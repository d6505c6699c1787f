//! Estimates how much deleted data the engine's files still hold: by how far the store has shrunk from its peak.
//!
//! A queue or a log deletes as much as it writes, and does not count here. Its writes drive the engine's own
//! compactions. The peak is kept in a file while the store is well below it. Losing that file only delays a compaction.

use std::path::{Path, PathBuf};

use dynamo_files::{Readers, write_atomically};

use crate::directory::read_small;

/// The file is kept from this difference on.
const REMEMBERED_BYTES: u64 = 8 << 20;

pub(super) struct Peak {
    path: PathBuf,
    bytes: u64,
    /// What the file says, if there is one.
    stored_bytes: Option<u64>,
}

impl Peak {
    pub(super) fn load(directory: &Path) -> Peak {
        let path = directory.join("PEAK");
        let stored_bytes = read_small(&path).ok().and_then(|text| str::from_utf8(&text).ok()?.trim().parse().ok());
        Peak { path, bytes: stored_bytes.unwrap_or(0), stored_bytes }
    }

    /// Takes the present size of the store, and returns how far that is below the peak.
    pub(super) fn update(&mut self, live_bytes: u64) -> u64 {
        self.bytes = self.bytes.max(live_bytes);
        let below_peak = self.bytes - live_bytes;
        let to_store = (below_peak >= REMEMBERED_BYTES).then_some(self.bytes);
        if to_store != self.stored_bytes {
            let result = match to_store {
                Some(peak) => write_atomically(&self.path, format!("{peak}\n").as_bytes(), Readers::All),
                None => std::fs::remove_file(&self.path),
            };
            // After a failure, the next call tries again.
            if result.is_ok() {
                self.stored_bytes = to_store;
            }
        }
        below_peak
    }

    /// A compaction has removed this much.
    pub(super) fn lower(&mut self, by: u64) {
        self.bytes = self.bytes.saturating_sub(by);
    }
}
