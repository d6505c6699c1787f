//! Gives the typed client, copies and triggers the clocks, the random numbers and the terminal of this process.

use std::{rc::Rc, sync::LazyLock, time::Duration};

use dynamo_dynamodb_client::host::{Host, LocalBoxFuture};
use dynamo_terminal::progress::Progress;
use jiff::Timestamp;
use tokio::time::Instant;

/// A monotonic clock, which starts at its first reading.
pub fn now_ms() -> u64 {
    static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
    BEGAN.elapsed().as_millis() as u64
}

/// The time by this machine's clock.
pub fn wall_ms() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or_default()
}

/// This process.
pub struct Process {
    /// Without it, each line gets the time, as in a log.
    progress: Option<Progress>,
}

impl Process {
    /// Notes go above the progress bar of a command.
    pub fn of_command(progress: &Progress) -> Rc<Self> {
        Rc::new(Self { progress: Some(progress.clone()) })
    }

    /// Notes go to standard error, each with its time.
    pub fn of_server() -> Rc<Self> {
        Rc::new(Self { progress: None })
    }
}

impl Host for Process {
    fn now_ms(&self) -> u64 {
        now_ms()
    }

    fn wall_ms(&self) -> u64 {
        wall_ms()
    }

    fn sleep(&self, ms: u64) -> LocalBoxFuture<'_, ()> {
        match ms {
            0 => Box::pin(tokio::task::yield_now()),
            _ => Box::pin(tokio::time::sleep(Duration::from_millis(ms))),
        }
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn note(&self, line: &str) {
        match &self.progress {
            Some(progress) => progress.note(line),
            None => dynamo_output::errln!("{:.0} {line}", Timestamp::now()),
        }
    }

    fn waiting(&self, why: &str) {
        match &self.progress {
            Some(progress) => progress.waiting(why),
            None => self.note(why),
        }
    }
}
