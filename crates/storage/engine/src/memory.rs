//! An engine in memory, for tests, for benchmarks without a disk, and for simulated nodes.
//!
//! While the process lives, it keeps the same promises as the engine on disk. It can also simulate a power failure:
//! [`MemoryEngine::lose_power`] forgets every batch that was not synced.

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use super::{Batch, Engine, EngineError, EngineReader, EngineStats, InOrder, Page, Scan, Space};

type Map = BTreeMap<(Space, Bytes), Bytes>;

/// Limits the memory of callers that never sync: beyond this many batches, all count as synced.
const UNSYNCED_BATCHES_MAX: usize = 500_000;

/// Keeps everything in one ordered map.
#[derive(Clone, Default)]
pub struct MemoryEngine {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    live: RwLock<Live>,
    /// The state as of the last sync, and the batches since then. [`MemoryEngine::lose_power`] needs them.
    durable: Mutex<Durable>,
}

#[derive(Default)]
struct Live {
    /// Snapshots share it. A commit copies it while there are any.
    map: Arc<Map>,
    bytes: u64,
    closed: bool,
    /// If more bytes than this are stored, commits fail as on a full disk. `None` means no limit.
    capacity: Option<u64>,
    broken: bool,
}

#[derive(Default)]
struct Durable {
    map: Map,
    unsynced: Vec<Batch>,
}

impl MemoryEngine {
    /// An empty engine.
    pub fn new() -> MemoryEngine {
        MemoryEngine::default()
    }

    /// Forgets everything that was not synced, as a power failure does. Handles stay usable.
    pub fn lose_power(&self) {
        let mut durable = self.inner.durable.lock();
        durable.unsynced.clear();
        let mut live = self.inner.live.write();
        live.map = Arc::new(durable.map.clone());
        live.bytes = bytes_of(&live.map);
        live.broken = false;
        live.closed = false;
    }

    /// Sets a limit on the stored bytes, or removes it with `None`. A commit beyond it fails with
    /// [`EngineError::NoSpace`], and the engine then refuses writes until it is reopened.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.inner.live.write().capacity = bytes;
    }
}

fn bytes_of(map: &Map) -> u64 {
    map.iter().map(|((_, key), value)| (key.len() + value.len()) as u64).sum()
}

/// Applies a batch, and keeps `bytes` equal to the size of the map.
fn apply(map: &mut Map, batch: &Batch, bytes: &mut u64) {
    for change in batch.changes() {
        let map_key = (change.space, change.key.clone());
        let old = match &change.value {
            Some(value) => {
                *bytes += (change.key.len() + value.len()) as u64;
                map.insert(map_key, value.clone())
            }
            None => map.remove(&map_key),
        };
        if let Some(old) = old {
            *bytes -= (change.key.len() + old.len()) as u64;
        }
    }
}

fn scan_map(map: &Map, scan: &Scan<'_>) -> Page {
    let from = match scan.after {
        Some(after) if after >= scan.prefix => Bound::Excluded((scan.space, Bytes::copy_from_slice(after))),
        _ => Bound::Included((scan.space, Bytes::copy_from_slice(scan.prefix))),
    };
    let mut page = Page::default();
    let mut bytes = 0;
    for ((space, key), value) in map.range((from, Bound::Unbounded)) {
        if *space != scan.space || !key.starts_with(scan.prefix) || scan.until.is_some_and(|until| *key >= until) {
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

struct View(Arc<Map>);

impl EngineReader for View {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.0.get(&(space, Bytes::copy_from_slice(key))).cloned())
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        Ok(scan_map(&self.0, &scan))
    }
}

impl EngineReader for MemoryEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let live = self.inner.live.read();
        if live.closed {
            return Err(EngineError::Broken);
        }
        Ok(live.map.get(&(space, Bytes::copy_from_slice(key))).cloned())
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        let live = self.inner.live.read();
        if live.closed {
            return Err(EngineError::Broken);
        }
        Ok(scan_map(&live.map, &scan))
    }
}

impl Engine for MemoryEngine {
    fn commit_in_order(&self, mut batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError> {
        let mut durable = self.inner.durable.lock();
        let mut live = self.inner.live.write();
        let live = &mut *live;
        if live.closed || live.broken {
            return Err(EngineError::Broken);
        }
        in_order.complete(&mut batch);
        if live.capacity.is_some_and(|capacity| live.bytes + batch.bytes() as u64 > capacity) {
            live.broken = true;
            return Err(EngineError::NoSpace);
        }
        apply(Arc::make_mut(&mut live.map), &batch, &mut live.bytes);
        in_order.on_logged();
        durable.unsynced.push(batch);
        if durable.unsynced.len() > UNSYNCED_BATCHES_MAX {
            durable.apply_unsynced();
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        let mut durable = self.inner.durable.lock();
        let live = self.inner.live.read();
        if live.closed || live.broken {
            return Err(EngineError::Broken);
        }
        durable.apply_unsynced();
        Ok(())
    }

    fn snapshot(&self, _: &[u8]) -> Result<Box<dyn EngineReader>, EngineError> {
        let live = self.inner.live.read();
        if live.closed {
            return Err(EngineError::Broken);
        }
        Ok(Box::new(View(live.map.clone())))
    }

    fn reopen(&self) -> Result<(), EngineError> {
        let mut live = self.inner.live.write();
        live.broken = false;
        live.closed = false;
        Ok(())
    }

    fn stats(&self) -> EngineStats {
        EngineStats { bytes: self.inner.live.read().bytes, flushes_waiting: 0 }
    }

    fn close(&self) {
        self.inner.live.write().closed = true;
    }
}

impl Durable {
    fn apply_unsynced(&mut self) {
        // The size of this map is not needed. The number only has to be far from an overflow.
        let mut ignored = u64::MAX / 2;
        for batch in std::mem::take(&mut self.unsynced) {
            apply(&mut self.map, &batch, &mut ignored);
        }
    }
}
