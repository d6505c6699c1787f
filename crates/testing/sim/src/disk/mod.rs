//! A simulated disk. It runs the engine's real log and write buffers, over files in memory.
//!
//! The end of a process loses the batches that the log had not given to the operating system. A power failure also
//! tears the unsynced writes: any of their sectors may be missing. The log must then open with all that was synced.

mod files;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_engine::{
    Batch, Engine, EngineError, EngineReader, EngineStats, Flush, InOrder, MemoryLog, Page, PendingSync, Recovery,
    SEGMENTS, Scan, Snapshot, Space, WritePath,
};
use dynamo_store::{Room, tables::HistoryInMemory};
use parking_lot::Mutex;

use self::files::Files;
use crate::{coverage::cover, plan::ClusterPlan, rng::Rng};

/// In a power failure, so many of a thousand unsynced sectors reach the disk.
const STORED_PERMILLE: [u32; 5] = [0, 500, 900, 990, 1000];

/// What is on a disk.
#[derive(Default)]
pub struct Image {
    log: MemoryLog,
    files: Arc<Files>,
    /// Records that have changed without the engine's knowledge. Each stays so until a commit replaces it.
    damaged: Arc<BTreeMap<Bytes, Bytes>>,
}

impl Clone for Image {
    fn clone(&self) -> Image {
        Image { log: self.log.copy(), files: self.files.clone(), damaged: self.damaged.clone() }
    }
}

struct State {
    image: Image,
    write_path: Arc<WritePath<MemoryLog, Files>>,
    /// The number of the newest batch that a sync has covered.
    synced: u64,
    /// The sync under way, with the newest batch at its beginning.
    syncing: Option<(PendingSync, u64)>,
    flushing: Option<Flush>,
    /// A commit or a sync has failed. All further ones fail until the engine is reopened.
    is_broken: bool,
}

/// Faults that last until the plan ends them. See the setters of [`SimDisk`].
#[derive(Clone, Copy, Default)]
struct Faults {
    full: bool,
    at_reserve: bool,
    failing: bool,
}

/// The disk of one node.
pub struct SimDisk {
    state: Mutex<State>,
    faults: Mutex<Faults>,
    buffer_bytes: u64,
    /// Whether the node begins and ends each flush. Otherwise a flush follows a sync, and takes no time.
    has_slow_flushes: bool,
    /// A copy of the disk leaves these files as they are, so they may be far ahead of the items.
    pub history: Arc<HistoryInMemory>,
}

impl State {
    /// Opens the log, and fills the buffers from it.
    fn open(image: Image, buffer_bytes: u64) -> State {
        image.log.set_syncing(false);
        let recovery = Recovery { flushed: image.files.flushed, ..Recovery::default() };
        let write_path = WritePath::open(image.log.clone(), image.files.clone(), recovery, buffer_bytes);
        let write_path = Arc::new(write_path.expect("no crash is taken for damage"));
        State { image, synced: write_path.last(), write_path, syncing: None, flushing: None, is_broken: false }
    }

    /// Opens the same files again. Returns how many batches are lost.
    fn reopen(&mut self, buffer_bytes: u64) -> u64 {
        let reopened = State::open(std::mem::take(&mut self.image), buffer_bytes);
        assert!(reopened.synced >= self.synced, "the log has each batch that was synced");
        let lost = self.write_path.last() - reopened.synced;
        *self = reopened;
        lost
    }

    fn begin_sync(&mut self) {
        let pending = self.write_path.begin_sync().expect("files in memory do not fail");
        self.image.log.set_syncing(true);
        self.syncing = Some((pending, self.write_path.last()));
    }

    fn end_sync(&mut self) {
        let Some((pending, last)) = self.syncing.take() else { return };
        self.write_path.end_sync(pending).expect("files in memory do not fail");
        self.image.log.set_syncing(false);
        self.synced = last;
    }

    fn begin_flush(&mut self) -> bool {
        if self.write_path.frozen() == 0 || self.flushing.is_some() || self.syncing.is_some() {
            return false;
        }
        self.flushing = Some(self.write_path.begin_flush().expect("files in memory do not fail"));
        true
    }

    fn end_flush(&mut self) {
        let Some(flush) = self.flushing.take() else { return };
        cover!("disk.flushed");
        self.image.files = Arc::new(self.image.files.with(&flush));
        self.write_path.replace_files(self.image.files.clone());
        self.write_path.end_flush(flush);
        self.write_path.freeze_if_full().expect("files in memory do not fail");
    }
}

