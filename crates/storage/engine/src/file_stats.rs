//! The sizes of the engine's files: of all of them, and of single levels.

use std::sync::atomic::Ordering;

use fjall::{AbstractTree, AnyTree, CompressionType, Keyspace};
use lsm_tree::Table;

use super::{compaction::LAST_LEVEL, database::OpenDatabase, tree_files::TreeFiles};

/// The engine's files, without the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileStats {
    /// Bytes of the sorted files. A compaction rewrites all of them.
    pub table_bytes: u64,
    /// Bytes of the files with large values. A compaction rewrites only the files with many dead values.
    pub blob_bytes: u64,
    /// The part of [`FileStats::table_bytes`] that has the keys of the large values.
    pub blob_key_bytes: u64,
    /// The part of [`FileStats::blob_bytes`] that merges have found to be dead.
    pub dead_blob_bytes: u64,
    /// What a compaction would save by compressing files that were written before the conversion, roughly.
    pub avoidable_bytes: u64,
    /// The number of the records' sorted files in each level.
    pub by_level: [usize; LAST_LEVEL as usize + 1],
    /// The flushes since the engine was opened.
    pub flushes: u64,
    /// Whether the database was converted to the format with compression and large values.
    pub is_compressed: bool,
}

impl FileStats {
    pub(super) fn of(open: &OpenDatabase) -> FileStats {
        let files = open.write_path.files();
        let mut stats = FileStats {
            is_compressed: files.large.is_some(),
            by_level: std::array::from_fn(|level| files.records.tables_in(level).count()),
            table_bytes: files.trees().flat_map(TreeFiles::level_sizes).sum(),
            flushes: open.flushes.load(Ordering::Acquire),
            ..FileStats::default()
        };
        if let Some(large) = &files.large {
            // The estimate is that compression halves a file.
            stats.avoidable_bytes = uncompressed_bytes(&files.records) / 2;
            stats.blob_bytes = large.tree.blobs.bytes;
            stats.blob_key_bytes = large.tree.level_sizes().iter().sum();
            stats.dead_blob_bytes = large.tree.blobs.dead_bytes;
        }
        stats
    }
}

fn uncompressed_bytes(tree: &TreeFiles) -> u64 {
    let plain = tree.tables().filter(|table| table.metadata.data_block_compression == CompressionType::None);
    plain.map(|table| table.metadata.file_size).sum()
}

/// The bytes of each level, from level 0 on.
pub(super) fn level_sizes(tree: &AnyTree) -> Vec<u64> {
    tree.current_version().iter_levels().map(|level| level.size()).collect()
}

/// The bytes of one level.
pub(super) fn level_bytes(keyspace: &Keyspace, level: u8) -> u64 {
    level_sizes(&keyspace.tree)[usize::from(level)]
}

/// The sorted files of one level.
pub(super) fn tables_in(keyspace: &Keyspace, level: u8) -> Vec<Table> {
    let version = keyspace.tree.current_version();
    let runs = version.level(level.into()).into_iter().flat_map(|level| level.iter());
    runs.flat_map(|run| run.iter()).cloned().collect()
}
