//! Actors and dots: which node made a write, and which of its writes it is (§4.4).
//!
//! A dot names one write for ever. [`mint`](crate::mint) makes sure that no dot is minted twice.

/// The name under which a version was written: a node, one incarnation of its disk, and a time in which the node
/// remembered the key without a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Actor {
    /// The node's id.
    pub node: u128,
    /// The incarnation of its disk. A node that lost its disk takes a higher one.
    pub incarnation: u64,
    /// The key epoch. A node that may have forgotten a key takes a new one.
    pub key_epoch: u64,
}

/// The name of one write of one key (§4.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The actor as which the coordinating node wrote.
    pub actor: Actor,
    /// Its number among the actor's writes of this key, from 1.
    pub counter: u64,
}

/// Decoders refuse a higher counter. So a counter from a peer never makes the next one overflow.
pub(crate) const COUNTER_MAX: u64 = u64::MAX - 1;
