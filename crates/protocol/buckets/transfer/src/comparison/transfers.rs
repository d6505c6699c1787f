//! Moves the keys that the exchange found to differ: fetches and merges here, reads here and pushes to the peer.
//!
//! Keys go in *batches*. A batch first fetches and merges the keys that it wants. Then it reads and pushes the keys
//! that it offers. Reading after the merge means that a state which is now the peer's is not sent back. An interruption
//! loses only the work of the batches under way. What did not fit into one response or push goes back to the front of
//! the queue.

use std::collections::{BTreeMap, VecDeque};

use dynamo_merkle::{Difference, Key, PeerError};

use super::requester::Requester;
use super::{ComparisonEffect, ComparisonEffects};
use crate::message::{Record, Stored, SyncRequestBody, count_fitting};

/// A key that differs.
#[derive(Debug)]
struct Item {
    key: Key,
    /// Whether the peer's state is still to be fetched.
    want: bool,
    /// Whether this node's state is to be pushed.
    offer: bool,
    /// The digest of the state that the peer is known to have. That state is never sent back.
    peer_digest: Option<u64>,
    /// Whether the peer's record is damaged. Then the key is among the failed ones already.
    is_damaged_at_peer: bool,
}

impl Item {
    fn new(Difference { key, theirs, .. }: Difference) -> Item {
        Item { key, want: false, offer: false, peer_digest: theirs, is_damaged_at_peer: false }
    }

    /// The size of the key with this state.
    fn bytes_with(&self, stored: &Stored) -> u64 {
        self.key.len() as u64 + stored.set_bytes()
    }
}

/// The stages of a batch, in order. `reserved` is the budget that is set aside, and `due` the time for the response.
#[derive(Clone, Copy, Debug)]
enum Stage {
    Fetching { reserved: u32, due: u64 },
    Merging { keys: u32, bytes: u64 },
    AwaitingBudget,
    Reading { reserved: u32 },
    Pushing { keys: u32, damaged_at_peer: u32, bytes: u64, due: u64 },
}

#[derive(Debug)]
struct Batch {
    /// Names the request, the merge or the read for which the batch waits.
    io_id: u32,
    stage: Stage,
    items: Vec<Item>,
}

impl Batch {
    /// Reads this node's states of the items, to push them.
    fn begin_read(&mut self, reserved: u32, requester: &mut Requester, effects: &mut ComparisonEffects) {
        self.io_id = requester.io_id();
        self.stage = Stage::Reading { reserved };
        let keys = self.items.iter().map(|item| item.key.clone()).collect();
        effects.push(ComparisonEffect::ReadRecords { io_id: self.io_id, keys, bytes_max: reserved });
    }
}

/// The differences of at most one response, and the batches under way.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    queue: VecDeque<Item>,
    batches: Vec<Batch>,
    /// Keys that could not be read or merged at one of the sides.
    pub(super) failed_keys: u64,
}

impl Transfers {
    /// Adds differences that the exchange found. A key may be in both lists.
    pub(super) fn add(&mut self, want: Vec<Difference>, offer: Vec<Difference>) {
        let mut items = BTreeMap::new();
        for difference in want {
            items.entry(difference.key.clone()).or_insert_with(|| Item::new(difference)).want = true;
        }
        for difference in offer {
            items.entry(difference.key.clone()).or_insert_with(|| Item::new(difference)).offer = true;
        }
        self.queue.extend(items.into_values());
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.batches.is_empty()
    }

    pub(super) fn next_time(&self) -> Option<u64> {
        let due = |batch: &Batch| match batch.stage {
            Stage::Fetching { due, .. } | Stage::Pushing { due, .. } => Some(due),
            Stage::Merging { .. } | Stage::AwaitingBudget | Stage::Reading { .. } => None,
        };
        self.batches.iter().filter_map(due).min()
    }

    /// Continues as far as `in_flight` and the budget allow. Returns whether only budget is missing.
    pub(super) fn advance(&mut self, requester: &mut Requester, now: u64, effects: &mut ComparisonEffects) -> bool {
        // Batches that have begun get the budget first.
        for batch in self.batches.iter_mut().filter(|batch| matches!(batch.stage, Stage::AwaitingBudget)) {
            let Some(reserved) = requester.reserve() else { return true };
            batch.begin_read(reserved, requester, effects);
        }

        while self.batches.len() < requester.settings.in_flight && !self.queue.is_empty() {
            let Some(reserved) = requester.reserve() else { return true };
            let count = self.queue.len().min(requester.settings.fetch_keys);
            let mut batch =
                Batch { io_id: 0, stage: Stage::AwaitingBudget, items: self.queue.drain(..count).collect() };
            let keys: Vec<Key> = batch.items.iter().filter(|item| item.want).map(|item| item.key.clone()).collect();
            if keys.is_empty() {
                batch.begin_read(reserved, requester, effects);
            } else {
                batch.io_id = requester.request(SyncRequestBody::Fetch { keys, bytes_max: reserved }, effects);
                batch.stage = Stage::Fetching { reserved, due: requester.due(now) };
            }
            self.batches.push(batch);
        }
        false
    }

