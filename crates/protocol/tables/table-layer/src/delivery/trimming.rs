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

use super::{
    FeedId, Work,
    access::{LogAccess, Way},
    feed::Feed,
    waiting::while_answered,
};
use crate::{TableSchema, backend::CONCURRENCY, definition::Table, error::Result};

const EVERY_MS: u64 = 1000;
const TIMEOUT_MS: u64 = 2000;
/// A trimming costs as much as a client's write. So a log in use with fewer entries than this is trimmed only in every
/// `SELDOM`th pass. Even with the largest items, it then stays below its limit.
const FEW_ENTRIES: u64 = 32;
const SELDOM: u64 = 4;

/// What has to change in one log.
struct Trim<S> {
    id: FeedId,
    ballot: Ballot,
    table: Arc<Table<S>>,
    positions: Vec<(TableId, u64)>,
    /// Cursors that the feed's definition does not have. They are of deleted consumers, or of very new ones.
    strangers: Vec<TableId>,
}

impl<S: TableSchema> Work<'_, S> {
    pub async fn trim(&self) {
        for pass in 0.. {
            self.backend.sleep(EVERY_MS).await;
            if self.delivery.state.lock().feeds.is_empty() {
                continue;
            }
            let trims = self.review(pass);
            // Also for the feeds whose pause after a failure has ended.
            self.delivery.has_news.raise();
            let results = stream::iter(trims).map(|trim| self.carry_out(trim)).buffer_unordered(CONCURRENCY).boxed();
            while_answered(self.backend, TIMEOUT_MS, results).await;
        }
    }

    fn review(&self, pass: u64) -> Vec<Trim<S>> {
        let led: BTreeSet<_> = self
            .backend
            .leaderships()
            .iter()
            .map(|leadership| (leadership.partition, leadership.chosen.ballot))
            .collect();
        let tables = self.catalog.pick(|_| true).into_iter();
        let versions: BTreeMap<_, _> = tables.map(|table| (table.id, table.version)).collect();
        let mut trims = Vec::new();
        self.delivery.state.lock().feeds.retain(|id, feed| {
            let is_used = std::mem::take(&mut feed.is_used);
            if !led.contains(&(id.0, feed.ballot)) {
                return is_used;
            }
            let Some(table) = feed.sending.as_ref().map(|sending| &sending.table) else { return is_used };
            feed.is_outdated |= versions.get(&table.id) != Some(&table.version);
            let trim = plan(*id, feed);
            let stays = is_used || trim.is_some() || feed.backlog(0).0 > 0;
            let has_few = feed.last.saturating_sub(feed.stored.cursors.trimmed) < FEW_ENTRIES;
            let can_wait = is_used && has_few && !(pass + u64::from(id.0)).is_multiple_of(SELDOM);
            // An index is filled only when its cursors say so.
            trims.extend(trim.filter(|trim| !can_wait || trim.table.definition.filling().next().is_some()));
            stays
        });
        trims
    }

    async fn carry_out(&self, trim: Trim<S>) {
        match self.change_log(&trim).await {
            Ok(stored) => self.with_feed(trim.id, trim.ballot, |feed| (feed.stored, feed.problem) = (stored, None)),
            Err(problem) => self.with_feed(trim.id, trim.ballot, |feed| feed.problem = Some(problem)),
        };
    }

    async fn change_log(&self, Trim { id, ballot, table, positions, strangers }: &Trim<S>) -> Result<LogState> {
        let log = LogAccess { way: Way::Leading(self.backend, *ballot), partition: id.0, table: table.id };
        let mut stored = log.change(LogAction::Advance(positions.clone())).await?;
        // A definition had the index before the log had its cursor. So an index that is missing now is gone for ever.
        if !strangers.is_empty()
            && let Some(newest) =
                self.catalog.read(self.backend, &table.name).await?.filter(|other| other.id == table.id)
        {
            let is_gone = |id: &TableId| newest.definition.consumers().all(|consumer| consumer.id != *id);
            stored = log.change(LogAction::Unsubscribe(strangers.iter().copied().filter(is_gone).collect())).await?;
        }
        log.trim(stored).await
    }
}

/// `None` if the log is as it should be.
fn plan<S>(id: FeedId, Feed { ballot, sending, stored, .. }: &Feed<S>) -> Option<Trim<S>> {
    let sending = sending.as_ref()?;
    let confirmed = sending.confirmed();
    let mut positions = Vec::new();
    let mut strangers = Vec::new();
    for cursor in stored.cursors.list.iter().filter(|cursor| cursor.is_fed()) {
        match sending.consumers.iter().any(|(consumer, _)| consumer.id == cursor.consumer) {
            true => positions.extend((cursor.position < confirmed).then_some((cursor.consumer, confirmed))),
            false => strangers.push(cursor.consumer),
        }
    }
    let is_due = !positions.is_empty() || !strangers.is_empty() || stored.cursors.trimmed < stored.passed();
    is_due.then(|| Trim { id, ballot: *ballot, table: sending.table.clone(), positions, strangers })
}
