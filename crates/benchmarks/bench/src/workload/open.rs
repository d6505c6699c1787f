//! An open loop: requests come at a constant rate, whatever the store does. Latency counts from the moment when a
//! request was due.
//!
//! A closed loop sends nothing while a store is paused. So a pause of a second shows only as one slow request of each
//! client. This is known as coordinated omission. Here, all requests that were due in that second are slow, as they
//! would be for real users. A thread releases each request when it is due, and any free client takes it. The time
//! until a client is free is part of the latency.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::Result;
use parking_lot::Mutex;
use tokio::{sync::Semaphore, task::JoinSet};

use super::{Requests, draw::Draws, tally::Tally};
use crate::usage::{Snapshot, Usage};

/// The rate and the times of a run.
#[derive(Debug, Clone)]
pub struct Offer {
    /// Requests a second.
    pub rate: f64,
    /// The time that is not measured.
    pub warmup: Duration,
    /// The measured time.
    pub measured: Duration,
    /// The number of parts of equal length for which there are separate results. At least one.
    pub slices: u32,
    /// After the last request was due, requests without a response are given up after this time.
    pub timeout: Duration,
    /// The servers' processes.
    pub servers: Vec<u32>,
    /// The seed, which is the same for every store of a round.
    pub seed: u64,
}

/// The results for the requests that were due within the measured time.
#[derive(Debug)]
pub struct Arrived {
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

/// The results for the requests that were due within a part of the time.
#[derive(Debug, Default)]
pub struct Slice {
    /// As [`Arrived::tally`].
    pub tally: Tally,
    /// How many requests were due.
    pub due: u64,
    /// How many had no response when they were given up.
    pub unanswered: u64,
}

/// When each request is due.
#[derive(Debug, Clone, Copy)]
struct Schedule {
    began: Instant,
    rate: f64,
    total: u64,
}

impl Schedule {
    fn due(&self, number: u64) -> Instant {
        self.began + Duration::from_secs_f64(number as f64 / self.rate)
    }

