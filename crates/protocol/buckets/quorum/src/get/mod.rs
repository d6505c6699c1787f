//! A read (§4.5, 4.6, 6.4): it joins the responses of R distinct nodes, then repairs stale replicas (§5).
//!
//! The machine asks one node for the whole state and the others for its digest. While the digests agree, nothing is
//! decoded or merged, and the client gets the state as it came. A node whose digest differs is asked again for the
//! whole state. After answering the client, the machine waits for the nodes that have not answered yet. At the end it
//! names the replicas whose responses differ from the final merge.
//!
//! The machine does not decode the state for the client and does not resolve siblings. The caller does that.
//!
//! This file handles what comes in, and picks the next node to ask. `peers` says which nodes may be asked and which
//! responses can be expected, `join` merges the responses, and `outcome` makes the client's response and the repairs.

mod join;
mod outcome;
mod peers;

use bytes::Bytes;
use dynamo_ring::NodeId;
use dynamo_version::SiblingSet;
use smallvec::SmallVec;

use self::{
    join::{Join, JoinOutcome},
    peers::{Peer, Phase},
};
use crate::{Candidate, GetSettings, NEVER, NotEnough, Refusal, Refusals};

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
    /// Distinct nodes whose responses are in it, at least R.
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
        /// The node that is asked.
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
        /// The replica whose state is stale.
        to: NodeId,
        /// The join of all states that came in, including those that came after the client's response.
        state: Found,
    },
    /// Always the last effect. The machine may be dropped.
    Finished,
}

