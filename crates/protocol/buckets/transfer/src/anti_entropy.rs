//! Anti-entropy between the replicas of partitions (§4.7): decides which partition is compared with which peer next.
//!
//! At every interval the node asks one peer, in turn, whether the roots of all shared partitions are the same
//! (`roots.rs`). Partitions that differ are compared, a few at once, beginning with the one that was found equal
//! longest ago. Both replicas of a pair ask. The one with the lower id compares at once. The other compares only if the
//! difference is still there a round later, and not while the first one is comparing ([`Schedule::on_asked`]).
//!
//! A peer that is down is left out. After silence or a failed comparison the node waits longer and longer before it
//! tries again. Bounds: one entry for each shared partition and peer, one request to each peer, `parallel`
//! comparisons.

mod roots;

use std::collections::{BTreeMap, BTreeSet};

use dynamo_merkle::{PeerError, Roots};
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
        /// The peer.
        peer: NodeId,
        /// The request.
        request: RootsRequest,
    },
    /// Begin a [`crate::Comparison`] for [`crate::Purpose::Both`], and call [`Schedule::on_compared`] when it has
    /// ended.
    Compare {
        /// The partition.
        partition: u16,
        /// The peer.
        peer: NodeId,
    },
}

/// Effects in the order in which to carry them out.
pub type ScheduleEffects = SmallVec<[ScheduleEffect; 2]>;

#[derive(Clone, Copy, Default, Debug)]
struct Pause {
    failures: u32,
    until: u64,
}

impl Pause {
    fn longer(&mut self, settings: &ScheduleSettings, now: u64) {
        let doubled = settings.backoff_min_us.saturating_mul(1 << self.failures.min(32));
        self.failures = self.failures.saturating_add(1);
        self.until = now.saturating_add(doubled.min(settings.backoff_max_us).max(1));
    }
}

/// A partition that this node shares with another replica.
#[derive(Clone, Copy, Debug)]
struct Pair {
    since: u64,
    last_equal: Option<u64>,
    /// Whether the partition differs, and is left to the peer to compare until the next round.
    seen: bool,
    /// Whether this node has to compare the partition.
    due: bool,
    pause: Pause,
    /// When the present comparison began.
    began: u64,
}

#[derive(Debug)]
struct PendingRequest {
    round: u32,
    /// The roots that were sent. None if only the digest was.
    roots: Option<Roots>,
    at: u64,
    due: u64,
}

#[derive(Default, Debug)]
struct Peer {
    pending: Option<PendingRequest>,
    pause: Pause,
}

