//! The log: the batches that the sorted files do not have yet. A batch is one checksummed [record], and one
//! sync makes all earlier records durable.
//!
//! Records have consecutive numbers. They go into a few files, the *segments*. Each segment has the records of one
//! write buffer, and is used again once the sorted files have that buffer. A sync of a file that has its blocks already
//! writes nothing but the data. So a segment has old records behind its end, which [`recovery`] tells by their numbers.
//!
//! The log reaches the disk only through [`LogFiles`], so tests can cut its power.
//!
//! Its locks are taken in this order: `syncing`, `writer`, `appender`. No commit waits for a sync.

mod disk;
mod memory;
mod record;
mod recovery;
#[cfg(test)]
mod tests;

use std::{
    collections::VecDeque,
    io,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

pub(crate) use disk::{DiskLog, create_unless_whole, has_records};
pub use memory::MemoryLog;
use parking_lot::Mutex;
pub use record::LastRecord;
use record::{Place, Stamp};
pub use recovery::Recovery;
pub(crate) use recovery::Replayed;

use crate::{Batch, EngineError};

/// The files of a log. So at most this many write buffers are in memory.
pub const SEGMENTS: usize = 4;
/// The log writes whole blocks. So the system never has to read one first, and can write past its cache.
const BLOCK_BYTES: usize = 4096;
/// A vector that a large batch has grown gives its memory back down to this.
const KEPT_BYTES: usize = 1 << 20;

/// What a write to the log is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// The operating system only has to take it.
    Cached,
    /// A sync follows at once, so the write may wait for the disk.
    BeforeSync,
}

/// The files of a log, numbered from 0 to [`SEGMENTS`]. After a power cut, each sector of an unsynced write has its
/// old content or its new one.
pub trait LogFiles: Send + Sync {
    /// A random number that is the same for the life of these files.
    fn marker(&self) -> u64;

    /// The whole content of a file.
    fn read(&self, segment: usize) -> io::Result<Vec<u8>>;

    /// Writes whole blocks of 4 KiB.
    fn write(&self, segment: usize, offset: u64, blocks: &[u8], urgency: Urgency) -> io::Result<()>;

    /// Makes the writes to a file durable.
    fn sync(&self, segment: usize) -> io::Result<()>;

    /// Gives a file's space back.
    fn clear(&self, segment: usize) -> io::Result<()>;
}

/// An open log. One thread at a time appends or begins a segment. Any thread may sync.
pub(crate) struct Log<F> {
    files: F,
    appender: Mutex<Appender>,
    writer: Mutex<Writer>,
    /// Held during a sync.
    syncing: Mutex<()>,
    /// The newest record that is durable.
    durable: AtomicU64,
    /// A write or a sync has failed, so the files may have a gap. Nothing may follow it.
    has_failed: AtomicBool,
}

/// The end of the log, as commits see it.
struct Appender {
    /// The place of the next record.
    end: Place,
    last: LastRecord,
    /// The newest records, which the operating system does not have yet.
    unwritten: Vec<u8>,
    /// The earlier segments that are still needed, oldest first.
    sealed: VecDeque<usize>,
}

/// The end of the log, as the operating system sees it.
struct Writer {
    /// The first block that is not full.
    block: Place,
    /// Its content. The next write repeats it.
    partial: Vec<u8>,
    /// For each segment, whether the system has cached a write since the last sync began.
    is_cached: [bool; SEGMENTS],
}

/// A sync whose records the operating system has.
#[must_use]
pub struct PendingSync {
    /// The newest of these records.
    last: u64,
    /// The segments to sync.
    is_due: [bool; SEGMENTS],
}

impl<F: LogFiles> Log<F> {
    pub(crate) fn last(&self) -> LastRecord {
        self.appender.lock().last
    }

    /// The bytes in the newest segment.
    pub(crate) fn segment_bytes(&self) -> u64 {
        self.appender.lock().end.offset
    }

