//! How the leaves of the hash trees are stored: in *pages*, and in *notes* of what has changed since.
//!
//! A batch changes about as many leaves as it has keys. An engine entry for each leaf would double the engine's work.
//! So a batch writes all its changed leaves into one entry, its note. There is a fixed number of places for notes,
//! which are used in turn. A page has up to [`PAGE_LEAVES`] leaves of one partition. Before a place is reused, the
//! batch stores the pages that have waited since that note, in their newest state. So a page that changes all the time
//! is stored only once per round.
//!
//! After each batch, a leaf's sum is in the newest note that names it. If no note does, it is in its page. If it is in
//! neither, it is 0. This holds because a page waits from the first note that names one of its leaves, and that note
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
/// The key of a note is this prefix and the number of its place.
pub(super) const NOTES_PREFIX: &[u8] = b"store/leaves/";
/// Notes and pages begin with a checksum. It covers the content and, for a page, its key. So a page under a wrong key
/// counts as damaged.
const CHECK_BYTES: usize = 4;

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
        let [p, q] = self.partition.0.to_be_bytes();
        let [a, b] = self.page.to_be_bytes();
        [p, q, a, b]
    }

    pub fn from_key(key: &[u8]) -> Option<PageId> {
        let &[p, q, a, b] = key.first_chunk().filter(|_| key.len() == 4)?;
        Some(PageId { partition: Partition(u16::from_be_bytes([p, q])), page: u16::from_be_bytes([a, b]) })
    }
}

/// A leaf and its sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeafSum {
    pub partition: Partition,
    pub leaf: u32,
    pub sum: u64,
}

/// Which notes exist, and which pages wait because of them.
#[derive(Debug)]
pub(crate) struct Notes {
    places: u16,
    /// The number of the next note. Numbers have no gaps, and the newest notes, one for each place, are on disk.
    next: u64,
    /// The pages that wait, each with the first note that named it since it was last stored. In the order of the
    /// notes.
    waiting: VecDeque<(u64, PageId)>,
    waits: HashSet<PageId>,
}

impl Notes {
    /// No note exists yet. There is at least one place.
    pub fn new(places: u16) -> Notes {
        Notes { places: places.max(1), next: 0, waiting: VecDeque::new(), waits: HashSet::new() }
    }

    /// Adds to the batch the note of its leaves, and the pages that are due.
    pub fn store(&self, leaves: &PlannedLeaves, trees: &Trees, batch: &mut Batch) {
        if leaves.changed().next().is_none() {
            return;
        }
        batch.put(Space::Meta, note_key(self.place(self.next)), encode_note(self.next, leaves));
        for &(_, page) in self.due() {
            put_page(page, &leaves.sums_in(trees, page.partition, page.leaves()), batch);
        }
    }

    /// Call this when the batch of [`Notes::store`] was committed.
    pub fn settle(&mut self, leaves: &PlannedLeaves) {
        if leaves.changed().next().is_none() {
            return;
        }
        let stored = self.due().count();
        for (_, page) in self.waiting.drain(..stored) {
            self.waits.remove(&page);
        }
        leaves.changed().for_each(|change| self.wait(self.next, PageId::of(change.partition, change.leaf)));
        self.next += 1;
    }

    /// Adds a note that was loaded. Call it for the oldest one first. Returns false if a note is missing before this
    /// one.
    pub fn found(&mut self, number: u64, leaves: &[LeafSum]) -> bool {
        let follows = self.next == 0 || self.next == number;
        leaves.iter().for_each(|leaf| self.wait(number, PageId::of(leaf.partition, leaf.leaf)));
        self.next = number + 1;
        follows
    }

    /// The place of a note.
    fn place(&self, number: u64) -> u16 {
        (number % u64::from(self.places)) as u16
    }

    /// The pages that must be stored now, because the next note takes the place of the first one that named them.
    fn due(&self) -> impl Iterator<Item = &(u64, PageId)> {
        self.waiting.iter().take_while(|(noted, _)| noted + u64::from(self.places) <= self.next)
    }

