//! The messages between nodes about tables, and their encoding by [`Codec`]. Each request gets one response.
//!
//! # Adding a message between replicas
//!
//! 1. Add a variant to [`PartitionRequest`], and to [`ReplicationResponse`] unless a [`Status`] answers it. Give each a
//!    number that was never used, in the `enum_codec!` lists below.
//! 2. Handle the request in `Replica::on_request`, in `replica/dispatch.rs`. Answer it once, with `Node::respond`.
//!    If the response needs the store, call `Node::submit` or `Node::read` with a `Waiter` (`node.rs`) that has the
//!    `reply_id`, and answer in that waiter's arm of `Replica::on_stored`.
//! 3. Send it with `Node::call_replica`. Add a variant to `PendingRequest` in `node.rs`, and take the response in
//!    `Replica::on_response`. That passes the responses to a leader's calls on to `Leader::on_response`.
//! 4. If it carries much data, name it in [`ReplicationRequest::class`], so that it does not delay writes.
//! 5. Pin its bytes in `tests/table/messages.rs`. If it changes a rule, change docs/internals/TABLES.md and the model
//!    in `tests/table/model`.
//!
//! A node of an earlier release answers an unknown request with [`ReplicationResponse::Refused`]. If the sender can
//! go on after that, as after a refused `Relay`, the message needs no version. Otherwise send it only once all members
//! know it (docs/internals/FORMATS.md, "Versions").
//!
//! No message waits for a version at present, so this crate gets none. The first one needs this path:
//!
//! 1. Raise `PEER_PROTOCOL`, and call `protocol_version::known_by_all` with what gossip knows of the members, in
//!    `round_ended` of `node/src/cluster/membership/host.rs`. The simulator's host needs the same.
//! 2. Pass the result through a new setter of the [driver](crate::driver), like `set_wall_clock`, into a field of
//!    `Node`. Each replica has the `Node` at hand when it sends. The field starts at the lowest version.
//!
//! A request that concerns no single replica is a variant of [`ReplicationRequest`]. `router/messages.rs` handles
//! those.

use std::cell::OnceCell;

use bytes::Bytes;
use dynamo_item::{
    Ballot, Error, LogPosition, PartitionRun, Request, Response, TableId, codec::Codec, enum_codec, struct_codec,
};
use dynamo_peer_link::Class;
use dynamo_ring::NodeId;
use dynamo_store::tables::{Change, Chunk, Difference, Extent, HistoryCursor, HistoryPage, Replaced};
use dynamo_wire::v1::{ReplicaReply, ReplicaRequest, TableMessage, replica_reply, replica_request};

use crate::{idempotency::IdempotencyRecord, lineage::Lineage};

/// A request to a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicationRequest {
    /// Whether the peer runs: [`ReplicationResponse::WallPong`].
    WallPing,
    /// A client's request, for the partition's leader: [`ReplicationResponse::Served`].
    Forward {
        /// What the client has asked its coordinator.
        request: Request,
        /// An eventually consistent read must see the writes up to here.
        at_least: LogPosition,
        /// A write may begin only before this time on the receiver's clock. With a read, any time means that only
        /// a replica in touch with its leader should answer.
        before: Option<Moment>,
        /// The sender's promise, if it is a voter. For a consistent read, it counts like the response to a probe.
        promised: Option<Ballot>,
    },
    /// The same, for a replica to pass on to a leader that the sender does not reach well:
    /// [`ReplicationResponse::Served`] or [`ReplicationResponse::RelayLost`].
    Relay {
        /// The node that the sender takes for the leader.
        leader: NodeId,
        /// As in `Forward`.
        request: Request,
        /// As in `Forward`.
        at_least: LogPosition,
        /// As in `Forward`, on the leader's clock.
        before: Option<Moment>,
    },
    /// A request to the peer's replica of a partition.
    Replica {
        /// The partition whose replica gets the request.
        partition: u16,
        /// What that replica is asked.
        request: PartitionRequest,
    },
    /// Where a table is empty: [`ReplicationResponse::Emptiness`].
    Emptiness {
        /// The table whose empty partitions are wanted.
        table: TableId,
        /// Where to look.
        run: PartitionRun,
    },
}

