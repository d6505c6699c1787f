//! The applying thread. It takes all operations that wait, and lets the [`Core`] commit them as one batch. If the disk
//! is fast and processors are few, this thread also syncs, together with what was committed meanwhile. Otherwise the
//! syncing thread does.
//!
//! Between batches it [watches the disk](super::disk_health).

use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use flume::{Receiver, RecvTimeoutError, Sender};

use super::{
    Command, Completion, Durability, Op, OpOutcome, Shared,
    disk_health::{DiskHealth, PROBE_EVERY},
    syncer::{self, Unsynced},
};
use crate::{
    core::{Core, Uncommitted},
    error::StoreError,
    plan::Bounds,
};

/// If a sync takes less than this, the applying thread waits for it. The operations that arrive meanwhile make one
/// larger batch, and no other thread has to wake up. Measured on two cores, that gives 12 percent more operations a
/// second. Waiting for more writes before a sync loses as much instead.
const SYNC_HERE_US: u64 = 2_000;
/// After a sync of this time the applying thread does not wait for the next one, whatever the others took. A disk that
/// has become slow would hold up the reads until the median has followed.
const STALLED_SYNC_US: u64 = 100_000;
/// The results of a batch may take this many times the bytes of its operations.
const RESULTS_PER_BATCH_BYTE: usize = 4;
pub(super) struct Writer<C: Completion> {
    pub shared: Arc<Shared>,
    pub ops: Receiver<Command<C>>,
    pub unsynced: Sender<Unsynced<C>>,
    pub core: Core,
    pub health: DiskHealth,
    pub held: HeldOps<C>,
}

/// The operations that were taken from the queue, and are not committed yet.
struct Pending<C> {
    ops: Vec<Op>,
    /// One for each operation. They are apart, because the core takes the operations by value.
    callers: Vec<Caller<C>>,
}

struct Caller<C> {
    completion: C,
    waits_for_sync: bool,
}

/// Operations that are committed, and wait for a sync by this thread.
pub(super) struct HeldOps<C> {
    waiting: Unsynced<C>,
    since: Instant,
}

impl<C> Default for HeldOps<C> {
    fn default() -> HeldOps<C> {
        HeldOps { waiting: Vec::new(), since: Instant::now() }
    }
}

impl<C: Completion> Writer<C> {
    /// Runs until the store is closed. Returns true if the engine is healthy at the end.
    pub fn run(mut self) -> bool {
        let mut pending = Pending { ops: Vec::new(), callers: Vec::new() };
        loop {
            let is_closing = self.receive(&mut pending);
            // One round is enough, unless the results of the operations are too large for one batch.
            loop {
                self.watch_disk();
                self.refuse(&mut pending);
                if !pending.ops.is_empty() {
                    self.apply(&mut pending);
                }
                // The results of a full batch must not wait in memory for the next one.
                self.sync_held(is_closing || !pending.ops.is_empty());
                if pending.ops.is_empty() {
                    break;
                }
            }
            if is_closing {
                // Nothing can follow, because submissions had ended before `Close` was sent.
                assert!(self.held.waiting.is_empty(), "each operation is completed before the store closes");
                return !self.core.is_broken();
            }
        }
    }

    /// Waits for an operation, at most until the next check of the disk, and takes as many as fit into a batch. Returns
    /// whether the store is closing.
    fn receive(&self, pending: &mut Pending<C>) -> bool {
        let settings = &self.shared.settings;
        let mut next = match self.ops.recv_timeout(PROBE_EVERY) {
            Ok(command) => Some(command),
            Err(RecvTimeoutError::Timeout) => return false,
            Err(RecvTimeoutError::Disconnected) => return true,
        };
        let mut is_closing = false;
        let mut bytes = 0;
        while let Some(command) = next {
            match command {
                Command::Op(op, completion) => {
                    bytes += op.bytes();
                    pending.callers.push(Caller { completion, waits_for_sync: op.waits_for_sync(settings.durability) });
                    pending.ops.push(op);
                }
                Command::Probe(probe) => drop(probe),
                Command::Close => is_closing = true,
            }
            let is_full = pending.ops.len() >= settings.batch_ops_max || bytes >= settings.batch_bytes_max;
            next = if is_full || is_closing { None } else { self.ops.try_recv().ok() };
        }
        self.shared.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
        is_closing
    }

