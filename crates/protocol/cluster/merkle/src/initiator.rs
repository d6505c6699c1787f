//! The asking side of an exchange (§4.7): it goes down the tree to the leaves that differ, then page by page to the
//! keys.
//!
//! One request is under way at a time, so memory holds one message and the nodes still to be compared. Nodes are
//! compared in the order of leaves, so one [`Cursor`] says how far the exchange has come. The initiator hands out
//! differences as [`Effect::Want`] and [`Effect::Offer`], and goes on only when the driver has settled them. This paces
//! the exchange.
//!
//! *An exchange ends, whatever is written meanwhile.* Each response replaces nodes by deeper ones or moves the cursor
//! on, and nothing moves the cursor back. If a difference disappears during the descent, nothing is found further down,
//! which costs a few messages. A difference that appears behind the cursor is left to the next exchange. The number of
//! requests is bounded as well, so a peer that invents keys without end gains nothing.

use smallvec::SmallVec;

use crate::compare::{Compared, compare};
use crate::exchange::{Cursor, Difference, LeafRead, PeerError, Settings};
use crate::message::{
    Call, Entry, Key, LeafPage, NodeSums, Reason, TreeRequest, TreeRequestBody, TreeResponse, TreeResponseBody,
};
use crate::shape::{BITS_PER_LEVEL, FANOUT, Shape};
use crate::tree::Tree;

/// What the driver of the asking side has to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Send a request to the peer.
    Send(TreeRequest),
    /// Read keys of a leaf; answer with [`Initiator::on_leaf_page`] or [`Initiator::on_leaf_failed`].
    ReadLeaf(LeafRead),
    /// Ask the peer for its states of these keys and merge them, unless this node has the same state by now. The keys
    /// come from the peer, so check each like one that comes with a write.
    Want(Vec<Difference>),
    /// Send this node's states of these keys to the peer, to be merged there. A state need not be sent if it equals the
    /// peer's after the wanted keys were merged. Call [`Initiator::on_settled`] when all of both is done.
    Offer(Vec<Difference>),
    /// Always the last effect. The machine may be dropped.
    Finished(Ending),
}

/// Effects in the order in which to carry them out.
pub type Effects = SmallVec<Effect, 2>;

/// How an exchange ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// The whole tree was compared, from where it began.
    Complete,
    /// The limit on requests was reached. Continue at [`Initiator::cursor`] later.
    Paused,
    /// The peer does not take part.
    Refused {
        /// The peer's epoch. A greater one than this node's means that there is a newer ring to be had.
        epoch: u64,
        /// Why.
        reason: Reason,
    },
    /// This node's own epoch switched.
    Outdated,
    /// The peer did not answer in time.
    Silent,
    /// This node's own store could not be read.
    Failed,
}

/// What an exchange has done so far, for people and metrics.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// Requests sent.
    pub requests: u32,
    /// Inner nodes compared.
    pub nodes: u64,
    /// Keys sent to be compared.
    pub entries: u64,
    /// Keys wanted.
    pub wanted: u64,
    /// Keys offered.
    pub offered: u64,
}

/// A node of the tree, by its level and its index in that level.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Node {
    level: u8,
    index: u32,
}

#[derive(Debug)]
enum State {
    New,
    /// The peer compares the children of these inner nodes.
    AwaitingNodes {
        nodes: Vec<Node>,
        deadline_us: u64,
    },
    /// The store reads a leaf, which will follow `pages` in the next request.
    Reading {
        read: LeafRead,
        pages: Vec<LeafPage>,
    },
    /// The peer compares these pages.
    AwaitingPages {
        pages: Vec<LeafPage>,
        deadline_us: u64,
    },
    /// The driver transfers the differences. Afterwards the first pending leaf continues after this key.
    Settling {
        resume_after: Option<Key>,
    },
    Finished,
}

/// Finds the keys in which a partition differs from a peer's copy.
#[derive(Debug)]
pub struct Initiator {
    /// The name of the next request.
    call: Call,
    epoch: u64,
    shape: Shape,
    settings: Settings,
    last_io_id: u32,
    /// Nodes still to be compared. The last element is the first in the order of leaves.
    pending: Vec<Node>,
    cursor: Cursor,
    state: State,
    progress: Progress,
}

impl Initiator {
    /// An exchange over the trees of one partition, beginning at a cursor. The default cursor is the beginning.
    ///
    /// No other exchange of this partition on the same connection may have the same `exchange`.
    pub fn new(partition: u16, exchange: u32, epoch: u64, shape: Shape, settings: Settings, from: Cursor) -> Initiator {
        Initiator {
            call: Call { partition, exchange, step: 0 },
            epoch,
            shape,
            settings: settings.clamped(),
            last_io_id: 0,
            pending: vec![Node { level: 0, index: 0 }],
            cursor: from,
            state: State::New,
            progress: Progress::default(),
        }
    }

    /// Sends the first request. Here and below, `tree` is this node's tree as it is now. It must have the shape that
    /// was given.
    pub fn start(&mut self, tree: &Tree, now: u64, effects: &mut Effects) {
        if matches!(self.state, State::New) {
            self.advance(None, tree, now, effects);
        }
    }

