//! An engine that counts the work of reads.

use std::{
    collections::BTreeSet,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use dynamo_engine::{Batch, Engine, EngineError, EngineReader, EngineStats, InOrder, MemoryEngine, Page, Scan, Space};

#[derive(Default)]
pub struct Counting {
    engine: MemoryEngine,
    deleted: Mutex<BTreeSet<Bytes>>,
    /// The deleted records that scans have passed over. The engine on disk has to read a marker for each of them.
    pub passed: Mutex<usize>,
    /// The lookups of records.
    pub reads: AtomicU64,
}

impl EngineReader for Counting {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.reads.fetch_add((space == Space::Data).into(), Ordering::Relaxed);
        self.engine.get(space, key)
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        let is_ahead = |key: &&Bytes| key.starts_with(scan.prefix) && scan.after.is_none_or(|after| key[..] > *after);
        *self.passed.lock().unwrap() += self.deleted.lock().unwrap().iter().filter(is_ahead).count();
        self.engine.scan(scan)
    }
}

impl Engine for Counting {
    fn commit_in_order(&self, batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError> {
        let deletions = batch.changes().iter().filter(|change| change.space == Space::Data && change.value.is_none());
        self.deleted.lock().unwrap().extend(deletions.map(|change| change.key.clone()));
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

    fn close(&self) {}
}
