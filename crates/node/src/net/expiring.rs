//! The body of a large response, which is dropped if its client does not read it in time. A client of HTTP/2 can stall
//! one response for ever, and the response would keep its memory.

use std::{
    io,
    sync::{Arc, Weak},
    task::Poll,
    time::Duration,
};

use axum::body::Body;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::sleep};

/// The server keeps a chunk until it is sent, and no budget counts that.
pub const CHUNK_BYTES: usize = 16 << 10;

/// How long a client may take.
#[derive(Clone, Copy)]
pub enum ClientTimeout {
    /// For the whole response.
    Total(Duration),
    /// For each chunk, or up to twice as long.
    PerChunk(Duration),
}

/// Copies of the response's chunks. A slice would keep the whole response in memory.
pub fn chunks_of(response: Bytes) -> impl Iterator<Item = Bytes> + Send {
    let starts = (0..response.len()).step_by(CHUNK_BYTES);
    starts.map(move |start| Bytes::copy_from_slice(&response[start..response.len().min(start + CHUNK_BYTES)]))
}

/// A body of these chunks. `memory` is dropped with them.
pub fn body(
    chunks: impl Iterator<Item = Bytes> + Send + 'static,
    memory: impl Send + 'static,
    timeout: ClientTimeout,
) -> Body {
    body_of_frames(stream::iter(chunks.map(|chunk| Ok(Frame::data(chunk)))), memory, timeout)
}

/// As [`body`], for frames, which may include trailers.
pub fn body_of_frames(
    frames: impl Stream<Item = Result<Frame<Bytes>, axum::Error>> + Send + 'static,
    memory: impl Send + 'static,
    timeout: ClientTimeout,
) -> Body {
    let unread = Arc::new(Mutex::new(Some(Unread { frames: frames.boxed(), was_read: false, _memory: memory })));
    // A body that is not polled can't drop anything, so a task does that. The `JoinSet` aborts it with the body.
    let mut timer = JoinSet::new();
    timer.spawn(expire(Arc::downgrade(&unread), timeout));

    Body::new(StreamBody::new(stream::poll_fn(move |cx| {
        let _ends_with_the_body = &timer;
        let mut unread = unread.lock();
        let Some(unread) = unread.as_mut() else {
            return Poll::Ready(Some(Err(axum::Error::new(io::Error::from(io::ErrorKind::TimedOut)))));
        };
        unread.was_read = true;
        unread.frames.poll_next_unpin(cx)
    })))
}

/// What the client has not read yet, and its memory.
struct Unread<S, M> {
    frames: S,
    /// Whether the client has read since the timer last checked.
    was_read: bool,
    _memory: M,
}

/// Drops the rest of a body when its time is over.
async fn expire<S, M>(unread: Weak<Mutex<Option<Unread<S, M>>>>, timeout: ClientTimeout) {
    let (ClientTimeout::Total(time) | ClientTimeout::PerChunk(time)) = timeout;
    loop {
        sleep(time).await;
        let Some(unread) = unread.upgrade() else { return };
        let mut unread = unread.lock();
        let was_read = unread.as_mut().is_some_and(|unread| std::mem::take(&mut unread.was_read));
        if !was_read || matches!(timeout, ClientTimeout::Total(_)) {
            *unread = None;
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_keeps_an_answer_only_as_long_as_the_timeout_says() {
        for (timeout, chunks_read) in [(ClientTimeout::Total(3 * SECOND), 2), (ClientTimeout::PerChunk(3 * SECOND), 10)]
        {
            let memory = Arc::new(());
            let mut body = body(chunks_of(vec![0; 20 * CHUNK_BYTES].into()), memory.clone(), timeout);
            let mut read = 0;
            while read < 10 && body.frame().await.unwrap().is_ok() {
                read += 1;
                sleep(2 * SECOND).await;
            }
            assert_eq!(read, chunks_read);
            sleep(7 * SECOND).await;
            assert_eq!(Arc::strong_count(&memory), 1);
            assert!(body.frame().await.unwrap().is_err());
        }
    }
}
