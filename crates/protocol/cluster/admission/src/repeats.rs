//! Keeps a flood out of the audit log: each kind of event gets one line a minute, and only so many kinds get one.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64_with_seed;

const MINUTE_US: u64 = 60_000_000;

/// The events of the present minute.
pub struct Repeats {
    kinds_max: usize,
    /// The hashes of the kinds that have got a line.
    seen: BTreeSet<u64>,
    /// The end of the minute.
    until_us: u64,
    /// The events without a line since the last line.
    skipped: u64,
}

impl Repeats {
    /// Allows `kinds_max` lines a minute.
    pub fn new(kinds_max: usize) -> Self {
        Self { kinds_max, seen: BTreeSet::new(), until_us: 0, skipped: 0 }
    }

    /// Returns `None` if the event gets no line. Otherwise it returns how many events were skipped since the last line.
    /// Events with the same words are of one kind.
    pub fn admit(&mut self, now_us: u64, words: &[&str]) -> Option<u64> {
        if now_us >= self.until_us {
            self.seen.clear();
            self.until_us = now_us + MINUTE_US;
        }
        let kind = words.iter().fold(0, |seed, word| xxh3_64_with_seed(word.as_bytes(), seed));
        if self.seen.len() < self.kinds_max && self.seen.insert(kind) {
            return Some(std::mem::take(&mut self.skipped));
        }
        self.skipped += 1;
        None
    }
}
