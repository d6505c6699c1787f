//! The table of buckets, spread by gossip (§4.8). Buckets are never deleted. If two nodes create buckets of the same
//! name independently, the same one wins on every node.

use std::collections::BTreeMap;

use dynamo_ring::NodeId;

use crate::fingerprint::Fingerprint;

/// What happens to a bucket's concurrent writes (§4.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BucketMode {
    /// All are kept as siblings.
    Siblings,
    /// The latest one wins.
    LastWriteWins,
    /// A leader puts them into one order.
    Table,
}

/// A bucket's rank. If two buckets have the same name, the lower rank wins.
type Rank = ((u64, NodeId), BucketMode, Option<u8>, Option<u8>, bool);

/// A bucket's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    /// Its name.
    pub name: String,
    /// What happens to concurrent writes.
    pub mode: BucketMode,
    /// Replicas that a read waits for, at least 1. None means a majority of N (§4.5).
    pub r: Option<u8>,
    /// Replicas that a write waits for, at least 1. None means a majority of N (§4.5).
    pub w: Option<u8>,
    /// Whether only home replicas count, and no fallbacks (§4.6).
    pub strict: bool,
    /// When it was created, in milliseconds since the Unix epoch, and by which node. The earlier bucket wins, then the
    /// lower id.
    pub created: (u64, NodeId),
}

impl Bucket {
    /// Whether the settings are the same, whenever and wherever the buckets were created.
    pub fn same_settings(&self, other: &Bucket) -> bool {
        (&self.name, self.mode, self.r, self.w, self.strict)
            == (&other.name, other.mode, other.r, other.w, other.strict)
    }

    fn rank(&self) -> Rank {
        (self.created, self.mode, self.r, self.w, self.strict)
    }
}

/// The result of creating a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Creation {
    /// The bucket is new.
    Created,
    /// The bucket existed with the same settings.
    Same,
    /// The bucket existed with these other settings. Nothing was changed.
    Conflict(Bucket),
    /// The table is full; nothing was changed.
    Full,
}

/// How many buckets can be created. The whole table travels in one message.
pub const BUCKETS_MAX: usize = 1024;
/// The most buckets in a table, if nodes created more than [`BUCKETS_MAX`] independently. Beyond that the earliest
/// stay, the same ones on every node.
const MERGED_MAX: usize = 2 * BUCKETS_MAX;

/// All buckets that a node knows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BucketTable {
    buckets: BTreeMap<String, Bucket>,
}

impl BucketTable {
    /// A bucket, or None if there is none of that name.
    pub fn get(&self, name: &str) -> Option<&Bucket> {
        self.buckets.get(name)
    }

    /// All of them, by name.
    pub fn iter(&self) -> impl Iterator<Item = &Bucket> {
        self.buckets.values()
    }

    /// Adds a bucket if its name is free and fewer than [`BUCKETS_MAX`] are there.
    pub fn create(&mut self, bucket: Bucket) -> Creation {
        match self.buckets.get(&bucket.name) {
            Some(known) if known.same_settings(&bucket) => Creation::Same,
            Some(known) => Creation::Conflict(known.clone()),
            None if self.buckets.len() >= BUCKETS_MAX => Creation::Full,
            None => {
                self.buckets.insert(bucket.name.clone(), bucket);
                Creation::Created
            }
        }
    }

    /// Merges another node's table into this one. Returns whether anything changed. Commutative, associative,
    /// idempotent.
    pub fn merge(&mut self, others: impl IntoIterator<Item = Bucket>) -> bool {
        let mut taken = Vec::new();
        for other in others {
            let is_worse = |known: &Bucket| known.rank() <= other.rank();
            if !self.buckets.get(&other.name).is_some_and(is_worse) {
                taken.push(other.name.clone());
                self.buckets.insert(other.name.clone(), other);
            }
        }
        self.keep_the_earliest();
        taken.iter().any(|name| self.buckets.contains_key(name))
    }

    /// Keeps the buckets of the lowest rank. The choice must not depend on the order in which buckets came, or two
    /// tables would never be the same.
    fn keep_the_earliest(&mut self) {
        if self.buckets.len() > MERGED_MAX {
            let mut ranked: Vec<Bucket> = std::mem::take(&mut self.buckets).into_values().collect();
            ranked.sort_by(|one, other| (one.rank(), &one.name).cmp(&(other.rank(), &other.name)));
            ranked.truncate(MERGED_MAX);
            self.buckets = ranked.into_iter().map(|bucket| (bucket.name.clone(), bucket)).collect();
        }
    }

    /// The table's digest: equal tables have equal digests.
    pub fn digest(&self) -> u64 {
        let mut table = Fingerprint::new();
        let mut eat = |bytes: &[u8]| table.eat(bytes);
        for bucket in self.buckets.values() {
            eat(&(bucket.name.len() as u64).to_be_bytes());
            eat(bucket.name.as_bytes());
            let quorum = |value: Option<u8>| [u8::from(value.is_some()), value.unwrap_or(0)];
            eat(&[bucket.mode as u8, u8::from(bucket.strict)]);
            eat(&quorum(bucket.r));
            eat(&quorum(bucket.w));
            eat(&bucket.created.0.to_be_bytes());
            eat(&bucket.created.1.0.to_be_bytes());
        }
        table.name()
    }
}
