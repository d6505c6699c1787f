//! Indirect probes (§4.8.3): a node asks others about a peer that does not answer it, and pings peers for others. The
//! result only tells people a dead node from a bad link. Nothing else depends on it.

use std::collections::BTreeMap;

use dynamo_ring::NodeId;

/// The most pings under way for other nodes. Further ones are refused, and the asking node asks again.
const RELAYS_MAX: usize = 64;

/// A ping on behalf of another node.
pub(crate) struct Relay {
    pub requester: NodeId,
    pub requester_seq: u64,
    target: NodeId,
}

/// The probes that this node has requested, and those that it relays. Each is remembered until the second tick after it
/// began. So a response has a whole round to arrive, however late in a round the request was sent.
#[derive(Default)]
pub(crate) struct Probes {
    /// By the number of this node's ping.
    relays: BTreeMap<u64, Relay>,
    /// By the number of the request: its target.
    requests: BTreeMap<u64, NodeId>,
    /// The last number that was given to a ping or a request.
    seq: u64,
    /// The first number that was given since the last tick.
    first_seq_of_round: u64,
    last_suspect: NodeId,
}

impl Probes {
    /// Forgets the probes that began before the last tick.
    pub fn on_tick(&mut self) {
        self.relays = self.relays.split_off(&self.first_seq_of_round);
        self.requests = self.requests.split_off(&self.first_seq_of_round);
        self.first_seq_of_round = self.seq + 1;
    }

    /// Picks the next suspect round-robin, and returns it with the request's number. One request a round is enough,
    /// because the result only informs people.
    pub fn begin_request(&mut self, suspects: &[NodeId]) -> Option<(NodeId, u64)> {
        let next = suspects.iter().find(|id| **id > self.last_suspect).or(suspects.first());
        self.last_suspect = *next?;
        self.seq += 1;
        self.requests.insert(self.seq, self.last_suspect);
        Some((self.last_suspect, self.seq))
    }

    /// Whether this node has lately sent this request.
    pub fn was_requested(&self, target: NodeId, seq: u64) -> bool {
        self.requests.get(&seq) == Some(&target)
    }

    /// Begins a ping on behalf of `requester`, and returns its number. `None` if too many are under way.
    pub fn begin_relay(&mut self, requester: NodeId, requester_seq: u64, target: NodeId) -> Option<u64> {
        if self.relays.len() >= RELAYS_MAX {
            return None;
        }
        self.seq += 1;
        self.relays.insert(self.seq, Relay { requester, requester_seq, target });
        Some(self.seq)
    }

    /// Removes the relay that an ack completes.
    pub fn end_relay(&mut self, seq: u64, from: NodeId) -> Option<Relay> {
        if self.relays.get(&seq)?.target != from {
            return None;
        }
        self.relays.remove(&seq)
    }
}
