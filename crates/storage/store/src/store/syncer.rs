//! The syncing thread: one `fdatasync` for all batches that were committed before it began. It is used if the disk is
//! slow, or if not every operation waits for a sync.
//!
//! While it waits for the disk, the applying threads commit more batches, and the next sync covers all of them. So the
//! number of syncs depends on the disk's speed, not on the number of writes.

use std::{
    fs::File,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use dynamo_engine::EngineError;
use flume::{Receiver, RecvTimeoutError};
use parking_lot::Mutex;
use tracing::error;

use super::{Completion, OpOutcome, Shared};
use crate::{error::StoreError, highwater::HighWater, stopwatch::Stopwatch};

/// The operations of one batch that wait to become durable.
pub(super) struct Unsynced<C> {
    pub ops: Vec<(C, OpOutcome)>,
    /// A commit that is not older than the batch.
    pub commit: u64,
    /// [`Live::reopenings`](crate::live::Live::reopenings) before the batch.
    pub reopenings: u64,
}

impl<C: Completion> Unsynced<C> {
    /// Completes the operations with the result of a sync that covers their commit.
    pub fn complete(self, shared: &Shared, synced: &Result<(), StoreError>) {
        let result = if shared.live.reopenings.load(Ordering::SeqCst) == self.reopenings {
            synced.clone()
        } else {
            Err(StoreError::in_doubt(&EngineError::Broken))
        };
        C::all_done(self.ops, &result);
    }
}

/// What an operation that waits for a sync counts for, besides the bytes of its batch.
const OPERATION_BYTES: usize = 1 << 10;
/// The rest between two syncs of the high-water file. On a slow disk it is as long as so many of them.
const HIGH_WATER_REST: Duration = Duration::from_secs(1);
const HIGH_WATER_REST_SYNCS: u32 = 20;

pub(super) fn run<C: Completion>(shared: Arc<Shared>, batches: Receiver<Unsynced<C>>) {
    let interval = shared.settings.durability.background();
    let mut last_round = Instant::now();
    loop {
        let received = batches.recv_deadline(last_round + interval);
        let ended = matches!(received, Err(RecvTimeoutError::Disconnected));
        let mut waiting = Vec::from_iter(received);
        shared.make_room_for_batches();
        waiting.extend(batches.try_iter());
        let has_unsynced_commits = shared.live.counters.commits() > shared.live.counters.synced();
        if !waiting.is_empty() || has_unsynced_commits {
            let synced = sync(&shared);
            for batch in waiting {
                batch.complete(&shared, &synced);
            }
        }
        last_round = Instant::now();
        if ended {
            return;
        }
    }
}

/// Syncs the high-water file, so that it also vouches for the log after a power cut. Runs until the store is closed.
pub(super) fn keep_high_water_durable(shared: &Shared, file: &File) {
    let written = || shared.high_water.as_ref().map(|file| file.lock().last());
    // The first writes can come before this thread runs.
    let mut durable = None;
    let mut rest = HIGH_WATER_REST;
    loop {
        std::thread::park_timeout(rest);
        if shared.closing.load(Ordering::SeqCst) {
            return;
        }
        let state = written();
        let began = Instant::now();
        // A failing disk is reported by the syncs of the log.
        if state != durable && file.sync_data().is_ok() {
            durable = state;
        }
        rest = HIGH_WATER_REST.max(began.elapsed() * HIGH_WATER_REST_SYNCS);
    }
}

pub(super) fn sync(shared: &Shared) -> Result<(), StoreError> {
    let began = Instant::now();
    match shared.time(&shared.syncs, || shared.live.sync()) {
        Ok(commit) => {
            shared.sync_took(began.elapsed());
            shared.update_high_water(|state| state.commit = commit);
            Ok(())
        }
        Err(error) => {
            // The next commit finds the engine broken, too, and its thread then reopens it.
            if !matches!(error, EngineError::Broken) {
                error!(
                    %error,
                    "the disk could not be synced: this node has not acknowledged the writes that waited for it, and \
                     refuses writes until it can open its files again; look at the disk"
                );
            }
            shared.update_high_water(|state| state.sync_failed = true);
            Err(StoreError::in_doubt(&error))
        }
    }
}

impl Shared {
    pub(super) fn now_us(&self) -> u64 {
        u64::try_from(self.opened_at.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Measures a step that may wait for the disk.
    pub(super) fn time<T>(&self, stopwatch: &Mutex<Stopwatch>, step: impl FnOnce() -> T) -> T {
        stopwatch.lock().start(self.now_us());
        let result = step();
        stopwatch.lock().stop(self.now_us());
        result
    }

    /// Counts a batch for the syncing thread. It first waits while too many bytes wait for that thread.
    pub(super) fn wait_for_room(&self, operations: usize, bytes: usize) {
        let mut unsynced_bytes = self.unsynced_bytes.lock();
        self.unsynced_taken.wait_while(&mut unsynced_bytes, |waiting| *waiting >= self.settings.queue_bytes);
        *unsynced_bytes += bytes + operations * OPERATION_BYTES;
    }

    /// The syncing thread is about to take all batches.
    fn make_room_for_batches(&self) {
        *self.unsynced_bytes.lock() = 0;
        self.unsynced_taken.notify_all();
    }

    /// How long a sync took recently, microseconds.
    pub(super) fn sync_us(&self) -> u64 {
        self.sync_us.load(Ordering::Relaxed)
    }

    /// Two calls at the same time may count as one, which is good enough for an estimate.
    fn sync_took(&self, time: Duration) {
        let took = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.sync_us.store(next_median_estimate(self.sync_us(), took), Ordering::Relaxed);
    }

    pub(super) fn update_high_water(&self, change: impl FnOnce(&mut HighWater)) {
        let Some(file) = &self.high_water else { return };
        let mut file = file.lock();
        let mut state = file.last();
        change(&mut state);
        if let Err(error) = file.write(state) {
            // The file only helps to detect losses. Without it, the hash trees of anti-entropy would find a loss
            // later.
            error!(%error, "the high-water file could not be written");
        }
    }
}

/// Moves an estimate of the median by one step. The mean would not do: a sync behind a table that is being written may
/// take fifty times as long as the others. A fast disk would then count as slow for some time.
fn next_median_estimate(estimate: u64, took: u64) -> u64 {
    let step = estimate / 8 + 1;
    took.clamp(estimate.saturating_sub(step), estimate + step)
}

#[cfg(test)]
mod tests {
    use super::next_median_estimate;

    #[test]
    fn the_estimate_of_a_sync_is_near_the_median_whatever_the_slowest_take() {
        let after = |syncs: usize, took: fn(usize) -> u64| {
            (0..syncs).fold(0, |estimate, at| next_median_estimate(estimate, took(at)))
        };
        let quick = after(1000, |at| if at % 10 == 9 { 60_000 } else { 300 + at as u64 % 5 * 100 });
        assert!((300..=900).contains(&quick), "{quick} us");
        assert_eq!(after(100, |_| 8_000), 8_000, "a slow disk is soon known for one");
    }
}
