//! Counts of what is stored. They change in the same batch as the records, and can be read at any time without a lock.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use dynamo_engine::{Batch, EngineError, EngineReader, Scan, Space};
use dynamo_ring::NodeId;

pub(crate) const TOTALS_KEY: &[u8] = b"store/totals";
const HINTS_PREFIX: &[u8] = b"store/hints/";

/// Hints held for one target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HintCount {
    /// Number of hints.
    pub count: u64,
    /// Bytes of their keys and bodies.
    pub bytes: u64,
}

/// What one record adds to the [`Totals`].
#[derive(Clone, Copy, Debug)]
pub struct RecordSize {
    /// Bytes of its key and value.
    pub bytes: usize,
    /// Whether all its siblings are tombstones.
    pub deleted: bool,
}

/// The counts as of one commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Number of the last commit.
    pub commit: u64,
    /// Records, tombstones included.
    pub keys: u64,
    /// Records of which every sibling is a tombstone.
    pub tombstones: u64,
    /// Bytes of the records' keys and values.
    pub bytes: u64,
    /// Hints by target; targets without hints are left out.
    pub hints: BTreeMap<NodeId, HintCount>,
}

impl Totals {
    /// Bytes of all hints.
    pub fn hint_bytes(&self) -> u64 {
        self.hints.values().map(|hints| hints.bytes).sum()
    }

    /// Counts a change of a record. `None` means that there is no record.
    pub fn record_changed(&mut self, before: Option<RecordSize>, after: Option<RecordSize>) {
        if let Some(RecordSize { bytes, deleted }) = before {
            self.keys -= 1;
            // For a damaged record, whether it was a tombstone is only a guess.
            self.tombstones = self.tombstones.saturating_sub(u64::from(deleted));
            self.bytes -= bytes as u64;
        }
        if let Some(RecordSize { bytes, deleted }) = after {
            self.keys += 1;
            self.tombstones += u64::from(deleted);
            self.bytes += bytes as u64;
        }
    }

    /// Counts a change of a hint, given its bytes before and after.
    pub fn hint_changed(&mut self, target: NodeId, before: Option<usize>, after: Option<usize>) {
        let hints = self.hints.entry(target).or_default();
        if let Some(bytes) = before {
            hints.count -= 1;
            hints.bytes -= bytes as u64;
        }
        if let Some(bytes) = after {
            hints.count += 1;
            hints.bytes += bytes as u64;
        }
        if hints.count == 0 {
            self.hints.remove(&target);
        }
    }

    /// The totals after the next commit, whose batch has changed a copy of earlier totals from `before` to `after`.
    /// Only one shard has hints and tombstones.
    pub(crate) fn next(&self, before: &Totals, after: &Totals) -> Totals {
        let changed = |now: u64, before: u64, after: u64| now.wrapping_add(after).wrapping_sub(before);
        Totals {
            commit: self.commit + 1,
            keys: changed(self.keys, before.keys, after.keys),
            tombstones: changed(self.tombstones, before.tombstones, after.tombstones),
            bytes: changed(self.bytes, before.bytes, after.bytes),
            hints: if before.hints == after.hints { self.hints.clone() } else { after.hints.clone() },
        }
    }

    /// Loads the counts from an engine. All are zero if it has none.
    pub fn load(engine: &dyn EngineReader) -> Result<Totals, EngineError> {
        let mut totals = Totals::default();
        if let Some(bytes) = engine.get(Space::Meta, TOTALS_KEY)? {
            let words = decode_words::<4>(&bytes).ok_or_else(|| damaged("totals"))?;
            [totals.commit, totals.keys, totals.tombstones, totals.bytes] = words;
        }
        for (key, value) in engine.scan(Scan::all(Space::Meta, HINTS_PREFIX))?.entries {
            let target = key[HINTS_PREFIX.len()..].try_into().map_err(|_| damaged("hint counts"))?;
            let [count, bytes] = decode_words::<2>(&value).ok_or_else(|| damaged("hint counts"))?;
            totals.hints.insert(NodeId(u128::from_be_bytes(target)), HintCount { count, bytes });
        }
        Ok(totals)
    }

    /// Adds to the batch what changed since `before`.
    pub fn store(&self, before: &Totals, batch: &mut Batch) {
        let words = [self.commit, self.keys, self.tombstones, self.bytes];
        batch.put(Space::Meta, Bytes::from_static(TOTALS_KEY), encode_words(&words));
        for (target, count) in &self.hints {
            if before.hints.get(target) != Some(count) {
                batch.put(Space::Meta, hints_key(*target), encode_words(&[count.count, count.bytes]));
            }
        }
        for target in before.hints.keys().filter(|target| !self.hints.contains_key(target)) {
            batch.delete(Space::Meta, hints_key(*target));
        }
    }
}

fn damaged(what: &str) -> EngineError {
    EngineError::Damaged(format!("the stored {what} have a wrong length"))
}

