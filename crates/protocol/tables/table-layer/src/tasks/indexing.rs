//! The two tasks that build global indexes. One copies a partition's items into its log. The other one changes the
//! definition when all partitions are done, and when an index has to go or to be built again.

use std::sync::Arc;

use dynamo_item::{
    Action, Condition, Item, Key, Mutation, PageSize, TableId,
    codec::Codec,
    cursor::items_before,
    log::{Copying, Cursor, LogAction},
};
use futures_util::{StreamExt, future::BoxFuture, stream};

use super::task::{Next, Progress, Step, StepContext, Task};
use crate::{
    DatabaseError, TableSchema,
    backend::{CONCURRENCY, ResponseExt},
    definition::{Definition, Table},
    delivery::access::{LogAccess, Way},
    error::Result,
};

const PAGE: PageSize = PageSize { items: 512, bytes: 512 << 10 };
/// The least that an item counts for in the rate of background work. A smaller one costs hardly less.
const ITEM_BYTES_MIN: usize = 1024;
/// The copy pauses while the table's logs are this far behind, because clients' writes wait behind its entries.
const LAG_MAX_MS: u64 = 500;
/// How soon a task looks again whether others have got on.
const WAIT_MS: u64 = 200;
/// The rest of a task that is done. A survey ends it when the index is filled in all partitions.
const DONE_MS: u64 = 60_000;

pub(super) struct Fill<S> {
    table: Arc<Table<S>>,
    /// The items that are copied for the present index. Those of earlier leaders are estimated.
    copied: u64,
    /// Behind which record of the log it has still to look for orphans. `None` when that is done.
    unswept: Option<Option<Key>>,
}

impl<S: TableSchema> Fill<S> {
    pub fn new(table: Arc<Table<S>>) -> Self {
        Fill { table, copied: 0, unswept: Some(None) }
    }

    /// A log that a loss has torn may have entries outside its bounds. No trimming finds these orphans, and they would
    /// count towards the log's limits for ever.
    async fn sweep(&mut self, context: &StepContext<'_, S>, log: LogAccess<'_>, after: Option<Key>) -> Result<Step> {
        let (records, end) = context.request(context.table.log(), Action::Scan { after, size: PAGE }).await.page()?;
        let state = log.state().await?;
        let bounds = state.cursors.trimmed + 1..=state.head.last;
        let orphans =
            records.iter().filter(|(key, _)| u64::decode(key.sort_key.clone()).is_some_and(|at| !bounds.contains(&at)));
        let delete = |(key, entry): &(Key, Item)| (key.clone(), Mutation::Delete(Condition::Version(entry.version)));
        let deletions: Vec<_> = orphans.map(delete).collect();
        if !deletions.is_empty() {
            context.request(context.table.log(), Action::WriteMany(deletions)).await?;
        }
        self.unswept = (!end).then(|| records.last().map(|(key, _)| key.clone()));
        let bytes = records.iter().map(|(_, record)| record.value.len()).sum();
        Ok(Step { bytes, next: Next::Work(Progress { left: context.items, backlog: 0 }), ..Step::default() })
    }

    async fn copy_page(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let way = Way::Leading(context.backend, context.leadership.chosen.ballot);
        let definition = &self.table.definition;
        let log = LogAccess { way, partition: context.leadership.partition, table: context.table };
        let state = log.subscribe(definition).await?;
        if let Some(after) = self.unswept.clone().filter(|_| context.backend.losses() > 0) {
            return self.sweep(context, log, after).await;
        }
        let unfinished = |consumer| match &state.cursor(consumer)?.copying {
            Copying::After(after) => Some((consumer, after.clone())),
            Copying::Ended(_) => None,
        };
        let mut unfinished = definition.filling().filter_map(unfinished);
        let (Some((consumer, after)), others) = (unfinished.next(), unfinished.count() as u64) else {
            return Ok(Step { next: Next::Rest(DONE_MS), ..Step::default() });
        };
        if let Some(after) = after.as_ref().filter(|_| self.copied == 0) {
            self.copied = items_before(after, context.items);
        }
        let left =
            |copied| Progress { left: context.items.saturating_sub(copied) + others * context.items, backlog: 0 };
        if context.delivery.lag_ms(context.table, context.backend.now_ms()) > LAG_MAX_MS {
            return Ok(Step { next: Next::Wait(left(self.copied), WAIT_MS), ..Step::default() });
        }
        // A page takes a write to each partition of the index, so an item of a large one costs much less.
        let size = context.page_size(PAGE);
        let (items, end) = context.request(context.table, Action::Scan { after: after.clone(), size }).await.page()?;
        let bytes = items.iter().map(|(key, item)| (key.bytes() + item.value.len()).max(ITEM_BYTES_MIN)).sum();
        let keys: Vec<_> = items.into_iter().map(|(key, _)| key).collect();
        let copied = self.copied + keys.len() as u64;
        log.change(LogAction::Copy { consumer, after, keys, end }).await?;
        self.copied = if end { 0 } else { copied };
        Ok(Step { bytes, next: Next::Work(left(copied)), ..Step::default() })
    }
}

