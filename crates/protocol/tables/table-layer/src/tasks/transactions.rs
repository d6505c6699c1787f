//! The two tasks that tidy up after transactions. One ends the locks of dead coordinators that no request meets. The
//! other one deletes old decisions.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_item::{
    Action, Item, Key, LogPosition, PageSize, Request, Response, TableId, log,
    transaction::{self, Decided, Verdict},
};
use futures_util::future::BoxFuture;

use super::task::{DELETION_BYTES, Next, Progress, Step, StepContext, Task};
use crate::{
    Backend, DatabaseError, TableSchema,
    backend::ResponseExt,
    error::Result,
    transactions::{locks_of, resolve},
};

const PAGE: PageSize = PageSize { items: 256, bytes: 1 << 20 };
/// A lock that two polls have found is resolved. The time between them exceeds that for which an attempt waits.
const POLL_MS: u64 = 6000;

// These are tenths of `Backend::token_ms`, and so minutes outside the simulator.
/// A decision stays this long after its attempt began.
const KEPT_TENTHS: u64 = 16;
/// Its deletion raises the partition's horizon to this long after its attempt began
/// (TABLES.md, "Transactions", rule 8).
const HORIZON_TENTHS: u64 = 11;
/// The rest between two passes.
const REST_TENTHS: u64 = 4;

/// Resolves the old locks in a table of locks.
#[derive(Default)]
pub(super) struct Resolve {
    /// The last chosen write at the last poll.
    last_poll: LogPosition,
}

impl<S: TableSchema> Task<S> for Resolve {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            let StepContext { backend, leadership, table, .. } = *context;
            let mut old = locks_of(backend, leadership.partition, table).await?;
            old.retain(|lock| lock.number <= self.last_poll);
            resolve(backend, leadership.partition, &old).await?;
            self.last_poll = leadership.chosen;
            Ok(Step { bytes: old.len() * DELETION_BYTES, next: Next::Rest(POLL_MS), ..Step::default() })
        })
    }
}

/// Deletes a partition's old decisions. It reads them in passes, and holds the pass under way.
#[derive(Default)]
pub(super) struct Forget(Option<Pass>);

#[derive(Default)]
struct Pass {
    /// The last chosen write when it began. The locks of an older decision existed before `numbers` was read.
    began_at: LogPosition,
    after: Option<Key>,
    read: u64,
    /// The numbers of all locks in the partitions that the pass has asked.
    numbers: BTreeMap<u16, BTreeSet<LogPosition>>,
    /// A partition has not answered. The pass asks no others, because each may hold up all tasks for seconds.
    has_failed: bool,
}

impl Pass {
    /// Whether a lock that the decision commits may still be there.
    async fn is_needed(&mut self, backend: &dyn Backend, decided: &Decided) -> bool {
        let Verdict::Commit(locks) = &decided.verdict else { return false };
        for (partition, number) in locks {
            if !self.numbers.contains_key(partition) && !self.has_failed {
                match lock_numbers_in(backend, *partition).await {
                    Ok(numbers) => {
                        self.numbers.insert(*partition, numbers);
                    }
                    Err(_) => self.has_failed = true,
                }
            }
            // A partition that has not responded may have the lock.
            if self.numbers.get(partition).is_none_or(|numbers| numbers.contains(number)) {
                return true;
            }
        }
        false
    }
}

/// The numbers of all locks in a partition, of any table.
async fn lock_numbers_in(backend: &dyn Backend, partition: u16) -> Result<BTreeSet<LogPosition>> {
    let count = Request { partition, table: TableId::CATALOG, consistent: true, action: Action::CountAll };
    let Response::Counts(counts) = backend.request(count).await? else { return Err(DatabaseError::StrangeResponse) };
    let mut numbers = BTreeSet::new();
    for (table, _) in counts.into_iter().filter(|(table, _)| table.is_locks()) {
        numbers.extend(locks_of(backend, partition, table).await?.iter().map(|lock| lock.number));
    }
    Ok(numbers)
}

impl Forget {
    async fn forget_page<S: TableSchema>(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let backend = context.backend;
        let tenth_ms = context.backend.token_ms() / 10;
        let rest = Step::rest(REST_TENTHS * tenth_ms);
        let Some(now_ms) = backend.cluster_ms() else { return Ok(rest) };
        let pass = self.0.get_or_insert_with(|| Pass { began_at: context.leadership.chosen, ..Pass::default() });
        let scan = Action::Scan { after: pass.after.clone(), size: PAGE };
        let (records, end) = context.request(context.table, scan).await.page()?;

        let mut decisions = Vec::new();
        let mut horizon_ms = 0;
        for (key, record @ Item { version, .. }) in &records {
            let decided: Decided = log::decode(record.clone())?;
            let began_ms = decided.attempt.began_ms;
            // The pass may have read a partition's locks before a newer decision's attempt took its own.
            if *version > pass.began_at || now_ms < began_ms.saturating_add(KEPT_TENTHS * tenth_ms) {
                continue;
            }
            if !pass.is_needed(backend, &decided).await {
                decisions.push((key.clone(), *version));
                horizon_ms = horizon_ms.max(began_ms + HORIZON_TENTHS * tenth_ms);
            }
        }
        let bytes = decisions.len() * DELETION_BYTES + records.iter().map(|(_, item)| item.value.len()).sum::<usize>();
        if !decisions.is_empty() {
            let step = transaction::Step::Forget { decisions, horizon_ms };
            context.request(context.table, Action::Transact(Box::new(step))).await?;
        }

        pass.after = records.last().map(|(key, _)| key.clone());
        pass.read += records.len() as u64;
        let progress = Progress { left: context.items.saturating_sub(pass.read), backlog: 0 };
        if end {
            self.0 = None;
        }
        Ok(Step { bytes, next: if end { rest.next } else { Next::Work(progress) }, ..Step::default() })
    }
}

impl<S: TableSchema> Task<S> for Forget {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.forget_page(context))
    }
}
