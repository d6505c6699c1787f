//! The contract between the driver of maintenance and the program that runs it.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use dynamo_bucket_requests::hinted_handoff;
use dynamo_gossip::Gossip;
use dynamo_maintenance::{
    BucketChange, BucketResult, ChangeError, Maintenance, MaintenanceRequest, MaintenanceResponse, StoreDone,
    StoreRequest, Trees, start::Verdict,
};
use dynamo_peer_link::Unsent;
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_table_replication::Summary;
use dynamo_transfer::Watch;
use dynamo_wire::v1::replica_reply::Reply;

use crate::membership::Upkeep;

/// What maintenance needs from its node.
///
/// No method waits, and none calls the [`Driver`](super::Driver). A method that causes an [`Event`] queues it.
pub trait Host {
    /// Where the response to a peer's request goes.
    type ReplyPermit;

    /// A monotonic clock, in microseconds.
    fn now_us(&self) -> u64;
    /// A random number.
    fn random(&mut self) -> u64;
    /// The store's hash trees.
    fn trees(&self) -> impl Trees;
    /// The state of the store.
    fn store_status(&self) -> StoreStatus;
    /// Reads from gossip. `read` may run under a lock.
    fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T;
    /// How many old replicas a step of a ring change needs: max(R, N - R + 1), for the bucket that needs most.
    fn replicas_needed(&self) -> usize;
    /// The time of a round trip to the most distant zone, in microseconds.
    fn distance_us(&self) -> u64;
    /// The latency of clients' requests since the last result that was not [`ForegroundLatency::Undecided`].
    fn foreground_latency(&mut self, watch: Watch, now_us: u64) -> ForegroundLatency;

    /// Whether the node is this one, or among the peers of the last [`Host::set_view`].
    fn is_in_view(&self, node: NodeId) -> bool;
    /// Those of these peers whose background stream is open.
    fn reachable(&self) -> BTreeSet<NodeId>;
    /// The nodes that are sick and demoted. This node may be one of them.
    fn demoted(&self) -> BTreeSet<NodeId>;
    /// Queues a request on the background stream, as [`request_to_wire`](super::request_to_wire) encodes it. The
    /// driver itself ends a call that has had no reply for too long.
    ///
    /// # Errors
    /// The peer is not in the view, the stream is closed, or its queue is full.
    fn send(&mut self, to: NodeId, call: u64, request: &MaintenanceRequest) -> Result<(), Unsent>;
    /// Answers a peer, as [`response_to_wire`](super::response_to_wire) encodes it.
    fn respond(&mut self, permit: Self::ReplyPermit, id: u64, response: &MaintenanceResponse);
    /// Has the store carry out a request, with a [`Task`](dynamo_maintenance::store::Task). Changes stay in the order
    /// of the calls. The host reports one [`Event::Stored`], also if the store fails or its queue is full.
    fn store(&mut self, io_id: u64, request: StoreRequest);

    /// Switches requests to this ring configuration, and keeps links to these nodes. `peers` may name a node twice, and
    /// may name this node.
    fn set_view(&mut self, version: u64, ring_config: &Arc<RingConfig>, peers: Vec<NodeId>);
    /// Sets for which partitions the node answers strict reads.
    fn set_complete(&mut self, complete: Arc<Vec<bool>>);
    /// Passes what is known about the disk to the request path, the store and the node's lifecycle.
    fn set_disk_status(&mut self, status: DiskStatus);
    /// Calls [`membership::Driver::set_upkeep`](crate::membership::Driver::set_upkeep).
    fn set_upkeep(&mut self, upkeep: Upkeep);
    /// Calls [`membership::Driver::on_ring_changed`](crate::membership::Driver::on_ring_changed).
    fn notify_membership(&mut self, version: u64, ring_config: &RingConfig);
    /// Queues an event for hinted handoff.
    fn notify_handoff(&mut self, event: hinted_handoff::Event);
    /// Calls [`exchange`](dynamo_table_replication::driver::Driver::exchange), and returns the tables' summary.
    fn exchange_with_tables(&mut self, maintenance: &mut Maintenance) -> Summary;
    /// Gives hinted handoff and scans their shares of the background rate, by [`Maintenance::hints_moved`] and
    /// [`Maintenance::scans_moved`].
    fn pace_hints_and_scans(&mut self, maintenance: &mut Maintenance, now_us: u64);

