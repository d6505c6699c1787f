//! Gives back the space of dead large values, by moving the live ones out of their blob files.
//!
//! fjall would do that in its own merges, for half of all stale files at once, however little room the disk has. So it
//! is switched off ([`super::stored_settings`]). Here the files with the most dead values go first, as many at a time
//! as there is room for. A merge of their keys writes the live values again ([`super::checkpoint`]), and the next merge
//! drops the files.

use std::{collections::BTreeSet, rc::Rc};

use fjall::{AbstractTree, Keyspace};
use lsm_tree::{ValueType, blob_tree::FragmentationMap};

use super::{
    EngineError,
    checkpoint::MovedKeys,
    compaction::{LAST_LEVEL, Run},
    database::engine_error,
    room::level_sizes,
};

/// The live values that one merge moves. It has the hashes of their keys in memory.
const MOVED_BYTES_MAX: u64 = 1 << 30;

struct StaleFile {
    id: u64,
    live_bytes: u64,
    dead_share: f64,
}

/// The files in which at least this share of the bytes is dead, sorted by that share. A value counts as dead only after
/// a merge has dropped its key.
fn stale_files(keyspace: &Keyspace, share_min: f64) -> Vec<StaleFile> {
    let version = keyspace.tree.current_version();
    let stale = version.gc_stats().iter().filter_map(|(id, dead)| {
        // The sum of a map is the only way to read an entry.
        let mut alone = FragmentationMap::default();
        alone.insert(*id, *dead);
        let dead = alone.stale_bytes();
        let bytes = version.blob_files.get(*id)?.path().metadata().ok()?.len();
        Some(StaleFile { id: *id, live_bytes: bytes.saturating_sub(dead), dead_share: dead as f64 / bytes as f64 })
    });
    let mut stale: Vec<_> = stale.filter(|file| file.dead_share >= share_min).collect();
    stale.sort_by(|one, other| one.dead_share.total_cmp(&other.dead_share));
    stale
}

/// The keys of a level whose values are in these files. `None` if it has none.
fn keys_in(keyspace: &Keyspace, level: u8, files: &BTreeSet<u64>) -> lsm_tree::Result<Option<MovedKeys>> {
    let version = keyspace.tree.current_version();
    let mut keys = None::<MovedKeys>;
    for table in version.level(level.into()).into_iter().flat_map(|level| level.iter()).flat_map(|run| run.iter()) {
        let linked = table.list_blob_file_references()?.unwrap_or_default();
        if !linked.iter().any(|file| files.contains(&file.blob_file_id)) {
            continue;
        }
        for entry in table.scan()? {
            let entry = entry?;
            if entry.key.value_type == ValueType::Indirection && files.contains(&file_of(&entry.value)) {
                keys.get_or_insert_default().add(&entry.key.user_key);
            }
        }
    }
    Ok(keys)
}

/// The file that a pointer to a large value names. It is the second of its numbers, which have 7 bits in each byte. In
/// lsm-tree: `vlog/handle.rs`.
fn file_of(pointer: &[u8]) -> u64 {
    let number = pointer.split_inclusive(|byte| byte & 0x80 == 0).nth(1).unwrap_or_default();
    number.iter().rev().fold(0, |id, byte| id << 7 | u64::from(byte & 0x7f))
}

impl Run {
    /// Rewrites the stale blob files. Returns the room for the next one, if it has none.
    pub(super) fn rewrite_blob_files(self: &Rc<Run>, keyspace: &Keyspace) -> Result<Option<u64>, EngineError> {
        if keyspace.fragmented_blob_bytes() == 0 {
            return Ok(None);
        }
        self.drop_dead_files(keyspace)?;
        let mut stale = stale_files(keyspace, self.allowance.dead_share);
        while let Some(first) = stale.pop() {
            let mut bytes = level_sizes(&keyspace.tree).iter().sum::<u64>() + first.live_bytes;
            if !self.has_room(bytes)? {
                return Ok(Some(bytes));
            }
            let most = self.allowance.ample().min(bytes + MOVED_BYTES_MAX);
            let mut files = BTreeSet::from([first.id]);
            while let Some(next) = stale.pop_if(|next| bytes + next.live_bytes <= most) {
                bytes += next.live_bytes;
                files.insert(next.id);
            }
            // The files of level 0 have not been in a merge, so none of their values is known to be dead.
            for level in 1..=LAST_LEVEL {
                if let Some(keys) = keys_in(keyspace, level, &files).map_err(|error| engine_error(error.into()))? {
                    self.merge_level_in_place(keyspace, level, &keys)?;
                }
            }
            self.drop_dead_files(keyspace)?;
        }
        Ok(None)
    }

    /// Any merge drops the files that were dead before it. Level 1 is empty or small.
    fn drop_dead_files(self: &Rc<Run>, keyspace: &Keyspace) -> Result<(), EngineError> {
        self.merge_level_in_place(keyspace, 1, &MovedKeys::default())?;
        self.release(keyspace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pointer_names_its_file_behind_its_offset() {
        assert_eq!(file_of(&[0, 5, 9, 9]), 5);
        assert_eq!(file_of(&[0x80, 0x80, 1, 0xac, 2, 0x81, 1, 9]), 300);
    }
}
