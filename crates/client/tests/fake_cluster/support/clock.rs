//! A clock that only the test moves, while sockets work in real time.

use std::{future::Future, pin::pin, sync::mpsc, time::Duration};

use tokio::time::Instant;

/// How far the clock moves at once.
const STEP: Duration = Duration::from_millis(250);
/// Real time after each step, so that messages can arrive.
const SETTLE: Duration = Duration::from_millis(5);
/// On a busy machine that time may pass while this thread does not run. So all tasks also get this many turns.
const TURNS: u32 = 32;

/// A stopped clock.
pub struct Clock {
    /// Tokio moves a stopped clock by itself when it has nothing to do, and waiting for a socket looks like that. It
    /// does not while there is blocking work. This is such work, until it is dropped.
    _work: mpsc::Sender<()>,
}

impl Clock {
    /// Stops the clock of this test. Works only on a runtime with one thread.
    pub fn stop() -> Self {
        let (work, ended) = mpsc::channel();
        tokio::task::spawn_blocking(move || ended.recv());
        tokio::time::pause();
        Self { _work: work }
    }

    /// Moves the clock until the future is ready. Returns the time that passed.
    pub async fn pass<F: Future>(&self, future: F) -> (F::Output, Duration) {
        let began = Instant::now();
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                ready = &mut future => return (ready, began.elapsed()),
                () = settled() => {}
            }
            tokio::time::advance(STEP).await;
            assert!(began.elapsed() < Duration::from_secs(3600), "it waits for ever");
        }
    }
}

async fn settled() {
    tokio::task::spawn_blocking(|| std::thread::sleep(SETTLE)).await.unwrap();
    for _ in 0..TURNS {
        tokio::task::yield_now().await;
    }
}

/// For a call that waits until its timeout: runs the clock fast meanwhile. Other calls can then have a long timeout.
pub async fn hurried<F: Future>(future: F) -> F::Output {
    let (ready, _) = Clock::stop().pass(future).await;
    tokio::time::resume();
    ready
}
