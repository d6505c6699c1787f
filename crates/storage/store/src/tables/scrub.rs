//! The reads of the scrubber, which checks items in small steps to find damage before a client does.

use bytes::Bytes;
use dynamo_engine::{Scan, Space};
use dynamo_item::random_seek::{Probe, RandomSeek};

use super::{
    Detail, Failure, ItemRecord, ScrubFrom,
    compare::{PartitionReader, found_damage},
    layout,
};

/// About the size of an item without attributes.
const ITEM_BYTES_MIN: usize = 64;

impl PartitionReader<'_> {
    /// Verifies one page of items, and returns the leaves of the damaged ones.
    pub fn scrub(&self, from: &ScrubFrom, bytes_max: usize) -> Result<Detail, Failure> {
        let after = match from {
            ScrubFrom::Start => None,
            ScrubFrom::After(storage_key) => Some(storage_key.clone()),
            ScrubFrom::Anywhere(random) => self.random_storage_key(*random),
            ScrubFrom::RandomSeek(storage_key, random) => Some(self.random_seek(storage_key, *random)?),
        };
        let prefix = &layout::partition_prefix(self.partition);
        let limit = bytes_max / ITEM_BYTES_MIN;
        let page =
            self.engine.scan(Scan { after: after.as_deref(), limit, bytes_max, ..Scan::all(Space::Data, prefix) })?;
        let go_on = page.resume_after().map(|storage_key| Bytes::copy_from_slice(storage_key));

        let mut damaged = Vec::new();
        let mut bytes = 0;
        for (storage_key, stored) in page.entries {
            bytes += (storage_key.len() + stored.len()) as u64;
            if ItemRecord::decode(&storage_key, stored).is_err() {
                damaged.push(found_damage(self.live, &storage_key));
            }
        }
        Ok(Detail::Scrubbed { damaged, resume_after: go_on, bytes })
    }

    /// Picks a table with a probability in proportion to its size, and then a random hash in it. `None` if the
    /// partition is empty.
    fn random_storage_key(&self, random: u64) -> Option<Bytes> {
        // The low 16 bits choose the hash, and the others a byte of the partition.
        let hash = random as u16;
        let mut offset = (random >> 16).checked_rem(self.size().bytes)?;
        for (table, count) in &self.live.tables.lock(self.partition).counts {
            if offset < count.bytes {
                return Some(layout::hash_start(self.partition, *table, hash));
            }
            offset -= count.bytes;
        }
        None
    }

    /// Picks a random key behind this one, among the items of the same partition key.
    fn random_seek(&self, storage_key: &Bytes, random: u64) -> Result<Bytes, Failure> {
        let prefix = layout::collection_of(storage_key);
        let mut seek = RandomSeek::new(storage_key.clone(), random);
        while let Some(Probe { from, until, backward }) = seek.probe() {
            let scan = Scan { until: until.as_deref(), limit: 1, bytes_max: 1, ..Scan::all(Space::Data, prefix) };
            let Some((found, _)) = self.engine.range(scan, &from, backward)?.entries.pop() else { break };
            seek.on_found(found);
        }
        Ok(seek.into_key())
    }
}
