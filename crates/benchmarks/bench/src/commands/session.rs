//! A session of measurements. It owns the stores, fills them, and runs them one at a time.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Result, bail, ensure};
use indicatif::{ProgressBar, ProgressStyle};
use tokio::task::AbortHandle;

use super::flags::Loading;
use crate::{
    cell::Cell,
    costs::CompilersFirst,
    drivers::Connected,
    stores::{
        Store,
        check::{Checked, LostWrite},
    },
    usage::until_quiet,
    workload::{
        Load, SharedLoad,
        measure::{OpenResult, Run, RunResult},
    },
};

/// The machine counts as quiet while other processes use less of it than this.
const QUIET_PERCENT: f64 = 10.0;
/// If other processes used more of the machine than this during a run, the run is repeated.
const DISTURBED_PERCENT: f64 = 5.0;
/// How often a run is made at most.
const TRIES_MAX: u32 = 3;
/// The number of clients while a JVM compiles.
const HEAT_CLIENTS: usize = 64;
/// A JVM is warm once its compilers, though they have priority, take less of its CPU time than this for one step.
const WARM_PERCENT: f64 = 4.0;
const HEAT_STEP: Duration = Duration::from_secs(10);
const OVERWRITE_STEP: Duration = Duration::from_secs(10);
/// The warm-up before the first run of a combination. Later runs have a shorter one.
const WARMUP_FIRST: Duration = Duration::from_secs(10);
const WARMUP: Duration = Duration::from_secs(3);
/// The warm-up of a slice, after the store was paused.
const WARMUP_SLICE: Duration = Duration::from_secs(1);

/// The most requests of an open loop that may be under way at once. A store that keeps up has far fewer.
const IN_FLIGHT_MAX: usize = 1024;

/// The stores, and how they are measured.
pub struct Session {
    /// The methods name a store by its index here.
    pub stores: Vec<Store>,
    loading: Loading,
    /// The number of keys in each store.
    keys: u64,
    /// The time for warming up a JVM, seconds. None means the peer's own default.
    heat: Option<u64>,
    bar: ProgressBar,
    /// Advances the progress bar each second during a run.
    ticking: Option<AbortHandle>,
}

impl Session {
    /// Creates a session. The stores are not started yet.
    pub fn new(loading: Loading, keys: u64, heat: Option<u64>, stores: Vec<Store>) -> Self {
        // The bar is only drawn on a terminal.
        let bar = ProgressBar::new(0).with_style(
            ProgressStyle::with_template("{spinner} {wide_msg} {bar:24} {pos}/{len} {elapsed}").expect("it is valid"),
        );
        bar.enable_steady_tick(Duration::from_millis(200));
        Self { stores, loading, keys, heat, bar, ticking: None }
    }

    /// Fills every store with values of this size, and warms up those with a JVM.
    ///
    /// # Errors
    /// A store can't be started or filled.
    pub async fn fill(&mut self, value_bytes: usize) -> Result<()> {
        let load = self.load_for(Cell { value_bytes, read_percent: 50, clients: HEAT_CLIENTS });
        for store in 0..self.stores.len() {
            self.renew(store, load).await?;
        }
        Ok(())
    }

    /// Fills a store that lacks these keys, or was killed since. A kill leaves traces in the records, which must not
    /// affect the next run.
    ///
    /// # Errors
    /// As for [`Session::fill`].
    pub async fn renew(&mut self, store: usize, load: Load) -> Result<()> {
        self.fill_one(store, load).await?;
        self.stores[store].rest().await
    }

    /// Fills one store from scratch, and warms it up if it has a JVM. The store runs afterwards.
    ///
    /// # Errors
    /// As for [`Session::fill`].
    pub async fn fill_one(&mut self, store: usize, load: Load) -> Result<()> {
        self.bar.reset();
        self.bar.set_length(load.keys);
        let label = self.stores[store].label();
        self.bar.set_message(format!("{label}: writing {} keys of {} B", load.keys, load.value_bytes));
        let bar = self.bar.clone();
        let began = Instant::now();
        let heat = self.stores[store].load(load, move || bar.inc(1)).await?;
        let label = self.stores[store].label();
        self.log(format!("{label}: started and filled with {} keys in {} s", load.keys, began.elapsed().as_secs()));
        self.heat(store, load, heat).await
    }

