//! The scrubber: a background task that reads the whole disk in small steps, to find damaged records early (BUCKETS.md,
//! "Damage"). It removes a damaged record and fetches it again from another replica.
//!
//! Without that record the node no longer has everything that it acknowledged. So the partition stops being complete
//! before the record is removed, and the node refuses strict reads of it until it is filled again.

use bytes::Bytes;
use dynamo_ring::Partition;
use dynamo_transfer::{BackgroundBudget, Class};

use crate::{
    cluster::NodeView,
    deadlines,
    effect::{StoreDone, StoreRequest},
    input::DriverContext,
    outbox::{Outbox, PendingIo},
    repair::completeness::Completeness,
};

/// How many bytes are read at once.
const PAGE_BYTES: usize = 256 << 10;
/// The shortest rest between the end of a pass and the next one, in microseconds: an hour.
const REST_US: u64 = 3_600_000_000;
/// The scrubber rests so many times as long as its last pass took.
const REST_PER_PASS: u64 = 6;
/// The pause after a page could not be read, in microseconds.
const RETRY_US: u64 = 10_000_000;

/// How far the present pass has come.
#[derive(Debug, Default)]
pub(crate) struct Scrub {
    /// The partitions that it has read.
    done: u16,
    after: Option<Bytes>,
    reading: bool,
    /// Where each pass begins and ends. `None` before the first one.
    first: Option<u16>,
    began_at: u64,
    /// What the node stores.
    pub(crate) stored_bytes: u64,
    not_before: u64,
    /// Damaged records found since the start, with the items of tables.
    pub(crate) damaged: u64,
    /// Completed passes over the whole disk.
    passes: u64,
}

impl Scrub {
    /// The numbers of damaged records and of completed passes.
    pub(crate) fn statistics(&self) -> (u64, u64) {
        (self.damaged, self.passes)
    }

    /// The partitions that it has read. `None` between two passes.
    pub(crate) fn position(&self) -> Option<u16> {
        (self.reading || self.done > 0 || self.after.is_some()).then_some(self.done)
    }

    /// Reads the next page, if the share allows it.
    pub(crate) fn read_next_page(
        &mut self,
        node: &NodeView,
        budget: &mut BackgroundBudget,
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) {
        if self.reading || context.now < self.not_before {
            return;
        }
        if !budget.take(Class::Scrub, PAGE_BYTES as u64, context.now) {
            return;
        }
        if self.position().is_none() {
            self.began_at = context.now;
        }
        self.reading = true;
        // The first pass of this run chooses the partition with which all its passes begin.
        let random = if deadlines::begins_anywhere(self.stored_bytes) { context.random as u16 } else { 0 };
        let first = u32::from(*self.first.get_or_insert(random));
        let partition = ((first + u32::from(self.done)) % node.ring_config.ring().partitions().get()) as u16;
        let after = self.after.clone();
        out.store(PendingIo::Scrubbed, StoreRequest::Scrub { partition, after, bytes_max: PAGE_BYTES });
    }

    /// A page was read, or could not be read. Returns the keys of its damaged records.
    pub(crate) fn on_page(
        &mut self,
        node: &NodeView,
        budget: &mut BackgroundBudget,
        done: StoreDone,
        context: &DriverContext<'_>,
    ) -> Vec<Bytes> {
        self.reading = false;
        let StoreDone::Scrubbed { go_on, damaged, bytes } = done else {
            self.not_before = context.now.saturating_add(RETRY_US);
            return Vec::new();
        };
        budget.give_back(Class::Scrub, (PAGE_BYTES as u64).saturating_sub(bytes));

        self.after = go_on;
        if self.after.is_none() {
            self.next_partition(node, context.now);
        }
        damaged
    }

    fn next_partition(&mut self, node: &NodeView, now: u64) {
        let next = u32::from(self.done) + 1;
        if next < node.ring_config.ring().partitions().get() {
            self.done = next as u16;
            return;
        }

        self.done = 0;
        self.passes += 1;
        // A large disk is not read all the time, as long as the next pass ends by its deadline.
        let took_us = now.saturating_sub(self.began_at);
        let rest_us = (REST_PER_PASS * took_us).min((deadlines::SCRUB_S * 1_000_000).saturating_sub(took_us));
        self.not_before = now.saturating_add(rest_us.max(REST_US));
    }

    /// A record is damaged. The node removes it, and gets it again from the other replicas. If there are no other
    /// replicas the record stays, because a person may still make use of what is left.
    pub(crate) fn mend(&mut self, node: &NodeView, completeness: &mut Completeness, key: Bytes, out: &mut Outbox) {
        // A storage key begins with its partition.
        let Some(partition) = key.first_chunk::<2>().map(|bytes| u16::from_be_bytes(*bytes)) else { return };
        let ring = node.ring_config.ring();
        if u32::from(partition) >= ring.partitions().get() {
            return;
        }
        let is_replica = ring.is_replica(Partition(partition), node.me);
        let others: Vec<_> =
            ring.preference_list(Partition(partition)).into_iter().filter(|id| *id != node.me).collect();
        if others.is_empty() {
            return;
        }

        self.damaged += 1;
        // The store applies changes in order, so the partition is marked as incomplete before the record goes.
        if is_replica {
            completeness.on_loss(node, partition, others, out);
        }
        out.store(PendingIo::Unawaited, StoreRequest::Mend { key });
    }
}
