//! The way of a batch: into the [log](crate::log), into a [write buffer](buffer), and later into the sorted files.
//!
//! Commits and reads take no lock that is held over a sync. A reader sees the buffers and one unchanging set of
//! [`SortedFiles`], which the owner replaces after each flush and each merge.
//!
//! This module has no thread, and reaches the disk only through two traits. The owner decides when to freeze a buffer
//! and when to flush. Its flush has three steps: [`WritePath::begin_flush`], writing the files and
//! [`WritePath::replace_files`], and [`WritePath::end_flush`].

mod buffer;
mod gaps;
mod merge;
mod view;

use std::{
    ops::Range,
    sync::{Arc, Weak},
};

use buffer::{Buffer, Buffers, tagged};
use bytes::Bytes;
use gaps::{Gaps, Watch};
use merge::Merged;
pub use merge::{Entries, Entry, Value};
use parking_lot::{Mutex, RwLock};
use smallvec::SmallVec;
use view::View;

use crate::{
    Batch, EngineError, LogFiles, Page, ReadEffort, Recovery, Scan, Space,
    log::{Log, Replayed},
};

/// Overwrites fill the log and not the buffer. A segment ends at this many times the size of a buffer.
const SEGMENT_BUFFERS: u64 = 4;
/// It also ends at this size, unless a buffer is larger. That bounds the start after a kill.
const SEGMENT_BYTES_MAX: u64 = 128 << 20;
/// With its tag, the longest key that the sorted files take.
const KEY_BYTES_MAX: usize = u16::MAX as usize - 1;

/// The flushed data at one moment. Each key has its space's tag in front.
pub trait SortedFiles: Send + Sync {
    /// The value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// Whether a key has a value.
    fn contains(&self, key: &[u8]) -> Result<bool, EngineError>;

    /// The entries of a range, with the tombstones that a read has to pass.
    fn range<'a>(&'a self, keys: &'a Range<Bytes>, backward: bool) -> Entries<'a>;
}

/// A log, its write buffers, and the sorted files below them.
pub struct WritePath<L, S> {
    log: Log<L>,
    layers: RwLock<Layers<S>>,
    /// Taken after `layers`, if both are held.
    gaps: Mutex<Gaps>,
    /// Held during a commit, and while a buffer is frozen. So each buffer has the batches of one segment.
    committing: Mutex<()>,
    buffer_bytes: u64,
}

/// All data at one commit.
struct Layers<S> {
    buffers: Buffers,
    files: Arc<S>,
}

/// The frozen buffers that one flush writes.
pub struct Flush {
    /// Oldest first.
    buffers: SmallVec<Buffer, 3>,
}

/// All data at one commit. It keeps no sorted files alive, but their owner can see that it wants them.
pub struct Snapshot<S> {
    buffers: Buffers,
    files: Weak<S>,
    watch: Option<Watch>,
}

impl<L: LogFiles, S: SortedFiles> WritePath<L, S> {
    /// Opens the log, and fills the buffers from it.
    ///
    /// # Errors
    /// The log is damaged, or the disk failed.
    pub fn open(log: L, files: Arc<S>, recovery: Recovery, buffer_bytes: u64) -> Result<Self, EngineError> {
        let mut buffers = Buffers::default();
        buffers.active.last = recovery.flushed;
        let layers = RwLock::new(Layers { buffers, files });
        let gaps = Mutex::default();
        let log = Log::open(log, recovery, |replayed| match replayed {
            Replayed::Batch(number, batch) => apply(&layers, &gaps, number, batch),
            Replayed::NextSegment => layers.write().buffers.freeze(),
        })?;
        Ok(WritePath { log, layers, gaps, committing: Mutex::default(), buffer_bytes })
    }

    /// See [`Engine::commit`](crate::Engine::commit). It takes the batch even if the buffer is full.
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn commit(&self, batch: Batch) -> Result<(), EngineError> {
        assert!(batch.changes().iter().all(|change| change.key.len() <= KEY_BYTES_MAX), "a key is too long");
        let _committing = self.committing.lock();
        let number = self.log.append(&batch)?;
        apply(&self.layers, &self.gaps, number, batch);
        Ok(())
    }

