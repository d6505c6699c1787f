//! Keeps each level below level 0 to one *run*: files whose key ranges do not overlap.
//!
//! lsm-tree's merges rely on that. They look only at a level's first run, so with a second one a new value could sink
//! below an old one, and a deleted key could come back. lsm-tree checks it only with assertions that have to be off.
//! A second run can arise if a file moves into a gap that a running merge then covers.
//!
//! So we check before each of our own merges, and at each tick of the draining threads. A level with several runs is
//! merged with itself, which orders the values by their sequence numbers.

use std::{
    rc::Rc,
    sync::{Arc, atomic::Ordering},
};

use fjall::{AbstractTree, Keyspace};
use lsm_tree::compaction::PullDown;
use tracing::warn;

use super::{
    EngineError,
    checkpoint::RelocatedKeys,
    compaction::{Compaction, LAST_LEVEL, RETRY_INTERVAL},
    file_stats::level_bytes,
};

/// The highest level below level 0 that has several runs.
pub(super) fn overlapping_level(keyspace: &Keyspace) -> Option<u8> {
    let version = keyspace.tree.current_version();
    (1..=LAST_LEVEL).find(|level| version.level((*level).into()).is_some_and(|level| level.run_count() > 1))
}

impl Compaction {
    /// Merges each level that has several runs into one run. Returns whether there was any.
    ///
    /// # Errors
    /// [`EngineError::NoSpace`] if the disk has no room for a copy of the level. No other merge of ours may run then.
    pub(super) fn join_runs(self: &Rc<Compaction>, keyspace: &Keyspace) -> Result<bool, EngineError> {
        let mut has_found = false;
        while let Some(level) = overlapping_level(keyspace) {
            has_found = true;
            if !self.has_room(level_bytes(keyspace, level))? {
                return Err(EngineError::NoSpace);
            }
            if self.merge_unchecked(keyspace, level, Arc::new(PullDown(level, level)), &RelocatedKeys::default())? {
                warn!(level, "files of one level of the engine overlapped, and were merged");
                self.open.merges.joined_levels.fetch_add(1, Ordering::Relaxed);
            } else {
                self.wait(RETRY_INTERVAL)?;
            }
        }
        Ok(has_found)
    }
}
