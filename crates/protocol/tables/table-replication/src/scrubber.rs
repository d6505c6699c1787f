//! The scrubber of tables: it reads all items in small steps, to find damaged ones early.

use std::collections::BTreeMap;

use dynamo_maintenance::{Maintenance, deadlines};
use dynamo_store::tables::{Detail, ScrubFrom, TableRead};

use crate::{
    node::{Node, Waiter},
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
    partition: u16,
    from: ScrubFrom,
    not_before: u64,
    /// What the node stores.
    stored_bytes: u64,
    /// An estimate of what this pass has still to read.
    pub bytes_left: u64,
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
        if !std::mem::replace(&mut self.has_begun, true) && deadlines::begins_anywhere(self.stored_bytes) {
            let random = node.settings.nonce.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let first = replicas.keys().nth((random >> 48) as usize % replicas.len().max(1));
            self.partition = first.copied().unwrap_or(0);
            self.from = ScrubFrom::Anywhere(random);
            self.random_seek = Some(random);
        }
        let Some((&partition, _)) = replicas.range(self.partition..).next() else {
            *self = Scrubber {
                has_begun: true,
                random_seek: self.random_seek,
                not_before: node.now + PASS_US,
                ..Scrubber::default()
            };
            return;
        };
        if !std::mem::replace(&mut self.in_pass, true) {
            self.bytes_left = self.stored_bytes / replicas.len() as u64 * replicas.range(partition..).count() as u64;
        }
        self.partition = partition;
        self.not_before = u64::MAX;
        let bytes = (self.stored_bytes / deadlines::SCRUB_S / PAGES_PER_S).max(PAGE_BYTES_MIN) as usize;
        node.read(partition, TableRead::Scrub { from: self.from.clone(), bytes }, Waiter::Scrub);
    }

    /// If the page could not be read, the scrubber goes on with the next partition.
    pub fn on_page(&mut self, page: Option<&Detail>) {
        self.unreported = Some((0, 0));
        let began = std::mem::take(&mut self.from);
        if let Some(Detail::Scrubbed { damaged, go_on, bytes }) = page {
            self.unreported = Some((*bytes, damaged.len() as u64));
            self.bytes_left = self.bytes_left.saturating_sub(*bytes);
            if let Some(storage_key) = go_on.clone() {
                self.from = match self.random_seek.take_if(|_| began.shares_key_with(&storage_key)) {
                    Some(random) => ScrubFrom::RandomSeek(storage_key, random),
                    None => ScrubFrom::After(storage_key),
                };
            }
        }
        self.partition += u16::from(matches!(self.from, ScrubFrom::Start));
    }

    /// Pauses until the last page is paid for. It leaves half of the rate to the scrubber of buckets.
    pub fn pace(&mut self, maintenance: &mut Maintenance, now: u64) {
        self.stored_bytes = maintenance.stored_bytes();
        let Some((bytes, damaged)) = self.unreported.take() else { return };
        let pause_us = if bytes > 0 { 2_000_000 * bytes / maintenance.items_scrubbed(bytes, damaged, now) } else { 0 };
        self.not_before = now + pause_us.max(PAGE_US);
    }
}
