//! A read (§4.5, 4.6, 6.4): it joins the responses of R distinct nodes, then repairs stale replicas (§5).
//!
//! The machine asks one node for the whole state and the others for its digest. While the digests agree, nothing is
//! decoded or merged, and the client gets the state as it came. A node whose digest differs is asked again for the
//! whole state. After answering the client, the machine waits for the nodes that have not answered yet. At the end it
//! names the replicas whose answers differ from the final merge.
//!
//! The machine does not decode the state for the client and does not resolve siblings. The caller does that.
//!
//! This file handles what comes in, and picks the next node to ask. `peers` says which nodes may be asked and which
//! answers can be expected, `join` keeps the responses, and `verdict` makes the client's response and the repairs.

mod join;
mod peers;
mod verdict;

use bytes::Bytes;
use dynamo_ring::NodeId;
use dynamo_version::SiblingSet;
use smallvec::SmallVec;

use self::{
    join::{Join, Taken},
    peers::{Peer, Phase},
};
use crate::{Candidate, GetSettings, NotEnough, Refusal, Refusals};

/// A state of a key as it is stored and sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Found {
    /// The canonical encoding of the sibling set ([`SiblingSet::encode`]).
    pub encoded: Bytes,
    /// Its digest ([`SiblingSet::digest`]).
    pub digest: u64,
}

/// The response for the client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GetResult {
    /// The join of the responses. None if no response knows the key. If all responses are alike, it is passed on as it
    /// came, and was not decoded.
    pub found: Option<Found>,
    /// Distinct nodes whose answers are in it, at least R.
    pub responses: u8,
    /// Whether these responses differed, so that some replica needs a repair (§5).
    pub diverged: bool,
}

/// What the driver has to do for a [`Get`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GetEffect {
    /// Ask a node, possibly the coordinator itself. Report the result with [`Get::on_state`], [`Get::on_digest`] or
    /// [`Get::on_refusal`]. A node is asked at most twice, the second time for the whole state.
    Request {
        /// The node.
        to: NodeId,
        /// True to ask for the digest alone, false for the whole state.
        digest: bool,
    },
    /// Answer the client. This comes at most once, and never with `Fail`.
    Response(GetResult),
    /// Tell the client that R could not be met, and why.
    Fail(NotEnough),
    /// Send this state to a replica that answered with another one, to be merged there (§5). No response is expected.
    Repair {
        /// The replica.
        to: NodeId,
        /// The join of all states that came in, including those that came after the client's response.
        state: Found,
    },
    /// Always the last effect. The machine may be dropped.
    Finished,
}

/// Effects in the order in which to carry them out. Up to 8 are kept without an allocation.
pub type GetEffects = SmallVec<[GetEffect; 8]>;

/// A time that never comes: nothing is waited for.
const NEVER: u64 = u64::MAX;
/// The digest of a key that was never written.
const NEVER_WRITTEN: u64 = 0;