    pub(crate) fn files(&self) -> &F {
        &self.files
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Acquire)
    }

    /// Adds the record of a batch, and returns its number. It stays in memory if the batch needs a sync anyway.
    pub(crate) fn append(&self, batch: &Batch) -> Result<u64, EngineError> {
        if self.has_failed() {
            return Err(EngineError::Broken);
        }
        let mut appender = self.appender.lock();
        let durable = self.durable.load(Ordering::Acquire);
        let stamp = Stamp { marker: self.files.marker(), before: appender.last, durable, place: appender.end };
        let length_before = appender.unwritten.len();
        let last = record::put(&mut appender.unwritten, &stamp, batch);
        appender.end.offset += (appender.unwritten.len() - length_before) as u64;
        appender.last = last;
        drop(appender);

        if !batch.needs_sync {
            self.write()?;
        }
        Ok(last.number)
    }

    /// Gives all records to the operating system.
    pub(crate) fn write(&self) -> Result<(), EngineError> {
        self.write_with(&mut self.writer.lock(), Urgency::Cached)?;
        Ok(())
    }

    /// Returns the number of the newest record that the operating system has then.
    fn write_with(&self, writer: &mut Writer, urgency: Urgency) -> Result<u64, EngineError> {
        if self.has_failed() {
            return Err(EngineError::Broken);
        }
        let mut appender = self.appender.lock();
        let last = appender.last.number;
        if appender.unwritten.is_empty() {
            return Ok(last);
        }
        writer.partial.append(&mut appender.unwritten);
        appender.unwritten.shrink_to(KEPT_BYTES);
        assert_eq!(writer.block.offset + writer.partial.len() as u64, appender.end.offset, "the log has no gap");
        drop(appender);

        let Place { segment, offset } = writer.block;
        // A write past the cache would first have to wait for the cached one before it.
        let urgency = if writer.is_cached[segment] { Urgency::Cached } else { urgency };
        writer.is_cached[segment] = urgency == Urgency::Cached;
        let length = writer.partial.len();
        writer.partial.resize(length.next_multiple_of(BLOCK_BYTES), 0);
        self.note_failure(self.files.write(segment, offset, &writer.partial, urgency))?;

        let full_bytes = length - length % BLOCK_BYTES;
        writer.partial.truncate(length);
        writer.partial.drain(..full_bytes);
        writer.partial.shrink_to(KEPT_BYTES);
        writer.block.offset += full_bytes as u64;
        Ok(last)
    }

    /// Makes all records durable that were appended before the call.
    pub(crate) fn sync(&self) -> Result<(), EngineError> {
        let _syncing = self.syncing.lock();
        self.sync_alone()
    }

    /// The same, unless the record with this number is durable already.
    pub(crate) fn sync_up_to(&self, number: u64) -> Result<(), EngineError> {
        let is_durable = || self.durable.load(Ordering::Acquire) >= number;
        if is_durable() {
            return Ok(());
        }
        let _syncing = self.syncing.lock();
        if is_durable() { Ok(()) } else { self.sync_alone() }
    }

    fn sync_alone(&self) -> Result<(), EngineError> {
        self.end_sync(self.begin_sync()?)
    }

    /// The first half of a sync. No other sync may begin before its end.
    pub(crate) fn begin_sync(&self) -> Result<PendingSync, EngineError> {
        let mut writer = self.writer.lock();
        let last = self.write_with(&mut writer, Urgency::BeforeSync)?;
        let mut is_due = std::mem::take(&mut writer.is_cached);
        is_due[writer.block.segment] = true;
        Ok(PendingSync { last, is_due })
    }

    pub(crate) fn end_sync(&self, PendingSync { last, is_due }: PendingSync) -> Result<(), EngineError> {
        for segment in (0..SEGMENTS).filter(|segment| is_due[*segment]) {
            self.note_failure(self.files.sync(segment))?;
        }
        self.durable.store(last, Ordering::Release);
        Ok(())
    }

    /// Lets the next record begin a free segment. Returns false if there is none.
    pub(crate) fn begin_segment(&self) -> Result<bool, EngineError> {
        let Some(segment) = self.appender.lock().free_segments().next() else { return Ok(false) };
        let mut writer = self.writer.lock();
        self.write_with(&mut writer, Urgency::Cached)?;

        let mut appender = self.appender.lock();
        let start = Place { segment, offset: 0 };
        let ended = std::mem::replace(&mut appender.end, start);
        appender.sealed.push_back(ended.segment);
        writer.block = start;
        writer.partial.clear();
        Ok(true)
    }

    /// Frees the oldest segment. The sorted files must have its records durably.
    pub(crate) fn free_oldest_segment(&self) {
        self.appender.lock().sealed.pop_front().expect("each frozen buffer has a segment");
    }

    /// Gives back the space of the free segments. No segment may begin meanwhile.
    pub(crate) fn clear_free_segments(&self) -> Result<(), EngineError> {
        let appender = self.appender.lock();
        let mut free = Vec::from_iter(appender.free_segments());
        if appender.end.offset == 0 {
            free.push(appender.end.segment);
        }
        drop(appender);
        Ok(free.into_iter().try_for_each(|segment| self.files.clear(segment))?)
    }

    fn note_failure(&self, result: io::Result<()>) -> Result<(), EngineError> {
        result.map_err(|error| {
            self.has_failed.store(true, Ordering::Release);
            error.into()
        })
    }
}

impl Appender {
    /// Lowest first. So a log whose buffers are flushed in time uses only two files.
    fn free_segments(&self) -> impl Iterator<Item = usize> {
        (0..SEGMENTS).filter(|segment| *segment != self.end.segment && !self.sealed.contains(segment))
    }
}
