//! The retry policy: which failed calls are repeated, and after which pauses.
//!
//! The pauses grow exponentially, with jitter. The timeout counts from the last progress, so a slow server is not
//! taken for a dead one.

use dynamo_dynamodb_server::Operation;
use serde_json::Value;

use crate::{Error, Result, stream::PAGE_PAUSE_MS};

/// After this time, a write without a response has usually arrived or is lost for good.
pub const LOST_WRITE_MS: u64 = 5000;
const PAUSE_MIN_MS: u64 = 20;
const PAUSE_MAX_MS: u64 = 2000;
/// A shorter wait is not worth a note.
const SILENT_MS: u64 = 1000;

/// What a retry needs from its caller: time, chance, and the limit of the wait.
pub trait RetryContext {
    /// A monotonic clock.
    fn now_ms(&self) -> u64;
    /// Waits.
    fn sleep(&self, ms: u64) -> impl Future<Output = ()>;
    /// A random number.
    fn random(&self) -> u64;
    /// How long a call is repeated without progress.
    fn timeout_ms(&self) -> u64;
    /// When another call of the same job last succeeded. Under a low limit, a single call may be refused for long.
    fn last_progress_ms(&self) -> u64 {
        0
    }
    /// Gets the cause of each pause, once the wait is long enough for a user to wonder.
    fn on_wait(&self, why: &str);
}

/// What the caller knows about its call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryMode {
    /// A user waits for this one call, and it must not take effect twice. It fails at once if no node answers.
    Interactive {
        /// Whether the call changes nothing.
        only_reads: bool,
    },
    /// The call is harmless if it is made twice. It waits through throttling and outages.
    Idempotent {
        /// Whether expired credentials may be replaced while the process runs.
        can_renew: bool,
        /// Whether the caller may write the same keys next. An attempt without a response could overwrite that write,
        /// so it gets [`LOST_WRITE_MS`] to arrive.
        awaits_lost_write: bool,
    },
}

impl RetryMode {
    fn repeats(self, error: &Error) -> bool {
        match self {
            Self::Interactive { only_reads } => error.is_throttled() || only_reads && error.is_server_error(),
            Self::Idempotent { can_renew, .. } => error.is_transient() || can_renew && error.is_expired(),
        }
    }

    fn least_pause_ms(self, operation: Operation, error: &Error) -> u64 {
        match self {
            Self::Idempotent { awaits_lost_write: true, .. } if error.is_unsure() => LOST_WRITE_MS,
            // AWS throttles a shard that is read more often.
            _ if operation == Operation::GetRecords => PAGE_PAUSE_MS,
            _ => 0,
        }
    }
}

/// Makes attempts of a call until one succeeds, a repetition is unsafe or useless, or the timeout is over.
pub async fn repeat<F: Future<Output = Result<Value>>>(
    context: &impl RetryContext,
    mode: RetryMode,
    operation: Operation,
    attempt: impl Fn() -> F,
) -> Result<Value> {
    let mut backoff = Backoff::new(context);
    loop {
        let error = match attempt().await {
            Err(error) if mode.repeats(&error) => error,
            result => return result,
        };
        let least_ms = mode.least_pause_ms(operation, &error);
        backoff.pause(error, least_ms).await?;
    }
}

/// The growing pauses of one wait for a server.
pub struct Backoff<'a, C> {
    context: &'a C,
    /// When the wait began, or last made progress.
    since_ms: u64,
    pause_ms: u64,
}

impl<'a, C: RetryContext> Backoff<'a, C> {
    /// The wait begins now.
    pub fn new(context: &'a C) -> Self {
        Self { context, since_ms: context.now_ms(), pause_ms: PAUSE_MIN_MS }
    }

    /// Lets the timeout begin again.
    pub fn on_progress(&mut self) {
        self.since_ms = self.context.now_ms();
    }

    /// Pauses because of an error. Returns that error when the timeout is over.
    pub async fn pause(&mut self, error: Error, least_ms: u64) -> Result<()> {
        let context = self.context;
        let now_ms = context.now_ms();
        let progress_ms = self.since_ms.max(context.last_progress_ms());
        if now_ms.saturating_sub(progress_ms) > context.timeout_ms() {
            return Err(error);
        }
        if now_ms - self.since_ms >= SILENT_MS {
            context.on_wait(&error.to_string());
        }

        let jittered_ms = self.pause_ms / 2 + context.random() % self.pause_ms;
        context.sleep(least_ms.max(jittered_ms)).await;
        self.pause_ms = PAUSE_MAX_MS.min(2 * self.pause_ms);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::FutureExt;

    use super::*;

    const TIMEOUT_MS: u64 = 10_000;
    const WRITE: RetryMode = RetryMode::Interactive { only_reads: false };
    const READ: RetryMode = RetryMode::Interactive { only_reads: true };
    const IDEMPOTENT: RetryMode = RetryMode::Idempotent { can_renew: false, awaits_lost_write: true };

    #[derive(Default)]
    struct VirtualTime {
        now_ms: Cell<u64>,
        last_progress_ms: u64,
    }

    impl RetryContext for VirtualTime {
        fn now_ms(&self) -> u64 {
            self.now_ms.get()
        }

        async fn sleep(&self, ms: u64) {
            self.now_ms.update(|now_ms| now_ms + ms);
        }

        fn random(&self) -> u64 {
            0
        }

        fn timeout_ms(&self) -> u64 {
            TIMEOUT_MS
        }

        fn last_progress_ms(&self) -> u64 {
            self.last_progress_ms
        }

        fn on_wait(&self, _: &str) {}
    }

    fn api_error(name: &str) -> Error {
        Error::Api { name: name.to_owned(), message: String::new() }
    }

    /// The number of attempts of a call that always fails.
    fn attempts(time: &VirtualTime, mode: RetryMode, error: &Error) -> u64 {
        let count = Cell::new(0);
        let attempt = || {
            count.update(|count| count + 1);
            std::future::ready(Err(error.clone()))
        };
        assert_eq!(repeat(time, mode, Operation::PutItem, attempt).now_or_never(), Some(Err(error.clone())));
        count.get()
    }

    #[test]
    fn a_write_that_may_have_happened_is_repeated_only_if_it_is_idempotent() {
        for (error, expected) in [
            (api_error("ThrottlingException"), [true, true, true]),
            (api_error("InternalServerError"), [false, true, true]),
            (Error::Unavailable(String::new()), [false, false, true]),
            (api_error("ValidationException"), [false, false, false]),
            (api_error("ExpiredTokenException"), [false, false, false]),
        ] {
            let repeated = [WRITE, READ, IDEMPOTENT].map(|mode| attempts(&VirtualTime::default(), mode, &error) > 1);
            assert_eq!(repeated, expected, "{error:?}");
        }
    }

    #[test]
    fn a_lost_write_gets_time_to_arrive_and_the_timeout_counts_from_the_last_progress() {
        let lost = Error::Unavailable(String::new());
        assert_eq!(attempts(&VirtualTime::default(), IDEMPOTENT, &lost), TIMEOUT_MS / LOST_WRITE_MS + 2);
        let busy = VirtualTime { last_progress_ms: TIMEOUT_MS, ..VirtualTime::default() };
        assert_eq!(attempts(&busy, IDEMPOTENT, &lost), 2 * TIMEOUT_MS / LOST_WRITE_MS + 2);
    }
}
