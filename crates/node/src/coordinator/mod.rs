//! Coordinates clients' requests (§4.5, 6.4). Each request has one state machine of the crate `quorum`, which this
//! module drives.
//!
//! There is no task per request and none per replica call. A request is an entry in a [`Table`]. When there is news of
//! it, the link's reader, an engine thread or the ticker runs one step of its machine under the entry's lock, and
//! carries out the effects: it queues a message or an engine operation, or gives the answer. No step waits for
//! anything. No step begins another request, because that would lock a second entry.

mod again;
mod answers;
mod forward;
mod get;
mod put;
pub mod reply;
mod table;
mod ticker;

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use bytes::Bytes;
use dynamo_quorum::{Durability, Refusal};
use dynamo_ring::{NodeId, Partition, Position};
use dynamo_storage::{Op, Read, RecordKey, StoreError};
use dynamo_version::{Causality, ContextCodec, Timestamp};
use dynamo_wire::v1::{ErrorCode, ReplicaRefusal, ReplicaReply, ReplicaRequest, replica_reply::Reply};

use self::{
    again::Again,
    answers::bad_context,
    forward::ForwardEntry,
    get::GetEntry,
    put::{PutEntry, Write},
    table::{Ended, Table},
    ticker::Ticker,
};
pub use self::{
    answers::{refusal_of_store, refusal_of_wire, wire_refusal},
    table::RequestId,
};
use crate::{
    cluster::{
        Cluster, Standing, View,
        buckets::{BucketSettings, Buckets},
    },
    coordinator::reply::{ClientRequest, Refused, ReplyTo},
    handoff::HandoffEvents,
    maintenance::{MaintenanceEvent, MaintenanceQueue},
    net::{connection_error::Lost, link::Class},
    store::{Done, LocalStore},
    system::clock::Clock,
    telemetry::metrics::NodeMetrics,
};

/// Limits for clients' requests.
#[derive(Debug, Clone, Copy)]
pub struct RequestLimits {
    /// Bytes of a key.
    pub key_bytes: usize,
    /// Bytes of a value.
    pub value_bytes: usize,
    /// Items of a batch.
    pub batch_items: usize,
    /// Unanswered requests of one session.
    pub session_inflight: usize,
    /// Unfinished requests of the whole node. Further ones are refused as overload.
    pub inflight: usize,
}

/// Timeouts of requests, in microseconds.
#[derive(Debug, Clone, Copy)]
pub struct RequestTimes {
    /// For the whole request.
    pub deadline_us: u64,
    /// For one replica, before another one is asked too.
    pub replica_us: u64,
    /// For the first replicas of a read, before one more is asked. `None`: the observed 95th percentile.
    pub hedge_us: Option<u64>,
}

/// The parts of a coordinator.
pub struct Parts {
    /// The ring, and the state of its members.
    pub cluster: Arc<Cluster>,
    /// The buckets.
    pub buckets: Arc<Buckets>,
    /// Seals and checks clients' contexts.
    pub contexts: ContextCodec,
    /// This node's own store.
    pub store: Arc<LocalStore>,
    /// Is told about stored hints.
    pub handoff: HandoffEvents,
    /// Is told about peers with another ring.
    pub maintenance: MaintenanceQueue,
    /// Limits for requests.
    pub limits: RequestLimits,
    /// Timeouts of requests.
    pub times: RequestTimes,
    /// What an acknowledgement promises (§6.1).
    pub durability: Durability,
    /// The node's clock.
    pub clock: Clock,
    /// The node's metrics.
    pub metrics: Arc<NodeMetrics>,
    /// Engine threads start tasks on it.
    pub runtime: tokio::runtime::Handle,
}

/// Coordinates all requests of this node. Services, links and engine threads share it.
pub struct Coordinator {
    parts: Parts,
    table: Table<Entry>,
    ticker: Ticker,
    again: Again,
    /// When a stream to a peer last broke. 0: never.
    broke_us: AtomicU64,
    hedge_us: AtomicU64,
    starting: AtomicBool,
    stopping: AtomicBool,
}

impl std::ops::Deref for Coordinator {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.parts
    }
}

/// A request in flight.
enum Entry {
    Get(GetEntry),
    Put(PutEntry),
    Forward(ForwardEntry),
}

/// The delay of hedged reads until enough reads were measured.
const HEDGE_DEFAULT_US: u64 = 20_000;
/// The shortest delay. Hedging sooner costs more reads than it saves time.
const HEDGE_MIN_US: u64 = 1_000;

