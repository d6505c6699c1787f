//! What a node knows about its peers when it serves requests, as `node/src/cluster.rs` in a real node.

use dynamo_quorum::{Candidate, NodeState as State};
use smallvec::SmallVec;

use super::Node;
use crate::world::{Shape, id_of};

/// A member's state, as requests use it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    /// It serves reads and writes.
    Up,
    /// It is not asked at all.
    Down,
    /// Its disk takes no writes.
    ReadOnly,
    /// It was slow to answer recently. It is asked only if too few others are left.
    Suspect,
}

/// A member, as requests see it.
#[derive(Debug, Clone, Copy)]
pub struct Peer {
    pub standing: Standing,
    pub latency_us: u32,
}

impl Peer {
    /// Adds an answer's latency to the moving average.
    pub fn answered_in(&mut self, us: u64) {
        let us = u32::try_from(us).unwrap_or(u32::MAX);
        let old = self.latency_us;
        let new = if old == 0 { us } else { old - old / 8 + us / 8 };
        self.latency_us = new.max(1);
    }
}

/// The initial state: every other member counts as down until its streams are open.
pub fn peers(me: u8, shape: &Shape) -> Vec<Peer> {
    let standing = |node| if node == me { Standing::Up } else { Standing::Down };
    (0..shape.nodes()).map(|node| Peer { standing: standing(node), latency_us: 0 }).collect()
}

/// The preference list for a request: homes first, then fallbacks.
pub type Candidates = SmallVec<[Candidate; 8]>;

impl Node {
    /// Whether this node is a member of the ring. Only members mint versions and keep hints.
    pub(super) fn is_member(&self) -> bool {
        self.view.ring().member(self.id()).is_some()
    }

    /// Whether a peer serves reads and writes, as far as this node knows.
    pub(super) fn is_up(&self, peer: u8) -> bool {
        self.peers[usize::from(peer)].standing == Standing::Up
    }

    /// The nodes to which a request for a key may go, in the order of the preference list (§4.3, 4.6).
    pub(super) fn candidates(&self, key: u16, strict: bool) -> Candidates {
        let (view, homes) = (self.view.clone(), usize::from(self.view.ring().n()));
        let partition = self.shape.partition(key);
        let walk = || view.walk(partition).iter().map(|node| (*node, &self.peers[usize::from(*node)]));
        let ask_suspects =
            strict || walk().filter(|(_, peer)| peer.standing == Standing::Up).take(homes).count() < homes;
        let candidate = |(place, (node, peer)): (usize, (u8, &Peer))| {
            let (state, latency_us) = match peer.standing {
                Standing::Up => (State::Up, peer.latency_us),
                Standing::ReadOnly => (State::ReadOnly, peer.latency_us),
                Standing::Suspect if ask_suspects => (State::Up, u32::MAX),
                Standing::Suspect | Standing::Down => (State::Down, u32::MAX),
            };
            Candidate { node: id_of(node), home: place < homes, state, latency_us }
        };
        walk().enumerate().map(candidate).collect()
    }
}
