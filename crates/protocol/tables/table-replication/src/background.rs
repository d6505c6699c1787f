//! Paces background work on items (§6.5): catching up, on both sides, and the deletion of handed-off items.
//!
//! Maintenance sets the node's background rate. A [`Budget`] keeps one kind of work to that rate, and the [`CopyQueue`]
//! decides which partition catches up next.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use dynamo_store::tables::TableRead;

use crate::node::Waiter;

/// The chunks that a node compares at once, and as many more if clients wait. Each takes a few MiB of memory at most.
const CHUNKS_MAX: usize = 8;
/// How far work may run ahead of its rate.
const BURST_BYTES: u64 = 4 << 20;
/// Work that had to go on without room is forgiven beyond this. Otherwise later work would wait for hours.
const DEBT_MAX_BYTES: u64 = 4 * BURST_BYTES;
/// A leader answers after this time, whatever its rate. Clients may have begun to wait for the follower meanwhile.
const DELAY_MAX_US: u64 = 2_000_000;
/// What an entry of a history counts for in the rate of background work.
pub(crate) const TRANSITION_BYTES: usize = 8;

/// Keeps one kind of work to its share of the node's background rate.
#[derive(Default)]
pub(crate) struct Budget {
    /// The bytes that were moved ahead of the rate.
    debt: u64,
    /// The bytes that are not reported to maintenance yet.
    moved: u64,
    paced_at: u64,
}

impl Budget {
    pub fn has_room(&self) -> bool {
        self.debt < BURST_BYTES
    }

    pub fn is_in_debt(&self) -> bool {
        self.debt > 0
    }

    pub fn charge(&mut self, bytes: usize) {
        let bytes = (bytes as u64).min(DEBT_MAX_BYTES - self.debt);
        self.debt += bytes;
        self.moved += bytes;
    }

    /// Pays off the debt for the time since the last call. `report` takes the bytes that were moved, and returns the
    /// bytes that may be moved in a second. So many shards share that rate.
    pub fn pace(&mut self, now: u64, busy_shards: usize, report: impl FnOnce(u64) -> u64) {
        let passed = now - self.paced_at;
        self.paced_at = now;
        if self.debt > 0 {
            let rate = report(std::mem::take(&mut self.moved)) / busy_shards.max(1) as u64;
            self.debt = self.debt.saturating_sub(rate.saturating_mul(passed) / 1_000_000);
        }
    }
}

/// The partitions that wait to compare their next chunk. The lowest goes first, so that few are half done.
#[derive(Default)]
pub(crate) struct CopyQueue {
    /// Clients wait for these, so they are not paced.
    urgent: BTreeSet<u16>,
    paced: BTreeSet<u16>,
    /// The open calls and store operations of followers that catch up.
    pub running: usize,
    /// This shard's part of [`CHUNKS_MAX`].
    chunks_max: usize,
    /// Each [`HeldChunk`] is a reference to this.
    held: Arc<()>,
    /// The reads of this node as a leader that wait for the budget, the oldest first.
    delayed: VecDeque<DelayedRead>,
    pub budget: Budget,
}

/// A chunk that waits in memory. It counts as running until this is dropped.
pub(crate) struct HeldChunk {
    _counted: Arc<()>,
}

/// What a leader has to read for a follower.
pub(crate) struct DelayedRead {
    pub partition: u16,
    pub read: TableRead,
    pub waiter: Waiter,
    pub since: u64,
}

impl CopyQueue {
    pub fn new(shards: usize) -> CopyQueue {
        CopyQueue { chunks_max: CHUNKS_MAX.div_ceil(shards), ..CopyQueue::default() }
    }

    pub fn hold(&self) -> HeldChunk {
        HeldChunk { _counted: self.held.clone() }
    }

    pub fn push(&mut self, partition: u16, urgent: bool) {
        let queue = if urgent { &mut self.urgent } else { &mut self.paced };
        queue.insert(partition);
    }

    /// The partition that may compare a chunk now.
    pub fn pop(&mut self) -> Option<u16> {
        // One of the references is the queue's own.
        let held_chunks = Arc::strong_count(&self.held) - 1;
        let chunks = self.running + held_chunks;
        if chunks < 2 * self.chunks_max && !self.urgent.is_empty() {
            return self.urgent.pop_first();
        }
        if chunks < self.chunks_max && self.budget.has_room() { self.paced.pop_first() } else { None }
    }

    pub fn delay(&mut self, read: DelayedRead) {
        self.delayed.push_back(read);
    }

    pub fn pop_delayed(&mut self, now: u64) -> Option<DelayedRead> {
        self.delayed.pop_front_if(|read| self.budget.has_room() || now >= read.since + DELAY_MAX_US)
    }
}
