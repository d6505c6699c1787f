//! Loads hash trees from their stored pages and notes ([`super::notes`]). If these can't be used, it builds the trees
//! from the records.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_engine::{Batch, EngineError, EngineReader, Scan, Space};
use dynamo_merkle::{Shape, Tree};
use dynamo_ring::Partition;

use super::notes::{NOTES_PREFIX, Notes, PageId, decode_note, decode_page, put_page};
use crate::{
    key::{partition_prefix, tree_hash},
    record::{Head, RecordError},
};

/// The key that marks the stored leaves as valid. Its value is the shape and the number of slots for notes for which
/// they were stored. Without it, stored leaves do not count.
pub(crate) const MARK_KEY: &[u8] = b"store/trees";
/// Entries and bytes to read at a time. Records come with their values, though only their heads are needed.
const PAGE: usize = 4_096;
const PAGE_BYTES: usize = 1 << 20;

/// The stored state of the trees.
#[derive(Debug)]
pub(crate) struct Loaded {
    /// The trees that could be read completely.
    pub trees: BTreeMap<Partition, Tree>,
    /// The partitions whose trees have to be rebuilt. If there are any, all trees have to be stored again
    /// ([`replace`], then [`mark`]).
    pub damaged: BTreeSet<Partition>,
    /// The notes that were found.
    pub notes: Notes,
    /// True if the stored leaves are marked as valid, and all notes are there.
    pub is_complete: bool,
}

/// Reads all leaves.
pub(crate) fn load(engine: &dyn EngineReader, shape: Shape, slots: u16) -> Result<Loaded, EngineError> {
    let mut loaded =
        Loaded { trees: BTreeMap::new(), damaged: BTreeSet::new(), notes: Notes::new(slots), is_complete: false };
    if engine.get(Space::Meta, MARK_KEY)?.as_deref() == Some(&mark_of(shape, slots)) {
        loaded.read_pages(engine, shape)?;
        loaded.is_complete = loaded.read_notes(engine, shape, slots)?;
    }
    if !loaded.is_complete {
        loaded.damaged = occupied(engine)?;
    }
    loaded.trees.retain(|partition, _| !loaded.damaged.contains(partition));
    Ok(loaded)
}

impl Loaded {
    fn read_pages(&mut self, engine: &dyn EngineReader, shape: Shape) -> Result<(), EngineError> {
        for_each(engine, Space::Trees, &[], None, None, |key, value| {
            let partition = partition_of(&key)?;
            let leaves: Option<Vec<_>> =
                PageId::from_key(&key).and_then(|page| Some(decode_page(page, &value)?.collect()));
            match leaves {
                Some(leaves) if leaves.iter().all(|(leaf, _)| *leaf < shape.leaves()) => {
                    let tree = self.trees.entry(partition).or_insert_with(|| Tree::new(shape));
                    for (leaf, sum) in leaves {
                        tree.set_leaf(leaf, sum);
                    }
                }
                _ => {
                    self.damaged.insert(partition);
                }
            }
            Ok(())
        })
    }

    /// Returns false if a note is damaged or missing. It is then unknown which leaves it named.
    fn read_notes(&mut self, engine: &dyn EngineReader, shape: Shape, slots: u16) -> Result<bool, EngineError> {
        let mut found = BTreeMap::new();
        let mut is_complete = true;
        for_each(engine, Space::Meta, NOTES_PREFIX, None, None, |_, value| {
            match decode_note(&value) {
                Some((number, leaves)) => {
                    found.insert(number, leaves);
                }
                None => is_complete = false,
            }
            Ok(())
        })?;

        // Either all slots are in use, or the first note is still there. Otherwise the oldest notes are missing.
        is_complete &= found.len() == usize::from(slots) || found.keys().next().is_none_or(|first| *first == 0);
        for (number, leaves) in found {
            is_complete &=
                self.notes.add_loaded(number, &leaves) && leaves.iter().all(|leaf| leaf.leaf < shape.leaves());
            if is_complete {
                for leaf in leaves {
                    self.trees.entry(leaf.partition).or_insert_with(|| Tree::new(shape)).set_leaf(leaf.leaf, leaf.sum);
                }
            }
        }
        Ok(is_complete)
    }
}

fn mark_of(shape: Shape, slots: u16) -> [u8; 3] {
    let [high, low] = slots.to_be_bytes();
    [shape.depth(), high, low]
}

/// From now on, no stored leaf counts.
pub(crate) fn unmark(batch: &mut Batch) {
    batch.delete(Space::Meta, Bytes::from_static(MARK_KEY));
}

