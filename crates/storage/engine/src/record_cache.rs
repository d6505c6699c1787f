//! A cache in front of an engine. It keeps records in memory, as they were last read or committed.
//!
//! A write reads the record before it changes it, and many reads are of keys that were just written. Both find the
//! record here, and skip the engine's search through buffers, filters, indexes and blocks. The cache keeps only
//! [`Space::Data`], and its size is bounded. The least used records go first. A scan puts nothing into the cache.
//! Most writes make a new key, so reading ahead of a write also notes that a record is missing.
//!
//! It also times the lookups that it can't answer. That tells the store whether its data is larger than memory.
//!
//! The cache never returns anything older than the engine would:
//!
//! - A commit updates the cache before it returns.
//! - A reader that read the engine meanwhile does not overwrite the newer record. Its placeholder in the cache is gone
//!   by then, so its insertion fails.
//! - After a failed commit the engine's content is unknown, so the batch's keys are removed from the cache.
//! - After a reopening, the whole cache is emptied.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use bytes::Bytes;
use quick_cache::{
    DefaultHashBuilder, OptionsBuilder, Weighter,
    sync::{Cache, GuardResult},
};

use super::{
    Batch, Engine, EngineError, EngineReader, EngineStats, InOrder, Page, Scan, Space, large_values::HUGE_BYTES,
};

/// Memory for a record beyond its key and value: two handles with their counts, an entry, and its slot in a table.
/// Measured, records took half as much memory again, probably because the allocator rounds sizes up.
const OVERHEAD_BYTES: u64 = 192;
/// The size of a record with a short key and a small value. It gives the tables a suitable initial size.
const TYPICAL_BYTES: u64 = 512;
/// A read that takes longer has probably waited for the disk. A range gets more time for each entry.
const SLOW: Duration = Duration::from_micros(100);
const SLOW_FOR_EACH_ENTRY: Duration = Duration::from_micros(5);
/// The share of slow reads is an average over about this many.
const READS_AVERAGED: u32 = 256;
/// The share is a fixed-point number, in which this stands for all reads.
const SHARE_ONE: u32 = 1 << 20;
/// With a higher share of slow reads, the engine counts as cold. On a busy machine, a few percent are slow without a
/// disk.
const COLD_SHARE: u32 = SHARE_ONE / 8;

/// An engine with a cache of records in front of it.
pub struct RecordCache<E> {
    engine: E,
    /// Whether a value from the engine is undamaged. Only such values are kept.
    is_intact: fn(&[u8], &[u8]) -> bool,
    records: Cache<Bytes, Option<Bytes>, Weight>,
    slow_share: AtomicU32,
}

/// How well the cache works.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordCacheStats {
    /// Bytes in the cache.
    pub bytes: u64,
    /// Lookups that found a record.
    pub found: u64,
    /// Lookups that found none.
    pub missed: u64,
}

#[derive(Clone)]
struct Weight;

impl Weighter<Bytes, Option<Bytes>> for Weight {
    #[inline]
    fn weight(&self, key: &Bytes, value: &Option<Bytes>) -> u64 {
        (key.len() + value.as_ref().map_or(0, Bytes::len)) as u64 + OVERHEAD_BYTES
    }
}

impl<E: Engine> RecordCache<E> {
    /// Keeps only the values that pass this check of key and value. A value is checked once, when it comes from the
    /// engine.
    pub fn keeping_only(self, is_intact: fn(&[u8], &[u8]) -> bool) -> RecordCache<E> {
        RecordCache { is_intact, ..self }
    }

    /// Keeps up to this many bytes of values of any kind.
    pub fn new(engine: E, bytes_max: u64) -> RecordCache<E> {
        let options = OptionsBuilder::new()
            .weight_capacity(bytes_max)
            .estimated_items_capacity((bytes_max / TYPICAL_BYTES) as usize)
            .build()
            .expect("both capacities are set");
        let records = Cache::with_options(options, Weight, DefaultHashBuilder::default(), Default::default());
        RecordCache { engine, is_intact: |_, _| true, records, slow_share: AtomicU32::new(0) }
    }

    /// Adds a read to the share of slow ones. Two calls at the same time may count as one, which is good enough for an
    /// estimate.
    fn note_time(&self, began: Instant, entries: usize) {
        let is_slow = began.elapsed() > SLOW + SLOW_FOR_EACH_ENTRY * entries as u32;
        let share = self.slow_share.load(Ordering::Relaxed);
        let share = share - share / READS_AVERAGED + u32::from(is_slow) * (SHARE_ONE / READS_AVERAGED);
        self.slow_share.store(share, Ordering::Relaxed);
    }

