//! Rollback detection: finds disks that are old copies of themselves, because they were rolled back to a snapshot, or
//! were copied and started beside the original (RING.md, "Rollbacks").
//!
//! Such a disk cannot tell by itself, but its peers can. Each start of an incarnation has a boot number,
//! which is raised durably before anything else, and a random start nonce. The node also counts what is durable
//! on its disk. Every member durably remembers the newest start of each incarnation that it heard of, and the highest
//! count.
//!
//! A node asks the members at its start, and repeats both numbers while it runs. Its disk is an old copy
//! ([`Superseded`]) if a member remembers a later incarnation, another start that is not older than this one, or a
//! higher count than this start found on the disk. Then the node has to begin a new incarnation.
//!
//! *Until a node knows that its disk is no old copy*, it does nothing that an old copy must not do. It gives no vote,
//! mints no versions under its incarnation, answers no strict reads, and does not count as sealed. It knows when a
//! majority of the other members have noted its start. After a while all members that answer are enough, if there is at
//! least one.
//!
//! So no node waits for ever. If no member answers, there is no majority to vote with, and no quorum to read with but
//! the node itself. Writes go on under a name that belongs to this start alone. If all nodes start at once, each
//! answers the others before it knows anything about itself.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_ring::NodeId;

use crate::{
    effect::{Effect, StoreRequest},
    held_responses::{HeldResponses, Released},
    input::DriverContext,
    message::{MaintenanceRequest, MaintenanceResponse},
    outbox::{Outbox, PendingIo, PendingRequest},
    stale_disk::nonces::{NONCES_KEY, Nonces},
};

/// The key under which the store keeps what this node remembers of others' starts.
pub const STARTS_KEY: &str = "starts";

/// How often the node asks members that have not answered, and tells members how much is durable here, in microseconds.
const REQUEST_INTERVAL_US: u64 = 500_000;
/// The same while that is urgent.
const HURRY_US: u64 = 50_000;
/// After this time the members that answer are enough, in microseconds.
const TIMEOUT_US: u64 = 5_000_000;
/// How often risen counts are written, in microseconds. If a crash of this node loses some, the other nodes still
/// remember them.
const FLUSH_US: u64 = 2_000_000;
/// How many incarnations of one node are remembered: the latest ones. If a node has had more, other nodes' notes still
/// tell it from its copies.
const INCARNATIONS_MAX: usize = 8;
/// How many incarnations are remembered in all. There are fewer nodes than this.
const ALL_MAX: usize = 16_384;

/// A start, as the node itself reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Started {
    /// The incarnation of its disk.
    pub incarnation: u64,
    /// The boot number: the number of this start within the incarnation, counted durably.
    pub boot: u64,
    /// The start nonce, a random number drawn at the start.
    pub nonce: u64,
    /// How much was durable when the node started. `u64::MAX` if the node keeps nothing.
    pub found: u64,
    /// How much is durable now.
    pub durable: u64,
}

/// What a start finds on its disk.
#[derive(Debug, Clone, Copy, Default)]
pub struct Found<'a> {
    /// Whether the incarnation begins with this start. Then there can be no other copy of it.
    pub born: bool,
    /// Whether the disk was empty.
    pub empty: bool,
    /// The value under [`STARTS_KEY`].
    pub starts: Option<&'a Bytes>,
    /// The value under [`CLEAR_KEY`](crate::CLEAR_KEY).
    pub clear: Option<&'a Bytes>,
    /// The value under [`NONCES_KEY`].
    pub nonces: Option<&'a Bytes>,
    /// The value under [`LOSSES_KEY`](crate::loss::LOSSES_KEY).
    pub losses: Option<&'a Bytes>,
    /// Whether the configuration says that the disk is younger than the cluster.
    pub replaces: bool,
    /// The time of the start, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
}

/// What a node remembers of another node's incarnation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Mark {
    /// The boot number of its newest start.
    pub boot: u64,
    /// The nonce of that start.
    pub nonce: u64,
    /// The most that was ever durable.
    pub durable: u64,
}

impl Mark {
    /// Whether the start that a node reports is neither the remembered one, nor can have followed from it.
    fn supersedes(&self, started: &Started) -> bool {
        let another = self.nonce != started.nonce || self.boot != started.boot;
        another && (self.boot >= started.boot || self.durable > started.found)
    }
}

/// This node's disk is an old copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Superseded {
    /// The member that remembers more.
    pub by: NodeId,
    /// The present start.
    pub started: Started,
    /// What that member remembers of the same incarnation. Empty if it remembers only a later one.
    pub mark: Mark,
    /// The highest incarnation of this node that any member remembers.
    pub newest_incarnation: u64,
}

