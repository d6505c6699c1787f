//! Compares one partition with one peer, and fetches or sends what is missing, or both (§4.7, 4.9).
//!
//! Four things are comparisons: a partition's move to a new replica, anti-entropy between replicas, refilling a wiped
//! disk, and handing over what a former replica still has. The trees show what is missing. So a comparison that was
//! interrupted begins again and moves only the rest. If this node has nothing of the partition, it first copies the
//! partition page by page (`bulk.rs`).
//!
//! *Memory:* under way are one step down the tree, or up to `in_flight` fetches and pushes (`transfers.rs`), or one
//! page while those before it are merged. So memory holds `in_flight` times `fetch_bytes`, one more record for each,
//! and the differences that one reply can name.
//!
//! *Pace:* steps down the tree cost nothing. Keys and states are moved only within what [`Comparison::grant`] allowed.
//! When that is used up, the comparison sends one [`ComparisonEffect::NeedsBudget`]. It may exceed the budget by one
//! record, which is paid off first.
//!
//! A comparison does not look into states, does not find out which nodes are up, and does not retry. It ends at the
//! first sign of trouble.

mod bulk;
mod requester;
mod transfers;

use dynamo_merkle::{self as merkle, Call, Cursor, Ending, Entry, Initiator, Key, LeafRead, PeerError, Shape, Tree};
use smallvec::SmallVec;

use crate::message::{
    MergeRefusal, Page, Record, Refused, StoreFailed, Stored, SyncRequest, SyncRequestBody, SyncResponse,
    SyncResponseBody,
};
use bulk::Bulk;
use requester::Requester;
use transfers::Transfers;

/// Bounds of a comparison.
#[derive(Clone, Copy, Debug)]
pub struct ComparisonSettings {
    /// Bounds of the exchange. Its `reply_timeout_us` is not used. Its `requests_max` limits the steps down the tree,
    /// and the pages of a bulk copy as well.
    pub exchange: merkle::Settings,
    /// The shape of this node's trees.
    pub shape: Shape,
    /// The most keys that are fetched or pushed at once; 1 to [`merkle::ENTRIES_MAX`].
    pub fetch_keys: usize,
    /// The most bytes of keys and states that are fetched or pushed at once, or that a page has; at least 1. One more
    /// record may exceed this.
    pub fetch_bytes: u32,
    /// The most fetches and pushes at once, and the most pages that are being merged; at least 1.
    pub in_flight: usize,
    /// How long the peer may take to answer any request, in microseconds. After that the comparison ends.
    pub reply_timeout_us: u64,
}

impl ComparisonSettings {
    /// Up to four fetches or pushes at once of 64 keys or 1 MiB, a million steps, and ten seconds of silence.
    pub fn new(hash: merkle::KeyHash, shape: Shape) -> ComparisonSettings {
        ComparisonSettings {
            exchange: merkle::Settings { requests_max: 1_000_000, ..merkle::Settings::new(hash) },
            shape,
            fetch_keys: 64,
            fetch_bytes: 1 << 20,
            in_flight: 4,
            reply_timeout_us: 10_000_000,
        }
    }

    fn clamped(self) -> ComparisonSettings {
        ComparisonSettings {
            exchange: merkle::Settings { reply_timeout_us: self.reply_timeout_us, ..self.exchange },
            fetch_keys: self.fetch_keys.clamp(1, merkle::ENTRIES_MAX),
            fetch_bytes: self.fetch_bytes.max(1),
            in_flight: self.in_flight.max(1),
            ..self
        }
    }
}

/// The purpose of a comparison.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// This node gets everything that the peer has.
    Pull,
    /// The peer gets everything that this node has.
    Push,
    /// Both.
    Both,
}

/// What the driver of the asking side has to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ComparisonEffect {
    /// Send a request to the peer. Pass its response to [`Comparison::on_reply`].
    Request(SyncRequest),
    /// Read keys of a leaf, then call [`Comparison::on_leaf`].
    ReadLeaf(LeafRead),
    /// Read this node's own states of these keys, to push them. Then call [`Comparison::on_records`].
    ReadRecords {
        /// Comes back with the states.
        io_id: u32,
        /// The keys of the records to read from this node's store.
        keys: Vec<Key>,
        /// No further state is needed once there are this many bytes. The first one is needed in any case.
        bytes_max: u32,
    },
    /// Check each record like one that comes with a write, merge them all durably, then call [`Comparison::on_merged`].
    Merge {
        /// Comes back when it is done.
        io_id: u32,
        /// The peer's records.
        records: Vec<Record>,
    },
    /// There is something to move, and no budget left. Call [`Comparison::grant`]. This comes once, until budget was
    /// granted.
    NeedsBudget,
    /// Always the last effect. The machine may be dropped. Reads and merges that are under way need not be reported any
    /// more.
    Finished(ComparisonOutcome),
}

