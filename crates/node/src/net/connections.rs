//! Accepts the connections of a port, up to a limit, and detects those whose other end is gone. The first bytes of a
//! connection decide how it is served: frames and HTTP/1.1 are served from here, and all else by the gRPC server.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use bytes::{Buf, Bytes};
use dynamo_frames::{Opened, Pending, is_ours};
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

use super::connection_limit::{ConnectionLimit, ConnectionPermit, is_time};
use crate::tls::{Acceptor, NotIn, Socket, TlsPeer};

/// TCP checks an idle connection after this time. HTTP/2 has pings of its own, but only after the client has started
/// to speak HTTP/2.
const KEEPALIVE: Duration = Duration::from_secs(60);

/// The pause after the process has run out of file handles or memory. Without it, the listener would fail again at
/// once.
const RETRY: Duration = Duration::from_millis(200);

/// A client that speaks frames has this long to open its session and take the response.
const OPENING: Duration = Duration::from_secs(5);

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

/// The connections of one port, at most `limit` at a time. Each further one is accepted and closed at once, so that
/// its client learns of the limit now. In a full backlog it would wait for a timeout.
pub fn accepted(listener: TcpListener, port: &'static str, limit: usize) -> impl Stream<Item = Connection> + Send {
    let places = ConnectionLimit::new(port, limit);
    let accepted = TcpIncoming::from(listener).with_nodelay(Some(true)).with_keepalive(Some(KEEPALIVE));
    accepted.filter_map(move |accepted| {
        let admitted = accepted.map(|stream| admit(stream, &places));
        async move {
            match admitted {
                Ok(admitted) => admitted,
                // A connection that was reset before it was accepted is no failure of the server.
                Err(error) if is_of_the_connection(&error) => None,
                Err(error) => {
                    tracing::warn!(
                        target: "dynamo_node::connections",
                        %error,
                        port,
                        "a connection can't be accepted; trying again"
                    );
                    tokio::time::sleep(RETRY).await;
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
    let entrance = Arc::new(Entrance { handshakes: Handshakes::new(port, tls), frames, http1 });
    // Each connection starts in a task of its own, at most `limit` of them. So all cores take part, and a slow client
    // delays no other.
    let begin = (Box::pin(accepted(listener, port, limit)), JoinSet::new());
    Box::pin(stream::unfold(begin, move |(mut admitted, mut inside)| {
        let entrance = entrance.clone();
        async move {
            loop {
                tokio::select! {
                    Some(connection) = admitted.next() => drop(inside.spawn(entrance.clone().enter(connection))),
                    Some(entered) = inside.join_next() => {
                        if let Ok(Some(connection)) = entered {
                            return Some((Ok(connection), (admitted, inside)));
                        }
                    }
                    else => return None,
                }
            }
        }
    }))
}

/// Handles the start of each connection of a port.
struct Entrance<F> {
    handshakes: Handshakes,
    frames: F,
    http1: Option<Http1>,
}

impl<F: Framed> Entrance<F> {
    /// Does the TLS handshake, and serves frames and HTTP/1.1. Returns the other connections.
    async fn enter(self: Arc<Self>, connection: Connection) -> Option<Connection> {
        let mut connection = self.handshakes.shake(connection).await?;
        let (is_framed, ahead) = is_ours(&mut connection).await.ok()?;
        if !is_framed {
            connection.ahead = ahead;
            match &self.http1 {
                Some(serve) if connection.is_http1().await.ok()? => serve(connection).await,
                _ => return Some(connection),
            }
            return None;
        }
        let port = self.handshakes.port;
        if let Err(why) = self.serve(connection).await {
            tracing::debug!(target: "dynamo_node::connections", port, "a connection in frames has ended: {why}");
        }
        None
    }

    async fn serve(&self, connection: Connection) -> Result<(), Status> {
        let opened = tokio::time::timeout(OPENING, self.open(connection)).await;
        let (caller, opened) = opened.map_err(|_| Status::deadline_exceeded("it was not opened in time"))??;
        self.frames.serve(caller, opened).await
    }

    async fn open(&self, connection: Connection) -> Result<(F::Caller, Opened<Connection>), Status> {
        let tls_peer = connection.tls_peer.clone();
        let (call, pending) = Pending::read(connection).await?;
        let admitted = match call.path == F::PATH {
            true => self.frames.admit(&tls_peer, &call.headers),
            false => Err(Status::unimplemented(format!("{:?} is not served over frames on this port", call.path))),
        };
        match admitted {
            Ok((caller, headers)) => Ok((caller, pending.consent(&headers).await?)),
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
    told: Mutex<Option<Instant>>,
}

impl Handshakes {
    /// Without `tls`, connections stay as they are.
    pub fn new(port: &'static str, tls: Option<Acceptor>) -> Self {
        describe_counter!(
            "dynamo_tls_handshakes_failed_total",
            "Connections that ended during the TLS handshake, by port"
        );
        let failed = counter!("dynamo_tls_handshakes_failed_total", "port" => port);
        Self { port, tls, failed, told: Mutex::new(None) }
    }

    /// The connection after its handshake. `None` if that failed.
    pub async fn shake(&self, connection: Connection) -> Option<Connection> {
        let Some(tls) = &self.tls else { return Some(connection) };
        let from = connection.tls_peer.address.map(|address| address.to_string());
        connection.shake(tls).await.map_err(|why| self.tell(from, why)).ok()
    }

    fn tell(&self, from: Option<String>, why: NotIn) {
        let port = self.port;
        self.failed.increment(1);
        match why {
            NotIn::Refused(why) if is_time(&self.told) => {
                tracing::warn!(
                    target: "dynamo_node::connections",
                    port,
                    from,
                    "a connection was refused (not each refusal is logged): {why}"
                );
            }
            NotIn::Refused(why) => {
                tracing::debug!(target: "dynamo_node::connections", port, from, "a connection was refused: {why}")
            }
            NotIn::Left(why) => {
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

fn is_of_the_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

fn admit(stream: TcpStream, limit: &Arc<ConnectionLimit>) -> Option<Connection> {
    let permit = limit.take()?;
    let tls_peer = TlsPeer { names: None, address: stream.peer_addr().ok() };
    Some(Connection { ahead: Bytes::new(), stream: Socket::Plain(stream), tls_peer, permit })
}

/// An accepted connection. When it ends, another one can take its permit.
pub struct Connection {
    /// Bytes that were read to detect the protocol. The next reader gets them first.
    ahead: Bytes,
    stream: Socket,
    tls_peer: TlsPeer,
    /// Dropped last, after the socket is closed.
    permit: ConnectionPermit,
}

impl Connection {
    /// Whether it begins like a method, but not like the `PRI` of HTTP/2.
    async fn is_http1(&mut self) -> io::Result<bool> {
        if self.ahead == "P" {
            self.ahead = vec![b'P', self.stream.read_u8().await?].into();
        }
        Ok(self.ahead.first().is_some_and(u8::is_ascii_uppercase) && !self.ahead.starts_with(b"PR"))
    }

    /// Whether it has no TLS, and has reached a loopback address.
    pub fn is_plain_loopback(&self) -> bool {
        let Socket::Plain(stream) = &self.stream else { return false };
        stream.local_addr().is_ok_and(|address| address.ip().to_canonical().is_loopback())
    }

    /// The connection inside TLS.
    async fn shake(self, tls: &Acceptor) -> Result<Self, NotIn> {
        let Socket::Plain(stream) = self.stream else { return Ok(self) };
        let (stream, tls_peer) = tls.accept(stream).await?;
        Ok(Self { stream, tls_peer, ..self })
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
        if self.ahead.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buf);
        }
        let length = self.ahead.len().min(buf.remaining());
        buf.put_slice(&self.ahead[..length]);
        self.ahead.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
