//! The scrubber: it reads the whole disk again and again to find damage before a record is needed (§4.7). It removes a
//! damaged record and fetches it again from another home.
//!
//! Without that record the node no longer has everything that it acknowledged. So the partition stops being complete
//! before the record is removed, and the node refuses strict reads of it until it is filled again.

use bytes::Bytes;
use dynamo_ring::Partition;
use dynamo_transfer::Class;

use crate::{
    effect::{Effects, StoreAsk},
    fill::Fill,
    maintenance::{Maintenance, Situation, Ticket},
};

/// How many bytes are read at once.
const PAGE_BYTES: usize = 256 << 10;
/// The rest between the end of a pass and the next one, in microseconds: an hour.
const REST_US: u64 = 3_600_000_000;
/// The pause after a page could not be read, in microseconds.
const RETRY_US: u64 = 10_000_000;

/// How far the present pass has come.
#[derive(Debug, Default)]
pub(crate) struct Scrub {
    partition: u16,
    after: Option<Bytes>,
    reading: bool,
    not_before: u64,
    /// Damaged records found since the start.
    pub(crate) damaged: u64,
    /// Completed passes over the whole disk.
    pub(crate) passes: u64,
}

impl Maintenance {
    /// Reads the next page, if the share allows it.
    pub(crate) fn scrub_on(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        if self.scrub.reading || at.now < self.scrub.not_before {
            return;
        }
        if !self.slices_take(Class::Scrub, PAGE_BYTES as u64, at.now) {
            return;
        }
        self.scrub.reading = true;
        let (partition, after) = (self.scrub.partition, self.scrub.after.clone());
        self.store(Ticket::Scrubbed, StoreAsk::Scrub { partition, after, bytes_max: PAGE_BYTES }, effects);
    }

    /// A page was read. `page` has the key up to which it was read (None for the partition's end), the keys of damaged
    /// records, and the number of bytes. It is None if the page could not be read.
    pub(crate) fn scrubbed(
        &mut self,
        page: Option<(Option<Bytes>, Vec<Bytes>, u64)>,
        at: &Situation<'_>,
        effects: &mut Effects,
    ) {
        self.scrub.reading = false;
        let Some((go_on, damaged, bytes)) = page else {
            self.scrub.not_before = at.now.saturating_add(RETRY_US);
            return;
        };
        self.slices_give_back(Class::Scrub, (PAGE_BYTES as u64).saturating_sub(bytes));
        damaged.into_iter().for_each(|key| self.damaged(key, effects));
        self.scrub.after = go_on;
        if self.scrub.after.is_none() {
            let partitions = self.ring_config().ring().partitions().get();
            let next = u32::from(self.scrub.partition) + 1;
            if next < partitions {
                self.scrub.partition = next as u16;
            } else {
                (self.scrub.partition, self.scrub.passes) = (0, self.scrub.passes + 1);
                self.scrub.not_before = at.now.saturating_add(REST_US);
            }
        }
    }

    /// A record is damaged. The node removes it, and gets it again from the other homes. If there are no other homes
    /// the record stays, because a person may still make use of what is left.
    pub fn damaged(&mut self, key: Bytes, effects: &mut Effects) {
        let Some(partition) = key.first_chunk::<2>().map(|bytes| u16::from_be_bytes(*bytes)) else { return };
        let ring_config = self.ring_config().clone();
        let ring = ring_config.ring();
        if u32::from(partition) >= ring.partitions().get() {
            return;
        }
        let home = ring.is_home(Partition(partition), self.me);
        let others: Vec<_> =
            ring.preference_list(Partition(partition)).into_iter().filter(|id| *id != self.me).collect();
        if others.is_empty() {
            return;
        }
        self.scrub.damaged += 1;
        if home {
            if std::mem::take(&mut self.whole[usize::from(partition)]) {
                self.keep_whole(effects);
            }
            self.refills.insert(partition, Fill::new(partition, others));
        }
        self.store(Ticket::Fenced, StoreAsk::Mend { key }, effects);
    }
}
