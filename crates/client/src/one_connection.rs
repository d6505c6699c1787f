//! Limits a gRPC channel to one connection.
//!
//! When a connection is lost, tonic opens another one by itself. Addresses are reused, so that one may lead to a node
//! of another cluster, without a check. Here the call fails instead, before any part of it is sent. The client then
//! opens another channel, and first asks the node for its cluster.

use std::{
    fmt,
    future::Future,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
};

use dynamo_tls::Caller;
use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tonic::Status;
use tower_service::Service;

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Connects to an address once. Later attempts of tonic fail.
pub(crate) struct OneTimeConnector {
    host: String,
    port: u16,
    caller: Option<Arc<Caller>>,
    connection: Connection,
}

/// The state of the one connection: how often tonic has asked for it.
#[derive(Clone, Default)]
pub(crate) struct Connection(Arc<AtomicUsize>);

impl Connection {
    /// Whether tonic has asked for a second connection.
    pub(crate) fn has_ended(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 1
    }
}

impl OneTimeConnector {
    /// Without a caller, the connection is in plaintext.
    pub(crate) fn new(host: &str, port: u16, caller: Option<Arc<Caller>>) -> Self {
        Self { host: host.to_owned(), port, caller, connection: Connection::default() }
    }

    /// A handle that shows later whether the connection has ended.
    pub(crate) fn connection(&self) -> Connection {
        self.connection.clone()
    }
}

impl Service<Uri> for OneTimeConnector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let is_first = self.connection.0.fetch_add(1, Ordering::Relaxed) == 0;
        let host = self.host.clone();
        let port = self.port;
        let caller = self.caller.clone();
        Box::pin(async move {
            if !is_first {
                return Err(io::Error::other(Ended));
            }
            let stream: Box<dyn Stream> = match caller {
                None => {
                    let stream = TcpStream::connect((host, port)).await?;
                    stream.set_nodelay(true)?;
                    Box::new(stream)
                }
                Some(caller) => Box::new(caller.connector().connect(&host, port).await?),
            };
            Ok(TokioIo::new(stream))
        })
    }
}

/// The connection had ended before the call.
#[derive(Debug)]
struct Ended;

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the connection had ended")
    }
}

impl std::error::Error for Ended {}

/// Whether no part of a call was sent, because its connection had ended before.
pub(crate) fn was_not_sent(status: &Status) -> bool {
    let mut next: Option<&(dyn std::error::Error + 'static)> = Some(status);
    while let Some(error) = next {
        let inner = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        if error.is::<Ended>() || inner.is_some_and(|inner| inner.is::<Ended>()) {
            return true;
        }
        next = error.source();
    }
    false
}
