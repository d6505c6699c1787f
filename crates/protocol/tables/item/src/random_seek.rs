//! Finds a random place in the rest of a large partition key.
//!
//! A pass that restarts often must not always read the same part. Sort keys are not spread evenly, so random bytes
//! would mostly fall before or behind all of them. A random seek halves the range between two keys that exist instead.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

const HALVINGS: u32 = 32;

/// The search. The caller answers its probes until there is none, or one finds nothing.
pub struct RandomSeek {
    low: Bytes,
    high: Option<Bytes>,
    random: u64,
    halvings: u32,
}

/// Asks for the first or the last key of a range, as a [`Query`](crate::Query) does.
pub struct Probe {
    /// The lower bound, included.
    pub from: Bytes,
    /// The upper bound, excluded.
    pub until: Option<Bytes>,
    /// Whether it asks for the last key.
    pub backward: bool,
}

impl RandomSeek {
    /// A random seek from this key.
    pub fn new(from: Bytes, seed: u64) -> RandomSeek {
        RandomSeek { low: from, high: None, random: xxh3_64(&seed.to_be_bytes()), halvings: 0 }
    }

    /// What it has to know next.
    pub fn probe(&self) -> Option<Probe> {
        let last = |until| Probe { from: self.low.clone(), until, backward: true };
        let Some(high) = &self.high else { return Some(last(None)) };
        if self.halvings == HALVINGS || self.low >= *high {
            return None;
        }
        let same = self.low.iter().zip(high).take_while(|(low, high)| low == high).count();
        let byte = self.low.get(same).map_or(high[same], |low| low.midpoint(high[same]) + 1);
        let middle = Bytes::from([&high[..same], &[byte]].concat());
        Some(if self.goes_up() { Probe { from: middle, until: None, backward: false } } else { last(Some(middle)) })
    }

    /// Takes the key that the probe has found.
    pub fn on_found(&mut self, key: Bytes) {
        if self.high.is_some() && self.goes_up() {
            self.low = key;
        } else {
            self.high = Some(key);
        }
        self.halvings += 1;
    }

    /// The key behind which the pass goes on.
    pub fn place(self) -> Bytes {
        self.low
    }

    fn goes_up(&self) -> bool {
        self.random >> self.halvings & 1 == 1
    }
}
