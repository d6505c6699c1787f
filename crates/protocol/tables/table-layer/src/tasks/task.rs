//! The trait of background tasks, and the input and the result of a step.

use dynamo_item::{
    Action, Ballot, Error, Item, Key, Leadership, PageSize, Query, Request, Response, TableId,
    codec::Codec,
    random_seek::{Probe, RandomSeek},
};
use futures_util::future::BoxFuture;

use crate::{
    Backend,
    backend::ResponseExt,
    catalog::Catalog,
    delivery::{Delivery, access::LogAccess},
    error::Result,
};

/// What the deletion of an item counts for in the rate of background work.
pub(super) const DELETION_BYTES: usize = 1024;
/// A page is at most this many times as large as usual.
const PAGES_MAX: u64 = 8;
/// A pass over fewer items takes only seconds.
const LONG_PASS_ITEMS: u64 = 4096;

/// What tasks need from their node, besides a [`Backend`].
pub trait TaskBackend: Backend {
    /// The partitions that the node leads now, in ascending order.
    fn leaderships(&self) -> Vec<Leadership>;

    /// One of them.
    fn leadership(&self, partition: u16) -> Option<Leadership>;

    /// Those of them that take only deletions, because most of their replicas' disks are full.
    fn full_partitions(&self) -> Vec<u16>;

    /// How large the logs of all partitions that the node leads may get while they wait for the archiver.
    fn log_bytes_max(&self) -> u64;

    /// The rate that background work may have at present.
    fn bytes_per_s(&self) -> u64;

    /// Whether the store of any node falls behind its writes. A majority may hide that from a task's own requests.
    fn is_any_node_strained(&self) -> bool;

    /// The processors that the node may use.
    fn processors(&self) -> usize {
        2
    }

    /// Serves a request here, and only while the node leads under this ballot. Otherwise it fails at once.
    fn request_as_leader(&self, ballot: Ballot, request: Request) -> BoxFuture<'_, Result<Response, Error>>;
}

/// The kinds of tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskKind {
    /// Finishes the deletion of a table that was interrupted.
    Deletion,
    /// Deletes the items of a deleted table.
    Purge,
    /// Deletes expired items.
    Expiry,
    /// Removes the marker of a deleted table when no cache can have the table any more.
    Marker,
    /// Sends the entries of a log to the global indexes and the stream.
    Delivery,
    /// Copies the existing items into the log, for a new index.
    Fill,
    /// Makes filled indexes readable, marks deleted ones, and has them built again after a possible loss.
    Upkeep,
    /// Compares a table with its indexes.
    Check,
    /// Ends the locks of dead coordinators.
    Resolve,
    /// Deletes the decisions of old transactions.
    Forget,
    /// Finishes switching a stream on or off, and replaces it after a possible loss.
    StreamSwitch,
    /// Closes the shards of a stream, and deletes their old records.
    Shards,
    /// Deletes the streams that have ended long ago.
    EndedStreams,
    /// Watches how far the archiver has come.
    Archive,
    /// Takes the cursors of the archive and of links from a log that has grown too old or too large.
    LogLimit,
    /// Drops the tombstones whose deletions all regions have.
    Tombstones,
}

impl TaskKind {
    /// Whether it may write all items of a table. Such tasks slow down for a strained node.
    pub fn is_bulk(self) -> bool {
        matches!(self, TaskKind::Purge | TaskKind::Expiry | TaskKind::Fill)
    }
}

/// One job of a leader for one table in one partition. It ends with the ballot. It stores nothing of its own, so the
/// next leader's task starts a new pass. Two tasks may do the same work without harm.
pub(super) trait Task<S>: Send {
    /// Does one bounded piece of the work. After an error, the step is repeated later.
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>>;

    /// The items that its last pass has read and left in place. An item counts once for each KiB.
    fn units_kept(&self) -> u64 {
        0
    }

    /// See [`TaskReport::lag_ms`](super::TaskReport::lag_ms).
    fn lag_ms(&self) -> u64 {
        0
    }

    /// See [`TaskReport::lead_ms`](super::TaskReport::lead_ms).
    fn lead_ms(&self) -> u64 {
        0
    }

    /// The expired items that its last step has failed to delete.
    fn undeleted(&self) -> u64 {
        0
    }
}

