//! Rollback detection: finds disks that are old copies of themselves, because they were rolled back to a snapshot, or
//! were copied and started beside the original.
//!
//! Such a disk cannot tell by itself, but its peers can. Each start of an incarnation has a boot number (`generation`),
//! which is raised durably before anything else, and a random start nonce (`lot`). The node also counts what is durable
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
use std::sync::Arc;

use bytes::Bytes;
use dynamo_ring::NodeId;

use crate::{
    doubt::Doubt,
    effect::{Effect, Effects, StoreAsk},
    lots::{LOTS_KEY, Lots},
    maintenance::{Asked, Maintenance, Situation, Ticket},
    message::{Answer, Question},
};

/// The key under which the store keeps what this node remembers of others' starts.
pub const STARTS_KEY: &str = "starts";

/// How often the node asks members that have not answered, and tells members how much is durable here, in microseconds.
const ASK_US: u64 = 500_000;
/// After this time the members that answer are enough, in microseconds.
const PATIENCE_US: u64 = 5_000_000;
/// How often risen counts are written, in microseconds. If a crash of this node loses some, the other nodes still
/// remember them.
const FLUSH_US: u64 = 2_000_000;
/// How many incarnations of one node are remembered: the latest ones. If a node has had more, other nodes' notes still
/// tell it from its copies.
const LIVES_MAX: usize = 8;
/// How many incarnations are remembered in all. There are fewer nodes than this.
const ALL_MAX: usize = 16_384;

/// A start, as the node itself reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Started {
    /// The incarnation of its disk.
    pub life: u64,
    /// The boot number: the number of this start within the incarnation, counted durably.
    pub generation: u64,
    /// The start nonce, a random number drawn at the start.
    pub lot: u64,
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
    /// The value under [`LOTS_KEY`].
    pub lots: Option<&'a Bytes>,
}

/// What a node remembers of another node's incarnation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Mark {
    /// The boot number of its newest start.
    pub generation: u64,
    /// The nonce of that start.
    pub lot: u64,
    /// The most that was ever durable.
    pub durable: u64,
}

impl Mark {
    /// Whether the node that reports `started` is neither what this remembers, nor what followed from it.
    fn supersedes(&self, started: &Started) -> bool {
        let another = self.lot != started.lot || self.generation != started.generation;
        another && (self.generation >= started.generation || self.durable > started.found)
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
    pub newest_life: u64,
}

impl std::fmt::Display for Superseded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { started, mark, newest_life, .. } = self;
        if *newest_life > started.life {
            write!(
                f,
                "this disk is an old copy: it is in its life {}, and life {newest_life} has been seen",
                started.life
            )
        } else if mark.generation >= started.generation {
            let (theirs, ours) = (mark.generation, started.generation);
            write!(f, "this disk is an old copy: it was started {theirs} times already, and here it is start {ours}")
        } else {
            let (theirs, ours) = (mark.durable, started.found);
            write!(f, "this disk is an old copy: it had {theirs} durable commits once, and has {ours} here")
        }
    }
}

/// This node's own start, and what it remembers of other nodes' starts.
#[derive(Debug, Default)]
pub(crate) struct Recall {
    own: Option<Started>,
    /// Whether this node may do what an old copy must not do.
    known: bool,
    /// Whether a majority has confirmed that, or no confirmation is needed.
    sure: bool,
    since: u64,
    lots: Lots,
    /// Whether the own nonce is durable. Other nodes hear of it only then. None means that it is not being written.
    lot_kept: Option<bool>,
    noted_by: BTreeSet<NodeId>,
    superseded: Option<Superseded>,
    newest_life: u64,
    next_ask: u64,
    /// The durable amount that was last reported.
    told: u64,
    marks: BTreeMap<(NodeId, u64), Mark>,
    /// Answers that wait until the marks are durable.
    waiting: Vec<(u64, Answer)>,
    unwritten: bool,
    next_flush: u64,
}

impl Recall {
    /// Whether this node may do what only the newest copy of its disk may do. A driver that reports no start has no
    /// disk that could be copied.
    pub fn known(&self) -> bool {
        self.own.is_none() || self.known
    }

    /// The newest incarnation of a node that is remembered. 0 means none.
    pub(crate) fn newest_life(&self, node: NodeId) -> u64 {
        self.marks.range((node, 0)..=(node, u64::MAX)).next_back().map_or(0, |((_, life), _)| *life)
    }

