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
    clock: Option<PeerClock>,
    /// While a ping is open: since when the peer has answered nothing.
    silent_since: Option<u64>,
    ping_at: u64,
    used_at: u64,
    /// The bytes of writes that it has not answered.
    backlog: usize,
    /// The same for this node's other shards, at the last tick.
    other_backlog: usize,
    /// How long the last write has waited for its answer. 0 once the backlog is gone.
    lag_us: u64,
}

/// The last reading of a peer's monotonic clock.
#[derive(Clone, Copy)]
struct PeerClock {
    reading: Moment,
    /// This node's time when the reading arrived.
    received_at: u64,
}

#[derive(Default)]
pub(crate) struct Peers {
    peers: BTreeMap<NodeId, Peer>,
    neighbours: BTreeSet<NodeId>,
}

impl Peers {
    /// Sets the nodes with which this one shares partitions.
    pub fn set_neighbours(&mut self, neighbours: BTreeSet<NodeId>, now: u64) {
        for node in &neighbours {
            self.on_call(*node, 0, now);
        }
        self.neighbours = neighbours;
    }

    /// A peer that was never asked counts as ready.
    pub fn health(&self, node: NodeId) -> Health {
        self.peers.get(&node).map_or(Health::Ready, |peer| if peer.down { Health::Absent } else { peer.health })
    }

    pub fn is_down(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.down)
    }

    /// The bytes of this node's writes that a peer has not answered.
    pub fn backlog(&self, node: NodeId) -> usize {
        self.peers.get(&node).map_or(0, |peer| peer.backlog + peer.other_backlog)
    }

    /// This shard's part of each backlog.
    pub fn backlogs(&self) -> impl Iterator<Item = (NodeId, usize)> {
        self.peers.iter().filter(|(_, peer)| peer.backlog > 0).map(|(node, peer)| (*node, peer.backlog))
    }

    pub fn set_other_backlogs(&mut self, backlogs: impl Iterator<Item = (NodeId, usize)>) {
        for peer in self.peers.values_mut() {
            peer.other_backlog = 0;
        }
        for (node, bytes) in backlogs {
            self.peers.entry(node).and_modify(|peer| peer.other_backlog += bytes);
        }
    }

    pub fn lag_us(&self, node: NodeId) -> u64 {
        self.peers.get(&node).map_or(0, |peer| peer.lag_us)
    }

    /// A time that the peer's clock has passed when `after_us` have passed here. The clocks need not agree, and their
    /// speeds may differ by a tenth.
    pub fn clock_after(&self, node: NodeId, now: u64, after_us: u64) -> Option<Moment> {
        let PeerClock { reading, received_at } = self.peers.get(&node)?.clock?;
        let passed_at_least_us = (now - received_at + after_us) / 10 * 9;
        Some(Moment { us: reading.us.saturating_add(passed_at_least_us), ..reading })
    }

    /// This node sends the peer a request, which adds so many bytes to its backlog.
    pub fn on_call(&mut self, node: NodeId, bytes: usize, now: u64) {
        let new = Peer {
            down: false,
            health: Health::Ready,
            clock: None,
            silent_since: None,
            ping_at: now,
            used_at: now,
            backlog: 0,
            other_backlog: 0,
            lag_us: 0,
        };
        let peer = self.peers.entry(node).or_insert(new);
        peer.used_at = now;
        peer.backlog += bytes;
    }

    pub fn on_call_closed(&mut self, node: NodeId, bytes: usize, waited_us: u64) {
        let Some(peer) = self.peers.get_mut(&node).filter(|_| bytes > 0) else { return };
        peer.backlog = peer.backlog.saturating_sub(bytes);
        peer.lag_us = if peer.backlog == 0 { 0 } else { waited_us };
    }

    /// Any response shows that the peer runs, even while its ping is still open.
    pub fn on_response(&mut self, node: NodeId, now: u64) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        peer.down = false;
        if let Some(since) = &mut peer.silent_since {
            *since = now;
        }
    }

    /// A peer that was down is pinged at once when it sends a request.
    pub fn on_request(&mut self, node: NodeId, now: u64) {
        if let Some(peer) = self.peers.get_mut(&node)
            && peer.down
        {
            peer.ping_at = now;
        }
    }

    pub fn on_clock(&mut self, node: NodeId, reading: Moment, now: u64) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        peer.clock = Some(PeerClock { reading, received_at: now });
    }

    pub fn neighbours(&self) -> &BTreeSet<NodeId> {
        &self.neighbours
    }

    pub fn on_ping_ended(&mut self, node: NodeId, health: Health) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        peer.silent_since = None;
        peer.health = health;
    }

    pub fn set_down(&mut self, node: NodeId) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        // The peer may restart, with another clock. A reading that comes while it is down has come by a relay.
        if !peer.down {
            peer.clock = None;
        }
        peer.down = true;
    }

    /// This node stood still, so the silence of its peers says nothing about them.
    pub fn restart_timeouts(&mut self, now: u64) {
        for since in self.peers.values_mut().filter_map(|peer| peer.silent_since.as_mut()) {
            *since = now;
        }
    }

    /// The peers that have answered nothing for too long.
    pub fn silent(&self, now: u64) -> Vec<NodeId> {
        let silent = |peer: &Peer| peer.silent_since.is_some_and(|since| now >= since + SILENCE_US);
        self.peers.iter().filter(|(_, peer)| silent(peer)).map(|(node, _)| *node).collect()
    }

    /// Returns the peers to ping now, and notes that their pings are open.
    pub fn begin_pings(&mut self, now: u64) -> Vec<NodeId> {
        self.peers.retain(|node, peer| self.neighbours.contains(node) || now < peer.used_at + UNUSED_US);
        let mut due = Vec::new();
        for (node, peer) in &mut self.peers {
            if peer.silent_since.is_none() && now >= peer.ping_at {
                peer.silent_since = Some(now);
                peer.ping_at = now + PING_US;
                due.push(*node);
            }
        }
        due
    }
}