impl std::fmt::Display for Superseded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { started, mark, newest_incarnation, .. } = self;
        if *newest_incarnation > started.incarnation {
            write!(
                f,
                "this disk is an old copy: it is in its life {}, and life {newest_incarnation} has been seen",
                started.incarnation
            )
        } else if mark.boot >= started.boot {
            let theirs = mark.boot;
            let ours = started.boot;
            write!(f, "this disk is an old copy: it was started {theirs} times already, and here it is start {ours}")
        } else {
            let theirs = mark.durable;
            let ours = started.found;
            write!(f, "this disk is an old copy: it had {theirs} durable commits once, and has {ours} here")
        }
    }
}

/// How far the own start nonce is on its way to the disk. Other nodes hear of it only when it is durable.
#[derive(Debug, Default, PartialEq, Eq)]
enum NonceWrite {
    #[default]
    Due,
    Submitted,
    Durable,
}

/// What a peer's report of its start has changed.
#[derive(PartialEq, Eq)]
enum Noted {
    /// A new start. It has to be durable before the peer gets its response.
    NewStart,
    /// At most the count of a known start.
    NoNewStart,
    /// Nothing, because too much is remembered already.
    NoRoom,
}

/// This node's own start, and what it remembers of other nodes' starts.
#[derive(Debug, Default)]
pub(crate) struct RollbackDetector {
    /// `None` if the driver reports no start.
    own: Option<Started>,
    /// Whether this node may do what an old copy must not do.
    verified: bool,
    /// Whether a majority has confirmed that, or no confirmation is needed.
    is_confirmed: bool,
    /// The time of the start.
    since: u64,
    nonces: Nonces,
    nonce_write: NonceWrite,
    /// The members that have noted this start, and have not objected.
    noted_by: BTreeSet<NodeId>,
    superseded: Option<Superseded>,
    /// The highest incarnation of this node that a member remembers.
    newest_incarnation: u64,
    next_request: u64,
    /// The durable amount that was last reported.
    reported_durable: u64,
    /// What this node remembers of others, by node and incarnation.
    marks: BTreeMap<(NodeId, u64), Mark>,
    /// The responses that wait until the marks are durable, each with its call.
    waiting: HeldResponses<(u64, MaintenanceResponse)>,
    /// Whether a count has risen since the marks were last given to the store.
    unwritten: bool,
    next_flush: u64,
    /// Whether counts are told and written without delay. See [`RollbackDetector::set_urgent`].
    urgent: bool,
    /// How often the marks were written since the durable amount was last reported.
    flushes: u64,
}

impl RollbackDetector {
    /// Whether this node may do what only the newest copy of its disk may do. A driver that reports no start has no
    /// disk that could be copied.
    pub fn is_verified(&self) -> bool {
        self.own.is_none() || self.verified
    }

    /// The newest incarnation of a node that is remembered. 0 means none.
    pub(crate) fn newest_incarnation(&self, node: NodeId) -> u64 {
        self.marks.range((node, 0)..=(node, u64::MAX)).next_back().map_or(0, |((_, incarnation), _)| *incarnation)
    }

    /// The newest incarnation of a node that is remembered besides this one.
    pub(crate) fn other_incarnation(&self, node: NodeId, than: u64) -> Option<u64> {
        let remembered = self.marks.range((node, 0)..=(node, u64::MAX)).map(|((_, incarnation), _)| *incarnation);
        remembered.rev().find(|incarnation| *incarnation != than)
    }

    /// Whether a member has noted this start, and has not objected.
    pub(crate) fn is_noted_by(&self, member: NodeId) -> bool {
        self.own.is_none() || self.noted_by.contains(&member)
    }

    /// Notes a start that a node reports.
    fn note(&mut self, node: NodeId, started: &Started) -> Noted {
        // A node that keeps nothing has no count that a later start must reach.
        let durable = if started.found == u64::MAX { 0 } else { started.durable };
        let mark = Mark { boot: started.boot, nonce: started.nonce, durable };
        let full = self.marks.len() >= ALL_MAX;
        match self.marks.get_mut(&(node, started.incarnation)) {
            // The reporting disk is an old copy. The mark stays, and the response tells that node so.
            Some(known) if known.supersedes(started) => return Noted::NoNewStart,
            Some(known) if known.nonce == mark.nonce && known.boot == mark.boot => {
                self.unwritten |= mark.durable > known.durable;
                known.durable = known.durable.max(mark.durable);
                return Noted::NoNewStart;
            }
            Some(known) => *known = Mark { durable: known.durable.max(mark.durable), ..mark },
            None if full => return Noted::NoRoom,
            None => {
                self.marks.insert((node, started.incarnation), mark);
                let incarnations = self.marks.range((node, 0)..=(node, u64::MAX));
                let oldest = *incarnations.clone().next().expect("one was added").0;
                if incarnations.count() > INCARNATIONS_MAX {
                    self.marks.remove(&oldest);
                }
            }
        }
        Noted::NewStart
    }