    /// See [`Engine::sync`](crate::Engine::sync).
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn sync(&self) -> Result<(), EngineError> {
        self.log.sync()
    }

    /// The number of the newest batch.
    pub fn last(&self) -> u64 {
        self.log.last()
    }

    /// Whether the active buffer should be frozen.
    pub fn is_full(&self) -> bool {
        let segment_bytes = (SEGMENT_BUFFERS * self.buffer_bytes).min(SEGMENT_BYTES_MAX).max(self.buffer_bytes);
        self.layers.read().buffers.active.bytes as u64 >= self.buffer_bytes || self.log.segment_bytes() >= segment_bytes
    }

    /// Freezes the active buffer, if it has any batch. Returns false if the log has no free segment for the next one.
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn freeze(&self) -> Result<bool, EngineError> {
        let _committing = self.committing.lock();
        if self.log.segment_bytes() == 0 {
            return Ok(true);
        }
        let has_begun = self.log.begin_segment()?;
        if has_begun {
            self.layers.write().buffers.freeze();
        }
        Ok(has_begun)
    }

    /// The number of frozen buffers.
    pub fn frozen(&self) -> usize {
        self.layers.read().buffers.frozen.len()
    }

    /// The memory of all buffers, roughly. A flush of them writes less.
    pub fn buffered_bytes(&self) -> u64 {
        self.layers.read().buffers.newest_first().map(|buffer| buffer.bytes as u64).sum()
    }

    /// Returns the frozen buffers, once the log has them durably. So the sorted files never get a batch that a power
    /// cut takes from the log. Only one flush may be under way.
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn begin_flush(&self) -> Result<Flush, EngineError> {
        let flush = Flush { buffers: self.layers.read().buffers.frozen.clone() };
        self.log.sync_up_to(flush.last().unwrap_or(0))?;
        Ok(flush)
    }

    /// Drops the buffers of a flush, and frees their segments. The present sorted files must have them durably.
    pub fn end_flush(&self, flush: Flush) {
        for flushed in &flush.buffers {
            let oldest = self.layers.write().buffers.frozen.remove(0);
            assert_eq!(oldest.last, flushed.last, "buffers are flushed in their order");
            self.log.free_oldest_segment();
        }
    }

    /// The present sorted files.
    pub fn files(&self) -> Arc<S> {
        self.layers.read().files.clone()
    }

    /// Shows readers other sorted files, and returns the former ones. They may differ only in keys of frozen buffers.
    pub fn replace_files(&self, files: Arc<S>) -> Arc<S> {
        std::mem::replace(&mut self.layers.write().files, files)
    }

    /// Gives back the disk space of the segments that have no batch. Commits wait meanwhile.
    pub(crate) fn clear_free_segments(&self) -> Result<(), EngineError> {
        let _committing = self.committing.lock();
        self.log.clear_free_segments()
    }

    pub(crate) fn log(&self) -> &Log<L> {
        &self.log
    }

