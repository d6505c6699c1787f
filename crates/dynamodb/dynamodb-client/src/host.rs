//! What the client needs from its process, and the ways to wait that follow from it.

use bytes::Bytes;
use dynamo_dynamodb_server::Operation;
pub use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, future::select};
use serde_json::Value;

use crate::{Result, Rule};

/// The pause between two checks of a condition in memory.
pub const POLL_MS: u64 = 50;

/// The clocks, chance, and the user.
pub trait Host {
    /// A monotonic clock.
    fn now_ms(&self) -> u64;
    /// The time since 1970. It may differ from the servers' time, so no proof relies on it.
    fn wall_ms(&self) -> u64;
    /// Waits. With 0, it only lets other work run.
    fn sleep(&self, ms: u64) -> LocalBoxFuture<'_, ()>;
    /// A random number.
    fn random(&self) -> u64;
    /// Shows a line to the user.
    fn note(&self, line: &str);
    /// Says why the work waits. It is called often, so the host may leave lines out.
    fn waiting(&self, why: &str);
    /// The rule that is switched off. It counts only with the feature `known-bad`.
    fn broken_rule(&self) -> Option<Rule> {
        None
    }
}

/// The way to a server of the DynamoDB API and of its streams. It signs the requests.
pub trait Transport {
    /// Makes one attempt of a call. It ends with [`Error::Unavailable`](crate::Error) if no response comes in time.
    fn send<'a>(&'a self, operation: Operation, parameters: &'a Value) -> LocalBoxFuture<'a, Result<HttpResponse>>;
    /// Whether expired credentials may be replaced while the process runs.
    fn can_renew(&self) -> bool;
}

/// What an HTTP server has answered.
#[derive(Debug, Clone)]
pub struct HttpResponse {
    /// The HTTP status code, such as 200.
    pub status: u16,
    /// The whole body.
    pub body: Bytes,
}

impl dyn Host + '_ {
    /// Whether a rule is in force. Only the simulator switches one off.
    pub fn keeps(&self, rule: Rule) -> bool {
        !cfg!(feature = "known-bad") || self.broken_rule() != Some(rule)
    }

    /// Waits until something holds.
    pub async fn until(&self, holds: impl Fn() -> bool) {
        while !holds() {
            self.sleep(POLL_MS).await;
        }
    }

    /// Waits until a time of [`Host::now_ms`].
    pub async fn sleep_until(&self, time_ms: u64) {
        while let left_ms @ 1.. = time_ms.saturating_sub(self.now_ms()) {
            self.sleep(left_ms).await;
        }
    }

    /// The result of some work, unless it takes longer than this.
    pub fn within<'a, T: 'a>(&'a self, ms: u64, work: impl Future<Output = T> + 'a) -> LocalBoxFuture<'a, Option<T>> {
        unless(self.sleep(ms), work)
    }
}

/// The result of the future that ends first. Unlike `select!`, it polls them in a fixed order.
///
/// It puts both on the heap. As an `async fn`, each nested call would double their size, until no stack holds them.
pub fn race<'a, T: 'a>(
    first: impl Future<Output = T> + 'a,
    second: impl Future<Output = T> + 'a,
) -> LocalBoxFuture<'a, T> {
    race_boxed(Box::pin(first), Box::pin(second))
}

fn race_boxed<'a, T: 'a>(first: LocalBoxFuture<'a, T>, second: LocalBoxFuture<'a, T>) -> LocalBoxFuture<'a, T> {
    Box::pin(async { select(first, second).await.factor_first().0 })
}

/// The result of some work, unless an event comes first.
pub fn unless<'a, T: 'a>(event: impl Future + 'a, work: impl Future<Output = T> + 'a) -> LocalBoxFuture<'a, Option<T>> {
    race(event.map(|_| None), work.map(Some))
}
