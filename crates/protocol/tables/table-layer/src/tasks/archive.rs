//! The two tasks of the archive. One reports its age. The other one keeps a log from growing without end while the
//! archiver, its storage or another region is away.

use std::collections::BTreeMap;

use dynamo_item::{
    TableId,
    log::{Cursor, Entry, GROUP, LogAction},
};
use futures_util::future::BoxFuture;

use super::task::{Next, Step, StepContext, Task};
use crate::{
    TableSchema,
    archive::mailbox::{self, ArchiverState},
    catalog::MARKER_MS,
    delivery::access::{LogAccess, Way},
    error::Result,
    streams::about_now_ms,
};

const POLL_MS: u64 = 2000;
/// How long a log waits for the archiver. That of a deleted table has to go before the table's marker may.
pub(super) const WAIT_MAX_MS: u64 = MARKER_MS - 60 * 60 * 1000;
/// However little room there is, an archiver that keeps up loses nothing.
const WAIT_MIN_MS: u64 = 30_000;
const REST_MS: u64 = 60_000;

/// The leader of the catalog's partition runs it once an archiver has reported.
#[derive(Default)]
pub(super) struct ArchiveAge {
    behind_ms: u64,
    ahead_ms: u64,
}

impl<S: TableSchema> Task<S> for ArchiveAge {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            let state = mailbox::get::<ArchiverState>(context.backend, "").await?.map(|(state, _)| state);
            let is_asked_for = || !context.catalog.pick(|table| table.definition.recovery_days.is_some()).is_empty();
            let until_ms =
                state.and_then(|state| state.until_us.map(|us| us / 1000).or(is_asked_for().then_some(state.seen_ms)));
            let now_ms = about_now_ms(context.backend);
            let until_ms = until_ms.unwrap_or(now_ms);
            self.behind_ms = now_ms.saturating_sub(until_ms);
            self.ahead_ms = until_ms.saturating_sub(now_ms);
            Ok(Step { next: Next::Rest(POLL_MS), ..Step::default() })
        })
    }

    fn lag_ms(&self) -> u64 {
        self.behind_ms
    }

    fn lead_ms(&self) -> u64 {
        self.ahead_ms
    }
}

/// It runs for each log with entries, in a partition that an archiver or a replicator has visited.
pub(super) struct LogLimit {
    /// Whether the node's logs take too much, and this table's take the most.
    is_too_large: bool,
    /// Each cursor's position, and since when it is there.
    seen: BTreeMap<TableId, (u64, u64)>,
}

impl LogLimit {
    pub fn new(is_too_large: bool) -> Self {
        LogLimit { is_too_large, seen: BTreeMap::new() }
    }
}

impl<S: TableSchema> Task<S> for LogLimit {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            let rest = Step { next: Next::Rest(if self.is_too_large { POLL_MS } else { REST_MS }), ..Step::default() };
            let way = Way::Leading(context.backend, context.leadership.chosen.ballot);
            let log = LogAccess { way, partition: context.leadership.partition, table: context.table };
            let state = log.state().await?;
            let Some(now_ms) = context.backend.cluster_ms() else { return Ok(rest) };
            let before = std::mem::take(&mut self.seen);
            let wait_ms = if self.is_too_large { WAIT_MIN_MS } else { WAIT_MAX_MS };
            for &Cursor { consumer, position, .. } in state.cursors.list.iter().filter(|cursor| !cursor.is_fed()) {
                let entries =
                    log.entries(position, state.head.last.min(position + GROUP), Some(consumer), 1 << 16).await?;
                let first = entries.list.iter().find_map(|(_, entry)| match entry {
                    Entry::Changed(change) => Some(change.time_us).filter(|time_us| *time_us > state.head.last),
                    Entry::Copied { .. } | Entry::Listed { .. } => None,
                });
                // An entry without a time, or with one in the future, waits from now on.
                let seen =
                    before.get(&consumer).copied().filter(|(at, _)| *at == position).unwrap_or((position, now_ms));
                self.seen.insert(consumer, seen);
                let since_ms = seen.1.min(first.map_or(u64::MAX, |time_us| time_us / 1000));
                if position < state.head.last && now_ms.saturating_sub(since_ms) >= wait_ms {
                    log.change(LogAction::Unsubscribe(vec![consumer])).await?;
                }
            }
            Ok(rest)
        })
    }
}
