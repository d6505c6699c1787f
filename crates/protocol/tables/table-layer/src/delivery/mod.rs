//! Delivers the logs of tables to their global indexes and [streams](crate::streams). docs/internals/CHANGE-LOG.md has
//! the rules.
//!
//! | module | subject |
//! | --- | --- |
//! | `access` | reads a log, and changes it |
//! | `shipping` | turns entries into shipments, and sends them |
//! | `feed` | what a leader remembers about the delivery of one log |
//! | `sender` | delivers the logs of all partitions that the node leads |
//! | `trimming` | moves their cursors |
//! | `catching_up` | lets a reader deliver all logs itself |
//!
//! This work waits for other nodes, and clients notice each delay. So it does not take turns with the
//! [tasks](crate::tasks), but runs in loops of its own.

pub(crate) mod access;
mod catching_up;
mod feed;
mod sender;
pub(crate) mod shipping;
mod trimming;
pub(crate) mod waiting;

use std::collections::BTreeMap;

use dynamo_item::{Ballot, TableId, log::Logged};
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;

pub use self::catching_up::{catch_up_index, catch_up_shard};
use self::{feed::Feed, shipping::Target, waiting::Signal};
use crate::{
    DatabaseError, TableSchema,
    catalog::Catalog,
    tasks::{Progress, TaskBackend, TaskKind, TaskReport},
};

/// A partition, and a log in it.
type FeedId = (u16, TableId);

/// One node's work for global indexes and streams.
pub struct Delivery<S> {
    state: Mutex<State<S>>,
    /// A feed may have something to send.
    has_news: Signal,
    /// A feed's table is not in the node's cache, or a shard is closed that the cache has as open.
    has_stranger: Signal,
    /// A target has failed.
    has_failure: Signal,
}

struct State<S> {
    /// The logs that have had entries lately.
    feeds: BTreeMap<FeedId, Feed<S>>,
    /// The targets that take no shipments at present, with or without their reserve, and why.
    down: BTreeMap<(Target, bool), DatabaseError>,
}

/// What the loops work with.
struct Work<'a, S> {
    delivery: &'a Delivery<S>,
    catalog: &'a Catalog<S>,
    backend: &'a dyn TaskBackend,
}

impl<S> Default for Delivery<S> {
    fn default() -> Self {
        let (feeds, down, has_news, has_stranger, has_failure) = Default::default();
        Delivery { state: Mutex::new(State { feeds, down }), has_news, has_stranger, has_failure }
    }
}

impl<S: TableSchema> Delivery<S> {
    /// Does the work. It never ends, and may be dropped at any time.
    pub fn run<'a>(&'a self, catalog: &'a Catalog<S>, backend: &'a dyn TaskBackend) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let work = Work { delivery: self, catalog, backend };
            let loops: [BoxFuture<'_, ()>; 4] = [
                Box::pin(work.deliver()),
                Box::pin(work.probe_targets()),
                Box::pin(work.learn_tables()),
                Box::pin(work.trim()),
            ];
            join_all(loops).await;
        })
    }

    /// A write has appended to a log.
    pub fn on_logged(&self, Logged { partition, ballot, log, last }: Logged, now_ms: u64) {
        self.tell((partition, log), ballot, |feed| feed.on_logged(last, now_ms));
    }

    /// A census has found entries in a log. They may be from another leader, or the news about them was lost.
    pub fn on_found(&self, partition: u16, ballot: Ballot, log: TableId) {
        self.tell((partition, log), ballot, Feed::on_found);
    }

    fn tell(&self, id: FeedId, ballot: Ballot, news: impl FnOnce(&mut Feed<S>)) {
        let mut state = self.state.lock();
        let feed = state.feeds.entry(id).or_insert_with(|| Feed::new(ballot));
        if feed.ballot < ballot {
            *feed = Feed::new(ballot);
        }
        if feed.ballot == ballot {
            news(feed);
        }
        drop(state);
        self.has_news.raise();
    }

    /// The delivery of each table's logs.
    pub fn reports(&self, now_ms: u64) -> Vec<TaskReport> {
        let state = self.state.lock();
        let mut reports = BTreeMap::new();
        for feed in state.feeds.values() {
            let Some(sending) = feed.sending.as_ref().filter(|sending| !sending.consumers.is_empty()) else { continue };
            let table = &sending.table.name;
            let report = reports.entry(table).or_insert_with(|| TaskReport::new(TaskKind::Delivery, table.clone()));
            let (left, lag_ms) = feed.backlog(now_ms);
            let failing = || {
                sending
                    .owed_targets()
                    .find_map(|target| Some(state.down.range((target, false)..=(target, true)).next()?.1))
            };
            report.add((left > 0).then_some(Progress { left, backlog: left }), feed.problem.as_ref().or_else(failing));
            report.lag_ms = report.lag_ms.max(lag_ms);
        }
        reports.into_values().collect()
    }

    /// How long the oldest entry of a table's logs has waited.
    pub(crate) fn lag_ms(&self, table: TableId, now_ms: u64) -> u64 {
        let state = self.state.lock();
        let feeds = state.feeds.iter().filter(|((_, log), _)| *log == table.log());
        feeds.map(|(_, feed)| feed.backlog(now_ms).1).max().unwrap_or(0)
    }
}
