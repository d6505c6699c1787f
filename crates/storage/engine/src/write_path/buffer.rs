//! The write buffers: the newest value of each key that has changed since the last flush.
//!
//! Commits change the *active* buffer. A full one is *frozen*, and stays visible until the sorted files have it. A copy
//! of a buffer costs nothing, and later changes leave it as it is. So a snapshot is a copy of all buffers.

use std::ops::{Bound, Range};

use bytes::Bytes;
use immutable_chunkmap::map::Map;
use smallvec::SmallVec;

use super::merge::{Entries, Entry, Value};
use crate::Space;

/// The memory of an entry beside its key and its value: its place in a chunk that is not full, and the value's handle.
const ENTRY_BYTES: usize = 160;
/// A change copies one chunk of the map if a snapshot shares it, and an insertion moves half of one.
const CHUNK_ENTRIES: usize = 32;

/// A key with its space's tag in front. Most need no memory of their own, and a search then follows no pointer.
pub(super) type TaggedKey = SmallVec<u8, 56>;

pub(super) fn tagged(space: Space, key: &[u8]) -> TaggedKey {
    let mut tagged = TaggedKey::with_capacity(1 + key.len());
    tagged.push(space as u8);
    tagged.extend(key);
    tagged
}

/// One buffer.
#[derive(Clone, Default)]
pub(super) struct Buffer {
    /// `None` is a tombstone: it hides the key in the older buffers and in the sorted files.
    entries: Map<TaggedKey, Option<Bytes>, CHUNK_ENTRIES>,
    /// Its memory, roughly.
    pub bytes: usize,
    /// The number of its newest batch in the log.
    pub last: u64,
}

fn bytes_of(key: &[u8], value: Option<&Bytes>) -> usize {
    ENTRY_BYTES + key.len() + value.map_or(0, Bytes::len)
}

impl Buffer {
    /// The entry of a key, if this buffer has one.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        self.entries.get(key)
    }

    /// Sets a value or a tombstone.
    pub(super) fn set(&mut self, key: TaggedKey, value: Option<Bytes>) {
        let key_bytes = bytes_of(&key, None);
        self.bytes += bytes_of(&key, value.as_ref());
        if let Some(old) = self.entries.insert_cow(key, value) {
            self.bytes -= key_bytes + old.map_or(0, |old| old.len());
        }
    }

    /// Removes the entry of a key, and leaves no tombstone.
    pub(super) fn forget(&mut self, key: &[u8]) {
        if let Some(old) = self.entries.remove_cow(key) {
            self.bytes -= bytes_of(key, old.as_ref());
        }
    }

    pub(super) fn range<'a>(&'a self, keys: &'a Range<Bytes>, backward: bool) -> Entries<'a> {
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
}

impl Buffers {
    pub(super) fn newest_first(&self) -> impl Iterator<Item = &Buffer> {
        std::iter::once(&self.active).chain(self.frozen.iter().rev())
    }

    /// The newest entry of a key. `None` if only the sorted files may have one.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        self.newest_first().find_map(|buffer| buffer.get(key))
    }

    pub(super) fn freeze(&mut self) {
        let next = Buffer { last: self.active.last, ..Buffer::default() };
        self.frozen.push(std::mem::replace(&mut self.active, next));
    }
}
