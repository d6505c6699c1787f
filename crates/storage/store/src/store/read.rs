//! The reads that a store takes. `crate::reads` serves them.

use bytes::Bytes;
use dynamo_ring::{NodeId, Partition};
use dynamo_version::Mode;
use smallvec::SmallVec;

use crate::{key::RecordKey, reads::RangeRead, tables::TableRead};

/// A request. Any reading thread answers it, from the state at some moment after it was submitted.
#[derive(Clone, Debug)]
pub enum Read {
    /// The state of a record.
    State {
        /// Which record.
        key: RecordKey,
        /// The nodes whose hints are merged into the response, if this node is no replica of the key. The node's own
        /// record is always read, too.
        hints: SmallVec<NodeId, 2>,
        /// The mode in which the states are merged.
        mode: Mode,
        /// As in [`Op::Write`](super::Op::Write). `u64::MAX` if this node is not asked as a replica.
        epoch: u64,
        /// Return only the digest, without the set. The checksum is verified all the same.
        digest_only: bool,
    },
    /// A page of the hints for a target, in key order.
    HintPage {
        /// The node that the hint is for.
        target: NodeId,
        /// Begin after this key. Pass the last one of the page before.
        after: Option<RecordKey>,
        /// At most this many.
        limit: usize,
    },
    /// The state that a hint delivers. For a note, this is the node's own record.
    Hint {
        /// The node that the hint is for.
        target: NodeId,
        /// Which record.
        key: RecordKey,
    },
    /// A page of a partition's records, in key order.
    Scan {
        /// Which partition.
        partition: Partition,
        /// Begin after this key.
        after: Option<RecordKey>,
        /// At most this many records.
        limit: usize,
        /// Stop after the record that reaches this many bytes.
        bytes_max: usize,
    },
    /// The records and hints in a range of a partition's keys.
    Range(Box<RangeRead>),
    /// The keys and digests of the records in one leaf of a partition's hash tree, in key order.
    Leaf {
        /// Which partition.
        partition: Partition,
        /// Which leaf.
        leaf: u32,
        /// Only keys greater than this. Any bytes are valid.
        after: Option<Bytes>,
        /// At most this many. At least 1 is read.
        entries_max: usize,
        /// Stop after the key that reaches this many bytes of keys.
        bytes_max: usize,
    },
    /// Several records by their keys.
    Records {
        /// Which.
        keys: Vec<RecordKey>,
        /// Stop after the record that reaches this many bytes.
        bytes_max: usize,
    },
    /// Whether this node holds any hint for keys of a partition.
    HintsOf {
        /// Which partition.
        partition: Partition,
    },
    /// The digests of several records. Each record is read and checked completely.
    Digests {
        /// Which.
        keys: Vec<RecordKey>,
    },
    /// The partitions for whose keys this node holds hints, and how many hints it has stored in this run. See
    /// [`Hinted`](super::Hinted).
    Hinted,
    /// A request about the tables of a partition.
    Table(u16, Box<TableRead>),
    /// A page of the items that were quarantined.
    Quarantine {
        /// Begin after the item with this [`meta_key`](crate::tables::QuarantinedItem::meta_key).
        after: Option<Bytes>,
    },
    /// A value set by `PutMeta`.
    Meta {
        /// The name under which the value was stored.
        key: Bytes,
    },
}