    /// The state at a start, from what the disk holds.
    ///
    /// # Errors
    /// What the disk holds is damaged. The text says so.
    pub(crate) fn new(started: Started, found: Found<'_>, now: u64) -> Result<Self, String> {
        let Found { born, starts, nonces, .. } = found;
        let marks = match starts {
            Some(bytes) => decode_marks(bytes).ok_or(
                "what this disk remembers of other nodes can't be read: nothing was changed; move the data directory \
                 away and let the node be rebuilt from its replicas",
            )?,
            None => BTreeMap::new(),
        };
        Ok(RollbackDetector {
            own: Some(started),
            verified: born,
            is_confirmed: born,
            since: now,
            nonces: Nonces::of(&started, nonces),
            reported_durable: started.durable,
            marks,
            next_request: now,
            ..RollbackDetector::default()
        })
    }

    /// This much is durable on this node's disk by now.
    pub(crate) fn on_durable(&mut self, durable: u64) {
        if let Some(own) = &mut self.own {
            own.durable = own.durable.max(durable);
        }
    }

    /// While a member is away, a write may have only two copies, and only the other copy's node can show that this one
    /// was rolled back. So the counts are then told and written at once.
    pub(crate) fn set_urgent(&mut self, urgent: bool) {
        self.urgent = urgent;
    }

    /// Whether versions may be named after this node's incarnation. That needs a majority of the other members that
    /// remember nothing to the contrary. If a name were given twice, a write would be lost. A node that reaches only a
    /// few members does not need the incarnation's name: each start has a name of its own.
    pub(crate) fn mints(&self) -> bool {
        self.own.is_none() || self.is_confirmed
    }

    /// Set if this node's disk is an old copy. Then it has to begin a new incarnation.
    pub(crate) fn superseded(&self) -> Option<&Superseded> {
        self.superseded.as_ref()
    }

    /// A node reports its start, and asks what this one remembers.
    pub(crate) fn on_peer_boot(&mut self, from: NodeId, call: u64, started: Started, out: &mut Outbox) {
        // The response has what was remembered before this start.
        let mark = self.marks.get(&(from, started.incarnation)).copied();
        let response = MaintenanceResponse::BootNoted { mark, newest_incarnation: self.newest_incarnation(from) };
        match self.note(from, &started) {
            Noted::NoRoom => out.push(Effect::Response { call, response: MaintenanceResponse::Unable }),
            Noted::NoNewStart if self.waiting.is_settled() => out.push(Effect::Response { call, response }),
            // A known start waits too, because the write that is under way may be its own.
            noted => {
                self.waiting.hold((call, response));
                if noted == Noted::NewStart || !self.waiting.is_writing() {
                    self.store_marks(out);
                }
            }
        }
    }

    /// The marks are durable, or could not be written.
    pub(crate) fn on_marks_stored(&mut self, is_durable: bool, out: &mut Outbox) {
        match self.waiting.on_write_ended(is_durable) {
            Released::Durable(responses) => {
                for (call, response) in responses {
                    out.push(Effect::Response { call, response });
                }
            }
            Released::NotStored(responses) => {
                for (call, _) in responses {
                    out.push(Effect::Response { call, response: MaintenanceResponse::Unable });
                }
            }
        }
        self.unwritten |= !is_durable;
        self.flushes += 1;
    }

    /// The own nonce is durable, or could not be written.
    pub(crate) fn on_nonce_stored(&mut self, is_durable: bool) {
        self.nonce_write = if is_durable { NonceWrite::Durable } else { NonceWrite::Due };
    }

    /// A member's response: what it remembers. Returns whether the verdict on the disk has changed.
    pub(crate) fn on_boot_noted(
        &mut self,
        from: NodeId,
        mark: Option<Mark>,
        newest_incarnation: u64,
        now: u64,
        others: &[NodeId],
    ) -> bool {
        let Some(started) = self.own else { return false };
        self.newest_incarnation = self.newest_incarnation.max(newest_incarnation);

        // An incarnation is over once another one has followed it, however much of it this disk has.
        let is_over = newest_incarnation > started.incarnation;
        let is_other_copy = mark.is_some_and(|mark| mark.supersedes(&started) || self.nonces.contradict(&mark));
        if is_over || is_other_copy {
            self.superseded = Some(Superseded {
                by: from,
                started,
                mark: mark.unwrap_or_default(),
                newest_incarnation: self.newest_incarnation,
            });
            // The node does nothing more under this incarnation, whatever was known before.
            self.verified = false;
            self.is_confirmed = false;
            return true;
        }
        self.noted_by.insert(from);
        self.verify(others, now)
    }

