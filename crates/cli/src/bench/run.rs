//! Runs a benchmark. Without a rate, it is a closed loop: each worker sends its next request when the last one was
//! answered. With a rate, it is an open loop: requests are due at fixed times, and the time that one waits for a free
//! worker counts as latency.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU64, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use hdrhistogram::Histogram;
use rand::{Rng, SeedableRng, rngs::SmallRng};
use tokio::task::JoinSet;

use super::{
    store::{Miss, Store},
    workload::{Chooser, Values, key},
};
use crate::failure::Failure;

/// The histograms record up to a minute, in microseconds, with three digits.
const LATENCY_MAX_US: u64 = 60_000_000;
/// A key with more siblings is read before its next write, and that read is not measured. Otherwise a run without
/// reads would collect siblings until the cluster refuses the writes.
const SIBLINGS_BEARABLE: u32 = 8;

/// The state that all workers share.
pub struct Bench {
    /// Where the requests go.
    pub store: Store,
    /// The number of keys.
    pub keys: usize,
    /// The length of a key in bytes.
    pub key_size: usize,
    /// The values to write.
    pub values: Values,
    /// Chooses the next key.
    pub chooser: Chooser,
    /// The percentage of reads.
    pub read_percent: u32,
    /// Requests per second in an open loop. `None`: a closed loop.
    pub rate: Option<u32>,
    due: AtomicU64,
    phase: AtomicU8,
}

const WARMING: u8 = 0;
const MEASURING: u8 = 1;
const ENDED: u8 = 2;

/// The results: latencies in microseconds, and errors.
pub struct Measured {
    /// Latencies of reads.
    pub reads: Histogram<u64>,
    /// Latencies of writes.
    pub writes: Histogram<u64>,
    /// The number of errors by code.
    pub errors: BTreeMap<String, u64>,
    /// The message of one error, as an example.
    pub example: Option<String>,
}

impl Measured {
    fn new() -> Self {
        let histogram = || Histogram::new_with_bounds(1, LATENCY_MAX_US, 3).expect("the bounds are valid");
        Self { reads: histogram(), writes: histogram(), errors: BTreeMap::new(), example: None }
    }

    fn merge(&mut self, other: Self) {
        self.reads.add(&other.reads).expect("same bounds");
        self.writes.add(&other.writes).expect("same bounds");
        for (code, count) in other.errors {
            *self.errors.entry(code).or_default() += count;
        }
        self.example = self.example.take().or(other.example);
    }

    fn failed(&mut self, miss: &Miss) {
        *self.errors.entry(miss.code.clone()).or_default() += 1;
        self.example.get_or_insert_with(|| miss.failure.message().to_owned());
    }
}

impl Bench {
    /// A benchmark that has not started.
    pub fn new(
        store: Store,
        (keys, key_size): (usize, usize),
        values: Values,
        chooser: Chooser,
        read_percent: u32,
    ) -> Self {
        let phase = AtomicU8::new(WARMING);
        let rate = None;
        let due = AtomicU64::new(0);
        Self { store, keys, key_size, values, chooser, read_percent, rate, due, phase }
    }

    /// Writes each key once. This replaces the values of an earlier run.
    ///
    /// # Errors
    /// The first write that failed in spite of retries.
    pub async fn preload(
        self: &Arc<Self>,
        concurrency: usize,
        done: impl Fn() + Clone + Send + 'static,
    ) -> Result<(), Failure> {
        let next = Arc::new(AtomicUsize::new(0));
        let mut workers = JoinSet::new();
        for number in 0..concurrency {
            let bench = self.clone();
            let next = next.clone();
            let done = done.clone();
            workers.spawn(async move {
                let mut random = SmallRng::seed_from_u64(number as u64);
                loop {
                    let chosen = next.fetch_add(1, Ordering::Relaxed);
                    if chosen >= bench.keys {
                        return Ok::<_, Failure>(());
                    }
                    bench.store.replace(chosen, key(chosen, bench.key_size), bench.values.next(&mut random)).await?;
                    done();
                }
            });
        }
        while let Some(ended) = workers.join_next().await {
            ended.expect("workers do not panic")?;
        }
        Ok(())
    }

    /// Runs the benchmark. Returns the results after the warm-up, and how long it measured.
    pub async fn run(
        self: &Arc<Self>,
        concurrency: usize,
        warmup: Duration,
        duration: Duration,
    ) -> (Measured, Duration) {
        let mut workers = JoinSet::new();
        let began = Instant::now();
        for number in 0..concurrency {
            let bench = self.clone();
            workers.spawn(async move { bench.worker(began, SmallRng::seed_from_u64(1 << 32 | number as u64)).await });
        }
        tokio::time::sleep(warmup).await;
        self.phase.store(MEASURING, Ordering::Relaxed);
        let started = Instant::now();
        tokio::time::sleep(duration).await;
        self.phase.store(ENDED, Ordering::Relaxed);
        let elapsed = started.elapsed();
        let mut measured = Measured::new();
        while let Some(ended) = workers.join_next().await {
            measured.merge(ended.expect("workers do not panic"));
        }
        (measured, elapsed)
    }

    /// Measures requests that are answered before the end, so that all of them fall into the measured time. Errors
    /// count even if they arrive later: otherwise a cluster that answers nothing would seem to have no errors.
    async fn worker(&self, began: Instant, mut random: SmallRng) -> Measured {
        let mut measured = Measured::new();
        loop {
            let number = self.chooser.choose(&mut random);
            let is_read = random.random_range(0..100) < self.read_percent;
            let started = self.turn(began).await;
            let ended = if is_read {
                self.read(number).await.map(|()| 0)
            } else {
                self.write(number, self.values.next(&mut random)).await
            };
            let latency_us = (started.elapsed().as_micros() as u64).clamp(1, LATENCY_MAX_US);
            let phase = self.phase.load(Ordering::Relaxed);
            match &ended {
                Ok(_) if phase != MEASURING => {}
                Ok(_) if is_read => measured.reads.record(latency_us).expect("within bounds"),
                Ok(_) => measured.writes.record(latency_us).expect("within bounds"),
                Err(_) if phase == WARMING => {}
                Err(error) => measured.failed(error),
            }
            if phase == ENDED {
                return measured;
            }
            match ended {
                Ok(siblings) if siblings > SIBLINGS_BEARABLE => drop(self.read(number).await),
                Ok(_) => {}
                // Without this pause, a cluster that refuses at once would get a million requests per second.
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    }

    /// Waits until the next request is due. Returns the time from which its latency is measured.
    async fn turn(&self, began: Instant) -> Instant {
        let Some(rate) = self.rate else { return Instant::now() };
        let number = self.due.fetch_add(1, Ordering::Relaxed);
        let due = began + Duration::from_nanos(number * 1_000_000_000 / u64::from(rate));
        if due <= Instant::now() {
            // The request waited for a free worker, and that counts as latency. Otherwise one slow request would hide
            // the delay of the next ones.
            return due;
        }
        tokio::time::sleep_until(due.into()).await;
        Instant::now()
    }

    async fn read(&self, number: usize) -> Result<(), Miss> {
        self.store.read(number, key(number, self.key_size)).await
    }

    async fn write(&self, number: usize, value: Bytes) -> Result<u32, Miss> {
        self.store.write(number, key(number, self.key_size), value).await
    }
}
