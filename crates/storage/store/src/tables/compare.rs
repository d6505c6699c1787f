//! Finds the items in which a follower differs from its leader.
//!
//! All items of a partition key share a leaf of the hash tree. So the leaves that differ are compared in chunks of
//! bounded size. An item that is equal costs 8 bytes on the network, but both sides read it. The
//! [history](super::history) spares that as far as it reaches: the follower then fetches single items.

use std::{collections::BTreeSet, ops::Range, sync::atomic::Ordering};

use bytes::Bytes;
use dynamo_engine::{EngineReader, Page, Scan, Space};
use dynamo_item::{Count, Error, TableId};
use dynamo_merkle::entry_sum;

use super::{Change, Chunk, Detail, Difference, Extent, Failure, ItemRecord, decode_item, history, layout};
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
/// Serves the protocol's reads of one partition.
pub(super) struct PartitionReader<'a> {
    pub engine: &'a dyn EngineReader,
    pub live: &'a Live,
    pub partition: u16,
}

/// Counts a damaged record, and returns its leaf.
pub(super) fn found_damage(live: &Live, storage_key: &[u8]) -> u32 {
    live.counters.corrupt.fetch_add(1, Ordering::Relaxed);
    live.trees.shape().leaf_of(tree_hash(storage_key))
}

