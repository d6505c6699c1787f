//! Carries out what maintenance asks of the store, and tells the checkers and the trace about it.

use dynamo_maintenance::store::{StoreOperation, Task};
use dynamo_maintenance::{StoreDone, StoreRequest, consensus::registry, tombstones::Item};
use dynamo_node_drivers::maintenance::Event;
use dynamo_store::{OpOutcome, Read, RecordKey, StoreError};
use dynamo_version::{Mode, Sibling, SiblingSet};
use smallvec::SmallVec;

use crate::{
    coverage::cover,
    history::Collected,
    known_bad::KnownBad,
    node::{Done, Node},
    world::{Kernel, say},
};

impl Node {
    /// Turns a request of maintenance into operations of the store. Maintenance gets the result as an event.
    pub(super) fn store_for_maintenance(&mut self, io_id: u64, mut request: StoreRequest, kernel: &mut Kernel) {
        self.note_store_request(&mut request, kernel);
        let tombstones = self.store.core().counters().tombstones();
        let may_be_spent = tombstones > 0 || self.shape.plan.typed;
        let (task, operations) = match Task::begin(request, may_be_spent, |bucket| self.mode_of(bucket)) {
            Ok(begun) => begun,
            Err(done) => return self.maintenance.queue(Event::Stored(io_id, done)),
        };
        self.maintenance.tasks.insert(io_id, task);
        for operation in operations {
            match operation {
                StoreOperation::Op(op) => self.submit(op, Done::Maintenance { io_id }, kernel),
                StoreOperation::Read(read) => self.read(&read, Done::Maintenance { io_id }, kernel),
            }
        }
    }

    /// Tells the trace, the coverage and the checkers about a request. A known-bad variant changes it.
    fn note_store_request(&mut self, request: &mut StoreRequest, kernel: &mut Kernel) {
        match request {
            // The value begins with the attested incarnation, if there is one.
            StoreRequest::Put { key: registry::INCARNATIONS_KEY, value } => {
                let is_attested = value.iter().take(8).any(|byte| *byte != 0);
                if is_attested {
                    cover!("ring.life_attested");
                } else if self.maintenance.is_attested {
                    cover!("loss.founder_gave_up_vote");
                }
                self.maintenance.is_attested = is_attested;
            }
            StoreRequest::Put { key: dynamo_maintenance::CLEAR_KEY, .. } if !self.maintenance.start.empty => {
                cover!("quarantine.over");
                say!(kernel, "node-{}'s disk is out of quarantine", self.me);
            }
            StoreRequest::Fence { partitions, epoch, .. } => {
                say!(kernel, "node-{} seals {partitions:?} for requests before epoch {epoch}", self.me);
                cover!("ring.fenced");
                // Without partitions this is an epoch floor, for which no request waits.
                if !partitions.is_empty() {
                    kernel.seals.sealed(*epoch, kernel.now);
                }
                // The first fence of an epoch is the seal. Later ones are raised after the epoch switch.
                if kernel.known_bad == Some(KnownBad::TurnWithoutSeals) && *epoch > self.maintenance.fenced {
                    partitions.clear();
                }
                self.maintenance.fenced = self.maintenance.fenced.max(*epoch);
            }
            StoreRequest::Forget { partition, .. } => {
                say!(kernel, "node-{} forgets partition {partition}, which it gave away", self.me);
                cover!("maintenance.leftover_forgotten");
            }
            StoreRequest::Mend { .. } => cover!("maintenance.mended"),
            StoreRequest::Collect { items, .. } => {
                for item in items.iter() {
                    self.note_tombstones(item, kernel);
                }
            }
            _ => {}
        }
    }

    /// Tells the checkers which tombstones may be removed. A record that has another digest by now stays.
    fn note_tombstones(&self, item: &Item, kernel: &mut Kernel) {
        let Ok(record) = RecordKey::decode(&item.key) else { return };
        let Some(key) = (0..self.shape.plan.keys).find(|key| self.shape.key(*key).record == record) else { return };
        let mode = self.shape.bucket_of(key).mode;
        let read = Read::State { key: record, hints: SmallVec::new(), mode, epoch: u64::MAX, digest_only: false };
        let Ok(OpOutcome::State(Some((set, digest)))) = self.read_now(&read) else { return };
        let Ok(set) = SiblingSet::decode(set) else { return };

        if digest == item.digest && self.shape.plan.typed {
            match (set.is_deleted(), set.has_pending_removals()) {
                (true, _) => cover!("types.collected"),
                (false, true) => cover!("types.removal_dropped"),
                (false, false) => cover!("types.pruned"),
            }
        }
        if digest != item.digest || !set.is_deleted() {
            return;
        }
        for Sibling { timestamp, dot, .. } in set.siblings() {
            let collected = Collected { timestamp: *timestamp, dot: *dot, at_us: kernel.now };
            kernel.history.collects(key, collected);
        }
    }

    /// A bucket's mode, as far as this node knows it.
    fn mode_of(&self, bucket: &str) -> Mode {
        self.buckets.get(bucket, true).map_or(Mode::Siblings, |bucket| bucket.mode)
    }

    /// The store has finished one of the operations.
    pub fn on_maintenance_stored(&mut self, io_id: u64, result: Result<OpOutcome, StoreError>, kernel: &mut Kernel) {
        let Some(task) = self.maintenance.tasks.get_mut(&io_id) else { return };
        let failed = result.as_ref().err().map(ToString::to_string);
        let Some(done) = task.done(result) else { return };
        self.maintenance.tasks.remove(&io_id);
        match (&done, failed) {
            (StoreDone::Failed, Some(error)) => {
                cover!("maintenance.store_failed");
                say!(kernel, "node-{}'s engine fails a maintenance operation: {error}", self.me);
            }
            (StoreDone::Collected { gone, pruned }, _) => {
                if *gone > 0 {
                    cover!("collect.tombstone_gone");
                    say!(kernel, "node-{} collects {gone} tombstones that all homes have", self.me);
                }
                if *pruned > 0 {
                    cover!("collect.actor_retired");
                    say!(kernel, "node-{} drops names of departed nodes from {pruned} records", self.me);
                }
            }
            _ => {}
        }
        self.notify_maintenance(Event::Stored(io_id, done), kernel);
    }
}
