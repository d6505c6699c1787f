//! A closed loop: each client has one request under way, and sends the next when it has the response.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use tokio::task::JoinSet;

use super::{Requests, draw::Draws, tally::Tally};
use crate::{
    costs::Costs,
    usage::{Snapshot, Usage},
};

/// How long a client waits after a failed request. Otherwise, a store that refuses at once would get a million
/// requests a second.
const PAUSE: Duration = Duration::from_millis(10);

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

/// The result of a run.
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

impl RunResult {
    /// Adds another part of the same run.
    pub fn add(&mut self, other: &Self) {
        self.usage = self.usage.with(
            (self.tally.operations() as f64, self.measured.as_secs_f64()),
            &other.usage,
            (other.tally.operations() as f64, other.measured.as_secs_f64()),
        );
        self.costs.add(&other.costs);
        self.tally.add(&other.tally);
        self.measured += other.measured;
    }

    /// Operations a second.
    pub fn rate(&self) -> f64 {
        self.tally.operations() as f64 / self.measured.as_secs_f64()
    }
}

/// Runs all clients for the time.
///
/// # Errors
/// A client panicked.
pub async fn run(requests: Arc<impl Requests>, run: &Run) -> Result<RunResult> {
    let from = Instant::now() + run.warmup;
    let to = from + run.measured;
    let mut clients = JoinSet::new();
    for number in 0..requests.clients() {
        let requests = requests.clone();
        let draws = Draws::new(run.seed.wrapping_mul(977).wrapping_add(1000 + number as u64));
        clients.spawn(client(requests, number, draws, from, to));
    }
    tokio::time::sleep_until(from.into()).await;
    let before = Snapshot::take(&run.servers);
    let costs = Costs::take(&run.servers);
    tokio::time::sleep_until(to.into()).await;
    let after = Snapshot::take(&run.servers);
    let costs = Costs::take(&run.servers).since(&costs);
    let mut tally = Tally::default();
    while let Some(ended) = clients.join_next().await {
        tally.add(&ended?);
    }
    let usage = after.since(&before, tally.operations());
    Ok(RunResult { tally, usage, costs, measured: run.measured })
}

/// Runs one client. It counts the requests that end within the measured time.
async fn client(requests: Arc<impl Requests>, number: usize, mut draws: Draws, from: Instant, to: Instant) -> Tally {
    let mut tally = Tally::default();
    let mut began = Instant::now();
    while began < to {
        let ended = requests.send(number, &mut draws).await;
        let now = Instant::now();
        if now >= from && now < to {
            tally.count(&ended, (now - began).as_micros() as u64);
        }
        began = now;
        if ended.is_err() {
            tokio::time::sleep(PAUSE).await;
            began = Instant::now();
        }
    }
    tally
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use anyhow::bail;
    use bytes::Bytes;
    use parking_lot::Mutex;

    use super::*;
    use crate::workload::{Driver, Load, SharedLoad, draw::Values, ledger::Ledger, preload::preload};

    /// A store in memory that can refuse every seventh key.
    #[derive(Default)]
    struct Memory {
        written: Mutex<BTreeSet<u64>>,
        asked: Mutex<Vec<u64>>,
        refuses: bool,
    }

    impl Driver for Arc<Memory> {
        async fn get(&self, client: usize, key: u64) -> Result<Option<usize>> {
            if client == 0 {
                self.asked.lock().push(key);
            }
            tokio::task::yield_now().await;
            Ok(self.written.lock().contains(&key).then_some(100))
        }

        async fn put(&self, _: usize, key: u64, value: Bytes) -> Result<()> {
            if self.refuses && key % 7 == 3 {
                bail!("no sevens");
            }
            assert_eq!(value.len(), 100);
            self.written.lock().insert(key);
            Ok(())
        }
    }

    fn asking(memory: &Arc<Memory>, read_percent: u32) -> Arc<SharedLoad<Arc<Memory>>> {
        let load = Load { keys: 1000, value_bytes: 100, read_percent, clients: 4 };
        let ledger = Arc::new(Ledger::new(load.keys));
        let values = Values::new(100);
        Arc::new(SharedLoad { driver: memory.clone(), ledger, values, load })
    }

    /// Loads an empty store for a moment. If the machine was busy and too little was done, it tries again.
    async fn a_moment(
        refuses: bool,
        read_percent: u32,
        seed: u64,
        enough: impl Fn(&Memory, &RunResult) -> bool,
    ) -> (Arc<Memory>, Arc<SharedLoad<Arc<Memory>>>, RunResult) {
        for _ in 0..100 {
            let memory = Arc::new(Memory { refuses, ..Memory::default() });
            let asking = asking(&memory, read_percent);
            let run = Run { warmup: Duration::ZERO, measured: Duration::from_millis(200), servers: Vec::new(), seed };
            let outcome = super::run(asking.clone(), &run).await.unwrap();
            if enough(&memory, &outcome) {
                return (memory, asking, outcome);
            }
        }
        panic!("a hundred moments, and never enough was asked");
    }

    #[tokio::test]
    async fn every_key_is_written_before_and_each_is_acknowledged() {
        let memory = Arc::new(Memory::default());
        let asking = asking(&memory, 50);
        let count = Arc::new(Mutex::new(0));
        let counted = count.clone();
        preload(asking.clone(), move || *counted.lock() += 1).await.unwrap();
        assert_eq!((memory.written.lock().len(), *count.lock()), (1000, 1000));
        assert!((0..1000).all(|key| asking.ledger.has(key)));
    }

    #[tokio::test]
    async fn what_is_asked_follows_from_the_seed_alone() {
        let mut sequences = Vec::new();
        for seed in [1, 1, 2] {
            let enough =
                |memory: &Memory, outcome: &RunResult| memory.asked.lock().len() >= 50 && outcome.tally.missing > 0;
            let (memory, _, outcome) = a_moment(false, 100, seed, enough).await;
            assert_eq!(outcome.tally.operations(), 0, "nothing was written before");
            sequences.push(memory.asked.lock()[..50].to_vec());
        }
        assert_eq!(sequences[0], sequences[1]);
        assert_ne!(sequences[0], sequences[2]);
    }

    #[tokio::test]
    async fn refused_writes_are_counted_shown_and_not_owed() {
        let enough = |_: &Memory, outcome: &RunResult| outcome.tally.failed > 0 && outcome.tally.operations() > 0;
        let (_, asking, outcome) = a_moment(true, 0, 1, enough).await;
        assert_eq!(outcome.tally.example.as_deref(), Some("no sevens"));
        assert!((0..1000).filter(|key| key % 7 == 3).all(|key| !asking.ledger.has(key)));
        assert!(outcome.rate() > 0.0);
    }
}
