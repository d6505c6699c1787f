//! Once a second: stores how far each feed has come, which trims its log, and ends the feeds that are idle.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dynamo_item::{
    Ballot, TableId,
    log::{LogAction, LogState},
};
use futures_util::{StreamExt, stream};

use super::{FeedId, Work, access::LogAccess, feed::Feed, waiting::collect_until_silent};
use crate::{TableSchema, backend::CONCURRENCY, definition::Table, error::Result};

const EVERY_MS: u64 = 1000;
const TIMEOUT_MS: u64 = 2000;
/// A trimming costs as much as a client's write. So a log in use with fewer entries than this is trimmed only once in
/// `QUIET_PASSES`. Even with the largest items, it then stays below its limit.
const FEW_ENTRIES: u64 = 32;
const QUIET_PASSES: u64 = 4;

/// What has to change in one log.
struct Trim<S> {
    id: FeedId,
    ballot: Ballot,
    table: Arc<Table<S>>,
    positions: Vec<(TableId, u64)>,
    /// Cursors that the feed's definition does not have. They are of deleted consumers, or of very new ones.
    unknown_cursors: Vec<TableId>,
}

impl<S: TableSchema> Work<'_, S> {
    /// The trimming loop. It never ends.
    pub async fn trim(&self) {
        for pass in 0..u64::MAX {
            self.backend.sleep(EVERY_MS).await;
            if self.delivery.state.lock().feeds.is_empty() {
                continue;
            }
            let trims = self.review(pass);
            // Also for the feeds whose pause after a failure has ended.
            self.delivery.has_changes.raise();
            let results = stream::iter(trims).map(|trim| self.apply(trim)).buffer_unordered(CONCURRENCY).boxed();
            collect_until_silent(self.backend, TIMEOUT_MS, results).await;
        }
    }

    /// Plans this pass's trims, and drops the feeds that have nothing left to do.
    fn review(&self, pass: u64) -> Vec<Trim<S>> {
        let leaderships = self.backend.leaderships().into_iter();
        let led: BTreeSet<_> = leaderships.map(|leadership| (leadership.partition, leadership.chosen.ballot)).collect();
        let tables = self.catalog.pick(|_| true).into_iter();
        let versions: BTreeMap<_, _> = tables.map(|table| (table.id, table.version)).collect();
        let mut trims = Vec::new();
        self.delivery.state.lock().feeds.retain(|&id, feed| {
            let (partition, _) = id;
            let is_used = std::mem::take(&mut feed.is_used);
            if !led.contains(&(partition, feed.ballot)) {
                return is_used;
            }
            let Some(table) = feed.sending.as_ref().map(|sending| &sending.table) else { return is_used };
            feed.is_outdated |= versions.get(&table.id) != Some(&table.version);
            let Some(trim) = plan(id, feed) else { return is_used || feed.backlog() > 0 };

            let has_few = feed.last.saturating_sub(feed.stored.cursors.trimmed) < FEW_ENTRIES;
            // The partition's number spreads the short logs over the passes.
            let can_wait = is_used && has_few && !(pass + u64::from(partition)).is_multiple_of(QUIET_PASSES);
            // A new index counts as filled only when its stored cursors say so.
            if !can_wait || trim.table.definition.is_filling() {
                trims.push(trim);
            }
            true
        });
        trims
    }

    async fn apply(&self, trim: Trim<S>) {
        let result = self.change_log(&trim).await;
        self.with_feed(trim.id, trim.ballot, |feed| match result {
            Ok(stored) => {
                feed.stored = stored;
                feed.problem = None;
            }
            Err(problem) => feed.problem = Some(problem),
        });
    }

    async fn change_log(&self, Trim { id, ballot, table, positions, unknown_cursors }: &Trim<S>) -> Result<LogState> {
        let log = LogAccess::as_leader(self.backend, *ballot, id.0, table.id);
        let mut stored = log.change(LogAction::Advance(positions.clone())).await?;
        // A definition had the index before the log had its cursor. So an index that is missing now is gone for ever.
        if !unknown_cursors.is_empty()
            && let Some(newest) =
                self.catalog.read(self.backend, &table.name).await?.filter(|other| other.id == table.id)
        {
            let is_gone = |id: &TableId| newest.definition.consumers().all(|consumer| consumer.id != *id);
            stored =
                log.change(LogAction::Unsubscribe(unknown_cursors.iter().copied().filter(is_gone).collect())).await?;
        }
        log.trim(stored).await
    }
}

/// `None` if the log is as it should be.
fn plan<S>(id: FeedId, Feed { ballot, sending, stored, .. }: &Feed<S>) -> Option<Trim<S>> {
    let sending = sending.as_ref()?;
    let confirmed = sending.confirmed();
    let mut positions = Vec::new();
    let mut unknown_cursors = Vec::new();
    for cursor in stored.cursors.list.iter().filter(|cursor| cursor.is_fed()) {
        let is_known = sending.consumers.iter().any(|(consumer, _)| consumer.id == cursor.consumer);
        if !is_known {
            unknown_cursors.push(cursor.consumer);
        } else if cursor.position < confirmed {
            positions.push((cursor.consumer, confirmed));
        }
    }
    let is_due = !positions.is_empty() || !unknown_cursors.is_empty() || stored.cursors.trimmed < stored.passed();
    is_due.then(|| Trim { id, ballot: *ballot, table: sending.table.clone(), positions, unknown_cursors })
}
