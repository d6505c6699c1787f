//! The [`Backend`] of a simulated node. Futures can't hold the node, so the two leave notes for each other in a
//! [`Mailbox`].

use std::{
    collections::BTreeMap,
    future::{poll_fn, ready},
    sync::Arc,
    task::{Poll, Waker},
};

use dynamo_dynamodb_server::BoxFuture;
use dynamo_item::{Ballot, Error, Leadership, Request, Response, WallClock};
use dynamo_ring::PartitionCount;
use dynamo_table_layer::{Backend, DatabaseError, backend::Feature, streams::StreamLimits, tasks::TaskBackend};
use parking_lot::Mutex;

use crate::{bank_client::TOKEN_MS, rng::Rng};

/// Tombstones go many times in a run.
const TOMBSTONE_MS: u64 = 1000;

pub(super) struct Mailbox {
    /// What the node knows. It renews this before each poll.
    pub now_ms: u64,
    pub wall_clock: WallClock,
    pub leaderships: Vec<Leadership>,
    pub losses: u64,
    pub awaits_acceptance: bool,
    pub full: Vec<u16>,
    pub is_strained: bool,
    /// The requests of the last poll.
    pub sent: Vec<SentRequest>,
    /// The timers of the last poll.
    pub timers: Vec<Timer>,
    pub rng: Rng,
    pub has_long_shards: bool,
    partitions: PartitionCount,
    open: BTreeMap<u64, Open>,
    requests: u64,
}

/// A request to a partition. A future waits for its response under `number`.
pub(super) struct SentRequest {
    pub number: u64,
    pub request: Request,
    /// Set if a task makes the request as the partition's leader under this ballot.
    pub leader: Option<Ballot>,
}

/// A pause. A future waits for its end under `number`.
pub(super) struct Timer {
    pub number: u64,
    pub ms: u64,
}

enum Open {
    Waits(Waker),
    Answered(Result<Response, Error>),
}

#[derive(Clone)]
pub(super) struct SimBackend(pub Arc<Mutex<Mailbox>>);

impl SimBackend {
    pub fn new(partitions: PartitionCount, rng: Rng) -> Self {
        let (now_ms, wall_clock, leaderships, losses, awaits_acceptance, full, sent, timers, open, requests) =
            Default::default();
        let mailbox = Mailbox {
            now_ms,
            wall_clock,
            leaderships,
            losses,
            awaits_acceptance,
            full,
            is_strained: false,
            sent,
            timers,
            rng,
            has_long_shards: false,
            partitions,
            open,
            requests,
        };
        Self(Arc::new(Mutex::new(mailbox)))
    }

    /// Ends a request, or a timer with any result.
    pub fn answer(&self, number: u64, result: Result<Response, Error>) {
        let before = self.0.lock().open.insert(number, Open::Answered(result));
        if let Some(Open::Waits(waker)) = before {
            waker.wake();
        }
    }

    /// As in a real node, the request begins at the first poll.
    async fn send(&self, request: Request, leader: Option<Ballot>) -> Result<Response, Error> {
        self.wait(|mailbox, number| mailbox.sent.push(SentRequest { number, request, leader })).await
    }

    async fn wait(&self, leave_note: impl FnOnce(&mut Mailbox, u64)) -> Result<Response, Error> {
        let number = {
            let mut mailbox = self.0.lock();
            let number = mailbox.requests + 1;
            mailbox.requests = number;
            leave_note(&mut mailbox, number);
            number
        };
        poll_fn(|context| {
            let mut mailbox = self.0.lock();
            if let Some(Open::Answered(result)) = mailbox.open.remove(&number) {
                return Poll::Ready(result);
            }
            mailbox.open.insert(number, Open::Waits(context.waker().clone()));
            Poll::Pending
        })
        .await
    }
}

/// A simulated node runs the API only once tables are switched on.
impl Backend for SimBackend {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(self.send(request, None))
    }

    fn activate(&self, _: Feature) -> BoxFuture<'_, Result<(), DatabaseError>> {
        Box::pin(ready(Ok(())))
    }

    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, DatabaseError>> {
        Box::pin(ready(Ok(true)))
    }

    fn partitions(&self) -> PartitionCount {
        self.0.lock().partitions
    }

    fn losses(&self) -> u64 {
        self.0.lock().losses
    }

    fn awaits_acceptance(&self) -> bool {
        self.0.lock().awaits_acceptance
    }

    fn tombstone_ms(&self) -> u64 {
        TOMBSTONE_MS
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move { drop(self.wait(|mailbox, number| mailbox.timers.push(Timer { number, ms })).await) })
    }

    fn now_ms(&self) -> u64 {
        self.0.lock().now_ms
    }

    fn wall_clock(&self) -> WallClock {
        self.0.lock().wall_clock
    }

    fn token_ms(&self) -> u64 {
        TOKEN_MS
    }

    /// Shards roll over and split many times in most runs. No record gets too old, whatever the clocks do.
    fn is_full(&self, partition: u16) -> bool {
        self.0.lock().full.contains(&partition)
    }

    fn stream_limits(&self) -> StreamLimits {
        let retention_ms = u64::MAX / 4;
        let retention_min_ms = u64::MAX / 4;
        let shard_ms = if self.0.lock().has_long_shards { StreamLimits::default().shard_ms } else { 1500 };
        StreamLimits { shard_ms, split_bytes_per_s: 2000, retention_ms, retention_min_ms, ..Default::default() }
    }

    fn random(&self) -> u64 {
        self.0.lock().rng.next()
    }
}

impl TaskBackend for SimBackend {
    fn leaderships(&self) -> Vec<Leadership> {
        self.0.lock().leaderships.clone()
    }

    fn leadership(&self, partition: u16) -> Option<Leadership> {
        self.0.lock().leaderships.iter().copied().find(|leadership| leadership.partition == partition)
    }

    fn log_bytes_max(&self) -> u64 {
        u64::MAX
    }

    fn bytes_per_s(&self) -> u64 {
        1 << 20
    }

    fn is_any_node_strained(&self) -> bool {
        self.0.lock().is_strained
    }

    fn full_partitions(&self) -> Vec<u16> {
        self.0.lock().full.clone()
    }

    fn request_as_leader(&self, ballot: Ballot, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(self.send(request, Some(ballot)))
    }
}
