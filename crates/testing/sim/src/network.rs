//! The simulated network: which endpoints reach each other, how fast, and the streams between nodes.
//!
//! There are two kinds of traffic:
//!
//! - A *stream* delivers messages in order, as TCP does. Each node opens two to each peer, as in the node's `link.rs`.
//!   Packet loss delays the messages, and a cut makes them wait. If the stream breaks, messages under way are lost,
//!   and the node that opened it is told.
//! - *Datagrams* are gossip messages and clients' requests. Each can be lost, duplicated or overtaken.

use std::collections::VecDeque;

use dynamo_peer_link::Class;
use dynamo_wire::v1::ReplicaReply;

use crate::{
    message::PeerRequest,
    plan::Plan,
    rng::{Purpose, Rng},
};

/// How long it takes to send a lost packet again, microseconds.
const RETRANSMIT_US: u64 = 200_000;

/// The path from one endpoint to another.
struct Path {
    /// How many faults cut it now.
    cuts: u8,
    degradation: Degradation,
    rng: Rng,
}

/// What is wrong with a path, apart from cuts. The fields are those of [`Fault::Bad`](crate::fault::Fault::Bad).
#[derive(Debug, Clone, Copy, Default)]
pub struct Degradation {
    pub slow_us: u32,
    pub loss: u32,
    pub duplicate: u32,
    pub reorder: u32,
}

/// A stream from the node that opened it (the client) to a peer (the server).
#[derive(Default)]
pub struct Stream {
    pub open: bool,
    /// Rises when the stream is opened and when it breaks. Each message belongs to one such number.
    pub generation: u32,
    /// The run of the server's process to which the stream was opened.
    pub server_boot: u32,
    /// The server has ended the stream in order, and drops the requests that still arrive.
    pub ending: bool,
    /// Requests that the server has begun, and whose replies the client has not read.
    pub unanswered: u32,
    /// No message arrives at the server, or at the client, before these times. This keeps the order.
    pub last_request_at: u64,
    pub last_reply_at: u64,
    pub stalled_requests: VecDeque<Box<PeerRequest>>,
    pub stalled_replies: VecDeque<Box<ReplicaReply>>,
}

/// What happens to a datagram.
pub enum Delivery {
    Lost,
    Arrives { after_us: u64, again_after_us: Option<u64> },
}

/// All paths and streams.
pub struct Network {
    endpoints: usize,
    nodes: usize,
    latency_us: u64,
    jitter_us: u64,
    zone_us: u64,
    zones: u8,
    paths: Vec<Path>,
    streams: Vec<Stream>,
    /// When anything last changed on which the promised answers depend.
    pub changed_us: u64,
}

impl Network {
    pub fn new(plan: &Plan) -> Self {
        let nodes = usize::from(plan.cluster.nodes);
        let endpoints = nodes + plan.clients.len();
        let path = |at: usize| Path {
            cuts: 0,
            degradation: Degradation::default(),
            rng: Rng::new(plan.seed, Purpose::Link, at as u64),
        };
        Self {
            endpoints,
            nodes,
            latency_us: plan.network.latency_us.into(),
            jitter_us: plan.network.jitter_us.into(),
            zone_us: plan.network.zone_us.into(),
            zones: plan.cluster.zones,
            paths: (0..endpoints * endpoints).map(path).collect(),
            streams: (0..nodes * nodes * 2).map(|_| Stream::default()).collect(),
            changed_us: 0,
        }
    }

    fn path(&mut self, from: u8, to: u8) -> &mut Path {
        &mut self.paths[usize::from(from) * self.endpoints + usize::from(to)]
    }

    pub fn is_cut(&self, from: u8, to: u8) -> bool {
        self.paths[usize::from(from) * self.endpoints + usize::from(to)].cuts > 0
    }

    /// Whether both directions are open.
    pub fn connected(&self, one: u8, other: u8) -> bool {
        !self.is_cut(one, other) && !self.is_cut(other, one)
    }

    /// Cuts a path.
    pub fn cut(&mut self, from: u8, to: u8) {
        let path = self.path(from, to);
        path.cuts += 1;
    }

    /// Ends one cut of a path. Returns true if the path is open now.
    pub fn mend(&mut self, from: u8, to: u8) -> bool {
        let path = self.path(from, to);
        path.cuts -= 1;
        path.cuts == 0
    }