/// A request between two replicas. The response is [`ReplicationResponse::Status`], unless another is named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartitionRequest {
    /// Whether an election could succeed. It changes nothing, so a node that is cut off disturbs no leader.
    Poll {
        /// The sender's ring.
        epoch: u64,
    },
    /// Promise a ballot. A replica refuses while its leader works, so a late candidate interrupts no write.
    Prepare {
        /// The candidate's ballot, which the replica is asked to promise.
        ballot: Ballot,
        /// Whether the last leader has stepped down for the sender.
        successor: bool,
    },
    /// Run for leader now, with a ballot above this one.
    TakeOver(Ballot),
    /// Whether the receiver has promised a higher ballot than the leader's.
    Probe {
        /// The leader's ballot.
        ballot: Ballot,
        /// Up to where its writes are chosen.
        chosen: Option<u64>,
        /// Whether clients wait for the receiver to catch up.
        urgent: bool,
    },
    /// Take the leader's writes from now on, and catch up with the earlier ones.
    Follow {
        /// The leader's last write.
        from: LogPosition,
        /// A quorum has confirmed the leader since the receiver's start with this nonce.
        vouched: Option<u64>,
        /// As in `Probe`.
        urgent: bool,
    },
    /// Apply the leader's next write.
    Append {
        /// Its log position.
        position: LogPosition,
        /// As in `Probe`.
        chosen: Option<u64>,
        /// What it changed.
        changes: Vec<Change>,
        /// What it replaced.
        replaced: Replaced,
    },
    /// The same, for a write whose client may retry it.
    AppendOnce {
        /// It has the write's log position.
        idempotency_record: IdempotencyRecord,
        /// As in `Probe`.
        chosen: Option<u64>,
        /// What it changed.
        changes: Vec<Change>,
        /// What it replaced.
        replaced: Replaced,
    },
    /// Send an idempotency record, if the receiver has it: [`ReplicationResponse::Recalled`].
    Recall {
        /// The id that all attempts of the write share.
        id: u128,
    },
    /// Send the leader's hash tree: [`ReplicationResponse::Outline`].
    Outline {
        /// The leader's ballot.
        ballot: Ballot,
        /// The root of the sender's tree.
        root: u64,
    },
    /// Send a page of the leader's key history: [`ReplicationResponse::History`].
    History {
        /// The leader's ballot.
        ballot: Ballot,
        /// The wanted leaves, in ascending order.
        leaves: Vec<u32>,
        /// The page has what is older than this.
        cursor: HistoryCursor,
    },
    /// Send single records of the leader: [`ReplicationResponse::Difference`].
    Fetch {
        /// The leader's ballot.
        ballot: Ballot,
        /// Their storage keys, in ascending order.
        storage_keys: Vec<Bytes>,
    },
    /// How the sender's items differ from the leader's: [`ReplicationResponse::Difference`].
    Compare {
        /// The leader's ballot.
        ballot: Ballot,
        /// The sender's items.
        chunk: Chunk,
    },
    /// The sender has caught up, so the leader should probe it now.
    CaughtUp,
    /// Promise [`Ballot::seal`] of the epoch, unless a higher ballot than the leader's was promised.
    Seal {
        /// The leader's ballot.
        ballot: Ballot,
        /// The epoch that ends.
        epoch: u64,
    },
}