    /// Answers an administrator's request with this number.
    fn respond_to_admin(&mut self, number: u64, response: AdminResponse, maintenance: &Maintenance);
    /// Reports what has happened, for the status, metrics, logs and traces.
    fn observe(&mut self, observation: Observation<'_>, maintenance: &Maintenance);
}

/// What a host reports to the driver.
pub enum Event<ReplyPermit> {
    /// A peer has sent a request.
    Request(PeerRequest<ReplyPermit>),
    /// A peer has replied to a request of [`Host::send`].
    Reply {
        /// The number of that request.
        call: u64,
        /// The peer's response, or its refusal.
        reply: Option<Reply>,
    },
    /// The background stream to this peer has ended. The peer will not answer anything that was asked so far.
    StreamEnded(NodeId),
    /// The store has finished the request with this I/O id.
    Stored(u64, StoreDone),
    /// An administrator has sent a request. The host chooses its number.
    Admin(u64, AdminRequest),
    /// An administrator watches the ring change under way, so the node asks for its progress for a while.
    Watched,
    /// This peer has a newer ring than this node.
    NewerRing(NodeId),
    /// This peer has an older ring.
    OlderRing(NodeId),
    /// Gossip reports which version of the ring configuration a node has.
    Version(NodeId, u64),
    /// A request has found a damaged record with this storage key.
    Damaged(Bytes),
}

/// A peer's request.
pub struct PeerRequest<ReplyPermit> {
    /// The node that has sent the request.
    pub from: NodeId,
    /// The peer's number for the request.
    pub id: u64,
    /// The encoded [`MaintenanceRequest`].
    pub body: Bytes,
    /// Where the response goes.
    pub permit: ReplyPermit,
}

/// An administrator's request. Each gets one [`AdminResponse`].
pub enum AdminRequest {
    /// Replace the ring configuration, if it still has the expected version.
    Change {
        /// The version that the change was planned on.
        expected: u64,
        /// The new ring configuration.
        ring_config: Box<RingConfig>,
    },
    /// Create a bucket, or take a step of its deletion.
    ChangeBuckets(BucketChange),
    /// Check with a majority whether this node knows the newest ring configuration.
    QuorumRead,
    /// Accept the possible loss with this name.
    AcceptLoss(String),
}

/// The result of an [`AdminRequest`].
pub enum AdminResponse {
    /// Of a change, or of the acceptance of a loss: the register's version, or the error.
    Changed(Result<u64, ChangeError>),
    /// Of a change of the buckets.
    BucketsChanged(BucketResult),
    /// Of a quorum read: the newest version, or why it is not known.
    QuorumRead(Result<u64, String>),
}

/// The state of the store.
#[derive(Debug, Clone, Copy)]
pub struct StoreStatus {
    /// The last commit that is durable.
    pub durable: u64,
    /// The bytes of all records and items.
    pub bytes: u64,
    /// Whether the engine's merges fall behind the writes.
    pub are_merges_late: bool,
}

/// What is known about this node's disk.
#[derive(Debug, Clone, Copy)]
pub struct DiskStatus {
    /// What rollback detection has found. The node stops if the verdict
    /// [ends its incarnation](Verdict::ends_incarnation).
    pub verdict: Verdict,
    /// Whether the disk's records may be older than the last collection of tombstones.
    pub is_quarantined: bool,
    /// The incarnation after which the store names new versions.
    pub minting_incarnation: u64,
}

/// The latency of clients' requests in one interval.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ForegroundLatency {
    /// There were too few requests so far. The interval continues.
    Undecided,
    /// There were hardly any requests.
    Idle,
    /// The 99th percentile, in microseconds.
    P99(u64),
}

/// What has happened. Nothing that the driver does depends on what the host makes of it.
pub enum Observation<'a> {
    /// The driver has started.
    Started,
    /// Maintenance has had its tick.
    Ticked,
    /// Maintenance has had its sample of the foreground.
    Sampled,
    /// Requests go by a newer ring configuration.
    Adopted {
        /// The register's version of the ring configuration.
        version: u64,
        /// The ring configuration.
        ring_config: &'a RingConfig,
    },
    /// A peer's request can't be decoded.
    BadRequest {
        /// The node that has sent the request.
        from: NodeId,
        /// What is wrong with the request.
        error: &'a dyn std::fmt::Display,
    },
    /// A peer's response has arrived.
    Response(&'a MaintenanceResponse),
    /// A call has had no reply for too long.
    CallTimedOut,
    /// The node is about to mend the record with this storage key.
    Damaged(&'a [u8]),
}
