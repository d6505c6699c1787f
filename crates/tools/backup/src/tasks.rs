//! Runs a bounded number of steps at once, and keeps computation off the runtime's threads.

use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};

use crate::error::Result;

/// Steps at once that each hold a part or a page in memory.
pub(crate) const LARGE: usize = 4;
/// Steps at once that mostly wait for a round trip.
pub(crate) const SMALL: usize = 16;

/// Runs up to `width` steps at once. The results are in any order. The first error cancels the other steps.
pub(crate) fn concurrently<'a, T: Send + 'a>(
    width: usize,
    steps: impl Iterator<Item = impl Future<Output = Result<T>> + Send + 'a> + Send + 'a,
) -> BoxFuture<'a, Result<Vec<T>>> {
    Box::pin(stream::iter(steps).buffer_unordered(width).try_collect())
}

/// Runs a computation on a thread for blocking work. A panic goes on in the caller.
pub(crate) async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await.map_err(|error| error.try_into_panic()) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and drops the caller next.
        Err(Err(_)) => std::future::pending().await,
    }
}
