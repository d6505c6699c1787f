//! Which nodes a read may ask, and which responses it can expect (§4.5, 4.6).

use dynamo_ring::NodeId;
use smallvec::SmallVec;

use super::Get;
use crate::{Candidate, NEVER, NODES_MAX, NodeState};

/// How far a read is with one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// Not asked yet.
    Idle,
    /// Asked. Once its time is up (`due` is NEVER) the machine no longer waits for the response, but still takes it.
    Waiting,
    Answered,
    Refused,
}

/// What a read knows about one node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer {
    pub node: NodeId,
    /// Until when the read waits for its response.
    pub due: u64,
    /// The digest of its last response.
    pub digest: Option<u64>,
    pub phase: Phase,
    pub replica: bool,
    /// Whether it was asked for the whole state.
    pub whole_state: bool,
}

impl Peer {
    /// Whether it was asked, and its time is not up.
    fn is_awaited_in_time(&self) -> bool {
        self.phase == Phase::Waiting && self.due != NEVER
    }
}

impl Get {
    /// Fills `peers` from the ring's walk, in the order in which they are to be asked.
    pub(super) fn select_peers(&mut self, me: NodeId, candidates: &[Candidate]) {
        let mut replicas: SmallVec<&Candidate, 16> = SmallVec::new();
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
            self.add_peer(replica.node, true);
        }
        self.replicas_alive = self.peers.len() as u8;

        if self.settings.sloppy {
            for candidate in candidates.iter().filter(|candidate| !candidate.replica) {
                if candidate.state != NodeState::Down && self.peers.len() < NODES_MAX {
                    self.add_peer(candidate.node, false);
                }
            }
        }
        self.hedgeable = self.replicas.min(self.peers.len() as u8);
    }

    fn add_peer(&mut self, node: NodeId, replica: bool) {
        if self.position(node).is_none() {
            self.peers.push(Peer { node, due: NEVER, digest: None, phase: Phase::Idle, replica, whole_state: false });
        }
    }

    /// Whether its response is in the join.
    pub(super) fn is_joined(&self, peer: &Peer) -> bool {
        peer.digest.is_some_and(|digest| self.join.contains(digest))
    }

    /// Whether the client can be answered: R responses are in the join, and a fallback's response only replaces that of
    /// a replica that is absent, refused or fell silent. Otherwise two fallbacks that know nothing of the key could
    /// outrun the one replica that has it, and the key would seem to be gone.
    pub(super) fn can_respond(&self) -> bool {
        let r = usize::from(self.r);
        if self.count_joined() < r {
            return false;
        }
        let replicas = || self.peers.iter().filter(|peer| peer.replica);
        let replicas_joined = replicas().filter(|peer| self.is_joined(peer)).count();
        let replicas_expected = replicas().filter(|peer| peer.phase == Phase::Idle || self.is_expected(peer)).count();
        replicas_joined >= replicas_expected.min(r)
    }

    /// How many nodes have a response in the join.
    pub(super) fn count_joined(&self) -> usize {
        self.peers.iter().filter(|peer| self.is_joined(peer)).count()
    }

    /// How many nodes have a response in the join, or are expected to in time.
    pub(super) fn count_expected(&self) -> usize {
        self.peers.iter().filter(|peer| self.is_expected(peer)).count()
    }

    fn is_expected(&self, peer: &Peer) -> bool {
        if self.is_joined(peer) {
            return true;
        }
        match peer.phase {
            Phase::Waiting => peer.due != NEVER,
            // The state behind its digest can still be fetched, or is being fetched.
            Phase::Answered => !peer.whole_state || self.is_fetching(peer.digest),
            Phase::Idle | Phase::Refused => false,
        }
    }

    /// How many nodes may still have a response in the join by the deadline.
    pub(super) fn count_possible(&self) -> usize {
        self.peers.iter().filter(|peer| peer.phase != Phase::Refused || self.is_joined(peer)).count()
    }

    /// Whether a node that answered with this digest was asked for the state, and is still expected to send it.
    pub(super) fn is_fetching(&self, digest: Option<u64>) -> bool {
        self.peers.iter().any(|peer| peer.digest == digest && peer.is_awaited_in_time())
    }

    pub(super) fn awaits_whole_state(&self) -> bool {
        self.peers.iter().any(|peer| peer.whole_state && peer.is_awaited_in_time())
    }

    pub(super) fn next_idle(&self) -> Option<usize> {
        self.peers.iter().position(|peer| peer.phase == Phase::Idle)
    }

    /// The index of a node whose response is outstanding.
    pub(super) fn index_if_awaited(&self, from: NodeId) -> Option<usize> {
        let index = self.position(from)?;
        (self.peers[index].phase == Phase::Waiting && !self.finished).then_some(index)
    }

    fn position(&self, node: NodeId) -> Option<usize> {
        self.peers.iter().position(|peer| peer.node == node)
    }
}
