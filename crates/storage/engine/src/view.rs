//! Reads from a snapshot of the engine on disk.

use std::ops::Range;

use bytes::Bytes;
use fjall::{Readable, Snapshot};

use super::{
    Effort, EngineError, Page, Scan, Space,
    database::{Open, engine_error, tagged},
    effort::{self, LONG_RUN},
    gaps::{Watch, behind},
    large_values,
    tombstone_run::{Limits, TombstoneRun},
};

/// The dead entries in a read's first stretch. The number doubles with each stretch, up to the second one.
const FIRST_TOMBSTONE_RUN: usize = 64;
const LONGEST_TOMBSTONE_RUN: usize = 4096;

/// It holds no handle of the database. A handle that outlives a reopening would keep the old journal writer alive.
/// Dropping that writer would flush old bytes into a file that is in use again.
pub(super) struct View {
    snapshot: Snapshot,
    /// Only a long read has one.
    watch: Option<Watch>,
}

impl View {
    pub(super) fn take(open: &Open) -> View {
        let watch = (Effort::of_this_thread() == Some(Effort::Long)).then(|| open.watch());
        View { watch, snapshot: open.snapshot() }
    }

    pub(super) fn get(&self, open: &Open, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let key = tagged(space, key);
        let found = self.snapshot.get(&open.records, &key).map_err(engine_error)?;
        found.map(|stored| self.value_of(open, &key, stored.into())).transpose()
    }

    fn value_of(&self, open: &Open, key: &[u8], stored: Bytes) -> Result<Bytes, EngineError> {
        match &open.large_values {
            Some(large) if large_values::may_be_stub(key, &stored) => {
                Ok(large_values::found(self.snapshot.get(&large.keyspace, key))?.unwrap_or(stored))
            }
            _ => Ok(stored),
        }
    }

    /// See [`Reading::range`](super::Reading::range).
    pub(super) fn range(&self, open: &Open, scan: &Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        let all = keys_of(scan, from);
        let mut page = Page::default();
        let mut bytes = 0;
        let mut rest = all.clone();
        // The dead entries since the last one that was found, and the limit for the next stretch.
        let mut run = 0;
        let mut dead = FIRST_TOMBSTONE_RUN;
        loop {
            open.gaps.lock().jump(&mut rest, backward, self.snapshot.seqno());
            if rest.is_empty() {
                break;
            }
            let mut tombstone_run = TombstoneRun::whole(rest.clone(), backward);
            if Effort::of_this_thread().is_some() {
                // One more entry than is wanted shows whether the page is the last one.
                let wanted = (scan.limit - page.entries.len()).min(LONGEST_TOMBSTONE_RUN) + 1;
                let limits = match dead {
                    FIRST_TOMBSTONE_RUN => Limits { dead, live: wanted, bytes: scan.bytes_max },
                    _ => Limits { dead, live: dead, bytes: usize::MAX },
                };
                tombstone_run.shorten(&open.records, &open.memtables, limits);
            }
            let before = page.entries.len();
            let mut entries = self.snapshot.range(&open.records, tombstone_run.keys.clone());
            while let Some(entry) = if backward { entries.next_back() } else { entries.next() } {
                let (key, stored) = entry.into_inner().map_err(engine_error)?;
                if std::mem::take(&mut run) >= LONG_RUN {
                    let reached = if backward { behind(&key) } else { Bytes::copy_from_slice(&key) };
                    self.note_gap(open, since_last(&page, scan.space, &all, reached, backward));
                }
                if page.entries.len() >= scan.limit || (bytes >= scan.bytes_max && !page.entries.is_empty()) {
                    return Ok(page);
                }
                let value = self.value_of(open, &key, stored.into())?;
                bytes += key.len() + value.len();
                page.entries.push((Bytes::from(key).slice(1..), value));
            }
            let reached = if backward { tombstone_run.keys.start } else { tombstone_run.keys.end };
            *(if backward { &mut rest.end } else { &mut rest.start }) = reached.clone();
            let found = page.entries.len() - before;
            run += if found == 0 { tombstone_run.entries } else { 0 };
            if run >= LONG_RUN {
                self.note_gap(open, since_last(&page, scan.space, &all, reached, backward));
            }
            effort::spend(tombstone_run.entries, found, run >= LONG_RUN)?;
            dead = (2 * dead).min(LONGEST_TOMBSTONE_RUN);
        }
        page.end = true;
        Ok(page)
    }

    fn note_gap(&self, open: &Open, empty: Range<Bytes>) {
        if let Some(watch) = &self.watch {
            open.gaps.lock().note(empty, self.snapshot.seqno(), watch);
        }
    }
}

/// The keys that a read has passed since the last entry of its page.
fn since_last(page: &Page, space: Space, all: &Range<Bytes>, reached: Bytes, backward: bool) -> Range<Bytes> {
    let last = page.entries.last().map(|(key, _)| tagged(space, key));
    match backward {
        true => reached..last.unwrap_or_else(|| all.end.clone()),
        false => last.map_or_else(|| all.start.clone(), |last| behind(&last))..reached,
    }
}

/// The tagged keys of a scan that are not below `from`. The range may be empty.
fn keys_of(scan: &Scan<'_>, from: &[u8]) -> Range<Bytes> {
    let first = tagged(scan.space, scan.prefix.max(from));
    let after = scan.after.map(|after| behind(&tagged(scan.space, after)));
    let end = end_of_prefix(&tagged(scan.space, scan.prefix));
    let until = scan.until.map(|until| tagged(scan.space, until));
    after.into_iter().fold(first, Ord::max)..until.into_iter().fold(end, Ord::min)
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