impl<S: TableSchema> Task<S> for Fill<S> {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.copy_page(context))
    }
}

/// The leader of the catalog's partition runs it for a table that [needs it](Upkeep::is_needed).
pub(super) struct Upkeep<S> {
    table: Arc<Table<S>>,
    /// The partitions below this one have filled the indexes.
    filled: u32,
}

impl<S: TableSchema> Upkeep<S> {
    pub fn new(table: Arc<Table<S>>) -> Self {
        Upkeep { table, filled: 0 }
    }

    pub fn is_needed(definition: &Definition, losses: u64) -> bool {
        let is_unsettled =
            definition.global_indexes.iter().any(|index| index.filling.is_some() || index.losses < losses);
        !definition.deleting && (is_unsettled || !definition.retired.is_empty())
    }

    async fn advance(&mut self, context: &StepContext<'_, S>) -> Result<Next> {
        let table = self.table.clone();
        let backend = context.backend;
        let losses = context.backend.losses();
        let change = async |edit: &(dyn Fn(&mut Definition) + Sync)| {
            let edit = |definition: &mut Definition| {
                edit(definition);
                Ok::<_, DatabaseError>(())
            };
            context.catalog.change(backend, &table.name, &edit).await.map(|_| Next::End)
        };
        if table.definition.global_indexes.iter().any(|index| index.losses < losses) {
            return change(&|definition| rebuild(definition, losses, || backend.random())).await;
        }
        if !table.definition.retired.is_empty() {
            return context.catalog.finish_retirement(backend, &table).await.map(|()| Next::End);
        }
        let (filling, partitions): (Vec<_>, _) = (table.definition.filling().collect(), backend.partitions().get());
        let read = |its| LogAccess { way: Way::Asking(backend), partition: its as u16, table: table.id }.state();
        let mut states = stream::iter(self.filled..partitions).map(read).buffered(CONCURRENCY).boxed();
        while let Some(state) = states.next().await.transpose()? {
            if !filling.iter().all(|index| state.cursor(*index).is_some_and(Cursor::is_filled)) {
                return Ok(Next::Wait(Progress { left: (partitions - self.filled).into(), backlog: 0 }, WAIT_MS));
            }
            self.filled += 1;
        }
        change(&|definition| serve(definition, &filling)).await
    }
}

impl<S: TableSchema> Task<S> for Upkeep<S> {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async { Ok(Step { next: self.advance(context).await?, ..Step::default() }) })
    }
}

/// After a loss of disks a log may use a position twice, and an index may have lost what it had confirmed. Only a new
/// table is safe from both.
fn rebuild(definition: &mut Definition, losses: u64, random: impl Fn() -> u64) {
    for index in definition.global_indexes.iter_mut().filter(|index| index.losses < losses) {
        definition.retired.extend(index.refill(random(), losses));
    }
}

/// Lets clients read the tables that are filled.
fn serve(definition: &mut Definition, filled: &[TableId]) {
    for index in &mut definition.global_indexes {
        if let Some(id) = index.filling.take_if(|id| filled.contains(&TableId(*id))) {
            definition.retired.extend(index.serving.replace(id));
            index.is_original = false;
        }
    }
}
