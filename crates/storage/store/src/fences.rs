//! Fences (§4.9): for each partition, the lowest ring epoch for which this node still takes requests as a replica.
//!
//! When a partition moves, there must be a moment after which an old replica accepts nothing more for it. Raising the
//! fence is that moment. It is an operation in the same queue as the writes, so no write is checked before it and
//! applied after it. The fence is stored in the batch that raises it, and is never lowered.
//!
//! The *watermark* is one such epoch for everything: all partitions, and the hints that this node keeps for others. The
//! collection of tombstones relies on it: once the watermark is raised, the node accepts nothing that was sent before.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
};

use bytes::Bytes;
use dynamo_engine::{Batch, EngineError, EngineReader, Scan, Space};
use dynamo_ring::Partition;

use crate::per_partition::PerPartition;

const PREFIX: &[u8] = b"store/fence/";
/// This key does not begin with the prefix of the fences.
const WATERMARK_KEY: &[u8] = b"store/floor";

pub(crate) struct Fences {
    by_partition: PerPartition<AtomicU64>,
    watermark: AtomicU64,
}

impl Fences {
    pub fn load(engine: &dyn EngineReader) -> Result<Fences, EngineError> {
        let fences = Fences { by_partition: PerPartition::new(), watermark: AtomicU64::new(stored_watermark(engine)?) };
        for (partition, epoch) in stored_fences(engine)? {
            fences.raise(partition, epoch);
        }
        Ok(fences)
    }

    /// The partition's fence, or the watermark if that is higher.
    pub fn of(&self, partition: Partition) -> u64 {
        self.by_partition.get(partition).map_or(0, |fence| fence.load(Ordering::Acquire)).max(self.watermark())
    }

    /// The lowest epoch that this node still accepts for anything.
    pub fn watermark(&self) -> u64 {
        self.watermark.load(Ordering::Acquire)
    }

    pub fn raise_watermark(&self, epoch: u64) {
        self.watermark.fetch_max(epoch, Ordering::AcqRel);
    }

    pub fn raise(&self, partition: Partition, epoch: u64) {
        self.by_partition.get_or(partition, AtomicU64::default).fetch_max(epoch, Ordering::AcqRel);
    }

    /// Called after the engine was reopened and may have lost commits. Other nodes may know of the lost fences, so
    /// they are written again.
    pub fn restore(&self, engine: &dyn EngineReader, batch: &mut Batch) -> Result<(), EngineError> {
        let stored = stored_fences(engine)?;
        for (partition, fence) in self.by_partition.iter() {
            let fence = fence.load(Ordering::Acquire);
            if stored.get(&partition).copied().unwrap_or(0) < fence {
                batch.put(Space::Meta, fence_key(partition), fence_value(fence));
            }
        }
        // The engine may also be ahead: a batch whose commit has failed can be there after all.
        for (partition, epoch) in stored {
            self.raise(partition, epoch);
        }

        let stored_watermark = stored_watermark(engine)?;
        if stored_watermark < self.watermark() {
            batch.put(Space::Meta, watermark_key(), fence_value(self.watermark()));
        }
        self.raise_watermark(stored_watermark);
        Ok(())
    }
}

pub(crate) fn fence_key(partition: Partition) -> Bytes {
    [PREFIX, &partition.0.to_be_bytes()].concat().into()
}

pub(crate) fn watermark_key() -> Bytes {
    Bytes::from_static(WATERMARK_KEY)
}

pub(crate) fn fence_value(epoch: u64) -> Bytes {
    Bytes::copy_from_slice(&epoch.to_le_bytes())
}

fn stored_watermark(engine: &dyn EngineReader) -> Result<u64, EngineError> {
    let Some(value) = engine.get(Space::Meta, WATERMARK_KEY)? else { return Ok(0) };
    let epoch = value[..].try_into().map_err(|_| EngineError::Damaged("the stored floor has a wrong length".into()))?;
    Ok(u64::from_le_bytes(epoch))
}

fn stored_fences(engine: &dyn EngineReader) -> Result<BTreeMap<Partition, u64>, EngineError> {
    let damaged = |_| EngineError::Damaged("the stored fences have a wrong length".into());
    let mut fences = BTreeMap::new();
    for (key, value) in engine.scan(Scan::all(Space::Meta, PREFIX))?.entries {
        let partition = key[PREFIX.len()..].try_into().map_err(damaged)?;
        let epoch = value[..].try_into().map_err(damaged)?;
        fences.insert(Partition(u16::from_be_bytes(partition)), u64::from_le_bytes(epoch));
    }
    Ok(fences)
}