/// One read (§4.5, 4.6, 6.4).
///
/// Times are microseconds of the driver's monotonic clock, below `u64::MAX`.
///
/// ```
/// use bytes::Bytes;
/// use dynamo_quorum::{Candidate, Get, GetEffect, GetEffects, GetSettings, NodeState};
/// use dynamo_ring::NodeId;
/// use dynamo_version::{Actor, Causality, Dot, Mode, Payload, SiblingSet, Timestamp};
///
/// let mut set = SiblingSet::new();
/// let dot = Dot { actor: Actor { node: 1, incarnation: 1, key_epoch: 1 }, counter: 1 };
/// set.write(&Causality::new(), dot, Timestamp(1), Payload::Value(Bytes::from("milk")), Mode::Siblings);
/// let (encoded, digest) = (set.encode(), SiblingSet::digest(&set.encode()));
///
/// let replica = |node| Candidate { node: NodeId(node), replica: true, state: NodeState::Up, latency_us: 0 };
/// let settings = GetSettings {
///     r: 2,
///     sloppy: true,
///     mode: Mode::Siblings,
///     hedge_after_us: 20_000,
///     replica_timeout_us: 500_000,
///     deadline_us: 5_000_000,
/// };
/// let mut get = Get::new(NodeId(1), &[replica(1), replica(2), replica(3)], settings, 0)?;
/// let mut effects = GetEffects::new();
/// get.start(0, &mut effects);
/// let ask = |to, digest| GetEffect::Ask { to: NodeId(to), digest };
/// assert_eq!(effects[..], [ask(1, false), ask(2, true)]);
///
/// // Node 1 has the key. Node 2 has never heard of it: it hears of it after the client has its response.
/// effects.clear();
/// get.on_state(NodeId(1), Some((encoded, digest)), 300, &mut effects);
/// get.on_digest(NodeId(2), 0, 400, &mut effects);
/// let [GetEffect::Answer(answer), GetEffect::Repair { to: NodeId(2), .. }, GetEffect::Finished] = &effects[..] else {
///     panic!("{effects:?}")
/// };
/// assert_eq!((answer.answers, answer.diverged), (2, true));
/// assert_eq!(SiblingSet::decode(answer.found.clone().expect("node 1 has it").encoded), Ok(set));
/// # Ok::<(), dynamo_quorum::NotEnough>(())
/// ```
#[derive(Debug)]
pub struct Get {
    /// In the order of asking, each node once: the coordinator if it is a replica, then replicas by speed, then
    /// fallbacks in walk order.
    peers: SmallVec<[Peer; 16]>,
    /// How many of the first peers may be asked as a hedge: the usable replicas, and the fallbacks that replace absent
    /// ones. A replica that is merely slow is not replaced by a fallback that knows nothing of the key.
    hedgeable: u8,
    replicas: u8,
    replicas_alive: u8,
    r: u8,
    settings: GetSettings,
    deadline: u64,
    hedge_at: u64,
    refusals: Refusals,
    join: Join,
    /// Whether a whole state, or "never written" instead of one, has come in.
    full_response: bool,
    started: bool,
    answered: bool,
    finished: bool,
}

impl Get {
    /// The nodes that were asked, and have not replied.
    pub fn awaited(&self) -> impl Iterator<Item = NodeId> {
        self.peers.iter().filter(|peer| peer.phase == Phase::Waiting).map(|peer| peer.node)
    }

    /// Prepares a read by coordinator `me` over the ring's walk. If `me` is a replica it is asked first. It need not be
    /// in the walk. `now` is when the request's time begins to run.
    ///
    /// # Errors
    /// Too few nodes are alive to meet R.
    pub fn new(me: NodeId, candidates: &[Candidate], settings: GetSettings, now: u64) -> Result<Get, NotEnough> {
        let mut get = Get {
            peers: SmallVec::new(),
            hedgeable: 0,
            replicas: 0,
            replicas_alive: 0,
            r: settings.r.max(1),
            settings,
            deadline: now.saturating_add(settings.deadline_us),
            hedge_at: NEVER,
            refusals: Refusals::default(),
            join: Join::default(),
            full_response: false,
            started: false,
            answered: false,
            finished: false,
        };
        get.enlist(me, candidates);
        if get.r > get.replicas || get.peers.len() < usize::from(get.r) {
            return Err(get.not_enough(false));
        }
        Ok(get)
    }

    /// Asks the first R nodes. Call it once. A second call does nothing.
    pub fn start(&mut self, now: u64, effects: &mut GetEffects) {
        if !self.started && !self.finished {
            self.started = true;
            self.hedge_at = now.saturating_add(self.settings.hedge_after_us);
            self.advance(now, effects);
        }
    }

    /// A node's whole state with its digest, or None if the key was never written there. It may also come from a node
    /// that was asked for its digest. A state that does not match its digest counts as a refusal
    /// ([`Refusal::Corrupt`]). Answers that were not asked for are ignored, here and in the other methods.
    pub fn on_state(&mut self, from: NodeId, state: Option<(Bytes, u64)>, now: u64, effects: &mut GetEffects) {
        let Some(index) = self.waiting(from) else { return };
        let digest = match state {
            None => NEVER_WRITTEN,
            Some((encoded, digest)) => {
                if SiblingSet::digest(&encoded) != digest {
                    return self.on_refusal(from, Refusal::Corrupt, now, effects);
                }
                match self.join.take(Found { encoded, digest }, self.settings.mode) {
                    Taken::Joined => {}
                    Taken::InPlaceOf(damaged) => self.forget_responses(damaged),
                    Taken::Damaged => return self.on_refusal(from, Refusal::Corrupt, now, effects),
                }
                digest
            }
        };
        self.full_response = true;
        self.response_of(index, digest);
        self.advance(now, effects);
    }