/// Marks the stored pages as valid, and deletes all notes. All leaves must be in pages.
pub(crate) fn mark(engine: &dyn EngineReader, shape: Shape, slots: u16, batch: &mut Batch) -> Result<(), EngineError> {
    batch.put(Space::Meta, Bytes::from_static(MARK_KEY), Bytes::copy_from_slice(&mark_of(shape, slots)));
    for_each(engine, Space::Meta, NOTES_PREFIX, None, None, |key, _| {
        batch.delete(Space::Meta, key);
        Ok(())
    })
}

/// Builds a tree from the stored records.
pub(crate) fn build(engine: &dyn EngineReader, shape: Shape, partition: Partition) -> Result<Tree, EngineError> {
    let mut tree = Tree::new(shape);
    for_each_head(engine, &partition_prefix(partition), None, None, |key, head| {
        if let Ok(head) = head {
            tree.apply(tree_hash(&key), None, Some(head.digest));
        }
    })?;
    Ok(tree)
}

/// Replaces the partition's stored pages by those of `tree`.
pub(crate) fn replace(
    engine: &dyn EngineReader,
    partition: Partition,
    tree: &Tree,
    batch: &mut Batch,
) -> Result<(), EngineError> {
    let mut pages: BTreeMap<[u8; 4], Vec<(u32, u64)>> = BTreeMap::new();
    for (leaf, sum) in tree.leaves() {
        pages.entry(PageId::of(partition, leaf).key()).or_default().push((leaf, sum));
    }
    for_each(engine, Space::Trees, &partition_prefix(partition), None, None, |key, _| {
        // A batch changes a key only once. So the pages that are written below are not removed here.
        let is_rewritten = <[u8; 4]>::try_from(&key[..]).is_ok_and(|page| pages.contains_key(&page));
        if !is_rewritten {
            batch.delete(Space::Trees, key);
        }
        Ok(())
    })?;
    for leaves in pages.into_values() {
        put_page(PageId::of(partition, leaves[0].0), &leaves, batch);
    }
    Ok(())
}

/// Reads the heads of all records in a range, in key order.
pub(crate) fn for_each_head(
    engine: &dyn EngineReader,
    prefix: &[u8],
    after: Option<&[u8]>,
    until: Option<&[u8]>,
    mut visit: impl FnMut(Bytes, Result<Head, RecordError>),
) -> Result<(), EngineError> {
    for_each(engine, Space::Data, prefix, after, until, |key, value| {
        let head = Head::decode(&key, &value);
        visit(key, head);
        Ok(())
    })
}

/// Visits all entries of a range, page by page.
fn for_each(
    engine: &dyn EngineReader,
    space: Space,
    prefix: &[u8],
    after: Option<&[u8]>,
    until: Option<&[u8]>,
    mut visit: impl FnMut(Bytes, Bytes) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let mut after = after.map(Bytes::copy_from_slice);
    loop {
        let scan = Scan { space, prefix, after: after.as_deref(), until, limit: PAGE, bytes_max: PAGE_BYTES };
        let page = engine.scan(scan)?;
        after = page.entries.last().map(|(key, _)| key.clone());
        page.entries.into_iter().try_for_each(|(key, value)| visit(key, value))?;
        if page.end || after.is_none() {
            return Ok(());
        }
    }
}

/// The partitions that have records or pages. It skips from each partition to the next.
pub(crate) fn occupied(engine: &dyn EngineReader) -> Result<BTreeSet<Partition>, EngineError> {
    let mut found = BTreeSet::new();
    for space in [Space::Data, Space::Trees] {
        let mut after: Option<[u8; 2]> = None;
        loop {
            let after_key = after.as_ref().map(|prefix| &prefix[..]);
            let scan = Scan { space, prefix: &[], after: after_key, until: None, limit: 1, bytes_max: 1 };
            let page = engine.scan(scan)?;
            let Some((key, _)) = page.entries.first() else { break };
            let partition = partition_of(key)?;
            found.insert(partition);
            // This key is shorter than any other, so it sorts before all keys of the next partition.
            let Some(next) = partition.0.checked_add(1) else { break };
            after = Some(next.to_be_bytes());
        }
    }
    Ok(found)
}

fn partition_of(key: &[u8]) -> Result<Partition, EngineError> {
    let head = key.first_chunk::<2>().ok_or_else(|| EngineError::Damaged("a stored key is too short".into()))?;
    Ok(Partition(u16::from_be_bytes(*head)))
}
