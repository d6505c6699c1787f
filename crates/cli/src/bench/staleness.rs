//! Measures how often a read misses an acknowledged write, for each R and W.
//!
//! A *trial* writes a key through one node, waits, and reads it through another one. Each write is read only once,
//! because a read repairs the replicas that it finds stale.

use std::{
    cell::RefCell,
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_client::{Client, Delete, Error, Put};
use futures_util::future::join_all;
use hdrhistogram::Histogram;
use rand::random_range;
use serde_json::{Value, json};

use crate::{failure::Failure, output};

/// The times from a write's acknowledgement to its read.
const DELAYS_MS: [u64; 4] = [0, 1, 10, 100];
/// So that the keys cover many partitions.
const KEYS_PER_WORKER: usize = 8;

/// What to measure.
pub struct Staleness {
    /// At least two. Each sends all its requests to one node.
    pub clients: Vec<Client>,
    /// The bucket.
    pub bucket: String,
    /// The size of a value.
    pub value_size: usize,
}

/// The results for one R and W.
pub struct Tally {
    r: u32,
    w: u32,
    /// For each delay.
    stale: [u64; DELAYS_MS.len()],
    trials: [u64; DELAYS_MS.len()],
    reads: Histogram<u64>,
    writes: Histogram<u64>,
    errors: u64,
    example: Option<Error>,
}

struct OwnKey {
    key: Bytes,
    /// The number of its last write, with which the value begins.
    number: u64,
    /// `None` after a write with an unknown outcome.
    context: Option<Bytes>,
}

impl Tally {
    fn new((r, w): (u32, u32)) -> Self {
        let [reads, writes] =
            [(); 2].map(|()| Histogram::new_with_max(3_600_000_000, 3).expect("the bounds are valid"));
        let (stale, trials, errors, example) = Default::default();
        Self { r, w, stale, trials, reads, writes, errors, example }
    }
}

impl Staleness {
    /// Makes trials for `duration` with each pair of R and W, and then deletes its keys.
    pub async fn run(&self, quorums: Vec<(u32, u32)>, workers: usize, duration: Duration) -> Vec<Tally> {
        let tallies = Vec::from_iter(quorums.into_iter().map(Tally::new).map(RefCell::new));
        let run = rand::random::<u32>();
        let began = Instant::now();
        let work = async |worker: usize| {
            let name = |place| format!("staleness/{run:08x}/{worker}/{place}").into();
            let mut keys: [_; KEYS_PER_WORKER] =
                std::array::from_fn(|place| OwnKey { key: name(place), number: 0, context: Some(Bytes::new()) });
            for turn in (worker..).take_while(|_| began.elapsed() < duration) {
                let tally = &tallies[turn % tallies.len()];
                let delay = turn / tallies.len() % DELAYS_MS.len();
                if let Err(error) = self.trial(&mut keys[random_range(0..KEYS_PER_WORKER)], delay, tally).await {
                    let mut tally = tally.borrow_mut();
                    tally.errors += 1;
                    tally.example = Some(error);
                }
            }
            join_all(keys.iter().filter(|own| own.number > 0).map(|own| self.delete(own))).await
        };
        if join_all((0..workers).map(work)).await.concat().contains(&false) {
            dynamo_output::errln!("note: some keys with the prefix staleness/{run:08x}/ could not be deleted");
        }
        tallies.into_iter().map(RefCell::into_inner).collect()
    }

    async fn trial(&self, own: &mut OwnKey, delay: usize, tally: &RefCell<Tally>) -> Result<(), Error> {
        let nodes = self.clients.len();
        let r = tally.borrow().r;
        let w = tally.borrow().w;
        let first = random_range(0..nodes);
        let writer = &self.clients[first];
        let reader = &self.clients[(first + random_range(1..nodes)) % nodes];
        let context = match own.context.take() {
            Some(context) => context,
            None => writer.get(&self.bucket, own.key.clone(), None).await?.context,
        };
        own.number += 1;
        let number = own.number.to_be_bytes();
        let mut value = number.to_vec();
        value.resize(self.value_size.max(number.len()), 0);

        let began = Instant::now();
        let put = Put { context, w: Some(w), ..Put::new(&self.bucket, own.key.clone(), value) };
        own.context = Some(writer.put(put).await?.context);
        tally.borrow_mut().writes.saturating_record(began.elapsed().as_micros() as u64);
        // Even a sleep of no time waits for the timer's next tick.
        if DELAYS_MS[delay] > 0 {
            tokio::time::sleep(Duration::from_millis(DELAYS_MS[delay])).await;
        }
        let began = Instant::now();
        let found = reader.get(&self.bucket, own.key.clone(), Some(r)).await?;
        let mut tally = tally.borrow_mut();
        tally.reads.saturating_record(began.elapsed().as_micros() as u64);
        tally.trials[delay] += 1;
        tally.stale[delay] += u64::from(!found.values.iter().any(|value| value.starts_with(&number)));
        Ok(())
    }

    /// Returns whether the key is gone.
    async fn delete(&self, own: &OwnKey) -> bool {
        for client in &self.clients {
            let context = match own.context.clone() {
                Some(context) => Ok(context),
                None => client.get(&self.bucket, own.key.clone(), None).await.map(|found| found.context),
            };
            let Ok(context) = context else { continue };
            let delete = Delete { bucket: self.bucket.clone(), key: own.key.clone(), context, w: None };
            if delete.context.is_empty() || client.delete(delete).await.is_ok() {
                return true;
            }
        }
        false
    }
}

/// Prints the results. Fails if there is no trial.
pub fn report(tallies: &[Tally], as_json: bool) -> Result<(), Failure> {
    let example = tallies.iter().find_map(|tally| tally.example.as_ref());
    if tallies.iter().all(|tally| tally.reads.is_empty()) {
        let why = example.map_or("the duration is too short", |error| &error.message);
        return Err(Failure::unavailable(format!("no trial succeeded: {why}")));
    }
    if as_json {
        return output::document(&json!({ "quorums": tallies.iter().map(document).collect::<Value>() }));
    }
    let delays = DELAYS_MS.map(|ms| format!("AFTER {ms} MS"));
    let others = ["READ P50", "READ P99", "WRITE P50", "WRITE P99", "ERRORS"];
    let header = Vec::from_iter(["R", "W"].into_iter().chain(delays.iter().map(String::as_str)).chain(others));
    output::line("Stale reads out of all trials, and latencies in milliseconds:")?;
    output::print_table(&output::table(&header, &header, tallies.iter().map(row).collect()))?;
    output::line("A zero is no promise: after N trials, the true share may still be 3 in N.")?;
    example.map_or(Ok(()), |error| output::line(format!("One of the errors: {error}")))
}

fn latencies_us(tally: &Tally) -> [Option<u64>; 4] {
    let quantiles = [(&tally.reads, 0.5), (&tally.reads, 0.99), (&tally.writes, 0.5), (&tally.writes, 0.99)];
    quantiles.map(|(times, quantile)| (!times.is_empty()).then(|| times.value_at_quantile(quantile)))
}

fn row(tally: &Tally) -> Vec<String> {
    let mut row = vec![tally.r.to_string(), tally.w.to_string()];
    row.extend(tally.stale.iter().zip(tally.trials).map(|(stale, trials)| format!("{stale}/{trials}")));
    row.extend(latencies_us(tally).map(|us| us.map_or("-".to_owned(), |us| format!("{:.2}", us as f64 / 1000.0))));
    row.push(tally.errors.to_string());
    row
}

fn document(tally: &Tally) -> Value {
    let delay = |at: usize| json!({ "after_ms": DELAYS_MS[at], "stale": tally.stale[at], "trials": tally.trials[at] });
    let [read_p50, read_p99, write_p50, write_p99] = latencies_us(tally);
    json!({
        "r": tally.r, "w": tally.w, "delays": (0..DELAYS_MS.len()).map(delay).collect::<Value>(),
        "read_p50_us": read_p50, "read_p99_us": read_p99, "write_p50_us": write_p50, "write_p99_us": write_p99,
        "errors": tally.errors,
    })
}
