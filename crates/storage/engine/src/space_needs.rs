//! The free space that the engine needs for its own work. The store keeps that much free, beside its reserve.
//!
//! A merge writes its new files before the old ones go, and an automatic one begins without a look at the disk. So this
//! module works out the largest one that may come next. In lsm-tree: `compaction/leveled/mod.rs`.
//! A [compaction barrier](super::barrier) can make that merge small.

use std::{fs, path::Path};

use super::{
    database::{LEVEL_0_RUNS_MERGED, OpenDatabase},
    large_values::BLOB_FILE_BYTES,
    tree_files::TreeFiles,
};

/// The size of the sorted files that fjall writes.
pub(super) const TABLE_BYTES: u64 = 64 << 20;
/// The limit of the highest level below level 0. Each further level may have ten times as much.
const TOP_LEVEL_BYTES: u64 = TABLE_BYTES * LEVEL_0_RUNS_MERGED as u64;
/// One merge below level 0 takes at most this many files' worth of the lower level.
pub(super) const WINDOW_TABLES: u64 = 50;
/// A [step](super::steps) rewrites about a 48th of a level. This leaves room for deletions that are spread unevenly.
const STEP_DIVISOR: u64 = 16;

/// The free space that the engine needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpaceNeeds {
    /// To write its buffers into files.
    pub flush_bytes: u64,
    /// For the automatic merges that may come next.
    pub merge_bytes: u64,
    /// Whether these are at most two flushes away.
    pub is_merge_near: bool,
    /// For one step of a compaction.
    pub step_bytes: u64,
}

impl SpaceNeeds {
    pub(super) fn of(open: &OpenDatabase) -> SpaceNeeds {
        let files = open.write_path.files();
        let mut needs = SpaceNeeds {
            flush_bytes: open.write_path.buffered_bytes(),
            step_bytes: step_bytes(&files.records),
            ..SpaceNeeds::default()
        };
        for tree in files.trees() {
            needs.merge_bytes += merge_bytes(&tree.level_sizes());
            needs.is_merge_near |= tree.tables_in(0).count() + 2 >= LEVEL_0_RUNS_MERGED.into();
        }
        if let Some(large) = &files.large {
            // The smallest rewrite of blob files takes one of them, and all keys.
            let blob_file_bytes = large.tree.blobs.bytes.min(BLOB_FILE_BYTES);
            needs.step_bytes = needs.step_bytes.max(large.tree.level_sizes().iter().sum::<u64>() + blob_file_bytes);
        }
        needs
    }
}

/// The room for the merge of level 0, and for the merges of full levels that follow it. They may run at once, and
/// replaced files give their space back only gradually, so they add up.
pub(super) fn merge_bytes(levels: &[u64]) -> u64 {
    let Some(top) = (1..levels.len()).find(|level| levels[*level] > 0) else { return levels[0] };
    if top + 1 == levels.len() && levels[top] > TOP_LEVEL_BYTES {
        // Level 0 gets a new level to merge into.
        return levels[0];
    }

    let mut bytes = levels[0] + levels[top];
    // What the merge before has added to the upper level.
    let mut arriving = levels[0];
    let mut limit = TOP_LEVEL_BYTES;
    for pair in levels[top..].windows(2) {
        let upper = pair[0] + arriving;
        let lower = pair[1];
        arriving = 0;
        if upper > limit {
            // One file of the upper level, the files below it, and one more at each end.
            let window = (lower / (upper / TABLE_BYTES) + 2 * TABLE_BYTES).min(WINDOW_TABLES * TABLE_BYTES).min(lower);
            bytes += TABLE_BYTES + window;
            arriving = TABLE_BYTES;
        }
        limit *= 10;
    }
    bytes
}

/// The room for one step of a compaction: a share of the tree, and three files that it may only partly overlap.
pub(super) fn step_bytes(tree: &TreeFiles) -> u64 {
    let sizes = || tree.tables().map(|table| table.metadata.file_size);
    let tree_bytes: u64 = sizes().sum();
    let largest_file = sizes().max().unwrap_or(0);
    tree_bytes.min(tree_bytes / STEP_DIVISOR + 3 * largest_file)
}

/// The bytes of files that are no part of the data: those that a merge is writing, has replaced, or has left
/// unfinished.
pub(super) fn stray_bytes(open: &OpenDatabase) -> u64 {
    let mut bytes = 0;
    for (keyspace, tree) in open.keyspaces().zip(open.write_path.files().trees()) {
        bytes += bytes_in(&keyspace.path().join("tables"), tree.tables().map(lsm_tree::Table::id).collect());
        bytes += bytes_in(&keyspace.path().join("blobs"), tree.blobs.files.keys().copied().collect());
    }
    bytes
}

/// The bytes of a folder's files, except those with these numbers.
fn bytes_in(folder: &Path, mut except: Vec<u64>) -> u64 {
    except.sort_unstable();
    let number = |file: &fs::DirEntry| file.file_name().to_str()?.parse::<u64>().ok();
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let files = files.filter(|file| number(file).is_some_and(|number| except.binary_search(&number).is_err()));
    files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_merge_takes_level_0_with_the_level_below_and_a_part_of_each_full_one() {
        let mib = |levels: [u64; 7]| merge_bytes(&levels.map(|mib| mib << 20)) >> 20;
        assert_eq!(mib([100, 0, 0, 0, 0, 0, 0]), 100);
        assert_eq!(mib([100, 0, 0, 0, 0, 0, 700]), 800);
        assert_eq!(mib([100, 0, 0, 0, 0, 0, 9_000]), 100, "it gets a new level");
        assert_eq!(mib([100, 0, 0, 0, 0, 600, 6_000]), 700);
        assert_eq!(mib([260, 0, 0, 0, 0, 700, 6_000]), 960 + 64 + 400 + 128);
        assert_eq!(mib([260, 1, 0, 0, 0, 700, 6_000]), 261, "a compaction barrier");
    }
}