    /// What is remembered of this incarnation, and the newest incarnation of the node.
    fn of(&self, node: NodeId, life: u64) -> (Option<Mark>, u64) {
        (self.marks.get(&(node, life)).copied(), self.newest_life(node))
    }

    /// Notes a start that a node reports. Returns whether this is news that has to be durable before the node gets its
    /// answer. None if too much is remembered already.
    fn note(&mut self, node: NodeId, started: &Started) -> Option<bool> {
        let durable = if started.found == u64::MAX { 0 } else { started.durable };
        let mark = Mark { generation: started.generation, lot: started.lot, durable };
        let full = self.marks.len() >= ALL_MAX;
        match self.marks.get_mut(&(node, started.life)) {
            Some(known) if known.supersedes(started) => return Some(false),
            Some(known) if known.lot == mark.lot && known.generation == mark.generation => {
                self.unwritten |= mark.durable > known.durable;
                known.durable = known.durable.max(mark.durable);
                return Some(false);
            }
            Some(known) => *known = Mark { durable: known.durable.max(mark.durable), ..mark },
            None if full => return None,
            None => {
                self.marks.insert((node, started.life), mark);
                let lives = self.marks.range((node, 0)..=(node, u64::MAX));
                let oldest = *lives.clone().next().expect("one was added").0;
                if lives.count() > LIVES_MAX {
                    self.marks.remove(&oldest);
                }
            }
        }
        Some(true)
    }
}

impl Maintenance {
    /// Says which start of its disk this is, and what it found there. Call this before anything else.
    ///
    /// # Errors
    /// What the disk holds is damaged. The text says so.
    pub fn started(&mut self, started: Started, found: Found<'_>, now: u64) -> Result<(), String> {
        let Found { born, empty, starts, clear, lots } = found;
        let marks = match starts {
            Some(bytes) => decode_marks(bytes).ok_or(
                "what this disk remembers of other nodes can't be read: nothing was changed; move the data directory away and let the node be rebuilt from its replicas",
            )?,
            None => BTreeMap::new(),
        };
        let told = started.durable;
        self.recall = Recall {
            own: Some(started),
            known: born,
            sure: born,
            since: now,
            lots: Lots::of(&started, lots),
            told,
            marks,
            next_ask: now,
            ..Recall::default()
        };
        self.registry.hold(!born);
        self.doubt = Doubt::of(started.life, empty, clear, now);
        Ok(())
    }

    /// This much is durable on this node's disk by now.
    pub fn on_durable(&mut self, durable: u64) {
        if let Some(own) = &mut self.recall.own {
            own.durable = own.durable.max(durable);
        }
    }

    /// Whether it is known that this node's disk is no old copy, as far as the members that answer remember.
    pub fn is_known(&self) -> bool {
        self.recall.known()
    }

    /// Whether versions may be named after this node's incarnation. That needs a majority of the other members that
    /// remember nothing to the contrary. If a name were given twice, a write would be lost. A node that reaches only a
    /// few members does not need the incarnation's name: each start has a name of its own.
    pub fn mints(&self) -> bool {
        self.recall.own.is_none() || self.recall.sure
    }

    /// Set if this node's disk is an old copy. Then it has to begin a new incarnation.
    pub fn superseded(&self) -> Option<&Superseded> {
        self.recall.superseded.as_ref()
    }

    /// A node reports its start, and asks what this one remembers.
    pub(crate) fn recalled(&mut self, from: NodeId, call: u64, started: Started, effects: &mut Effects) {
        let (mark, newest_life) = self.recall.of(from, started.life);
        let answer = Answer::Recalled { mark, newest_life };
        match self.recall.note(from, &started) {
            None => effects.push(Effect::Answer { call, answer: Answer::Unable }),
            Some(false) if self.recall.waiting.is_empty() => effects.push(Effect::Answer { call, answer }),
            Some(news) => {
                self.recall.waiting.push((call, answer));
                if news {
                    self.keep_marks(effects);
                }
            }
        }
    }

    /// The marks are durable, or could not be written.
    pub(crate) fn marks_kept(&mut self, kept: bool, effects: &mut Effects) {
        for (call, answer) in std::mem::take(&mut self.recall.waiting) {
            let answer = if kept { answer } else { Answer::Unable };
            effects.push(Effect::Answer { call, answer });
        }
        self.recall.unwritten |= !kept;
    }

