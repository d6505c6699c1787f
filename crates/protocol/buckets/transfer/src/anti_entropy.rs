//! Anti-entropy between the replicas of partitions (§4.7): decides which partition is compared with which peer next.
//!
//! At every interval the node asks one peer, round-robin, whether the roots of all shared partitions are the same
//! (`roots.rs`). Partitions that differ are compared, a few at once, beginning with the one that was found equal
//! longest ago. Both replicas of a pair ask. The one with the lower id compares at once. The other compares only if the
//! difference is still there a round later, and not while the first one is comparing ([`Schedule::on_peer_request`]).
//!
//! A peer that is down is left out. After silence or a failed comparison the node backs off exponentially. Bounds: one
//! entry for each shared partition and peer, one request to each peer, and `parallel` comparisons.

mod roots;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use dynamo_merkle::{PeerError, Roots, RootsResponse};
use dynamo_ring::NodeId;
use smallvec::SmallVec;

use crate::comparison::Ended;
pub use roots::{RootsReply, RootsRequest, digest_of};

/// How often replicas compare.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ScheduleSettings {
    /// The time between two requests for roots, in microseconds; at least 1.
    pub interval_us: u64,
    /// The most comparisons at once; at least 1.
    pub parallel: usize,
    /// How long a peer may take to answer a request for roots, in microseconds. After that it is left alone for a
    /// while.
    pub reply_timeout_us: u64,
    /// The first pause after a failure, in microseconds. It doubles with each failure that follows.
    pub backoff_min_us: u64,
    /// The longest pause, in microseconds.
    pub backoff_max_us: u64,
}

/// What the driver has to do for a [`Schedule`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ScheduleEffect {
    /// Send the request. Pass the reply to [`Schedule::on_reply`].
    Request {
        /// The replica whose roots are wanted.
        peer: NodeId,
        /// What to send to it.
        request: RootsRequest,
    },
    /// Begin a [`crate::Comparison`] for [`crate::Purpose::Both`], and call [`Schedule::on_compared`] when it has
    /// ended.
    Compare {
        /// The partition whose trees are compared.
        partition: u16,
        /// The other replica in the comparison.
        peer: NodeId,
    },
}

/// Effects in the order in which to carry them out.
pub type ScheduleEffects = SmallVec<ScheduleEffect, 2>;

/// An exponential back-off after failures.
#[derive(Clone, Copy, Default, Debug)]
struct Backoff {
    failures: u32,
    until: u64,
}

impl Backoff {
    fn extend(&mut self, settings: &ScheduleSettings, now: u64) {
        let doubled = settings.backoff_min_us.saturating_mul(1 << self.failures.min(32));
        self.failures = self.failures.saturating_add(1);
        self.until = now.saturating_add(doubled.min(settings.backoff_max_us).max(1));
    }
}

/// Names a partition that this node shares with a peer. Ids are sorted by peer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct PairId {
    peer: NodeId,
    partition: u16,
}

impl PairId {
    fn all_with(peer: NodeId) -> RangeInclusive<PairId> {
        PairId { peer, partition: 0 }..=PairId { peer, partition: u16::MAX }
    }
}

/// What is known about one partition at one peer.
#[derive(Clone, Copy, Debug)]
struct Pair {
    /// Since when both nodes are replicas of the partition.
    shared_since: u64,
    last_equal: Option<u64>,
    /// Whether the last round found a difference, which no node has begun to compare.
    differed: bool,
    /// Whether this node has to compare the partition.
    needs_comparison: bool,
    backoff: Backoff,
    comparison_began_at: u64,
}

impl Pair {
    fn new(now: u64) -> Pair {
        Pair {
            shared_since: now,
            last_equal: None,
            differed: false,
            needs_comparison: false,
            backoff: Backoff::default(),
            comparison_began_at: now,
        }
    }

    /// Since when the two copies are not known to be equal.
    fn unverified_since(&self) -> u64 {
        self.last_equal.unwrap_or(self.shared_since)
    }

    fn clear_difference(&mut self) {
        self.differed = false;
        self.needs_comparison = false;
    }

