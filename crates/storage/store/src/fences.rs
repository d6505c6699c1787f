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
use dynamo_engine::{Batch, EngineError, Page, Reading, Scan, Space};
use dynamo_ring::Partition;

use crate::per_partition::PerPartition;

const PREFIX: &[u8] = b"store/fence/";
/// This key does not begin with the prefix of the fences.
const WATERMARK: &[u8] = b"store/floor";

pub(crate) struct Fences {
    of: PerPartition<AtomicU64>,
    watermark: AtomicU64,
}

impl Fences {
    pub fn load(engine: &dyn Reading) -> Result<Fences, EngineError> {
        let fences = Fences { of: PerPartition::new(), watermark: AtomicU64::new(stored_watermark(engine)?) };
        stored(engine)?.into_iter().for_each(|(partition, epoch)| fences.raise(partition, epoch));
        Ok(fences)
    }

    pub fn of(&self, partition: Partition) -> u64 {
        self.of.get(partition).map_or(0, |fence| fence.load(Ordering::Acquire)).max(self.watermark())
    }

    /// The lowest epoch that this node still accepts for anything.
    pub fn watermark(&self) -> u64 {
        self.watermark.load(Ordering::Acquire)
    }

    pub fn raise_watermark(&self, epoch: u64) {
        self.watermark.fetch_max(epoch, Ordering::AcqRel);
    }

    pub fn raise(&self, partition: Partition, epoch: u64) {
        self.of.get_or(partition, AtomicU64::default).fetch_max(epoch, Ordering::AcqRel);
    }

    /// Called after the engine was reopened and may have lost commits. Other nodes may know of the lost fences, so
    /// they are written again.
    pub fn restore(&self, engine: &dyn Reading, batch: &mut Batch) -> Result<(), EngineError> {
        let mut stored = stored(engine)?;
        for (partition, fence) in self.of.iter() {
            let fence = fence.load(Ordering::Acquire);
            match stored.remove(&partition).unwrap_or(0) {
                found if found < fence => batch.put(Space::Meta, fence_key(partition), fence_value(fence)),
                found => self.raise(partition, found),
            }
        }
        stored.into_iter().for_each(|(partition, epoch)| self.raise(partition, epoch));
        match stored_watermark(engine)? {
            found if found < self.watermark() => batch.put(Space::Meta, watermark_key(), fence_value(self.watermark())),
            found => self.raise_watermark(found),
        }
        Ok(())
    }
}

pub(crate) fn fence_key(partition: Partition) -> Bytes {
    [PREFIX, &partition.0.to_be_bytes()].concat().into()
}

pub(crate) fn watermark_key() -> Bytes {
    Bytes::from_static(WATERMARK)
}

pub(crate) fn fence_value(epoch: u64) -> Bytes {
    Bytes::copy_from_slice(&epoch.to_le_bytes())
}

fn stored_watermark(engine: &dyn Reading) -> Result<u64, EngineError> {
    let Some(value) = engine.get(Space::Meta, WATERMARK)? else { return Ok(0) };
    let epoch = value[..].try_into().map_err(|_| EngineError::Damaged("the stored floor has a wrong length".into()))?;
    Ok(u64::from_le_bytes(epoch))
}

fn stored(engine: &dyn Reading) -> Result<BTreeMap<Partition, u64>, EngineError> {
    let damaged = || EngineError::Damaged("the stored fences have a wrong length".into());
    let limit = usize::MAX;
    let bytes_max = usize::MAX;
    let all = Scan { space: Space::Meta, prefix: PREFIX, after: None, until: None, limit, bytes_max };
    let Page { entries, .. } = engine.scan(all)?;
    let parse = |(key, value): (Bytes, Bytes)| {
        let partition = key[PREFIX.len()..].try_into().map_err(|_| damaged())?;
        let epoch = value[..].try_into().map_err(|_| damaged())?;
        Ok((Partition(u16::from_be_bytes(partition)), u64::from_le_bytes(epoch)))
    };
    entries.into_iter().map(parse).collect()
}