    /// How far the exchange has come. After an interruption or a pause the next one begins here.
    pub fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// What the exchange has done so far.
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// Whether the exchange is over, by [`Effect::Finished`] or by an error of the peer.
    pub fn is_finished(&self) -> bool {
        matches!(self.state, State::Finished)
    }

    /// The peer's response. A response to another exchange is ignored. After an error this exchange is over, without an
    /// effect.
    pub fn on_reply(
        &mut self,
        response: TreeResponse,
        tree: &Tree,
        now: u64,
        effects: &mut Effects,
    ) -> Result<(), PeerError> {
        let is_own = response.call.partition == self.call.partition && response.call.exchange == self.call.exchange;
        if self.is_finished() || !is_own {
            return Ok(());
        }

        // The state stays `Finished` if anything below fails.
        let state = std::mem::replace(&mut self.state, State::Finished);
        if response.call.step != self.call.step {
            return Err(PeerError::NotAsked);
        }
        match (state, response.body) {
            (
                State::AwaitingNodes { .. } | State::AwaitingPages { .. },
                TreeResponseBody::Refused { epoch, reason },
            ) => {
                self.finish(Ending::Refused { epoch, reason }, effects);
            }
            (State::AwaitingNodes { nodes, .. }, TreeResponseBody::Nodes(masks)) => {
                self.call.step += 1;
                self.descend(&nodes, &masks)?;
                self.advance(None, tree, now, effects);
            }
            (State::AwaitingPages { pages, .. }, TreeResponseBody::Pages(diffs)) => {
                self.call.step += 1;
                let compared = compare(self.settings.hash, self.shape, &pages, diffs)?;
                self.emit_differences(&pages, compared, tree, now, effects);
            }
            _ => return Err(PeerError::NotAsked),
        }
        Ok(())
    }

    /// The wanted states were merged and the offered ones sent, or this failed and is left to another exchange.
    pub fn on_settled(&mut self, tree: &Tree, now: u64, effects: &mut Effects) {
        if let State::Settling { resume_after } = &mut self.state {
            let resume_after = resume_after.take();
            self.advance(resume_after, tree, now, effects);
        }
    }

    /// The response to [`Effect::ReadLeaf`]: keys in order. `end` says that the leaf has no more. An empty page is an
    /// end, too. A page with another I/O id is ignored.
    pub fn on_leaf_page(&mut self, io_id: u32, mut entries: Vec<Entry>, end: bool, now: u64, effects: &mut Effects) {
        match std::mem::replace(&mut self.state, State::Finished) {
            State::Reading { read, mut pages } if read.io_id == io_id => {
                let end = read.truncate(&mut entries, end);
                pages.push(LeafPage { leaf: read.leaf, after: read.after, entries, end });
                self.read_or_send(pages, now, effects);
            }
            other => self.state = other,
        }
    }

    /// The leaf could not be read. The exchange ends. The driver decides whether to try again.
    pub fn on_leaf_failed(&mut self, io_id: u32, effects: &mut Effects) {
        if matches!(&self.state, State::Reading { read, .. } if read.io_id == io_id) {
            self.finish(Ending::Failed, effects);
        }
    }

    /// This node has a ring of this epoch. If it is not the epoch in which the exchange began, the exchange ends.
    pub fn on_epoch(&mut self, epoch: u64, effects: &mut Effects) {
        if epoch != self.epoch && !self.is_finished() {
            self.finish(Ending::Outdated, effects);
        }
    }

    /// Time has passed; see [`Initiator::next_time`]. A call that is too early does nothing.
    pub fn on_time(&mut self, now: u64, effects: &mut Effects) {
        if self.next_time().is_some_and(|deadline_us| deadline_us <= now) {
            self.finish(Ending::Silent, effects);
        }
    }

    /// When to call [`Initiator::on_time`] next. None while the exchange does not wait for the peer.
    pub fn next_time(&self) -> Option<u64> {
        match self.state {
            State::AwaitingNodes { deadline_us, .. } | State::AwaitingPages { deadline_us, .. } => Some(deadline_us),
            State::New | State::Reading { .. } | State::Settling { .. } | State::Finished => None,
        }
    }

    /// Requests the next inner nodes or the next leaves. Everything before them is compared and settled. The first leaf
    /// begins after the key `resume_after`.
    fn advance(&mut self, resume_after: Option<Key>, tree: &Tree, now: u64, effects: &mut Effects) {
        assert!(tree.shape() == self.shape, "an exchange over a tree of another shape");
        let Some(&next) = self.pending.last() else { return self.finish(Ending::Complete, effects) };
        let leaf = self.first_leaf(next);
        // A node's first leaf may lie before the cursor at which the exchange began. The cursor never moves back.
        if leaf > self.cursor.leaf || resume_after.is_some() {
            self.cursor = Cursor { leaf, after: resume_after };
        }
        if self.call.step >= self.settings.requests_max {
            return self.finish(Ending::Paused, effects);
        }
        if next.level == self.shape.depth() {
            return self.read_or_send(Vec::new(), now, effects);
        }
        self.send_nodes(tree, now, effects);
    }

