//! The connection to a peer for requests. Each peer has one long-lived stream per class of traffic.
//!
//! A link takes requests without waiting ([`Link::send`]). It gives each reply to [`LinkEvents`], on the task that
//! reads and writes the connection. So a request to a replica needs no task and no future. When the connection breaks,
//! [`LinkEvents::on_stream_end`] is called once, and all requests without a reply count as refused.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use arc_swap::{ArcSwap, ArcSwapOption};
use dynamo_bucket_requests::memory::UNCOUNTED_BYTES;
use dynamo_frames::{Call, Exchange, Incoming, Limits, Opened, Queue};
use dynamo_peer_link::{Class, Lost, Unsent};
use dynamo_ring::NodeId;
use dynamo_wire::{
    CLUSTER_METADATA, EXCHANGE_PATH, NODE_METADATA, PROTOCOL_LOWEST_METADATA, PROTOCOL_METADATA, RING_METADATA,
    TARGET_METADATA,
    v1::{ReplicaReply, ReplicaRequest, replica_reply::Reply, replica_request::Request},
};
use http::{HeaderMap, HeaderName, HeaderValue};
use tokio::{
    net::TcpStream,
    sync::{Notify, mpsc, watch},
};
use tonic::{Code, ConnectError, Status};

use crate::{
    cluster::{protocol_version::Versions, ring_mark::RingMark},
    memory::{Inflow, NodeMemory},
    net::{
        budget::{Pool, Reservation},
        connection_error::lost,
    },
    system::clock::Clock,
    tls::{NodeTls, Socket},
};

/// The queue for a slow peer. When it is full, [`Link::send`] fails and the request counts as refused. A node that
/// can't keep up gets no more.
const QUEUE_REQUESTS: usize = 16 * 1024;
/// The largest message that a peer may send. The largest set of siblings fits in, with room to spare.
pub const PEER_MESSAGE_BYTES: usize = 256 << 20;
/// A silent peer is pinged after this time.
const LIMITS: Limits = Limits { message_bytes: PEER_MESSAGE_BYTES, idle_timeout: Duration::from_secs(5) };
const RECONNECT_MIN: Duration = Duration::from_millis(50);
const RECONNECT_MAX: Duration = Duration::from_secs(1);

/// Receives the events of a link. Called on the link's task, so it must not block.
pub trait LinkEvents: Send + Sync + 'static {
    /// The stream to the peer is open.
    fn on_stream_open(&self, peer: NodeId, class: Class);
    /// A reply to a request sent over this link.
    fn on_reply(&self, peer: NodeId, class: Class, reply: ReplicaReply);
    /// The stream is closed, or could not be opened. No reply will come to what was sent before.
    fn on_stream_end(&self, peer: NodeId, class: Class, lost: Lost);
}

/// A link to a peer. Its task runs until the node stops or the link is retired.
pub struct Link {
    /// The node at the other end.
    pub peer: NodeId,
    class: Class,
    address: ArcSwap<String>,
    sender: ArcSwapOption<mpsc::Sender<ReplicaRequest>>,
    /// For the states in the queue. When it is used up, a write counts as refused, and its coordinator keeps a hint.
    queued: Pool,
    memory: Arc<NodeMemory>,
    clock: Clock,
    /// When the first request was sent that has had no reply since. 0: none is waiting.
    waiting_since_us: AtomicU64,
    /// When the peer last sent anything over this link.
    last_activity_us: AtomicU64,
    /// Whether the peer is in another zone.
    pub is_far: AtomicBool,
    /// The shortest time in which the peer has accepted a stream.
    round_trip_us: AtomicU64,
    /// Turns true when this node stops talking to the peer.
    retired: watch::Sender<bool>,
    /// Ends the pause before the next attempt to connect.
    end_pause: Notify,
}

impl Link {
    /// A link to `peer` at `address`, not yet running.
    pub fn new(peer: NodeId, class: Class, address: String, clock: Clock, memory: Arc<NodeMemory>) -> Self {
        Self {
            peer,
            class,
            address: ArcSwap::from_pointee(address),
            sender: ArcSwapOption::empty(),
            queued: Pool::new(memory.link_bytes),
            memory,
            clock,
            waiting_since_us: AtomicU64::new(0),
            last_activity_us: AtomicU64::new(0),
            is_far: AtomicBool::new(false),
            round_trip_us: AtomicU64::new(u64::MAX),
            retired: watch::Sender::new(false),
            end_pause: Notify::new(),
        }
    }

