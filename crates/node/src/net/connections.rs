//! Accepts the connections of a port, up to a limit, and detects those whose other end is gone. The first bytes of a
//! connection decide how it is served: frames and HTTP/1.1 are served from here, and all else by the gRPC server.

use std::{
    future::{Future, poll_fn},
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use bytes::{Buf, Bytes};
use dynamo_frames::{Opened, Pending, read_preface};
use futures_util::{Stream, StreamExt, future::BoxFuture, stream};
use http::HeaderMap;
use metrics::{Counter, counter, describe_counter};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tonic::{
    Status,
    transport::server::{Connected, TcpIncoming},
};

use super::{
    connection_limit::{ConnectionLimit, ConnectionPermit, is_log_due},
    idle::{Activity, CallUnderWay},
};
use crate::tls::{AcceptError, Acceptor, Socket, TlsPeer};

/// TCP checks an idle connection after this time. HTTP/2 has pings of its own, but only after the client has started
/// to speak HTTP/2.
const KEEPALIVE: Duration = Duration::from_secs(60);

/// The pause after the process has run out of file handles or memory. Without it, the listener would fail again at
/// once.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A client that speaks frames has this long to open its session and take the response.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// A service over frames on a port.
pub trait Framed: Send + Sync + 'static {
    /// The only path that it serves.
    const PATH: &'static str;
    /// What is known about a caller.
    type Caller: Send;

    /// Decides whether a caller may connect. Returns the headers of the response.
    ///
    /// # Errors
    /// The reason for the refusal.
    fn admit(&self, tls_peer: &TlsPeer, headers: &HeaderMap) -> Result<(Self::Caller, HeaderMap), Status>;

    /// Serves a caller until the connection ends.
    fn serve(
        &self,
        caller: Self::Caller,
        opened: Opened<Connection>,
    ) -> impl Future<Output = Result<(), Status>> + Send;
}

/// Serves a connection of HTTP/1.1 until it ends.
pub type Http1 = Box<dyn Fn(Connection) -> BoxFuture<'static, ()> + Send + Sync>;

/// The connections for a gRPC server. When this stream ends, the port's other connections end too.
pub type Incoming = Pin<Box<dyn Stream<Item = io::Result<Connection>> + Send>>;

/// The connections of one port, at most `limit` at a time. If there is no room for a further one, it is closed, so
/// that its client learns of the limit. In a full backlog it would wait for a timeout.
pub fn accepted(listener: TcpListener, port: &'static str, limit: usize) -> impl Stream<Item = Connection> + Send {
    let permits = ConnectionLimit::new(port, limit);
    let accepted = TcpIncoming::from(listener).with_nodelay(Some(true)).with_keepalive(Some(KEEPALIVE));
    accepted.filter_map(move |accepted| {
        let permits = permits.clone();
        async move {
            match accepted {
                Ok(stream) => Some(Connection::new(stream, permits.take().await?)),
                // A connection that was reset before it was accepted is no failure of the server.
                Err(error) if concerns_one_connection(&error) => None,
                Err(error) => {
                    tracing::warn!(
                        target: "dynamo_node::connections",
                        %error,
                        port,
                        "a connection can't be accepted; trying again"
                    );
                    tokio::time::sleep(RETRY_PAUSE).await;
                    None
                }
            }
        }
    })
}

/// The [`accepted`] connections whose first bytes show HTTP/2, after the TLS handshake if there is one.
pub fn incoming(
    listener: TcpListener,
    port: &'static str,
    limit: usize,
    tls: Option<Acceptor>,
    frames: impl Framed,
    http1: Option<Http1>,
) -> Incoming {
    let dispatcher = Arc::new(Dispatcher { handshakes: Handshakes::new(port, tls), frames, http1 });
    // Each connection starts in a task of its own, at most `limit` of them. So all cores take part, and a slow client
    // delays no other.
    let begin = (Box::pin(accepted(listener, port, limit)), JoinSet::new());
    Box::pin(stream::unfold(begin, move |(mut admitted, mut tasks)| {
        let dispatcher = dispatcher.clone();
        async move {
            loop {
                tokio::select! {
                    Some(connection) = admitted.next() => {
                        tasks.spawn(dispatcher.clone().dispatch(connection));
                    }
                    Some(dispatched) = tasks.join_next() => {
                        if let Ok(Some(connection)) = dispatched {
                            return Some((Ok(connection), (admitted, tasks)));
                        }
                    }
                    else => return None,
                }
            }
        }
    }))
}

