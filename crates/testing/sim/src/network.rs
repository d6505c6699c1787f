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
    chance::{Chance, For},
    message::PeerRequest,
    plan::Plan,
};

/// How long it takes to send a lost packet again, microseconds.
const RETRANSMIT_US: u64 = 200_000;

/// The path from one endpoint to another.
struct Way {
    /// How many faults cut it now.
    cuts: u8,
    slow_us: u32,
    loss: u32,
    duplicate: u32,
    reorder: u32,
    chance: Chance,
}

/// What is wrong with a path, apart from cuts.
#[derive(Debug, Clone, Copy, Default)]
pub struct Badness {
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
    pub there_at: u64,
    pub back_at: u64,
    pub waiting_there: VecDeque<Box<PeerRequest>>,
    pub waiting_back: VecDeque<Box<ReplicaReply>>,
}

/// What happens to a datagram.
pub enum Fate {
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
    ways: Vec<Way>,
    streams: Vec<Stream>,
    /// When anything last changed on which the promised answers depend.
    pub changed_us: u64,
}

impl Network {
    pub fn new(plan: &Plan) -> Self {
        let nodes = usize::from(plan.cluster.nodes);
        let endpoints = nodes + plan.clients.len();
        let way = |at: usize| Way {
            cuts: 0,
            slow_us: 0,
            loss: 0,
            duplicate: 0,
            reorder: 0,
            chance: Chance::new(plan.seed, For::Link, at as u64),
        };
        Self {
            endpoints,
            nodes,
            latency_us: plan.network.latency_us.into(),
            jitter_us: plan.network.jitter_us.into(),
            zone_us: plan.network.zone_us.into(),
            zones: plan.cluster.zones,
            ways: (0..endpoints * endpoints).map(way).collect(),
            streams: (0..nodes * nodes * 2).map(|_| Stream::default()).collect(),
            changed_us: 0,
        }
    }

    fn way(&mut self, from: u8, to: u8) -> &mut Way {
        &mut self.ways[usize::from(from) * self.endpoints + usize::from(to)]
    }

    pub fn is_cut(&self, from: u8, to: u8) -> bool {
        self.ways[usize::from(from) * self.endpoints + usize::from(to)].cuts > 0
    }

    /// Whether both directions are open.
    pub fn connected(&self, one: u8, other: u8) -> bool {
        !self.is_cut(one, other) && !self.is_cut(other, one)
    }

    /// Cuts a path.
    pub fn cut(&mut self, from: u8, to: u8) {
        let way = self.way(from, to);
        way.cuts += 1;
    }

    /// Ends one cut of a path. Returns true if the path is open now.
    pub fn mend(&mut self, from: u8, to: u8) -> bool {
        let way = self.way(from, to);
        way.cuts -= 1;
        way.cuts == 0
    }

    pub fn set_bad(&mut self, from: u8, to: u8, bad: Badness) {
        let Badness { slow_us, loss, duplicate, reorder } = bad;
        let way = self.way(from, to);
        way.slow_us = slow_us;
        way.loss = loss;
        way.duplicate = duplicate;
        way.reorder = reorder;
    }

    fn latency(&mut self, from: u8, to: u8) -> u64 {
        // A client is in the zone of the node that it asks.
        let is_far = usize::from(from.max(to)) < self.nodes && from % self.zones != to % self.zones;
        let base = self.latency_us + if is_far { self.zone_us } else { 0 };
        let jitter = self.jitter_us;
        let way = self.way(from, to);
        // The square of an even distribution: most values are near the minimum, and some are three times the mean.
        let chance = way.chance.below(1 << 16);
        let extra = (jitter * 3 * ((chance * chance) >> 16)) >> 16;
        // Sometimes a queue on the path is full.
        let spike = if way.chance.permille(2) { way.chance.below(30_000) } else { 0 };
        base + extra + spike + u64::from(way.slow_us)
    }

    /// The time of a round trip, as a handshake needs it.
    pub fn round_trip(&mut self, from: u8, to: u8) -> u64 {
        self.latency(from, to) + self.latency(to, from)
    }

    pub fn datagram(&mut self, from: u8, to: u8) -> Fate {
        let after_us = self.latency(from, to);
        let way = self.way(from, to);
        if way.cuts > 0 || way.chance.permille(way.loss) {
            return Fate::Lost;
        }
        let overtaken = if way.chance.permille(way.reorder) { way.chance.below(500_000) } else { 0 };
        let again = way.chance.permille(way.duplicate).then(|| after_us + way.chance.below(2_000_000));
        Fate::Arrives { after_us: after_us + overtaken, again_after_us: again }
    }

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
        stream.waiting_there.clear();
        stream.waiting_back.clear();
        stream.open = false;
        stream.ending = false;
        stream.unanswered = 0;
        true
    }

    /// Whether a message in an open stream is late. While it is sent again, it delays all messages behind it.
    pub fn is_backed_up(&self, now: u64) -> bool {
        self.streams.iter().any(|stream| stream.open && stream.there_at.max(stream.back_at) > now)
    }

    /// The arrival time of a message that is put into a stream now.
    pub fn stream_arrival(&mut self, number: u16, back: bool, now: u64) -> u64 {
        let (client, server, _) = self.ends(number);
        let (from, to) = if back { (server, client) } else { (client, server) };
        let mut after = self.latency(from, to);
        let way = self.way(from, to);
        let mut timeout = RETRANSMIT_US;
        while way.chance.permille(way.loss) && timeout < 16 * RETRANSMIT_US {
            after += timeout;
            timeout *= 2;
        }
        let stream = self.stream(number);
        let before = if back { &mut stream.back_at } else { &mut stream.there_at };
        *before = (now + after).max(*before);
        *before
    }
}
