//! Reads the body of an HTTP request, within the limits of size, memory and time.

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::time::{Instant, timeout_at};

use super::budget::{Overrun, Pool, Reservation};

/// A body up to this size counts as a buffer of its connection, so large uploads never keep small calls out.
pub const SMALL_BYTES: usize = 8 << 10;

/// A body that is still arriving.
pub struct Body<B = Incoming> {
    pub incoming: B,
    pub bytes_max: usize,
    pub deadline: Instant,
}

impl<B: hyper::body::Body<Data = Bytes> + Unpin> Body<B> {
    /// Refuses a body by its `Content-Length`.
    pub fn check_length(&self) -> Result<(), Overrun> {
        if self.incoming.size_hint().lower() > self.bytes_max as u64 { Err(Overrun::Size) } else { Ok(()) }
    }

    /// Reads the whole body. It takes memory as the bytes arrive, and not by the length that the client has announced.
    pub async fn read(&mut self, pool: &Pool) -> Result<(Bytes, Reservation), Overrun> {
        let length_max = self.incoming.size_hint().upper().unwrap_or(u64::MAX).min(self.bytes_max as u64) as usize;
        let mut bytes = Vec::new();
        let mut reservation = Reservation::default();
        while let Some(chunk) = self.next_chunk().await? {
            let length = bytes.len() + chunk.len();
            if length > length_max {
                return Err(Overrun::Size);
            }
            if length > bytes.capacity() {
                let capacity = (2 * length).min(length_max);
                if capacity > SMALL_BYTES {
                    pool.grow(&mut reservation, capacity)?;
                }
                bytes.reserve_exact(capacity - bytes.len());
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok((bytes.into(), reservation))
    }

    /// Reads the rest and keeps nothing. Most clients send their whole request before they read the response. If the
    /// connection were closed instead, they would never see the reason of a refusal.
    pub async fn discard(mut self) {
        while Instant::now() < self.deadline && matches!(self.next_chunk().await, Ok(Some(_))) {}
    }

    async fn next_chunk(&mut self) -> Result<Option<Bytes>, Overrun> {
        if self.incoming.is_end_stream() {
            return Ok(None);
        }
        match timeout_at(self.deadline, self.incoming.frame()).await {
            Ok(None) => Ok(None),
            Ok(Some(Ok(frame))) => Ok(Some(frame.into_data().unwrap_or_default())),
            Ok(Some(Err(_))) => Err(Overrun::Framing),
            Err(_) => Err(Overrun::Time),
        }
    }
}