    /// Writes the counts that have risen, if it is time.
    pub(crate) fn flush_marks(&mut self, context: &DriverContext<'_>, out: &mut Outbox) {
        // An unbroken chain of overlapping writes would hold the responses for ever.
        if self.waiting.is_writing() && !self.waiting.is_settled() {
            return;
        }
        if self.unwritten && (self.urgent || context.now >= self.next_flush) {
            self.next_flush = context.now.saturating_add(FLUSH_US);
            self.store_marks(out);
        }
    }

    /// Stores the start nonce, then reports this start to the other members.
    pub(crate) fn announce(&mut self, others: &[NodeId], context: &DriverContext<'_>, out: &mut Outbox) {
        let Some(own) = self.own else { return };
        if self.superseded.is_some() {
            return;
        }

        if self.nonce_write == NonceWrite::Due {
            self.nonce_write = NonceWrite::Submitted;
            let value = self.nonces.encode();
            out.store(PendingIo::Nonces, StoreRequest::Put { key: NONCES_KEY, value });
        }
        if self.nonce_write != NonceWrite::Durable {
            return;
        }

        // Commits of marks don't count, or two idle nodes would keep each other writing.
        let has_new_writes = own.durable > self.reported_durable + self.flushes;
        // The last report was `REQUEST_INTERVAL_US` before `next_request`.
        let hurries =
            self.urgent && has_new_writes && context.now + REQUEST_INTERVAL_US >= self.next_request + HURRY_US;
        if context.now < self.next_request && !hurries {
            return;
        }

        self.flushes = 0;
        self.next_request = context.now.saturating_add(REQUEST_INTERVAL_US);
        let has_grown = own.durable > self.reported_durable;
        self.reported_durable = own.durable;
        for &id in others {
            let is_due = has_grown || !self.noted_by.contains(&id);
            if is_due && !out.is_open(id, PendingRequest::Boot) {
                out.request(id, PendingRequest::Boot, MaintenanceRequest::Boot(own));
            }
        }
    }

    /// Counts the members that have noted this start. Returns whether that has just verified the disk.
    pub(crate) fn verify(&mut self, others: &[NodeId], now: u64) -> bool {
        if self.own.is_none() || self.is_confirmed || self.superseded.is_some() {
            return false;
        }

        let noted = others.iter().filter(|id| self.noted_by.contains(id)).count();
        let late = now >= self.since.saturating_add(TIMEOUT_US);
        self.is_confirmed = others.is_empty() || noted > others.len() / 2;
        if !self.verified && (self.is_confirmed || (late && noted > 0)) {
            self.verified = true;
            return true;
        }
        false
    }

    fn store_marks(&mut self, out: &mut Outbox) {
        self.unwritten = false;
        self.waiting.on_write_begun();
        let value = encode_marks(&self.marks);
        out.store(PendingIo::Marks, StoreRequest::Put { key: STARTS_KEY, value });
    }
}

/// `(id 16 | incarnation u64 | boot u64 | nonce u64 | durable u64)*`, big-endian.
fn encode_marks(marks: &BTreeMap<(NodeId, u64), Mark>) -> Bytes {
    let mut out = Vec::with_capacity(marks.len() * 48);
    for ((id, incarnation), mark) in marks {
        out.extend_from_slice(&id.0.to_be_bytes());
        for number in [*incarnation, mark.boot, mark.nonce, mark.durable] {
            out.extend_from_slice(&number.to_be_bytes());
        }
    }
    out.into()
}

fn decode_marks(bytes: &[u8]) -> Option<BTreeMap<(NodeId, u64), Mark>> {
    let (marks, []) = bytes.as_chunks::<48>() else { return None };
    let mark = |bytes: &[u8; 48]| {
        let (id, numbers) = bytes.split_first_chunk::<16>().expect("48 bytes");
        let mut numbers = numbers.as_chunks::<8>().0.iter().map(|number| u64::from_be_bytes(*number));
        let mut next = || numbers.next().expect("four numbers");
        let id = NodeId(u128::from_be_bytes(*id));
        let incarnation = next();
        let boot = next();
        let nonce = next();
        let durable = next();
        ((id, incarnation), Mark { boot, nonce, durable })
    };
    Some(marks.iter().map(mark).collect())
}