    /// How many requests are due by this time.
    fn due_by(&self, now: Instant) -> u64 {
        let since = now.saturating_duration_since(self.began).as_secs_f64();
        ((since * self.rate) as u64 + 1).min(self.total)
    }
}

/// Shared by all clients.
struct Queue {
    /// One permit for each request that is due and not taken. A request is only a number, so there is no list that
    /// could fill up.
    turns: Arc<Semaphore>,
    taken: AtomicU64,
    schedule: Schedule,
    /// The first request that is measured.
    first: u64,
    /// The results for each part of the time. A lock is held for a few instructions.
    slices: Vec<Mutex<Tally>>,
    seed: u64,
}

impl Queue {
    /// The part of the time in which a measured request was due.
    fn slice(&self, request: u64) -> usize {
        let counted = self.schedule.total - self.first;
        ((request - self.first) * self.slices.len() as u64 / counted) as usize
    }
}

/// Offers the load for the time, and waits for the responses. At most [`Requests::clients`] requests are under way at
/// once.
///
/// # Errors
/// The pacing thread can't be started.
pub async fn run(requests: Arc<impl Requests>, offer: &Offer) -> Result<Arrived> {
    let number_at = |time: Duration| (time.as_secs_f64() * offer.rate).round() as u64;
    let first = number_at(offer.warmup);
    let total = number_at(offer.warmup + offer.measured);
    let schedule = Schedule { began: Instant::now(), rate: offer.rate, total };
    let turns = Arc::new(Semaphore::new(0));
    let slices = (0..offer.slices).map(|_| Mutex::default()).collect();
    let taken = AtomicU64::new(0);
    let seed = offer.seed;
    let queue = Arc::new(Queue { turns: turns.clone(), taken, schedule, first, slices, seed });
    let mut clients = JoinSet::new();
    for number in 0..requests.clients() {
        clients.spawn(client(requests.clone(), number, queue.clone()));
    }
    let going = Arc::downgrade(&turns);
    let ends = requests.clients();
    thread::Builder::new().name("pace".to_owned()).spawn(move || pace(schedule, &going, ends))?;
    drop(turns);
    let from = schedule.due(first);
    let to = schedule.due(total);
    tokio::time::sleep_until(from.into()).await;
    let before = Snapshot::take(&offer.servers);
    tokio::time::sleep_until(to.into()).await;
    let after = Snapshot::take(&offer.servers);
    let all_ended = async { while clients.join_next().await.is_some() {} };
    let _ = tokio::time::timeout(offer.timeout, all_ended).await;
    clients.shutdown().await;
    Ok(sum(&queue.slices, total - first, offer.timeout, |operations| after.since(&before, operations)))
}

/// Releases each request when it is due. Ends after the last one, or when all clients have ended.
fn pace(schedule: Schedule, turns: &Weak<Semaphore>, clients: usize) {
    let mut gone = 0;
    while gone < schedule.total {
        let due = schedule.due_by(Instant::now());
        let Some(turns) = turns.upgrade() else { return };
        turns.add_permits((due - gone) as usize);
        gone = due;
        drop(turns);
        if gone < schedule.total {
            thread::sleep(schedule.due(gone).saturating_duration_since(Instant::now()));
        }
    }
    // One more permit for each client tells it that nothing is left.
    if let Some(turns) = turns.upgrade() {
        turns.add_permits(clients);
    }
}

async fn client(requests: Arc<impl Requests>, number: usize, queue: Arc<Queue>) {
    while let Ok(turn) = queue.turns.acquire().await {
        turn.forget();
        let request = queue.taken.fetch_add(1, Ordering::Relaxed);
        if request >= queue.schedule.total {
            return;
        }
        // The request's number is the seed. So every store gets the same requests, whichever client is free.
        let mut draws = Draws::new((queue.seed << 40) + request);
        let ended = requests.send(number, &mut draws).await;
        let latency = Instant::now().saturating_duration_since(queue.schedule.due(request));
        if request >= queue.first {
            queue.slices[queue.slice(request)].lock().count(&ended, latency.as_micros() as u64);
        }
    }
}

/// Adds up the results. A request without a response waited for at least `timeout`, and counts with that time.
fn sum(slices: &[Mutex<Tally>], due: u64, timeout: Duration, usage: impl Fn(u64) -> Usage) -> Arrived {
    let count = slices.len() as u64;
    let first_of = |slice: usize| (slice as u64 * due).div_ceil(count);
    let slice = |(number, tally): (usize, &Mutex<Tally>)| {
        let mut tally = tally.lock().clone();
        let due = first_of(number + 1) - first_of(number);
        let unanswered = due - tally.operations() - tally.errors();
        if unanswered > 0 {
            // It is unknown whether these were reads or writes. They count as reads.
            tally.reads.saturating_record_n(timeout.as_micros() as u64, unanswered);
        }
        Slice { tally, due, unanswered }
    };
    let slices: Vec<Slice> = slices.iter().enumerate().map(slice).collect();
    let mut tally = Tally::default();
    slices.iter().for_each(|slice| tally.add(&slice.tally));
    let unanswered = slices.iter().map(|slice| slice.unanswered).sum();
    let usage = usage(tally.operations() - unanswered);
    Arrived { tally, due, unanswered, slices, usage }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use std::sync::OnceLock;

    use super::*;
    use crate::workload::{Driver, Load, SharedLoad, draw::Values, ledger::Ledger, tally::quantile_ms};

    /// A store that answers at once, except for one pause.
    #[derive(Default)]
    struct Stalls {
        began: OnceLock<Instant>,
        from: Duration,
        to: Duration,
    }

    impl Driver for Stalls {
        async fn get(&self, _: usize, _: u64) -> Result<Option<usize>> {
            let began = *self.began.get_or_init(Instant::now);
            if (self.from..self.to).contains(&began.elapsed()) {
                tokio::time::sleep_until((began + self.to).into()).await;
            }
            Ok(Some(100))
        }

        async fn put(&self, _: usize, _: u64, _: Bytes) -> Result<()> {
            unreachable!("only reads are asked for")
        }
    }

    fn asking(driver: Stalls, clients: usize) -> Arc<SharedLoad<Stalls>> {
        let load = Load { keys: 1000, value_bytes: 100, read_percent: 100, clients };
        Arc::new(SharedLoad { driver, ledger: Arc::new(Ledger::new(load.keys)), values: Values::new(100), load })
    }

    fn offer(rate: f64, warmup_ms: u64, measured_ms: u64, timeout_ms: u64) -> Offer {
        let [warmup, measured, timeout] = [warmup_ms, measured_ms, timeout_ms].map(Duration::from_millis);
        Offer { rate, warmup, measured, slices: 4, timeout, servers: Vec::new(), seed: 1 }
    }

    /// Four clients in a closed loop would see a pause of 400 ms as four slow requests. Here, 200 of the 500 requests
    /// of a second are due in it.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_pause_makes_all_that_were_to_come_in_it_slow_and_not_only_those_under_way() {
        let from = Duration::from_millis(300);
        let to = Duration::from_millis(700);
        let asking = asking(Stalls { from, to, ..Stalls::default() }, 4);
        let arrived = run(asking, &offer(500.0, 0, 1000, 60_000)).await.unwrap();
        assert_eq!((arrived.due, arrived.unanswered, arrived.tally.operations()), (500, 0, 500));
        let latencies = arrived.tally.all();
        // The requests of the first 300 ms of the pause wait at least 100 ms. These are 150. On a slow machine there
        // are more, never fewer.
        let slow = latencies.len() - latencies.count_between(0, 99_000);
        assert!(slow >= 140, "only {slow} of 500 were slow");
        assert!(quantile_ms(&latencies, 0.999) >= 350.0, "{}", quantile_ms(&latencies, 0.999));
    }

