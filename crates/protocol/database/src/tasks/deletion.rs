//! The three tasks that follow the deletion of a table: they mark it in all partitions, delete its items, and a day
//! later remove the markers.
//!
//! Only a marker condemns items. A table that is merely missing from the catalog keeps them.

use std::sync::Arc;

use dynamo_item::{Action, Response, codec::Codec};
use futures_util::future::BoxFuture;

use super::task::{DELETION_BYTES, Next, Progress, Step, Task, Turn};
use crate::{
    DatabaseError, TableSchema,
    backend::ResponseExt,
    catalog::{MARKER_MS, marker_key},
    definition::Table,
    error::Result,
};

/// About how many items one request of a purge deletes.
const STEP_ITEMS: u64 = 256;

/// The leader of the catalog's partition runs it for a table whose entry says `deleting`.
pub(super) struct Deletion<S>(pub Arc<Table<S>>);

impl<S: TableSchema> Task<S> for Deletion<S> {
    fn step<'a>(&'a mut self, turn: &'a Turn<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async { turn.catalog.finish_deletion(turn.backend, self.0.clone()).await.map(|()| Step::default()) })
    }
}

#[derive(Default)]
pub(super) struct Purge {
    /// An estimate of the items that are left. `None` before the first step.
    left: Option<u64>,
}

impl<S: TableSchema> Task<S> for Purge {
    fn step<'a>(&'a mut self, turn: &'a Turn<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            let items = self.left.unwrap_or(turn.items).max(1);
            let Response::Purged { left } = turn.request(turn.table, Action::Purge).await? else {
                return Err(DatabaseError::StrangeResponse);
            };
            let deleted = if left { STEP_ITEMS } else { items.min(STEP_ITEMS) };
            let progress = Progress { left: *self.left.insert(items.saturating_sub(deleted)), backlog: 0 };
            let bytes = deleted as usize * DELETION_BYTES;
            Ok(Step { bytes, expired: 0, next: if left { Next::Work(progress) } else { Next::End } })
        })
    }
}

/// It runs only where the table has no more items.
pub(super) struct Marker;

impl<S: TableSchema> Task<S> for Marker {
    fn step<'a>(&'a mut self, turn: &'a Turn<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            let (marker, step) = (turn.table.drop_marker(), Step { bytes: DELETION_BYTES, ..Step::default() });
            let Some(item) = turn.request(marker, Action::Get(marker_key())).await.item()? else { return Ok(step) };
            let marked_ms = u64::decode(item.value).ok_or(dynamo_item::Error::NewerFormat)?;
            let young_ms = marked_ms.saturating_add(MARKER_MS).saturating_sub(turn.backend.wall_ms());
            if young_ms > 0 {
                return Ok(Step { next: Next::Rest(young_ms.min(MARKER_MS)), ..step });
            }
            turn.request(marker, Action::Purge).await?;
            Ok(step)
        })
    }
}
