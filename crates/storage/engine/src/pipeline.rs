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

use super::{Batch, Change, Engine, EngineError, EngineReader, EngineStats, Page, Scan, Space};

/// Waking the thread costs more than committing a smaller batch.
const CHANGES_MIN: usize = 16;

/// An engine with a thread for commits in front of it.
pub struct Pipeline<E: Engine> {
    shared: Arc<Shared<E>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

struct Shared<E> {
    engine: E,
    state: Mutex<State>,
    has_work: Condvar,
    has_ended: Condvar,
}

#[derive(Default)]
struct State {
    /// The batch that the engine may not have yet, in the order of its keys.
    changes: Option<Arc<[Change]>>,
    /// Set if its commit has failed. The batch then stays here until the engine is reopened.
    failure: Option<Failure>,
    is_closed: bool,
}

#[derive(Clone, Copy)]
enum Failure {
    NoSpace,
    Other,
}

impl<E: Engine> Shared<E> {
    /// The committing thread.
    fn run(&self) {
        let mut state = self.state.lock();
        while !state.is_closed {
            let (Some(changes), None) = (state.changes.clone(), state.failure) else {
                self.has_work.wait(&mut state);
                continue;
            };
            // The changes stay in the state meanwhile, because gets have to find them.
            match MutexGuard::unlocked(&mut state, || self.engine.commit(batch_of(&changes))) {
                Ok(()) => state.changes = None,
                Err(error) => {
                    tracing::error!(%error, "a batch could not be committed");
                    state.failure = Some(match error {
                        EngineError::NoSpace => Failure::NoSpace,
                        _ => Failure::Other,
                    });
                }
            }
            self.has_ended.notify_all();
            // Freeing the batch takes time, for which gets should not wait.
            MutexGuard::unlocked(&mut state, || drop(changes));
        }
    }

    /// Waits until the engine has the present batch.
    fn wait(&self) -> Result<(), EngineError> {
        self.wait_if(|_| true)
    }

    /// Waits until the engine has the present batch, if that matters to the caller.
    fn wait_if(&self, matters: impl FnOnce(&[Change]) -> bool) -> Result<(), EngineError> {
        let mut state = self.state.lock();
        let Some(awaited) = state.changes.clone().filter(|changes| matters(changes)) else { return Ok(()) };
        while state.changes.as_ref().is_some_and(|changes| Arc::ptr_eq(changes, &awaited)) {
            match state.failure {
                Some(Failure::NoSpace) => return Err(EngineError::NoSpace),
                Some(Failure::Other) => return Err(EngineError::Broken),
                None => self.has_ended.wait(&mut state),
            }
        }
        Ok(())
    }
}

fn batch_of(changes: &[Change]) -> Batch {
    let bytes = changes.iter().map(|change| change.key.len() + change.value.as_ref().map_or(0, Bytes::len)).sum();
    Batch { changes: changes.to_vec(), bytes, needs_sync: false }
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
        let shared =
            Arc::new(Shared { engine, state: Mutex::default(), has_work: Condvar::new(), has_ended: Condvar::new() });
        let thread_shared = shared.clone();
        let thread = std::thread::Builder::new().name("store-commit".into()).spawn(move || thread_shared.run())?;
        Ok(Self { shared, thread: Mutex::new(Some(thread)) })
    }

    /// Waits for the present batch if it changes a key with the scan's prefix.
    fn wait_for_range(&self, &Scan { space, prefix, .. }: &Scan<'_>) -> Result<(), EngineError> {
        self.shared.wait_if(|changes| {
            let first = first_from(changes, space, prefix);
            first.is_some_and(|change| change.key.starts_with(prefix))
        })
    }

    fn stop(&self) {
        let _ = self.shared.wait();
        self.shared.state.lock().is_closed = true;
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

impl<E: Engine> EngineReader for Pipeline<E> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let changes = self.shared.state.lock().changes.clone();
        match changes.as_deref().and_then(|changes| first_from(changes, space, key)) {
            Some(change) if change.key == key => Ok(change.value.clone()),
            _ => self.shared.engine.get(space, key),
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
        let Shared { engine, state, has_work, .. } = &*self.shared;
        self.shared.wait()?;
        // While the engine is behind, a commit may wait for flushes. Ranges must not wait for that, so it happens here.
        if !batch.needs_sync || batch.len() < CHANGES_MIN || engine.is_behind() || state.lock().is_closed {
            return engine.commit(batch);
        }

        let mut changes = batch.into_changes();
        changes.sort_by(|one, other| (one.space, &one.key).cmp(&(other.space, &other.key)));
        state.lock().changes = Some(changes.into());
        has_work.notify_one();
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.shared.wait()?;
        self.shared.engine.sync()
    }

    fn is_behind(&self) -> bool {
        self.shared.engine.is_behind()
    }

    fn snapshot(&self) -> Result<Box<dyn EngineReader>, EngineError> {
        self.shared.wait()?;
        self.shared.engine.snapshot()
    }

    fn reopen(&self) -> Result<(), EngineError> {
        let _ = self.shared.wait();
        // The result of the wait does not matter: after the reopening, the engine has the whole batch or none of it.
        self.shared.engine.reopen()?;
        let mut state = self.shared.state.lock();
        state.changes = None;
        state.failure = None;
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
