//! How the loops of this crate wait: for a signal, or for responses that may never come.

use std::{
    future::poll_fn,
    sync::atomic::{AtomicBool, Ordering},
    task::Poll,
};

use futures_util::{StreamExt, stream::BoxStream, task::AtomicWaker};

use crate::Backend;

/// Wakes one loop. It stays raised until the loop has noticed it.
#[derive(Default)]
pub(crate) struct Signal {
    is_raised: AtomicBool,
    waker: AtomicWaker,
}

impl Signal {
    pub fn raise(&self) {
        if !self.is_raised.swap(true, Ordering::AcqRel) {
            self.waker.wake();
        }
    }

    pub async fn wait(&self) {
        poll_fn(|context| {
            self.waker.register(context.waker());
            if self.is_raised.swap(false, Ordering::AcqRel) { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

/// Collects results until none has come for a whole period of `timeout_ms`. Also returns whether these are all.
pub(crate) async fn collect_until_silent<T>(
    backend: &dyn Backend,
    timeout_ms: u64,
    mut results: BoxStream<'_, T>,
) -> (Vec<T>, bool) {
    let mut collected = Vec::new();
    loop {
        let before = collected.len();
        let mut period = results.by_ref().take_until(backend.sleep(timeout_ms));
        while let Some(result) = period.next().await {
            collected.push(result);
        }
        // The sleep has a result only if it has ended before the stream.
        let has_ended = period.take_result().is_none();
        if has_ended || collected.len() == before {
            return (collected, has_ended);
        }
    }
}
