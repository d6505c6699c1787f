//! Changes of the ring by administrators, as data: which change, when, and through which node.

use serde::{Deserialize, Serialize};

/// A change and its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedEdit {
    /// When it is requested, milliseconds. A refused change is tried again a few times.
    pub at_ms: u32,
    /// The first node that is asked.
    pub via: u8,
    /// What the administrator asks for.
    pub edit: Edit,
}

/// A change of the ring configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Edit {
    /// A node joins, and gets its share of the tokens.
    Join {
        /// The number of the node that joins.
        node: u8,
    },
    /// A running node leaves, and hands over its data.
    Leave {
        /// The number of the node that leaves.
        node: u8,
    },
    /// A node that is down for good is removed.
    Remove {
        /// The number of the node that is removed.
        node: u8,
    },
    /// Another node takes the tokens of one that is down for good.
    Replace {
        /// The node that is down.
        node: u8,
        /// The node that replaces it.
        with: u8,
    },
    /// The change under way is cancelled.
    Cancel,
    /// The possible loss that the node reports is accepted.
    AcceptLoss,
    /// A bucket is created. It is none of the plan's, and gets no keys.
    CreateBucket {
        /// The number in its name.
        name: u8,
        /// Whether the last write wins. Otherwise the bucket keeps siblings.
        last_write_wins: bool,
    },
    /// Such a bucket is deleted, in both steps.
    DeleteBucket {
        /// The number in its name.
        name: u8,
    },
}

impl Edit {
    /// Whether the change is possible in a cluster with this many nodes.
    pub(crate) fn fits(self, nodes: u8) -> bool {
        match self {
            Self::Join { node } | Self::Leave { node } | Self::Remove { node } => node < nodes,
            Self::Replace { node, with } => node.max(with) < nodes && node != with,
            Self::Cancel | Self::AcceptLoss | Self::CreateBucket { .. } | Self::DeleteBucket { .. } => true,
        }
    }
}
