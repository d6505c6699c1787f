//! Turns operations into one atomic batch. This module has the [`Planner`] and the fences. The other operations are in
//! [`records`] (writes and merges), [`hints`], [`removal`], [`repair`] and [`tables`].
//!
//! The operations of a batch see each other's changes through an overlay. So two writes of one key do not overwrite
//! each other, and no write gets past a fence that was raised earlier in the batch. Counters and hash tree leaves
//! (§4.7) change in the same batch. Planning changes nothing outside the batch, except the state of the tables and
//! the [`Sweeps`].

mod bounds;
mod hints;
mod overlay;
mod ranges;
mod records;
mod removal;
mod repair;
mod sweeps;
mod tables;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::bounds::Bounds;
pub use self::sweeps::Sweeps;
use self::{overlay::Overlay, tables::TableChanges};
use crate::{
    apply::{ApplyError, MergeInput, WriteInput},
    counters::Totals,
    epochs::Epochs,
    error::StoreError,
    fences::{fence_key, fence_value, watermark_key},
    key::{RecordKey, partition_of_hint},
    live::Live,
    record::{Record, RecordError},
    store::{Op, OpOutcome},
    trees::plan::PlannedLeaves,
};
use bytes::Bytes;
use dynamo_engine::{Batch, Change, Space};
use dynamo_ring::{NodeId, Partition};
use parking_lot::Mutex;

/// The identity and the limits for planning a batch.
#[derive(Clone, Copy, Debug)]
pub struct PlanSettings {
    /// This node's id in dots.
    pub node: u128,
    /// The incarnation of the node's disk.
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
    epochs: &'a Mutex<Epochs>,
    sweeps: &'a mut Sweeps,
    leaves: PlannedLeaves,
    /// The fences that this batch raises.
    fences: BTreeMap<Partition, u64>,
    /// The watermark that this batch sets, or 0.
    watermark: u64,
    overlay: Overlay,
    tables: TableChanges,
    bounds: Bounds<'a>,
    /// The operations so far.
    op_count: usize,
    /// The bytes of their results.
    results_bytes: usize,
    /// Whether any of them is not an operation on tables.
    has_non_table_ops: bool,
}

/// What a batch changes in memory when it is committed.
#[derive(Default)]
pub struct Planned {
    /// The totals at the batch's beginning, and with its changes. Other shards may have changed them since.
    pub totals_before: Totals,
    pub totals: Totals,
    /// The changed leaves of the hash trees.
    pub leaves: PlannedLeaves,
    /// The raised fences.
    pub fences: BTreeMap<Partition, u64>,
    /// The watermark is at least this high after the commit.
    pub watermark: u64,
    /// The partitions for whose keys hints were stored.
    pub hinted: BTreeSet<Partition>,
    /// The partitions in which it ends the last lock of a table.
    pub unlocked: Vec<u16>,
}

