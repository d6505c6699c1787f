//! What maintenance asks its driver to do, and what the driver reports when that is done.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_transfer::{Record, Stored};

use crate::{
    BucketResult,
    message::{MaintenanceRequest, MaintenanceResponse},
    tombstones::Item,
};

/// What the driver has to do.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Ask a node. Report the result with [`Maintenance::on_response`](crate::Maintenance::on_response), once.
    Request {
        /// The peer that gets the request.
        to: NodeId,
        /// The request's number.
        call: u64,
        /// What the peer is asked.
        request: MaintenanceRequest,
    },
    /// Answer a request that [`Maintenance::on_request`](crate::Maintenance::on_request) was given.
    Response {
        /// The driver's name for the request.
        call: u64,
        /// What to send back to the peer.
        response: MaintenanceResponse,
    },
    /// Do this with the store. Report the result with [`Maintenance::on_stored`](crate::Maintenance::on_stored), once.
    /// Apply changes in the order in which they are given.
    Store {
        /// The number of this operation.
        io_id: u64,
        /// What the store is asked to read or write.
        what: StoreRequest,
    },
    /// A newer ring configuration is durable at this node. Requests use it from now on.
    Adopt {
        /// The register's version.
        version: u64,
        /// The ring configuration.
        ring_config: Arc<RingConfig>,
    },
    /// By partition: whether this node is complete, which means that it has everything that it acknowledged in any
    /// incarnation. It refuses strict reads of the other partitions.
    Complete(Arc<Vec<bool>>),
    /// The result of an administrator's request.
    Done {
        /// The request's number.
        request: u64,
        /// The register's new version, or why there is none.
        result: Result<u64, ChangeError>,
    },
    /// The result of a change of the buckets.
    BucketsChanged {
        /// The request's number.
        request: u64,
        /// How the change of the buckets has ended.
        result: BucketResult,
    },
    /// The result of a quorum read of the register.
    QuorumRead {
        /// The request's number.
        request: u64,
        /// The version that this node has adopted, which was the newest at some moment since the request. Or a sentence
        /// that says why that is not known.
        result: Result<u64, String>,
    },
}

/// A list of effects, in order.
pub type Effects = Vec<Effect>;

/// What maintenance asks of the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreRequest {
    /// Store a value under a name of maintenance's own, durably.
    Put {
        /// The name under which the store keeps the value.
        key: &'static str,
        /// The encoded value, which replaces the stored one.
        value: Bytes,
    },
    /// From now on accept no request of an older epoch for these partitions, and nothing at all that is older than the
    /// watermark (the epoch floor of BUCKETS.md), including hints. This must be durable, with everything that was
    /// applied before.
    Fence {
        /// The partitions whose fences are raised.
        partitions: Vec<u16>,
        /// The ring epoch to which the fences are raised.
        epoch: u64,
        /// The watermark. 0 means that it stays the same.
        watermark: u64,
    },
    /// Merge states, durably.
    Merge {
        /// The partition to which the records belong.
        partition: u16,
        /// The ring epoch that the store checks against the partition's fence.
        epoch: u64,
        /// The states to merge into the stored ones.
        records: Vec<Record>,
    },
    /// Read keys and digests of a leaf of a tree.
    Leaf {
        /// The partition of the tree.
        partition: u16,
        /// The leaf's number in the partition's hash tree.
        leaf: u32,
        /// Only keys greater than this.
        after: Option<Bytes>,
        /// At most this many keys.
        entries_max: usize,
        /// Stop after this many bytes of keys.
        bytes_max: usize,
    },
    /// Read the states of keys.
    Records {
        /// The partition that has the keys.
        partition: u16,
        /// The keys whose states are read.
        keys: Vec<Bytes>,
        /// Stop after this many bytes.
        bytes_max: usize,
    },
    /// Read a page of a partition's records, in key order.
    Page {
        /// Which partition.
        partition: u16,
        /// Only keys greater than this.
        after: Option<Bytes>,
        /// Stop after this many bytes.
        bytes_max: usize,
    },
    /// Read and check some records of a partition.
    Scrub {
        /// Which partition.
        partition: u16,
        /// Only keys greater than this.
        after: Option<Bytes>,
        /// Stop after this many bytes.
        bytes_max: usize,
    },
    /// Remove a record, if it is damaged.
    Mend {
        /// The record's key.
        key: Bytes,
    },
    /// Delete some records of a partition that this node does not serve any more.
    Forget {
        /// Which partition.
        partition: u16,
        /// The epoch in which it does not serve the partition.
        epoch: u64,
        /// At most this many records.
        limit: usize,
    },
    /// Read some records of a partition, and list the *spent* ones. A spent record is a tombstone, or names actors that
    /// are gone and of which no version is left.
    Spent {
        /// Which partition.
        partition: u16,
        /// Only keys greater than this.
        after: Option<Bytes>,
        /// The disks that are gone: node and incarnation.
        retired: Arc<[(u128, u64)]>,
        /// Stop after this many bytes.
        bytes_max: usize,
    },
    /// Read and check some records, and return their digests.
    Digests {
        /// The partition that has the keys.
        partition: u16,
        /// The keys whose digests are read.
        keys: Vec<Bytes>,
    },
    /// Report the partitions for whose keys hints are held, and how often hints were stored.
    Hinted,
    /// Remove spent records, if they still have the named digests. It does no harm if a crash undoes this.
    Collect {
        /// The partition whose tombstones are collected.
        partition: u16,
        /// Keys and digests.
        items: Vec<Item>,
        /// The disks that are gone: node and incarnation.
        retired: Arc<[(u128, u64)]>,
    },
}

