//! The messages between clients and nodes, and between nodes. They match the real node's messages, without their
//! encoding.

use bytes::Bytes;
use dynamo_maintenance::{Answer as KeepAnswer, Question};
use dynamo_quorum::Refusal;
use dynamo_ring::NodeId;
use dynamo_version::Mode;
use smallvec::SmallVec;

use crate::history::WriteId;

/// A client's request.
#[derive(Debug, Clone)]
pub struct ClientRequest {
    /// The client, and the number of its attempt.
    pub client: u8,
    pub attempt: u32,
    pub key: u16,
    pub ask: Ask,
}

/// A client's operation.
#[derive(Debug, Clone)]
pub enum Ask {
    Get,
    Write(WriteAsk),
}

/// A put or, without a value, a delete.
#[derive(Debug, Clone)]
pub struct WriteAsk {
    pub write: WriteId,
    pub value: Option<Bytes>,
    pub context: Bytes,
}

/// The answer to a client, or why its request was refused.
pub type Answer = Result<Response, Refused>;

/// A successful answer.
#[derive(Debug, Clone)]
pub enum Response {
    Got {
        values: SmallVec<[Bytes; 2]>,
        /// Deletes among the siblings. A client does not see them, but its context covers them.
        deletes: SmallVec<[WriteId; 1]>,
        context: Bytes,
    },
    Written {
        context: Bytes,
    },
}

/// Why a request was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refused {
    /// Too few replicas for R or W. `begun` says whether some may have the write.
    NotEnough {
        begun: bool,
        timed_out: bool,
    },
    UnknownBucket,
    BadContext,
    DiskFull,
    TooManySiblings,
    NotReady,
    CoordinatorLost,
    Internal,
}

/// A request to a replica. The sender numbers its requests. For number 0 it expects no reply.
#[derive(Debug, Clone)]
pub struct ReplicaRequest {
    pub id: u64,
    /// The sender's ring epoch.
    pub epoch: u64,
    pub ask: ReplicaAsk,
}

#[derive(Debug, Clone)]
pub enum ReplicaAsk {
    Write(ReplicaWrite),
    Read {
        key: u16,
        digest: bool,
        strict: bool,
    },
    /// A client's write that this node should coordinate.
    Put {
        key: u16,
        write: WriteAsk,
    },
    /// A question from the sender's maintenance (`Maintenance`).
    Keep(Box<Question>),
}

#[derive(Debug, Clone)]
pub struct ReplicaWrite {
    pub key: u16,
    pub set: Bytes,
    pub digest: u64,
    pub mode: Mode,
    pub hint_for: Option<NodeId>,
    pub sync: bool,
    /// Why it is sent.
    pub why: Why,
}

/// The reason for a replica write. Nodes ignore it. It is for the trace and the coverage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Why {
    Put,
    Repair,
    Handoff,
}

/// A replica's reply.
#[derive(Debug, Clone)]
pub struct ReplicaReply {
    pub id: u64,
    pub reply: Reply,
}

#[derive(Debug, Clone)]
pub enum Reply {
    Ack {
        durable: bool,
    },
    State(Option<(Bytes, u64)>),
    Put(Answer),
    /// The answer to a question of a peer's maintenance.
    Keep(Box<KeepAnswer>),
    /// A refusal, with the refusing node's epoch if the epoch is the reason, and otherwise 0.
    Refusal(Refusal, u64),
}

/// One of the two streams to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// For requests on which a client waits, and for their read repairs.
    Foreground,
    /// For hinted handoff and the messages of maintenance.
    Background,
}

/// Why a connection failed or was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lost {
    /// No process listens there, or the peer closed the connection.
    Refused,
    /// There was no answer in time.
    Timeout,
}