impl Coordinator {
    /// A coordinator without requests.
    pub fn new(parts: Parts) -> Arc<Self> {
        let hedge_us = AtomicU64::new(parts.times.hedge_us.unwrap_or(HEDGE_DEFAULT_US));
        Arc::new(Self {
            parts,
            table: Table::new(),
            ticker: Ticker::default(),
            again: Again::default(),
            broke_us: AtomicU64::new(0),
            hedge_us,
            starting: AtomicBool::new(true),
            stopping: AtomicBool::new(false),
        })
    }

    /// Starts a request. The answer goes to `reply`, at once or later.
    pub fn begin(self: &Arc<Self>, request: ClientRequest, reply: ReplyTo) {
        let (starting, stopping) = (self.starting.load(Ordering::Relaxed), self.stopping.load(Ordering::Relaxed));
        if starting || stopping {
            let what = if stopping { "stopping" } else { "starting" };
            let message = format!("the node is {what}: nothing was read or written; ask another node");
            return self.refuse(Refused::new(ErrorCode::NotReady, message), reply);
        }
        if self.table.len() >= self.limits.inflight {
            let message = format!(
                "the node has {} requests in flight, its limit: nothing was read or written; try again or ask another node",
                self.limits.inflight
            );
            return self.refuse(Refused::new(ErrorCode::Overloaded, message), reply);
        }
        match request {
            ClientRequest::Get(get) => self.begin_get(get, reply),
            ClientRequest::Put(put) => self.begin_write(Write::from_put(put), reply),
            ClientRequest::Delete(delete) => self.begin_write(Write::from_delete(delete), reply),
            ClientRequest::Forwarded(put) => self.begin_write(Write::from_peer(put), reply),
        }
    }

    /// Accepts requests from now on.
    pub fn open(&self) {
        self.starting.store(false, Ordering::Relaxed);
    }

    /// Refuses new requests from now on. Those in flight continue.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    /// The number of unfinished requests.
    pub fn in_flight(&self) -> usize {
        self.table.len() + self.again.len()
    }

    /// Sets the delay of hedged reads to the 95th percentile of recent reads.
    pub fn adapt_hedging(&self) {
        if self.times.hedge_us.is_none()
            && let Some(p95) = self.metrics.p95_get_us()
        {
            self.hedge_us.store(p95.max(HEDGE_MIN_US), Ordering::Relaxed);
        }
    }

    /// A peer's reply has arrived.
    pub fn on_reply(self: &Arc<Self>, from: NodeId, ReplicaReply { id, reply }: ReplicaReply) {
        let id = RequestId(id);
        match reply {
            Some(Reply::Ack(ack)) => self.put_acked(id, from, ack.durable),
            Some(Reply::State(state)) => self.got_state(id, from, state),
            Some(Reply::Put(result)) => self.forwarded(id, from, result),
            Some(Reply::Refusal(refusal)) => {
                self.compare_rings(from, &refusal);
                self.on_refusal(id, from, answers::refusal_of_wire(&refusal));
            }
            Some(Reply::Keep(_) | Reply::End(_)) | None => self.on_refusal(id, from, Refusal::Invalid),
        }
    }

    /// If the peer refused because of its ring's epoch, one of the two nodes has an older ring. That one gets the
    /// newer ring.
    fn compare_rings(&self, peer: NodeId, refusal: &ReplicaRefusal) {
        if refusal.epoch == 0 {
            return;
        }
        match refusal.epoch.cmp(&self.epoch()) {
            std::cmp::Ordering::Greater => self.maintenance.send(MaintenanceEvent::Newer(peer)),
            std::cmp::Ordering::Less => self.maintenance.send(MaintenanceEvent::Behind(peer)),
            std::cmp::Ordering::Equal => {}
        }
    }

    fn on_refusal(self: &Arc<Self>, id: RequestId, from: NodeId, refusal: Refusal) {
        self.table.step(id, |entry| self.refused_by(id, entry, from, refusal));
    }

    fn refused_by(self: &Arc<Self>, id: RequestId, entry: &mut Entry, from: NodeId, refusal: Refusal) -> Ended {
        match entry {
            Entry::Put(put) => self.put_refused(id, put, from, refusal),
            Entry::Get(get) => self.get_refused(id, get, from, refusal),
            Entry::Forward(forward) => self.forward_refused(id, forward, from, refusal),
        }
    }

