//! Reads from a snapshot of the engine on disk.

use std::ops::Range;

use bytes::Bytes;
use fjall::{Readable, Snapshot};

use super::{
    EngineError, Page, ReadEffort, Scan, Space,
    database::{OpenDatabase, engine_error, tagged},
    gaps::{Watch, successor},
    large_values,
    read_effort::{self, LONG_RUN},
    scan_window::{ScanWindow, WindowLimits},
};

/// The dead entries in a read's first window. The number doubles with each window.
const FIRST_WINDOW_ENTRIES: usize = 64;
const WINDOW_ENTRIES_MAX: usize = 4096;

/// A snapshot, with what a read of it needs.
///
/// It holds no handle of the database. A handle that outlives a reopening would keep the old journal writer alive.
/// Dropping that writer would flush old bytes into a file that is in use again.
pub(super) struct View {
    snapshot: Snapshot,
    /// Only a long read has one.
    watch: Option<Watch>,
}

impl View {
    pub(super) fn take(open: &OpenDatabase) -> View {
        // The watch has to begin before the snapshot is taken.
        let watch = if ReadEffort::of_this_thread() == Some(ReadEffort::Long) { Some(open.watch()) } else { None };
        View { watch, snapshot: open.snapshot() }
    }

    pub(super) fn get(&self, open: &OpenDatabase, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let key = tagged(space, key);
        let found = self.snapshot.get(&open.records, &key).map_err(engine_error)?;
        found.map(|stored| self.value_of(open, &key, stored.into())).transpose()
    }

    /// Replaces a stub by its large value.
    fn value_of(&self, open: &OpenDatabase, key: &[u8], stored: Bytes) -> Result<Bytes, EngineError> {
        match &open.large_values {
            Some(large) if large_values::may_be_stub(key, &stored) => {
                Ok(large_values::unless_damaged(self.snapshot.get(&large.keyspace, key))?.unwrap_or(stored))
            }
            _ => Ok(stored),
        }
    }

    /// See [`EngineReader::range`](super::EngineReader::range).
    ///
    /// It goes through the range in [windows](super::scan_window). Between them it jumps over gaps, notes new ones, and
    /// gives up if its [`ReadEffort`] is spent.
    pub(super) fn range(
        &self,
        open: &OpenDatabase,
        scan: &Scan<'_>,
        from: &[u8],
        backward: bool,
    ) -> Result<Page, EngineError> {
        let all = keys_of(scan, from);
        let mut rest = all.clone();
        let mut page = Page::default();
        let mut page_bytes = 0;
        // The dead entries that were passed since the last live one.
        let mut dead_run = 0;
        let mut window_entries = FIRST_WINDOW_ENTRIES;
        loop {
            open.gaps.lock().jump(&mut rest, backward, self.snapshot.seqno());
            if rest.is_empty() {
                page.end = true;
                return Ok(page);
            }
            // A read without a limit on its effort takes the rest as one window.
            let mut window = ScanWindow::whole(rest.clone(), backward);
            if ReadEffort::of_this_thread().is_some() {
                window.shorten(&open.records, &open.memtables, window_limits(scan, &page, window_entries));
            }

            let entries_before = page.entries.len();
            let mut entries = self.snapshot.range(&open.records, window.keys.clone());
            while let Some(entry) = if backward { entries.next_back() } else { entries.next() } {
                let (key, stored) = entry.into_inner().map_err(engine_error)?;
                if dead_run >= LONG_RUN {
                    // The run ends at this key.
                    let reached = if backward { successor(&key) } else { Bytes::copy_from_slice(&key) };
                    self.note_gap(open, since_last(&page, scan.space, &all, reached, backward));
                }
                dead_run = 0;
                if page.entries.len() >= scan.limit || (page_bytes >= scan.bytes_max && !page.entries.is_empty()) {
                    return Ok(page);
                }
                let value = self.value_of(open, &key, stored.into())?;
                page_bytes += key.len() + value.len();
                let untagged_key = Bytes::from(key).slice(1..);
                page.entries.push((untagged_key, value));
            }

            let reached = if backward {
                rest.end = window.keys.start.clone();
                window.keys.start
            } else {
                rest.start = window.keys.end.clone();
                window.keys.end
            };
            let found = page.entries.len() - entries_before;
            if found == 0 {
                dead_run += window.entries;
            }
            // The gap is noted before the read may give up, so that the next attempt gets further.
            let is_in_long_run = dead_run >= LONG_RUN;
            if is_in_long_run {
                self.note_gap(open, since_last(&page, scan.space, &all, reached, backward));
            }
            read_effort::spend(window.entries, found, is_in_long_run)?;
            window_entries = (2 * window_entries).min(WINDOW_ENTRIES_MAX);
        }
    }

    fn note_gap(&self, open: &OpenDatabase, empty: Range<Bytes>) {
        if let Some(watch) = &self.watch {
            open.gaps.lock().note(empty, self.snapshot.seqno(), watch);
        }
    }
}

/// The first window is just large enough for the page. Later ones only limit their entries.
fn window_limits(scan: &Scan<'_>, page: &Page, window_entries: usize) -> WindowLimits {
    if window_entries > FIRST_WINDOW_ENTRIES {
        return WindowLimits { dead: window_entries, live: window_entries, bytes: usize::MAX };
    }
    // One more entry than is wanted shows whether the page is the last one.
    let live = (scan.limit - page.entries.len()).min(WINDOW_ENTRIES_MAX) + 1;
    WindowLimits { dead: window_entries, live, bytes: scan.bytes_max }
}

/// The keys that a read has passed since the last entry of its page.
fn since_last(page: &Page, space: Space, all: &Range<Bytes>, reached: Bytes, backward: bool) -> Range<Bytes> {
    let last = page.entries.last().map(|(key, _)| tagged(space, key));
    if backward {
        reached..last.unwrap_or_else(|| all.end.clone())
    } else {
        last.map_or_else(|| all.start.clone(), |last| successor(&last))..reached
    }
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