    /// Both nodes now have what either had at `time`.
    fn mark_equal(&mut self, time: u64) {
        self.last_equal = self.last_equal.max(Some(time));
        self.clear_difference();
        self.backoff = Backoff::default();
    }
}

/// A request for roots that has no response yet.
#[derive(Debug)]
struct PendingRequest {
    round: u32,
    /// The roots that were sent. None if only the digest was.
    roots: Option<Roots>,
    sent_at: u64,
    due: u64,
}

impl PendingRequest {
    fn matches_response(&self, reply: &RootsReply) -> bool {
        match reply {
            RootsReply::Digest { round, .. } => *round == self.round && self.roots.is_none(),
            RootsReply::Each(response) => response.round == self.round && self.roots.is_some(),
        }
    }
}

#[derive(Default, Debug)]
struct Peer {
    pending: Option<PendingRequest>,
    backoff: Backoff,
}

/// Decides which partition is compared with which peer, and when.
#[derive(Debug)]
pub struct Schedule {
    node: NodeId,
    settings: ScheduleSettings,
    epoch: u64,
    pairs: BTreeMap<PairId, Pair>,
    /// The nodes that share a partition with this one.
    peers: BTreeMap<NodeId, Peer>,
    up: BTreeSet<NodeId>,
    /// The comparisons under way.
    running: BTreeSet<PairId>,
    round: u32,
    next_round_at: u64,
    last_asked: Option<NodeId>,
}

impl Schedule {
    /// A schedule with nothing to compare yet. `random` is any number. It keeps nodes that start together from asking
    /// together.
    pub fn new(node: NodeId, settings: ScheduleSettings, now: u64, random: u64) -> Schedule {
        let settings = ScheduleSettings {
            interval_us: settings.interval_us.max(1),
            parallel: settings.parallel.max(1),
            ..settings
        };
        Schedule {
            node,
            epoch: 0,
            pairs: BTreeMap::new(),
            peers: BTreeMap::new(),
            up: BTreeSet::new(),
            running: BTreeSet::new(),
            round: 0,
            next_round_at: now.saturating_add(random % settings.interval_us),
            settings,
            last_asked: None,
        }
    }

