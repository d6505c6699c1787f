//! Turns operations into one atomic batch. Writes, merges and fences are here. Hints are in [`hints`], removals and
//! repairs in [`upkeep`], the items of tables in [`tables`].
//!
//! The operations of a batch see each other's changes through an overlay. So two writes of one key do not overwrite
//! each other, and no write gets past a fence that was raised earlier in the batch. Counters and hash tree leaves
//! (§4.7) change in the same batch. Planning changes nothing outside the batch, except the state of the tables and
//! the [`Sweeps`].

mod bounds;
mod hints;
mod sweeps;
mod tables;
mod upkeep;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_engine::{Batch, Space};
use dynamo_ring::{NodeId, Partition};
use dynamo_version::Minter;

pub(crate) use self::bounds::Bounds;
pub use self::sweeps::Sweeps;
use crate::{
    apply::{self, ApplyError, MergeInput, WriteInput},
    counters::Totals,
    epochs::Epochs,
    error::StoreError,
    fences::{fence_key, fence_value, watermark_key},
    key::{RecordKey, hint_key, partition_of_hint},
    live::Live,
    record::{HEAD_BYTES, Record, RecordError},
    store::{Applied, Op, OpOutcome},
    trees::{notes::Notes, plan::PlannedLeaves},
};

/// If a record is larger than this, and has more versions than the limit on siblings, equal versions are joined.
/// Otherwise each further write would store and send all of them.
const UNSEEN_BYTES_MAX: usize = 64 << 10;
/// The result of a larger write shares its memory with the engine's record.
const SHARED_BYTES_MIN: usize = 64 << 10;

/// The identity and the limits for planning a batch.
#[derive(Clone, Copy, Debug)]
pub struct PlanSettings {
    /// This node's id in dots.
    pub node: u128,
    /// Its incarnation.
    pub incarnation: u64,
    /// The limit on stored hints, bytes.
    pub hints_bytes_max: u64,
    /// If a key has this many siblings, a write that replaces none of them is refused.
    pub siblings_max: usize,
}

/// A batch that is being planned.
pub struct Planner<'a> {
    live: &'a Live,
    settings: PlanSettings,
    totals: Totals,
    epochs: &'a mut Epochs,
    sweeps: &'a mut Sweeps,
    leaves: PlannedLeaves,
    /// The fences that this batch raises.
    fences: BTreeMap<Partition, u64>,
    /// The watermark that this batch sets, or 0.
    watermark: u64,
    /// The new values of keys that this batch changes. `None` means removed.
    overlay: BTreeMap<(Space, Bytes), Option<Bytes>>,
    bounds: Bounds<'a>,
    /// The operations so far, and the bytes of their results.
    added: usize,
    results_bytes: usize,
    /// Whether an operation so far is not one on tables.
    has_others: bool,
}

/// A batch that is ready to be committed, and the state after the commit.
pub struct Planned {
    /// The batch to commit.
    pub batch: Batch,
    /// The totals after the commit. `commit` is one higher, unless the batch is empty.
    pub totals: Totals,
    /// The changed leaves of the hash trees.
    pub leaves: PlannedLeaves,
    /// The raised fences.
    pub fences: BTreeMap<Partition, u64>,
    /// The watermark is at least this high after the commit.
    pub watermark: u64,
    /// The partitions for whose keys hints were stored.
    pub hinted: BTreeSet<Partition>,
}

