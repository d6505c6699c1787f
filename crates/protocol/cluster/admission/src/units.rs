//! DynamoDB's capacity units. An eventually consistent read takes half a unit, so they are counted in halves.

use std::sync::Arc;

/// Reads and writes have units of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// A unit is 4 KiB, read consistently.
    Read,
    /// A unit is 1 KiB.
    Write,
}

/// What a call has used of a table, or of one of its global indexes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Usage {
    /// The table's name.
    pub table: Arc<str>,
    /// The global index. Local indexes count as their table.
    pub index: Option<Arc<str>>,
    /// Which units.
    pub direction: Direction,
    /// Halves of units.
    pub halves: u32,
}