    /// Queues a request. Never waits.
    pub fn send(&self, mut request: ReplicaRequest) -> Result<(), Unsent> {
        let sender = self.sender.load();
        let Some(sender) = sender.as_ref() else { return Err(Unsent) };
        if let Some(Request::Write(write)) = &mut request.request
            && write.set.len() > UNCOUNTED_BYTES
        {
            let mut reservation = Reservation::default();
            self.queued.grow(&mut reservation, write.set.len()).map_err(|_| Unsent)?;
            write.set = reservation.attach(std::mem::take(&mut write.set));
        }
        sender.try_send(request).map_err(|_| Unsent)?;
        if self.waiting_since_us.load(Ordering::Relaxed) == 0 {
            // 0 would mean that no request waits.
            self.waiting_since_us.store(self.clock.now_us().max(1), Ordering::Relaxed);
        }
        Ok(())
    }

    /// How long requests have been waiting without any reply, in microseconds. 0 if none is waiting.
    pub fn silent_us(&self, now_us: u64) -> u64 {
        match self.waiting_since_us.load(Ordering::Relaxed) {
            0 => 0,
            since => now_us.saturating_sub(since),
        }
    }

    /// When the peer last replied over this link; 0: never.
    pub fn last_activity_us(&self) -> u64 {
        self.last_activity_us.load(Ordering::Relaxed)
    }

    /// The time of a round trip to the peer, once a stream was open.
    pub fn round_trip_us(&self) -> Option<u64> {
        Some(self.round_trip_us.load(Ordering::Relaxed)).filter(|us| *us < u64::MAX)
    }

    /// Sets the address for the next connection.
    pub fn set_address(&self, address: &str) {
        if self.address.load().as_str() != address {
            self.address.store(Arc::new(address.to_owned()));
        }
    }

    /// The peer was just heard from. If the link is not connected, it tries again at once, because requests count on
    /// the peer from now on.
    pub fn reconnect_now(&self) {
        if !self.is_open() {
            self.end_pause.notify_one();
        }
    }

    /// Whether the stream is open.
    pub fn is_open(&self) -> bool {
        self.sender.load().is_some()
    }

    /// Ends the link, because the peer has left the ring. A foreground link sends nothing more, and ends once
    /// everything is answered: a node that leaves finishes the requests that it coordinates.
    pub fn retire(&self) {
        self.retired.send_replace(true);
    }