    fn wait(&mut self, note: u64, page: PageId) {
        if self.waits.insert(page) {
            self.waiting.push_back((note, page));
        }
    }
}

fn note_key(place: u16) -> Bytes {
    [NOTES_PREFIX, &place.to_be_bytes()].concat().into()
}

/// `check u32 | number u64 | (partition u16 | leaf u32 | sum u64)*`, big-endian.
fn encode_note(number: u64, leaves: &PlannedLeaves) -> Bytes {
    let mut bytes = Vec::with_capacity(CHECK_BYTES + 8 + 14 * leaves.changed().count());
    bytes.extend_from_slice(&[0; CHECK_BYTES]);
    bytes.extend_from_slice(&number.to_be_bytes());
    for change in leaves.changed() {
        let fields = u128::from(change.partition.0) << 96 | u128::from(change.leaf) << 64 | u128::from(change.after);
        bytes.extend_from_slice(&fields.to_be_bytes()[2..]);
    }
    sealed(bytes, 0)
}

/// A note's number and leaves. None if it is damaged.
pub(super) fn decode_note(bytes: &[u8]) -> Option<(u64, Vec<LeafSum>)> {
    let (number, leaves) = unsealed(bytes, 0)?.split_first_chunk()?;
    let (leaves, rest) = leaves.as_chunks::<14>();
    let sum = |&[p, q, a, b, c, d, ref sum @ ..]: &[u8; 14]| LeafSum {
        partition: Partition(u16::from_be_bytes([p, q])),
        leaf: u32::from_be_bytes([a, b, c, d]),
        sum: u64::from_be_bytes(*sum),
    };
    rest.is_empty().then(|| (u64::from_be_bytes(*number), leaves.iter().map(sum).collect()))
}

/// Stores a page as `check u32 | (leaf u8 | sum u64)*`, big-endian. `leaves` has only leaves whose sum is not 0.
/// Without any, the page is deleted.
pub(super) fn put_page(page: PageId, leaves: &[(u32, u64)], batch: &mut Batch) {
    let key = Bytes::copy_from_slice(&page.key());
    if leaves.is_empty() {
        return batch.delete(Space::Trees, key);
    }
    let mut bytes = Vec::with_capacity(CHECK_BYTES + 9 * leaves.len());
    bytes.resize(CHECK_BYTES, 0);
    for (leaf, sum) in leaves {
        bytes.push((leaf % PAGE_LEAVES) as u8);
        bytes.extend(sum.to_be_bytes());
    }
    batch.put(Space::Trees, key, sealed(bytes, page_seed(page)));
}

/// The leaves of a page. None if it is damaged.
pub(super) fn decode_page(page: PageId, bytes: &[u8]) -> Option<impl Iterator<Item = (u32, u64)>> {
    let (leaves, rest) = unsealed(bytes, page_seed(page))?.as_chunks::<9>();
    let first = page.leaves().start;
    let leaf = move |&[leaf, ref sum @ ..]: &[u8; 9]| (first + u32::from(leaf), u64::from_be_bytes(*sum));
    rest.is_empty().then(|| leaves.iter().map(leaf))
}

fn page_seed(page: PageId) -> u64 {
    u64::from(u32::from_be_bytes(page.key())) + 1
}

fn sealed(mut bytes: Vec<u8>, seed: u64) -> Bytes {
    let check = check(&bytes[CHECK_BYTES..], seed);
    bytes[..CHECK_BYTES].copy_from_slice(&check);
    bytes.into()
}

fn unsealed(bytes: &[u8], seed: u64) -> Option<&[u8]> {
    let (found, rest) = bytes.split_first_chunk()?;
    (check(rest, seed) == *found).then_some(rest)
}

fn check(bytes: &[u8], seed: u64) -> [u8; CHECK_BYTES] {
    (xxh3_64_with_seed(bytes, seed) as u32).to_be_bytes()
}
