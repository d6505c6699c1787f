//! Measures how often a read misses an acknowledged write, for each R and W.
//!
//! A *trial* writes a key through one node, waits, and reads it through another one. Each write is read only once,
//! because a read repairs the replicas that it finds stale.

use std::{
    cell::RefCell,
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_client::{Client, Error, Put};
use futures_util::future::join_all;
use hdrhistogram::Histogram;

use crate::{Random, latencies};

/// The times from a write's acknowledgement to its read.
pub const DELAYS_MS: [u64; 4] = [0, 1, 10, 100];
/// So that the keys cover many partitions.
const KEYS_PER_WORKER: usize = 8;

/// What to measure.
pub struct Staleness {
    /// At least two. Each sends all its requests to one node.
    pub clients: Vec<Client>,
    /// An empty bucket. The keys stay in it.
    pub bucket: String,
    /// The size of a value.
    pub value_bytes: usize,
}

/// How many replicas a read and a write wait for.
#[derive(Debug, Clone, Copy)]
pub struct Quorum {
    /// R.
    pub r: u32,
    /// W.
    pub w: u32,
}

/// The trials with one delay.
#[derive(Debug, Clone, Copy)]
pub struct DelayCounts {
    /// The time from the write's acknowledgement to the read.
    pub after_ms: u64,
    /// The trials whose write and read have succeeded.
    pub trials: u64,
    /// Those among them whose read has missed the write.
    pub stale: u64,
}

/// The results for one R and W.
pub struct QuorumResult {
    /// R and W.
    pub quorum: Quorum,
    /// One entry for each of [`DELAYS_MS`].
    pub delays: [DelayCounts; DELAYS_MS.len()],
    /// The latencies of reads, in microseconds.
    pub reads: Histogram<u64>,
    /// The latencies of writes, in microseconds.
    pub writes: Histogram<u64>,
    /// The trials in which a request has failed.
    pub errors: u64,
    /// The last of these errors.
    pub example: Option<Error>,
}

/// A key that only one worker writes.
struct WorkerKey {
    key: Bytes,
    /// The number of its last write, with which the value begins.
    last_write: u64,
    /// `None` after a write with an unknown outcome.
    context: Option<Bytes>,
}

impl QuorumResult {
    fn new(quorum: Quorum) -> Self {
        Self {
            quorum,
            delays: DELAYS_MS.map(|after_ms| DelayCounts { after_ms, trials: 0, stale: 0 }),
            reads: latencies(),
            writes: latencies(),
            errors: 0,
            example: None,
        }
    }
}

impl Staleness {
    /// Makes trials with each quorum and each delay in turn, for this long.
    pub async fn run(&self, quorums: Vec<Quorum>, workers: usize, duration: Duration) -> Vec<QuorumResult> {
        let results: Vec<_> = quorums.into_iter().map(|quorum| RefCell::new(QuorumResult::new(quorum))).collect();
        let deadline = Instant::now() + duration;
        join_all((0..workers).map(|worker| self.run_worker(worker, deadline, &results))).await;
        results.into_iter().map(RefCell::into_inner).collect()
    }

    async fn run_worker(&self, worker: usize, deadline: Instant, results: &[RefCell<QuorumResult>]) {
        let mut random = Random::new(worker as u64);
        let mut keys: [WorkerKey; KEYS_PER_WORKER] = std::array::from_fn(|index| WorkerKey {
            key: format!("{worker}/{index}").into(),
            last_write: 0,
            context: Some(Bytes::new()),
        });

        // Each worker begins with another quorum, so that even a short run covers them all.
        let mut round = worker;
        while Instant::now() < deadline {
            let result = &results[round % results.len()];
            let delay = round / results.len() % DELAYS_MS.len();
            let key = &mut keys[random.index(KEYS_PER_WORKER)];
            if let Err(error) = self.trial(key, delay, result, &mut random).await {
                let mut result = result.borrow_mut();
                result.errors += 1;
                result.example = Some(error);
            }
            round += 1;
        }
    }

    /// `delay` is an index into [`DELAYS_MS`].
    async fn trial(
        &self,
        key: &mut WorkerKey,
        delay: usize,
        result: &RefCell<QuorumResult>,
        random: &mut Random,
    ) -> Result<(), Error> {
        let quorum = result.borrow().quorum;
        let nodes = self.clients.len();
        let writing_node = random.index(nodes);
        let reading_node = (writing_node + 1 + random.index(nodes - 1)) % nodes;

        let write_latency = self.write(&self.clients[writing_node], key, quorum.w).await?;
        result.borrow_mut().writes.saturating_record(write_latency.as_micros() as u64);

        // Even a sleep of no time waits for the timer's next tick.
        if DELAYS_MS[delay] > 0 {
            tokio::time::sleep(Duration::from_millis(DELAYS_MS[delay])).await;
        }

        let began = Instant::now();
        let found = self.clients[reading_node].get(&self.bucket, key.key.clone(), Some(quorum.r)).await?;
        let mut result = result.borrow_mut();
        result.reads.saturating_record(began.elapsed().as_micros() as u64);
        result.delays[delay].trials += 1;
        if !found.values.iter().any(|value| value.starts_with(&key.last_write.to_be_bytes())) {
            result.delays[delay].stale += 1;
        }
        Ok(())
    }

    /// Writes the key's next value. Returns the latency of the write.
    async fn write(&self, client: &Client, key: &mut WorkerKey, w: u32) -> Result<Duration, Error> {
        let context = match key.context.take() {
            Some(context) => context,
            None => client.get(&self.bucket, key.key.clone(), None).await?.context,
        };
        key.last_write += 1;
        let mut value = key.last_write.to_be_bytes().to_vec();
        value.resize(self.value_bytes.max(value.len()), 0);

        let began = Instant::now();
        let put = Put { context, w: Some(w), ..Put::new(&self.bucket, key.key.clone(), value) };
        key.context = Some(client.put(put).await?.context);
        Ok(began.elapsed())
    }
}