    /// Refuses the operations that the disk can't take now.
    fn refuse(&mut self, pending: &mut Pending<C>) {
        let Some(refusal) = self.refusal() else { return };
        let is_broken = self.core.is_broken();
        let room = self.room();
        let all: Vec<_> = pending.ops.drain(..).zip(pending.callers.drain(..)).collect();
        for (op, caller) in all {
            if is_broken || op.room_needed() > room {
                caller.completion.done(Err(refusal.clone()));
            } else {
                pending.ops.push(op);
                pending.callers.push(caller);
            }
        }
    }

    /// Commits one batch. The operations that do not fit stay pending.
    fn apply(&mut self, Pending { ops, callers }: &mut Pending<C>) {
        assert_eq!(ops.len(), callers.len(), "each operation has its caller");
        self.core.set_incarnation(self.shared.incarnation.load(Ordering::Acquire));
        let writes = ops.iter().filter(|op| op.mints()).count();
        let mut results = Vec::with_capacity(ops.len());
        let reserved = self.core.try_reserve(writes).map_err(Uncommitted::from);
        if let Ok(true) = reserved {
            // The log may lose its end, so the file has to know the new block, too.
            let epochs_end = self.core.high_water().epochs_end;
            self.shared.update_high_water(|state| state.epochs_end = epochs_end);
        }
        let settings = &self.shared.settings;
        let mut waiting = ops.drain(..);
        let bounds = Bounds {
            siblings_bytes_max: settings.siblings_bytes_max,
            results_bytes_max: RESULTS_PER_BATCH_BYTE * settings.batch_bytes_max,
            reserve: &mut |index, bytes| callers[index].completion.reserve(bytes),
        };
        let commit = || self.core.try_apply(&mut waiting, bounds, &mut results);
        let applied = reserved.and_then(|_| self.shared.time(&self.shared.commits, commit));
        let mut left: Vec<Op> = waiting.collect();
        match applied {
            Ok(bytes) => {
                self.health.bytes_since_probe += bytes;
                self.shared.compaction.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
                self.complete_or_hold(callers.drain(..results.len()).zip(results), bytes);
                ops.append(&mut left);
            }
            Err(failed) => {
                let error = self.on_engine_failed(&failed);
                // Without key epochs nothing was planned, so there are no results yet.
                results.resize_with(callers.len(), || Err(error.clone()));
                // The whole batch fails, because an operation that changed nothing may have relied on one that did.
                for (caller, result) in callers.drain(..).zip(results) {
                    caller.completion.done(result.and(Err(error.clone())));
                }
            }
        }
    }

    /// The batch is committed. Operations that need no sync are completed, and the others wait for one.
    fn complete_or_hold(
        &mut self,
        results: impl Iterator<Item = (Caller<C>, Result<OpOutcome, StoreError>)>,
        bytes: usize,
    ) {
        let mut unsynced = Vec::new();
        for (Caller { mut completion, waits_for_sync }, result) in results {
            match &result {
                Ok(OpOutcome::Applied(applied)) => completion.applied(applied),
                Ok(OpOutcome::Table(outcome)) => completion.table_applied(outcome),
                _ => {}
            }
            match result {
                Ok(outcome) if waits_for_sync => unsynced.push((completion, outcome)),
                result => completion.done(result),
            }
        }
        if unsynced.is_empty() {
            return;
        }
        let settings = &self.shared.settings;
        let has_fast_disk =
            self.shared.sync_us() < SYNC_HERE_US && self.shared.syncs.lock().last_us() < STALLED_SYNC_US;
        if settings.durability == Durability::Fsync && has_fast_disk && !settings.has_many_processors() {
            if self.held.waiting.is_empty() {
                self.held.since = Instant::now();
            }
            self.held.waiting.append(&mut unsynced);
            return;
        }
        // This waits if the disk is behind. The documentation of [`super`] describes the queues.
        self.shared.wait_for_room(unsynced.len(), bytes);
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
        let more_are_queued = !at_once && !self.ops.is_empty() && !self.core.is_broken();
        let sync_time = Duration::from_micros(self.shared.sync_us());
        if more_are_queued && self.held.since.elapsed() < sync_time && !self.shared.live.engine.is_behind() {
            return;
        }
        syncer::sync_all(&self.shared, std::mem::take(&mut self.held.waiting));
    }
}
