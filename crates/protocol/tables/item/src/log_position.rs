//! Ballots and log positions: the order of all writes of one partition.

use crate::struct_codec;

/// The term of one leader of a partition. No ballot is used twice.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ballot {
    /// The epoch of the ring whose replicas elected the leader.
    pub epoch: u64,
    /// Rises with each election. No leader has the number 0.
    pub number: u64,
}

/// A point in a partition's history. The log position of an item's last write is its version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// How many writes the leader had made by then.
    pub sequence: u64,
}

/// A partition that a node leads and serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The partition that this node leads.
    pub partition: u16,
    /// Its last chosen write, under the leader's ballot. While this stays the same, so do all chosen items.
    pub chosen: LogPosition,
}

struct_codec!(Ballot { epoch, number });
struct_codec!(LogPosition { ballot, sequence });

impl Ballot {
    /// The ballot above all ballots of this epoch, and below all leaders of later ones.
    pub fn seal(epoch: u64) -> Ballot {
        Ballot { epoch: epoch + 1, number: 0 }
    }

    /// The log position after this many writes of the ballot's leader.
    pub fn at(self, sequence: u64) -> LogPosition {
        LogPosition { ballot: self, sequence }
    }
}

impl LogPosition {
    /// The log position of the same leader's next write.
    #[must_use]
    pub fn next(self) -> LogPosition {
        self.ballot.at(self.sequence + 1)
    }
}