    /// A node's digest, or 0 if the key was never written there.
    pub fn on_digest(&mut self, from: NodeId, digest: u64, now: u64, effects: &mut GetEffects) {
        let Some(index) = self.waiting(from) else { return };
        if self.peers[index].full && digest != NEVER_WRITTEN {
            // This is not what the node was asked for. Asking once more could go on for ever.
            return self.on_refusal(from, Refusal::Invalid, now, effects);
        }
        self.response_of(index, digest);
        self.advance(now, effects);
    }

    /// A node refused, or its response will never come. A damaged record is a refusal, too, never "not found".
    pub fn on_refusal(&mut self, from: NodeId, refusal: Refusal, now: u64, effects: &mut GetEffects) {
        let Some(index) = self.waiting(from) else { return };
        self.refusals.add(refusal);
        self.peers[index].phase = Phase::Refused;
        self.peers[index].due = NEVER;
        self.advance(now, effects);
    }

    /// Time has passed; see [`Get::next_time`]. A call that is too early does nothing. Nodes that are silent for too
    /// long are replaced. At the deadline the machine ends, whatever it has.
    pub fn on_time(&mut self, now: u64, effects: &mut GetEffects) {
        if self.finished {
            return;
        }
        if now >= self.deadline {
            return self.expire(effects);
        }
        for peer in &mut self.peers {
            if peer.due <= now {
                peer.due = NEVER;
            }
        }
        if !self.started {
            return;
        }
        if self.hedge_at <= now && !self.answered {
            self.hedge_at = NEVER;
            let next = self.next_idle();
            if let Some(index) = next.filter(|&index| index < usize::from(self.hedgeable)) {
                self.ask(index, !self.full_response, now, effects);
            }
        }
        self.advance(now, effects);
    }

    /// When to call [`Get::on_time`] next, in microseconds. None once the machine has finished.
    pub fn next_time(&self) -> Option<u64> {
        if self.finished {
            return None;
        }
        if self.answered {
            return Some(self.deadline);
        }
        self.peers.iter().map(|peer| peer.due).chain([self.deadline, self.hedge_at]).min()
    }

    /// Whether [`GetEffect::Finished`] was pushed.
    pub fn is_finished(&self) -> bool {
        self.finished
    }

    fn response_of(&mut self, index: usize, digest: u64) {
        let peer = &mut self.peers[index];
        peer.phase = Phase::Answered;
        peer.digest = Some(digest);
        peer.due = NEVER;
    }

    /// All nodes that answered with this digest have a damaged record.
    fn forget_responses(&mut self, damaged: u64) {
        for peer in &mut self.peers {
            if peer.digest == Some(damaged) && peer.phase == Phase::Answered {
                peer.phase = Phase::Refused;
                peer.digest = None;
                self.refusals.add(Refusal::Corrupt);
            }
        }
    }

    /// Does everything that follows from what is known now.
    fn advance(&mut self, now: u64, effects: &mut GetEffects) {
        if self.finished {
            return;
        }
        if now >= self.deadline && !self.enough() {
            return self.expire(effects);
        }
        self.chase_differences(now, effects);
        if !self.answered {
            while self.promising() < usize::from(self.r) {
                let Some(index) = self.next_idle() else { break };
                let full = !self.full_response && !self.full_awaited();
                self.ask(index, full, now, effects);
            }
            if self.enough() {
                self.answer(effects);
            } else if self.hopeful() < usize::from(self.r) {
                return self.fail(false, effects);
            }
        }
        if self.answered && self.peers.iter().all(|peer| peer.phase != Phase::Waiting) {
            self.conclude(effects);
        }
    }

    /// Asks for the whole state behind each digest whose state no node has sent yet.
    fn chase_differences(&mut self, now: u64, effects: &mut GetEffects) {
        // The full answer that is awaited may be the state behind these digests.
        if !self.full_response && self.full_awaited() {
            return;
        }
        for index in 0..self.peers.len() {
            let peer = self.peers[index];
            if peer.phase == Phase::Answered && !self.resolved(&peer) && !peer.full && !self.chased(peer.digest) {
                self.ask(index, true, now, effects);
            }
        }
    }

    fn ask(&mut self, index: usize, full: bool, now: u64, effects: &mut GetEffects) {
        let due = now.saturating_add(self.settings.replica_timeout_us);
        let peer = &mut self.peers[index];
        peer.phase = Phase::Waiting;
        peer.due = due;
        peer.full = full;
        effects.push(GetEffect::Request { to: peer.node, digest: !full });
    }
}
