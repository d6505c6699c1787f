//! The table of buckets, which is a part of the [ring configuration](crate::ring_config).
//!
//! Releases before 0.6.0 have stored a table on each node, and spread it by gossip. Such tables merge: if two have a
//! bucket of the same name, the same one wins on every node.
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
    /// Its keys are being deleted. It still takes its name and its place.
    Deleting,
    /// It is gone. The number is above its generation, and above the numbers of earlier deletions.
    Deleted(u64),
}

/// A bucket's rank. If two buckets have the same name, the lower rank wins.
type Rank = (Reverse<(u64, u64, BucketState)>, (u64, NodeId), BucketMode, Option<u8>, Option<u8>, bool);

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
        (self.generation, self.state) == (0, BucketState::Live)
    }

    fn rank(&self) -> Rank {
        let progress = (self.deletion().unwrap_or(0), self.generation, self.state);
        (Reverse(progress), self.created, self.mode, self.r, self.w, self.strict)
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
/// The first generation of new names rises in such steps.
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
        self.advance(name, (generation, BucketState::Live), BucketState::Deleting)
    }

    /// Frees the name and the place of this generation, if it is being deleted. Returns whether anything changed.
    pub fn finish_deletion(&mut self, name: &str, generation: u64) -> bool {
        let number = self.deleted.values().filter_map(Bucket::deletion).fold(generation, u64::max).saturating_add(1);
        self.advance(name, (generation, BucketState::Deleting), BucketState::Deleted(number))
    }

    fn advance(&mut self, name: &str, from: (u64, BucketState), state: BucketState) -> bool {
        let known = self.get(name).filter(|known| (known.generation, known.state) == from).cloned();
        self.merge(known.map(|known| Bucket { state, ..known }))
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
        let deleted = &self.deleted;
        self.buckets.retain(|name, bucket| deleted.get(name).is_none_or(|last| last.generation < bucket.generation));
        keep_lowest_ranks(&mut self.buckets, MERGED_MAX);
        keep_lowest_ranks(&mut self.deleted, DELETIONS_MAX);
        self.digest() != before
    }

    /// The table's digest: equal tables have equal digests.
    pub fn digest(&self) -> u64 {
        let mut table = Fingerprint::default();
        let mut eat = |bytes: &[u8]| table.eat(bytes);
        for bucket in self.entries() {
            eat(&(bucket.name.len() as u64).to_be_bytes());
            eat(bucket.name.as_bytes());
            let quorum = |value: Option<u8>| [u8::from(value.is_some()), value.unwrap_or(0)];
            eat(&[bucket.mode as u8, u8::from(bucket.strict)]);
            eat(&quorum(bucket.r));
            eat(&quorum(bucket.w));
            eat(&bucket.created.0.to_be_bytes());
            eat(&bucket.created.1.0.to_be_bytes());
            if !bucket.is_plain() {
                eat(&[1 + u8::from(bucket.state == BucketState::Deleting)]);
                eat(&bucket.generation.to_be_bytes());
                bucket.deletion().iter().for_each(|number| eat(&number.to_be_bytes()));
            }
        }
        table.name()
    }
}

/// The choice must not depend on the order in which entries came, or two tables would never be the same.
fn keep_lowest_ranks(entries: &mut BTreeMap<String, Bucket>, most: usize) {
    if entries.len() > most {
        let mut ranked: Vec<Bucket> = std::mem::take(entries).into_values().collect();
        ranked.sort_by(|one, other| (one.rank(), &one.name).cmp(&(other.rank(), &other.name)));
        ranked.truncate(most);
        *entries = ranked.into_iter().map(|bucket| (bucket.name.clone(), bucket)).collect();
    }
}
