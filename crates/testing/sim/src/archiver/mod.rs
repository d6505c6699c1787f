//! Runs the archiver that ships, [`dynamo_archiver`], on the table `bank`.
//!
//! This is a small executor. The plan's `Archive` calls are its *ticks*: at each, its time advances, and one node gets
//! the calls that it has made since. It also runs whenever a node responds. A crash drops its future and its jobs.
//!
//! | module | subject |
//! | --- | --- |
//! | `host` | the archiver's host: its storage, its jobs, and the known-bad variants |
//! | `calls` | its calls to the cluster, and what a node does with them |
//! | `record` | what outlives a crash, and what the checker reads |

mod calls;
mod host;
mod record;

use std::{
    task::{Context, Poll, Waker},
    time::Duration,
};

use dynamo_archiver::{Archiver, Failure, Settings};
use dynamo_dynamodb_server::{ApiError, BoxFuture};
use parking_lot::{MappedMutexGuard, MutexGuard};

use self::host::{SimHost, StorageError};
pub use self::{
    calls::{ArchiveRequest, ArchiveResponse},
    record::{Backup, Record},
};
use crate::{
    known_bad::KnownBad,
    rng::{Purpose, Rng},
};

const ROUND_EVERY: Duration = Duration::from_millis(150);
const BASE_EVERY: Duration = Duration::from_secs(1);
/// A run takes one of these. With the small ones, a round of a few transfers stores several segments.
const SEGMENT_BYTES: &[usize] = &[200, 2_000, 16 << 20];
/// The share of the planned restarts that are orderly stops. The others are crashes.
const STOP_PERMILLE: u32 = 250;
/// The archiver's part of [`Purpose::Api`]. No node and no plan draws from it.
const RNG_PART: u64 = u32::MAX as u64;

/// What the archiver learns at a tick.
pub struct Tick {
    pub now_us: u64,
    pub partitions: u16,
    /// False once the run's faults have ended.
    pub may_fail: bool,
    pub known_bad: Option<KnownBad>,
}

/// The archiver's process, and the archive that outlives it.
pub struct SimArchiver {
    host: SimHost,
    /// `None` until the next tick starts one, as Kubernetes would.
    process: Option<BoxFuture<'static, Result<(), Failure<StorageError>>>>,
    jobs: Vec<host::SpawnedJob>,
}

impl SimArchiver {
    pub fn new(seed: u64) -> Self {
        Self { host: SimHost::new(Rng::new(seed, Purpose::Api, RNG_PART)), process: None, jobs: Vec::new() }
    }

    pub fn record(&self) -> MappedMutexGuard<'_, Record> {
        MutexGuard::map(self.host.state(), |state| &mut state.record)
    }

    /// Crashes the process, or tells it to stop.
    pub fn restart(&mut self) {
        let is_orderly = self.host.state().rng.permille(STOP_PERMILLE);
        if is_orderly {
            self.host.state().is_stopping = true;
        } else {
            self.end_process();
        }
    }

    /// Returns the requests to send now, each with the number for its response.
    pub fn tick(&mut self, tick: Tick) -> Vec<(u64, ArchiveRequest)> {
        let now_us = tick.now_us;
        // A round does not ask all partitions at once, so a crash can leave a new window without some cursors.
        let collects_max = usize::from(tick.partitions.div_ceil(2));
        self.host.state().on_tick(tick);
        if self.process.is_none() {
            self.start_process();
        }
        self.poll();
        self.host.state().calls.take_due(now_us, collects_max)
    }

    pub fn on_response(&mut self, number: u64, response: Result<ArchiveResponse, ApiError>, now_us: u64) {
        let mut state = self.host.state();
        state.now_us = now_us;
        state.calls.on_response(number, response);
        drop(state);
        self.poll();
    }

    fn start_process(&mut self) {
        let mut state = self.host.state();
        state.is_stopping = false;
        let settings = Settings {
            location: "sim".to_owned(),
            is_fallback: false,
            all_tables: true,
            keep: Duration::from_secs(24 * 3600),
            round_every: ROUND_EVERY,
            base_every: BASE_EVERY,
            segment_bytes: *state.rng.pick(SEGMENT_BYTES),
        };
        let archiver = Archiver::new(state.rng.next(), settings);
        let host = self.host.clone();
        self.process = Some(Box::pin(async move { archiver.run(&host, None).await }));
    }

    fn end_process(&mut self) {
        self.process = None;
        self.jobs.clear();
    }

    fn poll(&mut self) {
        // The process and the jobs are always polled. Only the futures that they have joined need to be woken.
        let wakers = std::mem::take(&mut self.host.state().wakers);
        for waker in wakers {
            waker.wake();
        }
        let context = &mut Context::from_waker(Waker::noop());

        let Some(process) = &mut self.process else { return };
        let polled = process.as_mut().poll(context);
        self.jobs.append(&mut self.host.state().new_jobs);
        match polled {
            Poll::Pending => self.jobs.retain_mut(|job| job.poll(context).is_pending()),
            // A late report of an earlier process can take the claim, and a loss can take the archiver's record.
            Poll::Ready(Ok(()) | Err(Failure::OtherArchiver(_) | Failure::ArchiveEnded)) => self.end_process(),
            Poll::Ready(Err(failure)) => panic!("the archiver stops without a reason: {failure:?}"),
        }
    }
}