/// A peer's response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicationResponse {
    /// The peer runs.
    WallPong {
        /// The responder's monotonic clock.
        clock: Moment,
        /// What it can do.
        health: Health,
        /// Its time since 1970. `None` while it does not believe its wall clock.
        wall_ms: Option<u64>,
    },
    /// What became of a forwarded request.
    Served(Served),
    /// The replica's state, after it has durably done what it could.
    Status(Status),
    /// The leader's hash tree, and what else it has.
    Outline {
        /// Its leaves. `None` if the roots are equal.
        leaves: Option<Vec<(u32, u64)>>,
        /// The leader's last write by then.
        at: LogPosition,
        /// Its size and its history.
        extent: Extent,
    },
    /// A page of the leader's history.
    History(HistoryPage),
    /// The result of a comparison.
    Difference {
        /// What the follower has to change.
        difference: Difference,
        /// The leader's last write by then.
        at: LogPosition,
    },
    /// What the replica knows about a client's write.
    Recalled {
        /// Its idempotency record.
        idempotency_record: Option<IdempotencyRecord>,
        /// Which writes have survived.
        lineage: Lineage,
    },
    /// What the peer's replicas know about a table.
    Emptiness {
        /// The peer's ring.
        epoch: u64,
        /// One for each replica.
        views: Vec<ReplicaView>,
    },
    /// The relay has sent the request to the leader, and will get no response. A write may have begun.
    RelayLost,
    /// The peer can't answer this request at present, and has done nothing.
    Refused,
}

/// What a replica knows about a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaView {
    /// The partition of the replica that reports.
    pub partition: u16,
    /// Its promise, if it is a voter.
    pub promised: Option<Ballot>,
    /// The table is empty after this write, which is chosen. The replica has begun no later one.
    pub empty_at: Option<LogPosition>,
    /// Whether it leads.
    pub leads: bool,
}

/// A time on one node's monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// The start of the node to which the clock belongs.
    pub nonce: u64,
    /// Microseconds.
    pub us: u64,
}

/// What a node can do for tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// Everything.
    Ready,
    /// It starts, is about to stop, or is demoted. It leads only if no other replica can.
    Unwilling,
    /// Its disk takes only deletions, or nothing. It leads only if no other replica can.
    ReadOnly,
    /// Nothing: its disk stands still, or may be an old copy.
    Absent,
}

/// The state of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Status {
    /// The highest ballot that it has promised.
    pub promised: Ballot,
    /// The writes that it has durably, without a gap.
    pub complete: LogPosition,
    /// Set if its disk has no vote, because it may have forgotten something: the nonce of the node's start.
    pub blank: Option<u64>,
    /// Whether it takes the writes of the promised ballot.
    pub following: bool,
    /// Whether the leader can't count on it for a write: it still compares itself, or its disk takes nothing.
    pub catching_up: bool,
    /// The node that it takes for a working leader.
    pub leader: Option<NodeId>,
}

/// What a replica did with a client's request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Served {
    /// The request is over.
    Done {
        /// What the client gets.
        result: Result<Response, Error>,
        /// All writes up to here are chosen.
        chosen: LogPosition,
    },
    /// Nothing was written, and the request may be tried again.
    Retry {
        /// Where to try.
        leader: Option<NodeId>,
        /// The error for the client, if no later attempt succeeds.
        why: Error,
    },
    /// The write came too late, and was not begun. This is the receiver's clock.
    Late(Moment),
}

// The gaps are numbers that earlier versions of the protocol have used.
enum_codec!(ReplicationRequest {
    2 => Forward { request, at_least, before, promised },
    3 => Replica { partition, request },
    4 => WallPing,
    5 => Emptiness { table, run },
    6 => Relay { leader, request, at_least, before },
});
enum_codec!(PartitionRequest {
    1 => Poll { epoch },
    2 => Prepare { ballot, successor },
    3 => TakeOver(ballot),
    4 => Probe { ballot, chosen, urgent },
    5 => Follow { from, vouched, urgent },
    6 => Append { position, chosen, changes, replaced },
    8 => Compare { ballot, chunk },
    9 => CaughtUp,
    10 => Seal { ballot, epoch },
    11 => Outline { ballot, root },
    12 => History { ballot, leaves, cursor },
    13 => Fetch { ballot, storage_keys },
    14 => AppendOnce { idempotency_record, chosen, changes, replaced },
    15 => Recall { id },
});
enum_codec!(ReplicationResponse {
    2 => Served(served),
    3 => Status(status),
    5 => Difference { difference, at },
    6 => Refused,
    7 => WallPong { clock, health, wall_ms },
    8 => Outline { leaves, at, extent },
    9 => History(page),
    10 => Recalled { idempotency_record, lineage },
    11 => Emptiness { epoch, views },
    12 => RelayLost,
});
enum_codec!(Health { 1 => Ready, 2 => Unwilling, 3 => ReadOnly, 4 => Absent });
enum_codec!(Served { 1 => Done { result, chosen }, 2 => Retry { leader, why }, 3 => Late(clock) });
struct_codec!(ReplicaView { partition, promised, empty_at, leads });
struct_codec!(Moment { nonce, us });
struct_codec!(Status { promised, complete, blank, following, catching_up, leader });

