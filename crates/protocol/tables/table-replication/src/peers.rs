//! Failure detection for tables, and the peers' monotonic clocks.
//!
//! A node pings the peers with which it shares partitions, and those to which it has lately forwarded requests. Gossip
//! is too slow for this, and says nothing about a disk that stands still. A wrong verdict costs an election, no data.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::NodeId;

use crate::message::{Health, Moment};

const PING_US: u64 = 250_000;
/// A peer that answers nothing for this long is down. This bounds the pause after a leader stands still.
pub(crate) const SILENCE_US: u64 = 2_000_000;
/// A peer that shares no partition is forgotten this long after the last request to it.
const UNUSED_US: u64 = 10_000_000;

struct Peer {
    down: bool,
    health: Health,
    /// Its clock, and this node's when that reading arrived.
    clock: Option<(Moment, u64)>,
    /// While a ping is open: since when the peer has answered nothing.
    silent_since: Option<u64>,
    ping_at: u64,
    used_at: u64,
    /// The bytes of writes that it has not answered.
    backlog: usize,
}

#[derive(Default)]
pub(crate) struct Peers {
    peers: BTreeMap<NodeId, Peer>,
    neighbours: BTreeSet<NodeId>,
}

impl Peers {
    /// Sets the nodes with which this one shares partitions.
    pub fn set_neighbours(&mut self, neighbours: BTreeSet<NodeId>, now: u64) {
        neighbours.iter().for_each(|node| self.on_asked(*node, 0, now));
        self.neighbours = neighbours;
    }

    /// A peer that was never asked counts as ready.
    pub fn health(&self, node: NodeId) -> Health {
        self.peers.get(&node).map_or(Health::Ready, |peer| if peer.down { Health::Absent } else { peer.health })
    }

    pub fn is_down(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.down)
    }

    pub fn backlog(&self, node: NodeId) -> usize {
        self.peers.get(&node).map_or(0, |peer| peer.backlog)
    }

    /// A time that the peer's clock has passed when `after_us` have passed here. The clocks need not agree, and their
    /// speeds may differ by a tenth.
    pub fn clock_after(&self, node: NodeId, now: u64, after_us: u64) -> Option<Moment> {
        let (clock, at) = self.peers.get(&node)?.clock?;
        Some(Moment { us: clock.us.saturating_add((now - at + after_us) / 10 * 9), ..clock })
    }

    pub fn on_asked(&mut self, node: NodeId, bytes: usize, now: u64) {
        let new = Peer {
            down: false,
            health: Health::Ready,
            clock: None,
            silent_since: None,
            ping_at: now,
            used_at: now,
            backlog: 0,
        };
        let peer = self.peers.entry(node).or_insert(new);
        peer.used_at = now;
        peer.backlog += bytes;
    }

    pub fn on_closed(&mut self, node: NodeId, bytes: usize) {
        self.update(node, |peer| peer.backlog = peer.backlog.saturating_sub(bytes));
    }

    pub fn on_heard(&mut self, node: NodeId, now: u64) {
        self.update(node, |peer| (peer.down, peer.silent_since) = (false, peer.silent_since.map(|_| now)));
    }

    /// A peer that was down is pinged at once when it asks something.
    pub fn on_request(&mut self, node: NodeId, now: u64) {
        self.update(node, |peer| peer.ping_at = if peer.down { now } else { peer.ping_at });
    }

    pub fn on_clock(&mut self, node: NodeId, clock: Moment, now: u64) {
        self.update(node, |peer| peer.clock = Some((clock, now)));
    }

    pub fn neighbours(&self) -> &BTreeSet<NodeId> {
        &self.neighbours
    }

    pub fn on_ping_ended(&mut self, node: NodeId, health: Health) {
        self.update(node, |peer| (peer.silent_since, peer.health) = (None, health));
    }

    pub fn set_down(&mut self, node: NodeId) {
        self.update(node, |peer| (peer.down, peer.clock) = (true, None));
    }

    /// This node stood still, so the silence of its peers says nothing about them.
    pub fn forgive(&mut self, now: u64) {
        self.peers.values_mut().for_each(|peer| peer.silent_since = peer.silent_since.map(|_| now));
    }

    pub fn silent(&self, now: u64) -> Vec<NodeId> {
        let silent = |peer: &Peer| peer.silent_since.is_some_and(|since| now >= since + SILENCE_US);
        self.peers.iter().filter(|(_, peer)| silent(peer)).map(|(node, _)| *node).collect()
    }

    /// The peers to ping now.
    pub fn due(&mut self, now: u64) -> Vec<NodeId> {
        self.peers.retain(|node, peer| self.neighbours.contains(node) || now < peer.used_at + UNUSED_US);
        let due = self.peers.iter_mut().filter(|(_, peer)| peer.silent_since.is_none() && now >= peer.ping_at);
        let ping = |(node, peer): (&NodeId, &mut Peer)| {
            peer.silent_since = Some(now);
            peer.ping_at = now + PING_US;
            *node
        };
        due.map(ping).collect()
    }

    fn update(&mut self, node: NodeId, change: impl FnOnce(&mut Peer)) {
        if let Some(peer) = self.peers.get_mut(&node) {
            change(peer);
        }
    }
}
