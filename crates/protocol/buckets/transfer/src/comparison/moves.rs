//! Moves what the exchange found: fetches and merges here, reads here and pushes to the peer.
//!
//! Keys go in *units*, each with a slot. A unit first fetches and merges the keys that it wants. Then it reads and
//! pushes the keys that it offers. Reading after the merge means that a state which is now the peer's is not sent back.
//! So an interruption loses only what the units under way had moved. What did not fit into one response or push goes
//! back to the front of the queue.

use std::collections::{BTreeMap, VecDeque};

use dynamo_merkle::{Difference, Key, PeerError};

use super::requester::Requester;
use super::{ComparisonEffect, ComparisonEffects};
use crate::message::{Record, Stored, SyncRequestBody, fitting};

#[derive(Debug)]
struct Item {
    key: Key,
    want: bool,
    offer: bool,
    /// The digest of the state that the peer is known to have. That state is never sent back.
    theirs: Option<u64>,
    /// Whether the peer's record is damaged. Then it has been counted already.
    damaged: bool,
}

#[derive(Debug)]
enum Stage {
    Fetching {
        reserved: u32,
        due: u64,
    },
    Merging {
        keys: u32,
        bytes: u64,
    },
    /// The unit waits for budget.
    ToPush,
    Reading {
        reserved: u32,
    },
    Pushing {
        keys: u32,
        damaged: u32,
        bytes: u64,
        due: u64,
    },
}

#[derive(Debug)]
struct Unit {
    io_id: u32,
    stage: Stage,
    items: Vec<Item>,
}

/// The differences of at most one reply, and the units under way.
#[derive(Debug, Default)]
pub(super) struct Moves {
    queue: VecDeque<Item>,
    units: Vec<Unit>,
    /// Keys that could not be read or merged at one of the sides.
    pub(super) lost: u64,
}

impl Moves {
    /// Adds differences that the exchange found.
    pub(super) fn add(&mut self, want: Vec<Difference>, offer: Vec<Difference>) {
        let mut items = BTreeMap::new();
        let mut add = |Difference { key, theirs, .. }: Difference, want: bool| {
            let new = Item { key: key.clone(), want: false, offer: false, theirs, damaged: false };
            let item = items.entry(key).or_insert(new);
            item.want |= want;
            item.offer |= !want;
        };
        want.into_iter().for_each(|found| add(found, true));
        offer.into_iter().for_each(|found| add(found, false));
        self.queue.extend(items.into_values());
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.units.is_empty()
    }

    pub(super) fn next_time(&self) -> Option<u64> {
        let due = |unit: &Unit| match unit.stage {
            Stage::Fetching { due, .. } | Stage::Pushing { due, .. } => Some(due),
            Stage::Merging { .. } | Stage::ToPush | Stage::Reading { .. } => None,
        };
        self.units.iter().filter_map(due).min()
    }

    /// Continues as far as slots and budget allow. Returns whether only budget is missing.
    pub(super) fn advance(&mut self, requester: &mut Requester, now: u64, effects: &mut ComparisonEffects) -> bool {
        while let Some(at) = self.units.iter().position(|unit| matches!(unit.stage, Stage::ToPush)) {
            let Some(reserved) = requester.reserve() else { return true };
            self.read(at, reserved, requester, effects);
        }
        while self.units.len() < requester.settings.in_flight && !self.queue.is_empty() {
            let Some(reserved) = requester.reserve() else { return true };
            let count = self.queue.len().min(requester.settings.fetch_keys);
            let items: Vec<Item> = self.queue.drain(..count).collect();
            let keys: Vec<Key> = items.iter().filter(|item| item.want).map(|item| item.key.clone()).collect();
            self.units.push(Unit { io_id: 0, stage: Stage::ToPush, items });
            let at = self.units.len() - 1;
            if keys.is_empty() {
                self.read(at, reserved, requester, effects);
            } else {
                let unit = &mut self.units[at];
                unit.io_id = requester.ask(SyncRequestBody::Fetch { keys, bytes_max: reserved }, effects);
                unit.stage = Stage::Fetching { reserved, due: requester.due(now) };
            }
        }
        false
    }

    fn read(&mut self, at: usize, reserved: u32, requester: &mut Requester, effects: &mut ComparisonEffects) {
        let unit = &mut self.units[at];
        unit.io_id = requester.io_id();
        unit.stage = Stage::Reading { reserved };
        let keys = unit.items.iter().map(|item| item.key.clone()).collect();
        effects.push(ComparisonEffect::ReadRecords { io_id: unit.io_id, keys, bytes_max: reserved });
    }

