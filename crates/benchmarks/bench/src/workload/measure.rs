//! Runs the loops of the crate `load-generator`, and samples what the servers use during the measured time.

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use dynamo_load_generator::{
    Requests, Tally, Window, closed,
    open::{self, Backlog, Offer, Slice},
};
use tokio::time::sleep_until;

use crate::{
    costs::Costs,
    usage::{Snapshot, Usage, Weight},
};

/// After the last request of an open loop was due, requests without a response are given up after this time.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The times of a run, and the processes whose CPU time is measured.
#[derive(Debug, Clone)]
pub struct Run {
    /// The time that is not measured.
    pub warmup: Duration,
    /// The measured time.
    pub measured: Duration,
    /// The servers' processes.
    pub servers: Vec<u32>,
    /// The seed, which is the same for every store of a round.
    pub seed: u64,
}

/// The result of a closed loop.
#[derive(Debug)]
pub struct RunResult {
    /// The requests that ended within the measured time.
    pub tally: Tally,
    /// What was used within that time.
    pub usage: Usage,
    /// Where that time went.
    pub costs: Costs,
    /// The measured time.
    pub measured: Duration,
}

/// The result of an open loop, for the requests that were due within the measured time.
#[derive(Debug)]
pub struct OpenResult {
    /// All requests. Those without a response are included, with the shortest time that they had waited.
    pub tally: Tally,
    /// How many requests were due.
    pub due: u64,
    /// How many had no response when they were given up.
    pub unanswered: u64,
    /// The results for each part of the time, by when the requests were due.
    pub slices: Vec<Slice>,
    /// What was used within the measured time.
    pub usage: Usage,
}

/// The servers' counters at both ends of the measured time.
struct Samples {
    before: Snapshot,
    after: Snapshot,
    costs: Costs,
}

impl Run {
    /// Sends requests as fast as the store answers.
    pub async fn closed(&self, requests: Arc<impl Requests>) -> RunResult {
        let window = Window::starting_now(self.warmup, self.measured);
        let (tally, samples) = tokio::join!(closed::run(requests, window, self.seed), self.sample(window));
        let usage = samples.after.since(&samples.before, tally.operations());
        RunResult { tally, usage, costs: samples.costs, measured: self.measured }
    }

    /// Sends this many requests a second. The result has this many slices of equal length.
    ///
    /// # Errors
    /// The pacing thread can't be started.
    pub async fn open(&self, requests: Arc<impl Requests>, rate: f64, slices: u32) -> Result<OpenResult> {
        let window = Window::starting_now(self.warmup, self.measured);
        let offer = Offer { rate, slices, backlog: Backlog::Drain(DRAIN_TIMEOUT), seed: self.seed };
        let (slices, samples) = tokio::join!(open::run(requests, window, offer), self.sample(window));
        let slices = slices?;
        let Slice { tally, due, unanswered } = Slice::sum(&slices);
        let usage = samples.after.since(&samples.before, tally.operations() - unanswered);
        Ok(OpenResult { tally, due, unanswered, slices, usage })
    }

    async fn sample(&self, window: Window) -> Samples {
        sleep_until(window.from.into()).await;
        let before = Snapshot::take(&self.servers);
        let costs_before = Costs::take(&self.servers);

        sleep_until(window.to.into()).await;
        let after = Snapshot::take(&self.servers);
        Samples { before, after, costs: Costs::take(&self.servers).since(&costs_before) }
    }
}

impl RunResult {
    /// Adds another part of the same run.
    pub fn add(&mut self, other: &Self) {
        self.usage = self.usage.with(self.weight(), &other.usage, other.weight());
        self.costs.add(&other.costs);
        self.tally.add(&other.tally);
        self.measured += other.measured;
    }

    fn weight(&self) -> Weight {
        Weight { operations: self.tally.operations() as f64, seconds: self.measured.as_secs_f64() }
    }

    /// Operations a second.
    pub fn rate(&self) -> f64 {
        self.tally.operations() as f64 / self.measured.as_secs_f64()
    }
}
