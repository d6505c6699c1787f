//! The messages between the coordinator of a scan and the nodes that it reads. Keys are encoded record keys.

use bytes::Bytes;
use dynamo_item::{enum_codec, struct_codec};

/// What a coordinator asks a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeScanRequest {
    /// The epoch of the coordinator's ring. A node with another epoch answers [`NodeScanResponse::OtherEpoch`].
    pub epoch: u64,
    /// The partition that is scanned.
    pub partition: u16,
    /// What the coordinator wants.
    pub wanted: ScanRequestKind,
}

/// The kinds of requests, in the order in which a coordinator asks them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScanRequestKind {
    /// The partitions for which the node is a holder: [`NodeScanResponse::Holds`].
    Survey,
    /// The node's hints and, if it is no replica, its records.
    Held(Range),
    /// A replica's records.
    States(Range),
    /// A replica's keys and digests.
    Digests {
        /// The keys to list.
        range: Range,
        /// A replica whose hash tree has this root answers [`NodeScanResponse::Same`] instead.
        unless_root: Option<u64>,
    },
    /// Some of a replica's records, by their keys in ascending order.
    Fetch(Vec<Bytes>),
}

/// The keys that a request is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Range {
    /// Only keys greater than this.
    pub after: Bytes,
    /// Only keys up to and including this.
    pub until: Option<Bytes>,
    /// Only keys of these buckets. The names are sorted.
    pub buckets: Vec<Bytes>,
    /// Only records whose key, as the client wrote it, begins with these bytes.
    pub prefix: Bytes,
    /// About how many bytes to read, including the records that are left out.
    pub bytes: u32,
}

/// What a node answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeScanResponse {
    /// The partitions for which the node has hints, or has records and is no replica.
    Holds(Vec<u16>),
    /// What it has read.
    Found(Found),
    /// It is a complete replica, and its hash tree has the root that the request names.
    Same,
    /// Its ring has this epoch, which is not that of the request.
    OtherEpoch(u64),
    /// Its disk failed, or the request makes no sense.
    Failed,
}

/// The records or hints that a node has read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// A key appears once for its record, and once for each of its hints.
    pub entries: Vec<Entry>,
    /// The last key that the node has read, if it stopped early.
    pub cut: Option<Bytes>,
    /// The root of the partition's hash tree before the read.
    pub root: u64,
    /// False if the response may lack writes that the node has acknowledged. Its entries are still valid.
    pub complete: bool,
}

/// A key's state at one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: Bytes,
    /// The digest of the state.
    pub digest: u64,
    /// The encoded sibling set. Empty if only digests were wanted.
    pub set: Bytes,
}

impl NodeScanResponse {
    /// The size of its records.
    pub fn bytes(&self) -> usize {
        let Self::Found(found) = self else { return 0 };
        found.entries.iter().map(|entry| entry.key.len() + entry.set.len()).sum()
    }
}

struct_codec!(NodeScanRequest { epoch, partition, wanted });
struct_codec!(Range { after, until, buckets, prefix, bytes });
struct_codec!(Found { entries, cut, root, complete });
struct_codec!(Entry { key, digest, set });
enum_codec!(ScanRequestKind {
    1 => Survey,
    2 => Held(range),
    3 => States(range),
    4 => Digests { range, unless_root },
    5 => Fetch(keys),
});
enum_codec!(NodeScanResponse {
    1 => Holds(partitions),
    2 => Found(found),
    3 => Same,
    4 => OtherEpoch(epoch),
    5 => Failed,
});
