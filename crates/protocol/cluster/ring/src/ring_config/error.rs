//! Why a ring configuration can't be changed in some way, or can't be read.

use std::fmt;

use crate::{error::RingError, id::NodeId};

/// Why a change does not fit the ring configuration, or why bytes can't be decoded. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RingConfigError {
    /// Another change is under way.
    UnderWay {
        /// The id of that change.
        id: u64,
        /// The change that is under way, in words for the administrator.
        what: String,
    },
    /// No change is under way.
    NoChange,
    /// The change is already being taken back.
    Cancelled(u64),
    /// The ring is already like that.
    Nothing,
    /// A node that left or was removed comes back with the disk that it had then.
    Returned(String),
    /// The planning node does not know the incarnation of this node's disk.
    UnknownIncarnation(String),
    /// No such member.
    NoMember(NodeId),
    /// A step would make no valid ring.
    Ring(RingError),
    /// The bytes are no ring configuration, and why.
    Malformed(&'static str),
    /// The ring configuration has a newer format.
    NewerFormat {
        /// The format found.
        found: u8,
    },
}

impl fmt::Display for RingConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnderWay { id, what } => write!(
                f,
                "change {id} is under way ({what}): nothing was changed; wait for its end (`dynamo ring status`) or \
                 take it back (`dynamo ring cancel`)"
            ),
            Self::NoChange => f.write_str("no change of the ring is under way: nothing was changed"),
            Self::Cancelled(id) => write!(f, "change {id} is being taken back already: wait for its end"),
            Self::Nothing => f.write_str("the ring is like that already: there is nothing to change"),
            Self::Returned(name) => write!(
                f,
                "{name} left this cluster or was removed with the disk that it has: nothing was changed; start it with \
                 an empty data directory to let it join as a new node"
            ),
            Self::UnknownIncarnation(name) => write!(
                f,
                "this node has not heard of {name} itself since it started: nothing was changed; try again in a \
                 second, or at another node"
            ),
            Self::NoMember(id) => write!(f, "node {id} is no member of the ring: nothing was changed"),
            Self::Ring(error) => write!(f, "a step of the change makes no ring: {error}; nothing was changed"),
            Self::Malformed(what) => write!(f, "these bytes are not a ring configuration: {what}"),
            Self::NewerFormat { found } => {
                write!(f, "the ring configuration has format {found}, newer than this version reads: upgrade this node")
            }
        }
    }
}

impl std::error::Error for RingConfigError {}

impl From<RingError> for RingConfigError {
    fn from(error: RingError) -> Self {
        Self::Ring(error)
    }
}
