//! What a call wants, as far as a door can tell before the call runs.

use crate::Right;

/// What a door knows about a call.
#[derive(Debug, Clone, Copy)]
pub struct Intent<'a> {
    /// Its name in logs: `get`, `put`, or that of a gRPC method or a DynamoDB operation.
    pub operation: &'static str,
    /// What sort of work it is.
    pub kind: Kind,
    /// The right that it needs. The DynamoDB API has none here, because it checks each table that a call names.
    pub needs: Option<Right>,
    /// Its bucket, or its first table. It is the caller's text, and may name nothing.
    pub dataset: &'a str,
}

/// The sorts of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Reads some keys or items.
    Read,
    /// Writes some keys or items.
    Write,
    /// Reads a range: a query, a scan, or a stream's records.
    Range,
    /// Is one of the many calls of a listing, a backup or a restore. These yield to other calls by themselves.
    Bulk,
    /// Reads the state of the cluster, or definitions.
    Look,
    /// Changes the ring, a bucket, a table or a backup.
    Change,
}

impl Kind {
    /// Whether it is an application's work on its data.
    pub fn is_data(self) -> bool {
        matches!(self, Self::Read | Self::Write | Self::Range)
    }
}
