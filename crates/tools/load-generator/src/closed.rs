//! A closed loop: each client has one request under way, and sends the next when it has the response.
//!
//! It finds the highest throughput. It understates the latency of a store that pauses, which [`crate::open`] does not.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::task::JoinSet;

use crate::{Random, Requests, Tally, Window};

/// Without this pause, a store that refuses at once would get a million requests a second.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(10);

/// Sends requests until the window ends, and waits for the last responses. Dropping the future stops all clients.
pub async fn run(requests: Arc<impl Requests>, window: Window, seed: u64) -> Tally {
    let mut clients = JoinSet::new();
    for client in 0..requests.clients() {
        // Clients of runs with neighbouring seeds must not share their numbers.
        let random = Random::new(seed.wrapping_mul(977).wrapping_add(1000 + client as u64));
        clients.spawn(run_client(requests.clone(), client, random, window));
    }

    let mut total = Tally::default();
    for tally in clients.join_all().await {
        total.add(&tally);
    }
    total
}

async fn run_client(requests: Arc<impl Requests>, client: usize, mut random: Random, window: Window) -> Tally {
    let mut tally = Tally::default();
    loop {
        let began = Instant::now();
        if began >= window.to {
            return tally;
        }

        let result = requests.send(client, &mut random).await;
        let ended = Instant::now();
        if window.counts(&result, ended) {
            tally.count(&result, (ended - began).as_micros() as u64);
        }

        requests.after_request(client).await;
        if result.is_err() {
            tokio::time::sleep(PAUSE_AFTER_ERROR).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;
    use crate::{Completion, RequestError};

    /// Records the first number that each request draws, and refuses every seventh request.
    #[derive(Default)]
    struct Recorder {
        drawn: Mutex<Vec<u64>>,
    }

    impl Requests for Recorder {
        fn clients(&self) -> usize {
            1
        }

        async fn send(&self, _: usize, random: &mut Random) -> Result<Completion, RequestError> {
            let mut drawn = self.drawn.lock();
            drawn.push(random.bits());
            if drawn.len().is_multiple_of(7) { Err(RequestError::other("no sevens")) } else { Ok(Completion::Read) }
        }
    }

    /// Makes at least 14 requests. It tries again if the machine was too busy for that.
    async fn short_run(seed: u64) -> (Vec<u64>, Tally) {
        for _ in 0..100 {
            let recorder = Arc::new(Recorder::default());
            let window = Window::starting_now(Duration::ZERO, Duration::from_millis(100));
            let tally = run(recorder.clone(), window, seed).await;
            let drawn = recorder.drawn.lock().clone();
            if drawn.len() >= 14 {
                return (drawn, tally);
            }
        }
        panic!("a hundred runs have made too few requests");
    }

    #[tokio::test]
    async fn the_requests_follow_from_the_seed_alone() {
        let (first, _) = short_run(1).await;
        let (again, _) = short_run(1).await;
        let (other, _) = short_run(2).await;
        assert_eq!(first[..14], again[..14]);
        assert_ne!(first[..14], other[..14]);
    }

    #[tokio::test]
    async fn refused_requests_are_counted_and_one_is_shown() {
        let (drawn, tally) = short_run(1).await;
        assert_eq!(tally.failed, drawn.len() as u64 / 7);
        assert_eq!(tally.example.as_deref(), Some("no sevens"));
        assert!(tally.operations() >= 12);
    }
}