    /// Takes the peer's states of the first of the keys that a batch wants, and begins to merge them.
    pub(super) fn on_fetched(
        &mut self,
        io_id: u32,
        states: Vec<Stored>,
        requester: &mut Requester,
        effects: &mut ComparisonEffects,
    ) -> Result<(), PeerError> {
        let Some((index, Stage::Fetching { reserved, .. })) = self.find(io_id) else { return Ok(()) };
        let mut batch = self.batches.swap_remove(index);
        let wanted = batch.items.iter().filter(|item| item.want);
        if states.is_empty() || states.len() > wanted.clone().count() {
            return Err(PeerError::Contradiction);
        }
        let sizes = wanted.zip(&states).map(|(item, stored)| item.bytes_with(stored));
        if count_fitting(sizes.clone(), reserved) < states.len() {
            return Err(PeerError::TooMuch);
        }
        requester.budget.settle(reserved, sizes.sum());

        let records = self.note_fetched(&mut batch.items, states);
        let (not_fetched, items) = batch.items.into_iter().partition(|item| item.want);
        batch.items = items;
        self.requeue(not_fetched);
        if records.is_empty() {
            self.prepare_push(batch);
            return Ok(());
        }

        batch.stage = Stage::Merging { keys: records.len() as u32, bytes: records.iter().map(Record::bytes).sum() };
        batch.io_id = requester.io_id();
        effects.push(ComparisonEffect::Merge { io_id: batch.io_id, records });
        self.batches.push(batch);
        Ok(())
    }

    /// Notes what the peer has of the wanted items, and returns the records to merge.
    fn note_fetched(&mut self, items: &mut [Item], states: Vec<Stored>) -> Vec<Record> {
        let mut records = Vec::new();
        for (item, stored) in items.iter_mut().filter(|item| item.want).zip(states) {
            item.want = false;
            match stored {
                Stored::State { set, digest } => {
                    item.peer_digest = Some(digest);
                    records.push(Record { key: item.key.clone(), set, digest });
                }
                Stored::Absent => item.peer_digest = None,
                Stored::Damaged => {
                    item.is_damaged_at_peer = true;
                    self.failed_keys += 1;
                }
            }
        }
        records
    }

    /// The records that a batch fetched were merged, except for `refused` of them.
    pub(super) fn on_merged(&mut self, io_id: u32, refused: u32, requester: &mut Requester) {
        let Some((index, Stage::Merging { keys, bytes })) = self.find(io_id) else { return };
        let batch = self.batches.swap_remove(index);
        self.failed_keys += u64::from(refused);
        requester.moved.fetched += u64::from(keys.saturating_sub(refused));
        requester.moved.fetched_bytes += bytes;
        self.prepare_push(batch);
    }

    /// The batch has everything that it wants. It ends here unless it offers something.
    fn prepare_push(&mut self, mut batch: Batch) {
        batch.items.retain(|item| item.offer);
        if !batch.items.is_empty() {
            batch.stage = Stage::AwaitingBudget;
            self.batches.push(batch);
        }
    }

    /// Takes this node's own states of the first of the keys that a batch offers, and pushes them.
    pub(super) fn on_records(
        &mut self,
        io_id: u32,
        states: Vec<Stored>,
        requester: &mut Requester,
        now: u64,
        effects: &mut ComparisonEffects,
    ) {
        let Some((index, Stage::Reading { reserved })) = self.find(io_id) else { return };
        let mut batch = self.batches.swap_remove(index);
        assert!(
            !states.is_empty() && states.len() <= batch.items.len(),
            "the store gave states that were not asked for"
        );
        let sizes = batch.items.iter().zip(&states).map(|(item, stored)| item.bytes_with(stored));
        let over_budget = batch.items.split_off(count_fitting(sizes, reserved));
        self.requeue(over_budget);

        let mut records = Vec::new();
        let mut damaged_at_peer = 0;
        for (item, stored) in batch.items.drain(..).zip(states) {
            match stored {
                Stored::State { digest, .. } if item.peer_digest == Some(digest) => {}
                Stored::State { set, digest } => {
                    damaged_at_peer += u32::from(item.is_damaged_at_peer);
                    records.push(Record { key: item.key, set, digest });
                }
                Stored::Absent => {}
                Stored::Damaged => self.failed_keys += 1,
            }
        }

        let bytes = records.iter().map(Record::bytes).sum();
        requester.budget.settle(reserved, bytes);
        if !records.is_empty() {
            batch.stage =
                Stage::Pushing { keys: records.len() as u32, damaged_at_peer, bytes, due: requester.due(now) };
            batch.io_id = requester.request(SyncRequestBody::Push(records), effects);
            self.batches.push(batch);
        }
    }

    /// The peer merged the records that a batch pushed, except for `refused` of them.
    pub(super) fn on_pushed(&mut self, io_id: u32, refused: u32, requester: &mut Requester) -> Result<(), PeerError> {
        let Some((index, Stage::Pushing { keys, damaged_at_peer, bytes, .. })) = self.find(io_id) else {
            return Ok(());
        };
        self.batches.swap_remove(index);
        let merged = keys.checked_sub(refused).ok_or(PeerError::Contradiction)?;
        // Records that are damaged at the peer were counted when they were fetched.
        self.failed_keys += u64::from(refused.saturating_sub(damaged_at_peer));
        requester.moved.pushed += u64::from(merged);
        requester.moved.pushed_bytes += bytes;
        Ok(())
    }

    /// The index and the stage of the batch with this I/O id. A late or repeated result finds none, or another stage.
    fn find(&self, io_id: u32) -> Option<(usize, Stage)> {
        let index = self.batches.iter().position(|batch| batch.io_id == io_id)?;
        Some((index, self.batches[index].stage))
    }

    /// Puts items back at the front of the queue, in their order.
    fn requeue(&mut self, items: Vec<Item>) {
        for item in items.into_iter().rev() {
            self.queue.push_front(item);
        }
    }
}
