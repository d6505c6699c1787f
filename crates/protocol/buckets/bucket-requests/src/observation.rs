//! What the request path reports. The node makes metrics and log lines of it, and the simulator traces and coverage.

use dynamo_quorum::NotEnough;
use dynamo_ring::NodeId;
use dynamo_store::{RecordKey, StoreError};
use dynamo_version::SiblingSet;

use crate::{buckets::BucketSettings, replica::Rejection};

/// Something that happened. No safety rule depends on what the host does with it.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "each variant's text explains its fields")]
pub enum Observation<'a> {
    /// A get has its R responses. They have `diverged` if they differ.
    Got { took_us: u64, diverged: bool },
    /// A get answers with these versions.
    Found { bucket: &'a BucketSettings, key: &'a [u8], set: &'a SiblingSet, values: usize, context_bytes: usize },
    /// A get asks one more replica, because the others are slow.
    Hedged,
    /// A get sends the merged state to a stale replica.
    Repair { to: NodeId },
    /// A get has failed.
    GetFailed(&'a NotEnough),

    /// A write is forwarded to a replica.
    Forwarded,
    /// A replica has written nothing of a forwarded write, so another node gets it.
    ForwardRefused,
    /// A fallback coordinates a write.
    FallbackCoordinates,
    /// A write is refused because this node is no member of the ring.
    NoMember,
    /// A write has its version. The key now has so many `siblings`.
    Minted { siblings: usize, context_bytes: usize },
    /// The store has refused to create a version.
    NotMinted,
    /// A write is sent to a replica, which may be this node.
    WriteSent { to: NodeId, hint_for: Option<NodeId>, sync: bool },
    /// The coordinator keeps a hint itself: a `copy` of the write, or else a note that refers to its own record.
    KeepsHint { replica: NodeId, copy: bool },
    /// Such a hint was `stored`, or could not be.
    KeptHint { stored: bool },
    /// A write is acknowledged. `acks` nodes have it, `hinted` of them as a hint.
    Acknowledged { took_us: u64, acks: u8, hinted: u8 },
    /// A write has failed.
    WriteFailed(&'a NotEnough),

    /// A request was answered late. The `late` nodes have sent the last reply, or none so far.
    Slow { operation: &'static str, bucket: &'a str, partition: u16, took_us: u64, late: &'a [NodeId] },
    /// Too few nodes are up, so a request may also ask one that is believed to be down.
    AsksDownNode,
    /// A request waits for another attempt. A partition was `sealed`, or else a stream is being opened.
    Retry { sealed: bool },
    /// A write is sent again: as it was made, or `from_record` of this node.
    Resent { from_record: bool },
    /// An operation of a request that this node coordinates has failed in the store.
    StoreFailed,
    /// Read repair could not update this node's own copy.
    RepairFailed(&'a StoreError),
    /// This node does not serve a request as a replica.
    Rejected(&'a Rejection),

    /// A hint for `target` is sent `to` a node, which may be this one.
    HintSent { target: NodeId, to: NodeId, record: &'a RecordKey, digest: u64 },
    /// A hint was confirmed. It is `dropped`, unless it has changed since it was sent.
    HintConfirmed { dropped: bool },
    /// The receiver has refused a hint.
    HintRefused { target: NodeId },
    /// A stream has ended while hints were on their way.
    HintsInterrupted,
    /// A hint is held back, because this node is in quarantine.
    HintQuarantined,
    /// A hint can't be read.
    HintUnreadable { target: NodeId, error: &'a StoreError },
    /// A hint can't be merged into this node's own record.
    HintNotMerged { target: NodeId, error: &'a StoreError },
}
