//! Collects tombstones, and the names of actors that are gone, once it is proven that a deleted key cannot come back
//! (§4.4).
//!
//! Collection goes in *rounds*. One member calls a round and asks all members, stage by stage (`collect/caller.rs`):
//! 1. The owner of each token finds what is spent in its partition, and asks the other homes whether they have exactly
//!    that (`collect/owner.rs`).
//! 2. All members say for which partitions they hold nothing for others.
//! 3. The register switches the epoch and keeps all owners. This switch is the *barrier*. A node that goes by the new
//!    epoch takes nothing older any more, neither as a home nor as a hint.
//! 4. When all members go by the new epoch and have held nothing in between, no state is left anywhere that is older
//!    than what the homes agreed on.
//! 5. The owners have the homes remove what they agreed on, at any later time.
//!
//! The proof is in docs/internals/PROTOCOL.md.
//!
//! No answer in a round is stored on disk. If a member restarts, it is another process, and the round is void.

mod caller;
mod message;
mod owner;

use std::collections::{BTreeMap, BTreeSet};

use dynamo_merkle::Tree;
use dynamo_ring::{NodeId, Partition};

pub use self::message::{Item, Items, RoundAsk, RoundReply, Stage};
pub(crate) use self::message::{decode_same, encode_same};
use self::{
    caller::Caller,
    owner::{Listing, Sweep},
};
use crate::{
    effect::{Effects, StoreAsk, StoreDone},
    maintenance::{Asked, Maintenance, OWN_REQUEST, Situation, Ticket, with_tree},
    message::Answer,
};

/// How often a node that left asks to be released, in microseconds.
const RELEASE_US: u64 = 1_000_000;

/// The purpose of a disk operation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    /// A page of the owner's listing, for this round.
    Page(u64),
    /// A question of another home: its call, the version, the partition and the digests.
    Held { call: u64, version: u64, partition: u16, digests: Vec<u64> },
    /// The first look at the hints, for this round.
    Promise(u64),
    /// The second look, for this round.
    Passed(u64),
    /// A removal at this node, and the call to answer, if another node asked for it.
    Removed(Option<u64>),
    /// Whether this node, which left, still holds hints.
    Release,
}

/// What collection has done since the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Figures {
    /// Rounds that this node called and that ended with something removed.
    pub rounds: u64,
    /// Rounds that this node called and gave up.
    pub given_up: u64,
    /// Tombstones that were removed at this node.
    pub collected: u64,
    /// Records from which the names of actors that are gone were removed at this node.
    pub pruned: u64,
}

/// The state of tombstone collection, for people.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CollectStatus {
    /// What was done so far.
    pub figures: Figures,
    /// The stage of the round that this node calls. Empty if it calls none.
    pub stage: &'static str,
    /// The stage in which the last round was given up. Empty if none was.
    pub given_up_at: &'static str,
    /// The nodes on which a round waits, or because of which the last one failed: members that do not answer or hold
    /// hints, and nodes that left and still hold something.
    pub waiting_for: BTreeSet<NodeId>,
}

/// This node's part in tombstone collection.
pub(crate) struct Collecting {
    /// A random number for this run of the process.
    boot: u64,
    caller: Option<Caller>,
    not_before: u64,
    part: Option<Part>,
    sweep: Option<Sweep>,
    figures: Figures,
    given_up_at: &'static str,
    waiting_for: BTreeSet<NodeId>,
    next_release: u64,
}

/// This node's part in one round.
#[derive(Debug)]
struct Part {
    round: u64,
    version: u64,
    listing: Listing,
    promise: Promise,
    passed: Passed,
}

/// This node's promise that it holds nothing for others.
#[derive(Debug)]
enum Promise {
    Not,
    Asked,
    /// For keys of these partitions. `kept` says how often hints had been stored by then.
    Given {
        clear: BTreeSet<u16>,
        kept: BTreeMap<u16, u64>,
    },
}

/// Whether the promise still held after the epoch switch.
#[derive(Debug)]
enum Passed {
    Not,
    Asked,
    /// It held for these partitions.
    Said(BTreeSet<u16>),
}