    /// The own nonce is durable, or could not be written.
    pub(crate) fn lots_kept(&mut self, kept: bool) {
        self.recall.lot_kept = kept.then_some(true);
    }

    /// A member's answer: what it remembers.
    pub(crate) fn on_recalled(
        &mut self,
        from: NodeId,
        mark: Option<Mark>,
        newest_life: u64,
        now: u64,
        effects: &mut Effects,
    ) {
        let Some(started) = self.recall.own else { return };
        self.recall.newest_life = self.recall.newest_life.max(newest_life);
        // An incarnation is over once another one followed it, however much of it there is.
        let over = (newest_life > started.life).then(|| mark.unwrap_or_default());
        let another = |mark: &Mark| mark.supersedes(&started) || self.recall.lots.lack(mark);
        if let Some(mark) = mark.filter(another).or(over) {
            let newest_life = self.recall.newest_life;
            self.recall.superseded = Some(Superseded { by: from, started, mark, newest_life });
            // The node does nothing more under this incarnation, whatever was known before.
            (self.recall.known, self.recall.sure) = (false, false);
            self.registry.hold(true);
            return effects.push(Effect::Whole(Arc::new(self.whole().to_vec())));
        }
        self.recall.noted_by.insert(from);
        self.look_at_recall(now, effects);
    }

    /// Time has passed.
    pub(crate) fn recall_on(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        if self.recall.unwritten && at.now >= self.recall.next_flush {
            self.recall.next_flush = at.now.saturating_add(FLUSH_US);
            self.keep_marks(effects);
        }
        let Some(own) = self.recall.own.filter(|_| self.recall.superseded.is_none()) else { return };
        self.look_at_recall(at.now, effects);
        if self.recall.lot_kept.is_none() {
            self.recall.lot_kept = Some(false);
            let value = self.recall.lots.encode();
            self.store(Ticket::Lots, StoreAsk::Put { key: LOTS_KEY, value }, effects);
        }
        if at.now < self.recall.next_ask || self.recall.lot_kept != Some(true) {
            return;
        }
        self.recall.next_ask = at.now.saturating_add(ASK_US);
        let grown = own.durable > self.recall.told;
        self.recall.told = own.durable;
        for id in self.other_members() {
            let ask = grown || !self.recall.noted_by.contains(&id);
            if ask && !self.is_asked(id, Asked::Recall) {
                self.ask(id, Asked::Recall, Question::Recall(own), effects);
            }
        }
    }

    fn look_at_recall(&mut self, now: u64, effects: &mut Effects) {
        if self.recall.own.is_none() || self.recall.sure || self.recall.superseded.is_some() {
            return;
        }
        let others = self.other_members();
        let noted = others.iter().filter(|id| self.recall.noted_by.contains(id)).count();
        let late = now >= self.recall.since.saturating_add(PATIENCE_US);
        self.recall.sure = others.is_empty() || noted > others.len() / 2;
        if !self.recall.known && (self.recall.sure || (late && noted > 0)) {
            self.recall.known = true;
            self.registry.hold(false);
            effects.push(Effect::Whole(Arc::new(self.whole().to_vec())));
        }
    }

    /// The other members of the newest ring of which this node has heard, whether it has adopted that ring or not.
    pub(crate) fn other_members(&self) -> Vec<NodeId> {
        let withheld = self.doubt.withheld();
        let ring_config = withheld.as_ref().unwrap_or(self.ring_config());
        ring_config.ring().members().iter().map(|member| member.id).filter(|id| *id != self.me).collect()
    }

    fn keep_marks(&mut self, effects: &mut Effects) {
        self.recall.unwritten = false;
        let value = encode_marks(&self.recall.marks);
        self.store(Ticket::Marks, StoreAsk::Put { key: STARTS_KEY, value }, effects);
    }
}

/// `(id 16 | life u64 | generation u64 | lot u64 | durable u64)*`, big-endian.
fn encode_marks(marks: &BTreeMap<(NodeId, u64), Mark>) -> Bytes {
    let mut out = Vec::with_capacity(marks.len() * 48);
    for ((id, life), mark) in marks {
        out.extend_from_slice(&id.0.to_be_bytes());
        for number in [*life, mark.generation, mark.lot, mark.durable] {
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
        let (life, generation, lot, durable) = (next(), next(), next(), next());
        ((id, life), Mark { generation, lot, durable })
    };
    Some(marks.iter().map(mark).collect())
}
