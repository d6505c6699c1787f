//! Limits how many deleted keys one read may pass, so that a few slow reads can't hold up all others.
//!
//! The engine keeps a tombstone for each deleted key until a compaction removes it, and a read of a range has to pass
//! these tombstones. One request may read several ranges, through several layers. So its limit is kept in the thread,
//! as tokio keeps a task's budget. A thread without a limit reads to the end.

use std::cell::Cell;

use super::EngineError;

/// A short read gives up at a run of this many tombstones. It costs about as much as the rest of a request.
pub(super) const LONG_RUN: usize = 128;
/// Entries that a short read may pass in all.
const SHORT_ENTRIES: usize = 4096;
/// It may pass this many more for each entry that it returns.
const ENTRIES_PER_FOUND: usize = 8;
/// Entries that a long read notes as a gap before it lets the next one run. They take about 10 ms.
const LONG_ENTRIES: usize = 16_384;

/// How long a request may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadEffort {
    /// It gives up soon if it meets many deleted keys.
    Short,
    /// It notes runs of deleted keys as gaps, and gives up only after that. So each attempt gets further.
    Long,
}

#[derive(Clone, Copy)]
struct Budget {
    effort: ReadEffort,
    left: usize,
    is_spent: bool,
}

thread_local! {
    static BUDGET: Cell<Option<Budget>> = const { Cell::new(None) };
}

impl ReadEffort {
    /// Runs a function that only reads. Returns `None` if it gave up.
    pub fn attempt<T>(self, read: impl FnOnce() -> T) -> Option<T> {
        let left = if self == ReadEffort::Short { SHORT_ENTRIES } else { LONG_ENTRIES };
        BUDGET.set(Some(Budget { effort: self, left, is_spent: false }));
        let result = read();
        // The function may have swallowed the error, so only the budget tells whether its result is complete.
        let is_complete = BUDGET.take().is_some_and(|budget| !budget.is_spent);
        is_complete.then_some(result)
    }

    pub(super) fn of_this_thread() -> Option<ReadEffort> {
        BUDGET.get().map(|budget| budget.effort)
    }
}

/// Charges this thread's budget for the tombstones that a read has passed, and credits the entries that it has found.
///
/// # Errors
/// [`EngineError::GaveUp`] if the read must not go on.
pub(super) fn spend(passed: usize, found: usize, is_in_long_run: bool) -> Result<(), EngineError> {
    let Some(budget) = BUDGET.get() else { return Ok(()) };
    let left = match (budget.effort, is_in_long_run) {
        (ReadEffort::Short, true) => None,
        (ReadEffort::Short, false) => (budget.left + found * ENTRIES_PER_FOUND).checked_sub(passed),
        (ReadEffort::Long, true) => budget.left.checked_sub(passed),
        (ReadEffort::Long, false) => Some(budget.left),
    };
    BUDGET.set(Some(Budget { left: left.unwrap_or(0), is_spent: budget.is_spent || left.is_none(), ..budget }));
    if left.is_some() { Ok(()) } else { Err(EngineError::GaveUp) }
}