/// The id of all table messages. No other request has it, so the refusal of a node without tables counts nowhere.
const MESSAGE_ID: u64 = u64::MAX >> 1;

impl ReplicationResponse {
    /// The message that answers the peer's request with this number.
    pub fn to_wire(&self, call: u64) -> ReplicaReply {
        let reply = replica_reply::Reply::Table(TableMessage { call, body: self.encode(), replaced: Bytes::new() });
        ReplicaReply { id: MESSAGE_ID, reply: Some(reply) }
    }
}

/// A request on its way to one or more peers. It is encoded once for all of them.
#[derive(Debug)]
pub struct OutgoingRequest {
    request: ReplicationRequest,
    body: OnceCell<Bytes>,
}

impl From<ReplicationRequest> for OutgoingRequest {
    fn from(request: ReplicationRequest) -> OutgoingRequest {
        OutgoingRequest { request, body: OnceCell::new() }
    }
}

impl OutgoingRequest {
    /// The request.
    pub fn request(&self) -> &ReplicationRequest {
        &self.request
    }

    /// The message that carries it. `epoch` is that of the sender's ring.
    pub fn to_wire(&self, call: u64, epoch: u64) -> ReplicaRequest {
        use PartitionRequest::{Append, AppendOnce};
        let replaced = match &self.request {
            ReplicationRequest::Replica { request: Append { replaced, .. } | AppendOnce { replaced, .. }, .. } => {
                replaced.0.clone()
            }
            _ => Bytes::new(),
        };
        let body = self.body.get_or_init(|| self.request.encode()).clone();
        let request = replica_request::Request::Table(TableMessage { call, body, replaced });
        ReplicaRequest { id: MESSAGE_ID, epoch, request: Some(request) }
    }
}

impl ReplicationRequest {
    /// The request in a message. `None` if it can't be decoded.
    pub fn from_wire(message: TableMessage) -> Option<ReplicationRequest> {
        use PartitionRequest::{Append, AppendOnce};
        let mut request = Self::decode(message.body)?;
        if let Self::Replica { request: Append { replaced, .. } | AppendOnce { replaced, .. }, .. } = &mut request {
            *replaced = Replaced(message.replaced);
        }
        Some(request)
    }

    /// The one partition that it concerns.
    pub(crate) fn partition(&self) -> Option<u16> {
        match self {
            Self::Forward { request, .. } | Self::Relay { request, .. } => Some(request.partition),
            Self::Replica { partition, .. } => Some(*partition),
            Self::WallPing | Self::Emptiness { .. } => None,
        }
    }

    /// The stream that carries the request and its response.
    pub fn class(&self) -> Class {
        let ReplicationRequest::Replica { request, .. } = self else { return Class::Foreground };
        match request {
            PartitionRequest::Compare { .. } | PartitionRequest::History { .. } | PartitionRequest::Fetch { .. } => {
                Class::Background
            }
            _ => Class::Foreground,
        }
    }
}

impl Served {
    pub(crate) fn failed(error: Error) -> Served {
        Served::Done { result: Err(error), chosen: LogPosition::default() }
    }

    pub(crate) fn retry(leader: Option<NodeId>) -> Served {
        Served::Retry { leader, why: Error::NoMajority }
    }
}
