//! The sizes of the engine's files: of all of them, and of single levels.

use fjall::{AbstractTree, AnyTree, CompressionType, Keyspace};
use lsm_tree::Table;

use super::{compaction::LAST_LEVEL, database::OpenDatabase};

/// The engine's files, without the journals.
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
    /// A number that changes with each flush.
    pub flushes: u64,
    /// Whether the database was converted to the format with compression and large values.
    pub is_compressed: bool,
}

impl FileStats {
    pub(super) fn of(open: &OpenDatabase) -> FileStats {
        let mut stats = FileStats {
            is_compressed: open.large_values.is_some(),
            by_level: std::array::from_fn(|level| open.records.tree.level_table_count(level).unwrap_or(0)),
            ..FileStats::default()
        };
        for keyspace in open.keyspaces() {
            let version = keyspace.tree.current_version();
            stats.table_bytes += version.iter_levels().map(|level| level.size()).sum::<u64>();
            stats.flushes += keyspace.tree.active_memtable().id();
            stats.blob_bytes += version.blob_files.on_disk_size();
        }
        if let Some(large) = &open.large_values {
            // The estimate is that compression halves a file.
            stats.avoidable_bytes = uncompressed_bytes(&open.records) / 2;
            stats.blob_key_bytes = level_sizes(&large.keyspace.tree).iter().sum();
            stats.dead_blob_bytes = large.keyspace.fragmented_blob_bytes();
        }
        stats
    }
}

fn uncompressed_bytes(keyspace: &Keyspace) -> u64 {
    let version = keyspace.tree.current_version();
    let plain = version.iter_tables().filter(|table| table.metadata.data_block_compression == CompressionType::None);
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