/// Effects in the order in which to carry them out.
pub type ComparisonEffects = SmallVec<ComparisonEffect, 4>;

/// The result of a comparison.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ComparisonOutcome {
    /// How it ended.
    pub ended: Ended,
    /// What it moved.
    pub moved: Moved,
}

/// What a comparison has moved so far. Bytes are those of keys and states.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Moved {
    /// Keys that were merged durably at this node.
    pub fetched: u64,
    /// Their bytes.
    pub fetched_bytes: u64,
    /// Keys that were merged durably at the peer.
    pub pushed: u64,
    /// Their bytes.
    pub pushed_bytes: u64,
    /// Requests of any kind.
    pub requests: u32,
}

/// How a comparison ended. What was merged stays in any case.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ended {
    /// The whole tree was compared. Everything that this node asked for was merged durably here, and the peer has
    /// acknowledged everything that was to be sent.
    Complete {
        /// Whether the peer had sealed the partition for this epoch throughout, from the first response on. Then a
        /// complete pull has brought everything that the peer will ever apply in this epoch.
        sealed: bool,
        /// Whether every response said that the peer is complete: it has everything that it ever acknowledged.
        peer_is_complete: bool,
        /// Whether there was no difference at all.
        equal: bool,
    },
    /// The whole tree was compared, but some keys could not be read or merged at one of the sides (damaged, refused).
    Partial {
        /// How many keys. At least one.
        keys: u64,
    },
    /// The peer refused.
    Refused {
        /// The peer's epoch. If it is greater than this node's, there is a newer ring to fetch.
        epoch: u64,
        /// Why.
        reason: Refused,
    },
    /// The peer did not answer in time.
    Silent,
    /// The peer cannot be reached.
    Unreachable,
    /// This node's own epoch switched. Or this node has sealed the partition, and something had to be merged here.
    Outdated,
    /// This node's own store failed, or its disk is full.
    Failed,
    /// The comparison took more steps or pages than the settings allow.
    TooLong,
    /// The peer sent something impossible. Close the connection.
    Broken(PeerError),
}

#[derive(Debug)]
enum Phase {
    /// Not started. `resume` is where an interrupted bulk copy goes on.
    New {
        resume: Option<Key>,
    },
    Bulk(Bulk),
    /// The two trees are compared, and the differences are moved.
    Exchange,
    Finished,
}

/// Compares a partition with a peer's, and moves what differs.
///
/// ```
/// use dynamo_merkle::{Shape, Tree};
/// use dynamo_ring::NodeId;
/// use dynamo_transfer::{
///     Comparison, ComparisonEffect, ComparisonEffects, ComparisonSettings, Ended, PartitionView, Purpose,
///     ResponderEffect, ResponderEffects, ResponderSettings, SyncResponder,
/// };
///
/// // This node and its peer have the same key, so a step down the tree is all it takes.
/// let hash = |key: &[u8]| {
///     key.iter().fold(0, |hash: u64, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15))
/// };
/// let settings = ComparisonSettings::new(hash, Shape::default());
/// let mut mine = Tree::new(Shape::default());
/// mine.apply(hash(b"cart/17"), None, Some(5));
/// let theirs = mine.clone();
///
/// let mut comparison = Comparison::new(1, 7, 3, Purpose::Both, settings);
/// let mut effects = ComparisonEffects::new();
/// comparison.start(&mine, 0, &mut effects);
/// let Some(ComparisonEffect::Request(request)) = effects.pop() else { panic!("a request to the peer") };
///
/// let exchange = settings.exchange;
/// let bounds = ResponderSettings { exchange, jobs_max: 64, jobs_per_peer_max: 8, bytes_max: 1 << 20 };
/// let mut responder = SyncResponder::new(bounds);
/// let mut replies = ResponderEffects::new();
/// let view = PartitionView { epoch: 3, sealed: true, is_complete: true, tree: Some(&theirs) };
/// responder.on_request(NodeId(2), 0, request, view, &mut replies)?;
/// let Some(ResponderEffect::Reply { response, .. }) = replies.pop() else { panic!("its response") };
///
/// comparison.on_reply(response, &mine, 10, &mut effects);
/// let Some(ComparisonEffect::Finished(outcome)) = effects.pop() else { panic!("the end") };
/// assert_eq!(outcome.ended, Ended::Complete { sealed: true, peer_is_complete: true, equal: true });
/// # Ok::<(), dynamo_merkle::PeerError>(())
/// ```
#[derive(Debug)]
pub struct Comparison {
    requester: Requester,
    purpose: Purpose,
    phase: Phase,
    initiator: Initiator,
    /// The step down the tree whose response is awaited.
    awaited_step: Option<u32>,
    /// Whether the initiator waits until the differences that it found are moved.
    settling: bool,
    transfers: Transfers,
    has_asked_for_budget: bool,
    /// Records that the bulk copy could not read or merge. The exchange mostly finds them again.
    bulk_failed_keys: u64,
    /// How far the bulk copy was if the comparison ended during it.
    interrupted_at: Option<Key>,
    // The fields of `Ended::Complete`. Each stays true until a response shows otherwise.
    sealed: bool,
    peer_is_complete: bool,
    equal: bool,
}

