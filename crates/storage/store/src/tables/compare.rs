//! Finds the items in which a follower differs from its leader, and those that are damaged.
//!
//! All items of a partition key share a leaf of the hash tree. So the leaves that differ are compared in chunks of
//! bounded size. An item that is equal costs 8 bytes on the network, but both sides read it. The
//! [history](super::history) spares that as far as it reaches: the follower then fetches single items.

use std::{collections::BTreeSet, ops::Range, sync::atomic::Ordering};

use bytes::Bytes;
use dynamo_engine::{Page, Reading, Scan, Space};
use dynamo_item::{
    Count, Error, TableId,
    random_seek::{Probe, RandomSeek},
};
use dynamo_merkle::entry_sum;

use super::{Change, Chunk, Detail, Difference, Extent, Failure, ItemRecord, ScrubFrom, checked, history, layout};
use crate::{
    key::{ENCODED_BYTES_MAX, tree_hash},
    live::Live,
    record::Head,
};

const CHUNK_ITEMS: usize = 2048;
const CHUNK_BYTES: usize = 1 << 20;
/// Items to read after a jump to another leaf. The number doubles while the items are wanted.
const FIRST_PAGE: usize = 4;
const PAGE_BYTES: usize = 256 << 10;
/// About the size of an item without attributes.
const ITEM_BYTES_MIN: usize = 64;

pub(super) struct Reader<'a> {
    pub engine: &'a dyn Reading,
    pub live: &'a Live,
    pub partition: u16,
}

/// Counts a damaged record, and returns its leaf.
pub(super) fn found_damage(live: &Live, storage_key: &[u8]) -> u32 {
    live.counters.corrupt.fetch_add(1, Ordering::Relaxed);
    live.trees.shape().leaf_of(tree_hash(storage_key))
}

