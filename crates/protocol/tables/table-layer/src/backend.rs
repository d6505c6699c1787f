//! What this crate needs from its node, and helpers that make requests.

use dynamo_item::{
    Action, Count, Error, Item, Key, Mutation, Request, Response, TableId, WallClock, log::LogState, partition_of,
};
use dynamo_ring::PartitionCount;
use futures_util::{
    StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};

use crate::{
    error::{DatabaseError, Result},
    streams::StreamLimits,
    transactions::request_past_locks,
};

/// How many requests with small responses one call has in flight.
pub const CONCURRENCY: usize = 32;

/// What all nodes must know before the cluster uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// Tables.
    Tables,
    /// Tables with logs, locks and streams.
    Logs,
    /// Tables in several regions.
    Regions,
}

/// The node's services: requests to the cluster, clocks and random numbers.
pub trait Backend: Send + Sync {
    /// Makes a request to a partition. It must end by itself after a deadline. The caller may drop the future.
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>>;
    /// Switches a feature on in the cluster, unless it is on already.
    fn activate(&self, feature: Feature) -> BoxFuture<'_, Result<(), DatabaseError>>;
    /// Whether tables are switched on.
    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, DatabaseError>>;

    /// The ring's number of partitions.
    fn partitions(&self) -> PartitionCount;
    /// A number that grows whenever the cluster may have lost acknowledged writes. All nodes come to the same one.
    fn losses(&self) -> u64;
    /// Whether the cluster reports a possible loss that no administrator has accepted yet.
    fn awaits_acceptance(&self) -> bool;
    /// Waits. With 0, it lets other work run, and may take a millisecond.
    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()>;
    /// A monotonic clock.
    fn now_ms(&self) -> u64;
    /// The cluster's time. The machine's own wall clock is out of reach on purpose.
    fn wall_clock(&self) -> WallClock;
    /// The cluster's time, if it is reliable enough to delete data by it. `None` until the node knows most clocks.
    fn cluster_ms(&self) -> Option<u64> {
        let clock = self.wall_clock();
        if clock.is_confirmed { Some(clock.us / 1000) } else { None }
    }
    /// How long a client may repeat a transaction with the same token. Only the simulator shortens it.
    fn token_ms(&self) -> u64 {
        10 * 60 * 1000
    }
    /// How long a tombstone stays at least. Only tests shorten it.
    fn tombstone_ms(&self) -> u64 {
        24 * 3600 * 1000
    }
    /// The time below which this region needs no more write timestamps. 0 until the node knows most clocks.
    fn closed_timestamp_us(&self) -> u64 {
        self.cluster_ms().map_or(0, |now_ms| now_ms.saturating_sub(self.tombstone_ms()) * 1000)
    }
    /// How long shards stay open, and how long records stay.
    fn stream_limits(&self) -> StreamLimits;
    /// Whether most replicas of any partition have full disks, as far as this node knows.
    fn is_full(&self, partition: u16) -> bool;
    /// A random number.
    fn random(&self) -> u64;
}

/// A request that reads an item.
pub fn get_request(backend: &dyn Backend, table: TableId, key: Key, consistent: bool) -> Request {
    let partition = partition_of(backend.partitions(), &key.partition_key);
    Request { partition, table, consistent, action: Action::Get(key) }
}

/// A request that changes an item.
pub fn write_request(backend: &dyn Backend, table: TableId, key: Key, mutation: Mutation) -> Request {
    let partition = partition_of(backend.partitions(), &key.partition_key);
    Request { partition, table, consistent: true, action: Action::Write { key, mutation } }
}

/// An eventually consistent request.
pub fn eventual(partition: u16, table: TableId, action: Action) -> Request {
    Request { partition, table, consistent: false, action }
}

/// Sends the requests, `concurrency` at a time, and lets each wait for transactions. The results come as they arrive,
/// each with its request's index.
pub fn send_all(
    backend: &dyn Backend,
    requests: Vec<Request>,
    concurrency: usize,
) -> BoxStream<'_, (usize, Result<Response, Error>)> {
    let send = move |(index, request)| async move { (index, request_past_locks(backend, request).await) };
    stream::iter(requests.into_iter().enumerate()).map(send).buffer_unordered(concurrency).boxed()
}

/// Unpacks a response of the expected kind. Any other kind is a [`DatabaseError::StrangeResponse`].
pub trait ResponseExt {
    /// The item, if it exists.
    fn item(self) -> Result<Option<Item>>;
    /// The items, and whether the range has ended.
    fn page(self) -> Result<(Vec<(Key, Item)>, bool)>;
    /// The size of the table in the partition.
    fn count(self) -> Result<Count>;
    /// The log after a write to it.
    fn log(self) -> Result<LogState>;
}

impl ResponseExt for Result<Response, Error> {
    fn item(self) -> Result<Option<Item>> {
        if let Response::Item(item) = self? { Ok(item) } else { Err(DatabaseError::StrangeResponse) }
    }

    fn page(self) -> Result<(Vec<(Key, Item)>, bool)> {
        if let Response::Page { items, end } = self? { Ok((items, end)) } else { Err(DatabaseError::StrangeResponse) }
    }

    fn count(self) -> Result<Count> {
        let Response::Counts(counts) = self? else { return Err(DatabaseError::StrangeResponse) };
        Ok(counts.first().map(|(_, count)| *count).unwrap_or_default())
    }

    fn log(self) -> Result<LogState> {
        if let Response::Log(state) = self? { Ok(*state) } else { Err(DatabaseError::StrangeResponse) }
    }
}
