//! How the leaves of the hash trees are stored: in *pages*, and in *notes* of what has changed since.
//!
//! A batch changes about as many leaves as it has keys. An engine entry for each leaf would double the engine's work.
//! So a batch writes all its changed leaves into one entry, its note. There is a fixed number of slots for notes,
//! which are used in turn. A page has up to [`PAGE_LEAVES`] leaves of one partition. A page is *dirty* while a note has
//! a newer sum for one of its leaves. Before a slot is reused, the batch stores the pages that have been dirty since
//! that note, in their newest state. So a page that changes all the time is stored only once per round.
//!
//! After each batch, a leaf's sum is in the newest note that names it. If no note does, it is in its page. If it is in
//! neither, it is 0. This holds because a page is dirty from the first note that names one of its leaves, and that note
//! stays until the page is stored.

use std::{
    collections::{HashSet, VecDeque},
    ops::Range,
};

use bytes::Bytes;
use dynamo_engine::{Batch, Space};
use dynamo_ring::Partition;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Trees, plan::PlannedLeaves};

/// Leaves in a page. A tree of the least depth has fewer.
const PAGE_LEAVES: u32 = 256;
/// The key of a note is this prefix and the number of its slot.
pub(super) const NOTES_PREFIX: &[u8] = b"store/leaves/";
/// Notes and pages begin with a checksum. It covers the content and, for a page, its key. So a page under a wrong key
/// counts as damaged.
const CHECK_BYTES: usize = 4;
/// The bytes of one leaf in a note, and in a page.
const NOTE_LEAF_BYTES: usize = 2 + 4 + 8;
const PAGE_LEAF_BYTES: usize = 1 + 8;

/// A page of one partition's leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PageId {
    pub partition: Partition,
    pub page: u16,
}

impl PageId {
    pub fn of(partition: Partition, leaf: u32) -> PageId {
        // This fits, because the deepest tree has 2^16 leaves (`TREE_DEPTH_MAX`).
        PageId { partition, page: (leaf / PAGE_LEAVES) as u16 }
    }

    pub fn leaves(self) -> Range<u32> {
        let first = u32::from(self.page) * PAGE_LEAVES;
        first..first + PAGE_LEAVES
    }

    /// The page's key in [`Space::Trees`].
    pub fn key(self) -> [u8; 4] {
        (u32::from(self.partition.0) << 16 | u32::from(self.page)).to_be_bytes()
    }

    pub fn from_key(key: &[u8]) -> Option<PageId> {
        let key = u32::from_be_bytes(key.try_into().ok()?);
        Some(PageId { partition: Partition((key >> 16) as u16), page: key as u16 })
    }
}

/// A leaf and its sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeafSum {
    pub partition: Partition,
    pub leaf: u32,
    pub sum: u64,
}

/// Which notes exist, and which pages are dirty because of them.
#[derive(Debug)]
pub(crate) struct Notes {
    slots: u16,
    /// The number of the next note. Numbers have no gaps, and the newest notes, one for each slot, are on disk.
    next: u64,
    /// The dirty pages, each with the first note that named it since it was last stored. In the order of the
    /// notes.
    dirty: VecDeque<(u64, PageId)>,
    /// The same pages, for lookups.
    dirty_set: HashSet<PageId>,
}

impl Notes {
    /// No note exists yet. There is at least one slot.
    pub fn new(slots: u16) -> Notes {
        Notes { slots: slots.max(1), next: 0, dirty: VecDeque::new(), dirty_set: HashSet::new() }
    }

    /// Adds to the batch the note of its leaves, and the pages that are due.
    pub fn store(&self, leaves: &PlannedLeaves, trees: &Trees, batch: &mut Batch) {
        if leaves.changed().next().is_none() {
            return;
        }
        batch.put(Space::Meta, note_key(self.slot(self.next)), encode_note(self.next, leaves));
        for &(_, page) in self.due() {
            put_page(page, &leaves.sums_in(trees, page.partition, page.leaves()), batch);
        }
    }

    /// Call this when the batch of [`Notes::store`] was committed.
    pub fn on_committed(&mut self, leaves: &PlannedLeaves) {
        if leaves.changed().next().is_none() {
            return;
        }
        let stored = self.due().count();
        for (_, page) in self.dirty.drain(..stored) {
            self.dirty_set.remove(&page);
        }
        for change in leaves.changed() {
            self.mark_dirty(self.next, PageId::of(change.partition, change.leaf));
        }
        assert_eq!(self.dirty.len(), self.dirty_set.len(), "each dirty page is queued once");
        self.next += 1;
    }

    /// Adds a note that was loaded. Call it for the oldest one first. Returns false if a note is missing before this
    /// one.
    pub fn add_loaded(&mut self, number: u64, leaves: &[LeafSum]) -> bool {
        let follows = self.next == 0 || self.next == number;
        for leaf in leaves {
            self.mark_dirty(number, PageId::of(leaf.partition, leaf.leaf));
        }
        self.next = number + 1;
        follows
    }

