//! Sends requests to a store, and measures their latencies. `dynamo bench` and `dynamo-bench` both use it.
//!
//! A load implements [`Requests`]. One of two loops sends it, and counts the results in a [`Tally`]:
//!
//! - [`closed`]: each client sends its next request when it has a response. This finds the highest throughput.
//! - [`open`]: requests are due at a constant rate. This finds the latency that users see at that rate.
//!
//! [`workload`] is the usual load, reads and writes of numbered keys, and [`bucket`] sends it to a bucket.
//! [`staleness`] measures how often a read misses a write.
//!
//! This crate prints nothing, starts no cluster, and neither creates nor deletes a bucket.

pub mod bucket;
pub mod closed;
pub mod open;
mod popularity;
mod random;
pub mod staleness;
mod tally;
mod window;
pub mod workload;

use std::fmt::Display;

pub use self::{
    popularity::Popularity,
    random::Random,
    tally::{Tally, latencies, quantile_ms},
    window::Window,
};

/// What a loop sends. To measure several loads side by side, await their loops at once.
pub trait Requests: Send + Sync + 'static {
    /// How many requests may be under way at once.
    fn clients(&self) -> usize;

    /// Sends the next request of a client. If it takes all its choices from `random`, a seed repeats the load.
    fn send(&self, client: usize, random: &mut Random)
    -> impl Future<Output = Result<Completion, RequestError>> + Send;

    /// Runs after each request of a client, and does not count towards that request's latency.
    fn after_request(&self, _client: usize) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// How a request has ended, if not with an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completion {
    /// A read was answered.
    Read,
    /// A read did not find the value that the load had written before.
    Missing,
    /// A write was acknowledged.
    Written,
}

/// Why a request has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestError {
    /// The kind of the error, such as `Timeout`. A tally counts each kind.
    pub code: String,
    /// The error in words.
    pub message: String,
}

impl RequestError {
    /// For a store whose errors have no codes.
    pub fn other(error: impl Display) -> Self {
        Self { code: "Other".to_owned(), message: format!("{error:#}") }
    }
}

impl From<dynamo_client::Error> for RequestError {
    fn from(error: dynamo_client::Error) -> Self {
        Self { code: format!("{:?}", error.code), message: error.to_string() }
    }
}