impl Comparison {
    /// A comparison that has not begun. No other comparison of this partition on the same connection may have the same
    /// `id`.
    pub fn new(id: u32, partition: u16, epoch: u64, purpose: Purpose, settings: ComparisonSettings) -> Comparison {
        let settings = settings.clamped();
        let call = Call { partition, exchange: id, step: 0 };
        Comparison {
            initiator: Initiator::new(partition, id, epoch, settings.shape, settings.exchange, Cursor::default()),
            requester: Requester::new(call, epoch, settings),
            purpose,
            phase: Phase::New { resume: None },
            awaited_step: None,
            settling: false,
            transfers: Transfers::default(),
            has_asked_for_budget: false,
            bulk_failed_keys: 0,
            interrupted_at: None,
            sealed: true,
            peer_is_complete: true,
            equal: true,
        }
    }

    /// Continues a bulk copy of this peer's partition that was interrupted: see [`Comparison::bulk_position`]. Call
    /// this before [`Comparison::start`].
    pub fn resume_bulk(&mut self, after: Key) {
        if let Phase::New { resume } = &mut self.phase {
            *resume = Some(after);
        }
    }

    /// Begins the comparison. Here and below, `tree` is this node's tree as it is now. It must have the shape that the
    /// settings name.
    pub fn start(&mut self, tree: &Tree, now: u64, effects: &mut ComparisonEffects) {
        let Phase::New { resume } = &mut self.phase else { return };
        let resume = resume.take();
        // An empty tree has the root 0. Every key would differ, so pages are cheaper than a descent.
        if self.purpose != Purpose::Push && (resume.is_some() || tree.root() == 0) {
            self.phase = Phase::Bulk(Bulk::new(resume));
        } else {
            self.begin_exchange(tree, now, effects);
        }
        self.advance(tree, now, effects);
    }

    /// Allows the comparison to move this many more bytes.
    pub fn grant(&mut self, bytes: u64, now: u64, effects: &mut ComparisonEffects) {
        self.requester.budget.grant(bytes);
        self.has_asked_for_budget = false;
        self.move_data(now, effects);
    }

    /// The budget that was granted and not used. After the end it can be given back.
    pub fn budget_left(&self) -> u64 {
        self.requester.budget.left()
    }

    /// What was moved so far.
    pub fn moved(&self) -> Moved {
        self.requester.moved
    }

    /// All keys up to this one were copied in bulk and are durable here. This is set during a bulk copy, and if the
    /// comparison ended during it.
    pub fn bulk_position(&self) -> Option<&Key> {
        if let Phase::Bulk(bulk) = &self.phase { bulk.merged_up_to() } else { self.interrupted_at.as_ref() }
    }

    /// Whether [`ComparisonEffect::Finished`] was pushed.
    pub fn is_finished(&self) -> bool {
        matches!(self.phase, Phase::Finished)
    }

    /// The peer's response. A response to another comparison, or one that is no longer awaited, is ignored.
    pub fn on_reply(&mut self, response: SyncResponse, tree: &Tree, now: u64, effects: &mut ComparisonEffects) {
        let SyncResponse { call, epoch, sealed, is_complete, body } = response;
        if self.is_finished() || !self.requester.is_own(call) {
            return;
        }
        self.sealed &= sealed;
        self.peer_is_complete &= is_complete;

        let result = match body {
            SyncResponseBody::Refused(reason) => return self.finish(Ended::Refused { epoch, reason }, effects),
            _ if epoch != self.requester.epoch => {
                return self.finish(Ended::Refused { epoch, reason: Refused::Epoch }, effects);
            }
            SyncResponseBody::Tree(response) => self.on_tree(call, response, tree, now, effects),
            SyncResponseBody::Fetched(states) => {
                self.transfers.on_fetched(call.step, states, &mut self.requester, effects)
            }
            SyncResponseBody::Pushed { refused } => self.transfers.on_pushed(call.step, refused, &mut self.requester),
            SyncResponseBody::Page(page) => self.on_page(call.step, page, effects),
        };
        match result {
            Ok(()) => self.advance(tree, now, effects),
            Err(error) => self.finish(Ended::Broken(error), effects),
        }
    }

