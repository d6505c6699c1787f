//! The applying thread. It takes all operations that wait, and lets the [`Core`] commit them as one batch. If the disk
//! is fast and processors are few, this thread also syncs, together with what was committed meanwhile. Otherwise the
//! syncing thread does.
//!
//! This thread also watches the disk. It refuses all writes but deletions while [free space](super::headroom) is short.
//! It reopens a broken engine, because no other thread commits.

use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use dynamo_engine::{EngineError, FjallEngine};
use flume::{Receiver, RecvTimeoutError, Sender};
use tracing::{error, info, warn};

use super::{
    Command, CompactionPhase, Completion, Durability, Op, OpOutcome, Shared,
    headroom::Headroom,
    syncer::{self, Unsynced},
};
use crate::{
    core::{Core, Uncommitted},
    counters::DiskState,
    error::StoreError,
    highwater::HighWater,
    plan::Bounds,
    space::Room,
    tables::history,
};

/// How often to check free space.
const PROBE_EVERY: Duration = Duration::from_millis(100);
/// Also check it after this many bytes, because a fast disk can fill up a lot in 100 ms.
const PROBE_EVERY_BYTES: u64 = 16 << 20;
/// If a sync takes less than this, the applying thread waits for it. The operations that arrive meanwhile make one
/// larger batch, and no other thread has to wake up. Measured with three nodes on two cores, half of the requests
/// reads: 12 percent more operations a second, and 13 percent less processor time for each. Waiting up to 0.3 ms for
/// more writes before a sync cost up to 12 percent instead.
const SYNC_HERE_US: u64 = 2_000;
/// With less free space, any commit may fail.
const EXHAUSTED_BYTES: u64 = 1 << 20;
const REOPEN_WAIT_MIN: Duration = Duration::from_millis(500);
const REOPEN_WAIT_MAX: Duration = Duration::from_secs(30);

pub(super) struct Writer<C: Completion> {
    pub shared: Arc<Shared>,
    pub ops: Receiver<Command<C>>,
    pub unsynced: Sender<Unsynced<C>>,
    pub core: Core,
    pub health: Health,
    pub held: Held<C>,
}

/// Operations that are committed, and wait for a sync by this thread.
pub(super) struct Held<C> {
    waiting: Unsynced<C>,
    since: Instant,
}

impl<C> Default for Held<C> {
    fn default() -> Held<C> {
        Held { waiting: Vec::new(), since: Instant::now() }
    }
}

/// What this thread knows about the disk.
pub(super) struct Health {
    headroom: Headroom,
    probed: Option<Instant>,
    bytes_since: usize,
    full: bool,
    reopen_at: Instant,
    reopen_wait: Duration,
}

impl Default for Health {
    fn default() -> Health {
        let headroom = Headroom::default();
        let reopen_at = Instant::now();
        let reopen_wait = REOPEN_WAIT_MIN;
        Health { headroom, probed: None, bytes_since: 0, full: false, reopen_at, reopen_wait }
    }
}

