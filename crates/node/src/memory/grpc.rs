//! Counts the messages of gRPC calls, and their encoded responses. The server holds both outside of any request.
//!
//! A message that finds no memory is refused at once. If it waited, its unread bytes would fill the connection's
//! window, and hold up the calls that it waits for.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::{
    body::{Body, BodyDataStream},
    extract::{Request, State},
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use bytes::Bytes;
use dynamo_bucket_requests::{Refused, memory::UNCOUNTED_BYTES};
use futures_util::{FutureExt, StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Frame;
use tokio::time::timeout;
use tonic::{Status, service::Routes};

use super::NodeMemory;
use crate::{
    net::{
        budget::{Pool, Reservation},
        expiring::{CHUNK_BYTES, ClientTimeout, body_of_frames, chunks_of},
    },
    requests::reply::status,
};

/// A flag, and the message's length.
const PREFIX_BYTES: usize = 5;
/// Its reader may pause for as long as it likes. The service limits the number of listings, and the size of a page.
const LISTING: &str = "/dynamo.v1.Records/ListKeys";

/// Counts the calls of clients. A large message or response that stands still for `timeout` ends its call.
pub fn for_clients(routes: Routes, memory: Arc<NodeMemory>, timeout: Duration) -> Routes {
    routes.into_axum_router().layer(from_fn_with_state((memory, timeout), client_call)).into()
}

/// Counts the responses to peers.
pub fn for_peers(routes: Routes, memory: Arc<NodeMemory>, timeout: Duration) -> Routes {
    routes.into_axum_router().layer(from_fn_with_state((memory, timeout), peer_call)).into()
}

type Shared = State<(Arc<NodeMemory>, Duration)>;

async fn client_call(State((memory, timeout)): Shared, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let is_unary = path.starts_with("/dynamo.") && path != LISTING;
    // This function keeps the message's memory until the service has answered, which is after the body is dropped.
    let reserved = Arc::new(OnceLock::new());
    let request = request.map(|body| counted_message(body, memory.clone(), reserved.clone(), timeout));
    let response = next.run(request).await;
    if is_unary { response.map(|body| counted_response(body, &memory.records, timeout)) } else { response }
}

async fn peer_call(State((memory, timeout)): Shared, request: Request, next: Next) -> Response {
    next.run(request).await.map(|body| counted_response(body, &memory.replies, timeout))
}

/// The first message of a call, while it arrives.
struct ArrivingMessage {
    chunks: BodyDataStream,
    memory: Arc<NodeMemory>,
    reserved: Arc<OnceLock<Reservation>>,
    timeout: Duration,
    prefix: [u8; PREFIX_BYTES],
    /// The bytes of the body so far.
    arrived: usize,
}

fn counted_message(
    body: Body,
    memory: Arc<NodeMemory>,
    reserved: Arc<OnceLock<Reservation>>,
    timeout: Duration,
) -> Body {
    let chunks = body.into_data_stream();
    let prefix = [0; PREFIX_BYTES];
    Body::from_stream(stream::try_unfold(
        ArrivingMessage { chunks, memory, reserved, timeout, prefix, arrived: 0 },
        ArrivingMessage::next,
    ))
}

impl ArrivingMessage {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, Status> {
        // Only a message that holds memory has to keep arriving.
        let chunk = match self.reserved.get() {
            Some(_) => timeout(self.timeout, self.chunks.next()).await.map_err(|_| stalled())?,
            None => self.chunks.next().await,
        };
        let Some(chunk) = chunk else { return Ok(None) };
        let chunk = chunk.map_err(|error| Status::from_error(error.into()))?;

        if let Some(length) = self.read_prefix(&chunk)
            && length > UNCOUNTED_BYTES
        {
            let reservation = self.memory.try_reserve(&self.memory.calls, length);
            let reservation = reservation.ok_or_else(|| status(Refused::no_memory()))?;
            self.reserved.get_or_init(|| reservation);
        }
        Ok(Some((chunk, self)))
    }

    /// Returns the message's length with the chunk that completes the prefix. That may arrive in several chunks.
    fn read_prefix(&mut self, chunk: &[u8]) -> Option<usize> {
        let arrived_before = self.arrived;
        self.arrived += chunk.len();
        for (missing, byte) in self.prefix.iter_mut().skip(arrived_before).zip(chunk) {
            *missing = *byte;
        }
        if arrived_before >= PREFIX_BYTES || self.arrived < PREFIX_BYTES {
            return None;
        }
        let [_flag, length @ ..] = self.prefix;
        Some(u32::from_be_bytes(length) as usize)
    }
}

fn stalled() -> Status {
    Status::unavailable(
        "the message did not arrive in time (timeouts.http_transfer_ms): nothing was read or written; send it again",
    )
}

/// The response to a unary call is ready, and its first frame is the whole message. Encoding it drops the message, and
/// so returns the memory that its request had reserved. The encoded copy takes that place.
fn counted_response(mut body: Body, pool: &Pool, timeout: Duration) -> Body {
    let Some(Some(first)) = body.frame().now_or_never() else { return body };
    let rest = BodyStream::new(body);
    match first.as_ref().ok().and_then(Frame::data_ref).filter(|message| message.len() > CHUNK_BYTES) {
        Some(message) => {
            let chunks = stream::iter(chunks_of(message.clone()).map(|chunk| Ok(Frame::data(chunk))));
            body_of_frames(chunks.chain(rest), pool.owe(message.len()), ClientTimeout::PerChunk(timeout))
        }
        None => Body::new(StreamBody::new(stream::iter([first]).chain(rest))),
    }
}

#[cfg(test)]
mod tests {

    use tonic::Code;

    use super::*;
    use crate::memory::tests::of_16_mib;

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn a_message_is_counted_from_its_prefix_on_and_refused_if_it_finds_no_memory_or_stalls() {
        let memory = Arc::new(of_16_mib());
        let stalling = || {
            let chunks = [&[0, 0][..], &[32, 0], &[0, 9]].map(|chunk| Ok::<_, !>(Bytes::copy_from_slice(chunk)));
            let body = Body::from_stream(stream::iter(chunks).chain(stream::pending()));
            counted_message(body, memory.clone(), Arc::default(), TIMEOUT)
        };
        let code = async |body: Body| Status::from_error(body.collect().await.unwrap_err().into()).code();
        let mut first = stalling();
        for _ in 0..3 {
            first.frame().await.unwrap().unwrap();
        }
        assert_eq!(memory.reserved_bytes(), 2 << 20);
        assert_eq!([code(stalling()).await, code(first).await], [Code::ResourceExhausted, Code::Unavailable]);
        assert_eq!(memory.reserved_bytes(), 0);
    }

    #[tokio::test]
    async fn an_answer_counts_until_it_is_read() {
        let memory = of_16_mib();
        let message = Bytes::from_iter((0..251).cycle().take(1 << 20));
        let response = counted_response(message.clone().into(), &memory.records, TIMEOUT);
        assert_eq!(memory.reserved_bytes(), 1 << 20);
        assert!(response.collect().await.unwrap().to_bytes() == message);
        assert_eq!(memory.reserved_bytes(), 0);
    }
}
