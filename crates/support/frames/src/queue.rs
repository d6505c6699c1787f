//! A bounded queue as a stream of messages for an [`Exchange`](crate::Exchange). It takes many messages at once,
//! because each access to a queue that other threads fill costs more than a message.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use futures_util::Stream;
use tokio::sync::mpsc;

/// Messages taken from the queue at once. They no longer count towards its bound.
const BATCH_MAX: usize = 64;

/// The messages of a queue, in order. The stream ends when all senders are dropped.
pub struct Queue<T> {
    queue: mpsc::Receiver<T>,
    /// Messages already taken from the queue, in reverse order.
    batch: Vec<T>,
}

impl<T> Queue<T> {
    /// The stream of the messages in `queue`.
    pub fn new(queue: mpsc::Receiver<T>) -> Self {
        Self { queue, batch: Vec::new() }
    }
}

impl<T: Unpin> Stream for Queue<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<T>> {
        let this = &mut *self;
        if this.batch.is_empty() {
            if this.queue.poll_recv_many(cx, &mut this.batch, BATCH_MAX).is_pending() {
                return Poll::Pending;
            }
            this.batch.reverse();
        }
        Poll::Ready(this.batch.pop())
    }
}
