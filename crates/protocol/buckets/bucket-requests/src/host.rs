//! The contract between the request path and the program that runs it.

use std::sync::Arc;

use dynamo_peer_link::{Class, Unsent};
use dynamo_ring::{NodeId, Partition, Ring, ring_config::RingConfig};
use dynamo_store::{Op, OpOutcome, Read, RecordKey, StoreError};
use dynamo_version::ContextCodec;
use dynamo_wire::v1::{ReplicaReply, ReplicaRequest, TimelineEvent};

use crate::{
    ClientResult, Observation, PeerStatus, Refused, Request, RequestEvent, RequestId, Settings, Waiter,
    buckets::BucketSettings, hinted_handoff, memory::Lease,
};

/// What the request path can ask about its node.
pub trait NodeContext {
    /// This node.
    fn me(&self) -> NodeId;
    /// Limits and timeouts.
    fn settings(&self) -> &Settings;
    /// Seals and opens clients' contexts.
    fn contexts(&self) -> &ContextCodec;
    /// Whether the node takes requests.
    fn phase(&self) -> Phase;
    /// The number of unfinished requests.
    fn in_flight(&self) -> usize;
    /// A monotonic clock, in microseconds.
    fn now_us(&self) -> u64;
    /// Milliseconds since the Unix epoch. This clock may jump.
    fn wall_ms(&self) -> u64;
    /// The ring configuration. It stays the same during a step, and a later step never gets an older one.
    fn ring_config(&self) -> &RingConfig;
    /// The ring of [`NodeContext::ring_config`].
    fn ring(&self) -> &Ring {
        self.ring_config().ring()
    }
    /// Whether all nodes know the baselines of counters. The nodes that can read agreed buckets do.
    fn knows_baselines(&self) -> bool {
        self.ring_config().buckets().is_some()
    }
    /// What this node believes about the member with this index in the ring.
    fn member(&self, index: usize) -> PeerStatus;
    /// Whether a stream to the peer is open. A node has no stream to itself.
    fn is_connected(&self, peer: NodeId, class: Class) -> bool;
    /// When a foreground stream last ended with [`Lost::Broke`](dynamo_peer_link::Lost::Broke).
    fn last_break_us(&self) -> Option<u64>;
    /// The 95th percentile of recent gets, once there were enough of them.
    fn get_p95_us(&self) -> Option<u64>;
    /// How long a write that has begun may take beyond its deadline. 0 unless most disks are slow.
    fn grace_us(&self) -> u64;
    /// Looks up a bucket, by [`BucketTable::get`](crate::buckets::BucketTable::get).
    fn bucket(&self, name: &str) -> Result<Arc<BucketSettings>, Refused>;
    /// Whether this node has every write of the partition that it ever acknowledged as a replica.
    fn is_complete(&self, partition: Partition) -> bool;
    /// Whether this node's records may be older than the last collection of tombstones.
    fn is_quarantined(&self) -> bool;
}

/// What the request path can make its node do.
///
/// No method waits. Only [`Host::start`] and [`Host::step`] may call back into this crate, and a step calls neither.
/// So a host can hold a request's lock during its step.
pub trait Host: NodeContext {
    /// Where the response to a client's request goes.
    type Caller;
    /// Where the reply to a peer's request goes.
    type ReplyPermit;

    /// Gives the request an id, calls [`Request::start`], and keeps the request until it has ended.
    fn start(&mut self, request: Request<Self::Caller>);
    /// Calls [`Request::step`], unless the request has ended.
    fn step(&mut self, id: RequestId, event: RequestEvent<'_>);
    /// Answers a client. Each request is answered once.
    fn respond(&mut self, caller: Self::Caller, response: ClientResult);
    /// Whether the caller wants its request's timeline.
    fn wants_timeline(_: &Self::Caller) -> bool {
        false
    }
    /// Answers such a caller, when its request has ended.
    fn explain(&mut self, caller: Self::Caller, response: ClientResult, _timeline: Vec<TimelineEvent>) {
        self.respond(caller, response);
    }

    /// Queues a request for a peer. Its reply comes later, or else the end of the stream.
    fn send(&mut self, to: NodeId, class: Class, request: ReplicaRequest) -> Result<(), Unsent>;
    /// Replies to a peer. Each request gets one reply.
    fn reply(&mut self, permit: Self::ReplyPermit, reply: ReplicaReply);
    /// The caller of a write that a peer has forwarded. It is answered with
    /// [`forwarded_reply`](crate::forwarded_reply).
    fn forwarded_by(permit: Self::ReplyPermit, id: u64) -> Self::Caller;

    /// Queues a change of the store. The waiter gets the result later, even if the queue is full.
    fn submit(&mut self, op: Op, waiter: Waiter<Self::ReplyPermit>);
    /// Queues a read of the store. The waiter gets the result later, even if the queue is full.
    fn read(&mut self, read: Read, waiter: Waiter<Self::ReplyPermit>);
    /// Reads at once if the record is in memory. Waking a reading thread would cost several times as much.
    fn read_cached(&mut self, read: &Read) -> Option<Result<OpOutcome, StoreError>>;

    /// Reserves memory for a request, if it is free now. Any amount is granted once other requests hold little.
    fn reserve(&mut self, _bytes: usize) -> Option<Lease> {
        Some(Arc::new(()))
    }
    /// How long the caller's request may wait for memory. It never waits beyond its deadline.
    fn timeout_us(_: &Self::Caller) -> u64 {
        u64::MAX
    }
    /// The size that a large record had lately. 0 if the host does not remember it.
    fn known_size(&self, _: &RecordKey) -> usize {
        0
    }
    /// Reports a record's size, for [`Host::known_size`].
    fn note_size(&mut self, _: &RecordKey, _bytes: usize) {}

    /// A random number.
    fn random(&mut self) -> u64;
    /// Tells another part of the node something that it has to act on.
    fn notify(&mut self, notice: Notice);
    /// Reports what happened, for metrics, logs and traces.
    fn observe(&mut self, observation: Observation<'_>);
}

/// Whether a node takes requests of clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Not yet.
    Starting,
    /// It does.
    Serving,
    /// It only finishes those in flight.
    Stopping,
}

/// Something that another part of the node has to act on.
#[derive(Debug)]
pub enum Notice {
    /// This peer has a newer ring. Maintenance fetches it.
    NewerRing(NodeId),
    /// This peer has an older ring. Maintenance sends it the present one.
    OlderRing(NodeId),
    /// This record is damaged. Maintenance fetches it from the other replicas.
    Damaged(RecordKey),
    /// The disk takes no writes. The host marks this node as read-only, so that the next write is forwarded at once.
    ReadOnly,
    /// A node answered a read after so many microseconds: see [`average_latency_us`](crate::average_latency_us).
    Latency(NodeId, u64),
    /// For [`Handoff::on_event`](crate::Handoff::on_event).
    Handoff(hinted_handoff::Event),
}
