//! The scrubber of tables: it reads all items in small steps, to find damaged ones early.
//!
//! It repairs nothing. The replica does that when a page reports damage. With a large store, the first pass begins at a
//! random item, so that a node which restarts often still reads everything. Each shard has a scrubber, and together
//! they read at the node's rate.

use std::collections::BTreeMap;

use dynamo_maintenance::{Maintenance, deadlines};
use dynamo_store::tables::{Detail, ScrubFrom, TableRead};

use crate::{
    node::{Node, Waiter, scramble},
    replica::Replica,
};

/// The smallest page and the shortest pause behind it, which make about 1 MiB a second.
const PAGE_BYTES_MIN: u64 = 256 << 10;
const PAGE_US: u64 = 250_000;
/// With the time for reading and the ticks, the scrubber reads at least this many pages a second.
const PAGES_PER_S: u64 = 2;
/// The pause between two passes.
const PASS_US: u64 = 60_000_000;

#[derive(Default)]
pub(crate) struct Scrubber {
    has_begun: bool,
    /// The random number for the one random seek of this run, within the first large partition key.
    random_seek: Option<u64>,
    in_pass: bool,
    /// Where the next page begins.
    partition: u16,
    from: ScrubFrom,
    /// `u64::MAX` from the read of a page until [`Scrubber::pace`] has reported it.
    not_before: u64,
    /// What the node stores.
    stored_bytes: u64,
    /// An estimate of what this pass has still to read.
    pub bytes_left: u64,
    /// The last page, until it is reported to maintenance.
    unreported: Option<PageCounts>,
}

#[derive(Default)]
struct PageCounts {
    bytes: u64,
    damaged: u64,
}

impl Scrubber {
    /// The partition that it reads. `None` between two passes.
    pub fn position(&self) -> Option<u16> {
        self.in_pass.then_some(self.partition)
    }

    /// Reads the next page, if it is due.
    pub fn on_time(&mut self, replicas: &BTreeMap<u16, Replica>, node: &mut Node) {
        if node.now < self.not_before {
            return;
        }
        if !self.has_begun {
            self.has_begun = true;
            if deadlines::begins_anywhere(self.stored_bytes) {
                self.seek_random_start(replicas, scramble(node.settings.nonce));
            }
        }

        let Some((&partition, _)) = replicas.range(self.partition..).next() else {
            // The pass is over.
            *self = Scrubber {
                has_begun: true,
                random_seek: self.random_seek,
                not_before: node.now + PASS_US,
                ..Scrubber::default()
            };
            return;
        };
        if !self.in_pass {
            self.in_pass = true;
            let partition_bytes = self.stored_bytes / (replicas.len() * node.settings.shards) as u64;
            self.bytes_left = partition_bytes * replicas.range(partition..).count() as u64;
        }

        self.partition = partition;
        self.not_before = u64::MAX;
        let bytes = (self.stored_bytes / deadlines::SCRUB_S / PAGES_PER_S).max(PAGE_BYTES_MIN) as usize;
        node.read(partition, TableRead::Scrub { from: self.from.clone(), bytes }, Waiter::Scrub);
    }

    fn seek_random_start(&mut self, replicas: &BTreeMap<u16, Replica>, random: u64) {
        let first = replicas.keys().nth((random >> 48) as usize % replicas.len().max(1));
        self.partition = first.copied().unwrap_or(0);
        self.from = ScrubFrom::Anywhere(random);
        self.random_seek = Some(random);
    }

    /// If the page could not be read, the scrubber goes on with the next partition.
    pub fn on_page(&mut self, page: Option<&Detail>) {
        self.unreported = Some(PageCounts::default());
        let began = std::mem::take(&mut self.from);
        if let Some(Detail::Scrubbed { damaged, resume_after: go_on, bytes }) = page {
            self.unreported = Some(PageCounts { bytes: *bytes, damaged: damaged.len() as u64 });
            self.bytes_left = self.bytes_left.saturating_sub(*bytes);
            if let Some(storage_key) = go_on.clone() {
                // A page that begins and ends in one partition key has met a large key.
                self.from = match self.random_seek.take_if(|_| began.shares_key_with(&storage_key)) {
                    Some(random) => ScrubFrom::RandomSeek(storage_key, random),
                    None => ScrubFrom::After(storage_key),
                };
            }
        }
        if matches!(self.from, ScrubFrom::Start) {
            self.partition += 1;
        }
    }

    /// Reports the last page, and pauses until it is paid for.
    pub fn pace(&mut self, maintenance: &mut Maintenance, shards: usize, now: u64) {
        self.stored_bytes = maintenance.stored_bytes();
        let Some(PageCounts { bytes, damaged }) = self.unreported.take() else { return };
        let mut pause_us = 0;
        if bytes > 0 {
            let bytes_per_s = maintenance.items_scrubbed(bytes, damaged, now);
            // Twice the time leaves half of the rate to the scrubber of buckets.
            pause_us = 2 * 1_000_000 * bytes / bytes_per_s;
        }
        self.not_before = now + pause_us.max(PAGE_US) * shards as u64;
    }
}