    #[tokio::test]
    async fn every_request_is_in_the_part_of_the_time_in_which_it_was_due() {
        let arrived = run(asking(Stalls::default(), 4), &offer(1000.0, 50, 102, 60_000)).await.unwrap();
        let counts: Vec<(u64, u64)> = arrived.slices.iter().map(|part| (part.due, part.tally.operations())).collect();
        assert_eq!(counts, [(26, 26), (25, 25), (26, 26), (25, 25)]);
    }

    #[tokio::test]
    async fn what_is_never_answered_is_counted_with_the_time_that_it_was_waited_for() {
        let asking = asking(Stalls { to: Duration::from_secs(3600), ..Stalls::default() }, 2);
        let arrived = run(asking, &offer(1000.0, 0, 100, 200)).await.unwrap();
        assert_eq!((arrived.due, arrived.unanswered), (100, 100));
        assert_eq!(arrived.tally.operations(), 100);
        assert!(arrived.slices.iter().all(|slice| (slice.due, slice.unanswered) == (25, 25)), "{:?}", arrived.slices);
        assert!(quantile_ms(&arrived.tally.all(), 0.5) >= 199.0);
    }

    #[tokio::test]
    async fn what_was_due_before_the_time_is_not_counted() {
        let asking = asking(Stalls::default(), 4);
        let arrived = run(asking, &offer(1000.0, 100, 200, 60_000)).await.unwrap();
        assert_eq!((arrived.due, arrived.tally.operations()), (200, 200));
    }

    #[test]
    fn arrivals_are_evenly_spaced_and_none_is_due_early() {
        let schedule = Schedule { began: Instant::now(), rate: 4.0, total: 8 };
        let at = |ms| schedule.began + Duration::from_millis(ms);
        assert_eq!((schedule.due(0), schedule.due(6)), (at(0), at(1500)));
        let due: Vec<u64> = [0, 249, 250, 1000, 9000].map(|ms| schedule.due_by(at(ms))).to_vec();
        assert_eq!(due, [1, 1, 2, 5, 8]);
    }
}