fn hints_key(target: NodeId) -> Bytes {
    [HINTS_PREFIX, &target.0.to_be_bytes()].concat().into()
}

fn encode_words<const N: usize>(words: &[u64; N]) -> Bytes {
    Bytes::copy_from_slice(words.map(u64::to_le_bytes).as_flattened())
}

fn decode_words<const N: usize>(bytes: &[u8]) -> Option<[u64; N]> {
    let (chunks, rest) = bytes.as_chunks::<8>();
    let words: &[[u8; 8]; N] = chunks.try_into().ok()?;
    rest.is_empty().then(|| words.map(u64::from_le_bytes))
}

/// The state of the disk as the store sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum DiskState {
    /// The store reads and writes.
    Ok = 0,
    /// The store only reads and deletes until there is space again.
    Full = 1,
    /// The store only reads, after a disk error. It tries to reopen its files from time to time.
    Failing = 2,
}

/// Live statistics of a store. Reading them never waits for a writer.
#[derive(Debug, Default)]
pub struct Counters {
    pub(crate) commit: AtomicU64,
    pub(crate) synced: AtomicU64,
    pub(crate) keys: AtomicU64,
    pub(crate) tombstones: AtomicU64,
    pub(crate) bytes: AtomicU64,
    pub(crate) hints: AtomicU64,
    pub(crate) hint_bytes: AtomicU64,
    pub(crate) corrupt: AtomicU64,
    pub(crate) syncs: AtomicU64,
    pub(crate) long_reads: AtomicU64,
    pub(crate) free: AtomicU64,
    pub(crate) reserved: AtomicU64,
    pub(crate) disk: AtomicU64,
    pub(crate) exhausted: AtomicBool,
    hints_by_target: ArcSwap<BTreeMap<NodeId, HintCount>>,
}

impl Counters {
    /// Number of commits since the store was created.
    pub fn commits(&self) -> u64 {
        self.commit.load(Ordering::Acquire)
    }

    /// The last commit that is known to be durable.
    pub fn synced(&self) -> u64 {
        self.synced.load(Ordering::Acquire)
    }

    /// Whether the disk has failed, or has no space left even for a deletion.
    pub fn is_exhausted(&self) -> bool {
        self.exhausted.load(Ordering::Relaxed)
    }

    /// Records, tombstones included.
    pub fn keys(&self) -> u64 {
        self.keys.load(Ordering::Relaxed)
    }

    /// Records that are deleted and not yet collected.
    pub fn tombstones(&self) -> u64 {
        self.tombstones.load(Ordering::Relaxed)
    }

    /// Bytes of records, keys included, without the engine's overhead.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Hints held for all targets.
    pub fn hints(&self) -> u64 {
        self.hints.load(Ordering::Relaxed)
    }

    /// Bytes of all hints.
    pub fn hint_bytes(&self) -> u64 {
        self.hint_bytes.load(Ordering::Relaxed)
    }

    /// Hints by target.
    pub fn hints_by_target(&self) -> Arc<BTreeMap<NodeId, HintCount>> {
        self.hints_by_target.load_full()
    }

    /// How often a damaged record was found since the store was opened. The same record counts each time.
    pub fn corrupt(&self) -> u64 {
        self.corrupt.load(Ordering::Relaxed)
    }

    /// Syncs of the disk since the store was opened.
    pub fn syncs(&self) -> u64 {
        self.syncs.load(Ordering::Relaxed)
    }

    /// Reads that have met many deleted keys, and moved to the thread for long reads.
    pub fn long_reads(&self) -> u64 {
        self.long_reads.load(Ordering::Relaxed)
    }

    /// Free bytes on the disk at the last check.
    pub fn disk_free(&self) -> u64 {
        self.free.load(Ordering::Relaxed)
    }

    /// The store refuses writes with fewer free bytes than this: its reserve, and what its engine needs.
    pub fn disk_reserved(&self) -> u64 {
        self.reserved.load(Ordering::Relaxed)
    }

    /// Whether the disk takes writes.
    pub fn disk(&self) -> DiskState {
        match self.disk.load(Ordering::Acquire) {
            0 => DiskState::Ok,
            1 => DiskState::Full,
            _ => DiskState::Failing,
        }
    }

    pub(crate) fn set_disk(&self, state: DiskState) {
        self.disk.store(state as u64, Ordering::Release);
    }

    pub(crate) fn publish(&self, totals: &Totals) {
        self.keys.store(totals.keys, Ordering::Relaxed);
        self.tombstones.store(totals.tombstones, Ordering::Relaxed);
        self.bytes.store(totals.bytes, Ordering::Relaxed);
        if **self.hints_by_target.load() != totals.hints {
            self.hints.store(totals.hints.values().map(|hints| hints.count).sum(), Ordering::Relaxed);
            self.hint_bytes.store(totals.hint_bytes(), Ordering::Relaxed);
            self.hints_by_target.store(Arc::new(totals.hints.clone()));
        }
        self.commit.store(totals.commit, Ordering::Release);
    }
}
