//! Indirect probes (§4.8.3): a node asks others about a peer that does not answer it, and pings peers for others. The
//! result only tells people a dead node from a bad link. Nothing else depends on it.

use std::collections::BTreeMap;

use dynamo_ring::NodeId;

/// The most pings under way for other nodes. Further ones are refused, and the asking node asks again.
const ERRANDS_MAX: usize = 64;

/// A ping on behalf of another node.
pub(crate) struct Errand {
    pub asker: NodeId,
    pub asker_seq: u64,
    target: NodeId,
}

/// The requests that this node asked, and those that it is answering. Each is remembered until the second tick after
/// it began. So a response has a whole round to arrive, however late in a round the request was sent.
#[derive(Default)]
pub(crate) struct Probes {
    errands: BTreeMap<u64, Errand>,
    requests: BTreeMap<u64, NodeId>,
    seq: u64,
    /// The first number that was given since the last tick.
    fresh: u64,
    last_asked: NodeId,
}

impl Probes {
    pub fn on_tick(&mut self) {
        self.errands = self.errands.split_off(&self.fresh);
        self.requests = self.requests.split_off(&self.fresh);
        self.fresh = self.seq + 1;
    }

    /// The next suspect in turn, and the request's number. One request a round is enough, because it only informs
    /// people.
    pub fn ask(&mut self, suspects: &[NodeId]) -> Option<(NodeId, u64)> {
        let next = suspects.iter().find(|id| **id > self.last_asked).or(suspects.first());
        self.last_asked = *next?;
        self.seq += 1;
        self.requests.insert(self.seq, self.last_asked);
        Some((self.last_asked, self.seq))
    }

    /// Whether this answers a request that was asked lately.
    pub fn was_asked(&self, target: NodeId, seq: u64) -> bool {
        self.requests.get(&seq) == Some(&target)
    }

    /// Accepts an errand, and returns the number of its ping.
    pub fn take_errand(&mut self, asker: NodeId, asker_seq: u64, target: NodeId) -> Option<u64> {
        if self.errands.len() >= ERRANDS_MAX {
            return None;
        }
        self.seq += 1;
        self.errands.insert(self.seq, Errand { asker, asker_seq, target });
        Some(self.seq)
    }

    /// The errand that a response completes.
    pub fn end_errand(&mut self, seq: u64, from: NodeId) -> Option<Errand> {
        self.errands.get(&seq).filter(|errand| errand.target == from)?;
        self.errands.remove(&seq)
    }
}
