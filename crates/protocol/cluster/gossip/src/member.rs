//! What nodes tell each other about themselves.

use dynamo_ring::NodeId;

/// What a node is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Phase {
    /// Not serving yet.
    #[default]
    Starting,
    /// Serving.
    Serving,
    /// About to stop: ask others.
    Draining,
}

/// The state of a node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Disk {
    /// It takes writes.
    #[default]
    Ok,
    /// There is no space. The node serves reads only.
    Full,
    /// There are errors. The node serves the reads that it can.
    Failing,
}

/// A node's load. The figures are rounded, because every change is gossiped to all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Load {
    /// Live keys.
    pub keys: u64,
    /// Deleted keys whose tombstones are kept.
    pub tombstones: u64,
    /// Bytes stored.
    pub bytes: u64,
    /// Hints held for others (§4.6).
    pub hints_held: u64,
    /// Bytes free on the volume.
    pub disk_free: u64,
    /// How far its wall clock is ahead of the cluster's time, in whole seconds.
    pub clock_skew_s: i64,
}

/// The most complaints that a node publishes.
pub const COMPLAINTS_MAX: usize = 32;

/// What a node has found wrong with a peer, or with its link to that peer (docs/internals/HEALTH.md).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Complaint {
    /// The node that it has measured.
    pub peer: NodeId,
    /// What it has measured.
    pub symptom: Symptom,
}

/// The evidence of a complaint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Symptom {
    /// The peer answers much later than the others.
    SlowAnswers(Slowness),
    /// The peer's disk takes much longer than those of the others.
    SlowDisk(Slowness),
    /// The peer keeps going silent for a second or more.
    Outages {
        /// How often it has done so within two minutes.
        count: u32,
    },
    /// The peer does not answer, but another node reaches it.
    Cut,
}

/// How slow a peer is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Slowness {
    /// The peer's time.
    pub took_ms: u32,
    /// The median of the others.
    pub usual_ms: u32,
}

/// What a node says about itself (§4.8.1). Only the node itself changes it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeInfo {
    /// Identifies the node, also if its address changes.
    pub id: NodeId,
    /// Its stable name.
    pub name: String,
    /// The failure domain in which the node runs.
    pub zone: String,
    /// Its weight in the ring: its share of the tokens, relative to others (§4.2).
    pub weight: u32,
    /// The incarnation of its disk: when it began, in milliseconds since the Unix epoch.
    pub incarnation: u64,
    /// Where peers reach it now, host:port.
    pub peer_addr: String,
    /// Where clients reach it now, host:port.
    pub client_addr: String,
    /// What it is doing.
    pub phase: Phase,
    /// The state of its disk.
    pub disk: Disk,
    /// What the node stores, in rounded figures.
    pub load: Load,
    /// The epoch of the ring that it uses (§4.8.1).
    pub ring_epoch: u64,
    /// Its version of the ring's register. If two nodes have different versions, one of them has an update for the
    /// other.
    pub ring_version: u64,
    /// Handed-off partitions: it has records of them and is no replica of them any more.
    pub handed_off: u32,
    /// Partitions that are still being filled. The node is one of their replicas.
    pub refilling: u32,
    /// Whether its store falls behind its writes: they wait long, or its merges are late.
    pub is_strained: bool,
    /// What it has found wrong with its peers.
    pub complaints: Vec<Complaint>,
    /// Whether its disk was created by a release whose clusters have ids.
    pub has_new_disk: bool,
    /// The newest version of the protocol between nodes that it speaks. 0 means that it has not said.
    pub protocol: u32,
    /// The oldest version that it speaks. 0 means the same as the newest.
    pub protocol_lowest: u32,
    /// SHA-256 of its certificate, in hex. Empty if it has none, or has not said.
    pub certificate: String,
    /// Until when the certificate is valid, in seconds since the Unix epoch.
    pub certificate_until_s: u64,
    /// SHA-256 of each authority's certificate that it trusts, in hex, sorted.
    pub trusted: Vec<String>,
    /// Which of these authorities signed its certificate. Empty means none.
    pub certificate_signed_by: String,
    /// What is wrong with its certificate or tokens. Empty means nothing.
    pub certificate_problem: String,
}

/// How new a [`NodeInfo`] is (§4.8.1): the greater version is the newer one. The boot number is a counter on the node's
/// disk that grows with each start. So what a restarted node says is newer than everything it said before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Version {
    /// The node's starts, counted from 1. It is higher if peers remembered a higher one of an earlier incarnation.
    pub boot: u64,
    /// The number of the change since that start. It begins at the incarnation, not at 1. A lost disk loses its
    /// counter, and two incarnations of one node must not give the same number to two things.
    pub number: u64,
}

impl Version {
    pub(crate) fn first(boot: u64, incarnation: u64) -> Self {
        Self { boot, number: incarnation.max(1) }
    }

    /// The version of the next change. At the very end of the numbers, which only a made-up version can reach, it stays
    /// the same.
    pub(crate) fn next(self) -> Self {
        match (self.number.checked_add(1), self.boot.checked_add(1)) {
            (Some(number), _) => Self { number, ..self },
            (None, Some(boot)) => Self { boot, number: 0 },
            (None, None) => self,
        }
    }

    /// A version newer than `other`, which peers remember of this node. It takes a boot number of its own, because the
    /// other boot may have newer numbers that this node has not seen.
    pub(crate) fn beyond(self, other: Version) -> Self {
        match other.boot.checked_add(1) {
            Some(boot) => Self { boot, ..self },
            None => other.next(),
        }
    }
}
