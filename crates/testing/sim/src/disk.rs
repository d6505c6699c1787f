//! A simulated disk: an ordered map with atomic batches. A power failure removes what was not synced.
//!
//! The operating system has what was committed, so the end of the process alone loses nothing. A power failure removes
//! any number of the newest batches that were not synced. Each of them is lost completely, as the engine trait
//! promises. To undo batches, the disk keeps a log of old values instead of a second copy.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
    sync::Arc,
};

use bytes::Bytes;
use dynamo_engine::{Batch, Engine, EngineError, EngineReader, EngineStats, Page, Scan, Space};
use dynamo_store::{Room, tables::HistoryInMemory};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use crate::{buffers::Buffers, rng::Rng};

type Map = BTreeMap<Bytes, Bytes>;
/// What a batch has replaced, in the order of its changes.
type Undo = Vec<OldValue>;

#[derive(Clone)]
struct OldValue {
    space: Space,
    key: Bytes,
    /// `None` if the key did not exist.
    value: Option<Bytes>,
}

const SPACES: usize = Space::ALL.len();

fn index(space: Space) -> usize {
    Space::ALL.iter().position(|one| *one == space).expect("one of all")
}

#[derive(Clone, Default)]
struct State {
    spaces: [Map; SPACES],
    /// How to undo each batch that is not synced, oldest first.
    unsynced: VecDeque<Undo>,
    /// The number of the newest batch, and of the newest durable one.
    committed: u64,
    synced: u64,
    /// If a sync is under way: the last batch that it covers.
    sync_covers: Option<u64>,
    buffers: Buffers,
    /// A commit or a sync has failed. All further ones fail until the engine is reopened.
    report_violation: bool,
    /// Faults that last until the plan ends them. See the setters of [`SimDisk`].
    full: bool,
    at_reserve: bool,
    failing: bool,
}

/// The disk of one node.
#[derive(Default)]
pub struct SimDisk {
    state: Mutex<State>,
    /// A copy of the disk leaves these files as they are, so they may be far ahead of the items.
    pub history: Arc<HistoryInMemory>,
}

/// The durable content of a disk at one moment.
#[derive(Clone)]
pub struct Image([Map; SPACES]);

impl SimDisk {
    /// The power fails, and some of the newest unsynced batches are lost. Returns how many.
    pub fn lose_power(&self, rng: &mut Rng) -> u64 {
        let mut state = self.state.lock();
        let unsynced = state.unsynced.len() as u64;
        let kept = rng.between(0, unsynced);
        for _ in kept..unsynced {
            state.undo_last_batch();
        }
        state.restarted();
        self.damage_history(state.committed);
        unsynced - kept
    }

    /// The history is never synced. Each of its files stays whole, is torn, gets a wrong byte, or is gone.
    fn damage_history(&self, salt: u64) {
        self.history.edit(|files| {
            files.retain(|number, bytes| {
                // A hash stands in for a random number, so the damage draws nothing from the disk's stream.
                let random = (salt ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
                let at = (random >> 16) as usize % bytes.len().max(1);
                match random >> 61 {
                    0 => return false,
                    1 => bytes.truncate(at),
                    2 if !bytes.is_empty() => bytes[at] ^= 1,
                    _ => {}
                }
                true
            });
        });
    }

    /// The process ends. What was committed stays, and the operating system writes it to the disk in time.
    pub fn process_ends(&self) {
        self.state.lock().reopened();
    }

    /// Deletes everything.
    pub fn wipe(&self) {
        self.history.edit(BTreeMap::clear);
        let mut state = self.state.lock();
        let State { full, at_reserve, failing, .. } = *state;
        *state = State { full, at_reserve, failing, ..State::default() };
    }

    /// A copy of what would be left after a power failure now.
    pub fn image(&self) -> Image {
        let mut copy = self.state.lock().clone();
        while !copy.unsynced.is_empty() {
            copy.undo_last_batch();
        }
        Image(copy.spaces)
    }

    /// Replaces the content by a copy.
    pub fn restore(&self, Image(spaces): Image) {
        let mut state = self.state.lock();
        state.spaces = spaces;
        state.unsynced.clear();
        state.restarted();
    }

    /// Sets whether commits fail because the disk is full.
    pub fn set_full(&self, full: bool) {
        self.state.lock().full = full;
    }

    pub fn is_full(&self) -> bool {
        self.state.lock().full
    }

    /// Sets whether only the reserve is left. Commits go on.
    pub fn set_at_reserve(&self, at_reserve: bool) {
        self.state.lock().at_reserve = at_reserve;
    }

    pub fn room(&self) -> Room {
        match *self.state.lock() {
            State { full: true, .. } => Room::BookKeeping,
            State { at_reserve: true, .. } => Room::Deletions,
            _ => Room::Everything,
        }
    }

    /// Sets whether syncs fail.
    pub fn set_failing(&self, failing: bool) {
        self.state.lock().failing = failing;
    }

    /// Begins a sync. It covers what is committed now, and nothing later.
    pub fn begin_sync(&self) {
        let mut state = self.state.lock();
        state.sync_covers = Some(state.committed);
    }

    /// Ends the sync. What was committed when it began is now durable.
    pub fn end_sync(&self) -> Result<(), EngineError> {
        let mut state = self.state.lock();
        let covers = state.sync_covers.take().unwrap_or(state.synced);
        state.make_durable(covers)
    }

    /// The write buffers.
    pub fn buffers(&self) -> MappedMutexGuard<'_, Buffers> {
        MutexGuard::map(self.state.lock(), |state| &mut state.buffers)
    }

