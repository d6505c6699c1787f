//! Picks a random sort key in the rest of a large partition key, at which a pass over the items can go on.
//!
//! A pass that restarts often must not always read the same part. Sort keys are not spread evenly, so random bytes
//! would mostly fall before or behind all of them. A random seek halves the range between two keys that exist instead,
//! and keeps a random half each time.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

/// A seek ends after this many probes, even if its range still has several keys.
const PROBES_MAX: u32 = 32;

/// The search. The caller answers its probes until there is none, or one finds nothing.
pub struct RandomSeek {
    /// The range that is left, with both ends. The first probe finds `high`.
    low: Bytes,
    high: Option<Bytes>,
    /// One bit for each probe, which says whether it keeps the upper half.
    random: u64,
    probes: u32,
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
        RandomSeek { low: from, high: None, random: xxh3_64(&seed.to_be_bytes()), probes: 0 }
    }

    /// The next probe. `None` if the seek is over.
    pub fn probe(&self) -> Option<Probe> {
        let Some(high) = &self.high else {
            return Some(Probe { from: self.low.clone(), until: None, backward: true });
        };
        if self.probes == PROBES_MAX || self.low >= *high {
            return None;
        }

        let middle = midpoint(&self.low, high);
        Some(if self.keeps_upper_half() {
            Probe { from: middle, until: None, backward: false }
        } else {
            Probe { from: self.low.clone(), until: Some(middle), backward: true }
        })
    }

    /// Takes the key that the probe has found.
    pub fn on_found(&mut self, key: Bytes) {
        if self.high.is_some() && self.keeps_upper_half() {
            self.low = key;
        } else {
            self.high = Some(key);
        }
        self.probes += 1;
    }

    /// The key behind which the pass goes on.
    pub fn into_key(self) -> Bytes {
        self.low
    }

    fn keeps_upper_half(&self) -> bool {
        (self.random >> self.probes) & 1 == 1
    }
}

/// Bytes above `low` and not above `high`. They halve the range at the first byte in which the two differ.
fn midpoint(low: &[u8], high: &[u8]) -> Bytes {
    let common = low.iter().zip(high).take_while(|(low, high)| low == high).count();
    let byte = match low.get(common) {
        Some(low_byte) => low_byte.midpoint(high[common]) + 1,
        None => high[common],
    };
    Bytes::from([&high[..common], &[byte]].concat())
}
