//! The storage engine: an ordered, durable map with atomic batches. `docs/internals/ENGINE.md` describes it.
//!
//! - [`Engine`] is the trait. `dynamo-store` builds records, hints, counters and group commit on top of it.
//! - [`FjallEngine`] stores on disk. No other part of a node knows fjall.
//! - [`MemoryEngine`] is for tests and simulated nodes. One test suite checks that both keep the same promises
//!   (`tests/engine/engine_suite.rs`).
//! - [`RecordCache`] keeps records in memory, in front of either engine.
//! - [`WritePath`] is the log and the write buffers of the engine on disk. It does no I/O of its own.
//!
//! The engine on disk has these parts:
//!
//! | job | modules |
//! | --- | --- |
//! | committing | `write_path`, `log` |
//! | opening | `fjall`, `database`, `presence`, `stored_settings`, `old_journal` |
//! | flushing | `flush`, `large_values`, `workers`, `gradual_sync` |
//! | reading | `files`, `tree_files`, `blob_reader`, `read_effort` |
//! | merging | `compaction`, `checkpoint`, `steps`, `early_steps`, `large_tree`, `blob_files`, `runs` |
//! | free space | `space_needs`, `barrier`, `file_stats`, `disk` |
//!
//! A *tombstone* is the entry that fjall keeps for a deleted key, and a *table* is one of its sorted files.
//!
//! An engine knows no record format, checks no record checksums, and does not decide what happens on a full disk.

#[cfg(test)]
mod assumptions;
mod barrier;
mod blob_files;
mod blob_reader;
mod checkpoint;
mod compaction;
mod database;
mod disk;
mod early_steps;
mod file_stats;
mod files;
mod fjall;
mod flush;
mod gradual_sync;
mod large_tree;
mod large_values;
mod log;
mod memory;
mod old_journal;
mod old_store;
mod presence;
mod read_effort;
mod record_cache;
mod runs;
mod space_needs;
mod steps;
mod stored_settings;
mod tree_files;
mod workers;
mod write_path;

use std::io;

use bytes::Bytes;
pub use compaction::{Compacted, Pace, SpaceBudget};
pub use disk::free_bytes;
pub use file_stats::FileStats;
pub use fjall::{FjallEngine, FjallSettings};
pub use log::{LastRecord, LogFiles, MemoryLog, PendingSync, Recovery, SEGMENTS, Urgency};
pub use memory::MemoryEngine;
pub use old_store::copy_to_old_store;
pub use presence::clear_unfinished;
pub use read_effort::ReadEffort;
pub use record_cache::{RecordCache, RecordCacheStats};
use rustix::io::Errno;
pub use space_needs::SpaceNeeds;
pub use write_path::{Entries, Entry, Flush, Snapshot, SortedFiles, Value, WritePath};

/// The key spaces of a node. A batch is atomic across all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum Space {
    /// The records of the keys for which this node is a replica.
    Data = b'd',
    /// Hints: what this node keeps for other nodes (§4.6).
    Hints = b'h',
    /// The local indexes of tables. Each replica derives them from its items.
    Indexes = b'i',
    /// The store's own book-keeping, and values of the node program.
    Meta = b'm',
    /// Leaves of the hash trees (§4.7).
    Trees = b't',
}

impl Space {
    /// All spaces, in key order.
    pub const ALL: [Space; 5] = [Space::Data, Space::Hints, Space::Indexes, Space::Meta, Space::Trees];
}

/// One change of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The space of the key.
    pub space: Space,
    /// The key that is written or deleted.
    pub key: Bytes,
    /// The new value; `None` removes the key.
    pub value: Option<Bytes>,
}

/// Changes that become visible, and survive a crash, together or not at all.
///
/// A batch changes a key at most once.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    changes: Vec<Change>,
    bytes: usize,
    needs_sync: bool,
}

impl Batch {
    /// An empty batch.
    #[inline]
    pub fn new() -> Batch {
        Batch::default()
    }