    /// Makes a value unreadable. Returns false if there is none.
    pub fn damage(&self, space: Space, key: &[u8]) -> bool {
        let mut state = self.state.lock();
        let Some(value) = state.spaces[index(space)].get_mut(key) else { return false };
        *value = value.iter().map(|byte| !byte).collect();
        true
    }

    /// All records of a space, for callers that change one without the engine's knowledge.
    pub fn entries(&self, space: Space) -> Vec<(Bytes, Bytes)> {
        self.state.lock().spaces[index(space)].iter().map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Flips one bit of a value in a space, and returns the key. Only a read can notice this.
    pub fn flip_bit(&self, space: Space, rng: &mut Rng) -> Option<Bytes> {
        let mut state = self.state.lock();
        let map = &mut state.spaces[index(space)];
        let at = rng.index(map.len());
        let (key, value) = map.iter_mut().nth(at).filter(|(_, value)| !value.is_empty())?;
        let mut bytes = value.to_vec();
        let bit = rng.index(bytes.len() * 8);
        bytes[bit / 8] ^= 1 << (bit % 8);
        *value = Bytes::from(bytes);
        Some(key.clone())
    }

    /// How many batches a power failure may remove.
    #[cfg(test)]
    pub fn unsynced(&self) -> usize {
        self.state.lock().unsynced.len()
    }
}

impl State {
    fn undo_last_batch(&mut self) {
        let undo = self.unsynced.pop_back().expect("only an unsynced batch is undone");
        for OldValue { space, key, value } in undo.into_iter().rev() {
            let map = &mut self.spaces[index(space)];
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
        self.committed -= 1;
    }

    fn restarted(&mut self) {
        self.unsynced.clear();
        self.synced = self.committed;
        self.reopened();
    }

    fn make_durable(&mut self, covers: u64) -> Result<(), EngineError> {
        if self.report_violation {
            return Err(EngineError::Broken);
        }
        if self.failing {
            self.report_violation = true;
            return Err(EngineError::Io(std::io::Error::other("the sync failed")));
        }
        while self.synced < covers {
            self.unsynced.pop_front();
            self.synced += 1;
        }
        Ok(())
    }

    fn reopened(&mut self) {
        self.report_violation = false;
        self.sync_covers = None;
    }
}

impl EngineReader for SimDisk {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.state.lock().spaces[index(space)].get(key).cloned())
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        Ok(page(&self.state.lock().spaces[index(scan.space)], &scan))
    }
}

fn page(map: &Map, scan: &Scan<'_>) -> Page {
    let from = match scan.after {
        Some(after) if after >= scan.prefix => Bound::Excluded(after),
        _ => Bound::Included(scan.prefix),
    };
    let mut page = Page::default();
    let mut bytes = 0;
    for (key, value) in map.range::<[u8], _>((from, Bound::Unbounded)) {
        if !key.starts_with(scan.prefix) || scan.until.is_some_and(|until| **key >= *until) {
            break;
        }
        if page.entries.len() >= scan.limit || (bytes >= scan.bytes_max && !page.entries.is_empty()) {
            return page;
        }
        bytes += key.len() + value.len();
        page.entries.push((key.clone(), value.clone()));
    }
    page.end = true;
    page
}

struct Snapshot([Map; SPACES]);