impl PartitionReader<'_> {
    /// The partition's hash tree.
    pub fn leaves(&self) -> Detail {
        let partition = layout::stored_as(self.partition);
        let extent =
            Extent { size: self.size(), history_since: history::beginning(&self.live.history, self.partition) };
        let (root, leaves) = self.live.trees.with(partition, |tree| (tree.root(), tree.leaves().collect()));
        Detail::Leaves { root, leaves, extent }
    }

    /// On a follower: the first chunk of its items in these leaves.
    pub fn list(&self, leaves: &[u32], after: Option<Bytes>) -> Result<Detail, Failure> {
        let mut items = Vec::new();
        let mut bytes = 0;
        let end = self.visit_leaves(leaves, after, None, |storage_key, stored| {
            bytes += storage_key.len() + stored.len();
            let sum = ItemRecord::decode(storage_key, stored)
                .map_or(0, |record| entry_sum(tree_hash(storage_key), record.digest));
            items.push((Bytes::copy_from_slice(storage_key), sum));
            Ok(items.len() < CHUNK_ITEMS && bytes < CHUNK_BYTES)
        })?;
        Ok(Detail::Listed { items, end })
    }

    /// On the leader: how its items differ from a follower's chunk.
    pub fn compare(&self, chunk: &Chunk) -> Result<Detail, Failure> {
        let mut read = Count::default();
        let mut unmatched: BTreeSet<u64> = chunk.sums.iter().copied().collect();
        let mut changes = Vec::new();
        let mut bytes = 0;
        let end =
            self.visit_leaves(&chunk.leaves, chunk.after.clone(), chunk.last.as_ref(), |storage_key, stored| {
                read.items += 1;
                read.bytes += (storage_key.len() + stored.len()) as u64;
                // Only the head counts here. So a follower that has the record is not held up by damage to its body.
                let head = Head::decode(storage_key, &stored).map_err(|_| Failure::Damaged(storage_key.clone()))?;
                if !unmatched.remove(&entry_sum(tree_hash(storage_key), head.digest)) {
                    bytes += storage_key.len() + stored.len();
                    let record = decode_item(storage_key, stored)?;
                    changes.push(Change { storage_key: storage_key.clone(), record: Some(record.into_parts()) });
                }
                Ok(changes.len() < CHUNK_ITEMS && bytes < CHUNK_BYTES)
            })?;
        // The walk stops early only right after a change.
        let reached = if end { chunk.last.clone() } else { changes.last().map(|change| change.storage_key.clone()) };
        let difference = Difference { changes, unmatched: unmatched.into_iter().collect(), reached };
        Ok(Detail::Difference { difference, read })
    }

    /// On the leader: the records of single items, as many as fit into a chunk.
    pub fn fetch(&self, storage_keys: &[Bytes]) -> Result<Detail, Failure> {
        let prefix = layout::partition_prefix(self.partition);
        let is_valid = |storage_key: &Bytes| storage_key.starts_with(&prefix) && storage_key.len() <= ENCODED_BYTES_MAX;
        if !storage_keys.iter().all(is_valid) {
            return Err(Error::Invalid.into());
        }
        let mut difference = Difference { changes: Vec::new(), unmatched: Vec::new(), reached: None };
        let mut read = Count::default();
        for storage_key in storage_keys {
            if difference.changes.len() >= CHUNK_ITEMS || read.bytes >= CHUNK_BYTES as u64 {
                difference.reached = difference.changes.last().map(|change| change.storage_key.clone());
                break;
            }
            let record = match self.engine.get(Space::Data, storage_key)? {
                Some(stored) => Some(decode_item(storage_key, stored)?.into_parts()),
                None => None,
            };
            let change = Change { storage_key: storage_key.clone(), record };
            read.items += 1;
            read.bytes += change.bytes() as u64;
            difference.changes.push(change);
        }
        Ok(Detail::Difference { difference, read })
    }

    pub fn size(&self) -> Count {
        let tables = self.live.tables.lock(self.partition);
        let counts = || tables.counts.values();
        Count { items: counts().map(|count| count.items).sum(), bytes: counts().map(|count| count.bytes).sum() }
    }

    fn page(&self, after: Option<&[u8]>, until: Option<&[u8]>, limit: usize) -> Result<Page, Failure> {
        let prefix = &layout::partition_prefix(self.partition);
        Ok(self.engine.scan(Scan { space: Space::Data, prefix, after, until, limit, bytes_max: PAGE_BYTES })?)
    }

    /// A key just before a table's items in a leaf. The leaf behind the last one stands for the table's end.
    fn leaf_start(&self, table: TableId, leaf: u32) -> Bytes {
        let leaf_bits = self.live.trees.shape().leaf_bits();
        if leaf < 1 << leaf_bits {
            layout::hash_start(self.partition, table, (leaf << (16 - leaf_bits)) as u16)
        } else {
            layout::hash_start(self.partition, TableId(table.0.saturating_add(1)), 0)
        }
    }

    /// The first range behind `after` that belongs to a log, and to none of the leaves. A read must not pass through
    /// it: the engine has a tombstone there for each entry that was trimmed.
    fn next_skipped_range(&self, leaves: &[u32], after: Option<&Bytes>) -> Option<Range<Bytes>> {
        let current_table = after.and_then(|storage_key| layout::table_of(storage_key)).unwrap_or(TableId::CATALOG);
        // The first log may have no such range left, so the second one counts, too.
        let logs: Vec<TableId> = {
            let tables = self.live.tables.lock(self.partition);
            let from_here = tables.counts.range(current_table.max(TableId::CATALOG.log())..).map(|(table, _)| *table);
            from_here.take_while(|table| table.is_log()).take(2).collect()
        };

        let leaf_count = 1 << self.live.trees.shape().leaf_bits();
        for log in logs {
            // The unwanted leaves lie before each wanted one, and before the end.
            let mut first_unwanted = 0;
            for wanted in leaves.iter().copied().chain([leaf_count]) {
                if first_unwanted < wanted {
                    let range = self.leaf_start(log, first_unwanted)..self.leaf_start(log, wanted);
                    if Some(&range.end) > after {
                        return Some(range);
                    }
                }
                first_unwanted = wanted.saturating_add(1);
            }
        }
        None
    }

    /// Visits the items of the leaves in key order, up to `last`, while `visit` returns true. Returns whether it
    /// visited all.
    fn visit_leaves(
        &self,
        leaves: &[u32],
        mut after: Option<Bytes>,
        last: Option<&Bytes>,
        mut visit: impl FnMut(&Bytes, Bytes) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let shape = self.live.trees.shape();
        let find_leaf = |storage_key: &[u8]| leaves.binary_search(&shape.leaf_of(tree_hash(storage_key)));
        let mut limit = FIRST_PAGE;
        loop {
            let skipped = self.next_skipped_range(leaves, after.as_ref());
            let page = match &skipped {
                // The walk is in that range already.
                Some(skipped) if Some(&skipped.start) <= after.as_ref() => Page { entries: Vec::new(), end: true },
                _ => self.page(after.as_deref(), skipped.as_ref().map(|skipped| &skipped.start[..]), limit)?,
            };
            for (storage_key, stored) in &page.entries {
                if last.is_some_and(|last| storage_key > last) {
                    return Ok(true);
                }
                if find_leaf(storage_key).is_ok() && !visit(storage_key, stored.clone())? {
                    return Ok(false);
                }
            }

            let Some(last_read) = page.resume_after() else {
                // The page has ended at the skipped range, or else at the partition's end.
                let Some(skipped) = skipped else { return Ok(true) };
                after = Some(skipped.end);
                limit = FIRST_PAGE;
                continue;
            };
            if let (Err(next), Some(table)) = (find_leaf(last_read), layout::table_of(last_read)) {
                // The page has ended in an unwanted leaf. The walk jumps to the next wanted one, or to the next table.
                let next_leaf = leaves.get(next).copied().unwrap_or(shape.leaves());
                after = Some(self.leaf_start(table, next_leaf).max(last_read.clone()));
                limit = FIRST_PAGE;
            } else {
                after = Some(last_read.clone());
                limit = (2 * limit).min(CHUNK_ITEMS);
            }
        }
    }
}
