//! The way of a batch: into the [log](crate::log), into a [write buffer](buffer), and later into the sorted files.
//!
//! Commits and reads take no lock that is held over a sync. A reader sees the buffers and one unchanging set of
//! [`SortedFiles`], which the owner replaces after each flush and each merge.
//!
//! This module has no thread, and reaches the disk only through two traits. The owner decides when to freeze a buffer
//! and when to flush. Its flush has three steps: [`WritePath::begin_flush`], writing the files and
//! [`WritePath::replace_files`], and [`WritePath::end_flush`].

mod buffer;
mod commit;
mod gaps;
mod lanes;
mod merge;
mod view;

use std::{
    collections::VecDeque,
    ops::Range,
    sync::{
        Arc, Weak,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
};

use buffer::{Buffers, across, tagged};
use bytes::Bytes;
use gaps::{Gaps, Watch};
use lanes::{LANES, lane_of, lanes_of};
pub use merge::{Entries, Entry, Value};
use parking_lot::{Mutex, RwLock};
use smallvec::SmallVec;
use view::View;

use crate::{
    EngineError, LastRecord, LogFiles, Page, PendingSync, ReadEffort, Recovery, Scan, Space,
    log::{Log, Replayed},
};

/// Overwrites fill the log and not the buffer. A segment ends at this many times the size of a buffer.
const SEGMENT_BUFFERS: u64 = 4;
/// It also ends at this size, unless a buffer is larger. That bounds the start after a kill.
const SEGMENT_BYTES_MAX: u64 = 128 << 20;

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
    memory: Memory<S>,
    /// Held while a batch enters the log, and while a buffer is frozen. So each buffer has the batches of one segment.
    committing: Mutex<()>,
    buffer_bytes: u64,
}

/// What readers see. Its other locks are taken after those of the lanes.
struct Memory<S> {
    lanes: Box<[RwLock<Buffers>]>,
    /// The number of the newest batch. It changes while that batch has locked its lanes.
    last: AtomicU64,
    /// The memory of the active buffer, roughly.
    active_bytes: AtomicI64,
    /// Oldest first. A buffer is here from when all lanes have frozen it, until none has it any more.
    frozen: Mutex<VecDeque<FrozenBuffer>>,
    files: RwLock<Arc<S>>,
    gaps: Mutex<Gaps>,
}

struct FrozenBuffer {
    bytes: u64,
    last: LastRecord,
}

/// The frozen buffers that one flush writes.
pub struct Flush {
    /// Their active buffers are empty.
    lanes: Vec<Buffers>,
    buffers: usize,
    last: Option<LastRecord>,
}

/// The data of some lanes at one commit. It keeps no sorted files alive, but their owner can see that it wants them.
pub struct Snapshot<S> {
    first_lane: usize,
    lanes: SmallVec<Buffers, 1>,
    /// The number of that commit's batch.
    last: u64,
    files: Weak<S>,
    watch: Option<Watch>,
}

impl<S> Memory<S> {
    fn files(&self) -> Arc<S> {
        self.files.read().clone()
    }

    /// No batch may enter the log meanwhile. It waits for those that are still filling their lanes.
    fn freeze(&self, last: LastRecord) {
        for lane in &self.lanes {
            lane.write().freeze();
        }
        let bytes = self.active_bytes.swap(0, Ordering::Relaxed) as u64;
        self.frozen.lock().push_back(FrozenBuffer { bytes, last });
    }

    fn snapshot(&self, lanes: Range<usize>) -> (Snapshot<S>, Arc<S>) {
        let first_lane = lanes.start;
        let locked: SmallVec<_, 1> = self.lanes[lanes].iter().map(RwLock::read).collect();
        // The watch begins while no commit is filling these lanes.
        let is_long = ReadEffort::of_this_thread() == Some(ReadEffort::Long);
        let watch = if is_long { Some(self.gaps.lock().watch()) } else { None };
        let files = self.files();
        let lanes = locked.iter().map(|lane| Buffers::clone(lane)).collect();
        let last = self.last.load(Ordering::Relaxed);
        (Snapshot { first_lane, lanes, last, files: Arc::downgrade(&files), watch }, files)
    }
}

