//! Background work on items: the pace at which followers catch up (§6.5), and the scrubber.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_maintenance::Maintenance;
use dynamo_storage::tables::{Detail, TableRead};

use crate::{
    node::{Node, Waiter},
    replica::Replica,
};

/// The chunks that are compared at once. Each takes a few MiB of memory at most.
const CHUNKS_MAX: usize = 8;
/// The shortest pause between two pages of the scrubber, which makes about 1 MiB a second, and that between two passes.
const SCRUB_PAGE_US: u64 = 250_000;
const SCRUB_PASS_US: u64 = 60_000_000;

/// The partitions that wait to compare their next chunk. The lowest goes first, so that few are half done.
#[derive(Default)]
pub(crate) struct CopyQueue {
    /// Clients wait for these, so they are not paced.
    urgent: BTreeSet<u16>,
    paced: BTreeSet<u16>,
    /// The open calls and store operations of followers that catch up.
    pub running: usize,
    /// Each [`HeldChunk`] is a reference to this.
    held: Arc<()>,
    /// The bytes that were moved ahead of the rate.
    debt: u64,
    /// The bytes that maintenance was not told of.
    moved: u64,
    paced_at: u64,
}

/// A chunk that waits in memory. It counts as running until this is dropped.
pub(crate) struct HeldChunk {
    _counted: Arc<()>,
}

impl CopyQueue {
    pub fn hold(&self) -> HeldChunk {
        HeldChunk { _counted: self.held.clone() }
    }

    pub fn push(&mut self, partition: u16, urgent: bool) {
        let queue = if urgent { &mut self.urgent } else { &mut self.paced };
        queue.insert(partition);
    }

    pub fn pop(&mut self) -> Option<u16> {
        /// What may be moved at once.
        const BURST_BYTES: u64 = 4 << 20;
        let held = Arc::strong_count(&self.held) - 1;
        if self.running + held >= CHUNKS_MAX {
            return None;
        }
        self.urgent.pop_first().or_else(|| if self.debt < BURST_BYTES { self.paced.pop_first() } else { None })
    }

    pub fn charge(&mut self, bytes: usize) {
        self.debt += bytes as u64;
        self.moved += bytes as u64;
    }

    /// Takes this node's share of the rate of all background work.
    pub fn pace(&mut self, maintenance: &mut Maintenance, now: u64) {
        let passed = now - std::mem::replace(&mut self.paced_at, now);
        if self.debt > 0 {
            let rate = maintenance.items_moved(std::mem::take(&mut self.moved), now);
            self.debt = self.debt.saturating_sub(rate.saturating_mul(passed) / 1_000_000);
        }
    }
}

/// Reads all items in small steps, to find damaged ones early.
#[derive(Default)]
pub(crate) struct Scrubber {
    in_pass: bool,
    partition: u16,
    after: Option<Bytes>,
    not_before: u64,
    /// The bytes and the damaged items of the last page that are not reported to maintenance yet.
    unreported: Option<(u64, u64)>,
}

impl Scrubber {
    /// The partition that it reads. `None` between two passes.
    pub fn position(&self) -> Option<u16> {
        self.in_pass.then_some(self.partition)
    }

    pub fn on_time(&mut self, replicas: &BTreeMap<u16, Replica>, node: &mut Node) {
        if node.now < self.not_before {
            return;
        }
        let Some((&partition, _)) = replicas.range(self.partition..).next() else {
            *self = Scrubber { not_before: node.now + SCRUB_PASS_US, ..Scrubber::default() };
            return;
        };
        (self.in_pass, self.partition, self.not_before) = (true, partition, u64::MAX);
        node.read(partition, TableRead::Scrub(self.after.take()), Waiter::Scrub);
    }

    /// If the page could not be read, the scrubber goes on with the next partition.
    pub fn on_page(&mut self, page: Option<&Detail>) {
        (self.after, self.unreported) = match page {
            Some(Detail::Scrubbed { damaged, go_on, bytes }) => (go_on.clone(), Some((*bytes, damaged.len() as u64))),
            _ => (None, Some((0, 0))),
        };
        self.partition += u16::from(self.after.is_none());
    }

    /// Pauses until the last page is paid for. It leaves half of the rate to the scrubber of buckets.
    pub fn pace(&mut self, maintenance: &mut Maintenance, now: u64) {
        let Some((bytes, damaged)) = self.unreported.take() else { return };
        let pause_us = if bytes > 0 { 2_000_000 * bytes / maintenance.items_scrubbed(bytes, damaged, now) } else { 0 };
        self.not_before = now + pause_us.max(SCRUB_PAGE_US);
    }
}
