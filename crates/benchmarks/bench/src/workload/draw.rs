//! Draws the next key, and the value to write. With the same seed, every store gets the same requests.

use std::sync::atomic::{AtomicU64, Ordering};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::{Bytes, BytesMut};
use dynamo_test_support::chance::Chance;

/// Values are parts of this many random bytes. So they take no time to make, and can't be compressed.
const POOL_BYTES: usize = 1 << 20;
/// A value begins with the stamp of its write and the number of its key.
pub const VALUE_BYTES_MIN: usize = 16;
/// With longer values, too few would be different.
pub const VALUE_BYTES_MAX: usize = POOL_BYTES / 2;

/// The key with this number. It is a fixed permutation, so keys with neighbouring numbers are not neighbours in key
/// order.
pub fn key(number: u64) -> [u8; 16] {
    let mixed = Chance(number).draw();
    std::array::from_fn(|digit| b"0123456789abcdef"[(mixed >> (digit * 4) & 15) as usize])
}

/// A random number that this process has not drawn before.
pub fn fresh() -> u64 {
    static DRAWN: AtomicU64 = AtomicU64::new(0);
    Chance(DRAWN.fetch_add(1, Ordering::Relaxed)).draw()
}

/// New random text that compresses to half at best.
pub fn hex_text(length: usize) -> String {
    (0..).flat_map(|_| key(fresh())).take(length).map(char::from).collect()
}

/// New random text that compresses to three quarters at best.
pub fn base64_text(length: usize) -> String {
    STANDARD.encode(Vec::from_iter((0..=length / 8).flat_map(|_| fresh().to_le_bytes())))[..length].to_owned()
}

/// This many of the keys, or all if there are fewer, in a random order.
pub fn sample(mut keys: Vec<u64>, count: u64) -> Vec<u64> {
    let count = (count as usize).min(keys.len());
    let mut draws = Draws::new(keys.len() as u64);
    for place in 0..count {
        let other = place + draws.below((keys.len() - place) as u64) as usize;
        keys.swap(place, other);
    }
    keys.truncate(count);
    keys
}

/// A client's next request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextRequest {
    /// Read this key.
    Read(u64),
    /// Write this key.
    Write(u64),
}

/// Random numbers by xorshift64*, which takes far less time than any request.
#[derive(Debug, Clone)]
pub struct Draws(u64);

impl Draws {
    /// The same seed gives the same numbers.
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0.wrapping_mul(0x2545_F491_4F6C_DD1D)
    }

    /// An evenly distributed number from 0 up to, but without, `bound`.
    pub fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.next()) * u128::from(bound)) >> 64) as u64
    }

    /// Any key with equal probability, and a read with the given probability.
    pub fn request(&mut self, keys: u64, read_percent: u32) -> NextRequest {
        let key = self.below(keys);
        if self.below(100) < u64::from(read_percent) { NextRequest::Read(key) } else { NextRequest::Write(key) }
    }
}

/// Values of one size.
#[derive(Debug, Clone)]
pub struct Values {
    pool: Bytes,
    size: usize,
}

impl Values {
    /// Values of `size` bytes, which must be between [`VALUE_BYTES_MIN`] and [`VALUE_BYTES_MAX`].
    pub fn new(size: usize) -> Self {
        assert!(
            (VALUE_BYTES_MIN..=VALUE_BYTES_MAX).contains(&size),
            "{size} bytes have no room for a stamp, or are too many"
        );
        let mut draws = Draws::new(42);
        Self { pool: (0..POOL_BYTES).map(|_| draws.next() as u8).collect(), size }
    }

    /// Values that are parts of this text instead. It has to be longer than a value.
    pub fn of_text(size: usize, text: Bytes) -> Self {
        assert!(text.len() > size, "the text has no {size} bytes");
        Self { pool: text, ..Self::new(size) }
    }

    /// A value that names its key and its write.
    pub fn stamped(&self, draws: &mut Draws, key: u64, stamp: u64) -> Bytes {
        let from = draws.below((self.pool.len() - self.size) as u64) as usize;
        let mut value = BytesMut::with_capacity(self.size);
        value.extend_from_slice(&stamp.to_be_bytes());
        value.extend_from_slice(&key.to_be_bytes());
        value.extend_from_slice(&self.pool[from..from + self.size - VALUE_BYTES_MIN]);
        value.freeze()
    }
}

/// The stamp in a value of this key. None if it is not such a value.
pub fn stamp_of(value: &[u8], key: u64) -> Option<u64> {
    let (stamp, rest) = value.split_first_chunk()?;
    (rest.first_chunk() == Some(&key.to_be_bytes())).then(|| u64::from_be_bytes(*stamp))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn one_seed_asks_the_same_again_and_another_something_else() {
        let requests = |seed| {
            let mut draws = Draws::new(seed);
            (0..1000).map(|_| draws.request(100_000, 50)).collect::<Vec<_>>()
        };
        assert_eq!(requests(1003), requests(1003));
        assert_ne!(requests(1003), requests(1004));
        // These are the numbers of the generator in the peers checkout, so that the figures of both can be compared.
        let mut draws = Draws::new(42);
        assert_eq!((0..4).map(|_| draws.next() as u8).collect::<Vec<_>>(), &Values::new(100).pool[..4]);
        assert_eq!(&key(0), b"fadcd1b7938a022e");
    }

    #[test]
    fn keys_are_drawn_evenly_and_reads_as_often_as_is_said() {
        let mut draws = Draws::new(7);
        let mut counts = [0u32; 100];
        let mut reads = 0;
        for _ in 0..100_000 {
            let (NextRequest::Read(key) | NextRequest::Write(key)) = match draws.request(100, 95) {
                read @ NextRequest::Read(_) => {
                    reads += 1;
                    read
                }
                write @ NextRequest::Write(_) => write,
            };
            counts[key as usize] += 1;
        }
        assert!(counts.iter().all(|count| (800..1200).contains(count)), "{counts:?}");
        assert!((94_500..95_500).contains(&reads), "{reads}");
        assert!((0..1000).all(|_| matches!(draws.request(5, 100), NextRequest::Read(_))));
        assert!((0..1000).all(|_| matches!(draws.request(5, 0), NextRequest::Write(_))));
    }

    #[test]
    fn keys_differ_and_are_in_another_order_than_their_numbers() {
        let keys: Vec<_> = (0..10_000).map(key).collect();
        assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len());
        assert!(!keys.is_sorted());
    }

    #[test]
    fn a_value_has_its_size_and_says_whose_it_is_and_which() {
        let mut draws = Draws::new(1);
        for size in [VALUE_BYTES_MIN, 100, 1024, VALUE_BYTES_MAX] {
            let values = Values::new(size);
            let value = values.stamped(&mut draws, 17, 4711);
            assert_eq!((value.len(), stamp_of(&value, 17)), (size, Some(4711)));
            assert_eq!(stamp_of(&value, 18), None);
            assert_eq!(stamp_of(&value[..15], 17), None);
        }
        let values = Values::new(100);
        assert_ne!(values.stamped(&mut draws, 1, 1), values.stamped(&mut draws, 1, 1), "cut elsewhere");
    }
}
