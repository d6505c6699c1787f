//! What a request asks for: R or W, sloppy or strict, durability and timeouts (§4.5, 6.1).
//!
//! The driver combines the settings of the cluster, the bucket and the request into these types, and refuses an R or W
//! above N.

use dynamo_version::Mode;

/// How durable the copies must be before a write is acknowledged (§6.1: latency against durability).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// Every counted copy is on stable storage.
    AllDurable,
    /// One counted copy is on stable storage, the others may be buffered.
    OneDurable,
    /// All may be buffered.
    Buffered,
}

/// What a write asks for (§4.5).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PutSettings {
    /// W: distinct nodes that must have the write before it is acknowledged. 0 counts as 1. A W above the number of
    /// replicas cannot be met.
    pub w: u8,
    /// Whether a fallback counts (§4.6). If not, only replicas do. Fallbacks get hints in either case.
    pub sloppy: bool,
    /// How durable the counted copies must be.
    pub durability: Durability,
    /// How long a node may be silent before the next fallback gets the hint, in microseconds.
    pub replica_timeout_us: u64,
    /// The time for the whole request, in microseconds from [`Put::new`](crate::Put::new) on.
    pub deadline_us: u64,
}

/// What a read asks for (§4.5).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GetSettings {
    /// R: distinct nodes whose responses are joined before the client gets one. 0 counts as 1. An R above the number of
    /// replicas cannot be met.
    pub r: u8,
    /// Whether fallbacks replace absent replicas (§4.6). If not, only replicas are asked.
    pub sloppy: bool,
    /// How the bucket merges.
    pub mode: Mode,
    /// The time after which one more replica is asked if responses are late, in microseconds from
    /// [`Get::start`](crate::Get::start) on (§4.5: a request waits for the slowest of R). `u64::MAX` means never.
    pub hedge_after_us: u64,
    /// How long a node may be silent before the next one is asked in its place, in microseconds.
    pub replica_timeout_us: u64,
    /// The time for the whole request, in microseconds from [`Get::new`](crate::Get::new) on.
    pub deadline_us: u64,
}