impl<C: Completion> Writer<C> {
    /// Runs until the store is closed. Returns true if the engine is healthy at the end.
    pub fn run(mut self) -> bool {
        let settings = self.shared.settings.clone();
        let mut ops = Vec::new();
        let mut completions = Vec::new();
        loop {
            let mut closing = false;
            let mut bytes = 0;
            match self.ops.recv_timeout(PROBE_EVERY) {
                Ok(command) => {
                    let mut next = Some(command);
                    while let Some(command) = next {
                        match command {
                            Command::Op(op, completion) => {
                                bytes += op.bytes();
                                completions.push((completion, op.waits_for_sync(settings.durability)));
                                ops.push(op);
                            }
                            Command::Probe(probe) => drop(probe),
                            Command::Close => closing = true,
                        }
                        let full = ops.len() >= settings.batch_ops_max || bytes >= settings.batch_bytes_max;
                        next = if full || closing { None } else { self.ops.try_recv().ok() };
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => closing = true,
            }
            self.shared.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
            loop {
                self.look_after_disk();
                self.refuse(&mut ops, &mut completions);
                if !ops.is_empty() {
                    self.apply(&mut ops, &mut completions);
                }
                // The results of a full batch must not wait in memory for the next one.
                self.sync_held(closing || !ops.is_empty());
                if ops.is_empty() {
                    break;
                }
            }
            if closing {
                // Nothing can follow, because submissions had ended before `Close` was sent.
                return !self.core.is_broken();
            }
        }
    }

    /// Refuses the operations that the disk can't take now.
    fn refuse(&mut self, ops: &mut Vec<Op>, completions: &mut Vec<(C, bool)>) {
        let Some(refusal) = self.refusal() else { return };
        let broken = self.core.is_broken();
        let room = self.room();
        let waiting = ops.drain(..).zip(completions.drain(..)).collect::<Vec<_>>();
        for (op, completion) in waiting {
            if broken || op.needs() > room {
                completion.0.done(Err(refusal.clone()));
            } else {
                ops.push(op);
                completions.push(completion);
            }
        }
    }

    /// Commits one batch. The operations that do not fit stay in `ops`.
    fn apply(&mut self, ops: &mut Vec<Op>, completions: &mut Vec<(C, bool)>) {
        self.core.set_incarnation(self.shared.incarnation.load(Ordering::Acquire));
        let writes = ops.iter().filter(|op| op.mints()).count();
        let mut results = Vec::with_capacity(ops.len());
        let reserved = self.core.try_reserve(writes).map_err(Uncommitted::from);
        if let Ok(true) = reserved {
            let epochs_end = self.core.high_water().epochs_end;
            self.shared.update_high_water(|state| state.epochs_end = epochs_end);
        }
        let settings = &self.shared.settings;
        let mut waiting = ops.drain(..);
        let bounds = Bounds {
            siblings_bytes_max: settings.siblings_bytes_max,
            results_bytes_max: 4 * settings.batch_bytes_max,
            reserve: &mut |index, bytes| completions[index].0.reserve(bytes),
        };
        let applied = reserved.and_then(|_| self.core.try_apply(&mut waiting, bounds, &mut results));
        let mut left: Vec<Op> = waiting.collect();
        match applied {
            Ok(bytes) => {
                self.health.bytes_since += bytes;
                self.shared.compaction.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
                self.tell(completions.drain(..results.len()).zip(results));
                ops.append(&mut left);
            }
            Err(failed) => {
                let error = self.broke(&failed);
                // Without key epochs nothing was planned, so there are no results yet.
                results.resize_with(completions.len(), || Err(error.clone()));
                // The whole batch fails, because an operation that changed nothing may have relied on one that did.
                for ((completion, _), result) in completions.drain(..).zip(results) {
                    completion.done(result.and(Err(error.clone())));
                }
            }
        }
    }

    /// The batch is committed. Operations that need no sync are completed, and the others wait for one.
    fn tell(&mut self, results: impl Iterator<Item = ((C, bool), Result<OpOutcome, StoreError>)>) {
        let mut unsynced = Vec::new();
        for ((mut completion, sync), result) in results {
            match &result {
                Ok(OpOutcome::Applied(applied)) => completion.applied(applied),
                Ok(OpOutcome::Table(outcome)) => completion.table_applied(outcome),
                _ => {}
            }
            match result {
                Ok(outcome) if sync => unsynced.push((completion, outcome)),
                result => completion.done(result),
            }
        }
        if unsynced.is_empty() {
            return;
        }
        let settings = &self.shared.settings;
        let has_fast_disk = self.shared.sync_us() < SYNC_HERE_US;
        if settings.durability == Durability::Fsync && has_fast_disk && !settings.has_many_processors() {
            if self.held.waiting.is_empty() {
                self.held.since = Instant::now();
            }
            return self.held.waiting.append(&mut unsynced);
        }
        // This waits if the disk is behind. The documentation of [`super`] describes the queues.
        if let Err(lost) = self.unsynced.send(unsynced) {
            for (completion, _) in lost.0 {
                completion.done(Err(StoreError::InDoubt("the store was closed before it could sync".into())));
            }
        }
    }

    /// Syncs the operations that wait. If more have arrived, they are committed first and share the sync. This goes on
    /// for at most the time of one sync, so that the others add little to an operation's latency. It does not happen
    /// if the next commit would have to wait.
    fn sync_held(&mut self, at_once: bool) {
        if self.held.waiting.is_empty() {
            return;
        }
        let others_come = !at_once && !self.ops.is_empty() && !self.core.is_broken();
        let sync = Duration::from_micros(self.shared.sync_us());
        if others_come && self.held.since.elapsed() < sync && !self.shared.live.engine.is_behind() {
            return;
        }
        syncer::sync_all(&self.shared, std::mem::take(&mut self.held.waiting));
    }

    fn room(&self) -> Room {
        if !self.health.full {
            return Room::Everything;
        }
        let phase = self.shared.compaction.status.lock().phase;
        self.health.headroom.room_when_full(matches!(phase, CompactionPhase::Waiting | CompactionPhase::Running))
    }

    fn refusal(&self) -> Option<StoreError> {
        match (self.health.full, self.core.is_broken()) {
            (true, _) => Some(StoreError::DiskFull),
            (false, true) => Some(StoreError::running(&EngineError::Broken)),
            (false, false) => None,
        }
    }

    /// Notes that the engine has failed. Returns the error for the operations in the batch.
    fn broke(&mut self, failed: &Uncommitted) -> StoreError {
        let error = &failed.error;
        let short_of_space = match error {
            EngineError::NoSpace => true,
            // The usual cause is a background flush that found no space.
            EngineError::Broken => self
                .shared
                .headroom()
                .is_ok_and(|headroom| headroom.free < headroom.reserved().max(self.shared.settings.memtable_bytes)),
            _ => false,
        };
        let told = match (failed.asked, short_of_space) {
            (true, true) => StoreError::in_doubt(&EngineError::NoSpace),
            (false, true) => StoreError::DiskFull,
            (_, false) => failed.told(),
        };
        self.health.full |= short_of_space;
        self.health.reopen_at = Instant::now() + self.health.reopen_wait;
        self.shared.live.counters.set_disk(if self.health.full { DiskState::Full } else { DiskState::Failing });
        error!(%error, "the engine failed; writes are refused until it is opened again");
        told
    }

    fn look_after_disk(&mut self) {
        let now = Instant::now();
        let due = self.health.probed.is_none_or(|at| now - at >= PROBE_EVERY);
        if due || self.health.bytes_since >= self.probe_every_bytes() {
            self.health.probed = Some(now);
            self.health.bytes_since = 0;
            self.check_engine();
            self.probe_space();
            self.limit_history();
            let are_late = self.shared.on_disk.as_ref().is_some_and(FjallEngine::are_merges_late);
            self.shared.are_merges_late.store(are_late, Ordering::Relaxed);
        }
        if self.core.is_broken() && now >= self.health.reopen_at {
            if self.may_reopen() {
                self.reopen();
            } else {
                self.health.reopen_at = now + PROBE_EVERY;
            }
        }
    }

    /// The history gives its space up before writes are refused.
    fn limit_history(&mut self) {
        let Shared { live, keeps_history, history_bytes, on_disk, .. } = &*self.shared;
        let headroom = self.health.headroom;
        let is_wanted = keeps_history.load(Ordering::Relaxed) && on_disk.is_some() && !headroom.is_short();
        self.core.limit_history(history::limit_bytes(live.counters.bytes(), headroom.free, is_wanted));
        history_bytes.store(live.history.lock().bytes(), Ordering::Relaxed);
    }

    /// A small reserve must not be gone between two checks.
    fn probe_every_bytes(&self) -> usize {
        (self.shared.settings.reserve_bytes / 16).clamp(1 << 16, PROBE_EVERY_BYTES) as usize
    }

    /// A store that refuses writes, or gets none, would not notice that a thread of the engine has died.
    fn check_engine(&mut self) {
        let Some(engine) = self.shared.on_disk.as_ref().filter(|_| !self.core.is_broken()) else { return };
        if let Err(error) = engine.check() {
            self.shared.live.broken.store(true, Ordering::Release);
            self.broke(&error.into());
        }
    }

    /// A reopening deletes unfinished files, and nothing can be deleted before it. But if it fails, reads fail too.
    fn may_reopen(&self) -> bool {
        let has_room = |engine: &FjallEngine| self.health.headroom.free >= engine.reopening_bytes();
        !self.health.full || self.shared.on_disk.as_ref().is_some_and(has_room)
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
        let full = headroom.is_full(self.health.full);
        self.shared.live.counters.free.store(free, Ordering::Relaxed);
        self.shared.live.counters.reserved.store(reserved, Ordering::Relaxed);
        if full != self.health.full {
            self.health.full = full;
            if full {
                warn!(free, reserve, reserved, "the disk is full: writes are refused, except deletions");
            } else {
                info!(free, "the disk has space again");
            }
        }
        let exhausted = self.core.is_broken() || (full && free < EXHAUSTED_BYTES);
        self.shared.live.counters.exhausted.store(exhausted, Ordering::Relaxed);
        self.shared.live.counters.set_disk(match (self.health.full, self.core.is_broken()) {
            (true, _) => DiskState::Full,
            (false, true) => DiskState::Failing,
            (false, false) => DiskState::Ok,
        });
    }

    fn reopen(&mut self) {
        match self.core.try_reopen() {
            Ok(_) => {
                let HighWater { epochs_end, lost, .. } = self.core.high_water();
                self.shared.update_high_water(|state| {
                    state.sync_failed = false;
                    state.epochs_end = epochs_end;
                    state.lost |= lost;
                });
                // On a full disk the same merge may fail again.
                let longer = (self.health.reopen_wait * 2).min(REOPEN_WAIT_MAX);
                self.health.reopen_wait = if self.health.full { longer } else { REOPEN_WAIT_MIN };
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
