//! What a cluster promises to its clients.

use serde::{Deserialize, Serialize};

/// The settings of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bucket {
    /// True if the last write wins. Otherwise concurrent writes stay as siblings.
    pub last_write_wins: bool,
    /// R. None means a majority.
    #[serde(default)]
    pub r: Option<u8>,
    /// W. None means a majority.
    #[serde(default)]
    pub w: Option<u8>,
    /// Whether only replicas count towards R and W.
    pub strict: bool,
}

impl Bucket {
    /// Siblings, majorities, sloppy quorums: the bucket that every cluster has.
    pub const DEFAULT: Self = Self { last_write_wins: false, r: None, w: None, strict: false };
    /// Siblings, majorities, strict quorums.
    pub const STRICT: Self = Self { strict: true, ..Self::DEFAULT };
    /// Last write wins, majorities, sloppy quorums.
    pub const LATEST: Self = Self { last_write_wins: true, ..Self::DEFAULT };

    /// R and W for N replicas.
    pub fn quorums(&self, n: u8) -> (u8, u8) {
        (self.r.unwrap_or(n / 2 + 1).min(n), self.w.unwrap_or(n / 2 + 1).min(n))
    }
}

/// What applies to all keys.
#[derive(Debug, Clone, PartialEq)]
pub struct Terms {
    /// How many keys there are.
    pub keys: u16,
    /// The buckets. Keys are assigned to them in turn.
    pub buckets: Vec<Bucket>,
    /// N.
    pub replication: u8,
    /// How many nodes there are.
    pub nodes: u8,
    /// The number of siblings from which on blind writes are refused.
    pub siblings_max: u16,
    /// How many nodes, or sides of a cut, may each have reached that limit before they knew of the others' siblings.
    pub apart: u8,
    /// Whether a lost disk or a power failure may take acknowledged writes with it, by the promised durability. Such a
    /// loss is then no violation.
    pub may_lose: bool,
}

impl Terms {
    /// The bucket of a key.
    pub fn bucket(&self, key: u16) -> Bucket {
        self.buckets[usize::from(key) % self.buckets.len()]
    }
}
