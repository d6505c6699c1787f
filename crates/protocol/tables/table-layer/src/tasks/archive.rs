//! The two tasks of the archive. One reports its age. The other one keeps a log from growing without end while the
//! archiver, its storage or another region is away.

use std::collections::BTreeMap;

use dynamo_item::{
    TableId,
    log::{Cursor, Entry, GROUP, LogAction},
};
use futures_util::future::BoxFuture;

use super::task::{Step, StepContext, Task};
use crate::{
    TableSchema,
    archive::mailbox::{self, ArchiverState},
    catalog::MARKER_MS,
    delivery::access::LogAccess,
    error::Result,
    streams::approximate_now_ms,
};

const POLL_MS: u64 = 2000;
/// How long a log waits for the archiver. That of a deleted table has to go before the table's marker may.
pub(super) const WAIT_MAX_MS: u64 = MARKER_MS - 60 * 60 * 1000;
/// How long it waits while the logs are too large. So an archiver that keeps up loses nothing.
const WAIT_MIN_MS: u64 = 30_000;
const REST_MS: u64 = 60_000;
/// How much of a log is read to find the time of its oldest entry.
const SAMPLE_BYTES: usize = 64 << 10;

/// Measures how far the archive is behind. The leader of the catalog's partition runs it once an archiver has reported.
#[derive(Default)]
pub(super) struct ArchiveAge {
    behind_ms: u64,
    ahead_ms: u64,
}

impl<S: TableSchema> Task<S> for ArchiveAge {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            let state = mailbox::get::<ArchiverState>(context.backend, "").await?.map(|(state, _)| state);
            let has_recovery = || !context.catalog.pick(|table| table.definition.recovery_days.is_some()).is_empty();
            let now_ms = approximate_now_ms(context.backend);
            let until_ms = match state {
                Some(ArchiverState { until_us: Some(until_us), .. }) => until_us / 1000,
                // The archiver follows no table although it should, so its last report counts.
                Some(state) if has_recovery() => state.seen_ms,
                _ => now_ms,
            };
            self.behind_ms = now_ms.saturating_sub(until_ms);
            self.ahead_ms = until_ms.saturating_sub(now_ms);
            Ok(Step::rest(POLL_MS))
        })
    }

    fn lag_ms(&self) -> u64 {
        self.behind_ms
    }

    fn lead_ms(&self) -> u64 {
        self.ahead_ms
    }
}

/// Removes the cursors of the archive and of links that hold entries for too long. It runs for each log with entries,
/// in a partition that an archiver or a replicator has visited.
pub(super) struct LogLimit {
    /// Whether the node's logs take too much, and this table's take the most.
    is_too_large: bool,
    /// By consumer.
    seen: BTreeMap<TableId, SeenCursor>,
}

#[derive(Clone, Copy)]
struct SeenCursor {
    position: u64,
    /// When this task first saw the cursor there.
    since_ms: u64,
}

impl LogLimit {
    pub fn new(is_too_large: bool) -> Self {
        LogLimit { is_too_large, seen: BTreeMap::new() }
    }

    async fn remove_stalled_cursors<S>(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let rest = Step::rest(if self.is_too_large { POLL_MS } else { REST_MS });
        let wait_ms = if self.is_too_large { WAIT_MIN_MS } else { WAIT_MAX_MS };
        let log = context.log(context.table);
        let state = log.state().await?;
        let Some(now_ms) = context.backend.cluster_ms() else { return Ok(rest) };

        let previous = std::mem::take(&mut self.seen);
        for &Cursor { consumer, position, .. } in state.cursors.list.iter().filter(|cursor| !cursor.is_fed()) {
            let oldest_ms = oldest_change_ms(log, consumer, position, state.head.last).await?;
            let seen = match previous.get(&consumer) {
                Some(seen) if seen.position == position => *seen,
                _ => SeenCursor { position, since_ms: now_ms },
            };
            self.seen.insert(consumer, seen);
            // An entry without a time, or with one in the future, waits from when this task has seen it.
            let since_ms = seen.since_ms.min(oldest_ms.unwrap_or(u64::MAX));
            if position < state.head.last && now_ms.saturating_sub(since_ms) >= wait_ms {
                log.change(LogAction::Unsubscribe(vec![consumer])).await?;
            }
        }
        Ok(rest)
    }
}

/// The time of the first dated change among the next entries after a cursor.
async fn oldest_change_ms(log: LogAccess<'_>, consumer: TableId, position: u64, last: u64) -> Result<Option<u64>> {
    let entries = log.entries(position, last.min(position + GROUP), Some(consumer), SAMPLE_BYTES).await?;
    Ok(entries.list.iter().find_map(|(_, entry)| match entry {
        // Without a clock, a log's time only counts its entries.
        Entry::Changed(change) if change.time_us > last => Some(change.time_us / 1000),
        _ => None,
    }))
}

impl<S: TableSchema> Task<S> for LogLimit {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.remove_stalled_cursors(context))
    }
}
