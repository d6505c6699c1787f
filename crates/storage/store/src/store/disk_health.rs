//! How the applying threads watch the disk. Whichever comes by does what is due.
//!
//! They refuse all writes but deletions while [free space](super::headroom) is short. They also reopen a broken engine.

use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use dynamo_engine::{EngineError, FjallEngine};
use tracing::{error, info, warn};

use super::{CompactionPhase, Shared, headroom::Headroom};
use crate::{
    core::Uncommitted, counters::DiskState, error::StoreError, highwater::HighWater, space::Room, tables::history,
};

/// How often to check free space.
pub(super) const PROBE_EVERY: Duration = Duration::from_millis(100);
/// Also check it after this many bytes, because a fast disk can fill up a lot in 100 ms.
const PROBE_EVERY_BYTES: u64 = 16 << 20;
/// With less free space, any commit may fail.
const EXHAUSTED_BYTES: u64 = 1 << 20;
const REOPEN_WAIT_MIN: Duration = Duration::from_millis(500);
const REOPEN_WAIT_MAX: Duration = Duration::from_secs(30);

/// What the store knows about the disk.
pub(super) struct DiskHealth {
    /// The free space at the last check.
    headroom: Headroom,
    probed_at: Option<Instant>,
    /// The bytes that were committed by then.
    probed_at_bytes: u64,
    is_full: bool,
    /// When to reopen a broken engine, and how long to wait after the next failure.
    reopen_at: Instant,
    reopen_wait: Duration,
}

impl Default for DiskHealth {
    fn default() -> DiskHealth {
        DiskHealth {
            headroom: Headroom::default(),
            probed_at: None,
            probed_at_bytes: 0,
            is_full: false,
            reopen_at: Instant::now(),
            reopen_wait: REOPEN_WAIT_MIN,
        }
    }
}

/// What the disk does not take at present.
pub(super) struct Refusal {
    pub error: StoreError,
    /// What it still has room for. `None` while the engine is broken.
    pub room: Option<Room>,
}

impl Shared {
    /// Checks the engine and the free space if that is due, and reopens a broken engine. Returns `None` if the disk
    /// takes all operations.
    pub(super) fn watch_disk(&self) -> Option<Refusal> {
        let mut watch = Watch { shared: self, health: &mut self.health.lock() };
        watch.do_what_is_due();
        let error = watch.refusal()?;
        Some(Refusal { error, room: if self.core.is_broken() { None } else { Some(watch.room()) } })
    }

    /// Notes that the engine has failed. Returns the error for the operations in the batch.
    pub(super) fn on_engine_failed(&self, failed: &Uncommitted) -> StoreError {
        Watch { shared: self, health: &mut self.health.lock() }.on_engine_failed(failed)
    }
}

/// The store while one thread has locked its [`DiskHealth`].
struct Watch<'a> {
    shared: &'a Shared,
    health: &'a mut DiskHealth,
}