    /// Sets the partitions of which this node is a replica in this epoch, with the other replicas of each. What is
    /// known about pairs that stay is kept. The driver has to end comparisons of the epoch before.
    pub fn set_ring(&mut self, epoch: u64, replicas: impl IntoIterator<Item = (u16, Vec<NodeId>)>, now: u64) {
        self.epoch = epoch;
        let mut old_pairs = std::mem::take(&mut self.pairs);
        for (partition, others) in replicas {
            for peer in others.into_iter().filter(|peer| *peer != self.node) {
                let id = PairId { peer, partition };
                self.pairs.insert(id, old_pairs.remove(&id).unwrap_or(Pair::new(now)));
            }
        }

        let peers: BTreeSet<NodeId> = self.pairs.keys().map(|id| id.peer).collect();
        self.peers.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            // A response by another ring would belong to another request.
            self.peers.entry(peer).or_default().pending = None;
        }
    }

    /// Says whether a peer can be reached. A peer counts as unreachable until this is called.
    pub fn set_up(&mut self, peer: NodeId, up: bool) {
        if up {
            self.up.insert(peer);
        } else {
            self.up.remove(&peer);
            if let Some(peer) = self.peers.get_mut(&peer) {
                peer.pending = None;
            }
        }
    }

    /// Time has passed; see [`Schedule::next_time`]. Here and below, `root_of` returns the root of a partition's tree,
    /// or None if the partition has none at present.
    pub fn on_time(&mut self, now: u64, root_of: impl Fn(u16) -> Option<u64>, effects: &mut ScheduleEffects) {
        for peer in self.peers.values_mut() {
            if peer.pending.take_if(|pending| pending.due <= now).is_some() {
                peer.backoff.extend(&self.settings, now);
            }
        }
        if self.next_round_at <= now {
            self.next_round_at = now.saturating_add(self.settings.interval_us);
            self.begin_round(now, root_of, effects);
        }
        self.begin_comparisons(now, effects);
    }

    /// When to call [`Schedule::on_time`] next. None while no peer is up with which this node shares anything.
    pub fn next_time(&self) -> Option<u64> {
        let is_any_peer_up = self.peers.keys().any(|peer| self.up.contains(peer));
        let next_round = is_any_peer_up.then_some(self.next_round_at);
        let next_timeout =
            self.peers.values().filter_map(|peer| peer.pending.as_ref()).map(|pending| pending.due).min();
        let next_comparison = if self.running.len() < self.settings.parallel {
            self.candidates().map(|(_, pair)| pair.backoff.until).min()
        } else {
            None
        };
        [next_round, next_timeout, next_comparison].into_iter().flatten().min()
    }

    /// Answers a peer's request.
    pub fn respond(&self, peer: NodeId, request: &RootsRequest, root_of: impl Fn(u16) -> Option<u64>) -> RootsReply {
        match request {
            RootsRequest::Digest { round, epoch, digest } => {
                let same = *epoch == self.epoch && *digest == digest_of(self.roots(peer, root_of));
                RootsReply::Digest { round: *round, epoch: self.epoch, same }
            }
            RootsRequest::Each(roots) => {
                let shared_root_of = |partition: u16| {
                    if self.pairs.contains_key(&PairId { peer, partition }) { root_of(partition) } else { None }
                };
                RootsReply::Each(roots.respond(self.epoch, shared_root_of))
            }
        }
    }

    /// A peer's reply. A reply that is not expected is ignored. After an error nothing was learned from it.
    pub fn on_reply(
        &mut self,
        peer: NodeId,
        reply: RootsReply,
        now: u64,
        root_of: impl Fn(u16) -> Option<u64>,
        effects: &mut ScheduleEffects,
    ) -> Result<(), PeerError> {
        let Some(state) = self.peers.get_mut(&peer) else { return Ok(()) };
        let Some(pending) = state.pending.take_if(|pending| pending.matches_response(&reply)) else { return Ok(()) };
        state.backoff = Backoff::default();
        if reply.epoch() != self.epoch {
            // One of the two nodes will soon learn of the newer ring.
            return Ok(());
        }

        match reply {
            RootsReply::Digest { same: true, .. } => {
                for (_, pair) in self.pairs.range_mut(PairId::all_with(peer)) {
                    pair.mark_equal(pending.sent_at);
                }
            }
            RootsReply::Digest { same: false, round, .. } => {
                let roots = Roots { round, epoch: self.epoch, roots: self.roots(peer, root_of) };
                self.send_request(peer, RootsRequest::Each(roots), now, effects);
            }
            RootsReply::Each(response) => {
                let roots = pending.roots.expect("this reply answers only a request with roots");
                if let Err(error) = response.differing_of(&roots) {
                    state.backoff.extend(&self.settings, now);
                    return Err(error);
                }
                self.note_differences(peer, &roots, &response, pending.sent_at);
                self.begin_comparisons(now, effects);
            }
        }
        Ok(())
    }

    /// Marks each of the partitions whose `roots` were sent as equal or as different.
    fn note_differences(&mut self, peer: NodeId, roots: &Roots, response: &RootsResponse, sent_at: u64) {
        for &(partition, _) in &roots.roots {
            let Some(pair) = self.pairs.get_mut(&PairId { peer, partition }) else { continue };
            if response.differing.binary_search(&partition).is_ok() {
                // The node with the higher id gives the other one a round to compare, so that only one of them does.
                pair.needs_comparison |= self.node < peer || pair.differed;
                pair.differed = true;
            } else if response.refused.binary_search(&partition).is_err() {
                pair.mark_equal(sent_at);
            }
        }
    }

    /// A comparison that the peer began asks this node about a partition. So this node need not begin one as well.
    pub fn on_peer_request(&mut self, partition: u16, peer: NodeId) {
        if let Some(pair) = self.pairs.get_mut(&PairId { peer, partition }) {
            pair.clear_difference();
        }
    }

    /// A comparison has ended.
    pub fn on_compared(
        &mut self,
        partition: u16,
        peer: NodeId,
        ended: &Ended,
        now: u64,
        effects: &mut ScheduleEffects,
    ) {
        let id = PairId { peer, partition };
        if !self.running.remove(&id) {
            return;
        }
        if let Some(pair) = self.pairs.get_mut(&id) {
            if let Ended::Complete { .. } = ended {
                // Writes that came during the comparison may have been missed.
                pair.mark_equal(pair.comparison_began_at);
            } else {
                pair.needs_comparison = true;
                pair.backoff.extend(&self.settings, now);
            }
        }
        self.begin_comparisons(now, effects);
    }

    /// When a partition was last known to be equal at a peer. Both have now what either had then.
    pub fn last_equal(&self, partition: u16, peer: NodeId) -> Option<u64> {
        self.pairs.get(&PairId { peer, partition })?.last_equal
    }

    /// The partition and peer that have not been known to be equal for the longest time, and since when. If they never
    /// were, this is the time since they share the partition.
    pub fn stalest(&self) -> Option<(u16, NodeId, u64)> {
        let (id, pair) = self.pairs.iter().min_by_key(|(id, pair)| (pair.unverified_since(), id.partition, id.peer))?;
        Some((id.partition, id.peer, pair.unverified_since()))
    }

    /// How many comparisons are under way.
    pub fn running(&self) -> usize {
        self.running.len()
    }

    /// The roots of the partitions that this node shares with a peer.
    fn roots(&self, peer: NodeId, root_of: impl Fn(u16) -> Option<u64>) -> Vec<(u16, u64)> {
        let shared = self.pairs.range(PairId::all_with(peer));
        shared.filter_map(|(id, _)| Some((id.partition, root_of(id.partition)?))).collect()
    }

    /// Sends the digest of the shared roots to the next peer that can be asked.
    fn begin_round(&mut self, now: u64, root_of: impl Fn(u16) -> Option<u64>, effects: &mut ScheduleEffects) {
        let mut available = self
            .peers
            .iter()
            .filter(|(id, peer)| self.up.contains(id) && peer.pending.is_none() && peer.backoff.until <= now)
            .map(|(id, _)| *id);
        // The peer after the one that was asked last, or else the first.
        let Some(peer) = available.clone().find(|id| Some(*id) > self.last_asked).or(available.next()) else { return };

        self.last_asked = Some(peer);
        self.round = self.round.wrapping_add(1);
        let digest = digest_of(self.roots(peer, root_of));
        self.send_request(peer, RootsRequest::Digest { round: self.round, epoch: self.epoch, digest }, now, effects);
    }

    fn send_request(&mut self, peer: NodeId, request: RootsRequest, now: u64, effects: &mut ScheduleEffects) {
        let (round, roots) = match &request {
            RootsRequest::Digest { round, .. } => (*round, None),
            RootsRequest::Each(roots) => (roots.round, Some(roots.clone())),
        };
        let due = now.saturating_add(self.settings.reply_timeout_us);
        self.peers.entry(peer).or_default().pending = Some(PendingRequest { round, roots, sent_at: now, due });
        effects.push(ScheduleEffect::Request { peer, request });
    }

    /// The pairs that wait for a comparison with a peer that is up.
    fn candidates(&self) -> impl Iterator<Item = (&PairId, &Pair)> {
        self.pairs
            .iter()
            .filter(|(id, pair)| pair.needs_comparison && self.up.contains(&id.peer) && !self.running.contains(id))
    }

    /// Begins comparisons, with the pairs that were equal longest ago first.
    fn begin_comparisons(&mut self, now: u64, effects: &mut ScheduleEffects) {
        while self.running.len() < self.settings.parallel {
            let ready = self.candidates().filter(|(_, pair)| pair.backoff.until <= now);
            let Some((&id, _)) = ready.min_by_key(|(id, pair)| (pair.unverified_since(), **id)) else { return };
            let pair = self.pairs.get_mut(&id).expect("a candidate is one of the pairs");
            pair.clear_difference();
            pair.comparison_began_at = now;
            self.running.insert(id);
            effects.push(ScheduleEffect::Compare { partition: id.partition, peer: id.peer });
        }
    }
}
