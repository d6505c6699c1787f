//! What the store's own merges share: their room, when they stop, and the clean-up after a failure. Also the threads
//! that drain the levels of a large store ([`FjallEngine::drain`]).

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use dynamo_engine::{EngineError, FjallEngine, Pace, SpaceBudget};
use tracing::warn;

use super::{Shared, headroom::book_keeping_bytes};

/// The deepest drain takes hours. The second thread keeps the levels above it small meanwhile.
pub(super) const DRAINING_THREADS: usize = 2;
const TICK: Duration = Duration::from_millis(500);
const REST_AFTER_FAILURE: Duration = Duration::from_secs(300);

impl Shared {
    /// Our merges stop if fewer bytes than this are free.
    pub(super) fn merge_floor_bytes(&self) -> u64 {
        book_keeping_bytes(self.settings.reserve_bytes) / 2
    }

    /// The applying thread checks the free space, too, but not while it waits for a flush.
    fn free(&self) -> u64 {
        self.probe.lock().free_bytes().unwrap_or_else(|_| self.live.counters.disk_free())
    }

    pub(super) fn allowance(self: &Arc<Self>) -> SpaceBudget {
        let shared = self.clone();
        SpaceBudget {
            free: Box::new(move || shared.free()),
            // The plans leave a margin, for the writes that go on meanwhile.
            floor_bytes: self.merge_floor_bytes() / 2 * 3,
            reserve_bytes: self.settings.reserve_bytes,
            ..SpaceBudget::default()
        }
    }

    pub(super) fn must_stop_merging(&self) -> bool {
        self.closing.load(Ordering::SeqCst) || self.free() < self.merge_floor_bytes()
    }

    /// The pace of a merge that has to keep up with the writes.
    pub(super) fn full_pace(self: &Arc<Self>) -> impl Fn(u8) -> Pace + 'static {
        let shared = self.clone();
        move |_| if shared.must_stop_merging() { Pace::Stop } else { Pace::Rest(0) }
    }

    /// Runs a merge, and deletes its unfinished files if it fails.
    pub(super) fn run_merge<T>(
        &self,
        engine: &FjallEngine,
        merge: impl FnOnce() -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        let generation = engine.generation();
        let result = merge();
        if result.is_err() && engine.generation() == generation && !self.closing.load(Ordering::SeqCst) {
            engine.reload().inspect_err(|_| self.on_reload_failed())?;
        }
        result
    }

    /// The applying thread then opens the engine again, and finds out whether commits are missing.
    fn on_reload_failed(&self) {
        self.update_high_water(|state| state.sync_failed = true);
        self.live.broken.store(true, Ordering::Release);
    }
}

/// Runs until the store is closed. Writes depend on drains, so these wait for no turn.
pub(super) fn drain_levels(shared: &Arc<Shared>, engine: &FjallEngine) {
    while !shared.closing.load(Ordering::SeqCst) {
        if !engine.needs_drains() || shared.live.broken.load(Ordering::Acquire) || shared.must_stop_merging() {
            std::thread::park_timeout(TICK);
            continue;
        }
        match shared.run_merge(engine, || engine.drain(shared.allowance(), shared.full_pace())) {
            Ok(true) => {}
            Ok(false) | Err(EngineError::GaveUp) => std::thread::park_timeout(TICK),
            Err(error) => {
                warn!(%error, "a merge of large files failed. Nothing is lost: check the disk");
                shared.compaction.status.lock().failed += 1;
                if !shared.closing.load(Ordering::SeqCst) {
                    std::thread::park_timeout(REST_AFTER_FAILURE);
                }
            }
        }
    }
}
