//! What a call wants, as far as a listener can tell before the call runs.

use crate::Right;

const READ_BYTES_PER_UNIT: usize = 16 << 10;
const WRITTEN_BYTES_PER_UNIT: usize = 2 << 10;
/// A consistent get takes about 50 µs of all nodes together (docs/BENCHMARKS.md).
const UNITS_PER_BUSY_MS: u64 = 20;
/// No call counts as more, so sums and averages of costs can't overflow.
const COST_MAX: usize = 1 << 20;

/// What a listener knows about a call.
#[derive(Debug, Clone, Copy)]
pub struct Intent<'a> {
    /// Its name in logs: `get`, `put`, or that of a gRPC method or a DynamoDB operation.
    pub operation: &'static str,
    /// What sort of work it is.
    pub kind: Kind,
    /// The right that it needs. The DynamoDB API has none here, because it checks each table that a call names.
    pub needs: Option<Right>,
    /// For what it needs that right.
    pub scope: Scope,
    /// Its bucket, or its first table. It is the caller's text, and may name nothing.
    pub dataset: &'a str,
    /// The least that it will cost.
    pub cost: Cost,
    /// The memory that it holds while it waits.
    pub bytes: usize,
}

impl<'a> Intent<'a> {
    /// A call that never waits for admission, and needs no right to the whole cluster.
    pub fn new(operation: &'static str, kind: Kind, dataset: &'a str) -> Self {
        Self { operation, kind, needs: None, scope: Scope::Cluster, dataset, cost: Cost::NONE, bytes: 0 }
    }

    /// The same for a call that brings so many bytes, and has to be admitted by the fair queue.
    #[must_use]
    pub fn queued(self, bytes: usize) -> Self {
        let written_bytes = if self.kind == Kind::Write { bytes } else { 0 };
        Self { cost: Cost::of(1, 0, written_bytes), bytes, ..self }
    }

    /// The same for a call that needs this right.
    #[must_use]
    pub fn needing(self, right: Right) -> Self {
        Self { needs: Some(right), ..self }
    }

    /// The same for a call that needs this right only for its bucket.
    #[must_use]
    pub fn needing_for_bucket(self, right: Right) -> Self {
        Self { needs: Some(right), scope: Scope::Bucket, ..self }
    }
}

/// For what a call needs its right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// For the whole cluster. No policy gives that.
    Cluster,
    /// For the bucket in [`Intent::dataset`].
    Bucket,
    /// For some bucket. The call's message is not read yet, and is checked again with its bucket.
    SomeBucket,
    /// Any right to any bucket will do as well. A client needs such calls to reach its buckets.
    AnyClient,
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
    /// Is one of the many calls of a listing, a backup or a restore. Only its writes wait for admission.
    Bulk,
    /// Reads the state of the cluster, or definitions.
    Describe,
    /// Changes the ring, a bucket, a table or a backup.
    Change,
}

impl Kind {
    /// Whether it is an application's work on its data.
    pub fn is_data(self) -> bool {
        matches!(self, Self::Read | Self::Write | Self::Range)
    }
}

/// An amount of work. One unit is about the work for a get or a put of a small item.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cost(pub u32);

impl Cost {
    /// The cost of a call that needs no admission: it never waits, and is never refused for the load.
    pub const NONE: Self = Self(0);

    /// The cost of so many requests to partitions, which together read and write so many bytes. Written bytes count
    /// more, because each replica stores them, and merges them several times.
    pub fn of(requests: usize, read_bytes: usize, written_bytes: usize) -> Self {
        let units = requests.max(1) + read_bytes / READ_BYTES_PER_UNIT + written_bytes / WRITTEN_BYTES_PER_UNIT;
        Self(units.min(COST_MAX) as u32)
    }

    /// The same for a call that has also kept a thread busy for so long.
    #[must_use]
    pub fn with_busy_ms(self, busy_ms: u64) -> Self {
        let units = busy_ms.saturating_mul(UNITS_PER_BUSY_MS).saturating_add(self.0.into());
        Self(units.min(COST_MAX as u64) as u32)
    }
}