    /// Connects, reads replies and reconnects, until `stop` turns true or the link is retired.
    pub async fn run(
        self: Arc<Self>,
        identity: StreamIdentity,
        events: Arc<dyn LinkEvents>,
        mut stop: watch::Receiver<bool>,
    ) {
        let mut pause = RECONNECT_MIN;
        let mut last_refusal = String::new();
        let mut retired = self.retired.subscribe();
        while !*stop.borrow() && !*retired.borrow() {
            let outcome = tokio::select! {
                outcome = self.run_connection(&identity, &*events) => Some(outcome),
                _ = stop.wait_for(|stop| *stop) => None,
            };
            self.sender.store(None);
            self.waiting_since_us.store(0, Ordering::Relaxed);
            self.last_activity_us.store(0, Ordering::Relaxed);

            if let Some((lost, status)) = outcome {
                self.log_failure(&status, &mut last_refusal);
                events.on_stream_end(self.peer, self.class, lost);
                // A peer that was just there probably restarts. One that can't be reached is tried ever less often.
                let was_open = matches!(lost, Lost::Broke | Lost::Ended);
                pause = if was_open { RECONNECT_MIN } else { (pause * 2).min(RECONNECT_MAX) };
            }
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.end_pause.notified() => {}
                _ = stop.wait_for(|stop| *stop) => {}
                _ = retired.wait_for(|retired| *retired) => {}
            }
        }
    }

    /// Logs why a peer refuses the stream, but only when the reason changes.
    fn log_failure(&self, status: &Status, last_refusal: &mut String) {
        let peer = self.peer;
        let class = self.class;
        // If the peer has refused this node's own certificate, that shows only when the first response is read.
        let why = match (status.code(), dynamo_tls::refusal(status)) {
            (_, Some(why)) => why,
            (Code::FailedPrecondition, None) => status.message().to_owned(),
            _ => String::new(),
        };
        if !why.is_empty() && *last_refusal != why {
            tracing::warn!(
                target: "dynamo_node::link",
                %peer,
                ?class,
                "the peer refuses the stream, or is refused: {why}"
            );
            *last_refusal = why;
        } else {
            tracing::debug!(target: "dynamo_node::link", %peer, ?class, %status, "no stream to the peer");
        }
    }

    /// Opens a connection and runs it to its end. Returns why it ended.
    async fn run_connection(&self, identity: &StreamIdentity, events: &dyn LinkEvents) -> (Lost, Status) {
        let mut retired = self.retired.subscribe();
        let opened = tokio::select! {
            opened = self.open(identity) => opened,
            _ = retired.wait_for(|retired| *retired) => return (Lost::Broke, left()),
        };
        let opened = match opened {
            Ok(opened) => opened,
            Err(status) => return (lost(&status), status),
        };

        let (sender, queue) = mpsc::channel(QUEUE_REQUESTS);
        self.sender.store(Some(Arc::new(sender)));
        events.on_stream_open(self.peer, self.class);
        let replies = Replies {
            link: self,
            events,
            inflow: Inflow::of_peer(&self.memory),
            has_received: false,
            has_peer_stopped: false,
        };
        let mut exchange = Exchange::new(opened, LIMITS, replies, Queue::new(queue));
        let status = tokio::select! {
            biased;
            ended = &mut exchange => ended.err().unwrap_or_else(closed),
            status = self.wait_until_retired(retired) => status,
        };
        let lost = if exchange.incoming().has_peer_stopped { Lost::Ended } else { Lost::Broke };
        (lost, status)
    }

    /// Waits until the peer has left the ring. A foreground link then drops its sender. That closes this half of the
    /// connection, and the peer closes the other half after it has answered everything. A background link ends at
    /// once, and its requests go to other nodes.
    async fn wait_until_retired(&self, mut retired: watch::Receiver<bool>) -> Status {
        let _ = retired.wait_for(|retired| *retired).await;
        if self.class == Class::Foreground {
            self.sender.store(None);
            // The exchange itself limits how long it waits for the peer.
            std::future::pending::<()>().await;
        }
        left()
    }

    /// Opens a connection that the peer accepts.
    async fn open(&self, identity: &StreamIdentity) -> Result<Opened<Socket>, Status> {
        let opening = async {
            let mut socket = dial(&self.address.load(), self.peer, identity.tls.as_ref()).await?;
            if !identity.zone_delay.is_zero() && self.is_far.load(Ordering::Relaxed) {
                socket = Socket::Delayed(super::delay::delayed(socket, identity.zone_delay));
            }
            let began_us = self.clock.now_us();
            // The opening takes one round trip, which measures the distance to the peer.
            let opened = dynamo_frames::open(socket, &identity.call(self.peer)?).await?;
            self.round_trip_us.fetch_min(self.clock.now_us() - began_us, Ordering::Relaxed);
            Ok::<_, Status>(opened)
        };
        let (opened, headers) = tokio::time::timeout(identity.connect_timeout, opening)
            .await
            .map_err(|_| Status::deadline_exceeded("the peer did not open the stream in time"))??;
        let common = Versions::chosen_by_peer(headers.get(PROTOCOL_METADATA).map(HeaderValue::as_bytes))
            .map_err(Status::failed_precondition)?;
        tracing::debug!(
            target: "dynamo_node::link",
            peer = %self.peer,
            class = ?self.class,
            common,
            "the stream is open, in the newest common protocol version"
        );
        Ok(opened)
    }
}