    /// Loads a store without measuring, because its JVM was just started. `heat` is the longest time for that, unless
    /// `--heat` gives another. It is zero for a store without a new JVM.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn heat(&mut self, store: usize, load: Load, heat: Duration) -> Result<()> {
        if heat.is_zero() {
            return Ok(());
        }
        let heat = self.heat.map_or(heat, Duration::from_secs);
        if heat.is_zero() {
            // The user has switched the warm-up off.
            return Ok(());
        }

        let load = Load { clients: HEAT_CLIENTS, ..load };
        let store = &mut self.stores[store];
        self.bar.set_message(format!("{}: {} s of load, not counted", store.label(), heat.as_secs()));
        let label = store.label().clone();
        let servers = store.pids();
        let compilers = CompilersFirst::of(&servers);

        let mut done = Duration::ZERO;
        while done < heat {
            // Slices begin with a new connection, so the JVM has to compile that code, too.
            store.disconnect();
            let measured = HEAT_STEP.min(heat.saturating_sub(done));
            // No measurement has these seeds, so none finds its keys in a cache because of this.
            let run = Run { warmup: Duration::ZERO, measured, servers: servers.clone(), seed: !done.as_secs() };
            let outcome = run.closed(store.connect(load).await?).await;
            done += measured;

            let rate = outcome.rate();
            let jit = outcome.costs.jit_percent().unwrap_or_default();
            let line = format!("{label}: {done:?} of warm-up: {rate:.0} operations/s, {jit:.0} % of its CPU compiles");
            self.bar.suspend(|| dynamo_output::errln!("{line}"));
            if compilers.is_some() && jit < WARM_PERCENT {
                break;
            }
        }
        Ok(())
    }

    /// Replaces at least this many random values without measuring.
    ///
    /// # Errors
    /// The store takes no writes.
    pub async fn overwrite(&mut self, store: usize, load: Load, count: u64) -> Result<()> {
        let load = Load { read_percent: 0, ..load };
        let store = &mut self.stores[store];
        self.bar.reset();
        self.bar.set_length(count);
        self.bar.set_message(format!("{}: replacing {count} values", store.label()));
        let mut done = 0;
        while done < count {
            let run = Run { warmup: Duration::ZERO, measured: OVERWRITE_STEP, servers: store.pids(), seed: !done << 8 };
            let written = run.closed(store.connect(load).await?).await.tally.operations();
            ensure!(written > 0, "{} has taken no write in {OVERWRITE_STEP:?}", store.label());
            done += written;
            self.bar.set_position(done);
        }
        Ok(())
    }

    /// One run of one store in a closed loop. The run is repeated if other processes disturbed it. Our nodes are
    /// killed afterwards, and their data is checked.
    ///
    /// # Errors
    /// The store failed, or lost acknowledged writes.
    pub async fn closed(&mut self, store: usize, cell: Cell, round: u32) -> Result<RunResult> {
        let load = self.load_for(cell);
        let mut tries = 1;
        loop {
            let shared = self.prepare(store, load, round, self.loading.seconds, &cell.to_string()).await?;
            let run = self.whole_run(store, round);
            let outcome = run.closed(shared).await;
            self.report_errors(store, outcome.tally.example.as_deref());
            self.crash(store, load).await?;
            if !self.must_repeat(store, outcome.usage.other_percent, &mut tries) {
                return Ok(outcome);
            }
        }
    }

    /// One run of all stores in a closed loop. They take turns in slices, so that compared figures are only a few
    /// seconds apart. Our nodes are killed afterwards, and their data is checked. Results are in the order of the
    /// stores.
    ///
    /// # Errors
    /// As for [`Session::closed`].
    pub async fn side_by_side(&mut self, cell: Cell, round: u32, slices: u32) -> Result<Vec<RunResult>> {
        let load = self.load_for(cell);
        for store in 0..self.stores.len() {
            self.prepare(store, load, round, 0, &cell.to_string()).await?;
            self.stop_ticking();
            self.stores[store].pause()?;
        }
        let outcomes = self.in_slices(cell, round, slices).await?;
        for store in 0..self.stores.len() {
            self.crash(store, load).await?;
        }
        Ok(outcomes)
    }

    /// Lets stores that are filled and paused take turns in slices. They are paused again afterwards.
    ///
    /// # Errors
    /// A store failed.
    pub async fn in_slices(&mut self, cell: Cell, round: u32, slices: u32) -> Result<Vec<RunResult>> {
        let load = self.load_for(cell);
        let mut outcomes: Vec<Option<RunResult>> = self.stores.iter().map(|_| None).collect();
        for slice in 0..slices {
            for store in rotated(self.stores.len(), slice + round) {
                let outcome = self.slice(store, load, round, slice, slices).await?;
                match &mut outcomes[store] {
                    Some(before) => before.add(&outcome),
                    first => *first = Some(outcome),
                }
            }
        }
        for (store, outcome) in outcomes.iter().enumerate() {
            self.report_errors(store, outcome.as_ref().and_then(|outcome| outcome.tally.example.as_deref()));
        }
        Ok(outcomes.into_iter().flatten().collect())
    }

    /// Measures one store for one slice of a run, and pauses it again.
    async fn slice(&mut self, store: usize, load: Load, round: u32, slice: u32, slices: u32) -> Result<RunResult> {
        let label = self.stores[store].label();
        self.bar.set_message(format!("round {}: slice {} of {slices}, {label}", round + 1, slice + 1));
        let shared = self.stores[store].connect(load).await?;
        // After a pause, nodes may elect their leaders again.
        let is_cold = slice == 0 || self.stores[store].has_tables();
        let run = Run {
            warmup: if is_cold { self.warmup(round) } else { WARMUP_SLICE },
            measured: Duration::from_secs(self.loading.seconds) / slices,
            servers: self.stores[store].pids(),
            // Each share of reads has its own keys, which the run before it has not brought into a cache.
            seed: (u64::from(load.read_percent) << 32) + u64::from(round * slices + slice) + 1,
        };
        let outcome = run.closed(shared).await;
        self.stores[store].pause()?;
        Ok(outcome)
    }

    /// One run of one store at a constant rate of requests. The result has this many parts of equal length. The run is
    /// repeated if other processes disturbed it.
    ///
    /// # Errors
    /// As for [`Session::closed`].
    pub async fn open(&mut self, store: usize, cell: Cell, round: u32, rate: f64, slices: u32) -> Result<OpenResult> {
        let load = self.load_for(Cell { clients: IN_FLIGHT_MAX, ..cell });
        let mut tries = 1;
        loop {
            let what = format!("{rate:.0} requests/s");
            let shared = self.prepare(store, load, round, self.loading.seconds, &what).await?;
            let run = self.whole_run(store, round);
            let result = run.open(shared, rate, slices).await?;
            self.report_errors(store, result.tally.example.as_deref());
            self.crash(store, load).await?;
            if !self.must_repeat(store, result.usage.other_percent, &mut tries) {
                return Ok(result);
            }
        }
    }

    /// A run that is not cut into slices.
    fn whole_run(&self, store: usize, round: u32) -> Run {
        Run {
            warmup: self.warmup(round),
            measured: Duration::from_secs(self.loading.seconds),
            servers: self.stores[store].pids(),
            seed: u64::from(round) + 1,
        }
    }

    /// Prepares a store for a run: it is filled and running, and the machine is quiet.
    pub(super) async fn prepare(
        &mut self,
        store: usize,
        load: Load,
        round: u32,
        seconds: u64,
        what: &str,
    ) -> Result<Arc<SharedLoad<Connected>>> {
        if !self.stores[store].is_loaded() {
            self.renew(store, load).await?;
        }
        let seconds = self.warmup(round).as_secs() + seconds;
        let store = &mut self.stores[store];
        let shared = store.connect(load).await?;

        let title = format!("round {}: {}, {what}", round + 1, store.label());
        self.bar.reset();
        self.bar.set_length(seconds);
        self.bar.set_message(format!("{title}; reading each key once"));
        store.warm(&shared).await?;
        if !self.loading.busy {
            until_quiet(&store.pids(), QUIET_PERCENT, |reason| self.bar.set_message(format!("{title}; {reason}")))
                .await;
        }
        self.bar.set_message(title);
        self.ticking = Some(tokio::spawn(tick(self.bar.clone())).abort_handle());
        Ok(shared)
    }

    /// Kills our nodes, starts them again, checks their data, and stops them.
    pub(super) async fn crash(&mut self, store: usize, load: Load) -> Result<()> {
        self.stop_ticking();
        let label = self.stores[store].label().clone();
        self.bar.set_message(format!("{label}: kill -9 of all nodes, and what they had acknowledged"));
        if let Some(Checked { keys, lost }) = self.stores[store].crash(load, self.loading.check_keys).await? {
            if let Some(LostWrite { key, fault }) = lost.first() {
                bail!(
                    "{label} LOST acknowledged writes when all nodes were killed: of {} of {keys} keys that were read \
                     (key {key}: {fault:?})",
                    lost.len()
                );
            }
            self.log(format!("{label}: {keys} keys have what was acknowledged, after kill -9 of all nodes"));
        }
        self.stores[store].rest().await
    }

    fn stop_ticking(&mut self) {
        if let Some(ticking) = self.ticking.take() {
            ticking.abort();
        }
    }

    /// Whether a run has to be repeated, because other processes have disturbed it. It counts the runs in `tries`.
    pub(super) fn must_repeat(&self, store: usize, other_percent: f64, tries: &mut u32) -> bool {
        if self.loading.busy || other_percent <= DISTURBED_PERCENT {
            return false;
        }
        *tries += 1;
        let again = *tries <= TRIES_MAX;
        let label = self.stores[store].label();
        let consequence = if again { "it is made again" } else { "it counts, since others were no quieter" };
        self.log(format!("{label}: others used {other_percent:.0} % of the machine in this run; {consequence}"));
        again
    }

    pub(super) fn report_errors(&self, store: usize, example: Option<&str>) {
        if let Some(example) = example {
            self.log(format!("{}: requests failed, for example: {example}", self.stores[store].label()));
        }
    }

    /// Prints a line on standard error.
    pub fn log(&self, line: impl AsRef<str>) {
        self.bar.suspend(|| dynamo_output::errln!("{}", line.as_ref()));
    }

    /// Describes the load of a combination. It sends nothing.
    pub fn load_for(&self, cell: Cell) -> Load {
        let Cell { value_bytes, read_percent, clients } = cell;
        Load { keys: self.keys, value_bytes, read_percent, clients }
    }

    /// The time before a run is measured.
    pub fn warmup(&self, round: u32) -> Duration {
        let by_round = if round == 0 { WARMUP_FIRST } else { WARMUP };
        self.loading.warmup.map_or(by_round, Duration::from_secs)
    }

    /// What readers have to know about the peers' promises.
    pub fn promises(&self) -> Vec<&'static str> {
        self.stores.iter().filter_map(Store::promises).collect()
    }

    /// Stops all stores, and clears the progress bar.
    ///
    /// # Errors
    /// A node can't be stopped.
    pub async fn end(mut self) -> Result<()> {
        for store in &mut self.stores {
            store.rest().await?;
        }
        self.bar.finish_and_clear();
        Ok(())
    }
}

/// The indexes of `stores` stores, beginning with a later one in each round. So no store is always measured first.
pub(super) fn rotated(stores: usize, round: u32) -> impl Iterator<Item = usize> {
    (0..stores).map(move |index| (index + round as usize) % stores)
}

/// Advances the progress bar each second, until the task is aborted.
async fn tick(bar: ProgressBar) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        bar.inc(1);
    }
}
