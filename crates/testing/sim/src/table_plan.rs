//! The requests to a table, as data.

use serde::{Deserialize, Serialize};

/// The table of a run. A node switches tables on as soon as all members run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TablePlan {
    /// How many items there are. Two share a partition key, and they use at most four partitions.
    pub items: u16,
    /// The requests, by time. No request waits for another.
    pub requests: Vec<TableRequest>,
    /// Set if clients repeat their writes, as SDKs do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<Retries>,
}

/// What the cluster promises to a client that repeats a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Retries {
    /// All attempts together are one operation.
    Once,
    /// The replicas may have forgotten an attempt, which then counts too. A response still shows a write that has
    /// happened.
    AtLeastOnce,
}

/// A planned request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableRequest {
    /// When it begins, milliseconds.
    pub at_ms: u32,
    /// The item's number in the run.
    pub item: u16,
    /// The kind of request.
    pub what: RequestKind,
    /// The coordinator. If it does not run or is about to stop, the next node is asked.
    pub via: u8,
    /// Whether an error is a violation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub must_succeed: bool,
}

/// What a client does to an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequestKind {
    /// A consistent read.
    Get,
    /// An eventually consistent read.
    EventualGet,
    /// A consistent read of all items of the partition key.
    Query,
    /// An eventually consistent read of all items of the partition key.
    EventualQuery,
    /// Sets the value.
    Put,
    /// Sets the value, if the item is still as a client last saw it.
    PutIf,
    /// Adds to the value.
    Add,
    /// Deletes the item.
    Delete,
    /// Deletes the item, if it is still as a client last saw it.
    DeleteIf,
    /// Moves an amount between two accounts in the item's partition, in one write.
    Transfer,
}

impl RequestKind {
    /// Whether it may change an item.
    pub fn is_write(self) -> bool {
        !matches!(self, Self::Get | Self::EventualGet | Self::Query | Self::EventualQuery)
    }
}
