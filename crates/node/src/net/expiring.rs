//! The body of a large answer, which is dropped if its client does not read it in time. A client of HTTP/2 can stall
//! one response for ever, and the response would keep its memory.

use std::{io, sync::Arc, task::Poll, time::Duration};

use axum::body::Body;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::sleep};

/// The server keeps a piece until it is sent, and no budget counts that.
pub const PIECE_BYTES: usize = 16 << 10;

/// How long a client may take.
#[derive(Clone, Copy)]
pub enum ClientTimeout {
    /// For the whole response.
    InAll(Duration),
    /// For each piece, or up to twice as long.
    ForEach(Duration),
}

/// Copies of the response's pieces. A slice would keep the whole response in memory.
pub fn pieces_of(response: Bytes) -> impl Iterator<Item = Bytes> + Send {
    let starts = (0..response.len()).step_by(PIECE_BYTES);
    starts.map(move |start| Bytes::copy_from_slice(&response[start..response.len().min(start + PIECE_BYTES)]))
}

/// A body of these pieces. `memory` is dropped with them.
pub fn body(
    pieces: impl Iterator<Item = Bytes> + Send + 'static,
    memory: impl Send + 'static,
    timeout: ClientTimeout,
) -> Body {
    body_of_frames(stream::iter(pieces.map(|piece| Ok(Frame::data(piece)))), memory, timeout)
}

/// The same with trailers.
pub fn body_of_frames(
    frames: impl Stream<Item = Result<Frame<Bytes>, axum::Error>> + Send + 'static,
    memory: impl Send + 'static,
    timeout: ClientTimeout,
) -> Body {
    struct Unread<S, M> {
        frames: S,
        was_read: bool,
        _memory: M,
    }
    let unread = Arc::new(Mutex::new(Some(Unread { frames: frames.boxed(), was_read: false, _memory: memory })));
    let watched = Arc::downgrade(&unread);
    let mut timer = JoinSet::new();
    timer.spawn(async move {
        let (ClientTimeout::InAll(time) | ClientTimeout::ForEach(time)) = timeout;
        loop {
            sleep(time).await;
            let Some(watched) = watched.upgrade() else { return };
            let was_read = watched.lock().as_mut().is_some_and(|unread| std::mem::take(&mut unread.was_read));
            if !was_read || matches!(timeout, ClientTimeout::InAll(_)) {
                return *watched.lock() = None;
            }
        }
    });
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

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_keeps_an_answer_only_as_long_as_the_timeout_says() {
        for (timeout, pieces_read) in [(ClientTimeout::InAll(3 * SECOND), 2), (ClientTimeout::ForEach(3 * SECOND), 10)]
        {
            let memory = Arc::new(());
            let mut body = body(pieces_of(vec![0; 20 * PIECE_BYTES].into()), memory.clone(), timeout);
            let mut read = 0;
            while read < 10 && body.frame().await.unwrap().is_ok() {
                read += 1;
                sleep(2 * SECOND).await;
            }
            assert_eq!(read, pieces_read);
            sleep(7 * SECOND).await;
            assert_eq!(Arc::strong_count(&memory), 1);
            assert!(body.frame().await.unwrap().is_err());
        }
    }
}
