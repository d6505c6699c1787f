//! The three tasks that follow the deletion of a table: they mark it in all partitions, delete its items, and a day
//! later remove the markers.
//!
//! Only a marker lets a purge delete items. A table that is merely missing from the catalog keeps them.

use std::sync::Arc;

use dynamo_item::{Action, PageSize, Response, TableId, codec::Codec};
use futures_util::future::BoxFuture;

use super::archive::WAIT_MAX_MS;
use super::task::{DELETION_BYTES, Next, Progress, Step, StepContext, Task};
use crate::{
    DatabaseError, TableSchema,
    backend::ResponseExt,
    catalog::{MARKER_MS, marker_key},
    definition::Table,
    error::Result,
};

/// About how many items one request of a purge deletes.
const STEP_ITEMS: u64 = 256;
/// What a purged item counts for in the rate of background work. A deletion in key order is cheap.
const PURGED_BYTES: usize = 128;
/// How often the purge of a log checks whether the archiver is done with it.
const ARCHIVER_POLL_MS: u64 = 5000;

/// Finishes an interrupted deletion. The leader of the catalog's partition runs it for a table whose entry says
/// `deleting`.
pub(super) struct Deletion<S>(pub Arc<Table<S>>);

impl<S: TableSchema> Task<S> for Deletion<S> {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            context.catalog.finish_deletion(context.backend, self.0.clone()).await?;
            Ok(Step::default())
        })
    }
}

/// Deletes the items of a table that has a drop marker, or those of one of its companion tables.
#[derive(Default)]
pub(super) struct Purge {
    /// An estimate of the items that are left. `None` before the first step.
    left: Option<u64>,
    /// For a log: its table, until it is certain that the archiver does not need the log any more.
    log_of: Option<TableId>,
}

impl Purge {
    pub fn of_companion(table: TableId, companion: TableId) -> Purge {
        Purge { left: None, log_of: (table.is_dynamodb() && companion.is_log()).then_some(table) }
    }

    async fn delete_some<S: TableSchema>(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        if let Some(table) = self.log_of {
            if is_log_needed(context, table).await? {
                return Ok(Step::rest(ARCHIVER_POLL_MS));
            }
            self.log_of = None;
        }
        if self.left.is_none() && context.items > STEP_ITEMS {
            skip_deleted_items(context).await?;
        }

        let items = self.left.unwrap_or(context.items).max(1);
        let Response::Purged { left: has_more } = context.request(context.table, Action::Purge).await? else {
            return Err(DatabaseError::StrangeResponse);
        };
        let deleted = if has_more { STEP_ITEMS } else { items.min(STEP_ITEMS) };
        let left = items.saturating_sub(deleted);
        self.left = Some(left);
        let next = if has_more { Next::Work(Progress { left, backlog: 0 }) } else { Next::End };
        Ok(Step { bytes: deleted as usize * PURGED_BYTES, next, ..Step::default() })
    }
}

/// Whether the archiver has still to read a deleted table's log, and may do so.
async fn is_log_needed<S: TableSchema>(context: &StepContext<'_, S>, table: TableId) -> Result<bool> {
    let state = context.log(table).state().await?;
    if state.windows().next().is_none() {
        return Ok(false);
    }
    Ok(marker_age_ms(context, table).await?.is_some_and(|age_ms| age_ms < WAIT_MAX_MS))
}

/// An earlier leader may have deleted millions of items, and the engine keeps a marker for each. A read passes these
/// without holding up the writes, and notes them as a gap. Only then does it find that the table is deleted.
async fn skip_deleted_items<S: TableSchema>(context: &StepContext<'_, S>) -> Result<()> {
    let first = Action::Scan { after: None, size: PageSize { items: 1, bytes: 1 } };
    match context.request(context.table, first).await {
        Ok(_) | Err(dynamo_item::Error::Dropped | dynamo_item::Error::Damaged) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// How long ago a table was marked in the task's partition.
async fn marker_age_ms<S: TableSchema>(context: &StepContext<'_, S>, table: TableId) -> Result<Option<u64>> {
    let Some(item) = context.request(table.drop_marker(), Action::Get(marker_key())).await.item()? else {
        return Ok(None);
    };
    let marked_ms = u64::decode(item.value).ok_or(dynamo_item::Error::NewerFormat)?;
    Ok(Some(context.backend.cluster_ms().map_or(0, |now_ms| now_ms.saturating_sub(marked_ms))))
}

impl<S: TableSchema> Task<S> for Purge {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.delete_some(context))
    }
}

/// Removes a drop marker when it is old enough. It runs only where the table has no more items.
pub(super) struct Marker;

impl<S: TableSchema> Task<S> for Marker {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            let marker = context.table.drop_marker();
            let step = Step { bytes: DELETION_BYTES, ..Step::default() };
            let Some(age_ms) = marker_age_ms(context, context.table).await? else { return Ok(step) };
            let left_ms = MARKER_MS.saturating_sub(age_ms);
            if left_ms > 0 {
                return Ok(Step { next: Next::Rest(left_ms), ..step });
            }
            context.request(marker, Action::Purge).await?;
            Ok(step)
        })
    }
}
