//! Commits a batch on a thread of its own, while the applying thread plans the next one.
//!
//! This is only for a batch that [counts after a sync](Batch::set_needs_sync), and so loses nothing that was promised
//! if the process ends. For all callers it is as if the batch was committed at once, and not synced yet:
//!
//! - A get finds its changes. A range that it changes waits for it, and so do a snapshot, a sync and the next commit.
//! - If it fails, all of these fail until the engine is reopened. The store then finds that it has lost commits that
//!   were not durable, as after a failed sync.

use std::{io, sync::Arc, thread::JoinHandle};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::{Batch, Change, Engine, EngineError, EngineStats, Page, Reading, Scan, Space};

/// Waking the thread costs more than committing a smaller batch.
const CHANGES_MIN: usize = 16;

/// An engine with a thread for commits in front of it.
pub struct Pipeline<E: Engine> {
    shared: Arc<Stage<E>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

struct Stage<E> {
    engine: E,
    slot: Mutex<Slot>,
    has_work: Condvar,
    has_ended: Condvar,
}

#[derive(Default)]
struct Slot {
    /// The batch that the engine may not have yet, in the order of its keys.
    changes: Option<Arc<[Change]>>,
    /// Set if it has failed: whether that was for lack of space.
    failure: Option<bool>,
    is_closed: bool,
}

impl<E: Engine> Stage<E> {
    fn run(&self) {
        let mut slot = self.slot.lock();
        while !slot.is_closed {
            let Some(changes) = slot.changes.clone().filter(|_| slot.failure.is_none()) else {
                self.has_work.wait(&mut slot);
                continue;
            };
            let bytes =
                changes.iter().map(|change| change.key.len() + change.value.as_ref().map_or(0, Bytes::len)).sum();
            let batch = || Batch { changes: changes.to_vec(), bytes, needs_sync: false };
            match MutexGuard::unlocked(&mut slot, || self.engine.commit(batch())) {
                Ok(()) => slot.changes = None,
                Err(error) => {
                    tracing::error!(%error, "a batch could not be committed");
                    slot.failure = Some(matches!(error, EngineError::NoSpace));
                }
            }
            self.has_ended.notify_all();
            MutexGuard::unlocked(&mut slot, || drop(changes));
        }
    }

    /// Waits until the engine has the present batch, if that matters to the caller.
    fn wait(&self, matters: impl FnOnce(&[Change]) -> bool) -> Result<(), EngineError> {
        let mut slot = self.slot.lock();
        let Some(awaited) = slot.changes.clone().filter(|changes| matters(changes)) else { return Ok(()) };
        while slot.changes.as_ref().is_some_and(|changes| Arc::ptr_eq(changes, &awaited)) {
            match slot.failure {
                Some(true) => return Err(EngineError::NoSpace),
                Some(false) => return Err(EngineError::Broken),
                None => self.has_ended.wait(&mut slot),
            }
        }
        Ok(())
    }
}

/// The first change that is not below this key.
#[inline]
fn first_from<'a>(changes: &'a [Change], space: Space, key: &[u8]) -> Option<&'a Change> {
    let at = changes.partition_point(|change| (change.space, &change.key[..]) < (space, key));
    changes.get(at).filter(|change| change.space == space)
}

impl<E: Engine> Pipeline<E> {
    /// Starts the thread.
    ///
    /// # Errors
    /// It can't be started.
    pub fn new(engine: E) -> io::Result<Self> {
        let (slot, has_work, has_ended) = Default::default();
        let shared = Arc::new(Stage { engine, slot, has_work, has_ended });
        let stage = shared.clone();
        let thread = std::thread::Builder::new().name("store-commit".into()).spawn(move || stage.run())?;
        Ok(Self { shared, thread: Mutex::new(Some(thread)) })
    }

    fn wait_for_range(&self, &Scan { space, prefix, .. }: &Scan<'_>) -> Result<(), EngineError> {
        self.shared
            .wait(|changes| first_from(changes, space, prefix).is_some_and(|change| change.key.starts_with(prefix)))
    }

    fn stop(&self) {
        let _ = self.shared.wait(|_| true);
        self.shared.slot.lock().is_closed = true;
        self.shared.has_work.notify_one();
        if let Some(thread) = self.thread.lock().take() {
            let _ = thread.join();
        }
    }
}

impl<E: Engine> Drop for Pipeline<E> {
    fn drop(&mut self) {
        self.stop();
    }
}

impl<E: Engine> Reading for Pipeline<E> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let changes = self.shared.slot.lock().changes.clone();
        match changes.as_deref().and_then(|changes| first_from(changes, space, key)).filter(|change| change.key == key)
        {
            Some(change) => Ok(change.value.clone()),
            None => self.shared.engine.get(space, key),
        }
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.wait_for_range(&scan)?;
        self.shared.engine.scan(scan)
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        self.wait_for_range(&scan)?;
        self.shared.engine.range(scan, from, backward)
    }
}

impl<E: Engine> Engine for Pipeline<E> {
    fn commit(&self, batch: Batch) -> Result<(), EngineError> {
        let Stage { engine, slot, has_work, .. } = &*self.shared;
        self.shared.wait(|_| true)?;
        // Ranges must not wait for a commit that waits for flushes.
        if !batch.needs_sync || batch.len() < CHANGES_MIN || engine.is_behind() || slot.lock().is_closed {
            return engine.commit(batch);
        }
        let mut changes = batch.into_changes();
        changes.sort_by(|one, other| (one.space, &one.key).cmp(&(other.space, &other.key)));
        slot.lock().changes = Some(changes.into());
        has_work.notify_one();
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.shared.wait(|_| true)?;
        self.shared.engine.sync()
    }

    fn is_behind(&self) -> bool {
        self.shared.engine.is_behind()
    }

    fn snapshot(&self) -> Result<Box<dyn Reading>, EngineError> {
        self.shared.wait(|_| true)?;
        self.shared.engine.snapshot()
    }

    fn reopen(&self) -> Result<(), EngineError> {
        let _ = self.shared.wait(|_| true);
        self.shared.engine.reopen()?;
        let mut slot = self.shared.slot.lock();
        slot.changes = None;
        slot.failure = None;
        Ok(())
    }

    fn stats(&self) -> EngineStats {
        self.shared.engine.stats()
    }

    fn close(&self) {
        self.stop();
        self.shared.engine.close();
    }
}
