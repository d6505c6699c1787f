//! Remembers the sizes of large records, so that a request can reserve its memory before it reads. A wrong or missing
//! size only costs time: the request then finds out by reading, and may have to begin again.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use dynamo_bucket_requests::memory::BUFFERED_BYTES;
use xxhash_rust::xxh3::xxh3_64;

const SLOTS: usize = 4096;
/// A slot has the size in KiB in these bits, and a hash of the key in the others.
const SIZE_MASK: u64 = (1 << 24) - 1;

/// A cache without locks. Each key has one slot, and takes it from any other key.
pub struct KnownSizes {
    slots: Box<[AtomicU64]>,
    /// Whether a large record was ever noted. Until then, a look-up does not even hash its key.
    is_used: AtomicBool,
}

impl KnownSizes {
    pub(super) fn new() -> Self {
        Self { slots: (0..SLOTS).map(|_| AtomicU64::new(0)).collect(), is_used: AtomicBool::new(false) }
    }

    /// The key's slot, and the tag by which the slot names that key.
    fn slot(&self, key: &[u8]) -> (&AtomicU64, u64) {
        let hash = xxh3_64(key);
        (&self.slots[hash as usize % SLOTS], hash & !SIZE_MASK)
    }

    /// The record's size in bytes, rounded up to whole KiB. 0 if the record is small or unknown.
    pub fn of(&self, key: &[u8]) -> usize {
        if !self.is_used.load(Relaxed) {
            return 0;
        }
        let (slot, tag) = self.slot(key);
        // The upper bits cancel out only if the slot has this key's tag.
        let kib = slot.load(Relaxed) ^ tag;
        if kib <= SIZE_MASK { (kib as usize) << 10 } else { 0 }
    }

    /// Remembers the size of a large record, and forgets that of one that has become small.
    pub fn note(&self, key: &[u8], bytes: usize) {
        let (slot, tag) = self.slot(key);
        if bytes > BUFFERED_BYTES {
            slot.store(tag | (bytes.div_ceil(1024) as u64).min(SIZE_MASK), Relaxed);
            self.is_used.store(true, Relaxed);
        } else if self.of(key) > 0 {
            slot.store(0, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_known_for_its_key_alone_until_the_record_is_small() {
        let known = KnownSizes::new();
        known.note(b"large", (1 << 20) - 5);
        for other in (0..20_000u32).map(u32::to_be_bytes) {
            assert_eq!(known.of(&other), 0);
            known.note(&other, 100);
        }
        assert_eq!(known.of(b"large"), 1 << 20);
        known.note(b"large", 100);
        assert_eq!(known.of(b"large"), 0);
    }
}
