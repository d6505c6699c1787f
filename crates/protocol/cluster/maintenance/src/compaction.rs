//! The compaction turn: a node's permission to rewrite its store's files. Its rivals are the nodes that share a
//! partition with it, and only one of two rivals has the turn at a time.
//!
//! A node that wants the turn draws a *ticket*, a Lamport timestamp above all that it has seen, and shows it to each
//! rival. It has the turn once each rival has answered that it wants none, or has a later ticket. A rival that has seen
//! the ticket can only draw later ones, so nodes get the turn in the order in which they asked (Ricart and Agrawala's
//! mutual exclusion).
//!
//! The turn protects latency, not data. So it is not stored, and a node does not wait for a rival that is down or
//! silent. Two rivals that can't reach each other may both have it.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{NodeId, Ring};
use dynamo_store::{CompactionPhase, CompactionStatus};

/// How long a node waits for a rival that is not down and does not answer.
pub const SILENCE_MAX_US: u64 = 15_000_000;
/// After this time a node gives the turn back and draws a new ticket, so that a stuck compaction blocks no rival.
pub const TURN_MAX_US: u64 = 3_600_000_000;

/// What a node that wants the turn, or has it, tells its rivals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    /// The lower ticket goes first. Of equal tickets, that of the lower node id does.
    pub ticket: u64,
    /// Whether the node has the turn.
    pub is_held: bool,
}

/// One node's part in taking turns.
#[derive(Debug)]
pub struct CompactionTurn {
    me: NodeId,
    /// The highest ticket that this node has drawn or seen.
    highest: u64,
    attempt: Option<Attempt>,
}

/// The state of one ticket, from drawing it until the turn ends.
#[derive(Debug, Default)]
struct Attempt {
    ticket: u64,
    /// How many compactions of the store had ended when the ticket was drawn. A turn is good for one.
    ended: u64,
    held_since_us: Option<u64>,
    /// The rivals that need not be asked again.
    passed: BTreeSet<NodeId>,
    /// The last one of the rivals that go first.
    ahead: Option<QueuePosition>,
    silent_since_us: BTreeMap<NodeId, u64>,
}

/// A node's position in the queue. The order of the fields is the order of the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueuePosition {
    ticket: u64,
    node: NodeId,
}

impl Attempt {
    /// Whether a rival's ticket goes before this one, which is that of `me`.
    fn is_behind(&self, rival: QueuePosition, me: NodeId) -> bool {
        rival < QueuePosition { ticket: self.ticket, node: me }
    }
}

impl CompactionTurn {
    /// The state of a node that has just started.
    pub fn new(me: NodeId) -> Self {
        Self { me, highest: 0, attempt: None }
    }

    /// Draws a ticket, takes the turn or gives it back, as the store needs. Returns the rivals to ask now.
    ///
    /// `rivals` lists those that are not down. It is called only while the node waits. Report the result of each
    /// request with [`Self::on_response`] or [`Self::on_silence`] before the next tick.
    pub fn on_tick(&mut self, store: &CompactionStatus, rivals: impl FnOnce() -> Vec<NodeId>, now: u64) -> Vec<NodeId> {
        // The turn ends when the store wants none, has finished a compaction, or takes too long.
        let ended = store.completed + store.failed;
        let is_wanted = matches!(store.phase, CompactionPhase::Waiting | CompactionPhase::Running);
        let is_overdue = |attempt: &Attempt| attempt.held_since_us.is_some_and(|since| now >= since + TURN_MAX_US);
        self.attempt.take_if(|attempt| !is_wanted || attempt.ended != ended || is_overdue(attempt));
        if !is_wanted || self.is_held() {
            return Vec::new();
        }

        let attempt = self.attempt.get_or_insert_with(|| {
            self.highest = self.highest.saturating_add(1);
            Attempt { ticket: self.highest, ended, ..Attempt::default() }
        });
        let mut open = rivals();
        open.retain(|rival| !attempt.passed.contains(rival));
        if open.is_empty() {
            attempt.held_since_us = Some(now);
        }
        // In a long queue each node asks only the rival before it.
        attempt.ahead.take_if(|ahead| !open.contains(&ahead.node));
        attempt.ahead.map_or(open, |ahead| vec![ahead.node])
    }

    /// A rival shows its ticket. Returns the response.
    pub fn on_request(&mut self, from: NodeId, ticket: u64) -> Option<Claim> {
        self.highest = self.highest.max(ticket);
        // A rival that has restarted has forgotten this node's ticket, and may have drawn an earlier one.
        if let Some(attempt) = &mut self.attempt
            && attempt.is_behind(QueuePosition { ticket, node: from }, self.me)
        {
            attempt.passed.remove(&from);
        }
        self.claim()
    }

    /// A rival has answered. `None` means that it wants no turn, or that its release takes no turns.
    pub fn on_response(&mut self, from: NodeId, claim: Option<Claim>) {
        self.highest = self.highest.max(claim.map_or(0, |claim| claim.ticket));
        let Some(attempt) = &mut self.attempt else { return };
        attempt.silent_since_us.remove(&from);
        if let Some(Claim { ticket, is_held }) = claim {
            let rival = QueuePosition { ticket, node: from };
            if is_held || attempt.is_behind(rival, self.me) {
                attempt.ahead = attempt.ahead.max(Some(rival));
                return;
            }
        }
        attempt.passed.insert(from);
    }

    /// A rival has not answered.
    pub fn on_silence(&mut self, from: NodeId, now: u64) {
        let Some(attempt) = &mut self.attempt else { return };
        if now >= *attempt.silent_since_us.entry(from).or_insert(now) + SILENCE_MAX_US {
            attempt.passed.insert(from);
        }
    }

    /// This node's claim, if it wants the turn or has it.
    pub fn claim(&self) -> Option<Claim> {
        self.attempt.as_ref().map(|attempt| Claim { ticket: attempt.ticket, is_held: attempt.held_since_us.is_some() })
    }

    /// Whether the store may compact.
    pub fn is_held(&self) -> bool {
        self.claim().is_some_and(|claim| claim.is_held)
    }

    /// The rival that is before this node in the queue, if one is known.
    pub fn waits_for(&self) -> Option<NodeId> {
        self.attempt.as_ref()?.ahead.map(|ahead| ahead.node)
    }
}

/// The nodes that are replicas of a partition together with `me`.
pub fn rivals(ring: &Ring, me: NodeId) -> BTreeSet<NodeId> {
    let mine = ring.partitions().iter().filter(|partition| ring.is_replica(*partition, me));
    mine.flat_map(|partition| ring.preference_list(partition)).filter(|replica| *replica != me).collect()
}
