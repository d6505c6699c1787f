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
//! This work waits for other nodes, and clients notice each delay. So it does not share the schedule of the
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
    has_changes: Signal,
    /// A feed's table is not in the node's cache, or a shard is closed that the cache has as open.
    has_stale_catalog: Signal,
    /// A target has failed.
    has_failure: Signal,
}

struct State<S> {
    /// The logs that have had entries lately.
    feeds: BTreeMap<FeedId, Feed<S>>,
    /// The targets that take no shipments at present, with or without their reserve, and why.
    down: BTreeMap<Destination, DatabaseError>,
}

/// A target, and whether the writes to it may use its disks' reserve. It may take one kind and refuse the other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Destination {
    target: Target,
    uses_reserve: bool,
}

impl<S> State<S> {
    /// Why a target is down, if it is.
    fn problem_of(&self, target: Target) -> Option<&DatabaseError> {
        [false, true].into_iter().find_map(|uses_reserve| self.down.get(&Destination { target, uses_reserve }))
    }
}

/// The context of the four loops. `sender` and `trimming` implement them.
struct Work<'a, S> {
    delivery: &'a Delivery<S>,
    catalog: &'a Catalog<S>,
    backend: &'a dyn TaskBackend,
}

impl<S> Default for Delivery<S> {
    fn default() -> Self {
        Delivery {
            state: Mutex::new(State { feeds: BTreeMap::new(), down: BTreeMap::new() }),
            has_changes: Signal::default(),
            has_stale_catalog: Signal::default(),
            has_failure: Signal::default(),
        }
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
        self.notify_feed((partition, log), ballot, |feed| feed.on_logged(last, now_ms));
    }

    /// A census has found entries in a log. They may be from another leader, or the news about them was lost.
    pub fn on_found(&self, partition: u16, ballot: Ballot, log: TableId) {
        self.notify_feed((partition, log), ballot, Feed::on_found);
    }

    /// Updates a log's feed, and wakes the sender. A newer ballot starts a new feed, and an older one is ignored.
    fn notify_feed(&self, id: FeedId, ballot: Ballot, update: impl FnOnce(&mut Feed<S>)) {
        let mut state = self.state.lock();
        let feed = state.feeds.entry(id).or_insert_with(|| Feed::new(ballot));
        if feed.ballot < ballot {
            *feed = Feed::new(ballot);
        }
        if feed.ballot == ballot {
            update(feed);
        }
        drop(state);
        self.has_changes.raise();
    }

    /// The delivery of each table's logs.
    pub fn reports(&self, now_ms: u64) -> Vec<TaskReport> {
        let state = self.state.lock();
        let mut reports = BTreeMap::new();
        for feed in state.feeds.values() {
            let Some(sending) = feed.sending.as_ref().filter(|sending| !sending.consumers.is_empty()) else { continue };
            let table = &sending.table.name;
            let report = reports.entry(table).or_insert_with(|| TaskReport::new(TaskKind::Delivery, table.clone()));
            let backlog = feed.backlog();
            let progress = (backlog > 0).then_some(Progress { left: backlog, backlog });
            let target_problem = || sending.owed_targets().find_map(|target| state.problem_of(target));
            report.add(progress, feed.problem.as_ref().or_else(target_problem));
            report.lag_ms = report.lag_ms.max(feed.lag_ms(now_ms));
        }
        reports.into_values().collect()
    }

    /// How long the oldest entry of a table's logs has waited.
    pub(crate) fn lag_ms(&self, table: TableId, now_ms: u64) -> u64 {
        let state = self.state.lock();
        let feeds = state.feeds.iter().filter(|((_, log), _)| *log == table.log());
        feeds.map(|(_, feed)| feed.lag_ms(now_ms)).max().unwrap_or(0)
    }
}
