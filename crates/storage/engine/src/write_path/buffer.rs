//! The write buffers: the newest value of each key that has changed since the last flush.
//!
//! Commits change the *active* buffer. A full one is *frozen*, and stays visible until the sorted files have it. A copy
//! of a buffer costs nothing, and later changes leave it as it is. So a snapshot is a copy of the buffers.
//!
//! The types here have the keys of one [lane](super::lanes).

use std::ops::{Bound, Range};

use bytes::Bytes;
use immutable_chunkmap::map::Map;
use itertools::Itertools;
use smallvec::SmallVec;

use super::merge::{Entries, Entry, Merged, Value};
use crate::Space;

/// The memory of an entry beside its key and its value: its place in a chunk that is not full, and the value's handle.
const ENTRY_BYTES: usize = 160;
/// A change copies one chunk of the map if a snapshot shares it, and an insertion moves half of one.
const CHUNK_ENTRIES: usize = 16;

/// A key with its space's tag in front. Most need no memory of their own, and a search then follows no pointer.
pub(super) type TaggedKey = SmallVec<u8, 56>;

pub(super) fn tagged(space: Space, key: &[u8]) -> TaggedKey {
    let mut tagged = TaggedKey::with_capacity(1 + key.len());
    tagged.push(space as u8);
    tagged.extend_from_slice_copy(key);
    tagged
}

/// One buffer.
#[derive(Clone, Default)]
pub(super) struct Buffer {
    /// `None` is a tombstone: it hides the key in the older buffers and in the sorted files.
    entries: Map<TaggedKey, Option<Bytes>, CHUNK_ENTRIES>,
}

fn bytes_of(key: &[u8], value: Option<&Bytes>) -> i64 {
    (ENTRY_BYTES + key.len() + value.map_or(0, Bytes::len)) as i64
}

impl Buffer {
    /// The entry of a key, if this buffer has one.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        self.entries.get(key)
    }

    /// Sets a value or a tombstone. Returns by how many bytes the buffer has grown, roughly.
    pub(super) fn set(&mut self, key: TaggedKey, value: Option<Bytes>) -> i64 {
        let added = bytes_of(&key, value.as_ref());
        let key_bytes = key.len() as i64;
        added - self.entries.insert_cow(key, value).map_or(0, |old| key_bytes + bytes_of(&[], old.as_ref()))
    }

    /// Removes the entry of a key, and leaves no tombstone. Returns the same.
    pub(super) fn forget(&mut self, key: &[u8]) -> i64 {
        -self.entries.remove_cow(key).map_or(0, |old| bytes_of(key, old.as_ref()))
    }

    fn range<'a>(&'a self, keys: &'a Range<Bytes>, backward: bool) -> Entries<'a> {
        let bounds = (Bound::Included(&keys.start[..]), Bound::Excluded(&keys.end[..]));
        let entries = self.entries.range::<[u8], _>(bounds).map(|(key, value)| {
            let value = value.clone().map_or(Value::Deleted, Value::Present);
            Ok(Entry { key: Bytes::copy_from_slice(key), value })
        });
        if backward { Box::new(entries.rev()) } else { Box::new(entries) }
    }
}

/// All buffers at one commit.
#[derive(Clone, Default)]
pub(super) struct Buffers {
    pub active: Buffer,
    /// Oldest first.
    pub frozen: SmallVec<Buffer, 3>,
    /// How often a buffer was frozen. While this stays the same, so does all that lies below the active buffer.
    pub freezes: u64,
}

impl Buffers {
    fn newest_first(&self) -> impl Iterator<Item = &Buffer> {
        std::iter::once(&self.active).chain(self.frozen.iter().rev())
    }

    /// The newest entry of a key. `None` if only the sorted files may have one.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        self.newest_first().find_map(|buffer| buffer.get(key))
    }

    pub(super) fn freeze(&mut self) {
        self.frozen.push(std::mem::take(&mut self.active));
        self.freezes += 1;
    }

    /// The entries of each buffer in a range, the newest buffer first.
    pub(super) fn ranges<'a>(&'a self, keys: &'a Range<Bytes>, backward: bool) -> impl Iterator<Item = Entries<'a>> {
        self.newest_first().filter(|buffer| buffer.entries.len() > 0).map(move |buffer| buffer.range(keys, backward))
    }
}

/// The newest entry of each key of a range, in several lanes.
pub(super) fn across<'a>(lanes: &'a [Buffers], keys: &'a Range<Bytes>, backward: bool) -> impl Iterator<Item = Entry> {
    let newest = |lane: &'a Buffers| {
        Merged::new(lane.ranges(keys, backward), backward).map(|entry| entry.expect("a buffer is in memory"))
    };
    // Boxed, because the merge moves its sources about.
    lanes.iter().map(newest).map(Box::new).kmerge_by(move |one, other| (one.key < other.key) != backward)
}
