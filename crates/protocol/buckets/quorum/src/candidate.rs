//! The nodes that a request may use: the ring's walk, with what the coordinator believes about each node (§4.3, 4.6).
//!
//! The driver tracks which nodes are alive. A machine learns that a node went down only if the node refuses or stays
//! silent.

use dynamo_ring::NodeId;

/// What the coordinator believes a node can do (§4.8.3). This is its own belief: nodes do not vote on it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeState {
    /// Serves reads and writes.
    Up,
    /// Not asked at all.
    Down,
    /// Its disk is full or failing: serves reads, takes neither writes nor hints.
    ReadOnly,
}

/// One node of the walk. A request gets the whole walk, in its order, with replicas first. A second mention of a node
/// is ignored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Candidate {
    /// The node that the coordinator may ask.
    pub node: NodeId,
    /// Whether it is a replica of the key (§4.3). Otherwise it is a fallback (§4.6).
    pub replica: bool,
    /// What it can do.
    pub state: NodeState,
    /// How fast it answered lately, in microseconds. Reads ask the fastest replicas first.
    pub latency_us: u32,
}
