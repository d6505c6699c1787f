//! The messages of gossip: digests and deltas (§4.8), pings on behalf of other nodes, and the bucket table.

use dynamo_ring::{NodeId, buckets::Bucket};

use crate::member::{NodeInfo, Version};

/// What the sender knows, by version (§4.8.1). In a large cluster the digest names only the nodes with the latest
/// updates. Older knowledge is mostly the same everywhere, so a fingerprint stands for it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Digest {
    /// Known nodes, and how new the sender's knowledge of each is.
    pub entries: Vec<(NodeId, Version)>,
    /// The fingerprint of what the sender knows of all nodes that are not in `entries`. `None` if it knows no others.
    pub others: Option<u64>,
    /// The digest of the sender's bucket table: [`crate::BucketTable::digest`].
    pub buckets: u64,
}

impl Digest {
    pub(crate) fn ids(&self) -> Vec<NodeId> {
        self.entries.iter().map(|(id, _)| *id).collect()
    }
}

/// A message between two nodes (§4.8).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// Begins an exchange: answered by a delta.
    Digest(Digest),
    /// What the receiver lacks, and what the sender knows. So the receiver can send back what the sender lacks.
    Delta {
        /// Updates about at most 256 nodes.
        nodes: Vec<(NodeInfo, Version)>,
        /// None in the last message of an exchange, and in updates that were not asked for.
        digest: Option<Digest>,
    },
    /// Asks for an [`Ack`](Message::Ack).
    Ping {
        /// Matches the response with this request.
        seq: u64,
    },
    /// Answers a [`Ping`](Message::Ping).
    Ack {
        /// The number of the ping.
        seq: u64,
    },
    /// Asks the receiver to ping a node that does not answer the sender. One bad link is not a dead node (§4.8.3).
    PingRequest {
        /// The node to ping.
        target: NodeId,
        /// Matches the response with this request.
        seq: u64,
    },
    /// Answers a [`PingRequest`](Message::PingRequest). The sender sends it only if `target` has answered.
    PingReply {
        /// The node that answered.
        target: NodeId,
        /// The number of the request.
        seq: u64,
    },
    /// The sender's whole bucket table, while its ring configuration has none.
    Buckets(Vec<Bucket>),
}
