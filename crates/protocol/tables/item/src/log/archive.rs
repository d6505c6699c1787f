//! The leader's part of the archive (docs/internals/CHANGE-LOG.md, "The archive").
//!
//! A *recovery window* is an unbroken part of a table's history. It has a cursor in each of the table's logs. The
//! archiver asks for the entries itself, so no sender knows these cursors.

use bytes::Bytes;

use super::{CURSORS, Copying, Cursor, HEAD, LogState, write::load_state};
use crate::{ConsumerKind, Draft, Key, TableId, draft::DraftExt, enum_codec, struct_codec};

/// The key of the partition's clock, in [`TableId::CLOCKS`].
pub const CLOCK: Key = Key { partition_key: Bytes::from_static(b"clock"), sort_key: Bytes::new() };
/// The key of its list of [`ClockUncertainty`]s, the oldest first.
pub const UNCERTAINTIES: Key = Key { partition_key: Bytes::from_static(b"doubts"), sort_key: Bytes::new() };
/// A longer list joins its two oldest clock uncertainties.
const UNCERTAINTIES_MAX: usize = 16;
/// No log keeps entries for the archive for longer than this, so an older clock uncertainty is forgotten.
const UNCERTAINTY_KEPT_US: u64 = 2 * 24 * 3600 * 1_000_000;

/// The first and the last time to which a restore may be wrong, because a leader has dated changes while the clocks
/// did not agree, or by a log that was ahead of them. The last one is [`OPEN`] while that goes on.
pub type ClockUncertainty = (u64, u64);
/// The end of a [`ClockUncertainty`] that has none yet.
pub const OPEN: u64 = u64::MAX;

/// A write that raises the partition's clock, and changes the cursors of windows. It may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolve {
    /// The clock rises to this at least, and to the cluster's time.
    pub at_least_us: u64,
    /// At most one for each table.
    pub logs: Vec<WindowRequest>,
}

/// What the archiver wants of one log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WindowRequest {
    /// The log's table.
    pub table: TableId,
    /// The id of the recovery window.
    pub window: TableId,
    /// What happens to its cursor.
    pub step: CursorStep,
}

/// A change to the cursor of a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CursorStep {
    /// The window gets a cursor at the log's end, unless it has one. The cursors of other windows go.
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
struct_codec!(WindowRequest { table, window, step });
struct_codec!(Resolved { clock_us, logs });
struct_codec!(ResolvedLog { state, has_locks, is_dropped });
enum_codec!(CursorStep { 1 => Begin, 2 => Confirm(position), 3 => End });

/// The partition's clock. Without an archiver this costs one lookup in memory.
pub(super) fn partition_clock_us<D: Draft>(draft: &mut D) -> Result<u64, D::Failure> {
    if !draft.has_items(TableId::CLOCKS) {
        return Ok(0);
    }
    Ok(draft.load(TableId::CLOCKS, &CLOCK)?.unwrap_or(0))
}

fn load_uncertainties<D: Draft>(draft: &mut D) -> Result<Vec<ClockUncertainty>, D::Failure> {
    Ok(draft.load(TableId::CLOCKS, &UNCERTAINTIES)?.unwrap_or_default())
}

/// Notes in the write that dates a change that its time may be wrong. A later [`Resolve`] ends the uncertainty.
pub(super) fn begin_uncertainty<D: Draft>(draft: &mut D, from_us: u64) -> Result<(), D::Failure> {
    let mut uncertainties = load_uncertainties(draft)?;
    match uncertainties.last_mut() {
        Some((open_from_us, OPEN)) if *open_from_us <= from_us => return Ok(()),
        Some((open_from_us, OPEN)) => *open_from_us = from_us,
        _ => uncertainties.push((from_us, OPEN)),
    }

    if uncertainties.len() > UNCERTAINTIES_MAX {
        let (oldest_from_us, oldest_until_us) = uncertainties.remove(0);
        let (next_from_us, next_until_us) = uncertainties[0];
        uncertainties[0] = (oldest_from_us.min(next_from_us), oldest_until_us.max(next_until_us));
    }
    draft.store(TableId::CLOCKS, &UNCERTAINTIES, &uncertainties)
}

/// Ends an open uncertainty, and forgets those that no log can have kept entries of.
fn end_uncertainty<D: Draft>(draft: &mut D, clock_us: u64) -> Result<(), D::Failure> {
    let before = load_uncertainties(draft)?;
    let mut after = Vec::new();
    for &(from_us, until_us) in &before {
        let until_us = if until_us == OPEN { clock_us } else { until_us };
        if until_us.saturating_add(UNCERTAINTY_KEPT_US) > clock_us {
            after.push((from_us, until_us));
        }
    }

    if after == before {
        Ok(())
    } else if after.is_empty() {
        draft.delete(TableId::CLOCKS, &UNCERTAINTIES)
    } else {
        draft.store(TableId::CLOCKS, &UNCERTAINTIES, &after)
    }
}

/// Carries out a [`Resolve`].
pub(crate) fn resolve<D: Draft>(draft: &mut D, resolve: &Resolve) -> Result<Resolved, D::Failure> {
    let logs = resolve.logs.iter().map(|request| change_cursor(draft, request)).collect::<Result<Vec<_>, _>>()?;

    // The clock never goes back, and no entry of these logs may be later than it.
    let latest_entry_us = logs.iter().map(|log| log.state.head.clock_us).max().unwrap_or(0);
    let clock_us = partition_clock_us(draft)?.max(latest_entry_us).max(draft.clock().us).max(resolve.at_least_us);
    draft.store(TableId::CLOCKS, &CLOCK, &clock_us)?;
    if draft.clock().vouches_for(clock_us) {
        end_uncertainty(draft, clock_us)?;
    }
    Ok(Resolved { clock_us, logs })
}

fn change_cursor<D: Draft>(draft: &mut D, request: &WindowRequest) -> Result<ResolvedLog, D::Failure> {
    let &WindowRequest { table, window, step } = request;
    let before = load_state(draft, table)?;
    let is_dropped = draft.is_dropped(table);

    let mut state = before.clone();
    let cursors = &mut state.cursors.list;
    let last = state.head.last;
    match step {
        CursorStep::Begin if !is_dropped && before.cursor(window).is_none() => {
            cursors.retain(|cursor| !cursor.consumer.is(ConsumerKind::RecoveryWindow));
            cursors.push(Cursor { consumer: window, position: last, copying: Copying::Ended(last) });
            // Only windows rely on the log's clock, and the new one has no entry yet.
            if draft.clock().is_far_behind(state.head.clock_us) {
                state.head.clock_us = draft.clock().us;
            }
        }
        CursorStep::Begin => {}
        CursorStep::Confirm(position) => {
            for cursor in cursors.iter_mut().filter(|cursor| cursor.consumer == window) {
                cursor.advance_to(position.min(last));
            }
        }
        CursorStep::End => cursors.retain(|cursor| cursor.consumer != window),
    }

    if state.cursors != before.cursors {
        state.head.is_on = state.cursors.need_entries();
        draft.store(table.log(), &CURSORS, &state.cursors)?;
    }
    if state.cursors.list.len() != before.cursors.list.len() || state.head != before.head {
        draft.store(table.log(), &HEAD, &state.head)?;
    }
    Ok(ResolvedLog { state, has_locks: draft.has_items(table.locks()), is_dropped })
}