impl Collecting {
    pub(crate) fn new(boot: u64, first_at: u64) -> Collecting {
        Collecting {
            boot,
            caller: None,
            not_before: first_at,
            part: None,
            sweep: None,
            figures: Figures::default(),
            given_up_at: "",
            waiting_for: BTreeSet::new(),
            next_release: 0,
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        let listing = self.part.as_ref().is_some_and(|part| !part.listing.is_done());
        self.caller.is_some() || listing || self.sweep.as_ref().is_some_and(|sweep| !sweep.done)
    }

    /// Records of a partition are being deleted. So the node can no longer say that it never had any.
    pub(crate) fn forgets(&mut self, partition: u16) {
        if let Some(Part { promise: Promise::Given { clear, .. }, .. }) = &mut self.part {
            clear.remove(&partition);
        }
    }
}

impl Maintenance {
    /// The state of tombstone collection.
    pub fn collecting(&self) -> CollectStatus {
        CollectStatus {
            figures: self.collecting.figures,
            stage: self.collecting.caller.as_ref().map_or("", Caller::stage),
            given_up_at: self.collecting.given_up_at,
            waiting_for: self.collecting.waiting_for.clone(),
        }
    }

    /// Continues everything that can continue.
    pub(crate) fn collect_on(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        self.call_round(at, effects);
        self.list_on(at, effects);
        self.sweep_on(at, effects);
    }

    /// The answer of a member or a home. None means that there will be none.
    pub(crate) fn collect_answered(&mut self, from: NodeId, asked: Asked, answer: Option<Answer>, at: &Situation<'_>) {
        match (asked, answer) {
            (Asked::Round, Some(Answer::Round(reply))) => self.round_replied(from, reply, at),
            (Asked::Held(round), Some(Answer::Held { version, same })) => self.held(round, from, Some((version, same))),
            (Asked::Held(round), _) => self.held(round, from, None),
            (Asked::Collect, Some(Answer::Collected { changed })) => self.swept(from, Some(changed)),
            (Asked::Collect, _) => self.swept(from, None),
            _ => {}
        }
    }

    /// The store has done what it was asked to do.
    pub(crate) fn collect_stored(&mut self, step: Step, done: StoreDone, at: &Situation<'_>, effects: &mut Effects) {
        match step {
            Step::Page(round) => self.listed(round, done, effects),
            Step::Held { call, version, partition, digests } => {
                self.held_here(call, (version, partition, digests), done, effects);
            }
            Step::Promise(round) => self.promised(round, done, at),
            Step::Passed(round) => self.passed(round, done, at),
            Step::Removed(call) => self.removed(call, done, effects),
            Step::Release => self.release(done, at, effects),
        }
    }

    /// This node's part in a stage, as far as it has come.
    pub(crate) fn round_part(&mut self, ask: RoundAsk, at: &Situation<'_>, effects: &mut Effects) -> RoundReply {
        let RoundAsk { round, version, stage, partitions } = ask;
        let mut reply = RoundReply {
            round,
            version: self.version(),
            stage,
            boot: self.collecting.boot,
            done: false,
            found: 0,
            more: false,
            partitions: BTreeSet::new(),
        };
        let current = version == self.version() && self.learning.is_none();
        match stage {
            Stage::Open => reply.done = current && self.ring_config().change().is_none(),
            Stage::List if current => self.list(round, at, &mut reply),
            Stage::Promise if current => self.promise(round, &mut reply, effects),
            Stage::Passed if current => self.pass(round, &mut reply, effects),
            Stage::Collect => self.collect(round, &partitions, &mut reply),
            Stage::List | Stage::Promise | Stage::Passed => {}
        }
        reply
    }

    fn list(&mut self, round: u64, at: &Situation<'_>, reply: &mut RoundReply) {
        if self.collecting.part.as_ref().is_none_or(|part| part.round != round) {
            let ring_config = self.ring_config().clone();
            let ring = ring_config.ring();
            let owned = ring.partitions().iter().filter(|partition| ring.owner(*partition).id == self.me);
            let listing = Listing::new(owned.map(|partition| partition.0));
            let (promise, passed) = (Promise::Not, Passed::Not);
            self.collecting.part = Some(Part { round, version: self.version(), listing, promise, passed });
            // Another node may call the next round, so this node does not call one at once, whichever node called this
            // one.
            self.collecting.not_before = at.now.saturating_add(self.settings.collect_every_us);
        }
        if let Some(part) = &self.collecting.part {
            (reply.done, reply.found, reply.more) = (part.listing.is_done(), part.listing.found, part.listing.more);
            reply.partitions = part.listing.agreed.keys().copied().collect();
        }
    }

    fn promise(&mut self, round: u64, reply: &mut RoundReply, effects: &mut Effects) {
        let Some(part) = self.collecting.part.as_mut().filter(|part| part.round == round) else { return };
        match &part.promise {
            Promise::Not => {
                part.promise = Promise::Asked;
                self.store(Ticket::Round(Step::Promise(round)), StoreAsk::Hinted, effects);
            }
            Promise::Asked => {}
            Promise::Given { clear, .. } => (reply.done, reply.partitions) = (true, clear.clone()),
        }
    }

