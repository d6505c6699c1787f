//! Runs many seeds, several at a time. Each run has one thread, and shares nothing with the others.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{
    coverage::Coverage,
    history::Violation,
    plan::Plan,
    run::{TraceMode, Variant, run},
    scenario::Scenario,
};

/// Which runs to make.
#[derive(Clone, Copy)]
pub struct Campaign {
    /// The first seed.
    pub first: u64,
    /// The end of the seeds, which is not run itself.
    pub end: u64,
    /// The scenario of all runs. None: the scenarios take turns, seed by seed.
    pub scenario: Option<&'static Scenario>,
    /// How many runs go on at the same time.
    pub jobs: usize,
    /// After this time no new run begins.
    pub time_max: Option<Duration>,
    /// A rule that the runs break on purpose.
    pub variant: Option<Variant>,
    /// Begin no new run after a failure.
    pub stop_at_failure: bool,
}

/// A run that failed.
#[derive(Debug, Clone)]
pub struct Failure {
    /// The seed from which the scenario has drawn the plan.
    pub seed: u64,
    /// The plan that replays the failure.
    pub plan: Plan,
    /// What the checkers found.
    pub violation: Violation,
}

/// The results of all runs.
#[derive(Debug, Default)]
pub struct Tally {
    /// Runs without a violation.
    pub passed: u64,
    /// The failed runs, by seed.
    pub failures: Vec<Failure>,
    /// The virtual time of all runs, microseconds.
    pub virtual_us: u64,
    /// The events of all runs.
    pub events: u64,
    /// Writes that were acknowledged.
    pub acknowledged: u64,
    /// Reads that were answered.
    pub reads: u64,
    /// How often each rare branch was taken.
    pub coverage: Coverage,
}

impl Campaign {
    /// The plan for a seed.
    pub fn plan(&self, seed: u64) -> Plan {
        self.scenario.unwrap_or_else(|| Scenario::of_seed(seed)).plan(seed)
    }

    /// Makes the runs. After each one it calls `done` with the numbers of passed and failed runs.
    pub fn run_all(&self, done: impl Fn(u64, u64) + Sync) -> Tally {
        let next = AtomicU64::new(self.first);
        let stop = AtomicBool::new(false);
        let tally = Mutex::new(Tally::default());
        let began = Instant::now();
        let worker = || {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                let is_late = self.time_max.is_some_and(|limit| began.elapsed() >= limit);
                if seed >= self.end || is_late || stop.load(Ordering::Relaxed) {
                    return;
                }
                let failed = self.run_seed(seed, &tally);
                if failed && self.stop_at_failure {
                    stop.store(true, Ordering::Relaxed);
                }
                let tally = tally.lock();
                done(tally.passed, tally.failures.len() as u64);
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..self.jobs.max(1) {
                scope.spawn(worker);
            }
        });
        let mut tally = tally.into_inner();
        tally.failures.sort_by_key(|failure| failure.seed);
        tally
    }

    /// Makes one run and adds its result. A run that panics has failed. Returns true if it failed.
    fn run_seed(&self, seed: u64, tally: &Mutex<Tally>) -> bool {
        let plan = self.plan(seed);
        let outcome = std::panic::catch_unwind(|| run(&plan, TraceMode::No, self.variant));
        let mut tally = tally.lock();
        let violation = match outcome {
            Ok(report) => {
                tally.virtual_us += report.virtual_us;
                tally.events += report.events;
                tally.acknowledged += report.acknowledged;
                tally.reads += report.reads;
                tally.coverage.merge(&report.coverage);
                report.violation
            }
            Err(panic) => Some(Violation::new("panic", None, panic_message(&*panic))),
        };
        match violation {
            None => tally.passed += 1,
            Some(violation) => {
                tally.failures.push(Failure { seed, plan, violation });
                return true;
            }
        }
        false
    }
}

/// The message of a panic.
pub(crate) fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("a panic without words").to_owned()
}