impl Reader<'_> {
    pub fn leaves(&self) -> Detail {
        let partition = layout::stored_as(self.partition);
        let extent =
            Extent { size: self.size(), history_since: history::beginning(&self.live.history, self.partition) };
        let (root, leaves) = self.live.trees.with(partition, |tree| (tree.root(), tree.leaves().collect()));
        Detail::Leaves { root, leaves, extent }
    }

    pub fn list(&self, leaves: &[u32], after: Option<Bytes>) -> Result<Detail, Failure> {
        let mut items = Vec::new();
        let mut bytes = 0;
        let end = self.walk(leaves, after, None, |storage_key, stored| {
            bytes += storage_key.len() + stored.len();
            let sum = ItemRecord::decode(storage_key, stored)
                .map_or(0, |record| entry_sum(tree_hash(storage_key), record.digest));
            items.push((Bytes::copy_from_slice(storage_key), sum));
            Ok(items.len() < CHUNK_ITEMS && bytes < CHUNK_BYTES)
        })?;
        Ok(Detail::Listed { items, end })
    }

    pub fn compare(&self, chunk: &Chunk) -> Result<Detail, Failure> {
        let mut read = Count::default();
        let mut unmatched: BTreeSet<u64> = chunk.sums.iter().copied().collect();
        let mut changes = Vec::new();
        let mut bytes = 0;
        let end = self.walk(&chunk.leaves, chunk.after.clone(), chunk.last.as_ref(), |storage_key, stored| {
            read.items += 1;
            read.bytes += (storage_key.len() + stored.len()) as u64;
            // Only the head counts here. So a follower that has the record is not held up by damage to its body.
            let head = Head::decode(storage_key, &stored).map_err(|_| Failure::Damaged(storage_key.clone()))?;
            if !unmatched.remove(&entry_sum(tree_hash(storage_key), head.digest)) {
                bytes += storage_key.len() + stored.len();
                let record = checked(storage_key, stored)?;
                changes.push(Change { storage_key: storage_key.clone(), record: Some(record.into_parts()) });
            }
            Ok(changes.len() < CHUNK_ITEMS && bytes < CHUNK_BYTES)
        })?;
        let reached = if end { chunk.last.clone() } else { changes.last().map(|change| change.storage_key.clone()) };
        let difference = Difference { changes, unmatched: unmatched.into_iter().collect(), reached };
        Ok(Detail::Difference { difference, read })
    }

    pub fn fetch(&self, storage_keys: &[Bytes]) -> Result<Detail, Failure> {
        let prefix = layout::partition_prefix(self.partition);
        if !storage_keys
            .iter()
            .all(|storage_key| storage_key.starts_with(&prefix) && storage_key.len() <= ENCODED_BYTES_MAX)
        {
            return Err(Error::Invalid.into());
        }
        let mut difference = Difference { changes: Vec::new(), unmatched: Vec::new(), reached: None };
        let mut read = Count::default();
        for storage_key in storage_keys {
            if difference.changes.len() >= CHUNK_ITEMS || read.bytes >= CHUNK_BYTES as u64 {
                difference.reached = difference.changes.last().map(|change| change.storage_key.clone());
                break;
            }
            let record =
                self.engine.get(Space::Data, storage_key)?.map(|stored| checked(storage_key, stored)).transpose()?;
            let change = Change { storage_key: storage_key.clone(), record: record.map(ItemRecord::into_parts) };
            read.items += 1;
            read.bytes += change.bytes() as u64;
            difference.changes.push(change);
        }
        Ok(Detail::Difference { difference, read })
    }

    fn size(&self) -> Count {
        let tables = self.live.tables.lock(self.partition);
        let counts = || tables.counts.values();
        Count { items: counts().map(|count| count.items).sum(), bytes: counts().map(|count| count.bytes).sum() }
    }

    /// A table has a chance by its size, and each hash in it the same.
    fn random_storage_key(&self, random: u64) -> Option<Bytes> {
        let mut skipped = (random >> 16).checked_rem(self.size().bytes)?;
        for (table, count) in &self.live.tables.lock(self.partition).counts {
            match skipped.checked_sub(count.bytes) {
                Some(left) => skipped = left,
                None => return Some(layout::hash_start(self.partition, *table, random as u16)),
            }
        }
        None
    }

    fn random_seek(&self, storage_key: &Bytes, random: u64) -> Result<Bytes, Failure> {
        let prefix = layout::collection_of(storage_key);
        let mut random_seek = RandomSeek::new(storage_key.clone(), random);
        while let Some(Probe { from, until, backward }) = random_seek.probe() {
            let scan =
                Scan { space: Space::Data, prefix, after: None, until: until.as_deref(), limit: 1, bytes_max: 1 };
            let Some((found, _)) = self.engine.range(scan, &from, backward)?.entries.pop() else { break };
            random_seek.on_found(found);
        }
        Ok(random_seek.place())
    }

    pub fn scrub(&self, from: &ScrubFrom, bytes_max: usize) -> Result<Detail, Failure> {
        let after = match from {
            ScrubFrom::Start => None,
            ScrubFrom::After(storage_key) => Some(storage_key.clone()),
            ScrubFrom::Anywhere(random) => self.random_storage_key(*random),
            ScrubFrom::RandomSeek(storage_key, random) => Some(self.random_seek(storage_key, *random)?),
        };
        let prefix = &layout::partition_prefix(self.partition);
        let limit = bytes_max / ITEM_BYTES_MIN;
        let scan = Scan { space: Space::Data, prefix, after: after.as_deref(), until: None, limit, bytes_max };
        let Page { entries, end } = self.engine.scan(scan)?;
        let go_on = entries.last().filter(|_| !end).map(|(storage_key, _)| Bytes::copy_from_slice(storage_key));
        let bytes = entries.iter().map(|(storage_key, stored)| (storage_key.len() + stored.len()) as u64).sum();
        let damaged = entries.into_iter().filter(|(storage_key, stored)| checked(storage_key, stored.clone()).is_err());
        let damaged = damaged.map(|(storage_key, _)| found_damage(self.live, &storage_key)).collect();
        Ok(Detail::Scrubbed { damaged, go_on, bytes })
    }

    fn page(&self, after: Option<&[u8]>, until: Option<&[u8]>, limit: usize) -> Result<Page, Failure> {
        let prefix = &layout::partition_prefix(self.partition);
        Ok(self.engine.scan(Scan { space: Space::Data, prefix, after, until, limit, bytes_max: PAGE_BYTES })?)
    }

    /// The first range behind `after` that belongs to a log, and to none of the leaves. A read must not pass through
    /// it: the engine has a marker there for each entry that was trimmed.
    fn next_gap(&self, leaves: &[u32], after: Option<&Bytes>) -> Option<Range<Bytes>> {
        let bits = self.live.trees.shape().leaf_bits();
        let start_of = |log: TableId, leaf: u32| match leaf >> bits {
            0 => layout::hash_start(self.partition, log, (leaf << (16 - bits)) as u16),
            _ => layout::hash_start(self.partition, TableId(log.0 + 1), 0),
        };
        let first = after.and_then(|storage_key| layout::table_of(storage_key)).unwrap_or(TableId::CATALOG);
        let logs: Vec<TableId> = {
            let tables = self.live.tables.lock(self.partition);
            let behind = tables.counts.range(first.max(TableId::CATALOG.log())..).map(|(table, _)| *table);
            behind.take_while(|table| table.is_log()).take(2).collect()
        };
        let firsts = std::iter::once(0).chain(leaves.iter().map(|leaf| leaf + 1));
        let gaps = firsts.zip(leaves.iter().copied().chain([1 << bits])).filter(|(first, end)| first < end);
        let gaps = logs.into_iter().flat_map(|log| gaps.clone().map(move |(first, end)| (log, first, end)));
        gaps.map(|(log, first, end)| start_of(log, first)..start_of(log, end)).find(|gap| Some(&gap.end) > after)
    }

    /// Visits the items of the leaves in key order, up to `last`, while `visit` returns true. Returns whether it
    /// visited all.
    fn walk(
        &self,
        leaves: &[u32],
        mut after: Option<Bytes>,
        last: Option<&Bytes>,
        mut visit: impl FnMut(&Bytes, Bytes) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let shape = self.live.trees.shape();
        let find = |storage_key: &[u8]| leaves.binary_search(&shape.leaf_of(tree_hash(storage_key)));
        let mut limit = FIRST_PAGE;
        loop {
            let gap = self.next_gap(leaves, after.as_ref());
            let page = match &gap {
                Some(gap) if Some(&gap.start) <= after.as_ref() => Page { entries: Vec::new(), end: true },
                _ => self.page(after.as_deref(), gap.as_ref().map(|gap| &gap.start[..]), limit)?,
            };
            for (storage_key, stored) in &page.entries {
                if last.is_some_and(|last| storage_key > last) {
                    return Ok(true);
                }
                if find(storage_key).is_ok() && !visit(storage_key, stored.clone())? {
                    return Ok(false);
                }
            }
            let Some((storage_key, _)) = page.entries.last().filter(|_| !page.end) else {
                let Some(gap) = gap else { return Ok(true) };
                after = Some(gap.end);
                limit = FIRST_PAGE;
                continue;
            };
            (after, limit) = match (find(storage_key), layout::table_of(storage_key)) {
                (Err(next), Some(table)) => {
                    let start = match leaves.get(next) {
                        Some(leaf) => {
                            layout::hash_start(self.partition, table, (leaf << (16 - shape.leaf_bits())) as u16)
                        }
                        None => layout::hash_start(self.partition, TableId(table.0.saturating_add(1)), 0),
                    };
                    (Some(start.max(storage_key.clone())), FIRST_PAGE)
                }
                _ => (Some(storage_key.clone()), (2 * limit).min(CHUNK_ITEMS)),
            };
        }
    }
}
