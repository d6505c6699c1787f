//! The scrubber: it reads the whole disk again and again to find damage before a record is needed (§4.7). It removes a
//! damaged record and fetches it again from another home.
//!
//! Without that record the node no longer has everything that it acknowledged. So the partition stops being complete
//! before the record is removed, and the node refuses strict reads of it until it is filled again.

use bytes::Bytes;
use dynamo_ring::Partition;
use dynamo_transfer::{Class, Slices};

use crate::{
    cluster::NodeView,
    effect::{StoreAsk, StoreDone},
    input::Situation,
    outbox::{Outbox, Ticket},
    repair::completeness::Completeness,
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
    /// Damaged records found since the start, with the items of tables.
    pub(crate) damaged: u64,
    /// Completed passes over the whole disk.
    passes: u64,
}

impl Scrub {
    /// The numbers of damaged records and of completed passes.
    pub(crate) fn figures(&self) -> (u64, u64) {
        (self.damaged, self.passes)
    }

    /// The partition that it reads. `None` between two passes.
    pub(crate) fn position(&self) -> Option<u16> {
        (self.reading || self.partition > 0 || self.after.is_some()).then_some(self.partition)
    }

    /// Reads the next page, if the share allows it.
    pub(crate) fn read_next_page(&mut self, slices: &mut Slices, at: &Situation<'_>, out: &mut Outbox) {
        if self.reading || at.now < self.not_before {
            return;
        }
        if !slices.take(Class::Scrub, PAGE_BYTES as u64, at.now) {
            return;
        }
        self.reading = true;
        let (partition, after) = (self.partition, self.after.clone());
        out.store(Ticket::Scrubbed, StoreAsk::Scrub { partition, after, bytes_max: PAGE_BYTES });
    }

    /// A page was read, or could not be read. Returns the keys of its damaged records.
    pub(crate) fn scrubbed(
        &mut self,
        node: &NodeView,
        slices: &mut Slices,
        done: StoreDone,
        at: &Situation<'_>,
    ) -> Vec<Bytes> {
        self.reading = false;
        let StoreDone::Scrubbed { go_on, damaged, bytes } = done else {
            self.not_before = at.now.saturating_add(RETRY_US);
            return Vec::new();
        };
        slices.give_back(Class::Scrub, (PAGE_BYTES as u64).saturating_sub(bytes));

        self.after = go_on;
        if self.after.is_none() {
            let partitions = node.ring_config.ring().partitions().get();
            let next = u32::from(self.partition) + 1;
            if next < partitions {
                self.partition = next as u16;
            } else {
                (self.partition, self.passes) = (0, self.passes + 1);
                self.not_before = at.now.saturating_add(REST_US);
            }
        }
        damaged
    }

    /// A record is damaged. The node removes it, and gets it again from the other homes. If there are no other homes
    /// the record stays, because a person may still make use of what is left.
    pub(crate) fn mend(&mut self, node: &NodeView, completeness: &mut Completeness, key: Bytes, out: &mut Outbox) {
        let Some(partition) = key.first_chunk::<2>().map(|bytes| u16::from_be_bytes(*bytes)) else { return };
        let ring_config = &node.ring_config;
        let ring = ring_config.ring();
        if u32::from(partition) >= ring.partitions().get() {
            return;
        }
        let home = ring.is_home(Partition(partition), node.me);
        let others: Vec<_> =
            ring.preference_list(Partition(partition)).into_iter().filter(|id| *id != node.me).collect();
        if others.is_empty() {
            return;
        }
        self.damaged += 1;
        if home {
            completeness.on_loss(node, partition, others, out);
        }
        out.store(Ticket::Fenced, StoreAsk::Mend { key });
    }
}
