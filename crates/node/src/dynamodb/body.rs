//! Reads the body of a request, within the limits of size, memory and time.

use bytes::Bytes;
use dynamo_dynamodb::ApiError;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};
use tokio::time::{Instant, timeout_at};

use super::budget::{Pool, Reservation};

/// DynamoDB's limit for a request.
pub(super) const BYTES_MAX: usize = 16 << 20;
/// A body up to this size counts as a buffer of its connection, so large uploads never keep small calls out.
const SMALL_BYTES: usize = 8 << 10;

/// A body that is still arriving.
pub(super) struct Body {
    pub incoming: Incoming,
    pub deadline: Instant,
}

impl Body {
    /// Refuses a body by its `Content-Length`.
    pub fn check_length(&self) -> Result<(), ApiError> {
        if self.incoming.size_hint().lower() > BYTES_MAX as u64 { Err(ApiError::too_large()) } else { Ok(()) }
    }

    pub async fn read(&mut self, pool: &Pool) -> Result<(Bytes, Reservation), ApiError> {
        let most = self.incoming.size_hint().upper().unwrap_or(u64::MAX).min(BYTES_MAX as u64) as usize;
        let (mut bytes, mut reservation) = (Vec::new(), Reservation::default());
        while let Some(chunk) = self.next_chunk().await? {
            let length = bytes.len() + chunk.len();
            if length > most {
                return Err(ApiError::too_large());
            }
            if length > bytes.capacity() {
                let capacity = (2 * length).min(most);
                if capacity > SMALL_BYTES {
                    pool.grow(&mut reservation, capacity)?;
                }
                bytes.reserve_exact(capacity - bytes.len());
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok((bytes.into(), reservation))
    }

    /// Reads the rest and keeps nothing. Most clients send their whole request before they read the answer. If the
    /// connection were closed instead, they would never see the reason of a refusal.
    pub async fn discard(mut self) {
        while Instant::now() < self.deadline && matches!(self.next_chunk().await, Ok(Some(_))) {}
    }

    async fn next_chunk(&mut self) -> Result<Option<Bytes>, ApiError> {
        if self.incoming.is_end_stream() {
            return Ok(None);
        }
        match timeout_at(self.deadline, self.incoming.frame()).await {
            Ok(None) => Ok(None),
            Ok(Some(Ok(frame))) => Ok(Some(frame.into_data().unwrap_or_default())),
            Ok(Some(Err(_))) => Err(ApiError::validation(
                "the request's body is cut off or is not valid HTTP: nothing was read or written; send it again",
            )),
            Err(_) => Err(ApiError::unavailable(
                "the request's body did not arrive in time (dynamodb.transfer_ms): nothing was read or written; send \
                 it again",
            )),
        }
    }
}