    /// `peer` will not reply to anything that was sent so far. If it closed the stream in order ([`Lost::Ended`]), it
    /// has begun none of these requests.
    pub fn peer_lost(self: &Arc<Self>, peer: NodeId, lost: Lost) {
        if lost == Lost::Broke {
            self.broke_us.store(self.clock.now_us(), Ordering::Relaxed);
        }
        let refusal = if lost == Lost::Ended { Refusal::Stopping } else { Refusal::Unreachable };
        self.table.sweep(|id, entry| self.refused_by(id, entry, peer, refusal));
    }

    fn insert(&self, entry: Entry) -> RequestId {
        let id = self.table.insert(entry);
        self.ticker.wake();
        id
    }

    /// Answers a request with an error, and counts it.
    pub fn refuse(&self, refused: Refused, reply: ReplyTo) {
        self.metrics.refused(refused.code);
        reply.give(Err(refused));
    }

    fn epoch(&self) -> u64 {
        self.cluster.view().ring.epoch()
    }

    /// Queues a request for a peer.
    fn send(&self, to: NodeId, request: ReplicaRequest) -> Result<(), Refusal> {
        let view = self.cluster.view();
        let links = view.peer(to).and_then(|peer| peer.links.as_ref()).ok_or(Refusal::Unreachable)?;
        links.of(Class::Foreground).send(request).map_err(|_| Refusal::Unreachable)
    }

    /// Queues an engine operation. If the queue is full, that is reported like any other result, from another thread.
    fn submit(&self, op: Op, done: Done) {
        if let Err((done, busy)) = self.store.submit(op, done) {
            done.not_taken(busy);
        }
    }

    fn read(&self, read: Read, done: Done) {
        if let Err((done, busy)) = self.store.read(read, done) {
            done.not_taken(busy);
        }
    }

    /// Marks this node as read-only if its disk failed, so that the next write goes to another node at once.
    fn store_failed(&self, error: &StoreError) {
        self.metrics.engine_errors.increment(1);
        self.report_damage(error);
        if matches!(error, StoreError::DiskFull | StoreError::DiskFailing(_) | StoreError::InDoubt(_)) {
            self.cluster.view().me().set_standing(Standing::ReadOnly);
        }
    }

    /// Reports a damaged record. The node's maintenance fetches it from the other homes.
    fn report_damage(&self, error: &StoreError) {
        if let StoreError::Corrupt { record: Some(record), .. } = error {
            self.maintenance.send(MaintenanceEvent::Damaged(record.as_bytes().clone()));
        }
    }

    fn address(&self, view: &View, bucket: &BucketSettings, key: &Bytes) -> Result<(Partition, RecordKey), Refused> {
        let limit = self.limits.key_bytes;
        if key.is_empty() || key.len() > limit {
            let what =
                if key.is_empty() { "the key is empty".to_owned() } else { format!("the key has {} bytes", key.len()) };
            let message = format!("{what}: keys have 1 to {limit} bytes; nothing was read or written");
            return Err(Refused::new(ErrorCode::InvalidArgument, message));
        }
        let partition = view.ring.partitions().partition_of(Position::of(key));
        let record = RecordKey::new(partition, bucket.name.as_bytes(), key, None).map_err(|error| {
            Refused::new(ErrorCode::InvalidArgument, format!("{error}: nothing was read or written"))
        })?;
        Ok((partition, record))
    }

    fn check_value(&self, value: &Bytes) -> Result<(), Refused> {
        let limit = self.limits.value_bytes;
        if value.len() <= limit {
            return Ok(());
        }
        let message = format!(
            "the value has {} bytes, the limit is {limit} (limits.value_bytes): nothing was written; split it, or store it elsewhere and keep a reference here",
            value.len()
        );
        Err(Refused::new(ErrorCode::InvalidArgument, message))
    }

    fn open_context(
        &self,
        bucket: &BucketSettings,
        key: &[u8],
        context: &[u8],
    ) -> Result<(Causality, Timestamp), Refused> {
        if context.is_empty() {
            return Ok((Causality::default(), Timestamp(0)));
        }
        self.contexts.open(&bucket.name, key, context).map_err(|error| bad_context(&error))
    }
}

/// The R or W of a request. If the request names none, the bucket's value is used, or else a majority of N.
fn quorum(letter: char, asked: u32, bucket: Option<u8>, n: u8) -> Result<u8, Refused> {
    match u8::try_from(asked) {
        Ok(0) => Ok(bucket.unwrap_or(n / 2 + 1).min(n)),
        Ok(asked) if asked <= n => Ok(asked),
        _ => Err(Refused::new(
            ErrorCode::InvalidArgument,
            format!(
                "{letter} = {asked} is more than the N = {n} replicas of a key: nothing was read or written; choose {letter} from 1 to {n}"
            ),
        )),
    }
}