/// Decides which partition is compared with which peer, and when.
#[derive(Debug)]
pub struct Schedule {
    node: NodeId,
    settings: ScheduleSettings,
    epoch: u64,
    pairs: BTreeMap<(NodeId, u16), Pair>,
    peers: BTreeMap<NodeId, Peer>,
    up: BTreeSet<NodeId>,
    running: BTreeSet<(NodeId, u16)>,
    round: u32,
    round_at: u64,
    /// The peer that was asked last.
    turn: Option<NodeId>,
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
            round_at: now.saturating_add(random % settings.interval_us),
            settings,
            turn: None,
        }
    }

    /// Sets the partitions of which this node is a replica in this epoch, with the other replicas of each. What is
    /// known about pairs that stay is kept. The driver has to end comparisons of the epoch before.
    pub fn set_ring(&mut self, epoch: u64, replicas: impl IntoIterator<Item = (u16, Vec<NodeId>)>, now: u64) {
        let mut before = std::mem::take(&mut self.pairs);
        for (partition, others) in replicas {
            for peer in others.into_iter().filter(|peer| *peer != self.node) {
                let new =
                    Pair { since: now, last_equal: None, seen: false, due: false, pause: Pause::default(), began: now };
                let pair = before.remove(&(peer, partition)).unwrap_or(new);
                self.pairs.insert((peer, partition), pair);
            }
        }
        self.epoch = epoch;
        let replicas: BTreeSet<NodeId> = self.pairs.keys().map(|&(peer, _)| peer).collect();
        self.peers.retain(|peer, _| replicas.contains(peer));
        for peer in replicas {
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
                peer.pause.longer(&self.settings, now);
            }
        }
        if self.round_at <= now {
            self.round_at = now.saturating_add(self.settings.interval_us);
            self.ask_next(now, root_of, effects);
        }
        self.compare(now, effects);
    }

    /// When to call [`Schedule::on_time`] next. None while no peer is up with which this node shares anything.
    pub fn next_time(&self) -> Option<u64> {
        let round = self.peers.keys().any(|peer| self.up.contains(peer)).then_some(self.round_at);
        let silence = self.peers.values().filter_map(|peer| peer.pending.as_ref()).map(|pending| pending.due).min();
        let room = self.running.len() < self.settings.parallel;
        let due = self.candidates().filter(|_| room).map(|(_, pair)| pair.pause.until).min();
        round.into_iter().chain(silence).chain(due).min()
    }

    /// Answers a peer's request.
    pub fn answer(&self, peer: NodeId, request: &RootsRequest, root_of: impl Fn(u16) -> Option<u64>) -> RootsReply {
        match request {
            RootsRequest::Digest { round, epoch, digest } => {
                let same = *epoch == self.epoch && *digest == digest_of(self.roots(peer, root_of));
                RootsReply::Digest { round: *round, epoch: self.epoch, same }
            }
            RootsRequest::Each(roots) => {
                let shared = |partition: u16| self.pairs.contains_key(&(peer, partition));
                let root_of = |partition: u16| root_of(partition).filter(|_| shared(partition));
                RootsReply::Each(roots.answer(self.epoch, root_of))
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
        let (round, epoch, of_each) = match &reply {
            RootsReply::Digest { round, epoch, .. } => (*round, *epoch, false),
            RootsReply::Each(response) => (response.round, response.epoch, true),
        };
        let Some(entry) = self.peers.get_mut(&peer) else { return Ok(()) };
        let waited_for = |pending: &mut PendingRequest| pending.round == round && pending.roots.is_some() == of_each;
        let Some(pending) = entry.pending.take_if(waited_for) else { return Ok(()) };
        entry.pause = Pause::default();
        if epoch != self.epoch {
            // One of the two nodes will soon hear of the newer ring.
            return Ok(());
        }
        match (reply, pending.roots) {
            (RootsReply::Digest { same: true, .. }, _) => {
                let all: Vec<u16> = self.shared_with(peer).map(|(partition, _)| partition).collect();
                all.into_iter().for_each(|partition| self.equal(peer, partition, pending.at));
            }
            (RootsReply::Digest { same: false, .. }, _) => {
                let roots = self.roots(peer, root_of);
                let roots = Roots { round, epoch: self.epoch, roots };
                self.ask(peer, RootsRequest::Each(roots), now, effects);
            }
            (RootsReply::Each(response), Some(roots)) => {
                if let Err(error) = response.differing_of(&roots) {
                    self.peers.entry(peer).or_default().pause.longer(&self.settings, now);
                    return Err(error);
                }
                for &(partition, _) in &roots.roots {
                    if response.differing.binary_search(&partition).is_ok() {
                        self.differs(peer, partition);
                    } else if response.refused.binary_search(&partition).is_err() {
                        self.equal(peer, partition, pending.at);
                    }
                }
                self.compare(now, effects);
            }
            (RootsReply::Each(_), None) => unreachable!("not waited for"),
        }
        Ok(())
    }

    /// A comparison that the peer began asks this node about a partition. So this node need not begin one as well.
    pub fn on_asked(&mut self, partition: u16, peer: NodeId) {
        if let Some(pair) = self.pairs.get_mut(&(peer, partition)) {
            pair.seen = false;
            pair.due = false;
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
        if !self.running.remove(&(peer, partition)) {
            return;
        }
        if let Some(pair) = self.pairs.get_mut(&(peer, partition)) {
            let began = pair.began;
            if let Ended::Complete { .. } = ended {
                self.equal(peer, partition, began);
            } else {
                pair.due = true;
                pair.pause.longer(&self.settings, now);
            }
        }
        self.compare(now, effects);
    }

    /// When a partition was last known to be equal at a peer. Both have now what either had then.
    pub fn last_equal(&self, partition: u16, peer: NodeId) -> Option<u64> {
        self.pairs.get(&(peer, partition))?.last_equal
    }

    /// The partition and peer that have not been known to be equal for the longest time, and since when. If they never
    /// were, this is the time since they share the partition.
    pub fn stalest(&self) -> Option<(u16, NodeId, u64)> {
        let since = |(&(peer, partition), pair): (&(NodeId, u16), &Pair)| {
            (pair.last_equal.unwrap_or(pair.since), partition, peer)
        };
        self.pairs.iter().map(since).min().map(|(since, partition, peer)| (partition, peer, since))
    }

    /// How many comparisons are under way.
    pub fn running(&self) -> usize {
        self.running.len()
    }

    fn shared_with(&self, peer: NodeId) -> impl Iterator<Item = (u16, &Pair)> {
        self.pairs.range((peer, 0)..=(peer, u16::MAX)).map(|(&(_, partition), pair)| (partition, pair))
    }

    fn roots(&self, peer: NodeId, root_of: impl Fn(u16) -> Option<u64>) -> Vec<(u16, u64)> {
        self.shared_with(peer).filter_map(|(partition, _)| Some((partition, root_of(partition)?))).collect()
    }

    /// Asks the next peer in turn.
    fn ask_next(&mut self, now: u64, root_of: impl Fn(u16) -> Option<u64>, effects: &mut ScheduleEffects) {
        let free = |(_, peer): &(&NodeId, &Peer)| peer.pending.is_none() && peer.pause.until <= now;
        let free = self.peers.iter().filter(free).map(|(&peer, _)| peer).filter(|peer| self.up.contains(peer));
        let turn = self.turn;
        // The peer after the one that was asked last, or else the first.
        let Some(peer) = free.min_by_key(|peer| (turn.is_some_and(|turn| *peer <= turn), *peer)) else { return };
        self.turn = Some(peer);
        self.round = self.round.wrapping_add(1);
        let digest = digest_of(self.roots(peer, root_of));
        self.ask(peer, RootsRequest::Digest { round: self.round, epoch: self.epoch, digest }, now, effects);
    }

    fn ask(&mut self, peer: NodeId, request: RootsRequest, now: u64, effects: &mut ScheduleEffects) {
        let (round, roots) = match &request {
            RootsRequest::Digest { round, .. } => (*round, None),
            RootsRequest::Each(roots) => (roots.round, Some(roots.clone())),
        };
        let due = now.saturating_add(self.settings.reply_timeout_us);
        self.peers.entry(peer).or_default().pending = Some(PendingRequest { round, roots, at: now, due });
        effects.push(ScheduleEffect::Request { peer, request });
    }

    fn equal(&mut self, peer: NodeId, partition: u16, at: u64) {
        if let Some(pair) = self.pairs.get_mut(&(peer, partition)) {
            pair.last_equal = pair.last_equal.max(Some(at));
            pair.seen = false;
            pair.due = false;
            pair.pause = Pause::default();
        }
    }

    fn differs(&mut self, peer: NodeId, partition: u16) {
        let first = self.node < peer;
        if let Some(pair) = self.pairs.get_mut(&(peer, partition)) {
            pair.due |= first || pair.seen;
            pair.seen = true;
        }
    }

    fn candidates(&self) -> impl Iterator<Item = ((NodeId, u16), &Pair)> {
        let due = self.pairs.iter().map(|(&name, pair)| (name, pair)).filter(|(_, pair)| pair.due);
        due.filter(|(name, _)| self.up.contains(&name.0) && !self.running.contains(name))
    }

    /// Begins comparisons, with the pairs that were equal longest ago first.
    fn compare(&mut self, now: u64, effects: &mut ScheduleEffects) {
        while self.running.len() < self.settings.parallel {
            let ready = self.candidates().filter(|(_, pair)| pair.pause.until <= now);
            let stalest = ready.min_by_key(|(name, pair)| (pair.last_equal.unwrap_or(pair.since), *name));
            let Some((name, _)) = stalest else { return };
            let pair = self.pairs.get_mut(&name).expect("just seen");
            pair.seen = false;
            pair.due = false;
            pair.began = now;
            self.running.insert(name);
            let (peer, partition) = name;
            effects.push(ScheduleEffect::Compare { partition, peer });
        }
    }
}