    /// The partitions of which this node has nothing except what it has as a home.
    fn empty_handed(&self, at: &Situation<'_>) -> BTreeSet<u16> {
        let ring = self.ring_config().ring();
        let free = |partition: &Partition| {
            let empty = || with_tree(at.trees, partition.0, |tree| tree.root() == 0);
            !self.leftovers.contains_key(&partition.0) && (ring.is_home(*partition, self.me) || empty())
        };
        ring.partitions().iter().filter(free).map(|partition| partition.0).collect()
    }

    fn promised(&mut self, round: u64, done: StoreDone, at: &Situation<'_>) {
        let mut clear = self.empty_handed(at);
        let version = self.version();
        let Some(part) = self.collecting.part.as_mut().filter(|part| part.round == round) else { return };
        part.promise = match done {
            // The statement holds only for the version in which the round began.
            StoreDone::Hinted { kept, held } if version == part.version => {
                clear.retain(|partition| !held.contains(partition));
                Promise::Given { clear, kept }
            }
            _ => Promise::Not,
        };
    }

    fn pass(&mut self, round: u64, reply: &mut RoundReply, effects: &mut Effects) {
        if self.ring_config().last_barrier().round != round {
            return;
        }
        let Some(part) = self.collecting.part.as_mut().filter(|part| part.round == round) else { return };
        match &part.passed {
            Passed::Not => {
                part.passed = Passed::Asked;
                // The floor is durable by now, and what was applied before it is counted.
                self.store(Ticket::Round(Step::Passed(round)), StoreAsk::Hinted, effects);
            }
            Passed::Asked => {}
            Passed::Said(still) => (reply.done, reply.partitions) = (true, still.clone()),
        }
    }

    fn passed(&mut self, round: u64, done: StoreDone, at: &Situation<'_>) {
        let mut still = self.empty_handed(at);
        let Some(part) = self.collecting.part.as_mut().filter(|part| part.round == round) else { return };
        part.passed = match (done, &part.promise) {
            (StoreDone::Hinted { kept, .. }, Promise::Given { clear, kept: before }) => {
                still.retain(|partition| clear.contains(partition) && kept.get(partition) == before.get(partition));
                Passed::Said(still)
            }
            _ => Passed::Not,
        };
    }

    fn collect(&mut self, round: u64, partitions: &BTreeSet<u16>, reply: &mut RoundReply) {
        let Some(part) = self.collecting.part.as_mut().filter(|part| part.round == round) else {
            // This node was restarted since. What it had found waits for the next round.
            reply.done = true;
            return;
        };
        if matches!(part.passed, Passed::Said(_)) {
            part.passed = Passed::Not;
            let agreed = std::mem::take(&mut part.listing.agreed);
            let passed = agreed.into_iter().filter(|(partition, _)| partitions.contains(partition));
            let pages = passed.flat_map(|(partition, pages)| pages.into_iter().map(move |page| (partition, page)));
            self.collecting.sweep = Some(Sweep::new(pages.collect()));
        }
        reply.done = self.collecting.sweep.as_ref().is_none_or(|sweep| sweep.done);
    }

    /// A node that left, and holds nothing for others any more, asks to be released.
    pub(crate) fn ask_to_be_released(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        if at.now >= self.collecting.next_release && self.may_be_released(at) {
            self.collecting.next_release = at.now.saturating_add(RELEASE_US);
            self.store(Ticket::Round(Step::Release), StoreAsk::Hinted, effects);
        }
    }

    fn may_be_released(&self, at: &Situation<'_>) -> bool {
        let ring_config = self.ring_config();
        let empty = |partition: Partition| with_tree(at.trees, partition.0, |tree: &Tree| tree.root() == 0);
        ring_config.leavers().contains(&self.me)
            && ring_config.change().is_none()
            && self.learning.is_none()
            && !self.registry.is_changing()
            && self.leftovers.is_empty()
            && ring_config.ring().partitions().iter().all(empty)
    }

    fn release(&mut self, done: StoreDone, at: &Situation<'_>, effects: &mut Effects) {
        let nothing = matches!(done, StoreDone::Hinted { held, .. } if held.is_empty());
        if !nothing || !self.may_be_released(at) {
            return;
        }
        if let Some(ring_config) = self.ring_config().release(&[self.me]) {
            self.change(OWN_REQUEST, self.version(), ring_config, at, effects);
        }
    }
}
