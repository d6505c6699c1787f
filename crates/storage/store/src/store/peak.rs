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
    in_file: Option<u64>,
}

impl Peak {
    pub(super) fn load(directory: &Path) -> Peak {
        let path = directory.join("PEAK");
        let in_file = read_small(&path).ok().and_then(|text| str::from_utf8(&text).ok()?.trim().parse().ok());
        Peak { path, bytes: in_file.unwrap_or(0), in_file }
    }

    /// How far a store of this size is below the peak.
    pub(super) fn above(&mut self, live: u64) -> u64 {
        self.bytes = self.bytes.max(live);
        let wanted = Some(self.bytes).filter(|peak| peak - live >= REMEMBERED_BYTES);
        let store = || match wanted {
            Some(peak) => write_atomically(&self.path, format!("{peak}\n").as_bytes(), Readers::All),
            None => std::fs::remove_file(&self.path),
        };
        if wanted != self.in_file && store().is_ok() {
            self.in_file = wanted;
        }
        self.bytes - live
    }

    /// A compaction has removed this much.
    pub(super) fn lower(&mut self, by: u64) {
        self.bytes = self.bytes.saturating_sub(by);
    }
}