/// Finds out which protocol each connection of a port speaks, and passes it to its server.
struct Dispatcher<F> {
    handshakes: Handshakes,
    frames: F,
    http1: Option<Http1>,
}

impl<F: Framed> Dispatcher<F> {
    /// Does the TLS handshake, and serves frames and HTTP/1.1. Returns the other connections.
    async fn dispatch(self: Arc<Self>, connection: Connection) -> Option<Connection> {
        let mut connection = self.handshakes.complete(connection).await?;
        let (is_framed, peeked) = read_preface(&mut connection).await.ok()?;
        if is_framed {
            let port = self.handshakes.port;
            if let Err(why) = self.serve_frames(connection).await {
                tracing::debug!(target: "dynamo_node::connections", port, "a connection in frames has ended: {why}");
            }
            return None;
        }

        connection.peeked = peeked;
        if let Some(serve_http1) = &self.http1
            && connection.is_http1().await.ok()?
        {
            serve_http1(connection).await;
            return None;
        }
        Some(connection)
    }

    async fn serve_frames(&self, connection: Connection) -> Result<(), Status> {
        let opened = tokio::time::timeout(OPEN_TIMEOUT, self.open(connection)).await;
        let (caller, opened) = opened.map_err(|_| Status::deadline_exceeded("it was not opened in time"))??;
        self.frames.serve(caller, opened).await
    }

    async fn open(&self, connection: Connection) -> Result<(F::Caller, Opened<Connection>), Status> {
        let tls_peer = connection.tls_peer.clone();
        let (call, pending) = Pending::read(connection).await?;
        let admitted = if call.path == F::PATH {
            self.frames.admit(&tls_peer, &call.headers)
        } else {
            Err(Status::unimplemented(format!("{:?} is not served over frames on this port", call.path)))
        };
        match admitted {
            Ok((caller, headers)) => Ok((caller, pending.accept(&headers).await?)),
            Err(why) => {
                pending.refuse(&why).await?;
                Err(why)
            }
        }
    }
}

/// Does the TLS handshakes of a port, and reports those that fail.
pub struct Handshakes {
    port: &'static str,
    tls: Option<Acceptor>,
    failed: Counter,
    last_logged: Mutex<Option<Instant>>,
}

impl Handshakes {
    /// Without `tls`, connections stay as they are.
    pub fn new(port: &'static str, tls: Option<Acceptor>) -> Self {
        describe_counter!(
            "dynamo_tls_handshakes_failed_total",
            "Connections that ended during the TLS handshake, by port"
        );
        let failed = counter!("dynamo_tls_handshakes_failed_total", "port" => port);
        Self { port, tls, failed, last_logged: Mutex::new(None) }
    }

    /// The connection after its handshake. `None` if that failed, or has stalled while the port needed room.
    pub async fn complete(&self, connection: Connection) -> Option<Connection> {
        let Some(tls) = &self.tls else { return Some(connection) };
        let from = connection.tls_peer.address.map(|address| address.to_string());
        let activity = connection.permit.activity.clone();
        let completed = tokio::select! {
            biased;
            completed = connection.into_tls(tls) => completed,
            () = poll_fn(|cx| poll_closed(activity.as_deref(), cx)) => return None,
        };
        match completed {
            Ok(connection) => Some(connection),
            Err(why) => {
                self.report_failure(from, why);
                None
            }
        }
    }