    /// The slot of a note.
    fn slot(&self, number: u64) -> u16 {
        (number % u64::from(self.slots)) as u16
    }

    /// The pages that must be stored now, because the next note takes the slot of the first one that named them.
    fn due(&self) -> impl Iterator<Item = &(u64, PageId)> {
        self.dirty.iter().take_while(|(noted, _)| noted + u64::from(self.slots) <= self.next)
    }

    fn mark_dirty(&mut self, note: u64, page: PageId) {
        if self.dirty_set.insert(page) {
            self.dirty.push_back((note, page));
        }
    }
}

fn note_key(slot: u16) -> Bytes {
    [NOTES_PREFIX, &slot.to_be_bytes()].concat().into()
}

/// `check u32 | number u64 | (partition u16 | leaf u32 | sum u64)*`, big-endian.
fn encode_note(number: u64, leaves: &PlannedLeaves) -> Bytes {
    let mut bytes = Vec::with_capacity(CHECK_BYTES + 8 + NOTE_LEAF_BYTES * leaves.changed().count());
    bytes.extend_from_slice(&[0; CHECK_BYTES]);
    bytes.extend_from_slice(&number.to_be_bytes());
    for change in leaves.changed() {
        // The three fields are the last 14 bytes of one number.
        let fields = u128::from(change.partition.0) << 96 | u128::from(change.leaf) << 64 | u128::from(change.after);
        bytes.extend_from_slice(&fields.to_be_bytes()[2..]);
    }
    with_checksum(bytes, 0)
}

/// A note's number and leaves. None if it is damaged.
pub(super) fn decode_note(bytes: &[u8]) -> Option<(u64, Vec<LeafSum>)> {
    let (number, leaves) = without_checksum(bytes, 0)?.split_first_chunk()?;
    let (leaves, rest) = leaves.as_chunks::<NOTE_LEAF_BYTES>();
    let sum =
        |&[partition_0, partition_1, leaf_0, leaf_1, leaf_2, leaf_3, ref sum @ ..]: &[u8; NOTE_LEAF_BYTES]| LeafSum {
            partition: Partition(u16::from_be_bytes([partition_0, partition_1])),
            leaf: u32::from_be_bytes([leaf_0, leaf_1, leaf_2, leaf_3]),
            sum: u64::from_be_bytes(*sum),
        };
    rest.is_empty().then(|| (u64::from_be_bytes(*number), leaves.iter().map(sum).collect()))
}

/// Stores a page as `check u32 | (leaf u8 | sum u64)*`, big-endian. `leaves` has only leaves whose sum is not 0.
/// Without any, the page is deleted.
pub(super) fn put_page(page: PageId, leaves: &[(u32, u64)], batch: &mut Batch) {
    let key = Bytes::copy_from_slice(&page.key());
    if leaves.is_empty() {
        batch.delete(Space::Trees, key);
        return;
    }
    let mut bytes = Vec::with_capacity(CHECK_BYTES + PAGE_LEAF_BYTES * leaves.len());
    bytes.resize(CHECK_BYTES, 0);
    for (leaf, sum) in leaves {
        bytes.push((leaf % PAGE_LEAVES) as u8);
        bytes.extend(sum.to_be_bytes());
    }
    batch.put(Space::Trees, key, with_checksum(bytes, page_seed(page)));
}

/// The leaves of a page. None if it is damaged.
pub(super) fn decode_page(page: PageId, bytes: &[u8]) -> Option<impl Iterator<Item = (u32, u64)>> {
    let (leaves, rest) = without_checksum(bytes, page_seed(page))?.as_chunks::<PAGE_LEAF_BYTES>();
    let first = page.leaves().start;
    let leaf = move |&[leaf, ref sum @ ..]: &[u8; PAGE_LEAF_BYTES]| (first + u32::from(leaf), u64::from_be_bytes(*sum));
    rest.is_empty().then(|| leaves.iter().map(leaf))
}

/// The seed of a page's checksum. Notes have the seed 0.
fn page_seed(page: PageId) -> u64 {
    u64::from(u32::from_be_bytes(page.key())) + 1
}

/// Writes the checksum into the first bytes, which the caller has left free.
fn with_checksum(mut bytes: Vec<u8>, seed: u64) -> Bytes {
    let check = check(&bytes[CHECK_BYTES..], seed);
    bytes[..CHECK_BYTES].copy_from_slice(&check);
    bytes.into()
}

/// What follows the checksum. `None` if that is wrong.
fn without_checksum(bytes: &[u8], seed: u64) -> Option<&[u8]> {
    let (stored, rest) = bytes.split_first_chunk()?;
    (check(rest, seed) == *stored).then_some(rest)
}

fn check(bytes: &[u8], seed: u64) -> [u8; CHECK_BYTES] {
    (xxh3_64_with_seed(bytes, seed) as u32).to_be_bytes()
}