    /// Reads a record through the cache. With `is_ahead`, the caller only wants it cached, and ignores the result.
    fn record(&self, key: &[u8], is_ahead: bool) -> Result<Option<Bytes>, EngineError> {
        if let Some(found) = self.records.get(key) {
            return Ok(found);
        }
        match self.records.get_value_or_guard(&Bytes::copy_from_slice(key), Some(Duration::ZERO)) {
            GuardResult::Value(found) => Ok(found),
            GuardResult::Guard(placeholder) => {
                let began = Instant::now();
                let found = self.engine.get(Space::Data, key)?;
                self.note_time(began, 0);
                let is_cacheable = match &found {
                    Some(value) => (self.is_intact)(key, value),
                    None => is_ahead,
                };
                if is_cacheable {
                    // This fails if a commit has come in between. The cache then has the newer record.
                    let _ = placeholder.insert(found.as_ref().map(detached));
                }
                Ok(found)
            }
            // Another thread is reading this key now, and may have begun before the last commit.
            GuardResult::Timeout if is_ahead => Ok(None),
            GuardResult::Timeout => self.engine.get(Space::Data, key),
        }
    }
}

/// A copy for the cache, because the engine's value may keep a whole block alive. A huge value fills its block.
#[inline]
fn detached(value: &Bytes) -> Bytes {
    if value.len() > HUGE_BYTES { value.clone() } else { Bytes::copy_from_slice(value) }
}

impl<E: Engine> EngineReader for RecordCache<E> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if space == Space::Data { self.record(key, false) } else { self.engine.get(space, key) }
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.engine.scan(scan)
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        let began = Instant::now();
        self.engine.range(scan, from, backward).inspect(|page| self.note_time(began, page.entries.len()))
    }
}

impl<E: Engine> Engine for RecordCache<E> {
    fn commit_in_order(&self, batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError> {
        let changes: Vec<_> = batch.changes().iter().filter(|change| change.space == Space::Data).cloned().collect();
        let committed = self.engine.commit_in_order(batch, in_order);
        for change in changes {
            match change.value {
                Some(value) if committed.is_ok() => self.records.insert(change.key, Some(value)),
                // The key was deleted, or its content is unknown after a failure.
                _ => {
                    self.records.remove(&change.key);
                }
            }
        }
        committed
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.engine.sync()
    }

    fn is_behind(&self) -> bool {
        self.engine.is_behind()
    }

    fn snapshot(&self, prefix: &[u8]) -> Result<Box<dyn EngineReader>, EngineError> {
        self.engine.snapshot(prefix)
    }

    fn reopen(&self) -> Result<(), EngineError> {
        let reopened = self.engine.reopen();
        // This also removes the placeholders of readers that began before the reopening.
        self.records.clear();
        reopened
    }

    fn cached(&self, space: Space, key: &[u8]) -> Option<Bytes> {
        if space == Space::Data { self.records.get(key).flatten() } else { None }
    }

    fn read_ahead(&self, key: &[u8]) {
        let _ = self.record(key, true);
    }

    fn is_cold(&self) -> bool {
        self.slow_share.load(Ordering::Relaxed) > COLD_SHARE
    }

    fn cache_stats(&self) -> RecordCacheStats {
        RecordCacheStats { bytes: self.records.weight(), found: self.records.hits(), missed: self.records.misses() }
    }

    fn stats(&self) -> EngineStats {
        self.engine.stats()
    }

    fn close(&self) {
        self.engine.close();
        self.records.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, SyncSender, sync_channel},
    };

    use super::*;
    use crate::MemoryEngine;

    /// An engine that can pause a reader after it has read.
    struct Pausing {
        engine: MemoryEngine,
        holds: AtomicBool,
        found: SyncSender<()>,
        goes_on: parking_lot::Mutex<Receiver<()>>,
    }

    impl EngineReader for Pausing {
        fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
            let found = self.engine.get(space, key);
            if self.holds.swap(false, Ordering::SeqCst) {
                self.found.send(()).unwrap();
                self.goes_on.lock().recv().unwrap();
            }
            found
        }

        fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
            self.engine.scan(scan)
        }
    }

    impl Engine for Pausing {
        fn commit_in_order(&self, batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError> {
            self.engine.commit_in_order(batch, in_order)
        }

        fn sync(&self) -> Result<(), EngineError> {
            self.engine.sync()
        }

        fn snapshot(&self, prefix: &[u8]) -> Result<Box<dyn EngineReader>, EngineError> {
            self.engine.snapshot(prefix)
        }

        fn reopen(&self) -> Result<(), EngineError> {
            self.engine.reopen()
        }

        fn stats(&self) -> EngineStats {
            self.engine.stats()
        }

        fn close(&self) {
            self.engine.close();
        }
    }

    fn b(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    fn change(engine: &dyn Engine, key: &str, value: Option<&str>) -> Result<(), EngineError> {
        let mut batch = Batch::new();
        match value {
            Some(value) => batch.put(Space::Data, b(key), b(value)),
            None => batch.delete(Space::Data, b(key)),
        }
        engine.commit(batch)
    }

    fn cached(engine: &dyn Engine, key: &str) -> Option<Bytes> {
        engine.cached(Space::Data, key.as_bytes())
    }

    /// A reader reads `old` and is paused. Then `meanwhile` runs, and the reader goes on. Returns what the cache and a
    /// read give afterwards.
    fn overtaken(meanwhile: impl FnOnce(&RecordCache<Pausing>)) -> (Option<Bytes>, Option<Bytes>) {
        let (found, has_found) = sync_channel(0);
        let (go_on, goes_on) = sync_channel(0);
        let memory = MemoryEngine::new();
        change(&memory, "k", Some("old")).unwrap();
        let holds = AtomicBool::new(true);
        let cache = RecordCache::new(Pausing { engine: memory, holds, found, goes_on: goes_on.into() }, 1 << 20);
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| cache.get(Space::Data, b"k").unwrap());
            has_found.recv().unwrap();
            // Another reader of the same key does not wait.
            assert_eq!(cache.get(Space::Data, b"k").unwrap(), Some(b("old")));
            meanwhile(&cache);
            go_on.send(()).unwrap();
            assert_eq!(reader.join().unwrap(), Some(b("old")), "it was read before");
        });
        (cached(&cache, "k"), cache.get(Space::Data, b"k").unwrap())
    }

    #[test]
    fn a_reader_that_was_overtaken_does_not_put_back_what_it_found() {
        let new = Some(b("new"));
        assert_eq!(overtaken(|cache| change(cache, "k", Some("new")).unwrap()), (new.clone(), new));
        assert_eq!(overtaken(|cache| change(cache, "k", None).unwrap()), (None, None));
        assert_eq!(overtaken(|cache| cache.reopen().unwrap()), (None, Some(b("old"))));
        let full = |cache: &RecordCache<Pausing>| {
            cache.engine.engine.set_capacity(Some(0));
            assert!(matches!(change(cache, "k", Some("new")), Err(EngineError::NoSpace)));
        };
        assert_eq!(overtaken(full), (None, Some(b("old"))), "the outcome of the commit is unknown");
        let nothing = |_: &RecordCache<Pausing>| {};
        assert_eq!(overtaken(nothing), (Some(b("old")), Some(b("old"))));
    }

    #[test]
    fn after_a_commit_that_failed_its_keys_are_asked_for_and_after_a_reopening_all_are() {
        let memory = MemoryEngine::new();
        let cache = RecordCache::new(memory.clone(), 1 << 20);
        change(&cache, "a", Some("1")).unwrap();
        change(&cache, "b", Some("1")).unwrap();
        memory.set_capacity(Some(0));
        change(&cache, "a", Some("2")).unwrap_err();
        assert_eq!((cached(&cache, "a"), cached(&cache, "b")), (None, Some(b("1"))));
        // The engine has another state after it was reopened.
        memory.set_capacity(None);
        memory.reopen().unwrap();
        change(&memory, "b", Some("2")).unwrap();
        cache.reopen().unwrap();
        assert_eq!(cached(&cache, "b"), None);
        assert_eq!(cache.get(Space::Data, b"b").unwrap(), Some(b("2")));
        assert_eq!(cached(&cache, "b"), Some(b("2")));
    }

    #[test]
    fn it_takes_no_more_than_it_may_and_finds_what_it_let_go() {
        const MOST: u64 = 1 << 20;
        let cache = RecordCache::new(MemoryEngine::new(), MOST);
        let value = "v".repeat(1_000);
        for key in 0..5_000 {
            change(&cache, &key.to_string(), Some(&value)).unwrap();
        }
        for key in 0..5_000 {
            assert_eq!(cache.get(Space::Data, key.to_string().as_bytes()).unwrap(), Some(b(&value)));
        }
        let stats = cache.cache_stats();
        assert!((MOST / 2..=MOST).contains(&stats.bytes), "{stats:?}");
        assert!(stats.missed > 1_000, "{stats:?}");
    }

    #[test]
    fn a_damaged_record_is_given_as_it_is_each_time_and_not_kept() {
        let memory = MemoryEngine::new();
        change(&memory, "k", Some("no record")).unwrap();
        let cache = RecordCache::new(memory, 1 << 20).keeping_only(|_, value| value != b"no record");
        for _ in 0..2 {
            assert_eq!(cache.get(Space::Data, b"k").unwrap(), Some(b("no record")));
            assert_eq!(cached(&cache, "k"), None);
        }
    }

    #[test]
    fn a_record_that_was_found_missing_ahead_of_a_write_is_there_after_it() {
        let memory = MemoryEngine::new();
        let cache = RecordCache::new(memory.clone(), 1 << 20);
        cache.read_ahead(b"k");
        change(&memory, "k", Some("unseen")).unwrap();
        assert_eq!((cached(&cache, "k"), cache.get(Space::Data, b"k").unwrap()), (None, None));
        change(&cache, "k", Some("new")).unwrap();
        assert_eq!(cache.get(Space::Data, b"k").unwrap(), Some(b("new")));
    }

    #[test]
    fn only_records_are_kept() {
        let cache = RecordCache::new(MemoryEngine::new(), 1 << 20);
        let mut batch = Batch::new();
        Space::ALL.into_iter().for_each(|space| batch.put(space, b("k"), b("v")));
        cache.commit(batch).unwrap();
        for space in Space::ALL {
            cache.get(space, b"k").unwrap();
            assert_eq!(cache.cached(space, b"k").is_some(), space == Space::Data);
        }
    }
}
