//! The table of buckets, which is a part of the [ring configuration](crate::ring_config).
//!
//! Releases before 0.6.0 store a table on each node, and spread it by gossip. Such tables merge: if two have a bucket
//! of the same name, the same one wins on every node.
//!
//! The table also remembers deleted buckets, so that an older table can't bring them back. A bucket that is created
//! again gets a higher generation, and its keys are stored apart from those of the earlier ones.

use std::{cmp::Reverse, collections::BTreeMap};

use crate::{Fingerprint, NodeId};

/// What happens to a bucket's concurrent writes (§4.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BucketMode {
    /// All are kept as siblings.
    Siblings,
    /// The latest one wins.
    LastWriteWins,
    /// A leader puts them into one order.
    Table,
    /// Replicas merge them into a set.
    Set,
    /// Replicas merge them into a map.
    Map,
    /// Replicas add them up.
    Counter,
}

impl BucketMode {
    /// Whether its keys are sets, maps or counters.
    pub fn is_typed(self) -> bool {
        matches!(self, Self::Set | Self::Map | Self::Counter)
    }
}

/// How far a bucket's deletion is. The state only moves forward.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BucketState {
    /// Clients can use the bucket.
    Live,
    /// Its keys are being deleted. Its name is still taken, and it still counts towards [`BUCKETS_MAX`].
    Deleting,
    /// It is gone. The number is above its generation, and above the numbers of earlier deletions.
    Deleted(u64),
}

/// Decides between two entries of the same name: the lower rank wins. Fields are compared from first to last.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    // The entry that is further in the name's history wins.
    deletion: Reverse<u64>,
    generation: Reverse<u64>,
    state: Reverse<BucketState>,
    created: (u64, NodeId),
    // The settings only break ties, so that every node picks the same entry.
    mode: BucketMode,
    r: Option<u8>,
    w: Option<u8>,
    strict: bool,
}

/// A bucket's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    /// The name by which clients address the bucket.
    pub name: String,
    /// What happens to concurrent writes.
    pub mode: BucketMode,
    /// Replicas that a read waits for, at least 1. None means a majority of N (§4.5).
    pub r: Option<u8>,
    /// Replicas that a write waits for, at least 1. None means a majority of N (§4.5).
    pub w: Option<u8>,
    /// Whether only replicas count, and no fallbacks (§4.6).
    pub strict: bool,
    /// When it was created, in milliseconds since the Unix epoch, and by which node. The earlier bucket wins, then the
    /// lower id.
    pub created: (u64, NodeId),
    /// Tells it from deleted buckets of the same name. [`BucketTable::create`] sets it.
    pub generation: u64,
    /// How far its deletion is.
    pub state: BucketState,
}

impl Bucket {
    /// Whether the settings are the same, whenever and wherever the buckets were created.
    pub fn same_settings(&self, other: &Bucket) -> bool {
        (&self.name, self.mode, self.r, self.w, self.strict)
            == (&other.name, other.mode, other.r, other.w, other.strict)
    }

    /// The number of its deletion, if it is deleted.
    pub fn deletion(&self) -> Option<u64> {
        if let BucketState::Deleted(number) = self.state { Some(number) } else { None }
    }

    /// Whether it is live, and the first bucket of its name.
    pub fn is_plain(&self) -> bool {
        self.generation == 0 && self.state == BucketState::Live
    }

    fn rank(&self) -> Rank {
        Rank {
            deletion: Reverse(self.deletion().unwrap_or(0)),
            generation: Reverse(self.generation),
            state: Reverse(self.state),
            created: self.created,
            mode: self.mode,
            r: self.r,
            w: self.w,
            strict: self.strict,
        }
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
    /// A bucket of this name is being deleted. Nothing was changed.
    Deleting,
    /// The table is full; nothing was changed.
    Full,
}

/// How many buckets can be created. The whole table travels in one message.
pub const BUCKETS_MAX: usize = 1024;
/// The most buckets in a merged table. Beyond that the lowest ranks stay, the same ones on every node.
const MERGED_MAX: usize = 2 * BUCKETS_MAX;
/// For how many names the table remembers the last deletion. It forgets the oldest first.
pub const DELETIONS_MAX: usize = 4 * BUCKETS_MAX;
/// Once the table forgets deletions, the first generation of an unknown name is a multiple of this.
const GENERATION_STEP: u64 = 1024;

/// All buckets that a node knows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BucketTable {
    buckets: BTreeMap<String, Bucket>,
    /// The last deletion of each name. It stays when the name is used again.
    deleted: BTreeMap<String, Bucket>,
}

impl BucketTable {
    /// A bucket, or None if there is none of that name.
    pub fn get(&self, name: &str) -> Option<&Bucket> {
        self.buckets.get(name)
    }

    /// All buckets that are live or being deleted, by name.
    pub fn iter(&self) -> impl Iterator<Item = &Bucket> {
        self.buckets.values()
    }

    /// What nodes send and store: the buckets, and then the deleted ones.
    pub fn entries(&self) -> impl Iterator<Item = &Bucket> {
        self.buckets.values().chain(self.deleted.values())
    }