impl SimDisk {
    pub fn new(cluster: &ClusterPlan) -> SimDisk {
        SimDisk::with_buffers(cluster.buffer_bytes.into(), cluster.slow_flushes)
    }

    fn with_buffers(buffer_bytes: u64, has_slow_flushes: bool) -> SimDisk {
        let state = Mutex::new(State::open(Image::default(), buffer_bytes));
        SimDisk { state, faults: Mutex::default(), buffer_bytes, has_slow_flushes, history: Arc::default() }
    }

    /// The power fails, and tears the unsynced writes. Returns how many batches are lost.
    pub fn lose_power(&self, rng: &mut Rng) -> u64 {
        let mut state = self.state.lock();
        let stored_permille = *rng.pick(&STORED_PERMILLE);
        let mut stored = 0;
        let mut missing = 0;
        state.image.log.lose_power(|| {
            let is_stored = rng.permille(stored_permille);
            *(if is_stored { &mut stored } else { &mut missing }) += 1;
            is_stored
        });
        if stored > 0 && missing > 0 {
            cover!("disk.torn");
        }
        let lost = state.reopen(self.buffer_bytes);
        self.damage_history(state.synced);
        lost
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

    /// The process ends. What the operating system has stays.
    pub fn process_ends(&self) {
        if self.state.lock().reopen(self.buffer_bytes) > 0 {
            cover!("disk.lost_unwritten");
        }
    }

    /// Deletes everything.
    pub fn wipe(&self) {
        self.history.edit(BTreeMap::clear);
        self.restore(Image::default());
    }

    /// A copy of what is durable now.
    pub fn image(&self) -> Image {
        let image = self.state.lock().image.clone();
        image.log.lose_power(|| false);
        image
    }

    /// Replaces the content by a copy.
    pub fn restore(&self, image: Image) {
        *self.state.lock() = State::open(image, self.buffer_bytes);
    }

    /// Sets whether commits fail because the disk is full.
    pub fn set_full(&self, full: bool) {
        self.faults.lock().full = full;
    }

    pub fn is_full(&self) -> bool {
        self.faults.lock().full
    }

    /// Sets whether only the reserve is left. Commits go on.
    pub fn set_at_reserve(&self, at_reserve: bool) {
        self.faults.lock().at_reserve = at_reserve;
    }

    pub fn room(&self) -> Room {
        match *self.faults.lock() {
            Faults { full: true, .. } => Room::BookKeeping,
            Faults { at_reserve: true, .. } => Room::Deletions,
            _ => Room::Everything,
        }
    }

    /// Sets whether syncs fail.
    pub fn set_failing(&self, failing: bool) {
        self.faults.lock().failing = failing;
    }

    /// Begins a sync. It covers what is committed now, and nothing later.
    pub fn begin_sync(&self) {
        self.state.lock().begin_sync();
    }

    /// Ends the sync. What was committed when it began is now durable.
    pub fn end_sync(&self) -> Result<(), EngineError> {
        let mut state = self.state.lock();
        if state.is_broken {
            return Err(EngineError::Broken);
        }
        if self.faults.lock().failing {
            state.is_broken = true;
            return Err(EngineError::Io(std::io::Error::other("the sync failed")));
        }
        state.end_sync();
        if !self.has_slow_flushes && state.begin_flush() {
            state.end_flush();
        }
        Ok(())
    }

    /// Begins a slow flush of all frozen buffers. Returns false if none is due, or if a sync is under way.
    pub fn begin_flush(&self) -> bool {
        self.has_slow_flushes && self.state.lock().begin_flush()
    }

    pub fn end_flush(&self) {
        self.state.lock().end_flush();
    }

    pub fn is_flushing(&self) -> bool {
        self.state.lock().flushing.is_some()
    }

    /// Whether a second buffer waits for a slow flush.
    pub fn are_flushes_late(&self) -> bool {
        self.has_slow_flushes && self.state.lock().write_path.frozen() > 1
    }

    /// Whether the next commit has to wait for a slow flush.
    pub fn are_buffers_full(&self) -> bool {
        let write_path = &self.state.lock().write_path;
        self.has_slow_flushes && write_path.is_full() && write_path.frozen() + 1 == SEGMENTS
    }

    /// Makes a record unreadable. Returns false if there is none.
    pub fn damage(&self, key: &[u8]) -> bool {
        let Ok(Some(value)) = self.get(Space::Data, key) else { return false };
        self.set_damaged(Bytes::copy_from_slice(key), value.iter().map(|byte| !byte).collect());
        true
    }

    /// All records.
    pub fn records(&self) -> Vec<(Bytes, Bytes)> {
        self.scan(Scan::all(Space::Data, &[])).expect("files in memory do not fail").entries
    }

    /// Flips one bit of a record, and returns its key. Only a read can notice this.
    pub fn flip_bit(&self, rng: &mut Rng) -> Option<Bytes> {
        let records = self.records();
        let (key, value) = records.get(rng.index(records.len())).filter(|(_, value)| !value.is_empty())?;
        let mut bytes = value.to_vec();
        let bit = rng.index(bytes.len() * 8);
        bytes[bit / 8] ^= 1 << (bit % 8);
        self.set_damaged(key.clone(), bytes.into());
        Some(key.clone())
    }

    fn set_damaged(&self, key: Bytes, value: Bytes) {
        Arc::make_mut(&mut self.state.lock().image.damaged).insert(key, value);
    }

    fn view(&self, prefix: Option<&[u8]>) -> View {
        let state = self.state.lock();
        let snapshot = prefix.map(|prefix| (state.write_path.snapshot(prefix), state.image.files.clone()));
        View { write_path: state.write_path.clone(), snapshot, damaged: state.image.damaged.clone() }
    }
}

/// Reads the buffers and the files, with the damage on top.
struct View {
    write_path: Arc<WritePath<MemoryLog, Files>>,
    /// With the files that it needs. `None` reads the live state.
    snapshot: Option<(Snapshot<Files>, Arc<Files>)>,
    damaged: Arc<BTreeMap<Bytes, Bytes>>,
}

impl View {
    fn add_damage(&self, space: Space, key: &[u8], value: &mut Bytes) {
        if let (Space::Data, Some(damaged)) = (space, self.damaged.get(key)) {
            value.clone_from(damaged);
        }
    }
}

impl EngineReader for View {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let mut found = match &self.snapshot {
            Some((snapshot, _)) => snapshot.get(space, key)?,
            None => self.write_path.get(space, key)?,
        };
        if let Some(value) = &mut found {
            self.add_damage(space, key, value);
        }
        Ok(found)
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.range(scan, &[], false)
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        let mut page = match &self.snapshot {
            Some((snapshot, _)) => self.write_path.range_in(snapshot, &scan, from, backward)?,
            None => self.write_path.range(&scan, from, backward)?,
        };
        for (key, value) in &mut page.entries {
            self.add_damage(scan.space, key, value);
        }
        Ok(page)
    }
}