impl<L: LogFiles, S: SortedFiles> WritePath<L, S> {
    /// Opens the log, and fills the buffers from it.
    ///
    /// # Errors
    /// The log is damaged, or the disk failed.
    pub fn open(log: L, files: Arc<S>, recovery: Recovery, buffer_bytes: u64) -> Result<Self, EngineError> {
        let memory = Memory {
            lanes: (0..LANES).map(|_| RwLock::default()).collect(),
            last: AtomicU64::new(recovery.flushed.number),
            active_bytes: AtomicI64::new(0),
            frozen: Mutex::default(),
            files: RwLock::new(files),
            gaps: Mutex::default(),
        };
        let log = Log::open(log, recovery, |replayed| match replayed {
            Replayed::Batch(number, batch) => memory.replay(number, batch),
            Replayed::SegmentEnd(last) => memory.freeze(last),
        })?;
        Ok(WritePath { log, memory, committing: Mutex::default(), buffer_bytes })
    }

    /// See [`Engine::sync`](crate::Engine::sync).
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn sync(&self) -> Result<(), EngineError> {
        self.log.sync()
    }

    /// The first half of [`WritePath::sync`], for a simulator that lets time pass in between. Commits may follow, but
    /// no other sync and no flush.
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn begin_sync(&self) -> Result<PendingSync, EngineError> {
        self.log.begin_sync()
    }

    /// The second half.
    ///
    /// # Errors
    /// The log has failed.
    pub fn end_sync(&self, pending: PendingSync) -> Result<(), EngineError> {
        self.log.end_sync(pending)
    }

    /// The number of the newest batch.
    pub fn last(&self) -> u64 {
        self.log.last().number
    }

    /// Whether the active buffer should be frozen.
    pub fn is_full(&self) -> bool {
        let segment_bytes = (SEGMENT_BUFFERS * self.buffer_bytes).min(SEGMENT_BYTES_MAX).max(self.buffer_bytes);
        self.active_bytes() >= self.buffer_bytes || self.log.segment_bytes() >= segment_bytes
    }

    fn active_bytes(&self) -> u64 {
        self.memory.active_bytes.load(Ordering::Relaxed) as u64
    }

    /// Freezes the active buffer, if it has any batch. Returns false if the log has no free segment for the next one.
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn freeze(&self) -> Result<bool, EngineError> {
        self.freeze_if(|| self.log.segment_bytes() > 0)
    }

    /// The same, if it is full. Of several threads that find it so, only one freezes it.
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn freeze_if_full(&self) -> Result<bool, EngineError> {
        self.freeze_if(|| self.is_full())
    }

    fn freeze_if(&self, is_due: impl FnOnce() -> bool) -> Result<bool, EngineError> {
        let _committing = self.committing.lock();
        if !is_due() {
            return Ok(true);
        }
        let has_begun = self.log.begin_segment()?;
        if has_begun {
            self.memory.freeze(self.log.last());
        }
        Ok(has_begun)
    }

    /// The number of frozen buffers.
    pub fn frozen(&self) -> usize {
        self.memory.frozen.lock().len()
    }

    /// The memory of all buffers, roughly. A flush of them writes less.
    pub fn buffered_bytes(&self) -> u64 {
        self.active_bytes() + self.memory.frozen.lock().iter().map(|buffer| buffer.bytes).sum::<u64>()
    }

