//! Makes a load of any request, for subjects that need more than gets and puts.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use anyhow::Result;
use dynamo_load_generator::{Completion, Random, RequestError, Requests};

use crate::drivers::request_error;

/// A load that counts its requests.
pub trait Counted: Requests {
    /// The requests that have succeeded so far, also those that ended after the measured time.
    fn done(&self) -> u64;
}

struct Repeated<F> {
    clients: usize,
    request: F,
    done: AtomicU64,
}

/// A load that calls `request` with a clone of `shared` and the client's number.
pub fn repeated<S, F, R>(clients: usize, shared: S, request: F) -> Arc<impl Counted>
where
    S: Clone + Send + Sync + 'static,
    F: Fn(S, usize) -> R + Send + Sync + 'static,
    R: Future<Output = Result<Completion>> + Send + 'static,
{
    Arc::new(Repeated { clients, request: move |client| request(shared.clone(), client), done: AtomicU64::new(0) })
}

impl<F: Fn(usize) -> R + Send + Sync + 'static, R: Future<Output = Result<Completion>> + Send> Requests
    for Repeated<F>
{
    fn clients(&self) -> usize {
        self.clients
    }

    async fn send(&self, client: usize, _: &mut Random) -> Result<Completion, RequestError> {
        let response = (self.request)(client).await.map_err(request_error)?;
        self.done.fetch_add(1, Ordering::Relaxed);
        Ok(response)
    }
}

impl<F> Counted for Repeated<F>
where
    Self: Requests,
{
    fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }
}
