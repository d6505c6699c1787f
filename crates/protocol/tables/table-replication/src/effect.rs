//! What [`Tables`](crate::router::Tables) asks its driver to do.

use dynamo_item::{Ballot, Error, LogPosition, Response, log::Logged};
use dynamo_ring::NodeId;
use dynamo_store::tables::{TableOp, TableRead};
use smallvec::SmallVec;

use crate::{
    emptiness::EmptyPartitions,
    message::{ReplicationRequest, ReplicationResponse},
};

/// What the driver has to do, in this order. [`Host`](crate::driver::Host) has the contract of each effect.
#[derive(Debug)]
pub(crate) enum Effect {
    /// Send a request to each of these peers, as the call with that number.
    Request { calls: SmallVec<(NodeId, u64), 2>, request: ReplicationRequest },
    /// Answer a peer. `reply_id` is the driver's number for the request.
    Response { reply_id: u64, response: ReplicationResponse },
    /// Queue an operation of the store.
    Submit { io_id: u64, partition: u16, op: TableOp },
    /// Read the store.
    Read { io_id: u64, partition: u16, read: TableRead },
    /// Answer a client. `caller` is the driver's number for the request.
    Reply { caller: u64, result: Result<Response, Error>, attempts: Option<Attempts> },
    /// Collect the views of all shards for a search, and pass them to `Tables::on_views`.
    Views(Box<EmptyPartitions>),
    /// Answer a client's search. The table is empty in each of these partitions after that write.
    FoundEmpty { caller: u64, empty: Vec<(u16, LogPosition)> },
    /// Wake the sender of a change log.
    Logged(Logged),
    /// Report what has happened in a partition.
    Observe(u16, Event),
}

/// Which replicas a request went to. It is only for logs and timelines.
#[derive(Debug, Clone, Copy)]
pub struct Attempts {
    /// The first one.
    pub first: NodeId,
    /// The last one.
    pub last: NodeId,
    /// The request's age at the last attempt.
    pub last_after_us: u64,
    /// The number of attempts.
    pub count: u32,
}

/// What has happened at this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// It has won an election.
    Elected(Ballot),
    /// It has asked a replica with newer items to run for leader.
    Referred,
    /// It has passed the leadership to another replica, with no request open.
    Transferred,
    /// It has stopped leading.
    SteppedDown,
    /// As the leader, it has let a disk without a vote follow.
    Vouched,
    /// As a follower, it has taken so many records or deletions by a comparison.
    Copied(usize),
    /// It has read so many items to let itself or a follower catch up.
    Read(u64),
    /// As a follower, it has traced the histories, which have left so many leaves unexplained.
    Traced(usize),
    /// As a follower, it has held back a response that had overtaken the leader's writes.
    ResponseHeld,
    /// Before it leads, it has restored so many records that a catch-up had changed.
    Reverted(usize),
    /// As the leader, it has handed the partition over to the replicas of the next ring.
    HandedOver,
    /// It has deleted the items of a handed-off partition.
    Forgot,
    /// It has refused a forwarded write that came too late.
    RefusedLate,
    /// It has passed a request to the leader, for a coordinator without a good link to it.
    Relayed,
    /// It has answered an eventually consistent read without being the leader.
    ReadAsFollower,
    /// It has answered an attempt of a write from the idempotency record of another one.
    Deduplicated,
    /// It has run a retry, because the write of its idempotency record is not known to have survived.
    IdempotencyRecordIgnored,
    /// It has found a damaged record.
    Damaged,
}