/// Hands on what the peer replies.
struct Replies<'a> {
    link: &'a Link,
    events: &'a dyn LinkEvents,
    inflow: Inflow,
    /// Something was received, and the time was not noted yet.
    has_received: bool,
    /// The peer has said that it stops. It has not begun any request that has no reply by now.
    has_peer_stopped: bool,
}

impl Incoming for Replies<'_> {
    type Message = ReplicaReply;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }

    fn poll_memory(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<()> {
        self.inflow.poll_room(cx, bytes)
    }

    fn on_bytes_received(&mut self) {
        self.has_received = true;
    }

    fn on_message(&mut self, reply: ReplicaReply) {
        // From here on the request that gets the reply counts it, or drops it.
        let _arrived = self.inflow.take();
        // Once for everything that arrived together.
        if std::mem::take(&mut self.has_received) {
            self.link.last_activity_us.store(self.link.clock.now_us(), Ordering::Relaxed);
            self.link.waiting_since_us.store(0, Ordering::Relaxed);
        }
        match reply.reply {
            Some(Reply::End(_)) => self.has_peer_stopped = true,
            _ => self.events.on_reply(self.link.peer, self.link.class, reply),
        }
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        Err(closed())
    }
}

fn closed() -> Status {
    Status::unavailable("the peer closed the stream")
}

fn left() -> Status {
    Status::unavailable("the peer has left the ring")
}

/// Connects to a peer, and sends nothing yet.
///
/// # Errors
/// If a certificate was refused, this node's or the peer's, the message says so. All other errors have a
/// [`ConnectError`] among their causes.
pub async fn dial(address: &str, peer: NodeId, tls: Option<&Arc<NodeTls>>) -> Result<Socket, Status> {
    let connecting = async {
        let (host, port) = host_and_port(address)?;
        if let Some(tls) = tls {
            return Ok(Socket::Tls(Box::new(tls.connector(Some(peer)).connect(host, port).await?.into())));
        }
        let stream = TcpStream::connect((host, port)).await?;
        stream.set_nodelay(true)?;
        Ok(Socket::Plain(stream))
    };
    connecting.await.map_err(|error: io::Error| match dynamo_tls::refusal(&error) {
        Some(why) => Status::failed_precondition(why),
        None => {
            let mut status = Status::unavailable(format!("{address} can't be connected with: {error}"));
            status.set_source(Arc::new(ConnectError(error.into())));
            status
        }
    })
}

fn host_and_port(address: &str) -> io::Result<(&str, u16)> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = parts.ok_or_else(|| {
        io::Error::new(io::ErrorKind::InvalidInput, format!("{address:?} is no address of a peer: it is host:port"))
    })?;
    // An IPv6 address is in brackets.
    Ok((host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host), port))
}

/// What the headers of a stream say about the sender.
#[derive(Clone)]
pub struct StreamIdentity {
    /// The cluster. Nodes of other clusters refuse the stream.
    pub cluster: String,
    /// The id of the node that opens the stream.
    pub node: NodeId,
    /// The sender's ring. A node with another ring of the same epoch refuses the stream.
    pub ring: Arc<RingMark>,
    /// How long connecting may take.
    pub connect_timeout: Duration,
    /// `runtime.zone_delay_ms`.
    pub zone_delay: Duration,
    /// The node's credentials. `None` in plaintext.
    pub tls: Option<Arc<NodeTls>>,
}

impl StreamIdentity {
    /// What opens a stream to this peer.
    pub fn call(&self, to: NodeId) -> Result<Call, Status> {
        let values = [
            (CLUSTER_METADATA, self.cluster.clone()),
            (NODE_METADATA, self.node.to_string()),
            (TARGET_METADATA, to.to_string()),
            (PROTOCOL_METADATA, Versions::HERE.highest.to_string()),
            (PROTOCOL_LOWEST_METADATA, Versions::HERE.lowest.to_string()),
            (RING_METADATA, self.ring.text()),
        ];
        let mut headers = HeaderMap::new();
        for (name, value) in values {
            let value = HeaderValue::try_from(value)
                .map_err(|_| Status::invalid_argument("the cluster's name is not a valid header value"))?;
            headers.insert(HeaderName::from_static(name), value);
        }
        Ok(Call { path: EXCHANGE_PATH.to_owned(), headers })
    }
}