    /// The response to [`ComparisonEffect::ReadLeaf`]: keys in order, and whether the leaf has no more.
    pub fn on_leaf(
        &mut self,
        io_id: u32,
        page: Result<(Vec<Entry>, bool), StoreFailed>,
        now: u64,
        effects: &mut ComparisonEffects,
    ) {
        if self.is_finished() {
            return;
        }
        let mut tree_effects = merkle::Effects::new();
        match page {
            Ok((entries, end)) => self.initiator.on_leaf_page(io_id, entries, end, now, &mut tree_effects),
            Err(StoreFailed) => self.initiator.on_leaf_failed(io_id, &mut tree_effects),
        }
        self.carry_out(tree_effects, effects);
    }

    /// The response to [`ComparisonEffect::ReadRecords`]: the states of the first, or first few, of the keys, at least
    /// one.
    pub fn on_records(
        &mut self,
        io_id: u32,
        states: Result<Vec<Stored>, StoreFailed>,
        tree: &Tree,
        now: u64,
        effects: &mut ComparisonEffects,
    ) {
        if self.is_finished() {
            return;
        }
        match states {
            Ok(states) => {
                self.transfers.on_records(io_id, states, &mut self.requester, now, effects);
                self.advance(tree, now, effects);
            }
            Err(StoreFailed) => self.finish(Ended::Failed, effects),
        }
    }

    /// The response to [`ComparisonEffect::Merge`]: everything is durable at this node, or it is not.
    pub fn on_merged(
        &mut self,
        io_id: u32,
        merged: Result<(), MergeRefusal>,
        tree: &Tree,
        now: u64,
        effects: &mut ComparisonEffects,
    ) {
        if self.is_finished() {
            return;
        }
        let refused = match merged {
            Ok(()) => 0,
            Err(MergeRefusal::Some { keys }) => keys,
            Err(MergeRefusal::Sealed | MergeRefusal::Outdated { .. }) => return self.finish(Ended::Outdated, effects),
            Err(MergeRefusal::DiskFull | MergeRefusal::Failed) => return self.finish(Ended::Failed, effects),
        };
        match &mut self.phase {
            Phase::Bulk(bulk) => bulk.on_merged(io_id, refused, &mut self.requester),
            _ => self.transfers.on_merged(io_id, refused, &mut self.requester),
        }
        self.advance(tree, now, effects);
    }

    /// The peer cannot be reached, or the connection that carried the requests broke.
    pub fn on_lost(&mut self, effects: &mut ComparisonEffects) {
        self.finish(Ended::Unreachable, effects);
    }

    /// This node has a ring of this epoch. If the comparison has another one, it ends.
    pub fn on_epoch(&mut self, epoch: u64, effects: &mut ComparisonEffects) {
        if epoch != self.requester.epoch {
            self.finish(Ended::Outdated, effects);
        }
    }

    /// Time has passed; see [`Comparison::next_time`]. A call that is too early does nothing.
    pub fn on_time(&mut self, now: u64, effects: &mut ComparisonEffects) {
        if self.next_time().is_some_and(|due| due <= now) {
            self.finish(Ended::Silent, effects);
        }
    }

    /// When to call [`Comparison::on_time`] next. None while the comparison does not wait for the peer.
    pub fn next_time(&self) -> Option<u64> {
        match &self.phase {
            Phase::New { .. } | Phase::Finished => None,
            Phase::Bulk(bulk) => bulk.next_time(),
            Phase::Exchange => self.initiator.next_time().into_iter().chain(self.transfers.next_time()).min(),
        }
    }

    fn on_page(&mut self, io_id: u32, page: Page, effects: &mut ComparisonEffects) -> Result<(), PeerError> {
        if let Phase::Bulk(bulk) = &mut self.phase {
            let had_records = bulk.on_page(io_id, page, &mut self.requester, effects)?;
            self.equal &= !had_records;
        }
        Ok(())
    }

    fn on_tree(
        &mut self,
        call: Call,
        response: merkle::TreeResponseBody,
        tree: &Tree,
        now: u64,
        effects: &mut ComparisonEffects,
    ) -> Result<(), PeerError> {
        // A response that comes late or twice is no error.
        if self.awaited_step != Some(call.step) {
            return Ok(());
        }
        self.awaited_step = None;

        let mut tree_effects = merkle::Effects::new();
        self.initiator.on_reply(merkle::TreeResponse { call, body: response }, tree, now, &mut tree_effects)?;
        self.carry_out(tree_effects, effects);
        Ok(())
    }