    /// See [`EngineReader::get`](crate::EngineReader::get).
    ///
    /// # Errors
    /// The sorted files can't be read.
    pub fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let key = tagged(space, key);
        let layers = self.layers.read();
        if let Some(value) = layers.buffers.get(&key) {
            return Ok(value.clone());
        }
        let files = layers.files.clone();
        drop(layers);
        files.get(&key)
    }

    /// See [`EngineReader::range`](crate::EngineReader::range).
    ///
    /// # Errors
    /// The sorted files can't be read, or the read has used up its [`ReadEffort`].
    pub fn range(&self, scan: &Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        let (snapshot, _files) = self.snapshot_with_files();
        self.range_in(&snapshot, scan, from, backward)
    }

    /// The data as it is now.
    pub fn snapshot(&self) -> Snapshot<S> {
        self.snapshot_with_files().0
    }

    fn snapshot_with_files(&self) -> (Snapshot<S>, Arc<S>) {
        let layers = self.layers.read();
        // The watch begins while no commit is being applied.
        let is_long = ReadEffort::of_this_thread() == Some(ReadEffort::Long);
        let watch = if is_long { Some(self.gaps.lock().watch()) } else { None };
        let snapshot = Snapshot { buffers: layers.buffers.clone(), files: Arc::downgrade(&layers.files), watch };
        (snapshot, layers.files.clone())
    }

    /// As [`WritePath::range`], in one of its snapshots.
    ///
    /// # Errors
    /// Also [`EngineError::Broken`] if the snapshot's sorted files are gone.
    pub fn range_in(
        &self,
        snapshot: &Snapshot<S>,
        scan: &Scan<'_>,
        from: &[u8],
        backward: bool,
    ) -> Result<Page, EngineError> {
        let files = snapshot.files.upgrade().ok_or(EngineError::Broken)?;
        let view =
            View { buffers: &snapshot.buffers, files: &*files, gaps: &self.gaps, watch: snapshot.watch.as_ref() };
        view.range(scan, from, backward)
    }
}

impl<S: SortedFiles> Snapshot<S> {
    /// The value of a key.
    ///
    /// # Errors
    /// The sorted files can't be read, or are gone.
    pub fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let files = self.files.upgrade().ok_or(EngineError::Broken)?;
        let key = tagged(space, key);
        self.buffers.get(&key).map_or_else(|| files.get(&key), |value| Ok(value.clone()))
    }
}

impl Flush {
    /// The number of its newest batch. `None` if no buffer was frozen.
    pub fn last(&self) -> Option<u64> {
        self.buffers.last().map(|buffer| buffer.last)
    }

    /// Its keys in their order, each with its newest value. `None` is a tombstone.
    pub fn changes(&self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        static ALL_KEYS: Range<Bytes> = Bytes::new()..Bytes::from_static(&[u8::MAX]);
        let sources = self.buffers.iter().rev().map(|buffer| buffer.range(&ALL_KEYS, false));
        Merged::new(sources, false).map(|entry| match entry {
            Ok(Entry { key, value: Value::Present(value) }) => (key, Some(value)),
            Ok(Entry { key, value: Value::Deleted }) => (key, None),
            _ => unreachable!("a buffer has its values in memory"),
        })
    }
}

/// Puts a batch into the active buffer. Readers see all of it or nothing.
fn apply<S: SortedFiles>(layers: &RwLock<Layers<S>>, gaps: &Mutex<Gaps>, number: u64, batch: Batch) {
    // This may read the disk, so it comes before the lock.
    let deletions = batch.changes().iter().filter(|change| change.value.is_none());
    let needs_tombstone: SmallVec<bool, 32> =
        deletions.map(|change| !is_only_in_active(layers, &tagged(change.space, &change.key))).collect();
    let mut needs_tombstone = needs_tombstone.into_iter();

    let mut layers = layers.write();
    let mut gaps = gaps.lock();
    let active = &mut layers.buffers.active;
    assert_eq!(number, active.last + 1, "the buffers get each batch of the log, in its order");
    active.last = number;
    for change in batch.into_changes() {
        let key = tagged(change.space, &change.key);
        if change.value.is_some() {
            gaps.on_storing(&key);
        } else if needs_tombstone.next() == Some(false) {
            active.forget(&key);
            continue;
        }
        active.set(key, change.value);
    }
}

/// Whether a key was created since the last freeze. If it is deleted now, it never reaches the sorted files. That is
/// the life of most locks, and of the items of a queue.
fn is_only_in_active<S: SortedFiles>(layers: &RwLock<Layers<S>>, key: &[u8]) -> bool {
    let layers = layers.read();
    if layers.buffers.active.get(key).is_none() {
        return false;
    }
    if let Some(older) = layers.buffers.frozen.iter().rev().find_map(|buffer| buffer.get(key)) {
        return older.is_none();
    }
    let files = layers.files.clone();
    drop(layers);
    // If the lookup fails, a needless tombstone does no harm.
    matches!(files.contains(key), Ok(false))
}
