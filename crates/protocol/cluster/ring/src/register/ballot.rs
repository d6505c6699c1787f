//! Voters, and the ballots that tell attempts apart.

use crate::id::NodeId;

/// One incarnation of a node's disk. This is what has a vote. A disk that was wiped, cloned or rolled back has
/// forgotten promises on which others rely. So it takes a new incarnation, is another voter, and has no vote until a
/// change names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Voter {
    /// The node that votes.
    pub id: NodeId,
    /// The incarnation of its disk.
    pub incarnation: u64,
}

/// The number of an attempt (Lamport 2001). No two attempts have the same one. Ballots are ordered by counter, then by
/// proposer.
///
/// The proposer is a [`Voter`] and not only a node, because a wiped disk forgets the counters that it used. With the
/// node's id alone, its next incarnation would use some of them again for other values, under promises that were made
/// to the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// At least 1 in an attempt; see [`Acceptor::mint`](super::Acceptor::mint).
    pub counter: u64,
    /// The voter that makes the attempt.
    pub proposer: Voter,
}

impl Ballot {
    /// Lower than the ballot of every attempt. A voter that never promised anything has this as its promise.
    pub const NONE: Ballot = Ballot { counter: 0, proposer: Voter { id: NodeId(0), incarnation: 0 } };
}
