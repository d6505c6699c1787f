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
    delivery::access::LogAccess,
    error::Result,
};

const PAGE: PageSize = PageSize { items: 512, bytes: 512 << 10 };
/// The least that an item counts for in the rate of background work. A smaller one costs hardly less.
const ITEM_BYTES_MIN: usize = 1024;
/// The copy pauses while the table's logs are this far behind, because clients' writes wait behind its entries.
const LAG_MAX_MS: u64 = 500;
/// How soon a task checks again whether others have made progress.
const WAIT_MS: u64 = 200;
/// The rest of a task that is done. A survey ends it when the index is filled in all partitions.
const DONE_MS: u64 = 60_000;

/// Appends a copy entry for each item of a partition, for one new index after the other.
pub(super) struct Fill<S> {
    table: Arc<Table<S>>,
    /// The items that are copied for the present index. Those of earlier leaders are estimated.
    copied: u64,
    sweep: Sweep,
}

/// How far the search for orphans in the log is.
enum Sweep {
    /// It goes on after this record, or at the log's start.
    After(Option<Key>),
    Done,
}

impl<S: TableSchema> Fill<S> {
    pub fn new(table: Arc<Table<S>>) -> Self {
        Fill { table, copied: 0, sweep: Sweep::After(None) }
    }

    /// A log that a loss has torn may have entries outside its bounds. No trimming finds these orphans, and they would
    /// count towards the log's limits for ever.
    async fn sweep(&mut self, context: &StepContext<'_, S>, log: LogAccess<'_>, after: Option<Key>) -> Result<Step> {
        let (records, end) = context.request(context.table.log(), Action::Scan { after, size: PAGE }).await.page()?;
        let state = log.state().await?;
        let bounds = state.cursors.trimmed + 1..=state.head.last;
        let is_orphan =
            |key: &Key| u64::decode(key.sort_key.clone()).is_some_and(|position| !bounds.contains(&position));
        let orphans = records.iter().filter(|(key, _)| is_orphan(key));
        let delete = |(key, entry): &(Key, Item)| (key.clone(), Mutation::Delete(Condition::Version(entry.version)));
        let deletions: Vec<_> = orphans.map(delete).collect();
        if !deletions.is_empty() {
            context.request(context.table.log(), Action::WriteMany(deletions)).await?;
        }
        self.sweep = if end { Sweep::Done } else { Sweep::After(records.last().map(|(key, _)| key.clone())) };
        let bytes = records.iter().map(|(_, record)| record.value.len()).sum();
        Ok(Step { bytes, next: Next::Work(Progress { left: context.items, backlog: 0 }), ..Step::default() })
    }

    async fn copy_page(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let definition = &self.table.definition;
        let log = context.log(context.table);
        // The cursor comes before the scan, so that the log has each write that the scan misses.
        let state = log.subscribe(definition).await?;
        if let Sweep::After(after) = &self.sweep
            && context.backend.losses() > 0
        {
            let after = after.clone();
            return self.sweep(context, log, after).await;
        }

        let copy_position = |consumer| match &state.cursor(consumer)?.copying {
            Copying::After(after) => Some((consumer, after.clone())),
            Copying::Ended(_) => None,
        };
        let mut unfinished = definition.filling().filter_map(copy_position);
        let Some((consumer, after)) = unfinished.next() else { return Ok(Step::rest(DONE_MS)) };
        let items_of_later_indexes = unfinished.count() as u64 * context.items;
        if let Some(after) = &after
            && self.copied == 0
        {
            // An earlier leader has begun this copy.
            self.copied = items_before(after, context.items);
        }
        let progress =
            |copied| Progress { left: context.items.saturating_sub(copied) + items_of_later_indexes, backlog: 0 };
        if context.delivery.lag_ms(context.table, context.backend.now_ms()) > LAG_MAX_MS {
            return Ok(Step { next: Next::Wait(progress(self.copied), WAIT_MS), ..Step::default() });
        }

        // A page takes a write to each partition of the index, so an item of a large one costs much less.
        let size = context.page_size(PAGE);
        let (items, end) = context.request(context.table, Action::Scan { after: after.clone(), size }).await.page()?;
        let bytes = items.iter().map(|(key, item)| (key.bytes() + item.value.len()).max(ITEM_BYTES_MIN)).sum();
        let keys: Vec<_> = items.into_iter().map(|(key, _)| key).collect();
        let copied = self.copied + keys.len() as u64;
        log.change(LogAction::Copy { consumer, after, keys, end }).await?;
        self.copied = if end { 0 } else { copied };
        Ok(Step { bytes, next: Next::Work(progress(copied)), ..Step::default() })
    }
}

impl<S: TableSchema> Task<S> for Fill<S> {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.copy_page(context))
    }
}

/// Changes a table's definition when its indexes are filled, deleted, or have to be built again. The leader of the
/// catalog's partition runs it for a table that [needs it](Upkeep::is_needed).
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
        let losses = backend.losses();
        if table.definition.global_indexes.iter().any(|index| index.losses < losses) {
            self.change(context, &|definition| rebuild(definition, losses, || backend.random())).await?;
            return Ok(Next::End);
        }
        if !table.definition.retired.is_empty() {
            context.catalog.finish_retirement(backend, &table).await?;
            return Ok(Next::End);
        }

        let filling: Vec<_> = table.definition.filling().collect();
        let partitions = backend.partitions().get();
        let read = |partition| LogAccess::via_leader(backend, partition as u16, table.id).state();
        let mut states = stream::iter(self.filled..partitions).map(read).buffered(CONCURRENCY).boxed();
        while let Some(state) = states.next().await.transpose()? {
            if !filling.iter().all(|index| state.cursor(*index).is_some_and(Cursor::is_filled)) {
                return Ok(Next::Wait(Progress { left: (partitions - self.filled).into(), backlog: 0 }, WAIT_MS));
            }
            self.filled += 1;
        }
        self.change(context, &|definition| serve(definition, &filling)).await?;
        Ok(Next::End)
    }

    async fn change(&self, context: &StepContext<'_, S>, edit: &(dyn Fn(&mut Definition) + Sync)) -> Result<()> {
        let edit = |definition: &mut Definition| {
            edit(definition);
            Ok::<_, DatabaseError>(())
        };
        context.catalog.change(context.backend, &self.table.name, &edit).await?;
        Ok(())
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