/// Effects in the order in which to carry them out. Up to 8 are kept without an allocation.
pub type GetEffects = SmallVec<GetEffect, 8>;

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
/// let encoded = set.encode();
/// let digest = SiblingSet::digest(&encoded);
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
/// let request = |to, digest| GetEffect::Request { to: NodeId(to), digest };
/// assert_eq!(effects[..], [request(1, false), request(2, true)]);
///
/// // Node 1 has the key. Node 2 lacks it, and is repaired after the client has its response.
/// effects.clear();
/// get.on_state(NodeId(1), Some((encoded, digest)), 300, &mut effects);
/// get.on_digest(NodeId(2), 0, 400, &mut effects);
/// let [GetEffect::Response(result), GetEffect::Repair { to, .. }, GetEffect::Finished] = &effects[..] else {
///     panic!("{effects:?}")
/// };
/// assert_eq!((result.responses, result.diverged, *to), (2, true, NodeId(2)));
/// assert_eq!(SiblingSet::decode(result.found.clone().expect("node 1 has it").encoded), Ok(set));
/// # Ok::<(), dynamo_quorum::NotEnough>(())
/// ```
#[derive(Debug)]
pub struct Get {
    /// In the order of asking, each node once: the coordinator if it is a replica, then replicas by speed, then
    /// fallbacks in walk order.
    peers: SmallVec<Peer, 16>,
    /// How many of the first peers may be asked as a hedge: the usable replicas, and the fallbacks that replace absent
    /// ones. A replica that is merely slow is not replaced by a fallback that knows nothing of the key.
    hedgeable: u8,
    /// How many replicas the key has, and how many of them were not down when the read began.
    replicas: u8,
    replicas_alive: u8,
    r: u8,
    settings: GetSettings,
    deadline: u64,
    /// When to ask one more node, because responses are late.
    hedge_at: u64,
    refusals: Refusals,
    join: Join,
    /// Whether a whole state, or "never written" instead of one, has come in.
    has_whole_state: bool,
    started: bool,
    /// Whether the client has its response.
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
            has_whole_state: false,
            started: false,
            answered: false,
            finished: false,
        };
        get.select_peers(me, candidates);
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
    /// ([`Refusal::Corrupt`]). Responses that were not asked for are ignored, here and in the other methods.
    pub fn on_state(&mut self, from: NodeId, state: Option<(Bytes, u64)>, now: u64, effects: &mut GetEffects) {
        let Some(index) = self.index_if_awaited(from) else { return };
        let digest = match state {
            None => NEVER_WRITTEN,
            Some((encoded, digest)) => {
                if SiblingSet::digest(&encoded) != digest {
                    return self.on_refusal(from, Refusal::Corrupt, now, effects);
                }
                match self.join.add(Found { encoded, digest }, self.settings.mode) {
                    JoinOutcome::Joined => {}
                    JoinOutcome::Replaced(damaged) => self.reject_responses(damaged),
                    JoinOutcome::Damaged => return self.on_refusal(from, Refusal::Corrupt, now, effects),
                }
                digest
            }
        };
        self.has_whole_state = true;
        self.record_response(index, digest);
        self.advance(now, effects);
    }

    /// A node's digest, or 0 if the key was never written there.
    pub fn on_digest(&mut self, from: NodeId, digest: u64, now: u64, effects: &mut GetEffects) {
        let Some(index) = self.index_if_awaited(from) else { return };
        if self.peers[index].whole_state && digest != NEVER_WRITTEN {
            // This is not what the node was asked for. Asking once more could go on for ever.
            return self.on_refusal(from, Refusal::Invalid, now, effects);
        }
        self.record_response(index, digest);
        self.advance(now, effects);
    }

    /// A node refused, or its response will never come. A damaged record is a refusal, too, never "not found".
    pub fn on_refusal(&mut self, from: NodeId, refusal: Refusal, now: u64, effects: &mut GetEffects) {
        let Some(index) = self.index_if_awaited(from) else { return };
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

        // The read stops counting on a silent node, but still takes its response.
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
            self.hedge(now, effects);
        }
        self.advance(now, effects);
    }

    /// Asks one node more than R needs, so that a slow replica does not delay the client.
    fn hedge(&mut self, now: u64, effects: &mut GetEffects) {
        if let Some(index) = self.next_idle()
            && index < usize::from(self.hedgeable)
        {
            self.request(index, !self.has_whole_state, now, effects);
        }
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

    fn record_response(&mut self, index: usize, digest: u64) {
        let peer = &mut self.peers[index];
        peer.phase = Phase::Answered;
        peer.digest = Some(digest);
        peer.due = NEVER;
    }

    /// All nodes that answered with this digest have a damaged record.
    fn reject_responses(&mut self, damaged: u64) {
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
        if now >= self.deadline && !self.can_respond() {
            return self.expire(effects);
        }

        self.fetch_differing_states(now, effects);
        if !self.answered {
            while self.count_expected() < usize::from(self.r) {
                let Some(index) = self.next_idle() else { break };
                // One whole state is enough, as long as the digests agree with it.
                let whole_state = !self.has_whole_state && !self.awaits_whole_state();
                self.request(index, whole_state, now, effects);
            }
            if self.can_respond() {
                self.respond(effects);
            } else if self.count_possible() < usize::from(self.r) {
                return self.fail(false, effects);
            }
        }

        if self.answered && self.peers.iter().all(|peer| peer.phase != Phase::Waiting) {
            self.repair_and_finish(effects);
        }
    }

    /// Asks for the whole state behind each digest whose state no node has sent yet.
    fn fetch_differing_states(&mut self, now: u64, effects: &mut GetEffects) {
        // The whole state that is awaited may be the one behind these digests.
        if !self.has_whole_state && self.awaits_whole_state() {
            return;
        }
        for index in 0..self.peers.len() {
            let peer = self.peers[index];
            let has_only_digest = peer.phase == Phase::Answered && !self.is_joined(&peer) && !peer.whole_state;
            if has_only_digest && !self.is_fetching(peer.digest) {
                self.request(index, true, now, effects);
            }
        }
    }

    fn request(&mut self, index: usize, whole_state: bool, now: u64, effects: &mut GetEffects) {
        let due = now.saturating_add(self.settings.replica_timeout_us);
        let peer = &mut self.peers[index];
        peer.phase = Phase::Waiting;
        peer.due = due;
        peer.whole_state = whole_state;
        effects.push(GetEffect::Request { to: peer.node, digest: !whole_state });
    }
}