    /// Sends the children's sums of the next pending nodes, up to the first leaf among them.
    fn send_nodes(&mut self, tree: &Tree, now: u64, effects: &mut Effects) {
        let inner_nodes = self.pending.iter().rev().take_while(|node| node.level < self.shape.depth());
        let count = inner_nodes.take(self.settings.nodes_max).count();
        let nodes: Vec<Node> = self.pending.drain(self.pending.len() - count..).rev().collect();
        let sums_of = |&Node { level, index }: &Node| NodeSums { level, index, sums: *tree.children(level, index) };

        self.progress.nodes += count as u64;
        self.send(TreeRequestBody::Nodes(nodes.iter().map(sums_of).collect()), effects);
        self.state = State::AwaitingNodes { nodes, deadline_us: now.saturating_add(self.settings.reply_timeout_us) };
    }

    /// Adds one more leaf to the request. Sends the request if it is full, or if the next node is no leaf.
    fn read_or_send(&mut self, pages: Vec<LeafPage>, now: u64, effects: &mut Effects) {
        let entries: usize = pages.iter().map(|page| page.entries.len()).sum();
        let key_bytes: usize = pages.iter().flat_map(|page| &page.entries).map(|entry| entry.key.len()).sum();
        let entries_max = self.settings.entries_max.saturating_sub(entries);
        let bytes_max = self.settings.keys_bytes_max.saturating_sub(key_bytes);
        let is_full = entries_max == 0 || bytes_max == 0 || pages.len() >= self.settings.nodes_max;
        // A page that ends within its leaf must be the last one of its request.
        let may_add_page = !is_full && pages.last().is_none_or(|last| last.end);

        let next_leaf = if may_add_page { self.pending.pop_if(|node| node.level == self.shape.depth()) } else { None };
        let Some(Node { index: leaf, .. }) = next_leaf else {
            self.progress.entries += entries as u64;
            self.send(TreeRequestBody::Pages(pages.clone()), effects);
            self.state =
                State::AwaitingPages { pages, deadline_us: now.saturating_add(self.settings.reply_timeout_us) };
            return;
        };

        let after = if leaf == self.cursor.leaf { self.cursor.after.clone() } else { None };
        self.last_io_id = self.last_io_id.wrapping_add(1);
        let read = LeafRead { io_id: self.last_io_id, leaf, after, entries_max, bytes_max };
        effects.push(Effect::ReadLeaf(read.clone()));
        self.state = State::Reading { read, pages };
    }

    fn send(&mut self, body: TreeRequestBody, effects: &mut Effects) {
        self.progress.requests += 1;
        effects.push(Effect::Send(TreeRequest { call: self.call, epoch: self.epoch, shape: self.shape, body }));
    }

    fn finish(&mut self, ending: Ending, effects: &mut Effects) {
        self.state = State::Finished;
        self.pending = Vec::new();
        effects.push(Effect::Finished(ending));
    }

    /// Replaces nodes by their children that differ, except for children before the cursor.
    fn descend(&mut self, nodes: &[Node], masks: &[u16]) -> Result<(), PeerError> {
        if nodes.len() != masks.len() {
            return Err(PeerError::Contradiction);
        }
        // `pending` is a stack, so the last child goes in first.
        for (node, mask) in nodes.iter().zip(masks).rev() {
            for offset in (0..FANOUT as u32).rev().filter(|offset| mask & (1 << offset) != 0) {
                let child = Node { level: node.level + 1, index: node.index * FANOUT as u32 + offset };
                let last_leaf = self.first_leaf(Node { index: child.index + 1, ..child }) - 1;
                if last_leaf >= self.cursor.leaf {
                    self.pending.push(child);
                }
            }
        }
        Ok(())
    }

    /// Hands out the differences. Leaves that the response does not cover are compared again.
    fn emit_differences(
        &mut self,
        pages: &[LeafPage],
        compared: Compared,
        tree: &Tree,
        now: u64,
        effects: &mut Effects,
    ) {
        let Compared { want, offer, pages: covered_pages, resume_after } = compared;
        let finished_pages = covered_pages - usize::from(resume_after.is_some());
        let level = self.shape.depth();
        self.pending.extend(pages[finished_pages..].iter().rev().map(|page| Node { level, index: page.leaf }));

        if want.is_empty() && offer.is_empty() {
            return self.advance(resume_after, tree, now, effects);
        }
        self.progress.wanted += want.len() as u64;
        self.progress.offered += offer.len() as u64;
        self.state = State::Settling { resume_after };
        if !want.is_empty() {
            effects.push(Effect::Want(want));
        }
        if !offer.is_empty() {
            effects.push(Effect::Offer(offer));
        }
    }

    fn first_leaf(&self, node: Node) -> u32 {
        node.index << (BITS_PER_LEVEL * (self.shape.depth() - node.level))
    }
}
