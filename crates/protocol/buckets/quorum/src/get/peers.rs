//! Which nodes a read may ask, and which answers it can expect (§4.5, 4.6).

use dynamo_ring::NodeId;
use smallvec::SmallVec;

use super::{Get, NEVER};
use crate::{Candidate, NodeState};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// Not asked yet.
    Idle,
    /// Asked. Once its time is up (`due` is NEVER) the machine no longer waits for the response, but still takes it.
    Waiting,
    Answered,
    Refused,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Peer {
    pub node: NodeId,
    pub due: u64,
    /// Its last response.
    pub digest: Option<u64>,
    pub phase: Phase,
    pub replica: bool,
    /// Whether it was asked for the whole state.
    pub full: bool,
}

impl Get {
    pub(super) fn enlist(&mut self, me: NodeId, candidates: &[Candidate]) {
        let mut replicas: SmallVec<[&Candidate; 16]> = SmallVec::new();
        for candidate in candidates.iter().filter(|candidate| candidate.replica) {
            if replicas.iter().all(|known| known.node != candidate.node) {
                replicas.push(candidate);
            }
        }
        self.replicas = replicas.len() as u8;
        replicas.retain(|replica| replica.state != NodeState::Down);
        // The sort is stable, so that equals stay in walk order.
        replicas.sort_by_key(|replica| (replica.node != me, replica.latency_us));
        for replica in replicas {
            self.enlist_one(replica.node, true);
        }
        self.replicas_alive = self.peers.len() as u8;
        if self.settings.sloppy {
            for candidate in candidates.iter().filter(|candidate| !candidate.replica) {
                if candidate.state != NodeState::Down && self.peers.len() < 64 {
                    self.enlist_one(candidate.node, false);
                }
            }
        }
        self.hedgeable = self.replicas.min(self.peers.len() as u8);
    }

    fn enlist_one(&mut self, node: NodeId, replica: bool) {
        if self.position(node).is_none() {
            self.peers.push(Peer { node, due: NEVER, digest: None, phase: Phase::Idle, replica, full: false });
        }
    }

    /// Whether its response is in the join.
    pub(super) fn resolved(&self, peer: &Peer) -> bool {
        peer.digest.is_some_and(|digest| self.join.contains(digest))
    }

    /// Whether the client can be answered: R responses are in the join, and a fallback's response only replaces that of
    /// a replica that is absent, refused or fell silent. Otherwise two fallbacks that know nothing of the key could
    /// outrun the one replica that has it, and the key would seem to be gone.
    pub(super) fn enough(&self) -> bool {
        let resolved = self.peers.iter().filter(|peer| self.resolved(peer)).count();
        let replicas = || self.peers.iter().filter(|peer| peer.replica);
        let expected = || replicas().filter(|peer| peer.phase == Phase::Idle || self.is_promising(peer)).count();
        let answered = || replicas().filter(|peer| self.resolved(peer)).count();
        let r = usize::from(self.r);
        resolved >= r && answered() >= expected().min(r)
    }

    /// How many nodes have a response in the join, or are expected to in time.
    pub(super) fn promising(&self) -> usize {
        self.peers.iter().filter(|peer| self.is_promising(peer)).count()
    }

    fn is_promising(&self, peer: &Peer) -> bool {
        match peer.phase {
            _ if self.resolved(peer) => true,
            Phase::Waiting => peer.due != NEVER,
            Phase::Answered => !peer.full || self.chased(peer.digest),
            Phase::Idle | Phase::Refused => false,
        }
    }

    /// How many nodes may still have a response in the join by the deadline.
    pub(super) fn hopeful(&self) -> usize {
        let possible = |peer: &&Peer| {
            let open = matches!(peer.phase, Phase::Idle | Phase::Waiting | Phase::Answered);
            open || self.resolved(peer)
        };
        self.peers.iter().filter(possible).count()
    }

    /// Whether a node that answered with this digest was asked for the state, and is still expected to send it.
    pub(super) fn chased(&self, digest: Option<u64>) -> bool {
        self.peers.iter().any(|peer| peer.digest == digest && peer.phase == Phase::Waiting && peer.due != NEVER)
    }

    pub(super) fn full_awaited(&self) -> bool {
        self.peers.iter().any(|peer| peer.full && peer.phase == Phase::Waiting && peer.due != NEVER)
    }

    pub(super) fn next_idle(&self) -> Option<usize> {
        self.peers.iter().position(|peer| peer.phase == Phase::Idle)
    }

    /// The index of a node whose answer is outstanding.
    pub(super) fn waiting(&self, from: NodeId) -> Option<usize> {
        let index = self.position(from)?;
        (self.peers[index].phase == Phase::Waiting && !self.finished).then_some(index)
    }

    fn position(&self, node: NodeId) -> Option<usize> {
        self.peers.iter().position(|peer| peer.node == node)
    }
}