    /// Returns the frozen buffers, once the log has them durably. So the sorted files never get a batch that a power
    /// cut takes from the log. Only one flush may be under way.
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn begin_flush(&self) -> Result<Flush, EngineError> {
        let frozen = self.memory.frozen.lock();
        let buffers = frozen.len();
        let last = frozen.back().map(|buffer| buffer.last);
        drop(frozen);
        self.log.sync_up_to(last.unwrap_or_default().number)?;

        let frozen_of = |lane: &RwLock<Buffers>| Buffers {
            frozen: lane.read().frozen[..buffers].iter().cloned().collect(),
            ..Buffers::default()
        };
        Ok(Flush { lanes: self.memory.lanes.iter().map(frozen_of).collect(), buffers, last })
    }

    /// Drops the buffers of a flush, and frees their segments. The present sorted files must have them durably.
    pub fn end_flush(&self, flush: Flush) {
        for lane in &self.memory.lanes {
            // The flush still has the maps, so their memory is not freed under the lock.
            lane.write().frozen.drain(..flush.buffers);
        }
        for _ in 0..flush.buffers {
            self.memory.frozen.lock().pop_front();
            self.log.free_oldest_segment();
        }
    }

    /// The present sorted files.
    pub fn files(&self) -> Arc<S> {
        self.memory.files()
    }

    /// Shows readers other sorted files, and returns the former ones. They may differ only in keys of frozen buffers.
    pub fn replace_files(&self, files: Arc<S>) -> Arc<S> {
        std::mem::replace(&mut self.memory.files.write(), files)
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
        let lane = &self.memory.lanes[lane_of(space, key)];
        let key = tagged(space, key);
        let buffered = lane.read().get(&key).cloned();
        // The files are taken second, because they get a buffer before the lanes drop it.
        buffered.map_or_else(|| self.files().get(&key), Ok)
    }

    /// See [`EngineReader::range`](crate::EngineReader::range).
    ///
    /// # Errors
    /// The sorted files can't be read, or the read has used up its [`ReadEffort`].
    pub fn range(&self, scan: &Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        let (snapshot, _files) = self.memory.snapshot(lanes_of(scan.space, scan.prefix));
        self.range_in(&snapshot, scan, from, backward)
    }

    /// See [`Engine::snapshot`](crate::Engine::snapshot).
    pub fn snapshot(&self, prefix: &[u8]) -> Snapshot<S> {
        self.memory.snapshot(if prefix.is_empty() { 0..LANES } else { lanes_of(Space::Data, prefix) }).0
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
        let lanes = snapshot.lanes(lanes_of(scan.space, scan.prefix));
        let gaps = &self.memory.gaps;
        let view = View { lanes, last: snapshot.last, files: &*files, gaps, watch: snapshot.watch.as_ref() };
        view.range(scan, from, backward)
    }
}

impl<S: SortedFiles> Snapshot<S> {
    fn lanes(&self, lanes: Range<usize>) -> &[Buffers] {
        let from = lanes.start.checked_sub(self.first_lane);
        from.and_then(|from| self.lanes.get(from..from + lanes.len())).expect("a snapshot is read within its prefix")
    }

    /// The value of a key.
    ///
    /// # Errors
    /// The sorted files can't be read, or are gone.
    pub fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let files = self.files.upgrade().ok_or(EngineError::Broken)?;
        let lane = lane_of(space, key);
        let key = tagged(space, key);
        self.lanes(lane..lane + 1)[0].get(&key).map_or_else(|| files.get(&key), |value| Ok(value.clone()))
    }
}

impl Flush {
    /// The record of its newest batch. `None` if no buffer was frozen.
    pub fn last(&self) -> Option<LastRecord> {
        self.last
    }

    /// Its keys in their order, each with its newest value. `None` is a tombstone.
    pub fn changes(&self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        static ALL_KEYS: Range<Bytes> = Bytes::new()..Bytes::from_static(&[u8::MAX]);
        across(&self.lanes, &ALL_KEYS, false).map(|Entry { key, value }| match value {
            Value::Present(value) => (key, Some(value)),
            Value::Deleted => (key, None),
            Value::Elsewhere => unreachable!("a buffer has its values in memory"),
        })
    }
}
