//! Serves one connection of HTTP/1.1, for the HTTP API of buckets and for the DynamoDB API.

use std::{error::Error, pin::pin, time::Duration};

use futures_util::TryFutureExt;
use hyper::{
    Request, Response,
    body::{Body, Incoming},
    server::conn::http1,
    service::{Service, service_fn},
};
use hyper_util::rt::{TokioIo, TokioTimer};
use tonic::transport::server::Connected;

use super::{connections::Connection, idle::until_sent, write_deadline::WriteDeadline};

type BoxError = Box<dyn Error + Send + Sync>;

/// The limits of a connection.
#[derive(Clone, Copy)]
pub struct Http1Limits {
    /// It ends after this time without the head of a request.
    pub idle: Duration,
    /// The time for a client to read a response.
    pub transfer: Duration,
    /// Its buffer for reading. A request's head has to fit into it.
    pub buffer_bytes: usize,
}

/// Serves the connection until it ends. Once `closing` is ready, it ends as soon as no request is under way.
pub async fn serve<S, B>(connection: Connection, limits: Http1Limits, service: S, closing: impl Future<Output = ()>)
where
    S: Service<Request<Incoming>, Response = Response<B>, Error: Into<BoxError>>,
    B: Body<Error: Into<BoxError>> + 'static,
{
    let tls_peer = connection.connect_info();
    let service = service_fn(move |request| {
        let call = tls_peer.begin_call();
        service.call(request).map_ok(|response| response.map(|body| until_sent(body, call)))
    });

    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(limits.idle).max_buf_size(limits.buffer_bytes).half_close(true);
    // Otherwise hyper may copy a response into its own buffer, which no budget counts.
    http.writev(true);
    let mut served =
        pin!(http.serve_connection(TokioIo::new(WriteDeadline::new(connection, limits.transfer)), service));
    let ended = tokio::select! {
        biased;
        ended = &mut served => ended,
        () = closing => {
            served.as_mut().graceful_shutdown();
            served.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(target: "dynamo_node::connections", %error, "a connection of HTTP/1.1 has ended");
    }
}
