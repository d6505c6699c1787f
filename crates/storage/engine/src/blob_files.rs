//! Gives back the space of dead large values, by moving the live ones out of their blob files.
//!
//! lsm-tree would do that in any merge, for half of all stale files at once, however little room the disk has. So it
//! is switched off ([`super::stored_settings`]). Here the files with the most dead values go first, as many at a time
//! as there is room for. A merge of their keys writes the live values again ([`super::checkpoint`]), and the next merge
//! drops the files.

use std::{collections::BTreeSet, rc::Rc};

use fjall::{AbstractTree, Keyspace};
use lsm_tree::blob_tree::FragmentationMap;

use super::{
    EngineError,
    blob_reader::Pointer,
    checkpoint::RelocatedKeys,
    compaction::{Compaction, LAST_LEVEL, Shortfall},
    file_stats::{level_sizes, tables_in},
};

/// The live values that one merge moves. It has the hashes of their keys in memory.
const MOVED_BYTES_MAX: u64 = 1 << 30;

struct StaleFile {
    id: u64,
    live_bytes: u64,
    dead_share: f64,
}

/// The files in which at least this share of the bytes is dead, in ascending order of that share. A value counts as
/// dead only after a merge has dropped its key.
fn stale_files(keyspace: &Keyspace, dead_share_min: f64) -> Vec<StaleFile> {
    let version = keyspace.tree.current_version();
    let mut stale = Vec::new();
    for (&id, &garbage) in version.gc_stats().iter() {
        // lsm-tree hides the fields of an entry. The sum of a map is the only way to read one.
        let mut single = FragmentationMap::default();
        single.insert(id, garbage);
        let dead_bytes = single.stale_bytes();

        let Some(metadata) = version.blob_files.get(id).and_then(|file| file.path().metadata().ok()) else { continue };
        let dead_share = dead_bytes as f64 / metadata.len() as f64;
        if dead_share >= dead_share_min {
            stale.push(StaleFile { id, live_bytes: metadata.len().saturating_sub(dead_bytes), dead_share });
        }
    }
    stale.sort_by(|one, other| one.dead_share.total_cmp(&other.dead_share));
    stale
}

/// The keys of a level whose values are in these files. `None` if it has none.
fn keys_in(keyspace: &Keyspace, level: u8, files: &BTreeSet<u64>) -> Result<Option<RelocatedKeys>, EngineError> {
    let mut keys: Option<RelocatedKeys> = None;
    for table in tables_in(keyspace, level) {
        let linked = table.list_blob_file_references()?.unwrap_or_default();
        if !linked.iter().any(|file| files.contains(&file.blob_file_id)) {
            continue;
        }
        for entry in table.scan()? {
            let entry = entry?;
            if Pointer::of(&entry)?.is_some_and(|pointer| files.contains(&pointer.file)) {
                keys.get_or_insert_default().add(&entry.key.user_key);
            }
        }
    }
    Ok(keys)
}

impl Compaction {
    /// Rewrites the stale blob files, as far as there is room.
    pub(super) fn rewrite_blob_files(self: &Rc<Compaction>, keyspace: &Keyspace) -> Result<Shortfall, EngineError> {
        if keyspace.fragmented_blob_bytes() == 0 {
            return Ok(None);
        }
        self.drop_dead_files(keyspace)?;
        let mut stale = stale_files(keyspace, self.allowance.dead_share);
        while let Some(first) = stale.pop() {
            // The merges write all keys again, and the live values of the chosen files.
            let mut bytes = level_sizes(&keyspace.tree).iter().sum::<u64>() + first.live_bytes;
            if !self.has_room_below(bytes)? {
                return Ok(Some(bytes));
            }

            // The keys are rewritten once for all files of a round, so it takes as many as fit.
            let bytes_max = self.allowance.ample().min(bytes + MOVED_BYTES_MAX);
            let mut files = BTreeSet::from([first.id]);
            while let Some(next) = stale.pop_if(|next| bytes + next.live_bytes <= bytes_max) {
                bytes += next.live_bytes;
                files.insert(next.id);
            }

            // The files of level 0 have not been in a merge, so none of their values is known to be dead.
            for level in 1..=LAST_LEVEL {
                if let Some(keys) = keys_in(keyspace, level, &files)? {
                    self.merge_level_in_place(keyspace, level, &keys)?;
                }
            }
            self.drop_dead_files(keyspace)?;
        }
        Ok(None)
    }

    /// Any merge drops the files that were dead before it. Level 1 is empty or small.
    fn drop_dead_files(self: &Rc<Compaction>, keyspace: &Keyspace) -> Result<(), EngineError> {
        self.merge_level_in_place(keyspace, 1, &RelocatedKeys::default())?;
        self.delete_replaced()
    }
}