    /// The peer's states of the first of the keys that a unit wants.
    pub(super) fn on_fetched(
        &mut self,
        io_id: u32,
        states: Vec<Stored>,
        requester: &mut Requester,
        effects: &mut ComparisonEffects,
    ) -> Result<(), PeerError> {
        let Some(at) = self.position(io_id, |stage| matches!(stage, Stage::Fetching { .. })) else { return Ok(()) };
        let mut unit = self.units.swap_remove(at);
        let Stage::Fetching { reserved, .. } = unit.stage else { unreachable!("just seen") };
        let wanted: Vec<usize> = (0..unit.items.len()).filter(|&at| unit.items[at].want).collect();
        if states.is_empty() || states.len() > wanted.len() {
            return Err(PeerError::Contradiction);
        }
        let weights =
            wanted.iter().zip(&states).map(|(&at, stored)| unit.items[at].key.len() as u64 + stored.set_bytes());
        if fitting(weights.clone(), reserved) < states.len() {
            return Err(PeerError::TooMuch);
        }
        requester.budget.settle(reserved, weights.sum());
        let mut records = Vec::new();
        for (&at, stored) in wanted.iter().zip(states) {
            let item = &mut unit.items[at];
            item.want = false;
            match stored {
                Stored::State { set, digest } => {
                    item.theirs = Some(digest);
                    records.push(Record { key: item.key.clone(), set, digest });
                }
                Stored::Absent => item.theirs = None,
                Stored::Damaged => {
                    item.damaged = true;
                    self.lost += 1;
                }
            }
        }
        let (later, items) = unit.items.into_iter().partition(|item| item.want);
        unit.items = items;
        self.put_back(later);
        if records.is_empty() {
            self.merged(unit);
            return Ok(());
        }
        let bytes = records.iter().map(Record::bytes).sum();
        unit.stage = Stage::Merging { keys: records.len() as u32, bytes };
        unit.io_id = requester.io_id();
        effects.push(ComparisonEffect::Merge { io_id: unit.io_id, records });
        self.units.push(unit);
        Ok(())
    }

    /// The records that a unit fetched were merged, except for `refused` of them.
    pub(super) fn on_merged(&mut self, io_id: u32, refused: u32, requester: &mut Requester) {
        let Some(at) = self.position(io_id, |stage| matches!(stage, Stage::Merging { .. })) else { return };
        let unit = self.units.swap_remove(at);
        let Stage::Merging { keys, bytes } = unit.stage else { unreachable!("just seen") };
        self.lost += u64::from(refused);
        requester.moved.fetched += u64::from(keys.saturating_sub(refused));
        requester.moved.fetched_bytes += bytes;
        self.merged(unit);
    }

    /// The unit has everything that it wants.
    fn merged(&mut self, mut unit: Unit) {
        unit.items.retain(|item| item.offer);
        if !unit.items.is_empty() {
            unit.stage = Stage::ToPush;
            self.units.push(unit);
        }
    }

    /// This node's own states of the first of the keys that a unit offers.
    pub(super) fn on_records(
        &mut self,
        io_id: u32,
        states: Vec<Stored>,
        requester: &mut Requester,
        now: u64,
        effects: &mut ComparisonEffects,
    ) {
        let Some(at) = self.position(io_id, |stage| matches!(stage, Stage::Reading { .. })) else { return };
        let mut unit = self.units.swap_remove(at);
        let Stage::Reading { reserved } = unit.stage else { unreachable!("just seen") };
        assert!(
            !states.is_empty() && states.len() <= unit.items.len(),
            "the store gave states that were not asked for"
        );
        let weights = unit.items.iter().zip(&states).map(|(item, stored)| item.key.len() as u64 + stored.set_bytes());
        let later = unit.items.split_off(fitting(weights, reserved));
        self.put_back(later);
        let mut records = Vec::new();
        let mut damaged = 0;
        for (item, stored) in unit.items.drain(..).zip(states) {
            match stored {
                Stored::State { digest, .. } if item.theirs == Some(digest) => {}
                Stored::State { set, digest } => {
                    damaged += u32::from(item.damaged);
                    records.push(Record { key: item.key, set, digest });
                }
                Stored::Absent => {}
                Stored::Damaged => self.lost += 1,
            }
        }
        let bytes = records.iter().map(Record::bytes).sum();
        requester.budget.settle(reserved, bytes);
        if !records.is_empty() {
            unit.stage = Stage::Pushing { keys: records.len() as u32, damaged, bytes, due: requester.due(now) };
            unit.io_id = requester.ask(SyncRequestBody::Push(records), effects);
            self.units.push(unit);
        }
    }

    /// The peer merged the records that a unit pushed, except for `refused` of them.
    pub(super) fn on_pushed(&mut self, io_id: u32, refused: u32, requester: &mut Requester) -> Result<(), PeerError> {
        let Some(at) = self.position(io_id, |stage| matches!(stage, Stage::Pushing { .. })) else { return Ok(()) };
        let unit = self.units.swap_remove(at);
        let Stage::Pushing { keys, damaged, bytes, .. } = unit.stage else { unreachable!("just seen") };
        let taken = keys.checked_sub(refused).ok_or(PeerError::Contradiction)?;
        // Records that are damaged at the peer were counted when they were fetched.
        self.lost += u64::from(refused.saturating_sub(damaged));
        requester.moved.pushed += u64::from(taken);
        requester.moved.pushed_bytes += bytes;
        Ok(())
    }

    fn position(&self, io_id: u32, stage: impl Fn(&Stage) -> bool) -> Option<usize> {
        self.units.iter().position(|unit| unit.io_id == io_id && stage(&unit.stage))
    }

    fn put_back(&mut self, later: Vec<Item>) {
        later.into_iter().rev().for_each(|item| self.queue.push_front(item));
    }
}