impl<'a> Planner<'a> {
    /// Begins a batch on top of the committed state, whose totals are `totals`. It will have about `ops` operations.
    pub(crate) fn new(
        live: &'a Live,
        settings: PlanSettings,
        totals: &Totals,
        epochs: &'a Mutex<Epochs>,
        sweeps: &'a mut Sweeps,
        bounds: Bounds<'a>,
        ops: usize,
    ) -> Planner<'a> {
        Planner {
            live,
            settings,
            totals: totals.clone(),
            epochs,
            sweeps,
            leaves: PlannedLeaves::default(),
            fences: BTreeMap::new(),
            watermark: 0,
            overlay: Overlay::with_capacity(ops),
            tables: TableChanges::with_capacity(ops),
            bounds,
            op_count: 0,
            results_bytes: 0,
            has_non_table_ops: false,
        }
    }

    /// Whether the batch should end.
    pub fn is_full(&self) -> bool {
        self.results_bytes >= self.bounds.results_bytes_max
    }

    /// Adds an operation. After an error, the batch is unchanged.
    pub fn add(&mut self, op: Op) -> Result<OpOutcome, StoreError> {
        self.has_non_table_ops |= !matches!(op, Op::Table(..));
        let result = self.plan(op);
        self.op_count += 1;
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
                self.update(&key, hint_for, &update, limit, wall_ms).map(OpOutcome::Applied)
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
                self.overlay.set(Space::Meta, node_meta_key(&key), value);
                Ok(OpOutcome::MetaSet)
            }
        }
    }

    /// Ends the batch. `totals_before` are those at its beginning.
    pub fn finish(self, totals_before: Totals) -> (Batch, Planned) {
        let mut changes = self.overlay.into_changes();
        let mut hinted = BTreeSet::new();
        for Change { space, key, .. } in changes.iter().filter(|change| change.value.is_some()) {
            match space {
                Space::Hints => hinted.extend(partition_of_hint(key)),
                Space::Data | Space::Meta => self.sweeps.on_stored(key),
                Space::Indexes | Space::Trees => {}
            }
        }
        let unlocked = self.tables.finish(self.live, &mut changes);

        let mut batch = Batch::of(changes);
        // Operations on tables count only after a sync. But the version of a bucket's key may leave the node as soon as
        // the commit returns, so the operating system must have it by then.
        if self.op_count > 0 && !self.has_non_table_ops {
            batch.set_needs_sync();
        }
        let Planner { totals, leaves, fences, watermark, .. } = self;
        (batch, Planned { totals_before, totals, leaves, fences, watermark, hinted, unlocked })
    }

    /// The value of a key, with the changes of this batch so far.
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.overlay.get(space, key) {
            return Ok(value.clone());
        }
        self.get_committed(space, key)
    }

    fn get_committed(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.live.engine.get(space, key).map_err(|error| StoreError::running(&error))
    }

    /// The node's own record of a key, with the changes of this batch so far.
    fn own_record(&self, key: &RecordKey) -> Result<Option<OwnRecord>, StoreError> {
        let storage_key = key.as_bytes();
        // A record from this batch or from the cache needs no second check of its body.
        let (value, is_verified) = if let Some(planned) = self.overlay.get(Space::Data, storage_key) {
            (planned.clone(), true)
        } else if let Some(cached) = self.live.engine.cached(Space::Data, storage_key) {
            (Some(cached), true)
        } else {
            (self.get_committed(Space::Data, storage_key)?, false)
        };

        let Some(value) = value else { return Ok(None) };
        let stored_bytes = storage_key.len() + value.len();
        let record =
            if is_verified { decode_unverified(storage_key, value, key)? } else { decode(storage_key, value, key)? };
        Ok(Some(OwnRecord { record, stored_bytes }))
    }

    /// The partition's fence, with the changes of this batch so far.
    fn fence(&self, partition: Partition) -> u64 {
        self.fences.get(&partition).copied().unwrap_or(0).max(self.live.fences.of(partition)).max(self.watermark)
    }

    /// A replica accepts nothing from an epoch in which it may have handed off the partition. A hint is checked again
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
            self.overlay.set(Space::Meta, watermark_key(), Some(fence_value(watermark)));
        }
        for &partition in partitions {
            if self.fence(partition) < epoch {
                self.fences.insert(partition, epoch);
                self.overlay.set(Space::Meta, fence_key(partition), Some(fence_value(epoch)));
            }
        }
        OpOutcome::Fenced
    }
}

/// The node's own record of a key.
struct OwnRecord {
    record: Record,
    /// The bytes that it takes in the engine, key included.
    stored_bytes: usize,
}

/// Keeps the node program's own values apart from the store's.
pub(crate) fn node_meta_key(key: &[u8]) -> Bytes {
    [b"node/", key].concat().into()
}

pub(crate) fn decode(storage_key: &[u8], bytes: Bytes, key: &RecordKey) -> Result<Record, StoreError> {
    Record::decode(storage_key, bytes).map_err(|error| damaged(storage_key, key, error))
}

/// For a record from memory, which was checked before.
pub(crate) fn decode_unverified(storage_key: &[u8], bytes: Bytes, key: &RecordKey) -> Result<Record, StoreError> {
    Record::decode_unverified(storage_key, bytes).map_err(|error| damaged(storage_key, key, error))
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