/// What a task knows during a step.
pub(super) struct StepContext<'a, S> {
    pub catalog: &'a Catalog<S>,
    pub delivery: &'a Delivery<S>,
    pub backend: &'a dyn TaskBackend,
    pub leadership: Leadership,
    pub table: TableId,
    /// The table's items in this partition, at the last census.
    pub items: u64,
    /// The sum of [`Task::units_kept`] over the node's tasks for the table, at the last survey.
    pub units_on_node: u64,
    /// Whether the last read of the catalog has succeeded.
    pub knows_catalog: bool,
}

impl<S> StepContext<'_, S> {
    /// A multiple of a page that the background rate allows in half a second. Tasks make one step at a time, so only
    /// large steps reach a high rate. The rate falls if they slow clients down.
    pub fn page_size(&self, usual: PageSize) -> PageSize {
        if self.backend.is_any_node_strained() {
            return usual;
        }
        let pages = (self.backend.bytes_per_s() / 2 / u64::from(usual.bytes)).clamp(1, PAGES_MAX) as u32;
        PageSize { items: pages * usual.items, bytes: pages * usual.bytes }
    }

    /// The key after which a task's first pass begins, or `None` for the table's start. If a long pass began at the
    /// start, frequent changes of the leader would keep it from ever reaching the end. Items are in the order of a
    /// hash, so any random key will do.
    pub fn random_start(&self) -> Option<Key> {
        if self.items <= LONG_PASS_ITEMS {
            return None;
        }
        Some(Key { partition_key: self.backend.random().encode(), sort_key: Default::default() })
    }

    /// A random key further on in a large partition key, if this page has only items of that key. It serves the same
    /// end as [`StepContext::random_start`]. A task seeks only once.
    pub async fn random_seek(&self, table: TableId, page: &[(Key, Item)]) -> Result<Option<Key>> {
        let [(first, _), .., (Key { partition_key, sort_key }, _)] = page else { return Ok(None) };
        if self.items <= LONG_PASS_ITEMS || first.partition_key != *partition_key {
            return Ok(None);
        }
        let mut random_seek = RandomSeek::new(sort_key.clone(), self.backend.random());
        while let Some(Probe { from, until, backward }) = random_seek.probe() {
            let size = PageSize { items: 1, bytes: 1 };
            let query = Query { partition_key: partition_key.clone(), index: None, from, until, backward, size };
            let (mut found, _) = self.request(table, Action::Query(query)).await.page()?;
            let Some((key, _)) = found.pop() else { break };
            random_seek.on_found(key.sort_key);
        }
        Ok(Some(Key { partition_key: partition_key.clone(), sort_key: random_seek.into_key() }))
    }

    /// A table's log in the task's partition.
    pub fn log(&self, table: TableId) -> LogAccess<'_> {
        LogAccess::as_leader(self.backend, self.leadership.chosen.ballot, self.leadership.partition, table)
    }

    /// A request to the task's partition. A read shows only chosen writes, and all of those that were chosen when the
    /// step began.
    pub fn request(&self, table: TableId, action: Action) -> BoxFuture<'_, Result<Response, Error>> {
        let Leadership { partition, chosen } = self.leadership;
        self.backend.request_as_leader(chosen.ballot, Request { partition, table, consistent: false, action })
    }
}

/// What a step has done.
#[derive(Default)]
pub(super) struct Step {
    /// Its cost, for the rate of background work.
    pub bytes: usize,
    /// The expired items that it has deleted.
    pub expired: u64,
    /// The records of a stream that it has deleted before their time.
    pub dropped: u64,
    pub next: Next,
}

impl Step {
    /// A step that has found nothing to do, and rests for so many milliseconds.
    pub fn rest(ms: u64) -> Step {
        Step { next: Next::Rest(ms), ..Step::default() }
    }
}

/// What a task does after a step.
#[derive(Default, Clone, Copy)]
pub(super) enum Next {
    /// It goes on as soon as the other tasks have had their steps.
    Work(Progress),
    /// It has work left, and waits so many milliseconds for others.
    Wait(Progress, u64),
    /// It has nothing to do for so many milliseconds.
    Rest(u64),
    /// It has ended.
    #[default]
    End,
}

/// How far a task is. Upkeep and check count partitions, delivery counts entries, and the others count items.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Those that it has still to read or delete.
    pub left: u64,
    /// An estimate of those among them that are overdue: expired items, or entries.
    pub backlog: u64,
}