impl<'a> Planner<'a> {
    /// Begins a batch on top of the committed state, whose totals are `totals`.
    pub(crate) fn new(
        live: &'a Live,
        settings: PlanSettings,
        totals: &Totals,
        epochs: &'a mut Epochs,
        sweeps: &'a mut Sweeps,
        bounds: Bounds<'a>,
    ) -> Planner<'a> {
        let totals = totals.clone();
        let (leaves, fences, watermark, overlay, added, results_bytes, has_others) = Default::default();
        Planner {
            live,
            settings,
            totals,
            epochs,
            sweeps,
            leaves,
            fences,
            watermark,
            overlay,
            bounds,
            added,
            results_bytes,
            has_others,
        }
    }

    /// Whether the batch should end.
    pub fn is_full(&self) -> bool {
        self.results_bytes >= self.bounds.results_bytes_max
    }

    /// Adds an operation. After an error, the batch is unchanged.
    pub fn add(&mut self, op: Op) -> Result<OpOutcome, StoreError> {
        self.has_others |= !matches!(op, Op::Table(..));
        let result = self.plan(op);
        self.added += 1;
        self.results_bytes += result.as_ref().map_or(0, bounds::bytes_of);
        result
    }

    fn plan(&mut self, op: Op) -> Result<OpOutcome, StoreError> {
        match op {
            Op::Write { key, context, context_ts, payload, mode, wall_ms, hint_for, epoch, .. } => {
                self.check_fence(&key, hint_for, epoch)?;
                let input = WriteInput { context: &context, context_ts, payload, mode, wall_ms };
                self.write(&key, hint_for, input).map(OpOutcome::Applied)
            }
            Op::Update { key, update, limit, wall_ms, hint_for, epoch, .. } => {
                self.check_fence(&key, hint_for, epoch)?;
                let place = self.place(&key, hint_for)?;
                let minter = self.minter();
                let next =
                    apply::update(place.current.as_ref(), &update, limit, wall_ms, &minter, || self.epochs.take());
                self.settle(place, &key, next).map(OpOutcome::Applied)
            }
            Op::Merge { key, set, digest, mode, hint_for, epoch, .. } => {
                self.check_fence(&key, hint_for, epoch)?;
                self.merge(&key, hint_for, MergeInput { set, digest, mode }).map(OpOutcome::Applied)
            }
            Op::KeepHint { target, key } => self.keep_hint(target, &key),
            Op::DropHint { target, key, digest } => self.drop_hint(target, &key, digest),
            Op::Fence { partitions, epoch, watermark } => Ok(self.raise_fences(&partitions, epoch, watermark)),
            Op::Forget { partition, epoch, limit } => self.forget(partition, epoch, limit),
            Op::Collect { key, digest } => self.collect(&key, digest),
            Op::Prune { key, digest, actors } => self.prune(&key, digest, &actors),
            Op::Mend { key } => self.mend(&key),
            Op::Rebuild { partition } => self.rebuild(partition),
            Op::Table(partition, op) => self.table_op(partition, op),
            Op::PutMeta { key, value } => {
                self.overlay.insert((Space::Meta, node_meta_key(&key)), value);
                Ok(OpOutcome::MetaSet)
            }
        }
    }

    /// Ends the batch. `before` are the totals at its beginning, and `notes` those of earlier batches.
    pub fn finish(mut self, before: &Totals, notes: &Notes) -> Planned {
        // With room for the note of the leaves, and for the totals.
        let mut batch = Batch::with_capacity(self.overlay.len() + 2);
        let mut hinted = BTreeSet::new();
        for ((space, key), value) in self.overlay {
            match value {
                Some(value) => {
                    hinted.extend(partition_of_hint(&key).filter(|_| space == Space::Hints));
                    if matches!(space, Space::Data | Space::Meta) {
                        self.sweeps.on_stored(&key);
                    }
                    batch.put(space, key, value);
                }
                None => batch.delete(space, key),
            }
        }
        notes.store(&self.leaves, &self.live.trees, &mut batch);
        // The version of a bucket's key may leave the node once the operating system has it.
        if self.added > 0 && !self.has_others {
            batch.set_needs_sync();
        }
        if !batch.is_empty() {
            self.totals.commit += 1;
            self.totals.store(before, &mut batch);
        }
        Planned {
            batch,
            totals: self.totals,
            leaves: self.leaves,
            fences: self.fences,
            watermark: self.watermark,
            hinted,
        }
    }

    fn raw(&self, space: Space, key: &Bytes) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.overlay.get(&(space, key.clone())) {
            return Ok(value.clone());
        }
        self.stored(space, key)
    }

    fn stored(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.live.engine.get(space, key).map_err(|error| StoreError::running(&error))
    }

    fn own(&self, key: &RecordKey) -> Result<Option<(Record, usize)>, StoreError> {
        let storage_key = key.as_bytes();
        let planned =
            if self.overlay.is_empty() { None } else { self.overlay.get(&(Space::Data, storage_key.clone())).cloned() };
        let record = match planned.or_else(|| self.live.engine.at_hand(Space::Data, storage_key).map(Some)) {
            Some(known) => known.map(|bytes| (bytes.len(), decode_checked(storage_key, bytes, key))),
            None => self.stored(Space::Data, storage_key)?.map(|bytes| (bytes.len(), decode(storage_key, bytes, key))),
        };
        record.map(|(length, record)| Ok((record?, storage_key.len() + length))).transpose()
    }

    fn fence(&self, partition: Partition) -> u64 {
        self.fences.get(&partition).copied().unwrap_or(0).max(self.live.fences.of(partition)).max(self.watermark)
    }

    /// A replica accepts nothing from an epoch in which it may have handed-off the partition. A hint is checked again
    /// when it is delivered to its target, so only the watermark applies to it here.
    fn check_fence(&self, key: &RecordKey, hint_for: Option<NodeId>, epoch: u64) -> Result<(), StoreError> {
        let fence = match hint_for {
            None => self.fence(key.partition()),
            Some(_) => self.watermark.max(self.live.fences.watermark()),
        };
        if epoch < fence { Err(StoreError::Sealed { fence }) } else { Ok(()) }
    }

    fn raise_fences(&mut self, partitions: &[Partition], epoch: u64, watermark: u64) -> OpOutcome {
        if watermark > self.watermark.max(self.live.fences.watermark()) {
            self.watermark = watermark;
            self.overlay.insert((Space::Meta, watermark_key()), Some(fence_value(watermark)));
        }
        for &partition in partitions {
            if self.fence(partition) < epoch {
                self.fences.insert(partition, epoch);
                self.overlay.insert((Space::Meta, fence_key(partition)), Some(fence_value(epoch)));
            }
        }
        OpOutcome::Fenced
    }

    fn minter(&self) -> Minter {
        Minter {
            node: self.settings.node,
            incarnation: self.settings.incarnation,
            epoch_watermark: self.epochs.watermark(),
        }
    }

    fn write(
        &mut self,
        key: &RecordKey,
        hint_for: Option<NodeId>,
        input: WriteInput<'_>,
    ) -> Result<Applied, StoreError> {
        let place = self.place(key, hint_for)?;
        let minter = self.minter();
        let current = place.current.as_ref();
        let large = current.filter(|record| record.set.len() > UNSEEN_BYTES_MAX);
        let again = large.map(|record| (record, input.clone()));
        // A key epoch is taken only when it is needed. One that is taken and not used does no harm. Each operation
        // takes one at most, as many as were reserved: what the first attempt makes with it is never stored if there is
        // a second one.
        let mut taken = None;
        let mut next = apply::write(current, input, &minter, || *taken.get_or_insert_with(|| self.epochs.take()));
        self.check_siblings(&next)?;
        if let Some((record, input)) = again
            && next.as_ref().is_ok_and(|next| self.has_many(next) || self.has_large_copies(record, next))
        {
            let mut epoch = || *taken.get_or_insert_with(|| self.epochs.take());
            next = apply::join_equal(record, &input, &minter, &mut epoch)
                .and_then(|joined| apply::write(Some(&joined), input, &minter, &mut epoch));
        }
        if next.as_ref().is_ok_and(|next| self.bounds.is_outgrown(current, next)) {
            return Err(StoreError::SiblingsTooLarge { limit_mib: self.bounds.siblings_bytes_max >> 20 });
        }
        self.settle(place, key, next)
    }

    /// Whether the record has outgrown its memory, and joining equal versions may help.
    fn has_large_copies(&self, current: &Record, next: &apply::Next) -> bool {
        next.siblings > next.values && self.bounds.is_outgrown(Some(current), next)
    }

    /// Whether the write brought the key above the limit on siblings, and replaced none.
    fn has_many(&self, next: &apply::Next) -> bool {
        next.siblings > self.settings.siblings_max && next.superseded == 0
    }

    /// Refuses a client's write if the key would have too many siblings. What another replica has accepted is never
    /// refused.
    ///
    /// Equal values count once, and so do deletions, because a reader does not see the copies. The store keeps the
    /// copies while they take little room, because the writer of each may not have seen the others.
    fn check_siblings(&self, next: &Result<apply::Next, ApplyError>) -> Result<(), StoreError> {
        let limit = self.settings.siblings_max;
        match next {
            Ok(next) if self.has_many(next) && next.values > limit => {
                Err(StoreError::TooManySiblings { siblings: next.siblings - 1, limit })
            }
            _ => Ok(()),
        }
    }

    fn merge(&mut self, key: &RecordKey, hint_for: Option<NodeId>, input: MergeInput) -> Result<Applied, StoreError> {
        let place = self.place(key, hint_for)?;
        let next = apply::merge(place.current.as_ref(), input);
        self.settle(place, key, next)
    }

    /// Finds where a write of `key` goes, and what is there now.
    fn place(&self, key: &RecordKey, hint_for: Option<NodeId>) -> Result<Place, StoreError> {
        let Some(target) = hint_for else {
            let own = self.own(key)?;
            let bytes = own.as_ref().map(|(_, bytes)| *bytes);
            return Ok(Place { hint: None, bytes, note: false, current: own.map(|(record, _)| record) });
        };
        let storage_key = hint_key(target, key);
        let stored = self.raw(Space::Hints, &storage_key)?;
        let bytes = stored.as_ref().map(|body| storage_key.len() + body.len());
        let note = stored.as_ref().is_some_and(|body| body.is_empty());
        let current = match stored {
            None => None,
            // The hint is a note, which promised to deliver the node's own record. So the copy that replaces it must
            // contain that record. Only the own record keeps its key epoch: two records with one key epoch could mint
            // the same dot twice.
            Some(_) if note => self.own(key)?.map(|(record, _)| Record { own_epoch: None, ..record }),
            Some(body) => Some(decode(&storage_key, body, key)?),
        };
        Ok(Place { hint: Some((target, storage_key)), bytes, note, current })
    }

    /// Puts the new state of a record into the overlay, and counts it.
    fn settle(
        &mut self,
        place: Place,
        key: &RecordKey,
        next: Result<apply::Next, ApplyError>,
    ) -> Result<Applied, StoreError> {
        let mut next = next.map_err(|error| apply_error(error, key))?;
        if !(self.bounds.reserve)(self.added, next.record.set.len()) {
            return Err(StoreError::NoMemory);
        }
        if next.changed || place.note {
            let (storage_key, value) =
                next.record.encode_with_key(place.hint.as_ref().map_or(key.as_bytes(), |(_, storage_key)| storage_key));
            let bytes = storage_key.len() + value.len();
            if bytes > SHARED_BYTES_MIN {
                next.record.set = value.slice(HEAD_BYTES..);
            }
            match place.hint {
                Some((target, _)) => {
                    self.bounds.check_hint(&next)?;
                    self.check_hint_bound(place.bytes.unwrap_or(0), bytes)?;
                    self.totals.hint_changed(target, place.bytes, Some(bytes));
                    self.overlay.insert((Space::Hints, storage_key), Some(value));
                }
                None => {
                    let before = place.current.as_ref().map(|record| record.digest);
                    self.leaves.record_changed(&self.live.trees, key, before, Some(next.record.digest));
                    let old = place.bytes.map(|bytes| (next.was_deleted, bytes));
                    self.totals.record_changed(old, Some((next.deleted, bytes)));
                    // Inserting into a map keeps the old key. That key shares its memory with the old record, which
                    // would stay alive.
                    let place = (Space::Data, storage_key);
                    self.overlay.remove(&place);
                    self.overlay.insert(place, Some(value));
                }
            }
        }
        let apply::Next { record, changed, dot, timestamp, siblings, values, .. } = next;
        Ok(Applied { set: record.set, digest: record.digest, dot, timestamp, siblings, values, changed })
    }
}

