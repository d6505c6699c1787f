//! The applying thread of a shard. It takes all operations that wait, and lets the [`Core`](crate::Core) commit them as
//! one batch. If the disk is fast, these threads [take turns](super::sync_turn) to sync. Otherwise the syncing thread
//! does.
//!
//! Between batches they [watch the disk](super::disk_health).

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use flume::{Receiver, Sender};

use super::{
    Command, Completion, Durability, Op, OpOutcome, Shared,
    disk_health::{PROBE_EVERY, Refusal},
    syncer::{self, Unsynced},
};
use crate::{core::Uncommitted, error::StoreError, plan::Bounds};

/// If a sync takes less than this, an applying thread waits for it. The operations that arrive meanwhile make one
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
    pub shard: usize,
    pub ops: Receiver<Command<C>>,
    pub unsynced: Sender<Unsynced<C>>,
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

/// Operations that are committed, and wait for a sync by an applying thread.
pub(super) struct HeldOps<C> {
    /// Oldest first.
    waiting: VecDeque<Unsynced<C>>,
    since: Instant,
}

impl<C> Default for HeldOps<C> {
    fn default() -> HeldOps<C> {
        HeldOps { waiting: VecDeque::new(), since: Instant::now() }
    }
}

impl<C: Completion> Writer<C> {
    /// Runs until the store is closed.
    pub fn run(mut self) {
        let mut pending = Pending { ops: Vec::new(), callers: Vec::new() };
        loop {
            let is_closing = self.receive(&mut pending);
            // One round is enough, unless the results of the operations are too large for one batch.
            loop {
                if let Some(refusal) = self.shared.watch_disk() {
                    refuse(&mut pending, &refusal);
                }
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
                return;
            }
        }
    }

    /// Takes as many operations as fit into a batch. Without any, it first sleeps until it is woken, or until the next
    /// check of the disk. Returns whether the store is closing.
    fn receive(&self, pending: &mut Pending<C>) -> bool {
        let settings = &self.shared.settings;
        let mut next = self.ops.try_recv().ok().or_else(|| {
            std::thread::park_timeout(PROBE_EVERY);
            self.ops.try_recv().ok()
        });
        // The queue has no sender if the opening has failed.
        let mut is_closing = next.is_none() && self.ops.is_disconnected();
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

    /// Commits one batch. The operations that do not fit stay pending.
    fn apply(&mut self, Pending { ops, callers }: &mut Pending<C>) {
        assert_eq!(ops.len(), callers.len(), "each operation has its caller");
        let core = &self.shared.core;
        let reopenings = self.shared.live.reopenings.load(Ordering::SeqCst);
        let writes = ops.iter().filter(|op| op.mints()).count();
        let mut results = Vec::with_capacity(ops.len());
        let reserved = core.try_reserve(writes).map_err(Uncommitted::from);
        if let Ok(true) = reserved {
            // The log may lose its end, so the file has to know the new block, too.
            let epochs_end = core.high_water().epochs_end;
            self.shared.update_high_water(|state| state.epochs_end = epochs_end);
        }
        let settings = &self.shared.settings;
        let mut waiting = ops.drain(..);
        let bounds = Bounds {
            siblings_bytes_max: settings.siblings_bytes_max,
            results_bytes_max: RESULTS_PER_BATCH_BYTE * settings.batch_bytes_max,
            reserve: &mut |index, bytes| callers[index].completion.reserve(bytes),
        };
        let commit = || core.try_apply(self.shard, &mut waiting, bounds, &mut results);
        let applied = reserved.and_then(|_| self.shared.time(&self.shared.commits[self.shard], commit));
        let mut left: Vec<Op> = waiting.collect();
        match applied {
            Ok(bytes) => {
                self.shared.compaction.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
                self.complete_or_hold(callers.drain(..results.len()).zip(results), bytes, reopenings);
                ops.append(&mut left);
            }
            Err(failed) => {
                let error = self.shared.on_engine_failed(&failed);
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
        results: impl ExactSizeIterator<Item = (Caller<C>, Result<OpOutcome, StoreError>)>,
        bytes: usize,
        reopenings: u64,
    ) {
        let commit = self.shared.live.counters.commits();
        let mut ops = Vec::with_capacity(results.len());
        let mut failed = Vec::new();
        for (Caller { mut completion, waits_for_sync }, result) in results {
            if let Ok(OpOutcome::Applied(applied)) = &result {
                completion.applied(applied);
            }
            match result {
                Ok(outcome) if waits_for_sync => ops.push((completion, outcome)),
                Ok(outcome) => completion.done(Ok(outcome)),
                Err(error) => failed.push((completion, error)),
            }
        }
        C::all_applied(&ops);
        for (completion, error) in failed {
            completion.done(Err(error));
        }
        if ops.is_empty() {
            return;
        }
        let unsynced = Unsynced { ops, commit, reopenings };
        let settings = &self.shared.settings;
        let has_fast_disk =
            self.shared.sync_us() < SYNC_HERE_US && self.shared.syncs.lock().last_us() < STALLED_SYNC_US;
        if settings.durability == Durability::Fsync && has_fast_disk {
            if self.held.waiting.is_empty() {
                self.held.since = Instant::now();
            }
            self.held.waiting.push_back(unsynced);
            return;
        }
        // This waits if the disk is behind. The documentation of [`super`] describes the queues.
        self.shared.wait_for_room(unsynced.ops.len(), bytes);
        if let Err(lost) = self.unsynced.send(unsynced) {
            lost.0
                .complete(&self.shared, &Err(StoreError::InDoubt("the store was closed before it could sync".into())));
        }
    }

    /// Syncs the operations that wait. If more have arrived, they are committed first and share the sync. This goes on
    /// for at most the time of one sync, so that the others add little to an operation's latency. It does not happen
    /// if the next commit would have to wait.
    fn sync_held(&mut self, at_once: bool) {
        let shared = &*self.shared;
        let HeldOps { waiting, since } = &mut self.held;
        // Another shard's sync may have covered some.
        let durable = shared.live.counters.synced();
        while let Some(batch) = waiting.pop_front_if(|batch| batch.commit <= durable) {
            batch.complete(shared, &Ok(()));
        }
        if waiting.is_empty() {
            return;
        }

        let more_are_queued = !at_once && !self.ops.is_empty() && !shared.core.is_broken();
        let sync_time = Duration::from_micros(shared.sync_us());
        if more_are_queued && since.elapsed() < sync_time && !shared.live.engine.is_behind() {
            return;
        }
        let has_turn = shared.sync_turn.take(self.shard);
        if !has_turn && !at_once {
            return;
        }
        let synced = syncer::sync(shared);
        if has_turn {
            for shard in shared.sync_turn.give_back() {
                shared.wake(shard);
            }
        }
        for batch in waiting.drain(..) {
            batch.complete(shared, &synced);
        }
    }
}

/// Refuses the operations that the disk can't take now.
fn refuse<C: Completion>(pending: &mut Pending<C>, refusal: &Refusal) {
    let all: Vec<_> = pending.ops.drain(..).zip(pending.callers.drain(..)).collect();
    for (op, caller) in all {
        if refusal.room.is_none_or(|room| op.room_needed() > room) {
            caller.completion.done(Err(refusal.error.clone()));
        } else {
            pending.ops.push(op);
            pending.callers.push(caller);
        }
    }
}
