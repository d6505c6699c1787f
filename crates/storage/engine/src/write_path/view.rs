//! Reads a range from the write buffers and the sorted files of one commit.

use std::ops::Range;

use bytes::Bytes;
use parking_lot::Mutex;

use super::{
    SortedFiles,
    buffer::{Buffers, across},
    gaps::{Gaps, Watch, successor},
    merge::{Entry, Merged, Value},
};
use crate::{
    EngineError, Page, Scan, Space,
    read_effort::{self, LONG_RUN},
};

/// After so many tombstones, a read looks for a gap, and checks its [`ReadEffort`](crate::ReadEffort).
const TOMBSTONES_PER_CHECK: usize = 32;

/// A snapshot, with what a read of it needs.
pub(super) struct View<'a, S> {
    /// The lanes that the read may meet, and the number of the newest batch in them.
    pub lanes: &'a [Buffers],
    pub last: u64,
    pub files: &'a S,
    pub gaps: &'a Mutex<Gaps>,
    /// Only a long read has one.
    pub watch: Option<&'a Watch>,
}

/// A read that is under way.
struct Reading<'a> {
    scan: &'a Scan<'a>,
    backward: bool,
    /// The whole range, with tags.
    keys: Range<Bytes>,
    page: Page,
    page_bytes: usize,
    /// The tombstones that were passed since the page's last entry.
    dead_run: usize,
    /// The tombstones since the last check, and the page's entries at that check.
    unchecked: usize,
    checked_entries: usize,
}

impl<S: SortedFiles> View<'_, S> {
    /// See [`EngineReader::range`](crate::EngineReader::range). It jumps over gaps, notes new ones, and gives up if its
    /// effort is spent.
    pub(super) fn range(&self, scan: &Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        let keys = keys_of(scan, from);
        let mut rest = keys.clone();
        self.jump(&mut rest, backward);
        let mut reading = Reading {
            scan,
            backward,
            keys,
            page: Page::default(),
            page_bytes: 0,
            dead_run: 0,
            unchecked: 0,
            checked_entries: 0,
        };
        while let Some(behind_gap) = self.read_up_to_gap(&mut reading, &rest)? {
            rest = behind_gap;
        }
        Ok(reading.page)
    }

    /// Adds entries to the page until it is complete. If it meets a gap first, it returns the keys behind that.
    fn read_up_to_gap(
        &self,
        reading: &mut Reading<'_>,
        keys: &Range<Bytes>,
    ) -> Result<Option<Range<Bytes>>, EngineError> {
        let backward = reading.backward;
        for entry in self.entries(keys, backward) {
            let Entry { key, value } = entry?;
            if value == Value::Deleted {
                if let Some(behind_gap) = self.pass_tombstone(reading, key)? {
                    return Ok(Some(behind_gap));
                }
                continue;
            }

            if reading.dead_run >= LONG_RUN {
                self.note_gap(reading, if backward { successor(&key) } else { key.clone() });
            }
            reading.dead_run = 0;
            // The page is complete, and this entry shows that it is not the last one.
            if reading.is_full() {
                return Ok(None);
            }
            let value = match value {
                Value::Present(value) => value,
                _ => self.files.get(&key)?.unwrap_or_default(),
            };
            reading.page_bytes += key.len() + value.len();
            reading.page.entries.push((key.slice(1..), value));
        }

        if reading.dead_run >= LONG_RUN {
            self.note_gap(reading, if backward { keys.start.clone() } else { keys.end.clone() });
        }
        reading.page.end = true;
        Ok(None)
    }

    fn entries<'a>(&'a self, keys: &'a Range<Bytes>, backward: bool) -> Merged<'a> {
        if keys.is_empty() {
            return Merged::new(std::iter::empty(), backward);
        }
        let files = self.files.range(keys, backward);
        match self.lanes {
            [lane] => Merged::new(lane.ranges(keys, backward).chain([files]), backward),
            lanes => Merged::new([Box::new(across(lanes, keys, backward).map(Ok)), files].into_iter(), backward),
        }
    }

    /// Counts a tombstone. If it lies in a gap, this may return the keys behind that gap.
    fn pass_tombstone(&self, reading: &mut Reading<'_>, key: Bytes) -> Result<Option<Range<Bytes>>, EngineError> {
        reading.dead_run += 1;
        reading.unchecked += 1;
        if reading.unchecked < TOMBSTONES_PER_CHECK {
            return Ok(None);
        }

        let reached = if reading.backward { key } else { successor(&key) };
        // The gap is noted before the read may give up, so that the next attempt gets further.
        let is_in_long_run = reading.dead_run >= LONG_RUN;
        if is_in_long_run {
            self.note_gap(reading, reached.clone());
        }
        let found = reading.page.entries.len() - reading.checked_entries;
        read_effort::spend(reading.unchecked, found, is_in_long_run)?;
        reading.unchecked = 0;
        reading.checked_entries += found;

        let Range { start, end } = reading.keys.clone();
        let mut rest = if reading.backward { start..reached } else { reached..end };
        Ok(self.jump(&mut rest, reading.backward).then_some(rest))
    }

    fn jump(&self, rest: &mut Range<Bytes>, backward: bool) -> bool {
        self.gaps.lock().jump(rest, backward, self.last)
    }

    /// Notes that there is no key between the page's last entry and `reached`.
    fn note_gap(&self, reading: &Reading<'_>, reached: Bytes) {
        let Some(watch) = self.watch else { return };
        let last = reading.page.entries.last().map(|(key, _)| tagged(reading.scan.space, key));
        let empty = if reading.backward {
            reached..last.unwrap_or_else(|| reading.keys.end.clone())
        } else {
            last.map_or_else(|| reading.keys.start.clone(), |last| successor(&last))..reached
        };
        self.gaps.lock().note(empty, self.last, watch);
    }
}

impl Reading<'_> {
    fn is_full(&self) -> bool {
        let entries = self.page.entries.len();
        entries >= self.scan.limit || (entries > 0 && self.page_bytes >= self.scan.bytes_max)
    }
}

fn tagged(space: Space, key: &[u8]) -> Bytes {
    [&[space as u8], key].concat().into()
}

/// The tagged keys of a scan that are not below `from`. The range may be empty.
fn keys_of(scan: &Scan<'_>, from: &[u8]) -> Range<Bytes> {
    let mut start = tagged(scan.space, scan.prefix.max(from));
    if let Some(after) = scan.after {
        start = start.max(successor(&tagged(scan.space, after)));
    }
    let mut end = end_of_prefix(&tagged(scan.space, scan.prefix));
    if let Some(until) = scan.until {
        end = end.min(tagged(scan.space, until));
    }
    start..end
}

/// The first key behind all that begin with `prefix`. It exists because the tag byte is never 0xFF.
fn end_of_prefix(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    while end.last() == Some(&u8::MAX) {
        end.pop();
    }
    *end.last_mut().expect("a tag byte is below 0xFF") += 1;
    end.into()
}