    fn begin_exchange(&mut self, tree: &Tree, now: u64, effects: &mut ComparisonEffects) {
        self.phase = Phase::Exchange;
        let mut tree_effects = merkle::Effects::new();
        self.initiator.start(tree, now, &mut tree_effects);
        self.carry_out(tree_effects, effects);
    }

    /// Carries out what the initiator wants.
    fn carry_out(&mut self, tree_effects: merkle::Effects, effects: &mut ComparisonEffects) {
        let mut want = Vec::new();
        let mut offer = Vec::new();
        for effect in tree_effects {
            match effect {
                merkle::Effect::Send(merkle::TreeRequest { call, epoch, shape, body }) => {
                    self.awaited_step = Some(call.step);
                    let body = SyncRequestBody::Tree { shape, body };
                    self.requester.send(SyncRequest { call, epoch, body }, effects);
                }
                merkle::Effect::ReadLeaf(read) => effects.push(ComparisonEffect::ReadLeaf(read)),
                merkle::Effect::Want(differences) => want = differences,
                merkle::Effect::Offer(differences) => offer = differences,
                merkle::Effect::Finished(ending) => return self.finish(self.ended(ending), effects),
            }
        }
        if want.is_empty() && offer.is_empty() {
            return;
        }

        self.settling = true;
        self.equal = false;
        match self.purpose {
            Purpose::Pull => offer.clear(),
            Purpose::Push => want.clear(),
            Purpose::Both => {}
        }
        self.transfers.add(want, offer);
    }

    fn ended(&self, ending: Ending) -> Ended {
        // The exchange meets the keys again that the bulk copy could not get, unless they were repaired meanwhile. So
        // the larger number counts.
        let failed_keys = self.transfers.failed_keys.max(self.bulk_failed_keys);
        match ending {
            Ending::Complete if failed_keys > 0 => Ended::Partial { keys: failed_keys },
            Ending::Complete => {
                assert!(self.transfers.is_idle(), "a comparison is complete only when all its transfers are durable");
                Ended::Complete { sealed: self.sealed, peer_is_complete: self.peer_is_complete, equal: self.equal }
            }
            Ending::Paused => Ended::TooLong,
            Ending::Outdated => Ended::Outdated,
            Ending::Silent => Ended::Silent,
            Ending::Failed => Ended::Failed,
            Ending::Refused { .. } => unreachable!("refusals are not handed to the exchange"),
        }
    }

    /// Continues as far as possible.
    fn advance(&mut self, tree: &Tree, now: u64, effects: &mut ComparisonEffects) {
        self.move_data(now, effects);
        if let Phase::Bulk(bulk) = &self.phase
            && bulk.is_done()
        {
            self.bulk_failed_keys = bulk.failed_keys;
            self.begin_exchange(tree, now, effects);
        }

        // All differences so far are moved, so the initiator may look for more.
        while self.settling && self.transfers.is_idle() && !self.is_finished() {
            self.settling = false;
            let mut tree_effects = merkle::Effects::new();
            self.initiator.on_settled(tree, now, &mut tree_effects);
            self.carry_out(tree_effects, effects);
            self.move_data(now, effects);
        }
    }

    /// Requests data and sends data, as far as `in_flight` and the budget allow.
    fn move_data(&mut self, now: u64, effects: &mut ComparisonEffects) {
        let wants_budget = match &mut self.phase {
            Phase::Bulk(_) if self.requester.moved.requests >= self.requester.settings.exchange.requests_max => {
                return self.finish(Ended::TooLong, effects);
            }
            Phase::Bulk(bulk) => bulk.advance(&mut self.requester, now, effects),
            Phase::Exchange => self.transfers.advance(&mut self.requester, now, effects),
            Phase::New { .. } | Phase::Finished => false,
        };
        if wants_budget && !self.has_asked_for_budget {
            self.has_asked_for_budget = true;
            effects.push(ComparisonEffect::NeedsBudget);
        }
    }

    fn finish(&mut self, ended: Ended, effects: &mut ComparisonEffects) {
        if !self.is_finished() {
            self.interrupted_at = self.bulk_position().cloned();
            self.phase = Phase::Finished;
            self.transfers = Transfers::default();
            effects.push(ComparisonEffect::Finished(ComparisonOutcome { ended, moved: self.requester.moved }));
        }
    }
}
