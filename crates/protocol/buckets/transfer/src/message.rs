//! What two replicas say to each other while one compares a partition with the other and moves what is missing (§4.7,
//! 4.9).
//!
//! One side asks ([`crate::Comparison`]). The other answers ([`crate::SyncResponder`]), and keeps nothing between
//! requests. Every response names the epoch in which it was given, and says whether the partition was sealed.
//! `encode.rs` describes the encoding.

use bytes::Bytes;
use dynamo_merkle::{self as merkle, Call, Key, Shape};

/// A request about one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SyncRequest {
    /// The request's name: the partition, the comparison, and a number. Steps down the tree have their own numbers.
    pub call: Call,
    /// The ring's epoch at the asking node. A node with another epoch refuses.
    pub epoch: u64,
    /// The request itself.
    pub body: SyncRequestBody,
}

/// The kinds of requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SyncRequestBody {
    /// Asks where the two trees differ.
    Tree {
        /// The shape of the asking side's tree.
        shape: Shape,
        /// The step down the tree.
        body: merkle::TreeRequestBody,
    },
    /// Asks for the receiver's states of these keys.
    Fetch {
        /// At least one.
        keys: Vec<Key>,
        /// No further state once there are this many bytes of keys and states. The first one comes in any case.
        bytes_max: u32,
    },
    /// Asks the receiver to merge these states durably.
    Push(Vec<Record>),
    /// Asks for the next records of the partition, in order of keys.
    Page {
        /// Only keys greater than this. None means from the first.
        after: Option<Key>,
        /// No further record once there are this many bytes. The first one comes in any case.
        bytes_max: u32,
    },
}

/// A key and its state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    /// The key, as the store has it.
    pub key: Key,
    /// The encoded state.
    pub set: Bytes,
    /// The state's digest, as the sender knows it. The trees are made of these digests.
    pub digest: u64,
}

impl Record {
    /// The size of key and state.
    pub fn bytes(&self) -> u64 {
        (self.key.len() + self.set.len()) as u64
    }
}

/// What a store has for a key that was asked for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Stored {
    /// A state.
    State {
        /// The encoded state.
        set: Bytes,
        /// The digest of this state.
        digest: u64,
    },
    /// Nothing, or nothing any more.
    Absent,
    /// A record that cannot be read. This is not the same as "nothing".
    Damaged,
}

impl Stored {
    /// The size of the state, without its key.
    pub fn set_bytes(&self) -> u64 {
        if let Stored::State { set, .. } = self { set.len() as u64 } else { 0 }
    }
}

/// A part of a partition, in order of keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    /// The records, in order.
    pub records: Vec<Record>,
    /// How many records in this range could not be read. They are not among `records`.
    pub damaged: u32,
    /// The range goes up to this key, and the next page begins after it. None means that the range goes to the
    /// partition's end.
    pub resume_after: Option<Key>,
}

/// The response to a [`SyncRequest`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SyncResponse {
    /// The request's name.
    pub call: Call,
    /// The epoch at the answering node.
    pub epoch: u64,
    /// Whether the answering node had sealed the partition for this epoch when the request came. If so, everything
    /// that it will ever apply in this epoch had been applied.
    pub sealed: bool,
    /// Whether the answering node was complete when the request came: it had everything that it ever acknowledged of
    /// the partition, in any incarnation of its disk.
    pub is_complete: bool,
    /// The response itself.
    pub body: SyncResponseBody,
}

/// The kinds of responses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SyncResponseBody {
    /// The response to [`SyncRequestBody::Tree`]. Never [`merkle::TreeResponseBody::Refused`], because
    /// [`SyncResponseBody::Refused`] is used for that.
    Tree(merkle::TreeResponseBody),
    /// The response to [`SyncRequestBody::Fetch`]: the states of the first, or first few, of the keys, in their order.
    /// The others have to be asked for again.
    Fetched(Vec<Stored>),
    /// The response to [`SyncRequestBody::Push`]: the records were merged durably, except for `refused` of them.
    Pushed {
        /// Records that the answering node cannot merge, because its own record is damaged or the pushed one makes no
        /// sense.
        refused: u32,
    },
    /// The response to [`SyncRequestBody::Page`].
    Page(Page),
    /// A refusal of any request.
    Refused(Refused),
}

/// Why a request was refused. Nothing of it was done. Only with [`Refused::Failed`] a part may have been.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refused {
    /// The answering node has another epoch ([`SyncResponse::epoch`]).
    Epoch,
    /// The answering node does not serve this partition to this peer in this epoch.
    NotServed,
    /// The answering node has sealed the partition, and accepts no more states in this epoch.
    Sealed,
    /// The answering node's tree has another shape.
    Shape,
    /// The answering node has too much to do.
    Busy,
    /// The answering node's disk is full.
    DiskFull,
    /// The answering node's store failed.
    Failed,
}

/// A store could not be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StoreFailed;

/// Why a store did not merge records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MergeRefusal {
    /// All other records were merged durably. These make no sense, or are damaged at this node.
    Some {
        /// How many were not merged.
        keys: u32,
    },
    /// This node has sealed the partition. Nothing was merged.
    Sealed,
    /// This node's ring has another epoch by now. Nothing was merged.
    Outdated {
        /// This node's epoch.
        epoch: u64,
    },
    /// The disk is full. A part may have been merged.
    DiskFull,
    /// The store failed. A part may have been merged.
    Failed,
}

/// How many items of these sizes fit within a limit. None begins beyond the limit, and the first one always fits.
pub(crate) fn count_fitting(sizes: impl Iterator<Item = u64>, bytes_max: u32) -> usize {
    let mut count = 0;
    let mut bytes = 0;
    for size in sizes {
        if count > 0 && bytes >= u64::from(bytes_max) {
            break;
        }
        count += 1;
        bytes += size;
    }
    count
}