    pub fn degrade(&mut self, from: u8, to: u8, degradation: Degradation) {
        self.path(from, to).degradation = degradation;
    }

    fn latency(&mut self, from: u8, to: u8) -> u64 {
        // A client is in the zone of the node that it asks.
        let is_far = usize::from(from.max(to)) < self.nodes && from % self.zones != to % self.zones;
        let base = self.latency_us + if is_far { self.zone_us } else { 0 };
        let jitter = self.jitter_us;
        let path = self.path(from, to);
        // The square of an even distribution: most values are near the minimum, and some are three times the mean.
        let draw = path.rng.below(1 << 16);
        let extra = (jitter * 3 * ((draw * draw) >> 16)) >> 16;
        // Sometimes a queue on the path is full.
        let spike = if path.rng.permille(2) { path.rng.below(30_000) } else { 0 };
        base + extra + spike + u64::from(path.degradation.slow_us)
    }

    /// The time of a round trip, as a handshake needs it.
    pub fn round_trip(&mut self, from: u8, to: u8) -> u64 {
        self.latency(from, to) + self.latency(to, from)
    }

    /// Decides whether and when a datagram arrives. One that is duplicated arrives a second time.
    pub fn datagram(&mut self, from: u8, to: u8) -> Delivery {
        let after_us = self.latency(from, to);
        let path = self.path(from, to);
        if path.cuts > 0 || path.rng.permille(path.degradation.loss) {
            return Delivery::Lost;
        }
        let overtaken = if path.rng.permille(path.degradation.reorder) { path.rng.below(500_000) } else { 0 };
        let again = path.rng.permille(path.degradation.duplicate).then(|| after_us + path.rng.below(2_000_000));
        Delivery::Arrives { after_us: after_us + overtaken, again_after_us: again }
    }

    /// The number of a stream. [`Network::ends`] is the inverse.
    pub fn stream_number(&self, client: u8, server: u8, class: Class) -> u16 {
        ((usize::from(client) * self.nodes + usize::from(server)) * 2 + class as usize) as u16
    }

    /// The client, server and class of a stream.
    pub fn ends(&self, stream: u16) -> (u8, u8, Class) {
        let pair = usize::from(stream) / 2;
        let class = if stream.is_multiple_of(2) { Class::Foreground } else { Class::Background };
        ((pair / self.nodes) as u8, (pair % self.nodes) as u8, class)
    }

    pub fn stream(&mut self, stream: u16) -> &mut Stream {
        &mut self.streams[usize::from(stream)]
    }

    pub fn streams(&self) -> impl Iterator<Item = (u16, &Stream)> {
        self.streams.iter().enumerate().map(|(at, stream)| (at as u16, stream))
    }

    /// Closes a stream. Messages that are under way or wait are lost. Returns false if it was closed already.
    pub fn close(&mut self, stream: u16) -> bool {
        let stream = self.stream(stream);
        if !stream.open {
            return false;
        }
        stream.generation += 1;
        stream.stalled_requests.clear();
        stream.stalled_replies.clear();
        stream.open = false;
        stream.ending = false;
        stream.unanswered = 0;
        true
    }

    /// Whether a message in an open stream is late. While it is sent again, it delays all messages behind it.
    pub fn is_backed_up(&self, now: u64) -> bool {
        self.streams.iter().any(|stream| stream.open && stream.last_request_at.max(stream.last_reply_at) > now)
    }

    /// The arrival time of a message that is put into a stream now.
    pub fn stream_arrival(&mut self, number: u16, is_reply: bool, now: u64) -> u64 {
        let (client, server, _) = self.ends(number);
        let (from, to) = if is_reply { (server, client) } else { (client, server) };
        let mut after = self.latency(from, to);
        let path = self.path(from, to);

        // As in TCP, a lost packet is sent again, and the timeout doubles each time.
        let mut timeout = RETRANSMIT_US;
        while path.rng.permille(path.degradation.loss) && timeout < 16 * RETRANSMIT_US {
            after += timeout;
            timeout *= 2;
        }

        // The message can't overtake an earlier one.
        let stream = self.stream(number);
        let last_arrival = if is_reply { &mut stream.last_reply_at } else { &mut stream.last_request_at };
        *last_arrival = (now + after).max(*last_arrival);
        *last_arrival
    }
}