    /// A batch of these changes.
    #[inline]
    pub fn of(changes: Vec<Change>) -> Batch {
        let bytes = changes.iter().map(|change| change.key.len() + change.value.as_ref().map_or(0, Bytes::len)).sum();
        Batch { changes, bytes, needs_sync: false }
    }

    /// Says that nothing relies on the batch before the next [`Engine::sync`]. Its commit may then return before the
    /// operating system has it.
    #[inline]
    pub fn set_needs_sync(&mut self) {
        self.needs_sync = true;
    }

    /// Sets `key` to `value`.
    #[inline]
    pub fn put(&mut self, space: Space, key: Bytes, value: Bytes) {
        self.bytes += key.len() + value.len();
        self.changes.push(Change { space, key, value: Some(value) });
    }

    /// Removes `key`, which need not exist.
    #[inline]
    pub fn delete(&mut self, space: Space, key: Bytes) {
        self.bytes += key.len();
        self.changes.push(Change { space, key, value: None });
    }

    /// Number of changes.
    #[inline]
    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// True if there is nothing to commit.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Bytes of keys and values.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The changes in the order they were made.
    #[inline]
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// Returns the changes by value.
    #[inline]
    pub fn into_changes(self) -> Vec<Change> {
        self.changes
    }
}

/// A range of keys to read, in key order.
#[derive(Clone, Debug)]
pub struct Scan<'a> {
    /// The space to read.
    pub space: Space,
    /// Only keys that begin with this.
    pub prefix: &'a [u8],
    /// Only keys greater than this one. Pass the last key of the page before.
    pub after: Option<&'a [u8]>,
    /// Only keys less than this one.
    pub until: Option<&'a [u8]>,
    /// At most this many entries.
    pub limit: usize,
    /// Stops after the entry that reaches this many bytes of keys and values. A page has at least one entry, if there
    /// is any.
    pub bytes_max: usize,
}

impl<'a> Scan<'a> {
    /// All keys with a prefix, without any limit.
    #[inline]
    pub fn all(space: Space, prefix: &'a [u8]) -> Scan<'a> {
        Scan { space, prefix, after: None, until: None, limit: usize::MAX, bytes_max: usize::MAX }
    }
}

/// A page of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// Keys and values in key order.
    pub entries: Vec<(Bytes, Bytes)>,
    /// True if nothing follows the last entry in the range.
    pub end: bool,
}

impl Page {
    /// The last key, behind which the next page begins. `None` if the range has no more entries.
    #[inline]
    pub fn resume_after(&self) -> Option<&Bytes> {
        if self.end { None } else { self.entries.last().map(|(key, _)| key) }
    }
}

/// Statistics of an engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineStats {
    /// Bytes on disk, the log included. For the memory engine, bytes in memory.
    pub bytes: u64,
    /// Write buffers that wait to be flushed. If there are many, writes slow down.
    pub flushes_waiting: usize,
}

/// Why an engine failed.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// No space is left. The batch may be missing, but committed batches are not affected.
    #[error("no space left on the disk")]
    NoSpace,
    /// The process can't open more files.
    #[error("no file handle is left: raise the process's limit of open files (ulimit -n), or close connections")]
    NoHandle,
    /// The engine refuses writes after an earlier failure. Reads still work. [`Engine::reopen`] may repair it.
    #[error("the engine refuses writes after an earlier disk error")]
    Broken,
    /// The disk failed.
    #[error("disk error: {0}")]
    Io(#[source] io::Error),
    /// The stored files are damaged.
    #[error("stored files are damaged: {0}")]
    Damaged(String),
    /// The log lacks a batch that a later one says was durable. Nothing was changed.
    #[error("the log is damaged at batch {first_lost}, and its batches up to {durable} had been durable")]
    LogDamaged {
        /// The number of the first batch that can't be read.
        first_lost: u64,
        /// The newest batch that is known to have been durable.
        durable: u64,
    },
    /// Another process uses the files.
    #[error("in use by another process")]
    InUse,
    /// A read has used up its [`ReadEffort`], or a compaction was stopped.
    #[error("it was given up")]
    GaveUp,
}

