//! An open loop: requests come at a constant rate, whatever the store does. Latency counts from the moment when a
//! request was due.
//!
//! A closed loop sends nothing while a store is paused. So a pause of a second shows only as one slow request of each
//! client. This is known as coordinated omission. Here, all requests that were due in that second are slow, as they
//! would be for real users. A thread releases each request when it is due, and any free client takes it. The time
//! until a client is free is part of the latency.

use std::{
    io,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{sync::Semaphore, task::JoinSet};

use crate::{Random, Requests, Tally, Window};

/// The load that is offered to the store.
#[derive(Debug, Clone, Copy)]
pub struct Offer {
    /// Requests a second.
    pub rate: f64,
    /// The number of parts of equal length for which there are separate results. At least one.
    pub slices: u32,
    /// What happens to the requests that have no response when the window ends.
    pub backlog: Backlog,
    /// The same seed gives the same requests.
    pub seed: u64,
}

/// What happens to the requests that a slow store has not answered when the window ends.
#[derive(Debug, Clone, Copy)]
pub enum Backlog {
    /// The loop works them off, for at most this long. The results are those of the requests that were *due* in the
    /// window, so the latencies are complete.
    Drain(Duration),
    /// The loop sends no more of them. The results are those of the requests that have *ended* in the window, so the
    /// throughput is what the store has achieved.
    Discard,
}

/// The results of the whole window, or of a part of it.
#[derive(Debug, Default)]
pub struct Slice {
    /// The results. A request that was given up counts as a read, with the time limit of [`Backlog::Drain`].
    pub tally: Tally,
    /// How many requests were due.
    pub due: u64,
    /// How many requests [`Backlog::Drain`] has given up.
    pub unanswered: u64,
}

/// When each request is due. Requests are numbered from 0.
#[derive(Debug, Clone, Copy)]
struct Schedule {
    began: Instant,
    rate: f64,
    total: u64,
}

impl Schedule {
    fn due(&self, request: u64) -> Instant {
        self.began + Duration::from_secs_f64(request as f64 / self.rate)
    }

    /// How many requests are due by this time.
    fn due_by(&self, now: Instant) -> u64 {
        let elapsed_s = now.saturating_duration_since(self.began).as_secs_f64();
        ((elapsed_s * self.rate) as u64 + 1).min(self.total)
    }
}

/// The state that all clients share.
struct Run {
    offer: Offer,
    window: Window,
    schedule: Schedule,
    /// The first request after the warm-up.
    first_measured: u64,
    /// One permit for each request that is due, and that no client has taken. A request is only a number, so there is
    /// no queue that could fill up.
    permits: Semaphore,
    /// The next request that a client takes.
    next_request: AtomicU64,
    /// The results of each slice. A lock is held for a few instructions.
    tallies: Vec<Mutex<Tally>>,
}

/// Offers the load until the window ends, and returns the results of each slice. At most [`Requests::clients`]
/// requests are under way at once. Dropping the future stops all clients.
///
/// # Errors
/// The pacing thread can't be started.
pub async fn run(requests: Arc<impl Requests>, window: Window, offer: Offer) -> io::Result<Vec<Slice>> {
    let run = Arc::new(Run::new(window, offer));
    let client_count = requests.clients();
    let mut clients = JoinSet::new();
    for client in 0..client_count {
        clients.spawn(run_client(requests.clone(), client, run.clone()));
    }

    // The runtime's timer ticks only once a millisecond, which would add to each latency. A thread sleeps more exactly.
    let schedule = run.schedule;
    let weak_run = Arc::downgrade(&run);
    thread::Builder::new().name("pace".to_owned()).spawn(move || pace(schedule, &weak_run, client_count))?;

    tokio::time::sleep_until(window.to.into()).await;
    match offer.backlog {
        Backlog::Discard => {
            clients.join_all().await;
        }
        Backlog::Drain(limit) => {
            let drained = async { while clients.join_next().await.is_some() {} };
            if tokio::time::timeout(limit, drained).await.is_err() {
                clients.shutdown().await;
            }
        }
    }
    Ok((0..run.tallies.len()).map(|slice| run.result_of(slice)).collect())
}

/// Releases each request when it is due. Ends after the last one, or when the run is over.
fn pace(schedule: Schedule, run: &Weak<Run>, clients: usize) {
    let mut released = 0;
    while released < schedule.total {
        thread::sleep(schedule.due(released).saturating_duration_since(Instant::now()));
        let Some(run) = run.upgrade() else { return };
        let due = schedule.due_by(Instant::now());
        run.permits.add_permits((due - released) as usize);
        released = due;
    }

    // One more permit for each client tells it that nothing is left.
    if let Some(run) = run.upgrade() {
        run.permits.add_permits(clients);
    }
}

async fn run_client(requests: Arc<impl Requests>, client: usize, run: Arc<Run>) {
    while let Some(request) = run.take_request().await {
        // The request's number is the seed. So every store gets the same requests, whichever client is free.
        let mut random = Random::new((run.offer.seed << 40).wrapping_add(request));
        let result = requests.send(client, &mut random).await;

        let ended = Instant::now();
        let is_measured = match run.offer.backlog {
            Backlog::Drain(_) => request >= run.first_measured,
            Backlog::Discard => run.window.counts(&result, ended),
        };
        if is_measured {
            let latency = ended.saturating_duration_since(run.schedule.due(request));
            run.tallies[run.slice_of(request)].lock().count(&result, latency.as_micros() as u64);
        }
        requests.after_request(client).await;
    }
}

impl Run {
    fn new(window: Window, offer: Offer) -> Self {
        let requests_before = |moment: Instant| ((moment - window.began).as_secs_f64() * offer.rate).round() as u64;
        Self {
            offer,
            window,
            schedule: Schedule { began: window.began, rate: offer.rate, total: requests_before(window.to) },
            first_measured: requests_before(window.from),
            permits: Semaphore::new(0),
            next_request: AtomicU64::new(0),
            tallies: (0..offer.slices).map(|_| Mutex::default()).collect(),
        }
    }

    /// Waits until a request is due, and returns its number. `None`: no request is left.
    async fn take_request(&self) -> Option<u64> {
        self.permits.acquire().await.ok()?.forget();
        let request = self.next_request.fetch_add(1, Ordering::Relaxed);
        let is_discarded = matches!(self.offer.backlog, Backlog::Discard) && Instant::now() >= self.window.to;
        if request >= self.schedule.total || is_discarded { None } else { Some(request) }
    }

    fn measured_requests(&self) -> u64 {
        self.schedule.total - self.first_measured
    }

    /// The slice in which a request was due. A request of the warm-up belongs to the first one.
    fn slice_of(&self, request: u64) -> usize {
        let position = request.saturating_sub(self.first_measured);
        (position * u64::from(self.offer.slices) / self.measured_requests().max(1)) as usize
    }

    fn result_of(&self, slice: usize) -> Slice {
        let first_of = |slice: usize| (slice as u64 * self.measured_requests()).div_ceil(self.offer.slices.into());
        let due = first_of(slice + 1) - first_of(slice);
        let mut tally = self.tallies[slice].lock().clone();
        let Backlog::Drain(limit) = self.offer.backlog else { return Slice { tally, due, unanswered: 0 } };

        // These have waited for at least the limit. It is unknown whether they were reads or writes.
        let unanswered = due - tally.operations() - tally.errors();
        if unanswered > 0 {
            tally.reads.saturating_record_n(limit.as_micros() as u64, unanswered);
        }
        Slice { tally, due, unanswered }
    }
}

impl Slice {
    /// The results of all these slices together.
    pub fn sum(slices: &[Self]) -> Self {
        let mut sum = Self::default();
        for slice in slices {
            sum.tally.add(&slice.tally);
            sum.due += slice.due;
            sum.unanswered += slice.unanswered;
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Completion, RequestError, quantile_ms};

    const PATIENT: Backlog = Backlog::Drain(Duration::from_secs(60));

    /// A store that answers at once, except for one pause.
    struct PausingStore {
        pause: std::ops::Range<Instant>,
    }

    impl Requests for PausingStore {
        fn clients(&self) -> usize {
            4
        }

        async fn send(&self, _: usize, _: &mut Random) -> Result<Completion, RequestError> {
            if self.pause.contains(&Instant::now()) {
                tokio::time::sleep_until(self.pause.end.into()).await;
            }
            Ok(Completion::Read)
        }
    }

    /// Offers 1,000 requests a second. Both ranges are in milliseconds since the beginning.
    async fn offer(measured: std::ops::Range<u64>, pause: std::ops::Range<u64>, backlog: Backlog) -> Vec<Slice> {
        let began = Instant::now();
        let at = |ms| began + Duration::from_millis(ms);
        let window = Window { began, from: at(measured.start), to: at(measured.end) };
        let store = Arc::new(PausingStore { pause: at(pause.start)..at(pause.end) });
        run(store, window, Offer { rate: 1000.0, slices: 4, backlog, seed: 1 }).await.unwrap()
    }

    /// Four clients in a closed loop would see a pause of 400 ms as four slow requests.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_pause_makes_all_requests_slow_that_were_due_in_it() {
        let total = Slice::sum(&offer(0..1000, 300..700, PATIENT).await);
        assert_eq!((total.due, total.unanswered, total.tally.operations()), (1000, 0, 1000));
        let latencies = total.tally.all();
        // The 300 requests of the first 300 ms of the pause wait at least 100 ms. On a slow machine more of them do.
        let slow = latencies.len() - latencies.count_between(0, 99_000);
        assert!(slow >= 280, "only {slow} of 1000 were slow");
        assert!(quantile_ms(&latencies, 0.999) >= 350.0, "{}", quantile_ms(&latencies, 0.999));
    }

    #[tokio::test]
    async fn each_request_after_the_warm_up_is_in_the_slice_in_which_it_was_due() {
        let slices = offer(50..152, 0..0, PATIENT).await;
        let counts: Vec<(u64, u64)> = slices.iter().map(|slice| (slice.due, slice.tally.operations())).collect();
        assert_eq!(counts, [(26, 26), (25, 25), (26, 26), (25, 25)]);
    }

    #[tokio::test]
    async fn a_request_that_is_given_up_counts_with_the_time_limit() {
        let slices = offer(0..100, 0..3_600_000, Backlog::Drain(Duration::from_millis(200))).await;
        assert!(slices.iter().all(|slice| (slice.due, slice.unanswered) == (25, 25)), "{slices:?}");
        let total = Slice::sum(&slices);
        assert_eq!(total.tally.operations(), 100);
        assert!(quantile_ms(&total.tally.all(), 0.5) >= 199.0);
    }

    #[tokio::test]
    async fn a_discarded_backlog_adds_nothing_to_the_throughput() {
        let total = Slice::sum(&offer(0..100, 0..200, Backlog::Discard).await);
        assert_eq!((total.due, total.tally.operations()), (100, 0));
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