impl EngineReader for SimDisk {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.view(None).get(space, key)
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.view(None).scan(scan)
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        self.view(None).range(scan, from, backward)
    }
}

impl Engine for SimDisk {
    fn commit_in_order(&self, batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError> {
        let mut state = self.state.lock();
        if state.is_broken {
            return Err(EngineError::Broken);
        }
        if self.is_full() {
            state.is_broken = true;
            return Err(EngineError::NoSpace);
        }
        for change in batch.changes().iter().filter(|change| change.space == Space::Data) {
            if state.image.damaged.contains_key(&change.key) {
                Arc::make_mut(&mut state.image.damaged).remove(&change.key);
            }
        }
        state.write_path.commit(batch, in_order)?;
        state.write_path.freeze_if_full()?;
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        // A sync that is under way ends first.
        self.end_sync()?;
        self.begin_sync();
        self.end_sync()
    }

    fn snapshot(&self, prefix: &[u8]) -> Result<Box<dyn EngineReader>, EngineError> {
        Ok(Box::new(self.view(Some(prefix))))
    }

    fn reopen(&self) -> Result<(), EngineError> {
        if self.faults.lock().failing {
            return Err(EngineError::Io(std::io::Error::other("the disk does not answer")));
        }
        let mut state = self.state.lock();
        // An engine that closes gives the operating system the rest of its log.
        state.begin_sync();
        state.reopen(self.buffer_bytes);
        Ok(())
    }

    fn stats(&self) -> EngineStats {
        EngineStats::default()
    }

    fn close(&self) {}
}