impl From<io::Error> for EngineError {
    fn from(error: io::Error) -> Self {
        if [Errno::MFILE, Errno::NFILE].iter().any(|errno| error.raw_os_error() == Some(errno.raw_os_error())) {
            return EngineError::NoHandle;
        }
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => EngineError::NoSpace,
            _ => EngineError::Io(error),
        }
    }
}

/// Reads from the live state or from a snapshot.
pub trait EngineReader: Send + Sync {
    /// The value of a key. On the live state, a batch may be applied between two calls. A snapshot does not change.
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// A page of a range.
    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError>;

    /// A page of the part of a range that is not below `from`. With `backward`, it has the last entries, last first.
    ///
    /// This default reads the whole range, which suits only an engine in memory.
    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        let mut entries = self.scan(Scan { limit: usize::MAX, bytes_max: usize::MAX, ..scan })?.entries;
        entries.retain(|(key, _)| **key >= *from);
        if backward {
            entries.reverse();
        }
        let mut taken = 0;
        let mut bytes = 0;
        while taken < entries.len().min(scan.limit) && (taken == 0 || bytes < scan.bytes_max) {
            bytes += entries[taken].0.len() + entries[taken].1.len();
            taken += 1;
        }
        let end = entries.split_off(taken).is_empty();
        Ok(Page { entries, end })
    }
}

/// The steps of a commit that no other commit overlaps. They run in the order in which the batches enter the log. So
/// they can keep book-keeping that all committing threads share. They must be quick, and must not call the engine.
pub trait InOrder {
    /// Adds the last changes to the batch.
    fn complete(&mut self, _batch: &mut Batch) {}

    /// The commit will succeed. A read that begins now sees the batch, unless the record cache answers it.
    fn on_logged(&mut self) {}
}

impl InOrder for () {}

/// An ordered map that survives crashes.
///
/// Any number of threads may commit, sync and read. Two that commit at once must change different keys, except in
/// [`InOrder::complete`].
pub trait Engine: EngineReader + 'static {
    /// Applies a batch atomically. When this returns, the operating system has the batch: the end of this process
    /// loses nothing, but a power failure may. See [`Batch::set_needs_sync`] for the exception. After an error, the
    /// batch is found completely or not at all after [`Engine::reopen`].
    fn commit(&self, batch: Batch) -> Result<(), EngineError> {
        self.commit_in_order(batch, &mut ())
    }

    /// As [`Engine::commit`], with steps of the caller. They must change no record.
    fn commit_in_order(&self, batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError>;

    /// Makes every batch durable whose `commit` returned before this call. Commits go on meanwhile.
    fn sync(&self) -> Result<(), EngineError>;

    /// A view that later commits do not change. Keep it only for a short time, because the engine keeps old files for
    /// it. With a partition as the `prefix`, it is cheap, and has only that partition's records and indexes.
    fn snapshot(&self, prefix: &[u8]) -> Result<Box<dyn EngineReader>, EngineError>;

    /// Opens the files again after an error. Reads wait meanwhile. Everything that was synced before the error is
    /// still there.
    fn reopen(&self) -> Result<(), EngineError>;

    /// The value of a key if it is in the record cache. `None` does not mean that the key is missing. The value has
    /// passed the [cache's check](RecordCache::keeping_only).
    fn cached(&self, _space: Space, _key: &[u8]) -> Option<Bytes> {
        None
    }

    /// Brings a record into memory, or the fact that there is none. A later read reports any error.
    fn read_ahead(&self, _key: &[u8]) {}

    /// True if many of the latest reads have waited for the disk. More of them should then run at once.
    fn is_cold(&self) -> bool {
        false
    }

    /// Statistics of the record cache. All are 0 for an engine without one.
    fn cache_stats(&self) -> RecordCacheStats {
        RecordCacheStats::default()
    }

    /// True if the next commit may have to wait until earlier ones are flushed. A caller that has other work should do
    /// it first.
    fn is_behind(&self) -> bool {
        false
    }

    /// Statistics for status pages.
    fn stats(&self) -> EngineStats;

    /// Closes the files. Every later call fails with [`EngineError::Broken`].
    fn close(&self);
}