struct Place {
    /// `Some` for a hint: the node that it is for, and its key in the engine.
    hint: Option<(NodeId, Bytes)>,
    /// The bytes that the entry takes now.
    bytes: Option<usize>,
    /// The entry is a note, which has no body.
    note: bool,
    current: Option<Record>,
}

/// Keeps the node program's own values apart from the store's.
pub(crate) fn node_meta_key(key: &[u8]) -> Bytes {
    [b"node/", key].concat().into()
}

pub(crate) fn decode(storage_key: &[u8], bytes: Bytes, key: &RecordKey) -> Result<Record, StoreError> {
    Record::decode(storage_key, bytes).map_err(|error| damaged(storage_key, key, error))
}

/// For a record from memory, which was checked before.
pub(crate) fn decode_checked(storage_key: &[u8], bytes: Bytes, key: &RecordKey) -> Result<Record, StoreError> {
    Record::decode_checked(storage_key, bytes).map_err(|error| damaged(storage_key, key, error))
}

fn damaged(storage_key: &[u8], key: &RecordKey, error: RecordError) -> StoreError {
    tracing::error!(?key, %error, "damaged record");
    // A damaged hint says nothing about the node's own record, so there is nothing to mend.
    let record = (storage_key == key.as_bytes()).then(|| key.clone());
    StoreError::Corrupt { key: format!("{key:?}"), record }
}

pub(crate) fn corrupt(key: &RecordKey) -> StoreError {
    StoreError::Corrupt { key: format!("{key:?}"), record: Some(key.clone()) }
}

fn apply_error(error: ApplyError, key: &RecordKey) -> StoreError {
    match error {
        ApplyError::Stored(_) => corrupt(key),
        ApplyError::Received(what) => StoreError::BadState(what),
        ApplyError::Update(error) => StoreError::Update(error),
    }
}
