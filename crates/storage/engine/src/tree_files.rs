//! The files of one tree at one moment, and reads of them that take none of lsm-tree's locks.
//!
//! lsm-tree holds the lock on a tree's list of files while it stores a new list, which takes five syncs. Its own reads
//! wait for that lock. So readers get a copy of the list, and go to the files themselves. A file that a merge has
//! replaced stays on disk until no copy has it.

use std::ops::{
    Bound::{Excluded, Included, Unbounded},
    Range,
};

use bytes::Bytes;
use fjall::{AbstractTree, Keyspace};
use lsm_tree::{
    InternalValue, SeqNo, Table, UserKey, merge::Merger, mvcc_stream::MvccStream,
    table::filter::standard_bloom::Builder,
};

use super::{EngineError, blob_reader::BlobReader};

/// Files whose keys do not overlap, in the order of their keys.
type Run = Vec<Table>;

pub(super) struct TreeFiles {
    /// lsm-tree's number of this list.
    pub version: u64,
    /// The runs of each level, newest first.
    levels: Vec<Vec<Run>>,
    pub blobs: BlobReader,
}

impl TreeFiles {
    /// This waits for the tree's lock.
    pub(super) fn of(keyspace: &Keyspace) -> TreeFiles {
        let version = keyspace.tree.current_version();
        let levels = version.iter_levels().map(|level| level.iter().map(|run| run.to_vec()).collect()).collect();
        let blobs = BlobReader {
            tree: keyspace.tree.id(),
            files: version.blob_files.iter().map(|file| (file.id(), file.clone())).collect(),
            handles: keyspace.tree.tree_config().descriptor_table.clone(),
            bytes: version.blob_files.on_disk_size(),
            dead_bytes: version.gc_stats().stale_bytes(),
        };
        TreeFiles { version: version.id(), levels, blobs }
    }

    fn runs(&self) -> impl Iterator<Item = &Run> {
        self.levels.iter().flatten()
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.runs().flatten()
    }

    pub(super) fn tables_in(&self, level: usize) -> impl Iterator<Item = &Table> {
        self.levels[level].iter().flatten()
    }

    pub(super) fn level_0_runs(&self) -> usize {
        self.levels[0].len()
    }

    /// The bytes of each level, from level 0 on.
    pub(super) fn level_sizes(&self) -> Vec<u64> {
        (0..self.levels.len()).map(|level| self.tables_in(level).map(|table| table.metadata.file_size).sum()).collect()
    }

    /// The newest entry of a key, unless that is a tombstone.
    pub(super) fn entry(&self, key: &[u8]) -> Result<Option<InternalValue>, EngineError> {
        let hash = Builder::get_hash(key);
        for run in self.runs() {
            let table = run.get(run.partition_point(|table| **table.metadata.key_range.max() < *key));
            if let Some(table) = table.filter(|table| **table.metadata.key_range.min() <= *key)
                && let Some(entry) = table.get(key, SeqNo::MAX, hash)?
            {
                return Ok(Some(entry).filter(|entry| !entry.is_tombstone()));
            }
        }
        Ok(None)
    }

    /// The value of a key, from its blob file if it is in one.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.entry(key)?.map(|entry| self.blobs.value_of(entry)).transpose()
    }

    /// A number that is stored under a key that belongs to no space. 0 if there is none.
    pub(super) fn number(&self, key: &[u8]) -> Result<u64, EngineError> {
        Ok(self.get(key)?.and_then(|stored| stored.first_chunk().copied()).map_or(0, u64::from_le_bytes))
    }

    /// The newest entry of each key in a range, tombstones too. The range must not be empty.
    pub(super) fn range(
        &self,
        keys: &Range<Bytes>,
        backward: bool,
    ) -> impl Iterator<Item = lsm_tree::Result<InternalValue>> {
        // The files get only the bound at which the read begins. They would search for the other one at once.
        let bounds = match backward {
            true => (Unbounded, Excluded(UserKey::from(keys.end.clone()))),
            false => (Included(UserKey::from(keys.start.clone())), Unbounded),
        };
        let mut runs = Vec::new();
        for run in self.runs() {
            let run = &run[run.partition_point(|table| *table.metadata.key_range.max() < keys.start)..];
            let run = &run[..run.partition_point(|table| *table.metadata.key_range.min() < keys.end)];
            if !run.is_empty() {
                let bounds = bounds.clone();
                runs.push(Box::new(run.iter().flat_map(move |table| table.range(bounds.clone()))));
            }
        }
        let mut entries = MvccStream::new(Merger::new(runs));
        let is_within = |key: &[u8]| (&keys.start[..]..&keys.end[..]).contains(&key);
        std::iter::from_fn(move || if backward { entries.next_back() } else { entries.next() })
            .take_while(move |entry| entry.as_ref().map_or(true, |entry| is_within(&entry.key.user_key)))
    }
}
