//! The last change of each item since a backup. A restore to a time lays these over the backup, and so compares the
//! cluster with the final state. It never writes an older state of an item.
//!
//! An overlay holds no keys and no values, only their hashes. If even those outgrow the memory, the tables are divided
//! into slices, and the log is read again for each slice.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
};

use dynamo_wire::v1::Record;
use futures_util::{TryStreamExt, stream::BoxStream};
use parking_lot::Mutex;

use super::slice::{ClusterRecord, Slice, TargetKey};
use crate::{
    Phase, Repository,
    error::Result,
    progress::{Listener, Meter},
};

/// The most memory that one item takes. A hash map that grows holds its old and its new slots at once.
const ITEM_BYTES: u64 = 150;

/// A new value of an item. A record without a value is a deletion.
pub(crate) struct Change {
    /// An index into the restore's targets.
    pub target: usize,
    pub record: Record,
}

impl Change {
    fn key(&self) -> TargetKey {
        TargetKey { target: self.target, key: self.record.key.clone(), sort_key: self.record.sort_key.clone() }
    }
}

/// The changes that lead from a backup to the state to restore.
pub(crate) trait ChangeLog: Send + Sync {
    /// About how many batches a read gives.
    fn batches(&self) -> u64;

    /// The changes of each item come in their order. `outcome` says what an error leaves behind.
    fn read(&self, outcome: &'static str) -> BoxStream<'_, Result<Vec<Change>>>;
}

/// How the cluster's item compares with its last change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    /// The last change is a deletion. If the cluster has the item, it is a new one.
    Deleted,
    /// No scan has found it so far.
    Missing,
    Changed,
    Unchanged,
    /// [`Overlay::take`] has given its value out.
    Taken,
}

/// The last change of one item.
pub(super) struct Item {
    digest: u64,
    pub bytes: u32,
    pub target: u32,
    pub status: Status,
}

/// The changed items of one slice.
pub(super) struct Overlay {
    pub slice: Slice,
    /// By a hash of 128 bits. Its random keys keep clients from choosing items that collide.
    items: HashMap<[u64; 2], Item>,
    hashers: [RandomState; 2],
    /// For each target: the seed of its digests.
    seeds: Vec<u64>,
}

impl Overlay {
    fn id(&self, key: &TargetKey) -> [u64; 2] {
        self.hashers.each_ref().map(|hasher| hasher.hash_one(key))
    }

    fn add(&mut self, change: &Change) {
        let key = change.key();
        if !self.slice.contains(&key) {
            return;
        }
        let item = Item {
            digest: change.record.compute_digest(self.seeds[change.target]),
            bytes: change.record.bytes() as u32,
            target: change.target as u32,
            status: if change.record.values.is_empty() { Status::Deleted } else { Status::Missing },
        };
        self.items.insert(self.id(&key), item);
    }

    /// Whether the backup's value of this key is outdated.
    pub fn replaces(&self, key: &TargetKey) -> bool {
        self.items.contains_key(&self.id(key))
    }

    /// Compares the cluster's keys with their last changes. It removes from `present` each key whose last change is no
    /// deletion, so the comparison with the backup does not see it.
    pub fn compare(&mut self, present: &mut HashMap<TargetKey, ClusterRecord>) {
        present.retain(|key, found| {
            let id = self.id(key);
            match self.items.get_mut(&id) {
                Some(item) if item.status != Status::Deleted => {
                    item.status = if item.digest == found.digest { Status::Unchanged } else { Status::Changed };
                    false
                }
                _ => true,
            }
        });
    }

    pub fn items(&self) -> impl Iterator<Item = &Item> {
        self.items.values()
    }

    /// Whether this change has the final value of a wanted item. That is true only once for each item.
    pub fn take(&mut self, change: &Change, is_wanted: impl Fn(&Item) -> bool) -> bool {
        let id = self.id(&change.key());
        let Some(item) = self.items.get_mut(&id) else { return false };
        let is_final = is_wanted(item) && item.digest == change.record.compute_digest(self.seeds[change.target]);
        if is_final {
            item.status = Status::Taken;
        }
        is_final
    }
}

/// A log, and what the passes of one restore remember of it.
pub(super) struct Overlays {
    pub log: Box<dyn ChangeLog>,
    seeds: Vec<u64>,
    items_max: usize,
    listener: Listener,
    state: Mutex<LogState>,
}

struct LogState {
    /// Together they cover all keys.
    slices: Vec<Slice>,
    /// The overlay of the only slice, which spares the next pass a read of the log.
    cached_overlay: Option<Overlay>,
    /// For each target: the number of its changes.
    changes: Vec<u64>,
}

impl Overlays {
    /// `seeds` are those of the targets' digests. `partitions` are those of the target cluster.
    pub fn new(repository: &Repository, log: Box<dyn ChangeLog>, seeds: Vec<u64>, partitions: u32) -> Self {
        let state =
            LogState { slices: Slice::divide(partitions, 1), cached_overlay: None, changes: vec![0; seeds.len()] };
        // The comparison needs its share of the memory beside the overlay.
        let memory_bytes = repository.limits.memory_bytes;
        let overlay_bytes = memory_bytes.saturating_sub(2 * repository.limits.compare_bytes as u64);
        Self {
            log,
            seeds,
            items_max: (overlay_bytes.max(memory_bytes / 4) / ITEM_BYTES).max(1) as usize,
            listener: repository.listener.clone(),
            state: Mutex::new(state),
        }
    }

    /// For each target: the number of its changes. They are known after the first [`Overlays::load`].
    pub fn changes(&self) -> Vec<u64> {
        self.state.lock().changes.clone()
    }

    /// The overlay of the slice with this number, or `None` behind the last slice. Halves the slice until it fits.
    pub async fn load(&self, number: usize, outcome: &'static str) -> Result<Option<Overlay>> {
        loop {
            let Some(slice) = self.state.lock().slices.get(number).cloned() else { return Ok(None) };
            if let Some(overlay) = self.state.lock().cached_overlay.take() {
                return Ok(Some(overlay));
            }
            if let Some(overlay) = self.read(slice.clone(), outcome).await? {
                return Ok(Some(overlay));
            }
            self.state.lock().slices.splice(number..=number, slice.halves());
        }
    }

    /// `None` if the slice has too many changed items.
    async fn read(&self, slice: Slice, outcome: &'static str) -> Result<Option<Overlay>> {
        let meter = Meter::start(&self.listener, Phase::CheckLog, self.log.batches());
        let mut overlay =
            Overlay { slice, items: HashMap::new(), hashers: Default::default(), seeds: self.seeds.clone() };
        let mut counts = vec![0; self.seeds.len()];
        let mut batches = self.log.read(outcome);
        while let Some(batch) = batches.try_next().await? {
            for change in &batch {
                counts[change.target] += 1;
                overlay.add(change);
                if overlay.items.len() > self.items_max {
                    return Ok(None);
                }
            }
            meter.add(1, batch.len() as u64, 0);
        }
        self.state.lock().changes = counts;
        Ok(Some(overlay))
    }

    /// Takes an overlay back after a pass has used it. If it is the only one, it is reset and kept for the next pass.
    pub fn give_back(&self, mut overlay: Overlay) {
        let mut state = self.state.lock();
        if state.slices.len() == 1 {
            for item in overlay.items.values_mut().filter(|item| item.status != Status::Deleted) {
                item.status = Status::Missing;
            }
            state.cached_overlay = Some(overlay);
        }
    }
}