impl EngineReader for Snapshot {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.0[index(space)].get(key).cloned())
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        Ok(page(&self.0[index(scan.space)], &scan))
    }
}

impl Engine for SimDisk {
    fn commit(&self, batch: Batch) -> Result<(), EngineError> {
        let mut state = self.state.lock();
        if state.report_violation {
            return Err(EngineError::Broken);
        }
        if state.full {
            state.report_violation = true;
            return Err(EngineError::NoSpace);
        }
        state.buffers.add(batch.bytes());
        let mut undo = Vec::with_capacity(batch.len());
        for change in batch.into_changes() {
            let map = &mut state.spaces[index(change.space)];
            let old = match change.value {
                Some(value) => map.insert(change.key.clone(), value),
                None => map.remove(&change.key),
            };
            undo.push(OldValue { space: change.space, key: change.key, value: old });
        }
        state.unsynced.push_back(undo);
        state.committed += 1;
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        let mut state = self.state.lock();
        let committed = state.committed;
        state.make_durable(committed)
    }

    fn snapshot(&self) -> Result<Box<dyn EngineReader>, EngineError> {
        Ok(Box::new(Snapshot(self.state.lock().spaces.clone())))
    }

    fn reopen(&self) -> Result<(), EngineError> {
        let mut state = self.state.lock();
        if state.failing {
            return Err(EngineError::Io(std::io::Error::other("the disk does not answer")));
        }
        state.reopened();
        Ok(())
    }

    fn stats(&self) -> EngineStats {
        EngineStats::default()
    }

    fn close(&self) {}
}

/// A disk on which a store can be opened.
pub fn new_disk() -> Arc<SimDisk> {
    Arc::new(SimDisk::default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Purpose;

    fn put(disk: &SimDisk, key: &'static str, value: &'static str) -> Result<(), EngineError> {
        let mut batch = Batch::new();
        batch.put(Space::Data, Bytes::from(key), Bytes::from(value));
        disk.commit(batch)
    }

    fn value(disk: &SimDisk, key: &str) -> Option<Bytes> {
        disk.get(Space::Data, key.as_bytes()).unwrap()
    }

    #[test]
    fn a_power_cut_loses_a_suffix_of_what_was_not_synced_and_nothing_else() {
        for seed in 0..50 {
            let disk = SimDisk::default();
            put(&disk, "a", "1").unwrap();
            disk.begin_sync();
            put(&disk, "b", "1").unwrap();
            disk.end_sync().unwrap();
            put(&disk, "a", "2").unwrap();
            let lost = disk.lose_power(&mut Rng::new(seed, Purpose::Disk, 0));
            let expected = [(Some("2"), Some("1")), (Some("1"), Some("1")), (Some("1"), None)][lost as usize];
            assert_eq!(
                (value(&disk, "a"), value(&disk, "b")),
                (expected.0.map(Bytes::from), expected.1.map(Bytes::from))
            );
            assert_eq!(disk.unsynced(), 0);
        }
    }

    #[test]
    fn the_death_of_the_process_loses_nothing() {
        let disk = SimDisk::default();
        put(&disk, "a", "1").unwrap();
        disk.process_ends();
        assert_eq!(value(&disk, "a"), Some(Bytes::from("1")));
        assert_eq!(disk.unsynced(), 1, "the power may still go");
    }

    #[test]
    fn a_full_disk_refuses_and_breaks_until_it_is_opened_again() {
        let disk = SimDisk::default();
        disk.set_full(true);
        assert!(matches!(put(&disk, "a", "1"), Err(EngineError::NoSpace)));
        disk.set_full(false);
        assert!(matches!(put(&disk, "a", "1"), Err(EngineError::Broken)));
        disk.reopen().unwrap();
        put(&disk, "a", "1").unwrap();
        disk.set_failing(true);
        assert!(disk.sync().is_err() && disk.reopen().is_err());
        assert_eq!(disk.unsynced(), 1);
    }

    #[test]
    fn an_image_has_what_was_durable_and_comes_back_whole() {
        let disk = SimDisk::default();
        put(&disk, "a", "1").unwrap();
        disk.sync().unwrap();
        put(&disk, "a", "2").unwrap();
        let image = disk.image();
        put(&disk, "b", "1").unwrap();
        disk.restore(image);
        assert_eq!((value(&disk, "a"), value(&disk, "b")), (Some(Bytes::from("1")), None));
    }
}