    fn report_failure(&self, from: Option<String>, why: AcceptError) {
        let port = self.port;
        self.failed.increment(1);
        match why {
            AcceptError::Refused(why) if is_log_due(&self.last_logged) => {
                tracing::warn!(
                    target: "dynamo_node::connections",
                    port,
                    from,
                    "a connection was refused (not each refusal is logged): {why}"
                );
            }
            AcceptError::Refused(why) => {
                tracing::debug!(target: "dynamo_node::connections", port, from, "a connection was refused: {why}")
            }
            AcceptError::Left(why) => {
                tracing::debug!(
                    target: "dynamo_node::connections",
                    port,
                    from,
                    "a connection ended during the TLS handshake: {why}"
                )
            }
        }
    }
}

fn concerns_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

fn poll_closed(activity: Option<&Activity>, cx: &Context<'_>) -> Poll<()> {
    activity.map_or(Poll::Pending, |activity| activity.poll_closed(cx))
}

/// An accepted connection. When it ends, another one can take its permit.
pub struct Connection {
    /// Bytes that were read to detect the protocol. The next reader gets them first.
    peeked: Bytes,
    stream: Socket,
    tls_peer: TlsPeer,
    /// Set while the client has not taken all that is written to it.
    unsent: Option<CallUnderWay>,
    /// Dropped last, after the socket is closed.
    permit: ConnectionPermit,
}

impl Connection {
    fn new(stream: TcpStream, permit: ConnectionPermit) -> Self {
        let tls_peer = TlsPeer { names: None, address: stream.peer_addr().ok(), activity: permit.activity.clone() };
        Self { peeked: Bytes::new(), stream: Socket::Plain(stream), tls_peer, unsent: None, permit }
    }

    /// Keeps the connection from being closed as idle while a write is blocked, until the next complete flush.
    fn note_write<T>(&mut self, written: Poll<T>) -> Poll<T> {
        if written.is_pending() && self.unsent.is_none() {
            self.unsent = self.tls_peer.begin_call();
        }
        written
    }

    /// Whether it begins like a method, but not like the `PRI` of HTTP/2.
    async fn is_http1(&mut self) -> io::Result<bool> {
        // POST, PUT and PRI have the same first byte, so the second one has to decide.
        if self.peeked == "P" {
            self.peeked.clear();
            self.peeked = vec![b'P', self.read_u8().await?].into();
        }
        Ok(self.peeked.first().is_some_and(u8::is_ascii_uppercase) && !self.peeked.starts_with(b"PR"))
    }

    /// Whether it has no TLS, and has reached a loopback address.
    pub fn is_plain_loopback(&self) -> bool {
        let Socket::Plain(stream) = &self.stream else { return false };
        stream.local_addr().is_ok_and(|address| address.ip().to_canonical().is_loopback())
    }

    /// The connection inside TLS.
    async fn into_tls(self, tls: &Acceptor) -> Result<Self, AcceptError> {
        let Socket::Plain(stream) = self.stream else { return Ok(self) };
        let (stream, tls_peer) = tls.accept(stream).await?;
        Ok(Self { stream, tls_peer: TlsPeer { activity: self.permit.activity.clone(), ..tls_peer }, ..self })
    }
}

impl Connected for Connection {
    type ConnectInfo = TlsPeer;

    fn connect_info(&self) -> TlsPeer {
        self.tls_peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.permit.may_read()?;
        if self.peeked.is_empty() {
            let read = Pin::new(&mut self.stream).poll_read(cx, buf);
            if read.is_pending() {
                // An idle connection ends as if its client had closed it. Each protocol then says goodbye in its way.
                return poll_closed(self.permit.activity.as_deref(), cx).map(Ok);
            }
            if let Some(activity) = &self.permit.activity {
                activity.note_bytes();
            }
            return read;
        }
        let length = self.peeked.len().min(buf.remaining());
        buf.put_slice(&self.peeked[..length]);
        self.peeked.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.note_write(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.note_write(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        if flushed.is_ready() {
            self.unsent = None;
        }
        self.note_write(flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
