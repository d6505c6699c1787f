//! Opens a log: finds its end, and tells a torn end from damage.
//!
//! It searches all segments for records that the sorted files do not have, wherever they lie. The log is those that
//! follow each other without a gap, by their numbers and their links. Any others are *strays*:
//!
//! - A power cut leaves strays, because the disk stores unsynced writes in any order. No sync had covered the missing
//!   record then, so no stray says that it was durable. The strays are erased, or else they could later join the log.
//! - If a stray says that the missing record was durable, the log is damaged.
//!
//! Nothing in the log vouches for the records of the last sync. The store's high-water file does that.

use std::{collections::VecDeque, sync::atomic::AtomicU64};

use memchr::memmem;
use parking_lot::Mutex;
use tracing::warn;

use super::{
    Appender, BLOCK_BYTES, Log, LogFiles, SEGMENTS, Urgency, Writer,
    record::{self, HEADER_BYTES, Header, LastRecord, Place},
};
use crate::{Batch, EngineError};

/// What the owner of a log knows when it opens it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recovery {
    /// The sorted files have all records up to this one.
    pub flushed: LastRecord,
    /// The records up to this number must be there, even if a loss is accepted.
    pub required: u64,
    /// The owner has noted durably that writes are lost. A damaged log is then cut, and not refused.
    pub accepts_loss: bool,
    /// A sync has failed. The system may then have pages that it will never write, so the log is written again.
    pub rewrites: bool,
}

/// What an opening hands to the write buffers, in the order of the log.
pub(crate) enum Replayed {
    /// A batch, with the number of its record.
    Batch(u64, Batch),
    /// The batches behind this record are in another segment.
    SegmentEnd(LastRecord),
}

/// A record with a valid header.
#[derive(Clone, Copy)]
struct Found {
    header: Header,
    place: Place,
    is_whole: bool,
}

impl Found {
    fn end(&self) -> usize {
        self.place.offset as usize + self.header.record_bytes()
    }
}

impl<F: LogFiles> Log<F> {
    /// Opens a log, and gives its batches to `replay`. They are durable when this returns.
    ///
    /// # Errors
    /// [`EngineError::LogDamaged`] if durable records are missing. No file was changed then.
    pub(crate) fn open(files: F, recovery: Recovery, mut replay: impl FnMut(Replayed)) -> Result<Log<F>, EngineError> {
        let mut found = Vec::new();
        for segment in 0..SEGMENTS {
            find_records(&files.read(segment)?, files.marker(), segment, recovery.flushed.number, &mut found);
        }
        found.sort_by_key(|record| record.header.number);
        let mut last = recovery.flushed;
        let (records, strays): (Vec<_>, Vec<_>) = found.into_iter().partition(|record| {
            let is_next = record.is_whole && record.header.follows(last);
            if is_next {
                last = record.header.as_last();
            }
            is_next
        });
        check_end(last.number, &strays, recovery)?;
        erase(&files, &strays)?;

        let mut replayed = recovery.flushed;
        let mut sealed = VecDeque::new();
        let mut end = Place { segment: 0, offset: 0 };
        let mut partial = Vec::new();
        for records in records.chunk_by(|one, next| one.place.segment == next.place.segment) {
            if end.offset > 0 {
                sealed.push_back(end.segment);
                replay(Replayed::SegmentEnd(replayed));
            }
            let mut bytes = files.read(records[0].place.segment)?;
            for record in records {
                replay(Replayed::Batch(record.header.number, read_batch(&bytes, record)?));
                replayed = record.header.as_last();
            }

            let length = records[records.len() - 1].end();
            end = Place { segment: records[0].place.segment, offset: length as u64 };
            partial = bytes[length - length % BLOCK_BYTES..length].to_vec();
            if recovery.rewrites {
                bytes.truncate(length);
                bytes.resize(length.next_multiple_of(BLOCK_BYTES), 0);
                files.write(end.segment, 0, &bytes, Urgency::BeforeSync)?;
            }
            // After the end of a process, only the operating system may have the records.
            files.sync(end.segment)?;
        }

        let block = Place { offset: end.offset - partial.len() as u64, ..end };
        Ok(Log {
            files,
            appender: Mutex::new(Appender { end, last, unwritten: Vec::new(), sealed }),
            writer: Mutex::new(Writer { block, partial, is_cached: [false; SEGMENTS] }),
            syncing: Mutex::default(),
            durable: AtomicU64::new(last.number),
            has_failed: false.into(),
        })
    }
}

/// Adds the records of a segment that are newer than `flushed`.
fn find_records(bytes: &[u8], marker: u64, segment: usize, flushed: u64, found: &mut Vec<Found>) {
    let marker = marker.to_le_bytes();
    let finder = memmem::Finder::new(&marker);
    let mut from = 0;
    while let Some(at) = finder.find(&bytes[from..]).map(|at| from + at) {
        from = at + 1;
        let place = Place { segment, offset: at as u64 };
        if let Some(header) = Header::read(&bytes[at..], place).filter(|header| header.number > flushed) {
            found.push(Found { header, place, is_whole: header.body(&bytes[at..]).is_some() });
        }
    }
}

/// Checks that the log may end behind the record `last`.
fn check_end(last: u64, strays: &[Found], recovery: Recovery) -> Result<(), EngineError> {
    let durable = strays.iter().map(|stray| stray.header.durable).max().unwrap_or(0);
    if last < recovery.required {
        let what = format!("the log ends at its record {last}, and the large values have {}", recovery.required);
        return Err(EngineError::Damaged(what));
    }
    if last < durable && !recovery.accepts_loss {
        return Err(EngineError::LogDamaged { first_lost: last + 1, durable });
    }
    if !strays.is_empty() {
        warn!(last, records = strays.len(), "the log is cut behind its last whole record");
    }
    Ok(())
}

/// Overwrites the headers of the strays, durably.
fn erase(files: &impl LogFiles, strays: &[Found]) -> Result<(), EngineError> {
    for segment in 0..SEGMENTS {
        let in_segment = strays.iter().filter(|stray| stray.place.segment == segment);
        let offsets = Vec::from_iter(in_segment.map(|stray| stray.place.offset as usize));
        let (Some(first), Some(last)) = (offsets.iter().min(), offsets.iter().max()) else { continue };
        let blocks = first - first % BLOCK_BYTES..(last + HEADER_BYTES).next_multiple_of(BLOCK_BYTES);

        let mut bytes = files.read(segment)?;
        bytes.resize(blocks.end, 0);
        for offset in &offsets {
            bytes[*offset..offset + HEADER_BYTES].fill(0);
        }
        files.write(segment, blocks.start as u64, &bytes[blocks], Urgency::BeforeSync)?;
        files.sync(segment)?;
    }
    Ok(())
}

/// Reads a record that the search has found whole. Only a failing disk gives other bytes the second time.
fn read_batch(segment: &[u8], record: &Found) -> Result<Batch, EngineError> {
    let body = segment.get(record.place.offset as usize..).and_then(|bytes| record.header.body(bytes));
    let batch = body.and_then(|body| record::batch_in(body).ok());
    batch.ok_or_else(|| EngineError::Damaged(format!("record {} of the log can't be read", record.header.number)))
}
