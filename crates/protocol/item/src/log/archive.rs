//! The leader's part of the archive (docs/internals/ARCHIVE.md).
//!
//! A *span* is an unbroken part of a table's history. It has a cursor in each of the table's logs. The archiver asks
//! for the entries itself, so no sender knows these cursors.

use bytes::Bytes;

use super::{
    CURSORS, Copying, Cursor, HEAD, LogState, decode,
    write::{load, store},
};
use crate::{Draft, IfDamaged, Key, TableId, enum_codec, struct_codec};

const CLOCK: Key = Key { partition_key: Bytes::from_static(b"clock"), sort_key: Bytes::new() };

/// A write that raises the partition's clock, and changes the cursors of spans. It may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolve {
    /// The clock rises to this at least, and to the wall clock.
    pub at_least_us: u64,
    /// At most one for each table.
    pub logs: Vec<SpanWish>,
}

/// What the archiver wants of one log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanWish {
    /// The log's table.
    pub table: TableId,
    /// The span.
    pub span: TableId,
    /// What happens to its cursor.
    pub step: CursorStep,
}

/// A change to the cursor of a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CursorStep {
    /// The span gets a cursor at the log's end, unless it has one. The cursors of other spans go.
    Begin,
    /// The archive has the entries up to this position.
    Confirm(u64),
    /// The cursor goes.
    End,
}

/// The response to a [`Resolve`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolved {
    /// No entry has a later time. Each new write and each new lock gets a later one.
    pub clock_us: u64,
    /// In the order of the request.
    pub logs: Vec<ResolvedLog>,
}

/// A log after a [`Resolve`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedLog {
    /// Its head and cursors.
    pub state: LogState,
    /// Whether its table has locks here. Their entries come later, and may have earlier times.
    pub has_locks: bool,
    /// Whether its table is deleted here, and so gets no new writes or locks.
    pub is_dropped: bool,
}

struct_codec!(Resolve { at_least_us, logs });
struct_codec!(SpanWish { table, span, step });
struct_codec!(Resolved { clock_us, logs });
struct_codec!(ResolvedLog { state, has_locks, is_dropped });
enum_codec!(CursorStep { 1 => Begin, 2 => Confirm(position), 3 => End });

/// The partition's clock. Without an archiver this costs one lookup in memory.
pub(super) fn clock<D: Draft>(draft: &mut D) -> Result<u64, D::Failure> {
    if draft.count(TableId::CLOCKS).items == 0 {
        return Ok(0);
    }
    Ok(draft.get(TableId::CLOCKS, &CLOCK, IfDamaged::Fail)?.map_or(Ok(0), decode)?)
}

pub(crate) fn resolve<D: Draft>(draft: &mut D, resolve: &Resolve) -> Result<Resolved, D::Failure> {
    let logs = resolve.logs.iter().map(|wish| change_cursor(draft, wish)).collect::<Result<Vec<_>, _>>()?;
    let others = [clock(draft)?, draft.clock().confirmed_us(), resolve.at_least_us];
    let clock_us = logs.iter().map(|log| log.state.head.clock_us).chain(others).max().unwrap_or_default();
    store(draft, TableId::CLOCKS, &CLOCK, &clock_us)?;
    Ok(Resolved { clock_us, logs })
}

fn change_cursor<D: Draft>(
    draft: &mut D,
    &SpanWish { table, span, step }: &SpanWish,
) -> Result<ResolvedLog, D::Failure> {
    let (before, is_dropped) = (load(draft, table)?, draft.count(table.drop_marker()).items > 0);
    let mut state = before.clone();
    let (list, last) = (&mut state.cursors.list, state.head.last);
    match step {
        CursorStep::Begin if !is_dropped && before.cursor(span).is_none() => {
            list.retain(|cursor| !cursor.consumer.is_span());
            list.push(Cursor { consumer: span, position: last, copying: Copying::Ended(last) });
        }
        CursorStep::Begin => {}
        CursorStep::Confirm(position) => {
            let own = list.iter_mut().filter(|cursor| cursor.consumer == span);
            own.for_each(|cursor| cursor.position = cursor.position.max(position.min(last)));
        }
        CursorStep::End => list.retain(|cursor| cursor.consumer != span),
    }
    if state.cursors != before.cursors {
        state.head.is_on = state.cursors.is_new || !state.cursors.list.is_empty();
        store(draft, table.log(), &CURSORS, &state.cursors)?;
    }
    if state.cursors.list.len() != before.cursors.list.len() {
        store(draft, table.log(), &HEAD, &state.head)?;
    }
    Ok(ResolvedLog { state, has_locks: draft.count(table.locks()).items > 0, is_dropped })
}