    /// Adds a bucket if its name is free and fewer than [`BUCKETS_MAX`] are there.
    pub fn create(&mut self, bucket: Bucket) -> Creation {
        match self.buckets.get(&bucket.name) {
            Some(known) if known.state == BucketState::Deleting => Creation::Deleting,
            Some(known) if known.same_settings(&bucket) => Creation::Same,
            Some(known) => Creation::Conflict(known.clone()),
            None if self.buckets.len() >= BUCKETS_MAX => Creation::Full,
            None => {
                let generation = self.next_generation(&bucket.name);
                self.buckets.insert(bucket.name.clone(), Bucket { generation, state: BucketState::Live, ..bucket });
                Creation::Created
            }
        }
    }

    fn next_generation(&self, name: &str) -> u64 {
        match self.deleted.get(name) {
            Some(deleted) => deleted.generation.saturating_add(1),
            None if self.deleted.len() < DELETIONS_MAX => 0,
            // The name may be a forgotten one. Then its generation was below each number that is remembered.
            None => {
                let oldest = self.deleted.values().filter_map(Bucket::deletion).min().unwrap_or(0);
                oldest.div_ceil(GENERATION_STEP).saturating_mul(GENERATION_STEP)
            }
        }
    }

    /// Marks this generation of a bucket as being deleted, if it is live. Returns whether anything changed.
    pub fn begin_deletion(&mut self, name: &str, generation: u64) -> bool {
        self.transition(name, generation, BucketState::Live, BucketState::Deleting)
    }

    /// Marks this generation as deleted, which frees its name, if it is being deleted. Returns whether anything
    /// changed.
    pub fn finish_deletion(&mut self, name: &str, generation: u64) -> bool {
        // The number is above the generation and above all earlier numbers. `next_generation` relies on that.
        let highest = self.deleted.values().filter_map(Bucket::deletion).fold(generation, u64::max);
        self.transition(name, generation, BucketState::Deleting, BucketState::Deleted(highest.saturating_add(1)))
    }

    fn transition(&mut self, name: &str, generation: u64, from: BucketState, to: BucketState) -> bool {
        let bucket = self.get(name).filter(|bucket| bucket.generation == generation && bucket.state == from);
        let changed = bucket.map(|bucket| Bucket { state: to, ..bucket.clone() });
        self.merge(changed)
    }

    /// Merges another node's entries into this table. Returns whether anything changed. Commutative, associative and
    /// idempotent, as long as neither table has a bucket whose deletion the other has forgotten.
    pub fn merge(&mut self, others: impl IntoIterator<Item = Bucket>) -> bool {
        let before = self.digest();
        for other in others {
            let entries = if other.deletion().is_some() { &mut self.deleted } else { &mut self.buckets };
            if entries.get(&other.name).is_none_or(|known| other.rank() < known.rank()) {
                entries.insert(other.name.clone(), other);
            }
        }

        // A deletion removes its own generation and all earlier ones.
        let deleted = &self.deleted;
        self.buckets.retain(|name, bucket| deleted.get(name).is_none_or(|last| last.generation < bucket.generation));
        keep_lowest_ranks(&mut self.buckets, MERGED_MAX);
        keep_lowest_ranks(&mut self.deleted, DELETIONS_MAX);
        self.digest() != before
    }

    /// The table's digest: equal tables have equal digests.
    pub fn digest(&self) -> u64 {
        let encode_quorum = |quorum: Option<u8>| [u8::from(quorum.is_some()), quorum.unwrap_or(0)];
        let mut digest = Fingerprint::default();
        for bucket in self.entries() {
            let (created_ms, creator) = bucket.created;
            digest.update(&(bucket.name.len() as u64).to_be_bytes());
            digest.update(bucket.name.as_bytes());
            digest.update(&[bucket.mode as u8, u8::from(bucket.strict)]);
            digest.update(&encode_quorum(bucket.r));
            digest.update(&encode_quorum(bucket.w));
            digest.update(&created_ms.to_be_bytes());
            digest.update(&creator.0.to_be_bytes());
            if !bucket.is_plain() {
                digest.update(&[1 + u8::from(bucket.state == BucketState::Deleting)]);
                digest.update(&bucket.generation.to_be_bytes());
                if let Some(number) = bucket.deletion() {
                    digest.update(&number.to_be_bytes());
                }
            }
        }
        digest.finish()
    }
}

/// Drops all but `limit` entries. The choice must not depend on the order in which the entries arrived, or two tables
/// would never become equal.
fn keep_lowest_ranks(entries: &mut BTreeMap<String, Bucket>, limit: usize) {
    if entries.len() > limit {
        let mut ranked: Vec<Bucket> = std::mem::take(entries).into_values().collect();
        ranked.sort_by(|one, other| (one.rank(), &one.name).cmp(&(other.rank(), &other.name)));
        ranked.truncate(limit);
        *entries = ranked.into_iter().map(|bucket| (bucket.name.clone(), bucket)).collect();
    }
}