impl Watch<'_> {
    /// What the disk has room for.
    fn room(&self) -> Room {
        if !self.health.is_full {
            return Room::Everything;
        }
        let phase = self.shared.compaction.status.lock().phase;
        self.health.headroom.room_when_full(matches!(phase, CompactionPhase::Waiting | CompactionPhase::Running))
    }

    /// The error for the operations that the disk can't take now. `None` if it takes all.
    fn refusal(&self) -> Option<StoreError> {
        match self.disk_state() {
            DiskState::Ok => None,
            DiskState::Full => Some(StoreError::DiskFull),
            DiskState::Failing => Some(StoreError::running(&EngineError::Broken)),
        }
    }

    /// A full disk also breaks the engine, so being full goes first.
    fn disk_state(&self) -> DiskState {
        if self.health.is_full {
            DiskState::Full
        } else if self.shared.core.is_broken() {
            DiskState::Failing
        } else {
            DiskState::Ok
        }
    }

    fn on_engine_failed(&mut self, failed: &Uncommitted) -> StoreError {
        let error = &failed.error;
        let short_of_space = match error {
            EngineError::NoSpace => true,
            // The usual cause is a background flush that found no space.
            EngineError::Broken => self
                .shared
                .headroom()
                .is_ok_and(|headroom| headroom.free < headroom.reserved().max(self.shared.settings.buffer_bytes)),
            _ => false,
        };
        let store_error = if !short_of_space {
            failed.to_store_error()
        } else if failed.may_be_stored {
            StoreError::in_doubt(&EngineError::NoSpace)
        } else {
            StoreError::DiskFull
        };
        self.health.is_full |= short_of_space;
        self.health.reopen_at = Instant::now() + self.health.reopen_wait;
        self.shared.live.counters.set_disk(if self.health.is_full { DiskState::Full } else { DiskState::Failing });
        error!(%error, "the engine failed; writes are refused until it is opened again");
        store_error
    }

    fn do_what_is_due(&mut self) {
        let now = Instant::now();
        let due = self.health.probed_at.is_none_or(|at| now - at >= PROBE_EVERY);
        let written_bytes = self.shared.compaction.written_bytes.load(Ordering::Relaxed);
        if due || written_bytes - self.health.probed_at_bytes >= self.probe_every_bytes() {
            self.health.probed_at = Some(now);
            self.health.probed_at_bytes = written_bytes;
            self.check_engine();
            self.probe_space();
            self.limit_history();
            let are_late = self.shared.on_disk.as_ref().is_some_and(FjallEngine::are_merges_late);
            self.shared.are_merges_late.store(are_late, Ordering::Relaxed);
            let are_late = self.shared.on_disk.as_ref().is_some_and(FjallEngine::are_flushes_late);
            self.shared.are_flushes_late.store(are_late, Ordering::Relaxed);
        }
        if self.shared.core.is_broken() && now >= self.health.reopen_at {
            if self.may_reopen() {
                self.reopen();
            } else {
                self.health.reopen_at = now + PROBE_EVERY;
            }
        }
    }

    /// The history gives its space up before writes are refused.
    fn limit_history(&mut self) {
        let Shared { live, keeps_history, history_bytes, on_disk, .. } = self.shared;
        let headroom = self.health.headroom;
        let is_wanted = keeps_history.load(Ordering::Relaxed) && on_disk.is_some() && !headroom.is_short();
        self.shared.core.limit_history(history::limit_bytes(live.counters.bytes(), headroom.free, is_wanted));
        let mut history = live.history.lock();
        history.write_tail();
        history_bytes.store(history.bytes(), Ordering::Relaxed);
    }

    /// A small reserve must not be gone between two checks.
    fn probe_every_bytes(&self) -> u64 {
        (self.shared.settings.reserve_bytes / 16).clamp(1 << 16, PROBE_EVERY_BYTES)
    }

    /// A store that refuses writes, or gets none, would not notice that a flush or a merge has failed.
    fn check_engine(&mut self) {
        if !self.shared.core.is_broken()
            && let Some(engine) = &self.shared.on_disk
            && let Err(error) = engine.check()
        {
            self.shared.live.broken.store(true, Ordering::Release);
            self.on_engine_failed(&error.into());
        }
    }

    /// A reopening deletes unfinished files, and nothing can be deleted before it. But if it fails, reads fail too.
    fn may_reopen(&self) -> bool {
        let has_room = |engine: &FjallEngine| self.health.headroom.free >= engine.reopening_bytes();
        !self.health.is_full || self.shared.on_disk.as_ref().is_some_and(has_room)
    }

    fn probe_space(&mut self) {
        self.health.headroom = match self.shared.headroom() {
            Ok(headroom) => headroom,
            Err(error) => {
                warn!(%error, "cannot ask for free space");
                return;
            }
        };
        let headroom = self.health.headroom;
        let reserve = self.shared.settings.reserve_bytes;
        let free = headroom.free;
        let reserved = headroom.reserved();
        let full = headroom.is_full(self.health.is_full);
        self.shared.live.counters.free.store(free, Ordering::Relaxed);
        self.shared.live.counters.reserved.store(reserved, Ordering::Relaxed);
        if full != self.health.is_full {
            self.health.is_full = full;
            if full {
                warn!(free, reserve, reserved, "the disk is full: writes are refused, except deletions");
            } else {
                info!(free, "the disk has space again");
            }
        }
        let exhausted = self.shared.core.is_broken() || (full && free < EXHAUSTED_BYTES);
        self.shared.live.counters.exhausted.store(exhausted, Ordering::Relaxed);
        self.shared.live.counters.set_disk(self.disk_state());
    }

    fn reopen(&mut self) {
        match self.shared.core.try_reopen() {
            Ok(_) => {
                let HighWater { epochs_end, lost, .. } = self.shared.core.high_water();
                self.shared.update_high_water(|state| {
                    state.sync_failed = false;
                    state.epochs_end = epochs_end;
                    state.lost |= lost;
                });
                // On a full disk the same merge may fail again.
                let longer = (self.health.reopen_wait * 2).min(REOPEN_WAIT_MAX);
                self.health.reopen_wait = if self.health.is_full { longer } else { REOPEN_WAIT_MIN };
                self.probe_space();
            }
            Err(error) => {
                self.health.reopen_wait = (self.health.reopen_wait * 2).min(REOPEN_WAIT_MAX);
                self.health.reopen_at = Instant::now() + self.health.reopen_wait;
                error!(%error, wait = ?self.health.reopen_wait, "the engine could not be opened again");
            }
        }
    }
}