/// What the store has done.
#[derive(Debug, Clone, PartialEq)]
pub enum StoreDone {
    /// A value or a fence is durable.
    Durable,
    /// The result of a merge.
    Merged(Result<(), dynamo_transfer::MergeRefusal>),
    /// Keys and digests.
    Leaf {
        /// In key order.
        entries: Vec<dynamo_merkle::Entry>,
        /// Whether there are no more.
        end: bool,
    },
    /// The states of the first, or first few, of the keys.
    Records(Vec<Stored>),
    /// A page.
    Page(dynamo_transfer::Page),
    /// Records were read.
    Scrubbed {
        /// How far records were read: up to this key. None means to the partition's end.
        go_on: Option<Bytes>,
        /// Keys of the damaged records.
        damaged: Vec<Bytes>,
        /// How many bytes were read.
        bytes: u64,
    },
    /// Records were deleted.
    Forgot {
        /// Whether there are more.
        left: bool,
    },
    /// Records were read.
    Spent {
        /// The spent records.
        items: Vec<Item>,
        /// How far records were read: up to this key. None means to the partition's end.
        go_on: Option<Bytes>,
        /// How many bytes were read.
        bytes: u64,
    },
    /// Digests in the order of the request. None if there is no such record, or if it is damaged.
    Digests(Vec<Option<u64>>),
    /// Hints, by the partition of their keys.
    Hinted {
        /// By partition: how often hints were stored since the start. This is counted before looking which hints are
        /// held.
        kept: BTreeMap<u16, u64>,
        /// The partitions for which hints are held.
        held: BTreeSet<u16>,
    },
    /// Spent records were removed.
    Collected {
        /// Tombstones that were removed.
        gone: u32,
        /// Other records, which lost the names of actors.
        pruned: u32,
    },
    /// The store failed, or was too busy.
    Failed,
}

/// Why a change of the register was not made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeError {
    /// The register is not in the state for which the change was planned. Nothing was changed.
    Outdated {
        /// The register's version.
        version: u64,
    },
    /// Too few members answered. Nothing was changed.
    NoMajority(String),
    /// Too few members answered at the end. The change may still be made.
    Unknown,
    /// This node's disk failed, or the node is not ready. Nothing was changed.
    Unable(String),
    /// The change is not possible as it is. The text says why, and that nothing was changed.
    Refused(String),
}

impl std::fmt::Display for ChangeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Outdated { version } => write!(
                f,
                "the ring has changed since (the register has version {version}): nothing was changed; plan again and \
                 look at the new plan"
            ),
            Self::NoMajority(what) => write!(f, "{what}; reads and writes go on meanwhile"),
            Self::Unknown => f.write_str(
                "too few members answered in time: the change may have begun or not; look at `dynamo ring status` \
                 before you try again",
            ),
            Self::Refused(what) => f.write_str(what),
            Self::Unable(what) => write!(f, "{what}: nothing was changed"),
        }
    }
}

impl std::error::Error for ChangeError {}
