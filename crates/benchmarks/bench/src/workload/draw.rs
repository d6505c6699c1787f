//! The keys and the values that the loads write. With the same seed, every store gets the same ones.

use std::sync::atomic::{AtomicU64, Ordering};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use dynamo_load_generator::{Random, workload};
use dynamo_test_support::random::SeededRng;

/// Values are parts of this many random bytes. So they take no time to make, and can't be compressed.
const POOL_BYTES: usize = 1 << 20;
/// A value begins with the stamp of its write and the number of its key.
pub const VALUE_BYTES_MIN: usize = 16;
/// With longer values, too few would be different.
pub const VALUE_BYTES_MAX: usize = POOL_BYTES / 2;

/// The key with this number. It is a fixed permutation, so keys with neighbouring numbers are not neighbours in key
/// order.
pub fn key(number: u64) -> [u8; 16] {
    let mixed = SeededRng(number).draw();
    std::array::from_fn(|digit| b"0123456789abcdef"[(mixed >> (digit * 4) & 15) as usize])
}

/// A random number that this process has not drawn before.
pub fn fresh() -> u64 {
    static DRAWN: AtomicU64 = AtomicU64::new(0);
    SeededRng(DRAWN.fetch_add(1, Ordering::Relaxed)).draw()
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
    let mut random = Random::new(keys.len() as u64);
    // The first steps of a Fisher-Yates shuffle.
    for index in 0..count {
        let other = index + random.below((keys.len() - index) as u64) as usize;
        keys.swap(index, other);
    }
    keys.truncate(count);
    keys
}

/// Values of one size, each of which names its key and its write.
#[derive(Debug, Clone)]
pub struct Values {
    /// What follows the stamp and the key.
    filling: workload::Values,
}

impl Values {
    /// Values of `size` bytes, which must be between [`VALUE_BYTES_MIN`] and [`VALUE_BYTES_MAX`].
    pub fn new(size: usize) -> Self {
        assert!(
            (VALUE_BYTES_MIN..=VALUE_BYTES_MAX).contains(&size),
            "{size} bytes have no room for a stamp, or are too many"
        );
        Self { filling: workload::Values::random(size - VALUE_BYTES_MIN, POOL_BYTES - size) }
    }

    /// Values that are parts of this text instead. It has to be longer than a value.
    pub fn of_text(size: usize, text: Bytes) -> Self {
        Self { filling: workload::Values::cut_from(size - VALUE_BYTES_MIN, text) }
    }

    /// The value of the write with this stamp.
    pub fn stamped(&self, random: &mut Random, key: u64, timestamp: u64) -> Bytes {
        [&timestamp.to_be_bytes()[..], &key.to_be_bytes(), &self.filling.next(random)].concat().into()
    }
}

/// The stamp in a value of this key. None if it is not such a value.
pub fn timestamp_of(value: &[u8], key: u64) -> Option<u64> {
    let (timestamp, rest) = value.split_first_chunk()?;
    if rest.first_chunk() == Some(&key.to_be_bytes()) { Some(u64::from_be_bytes(*timestamp)) } else { None }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn keys_differ_and_are_in_another_order_than_their_numbers() {
        let keys: Vec<_> = (0..10_000).map(key).collect();
        assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len());
        assert!(!keys.is_sorted());
        assert_eq!(&key(0), b"fadcd1b7938a022e");
    }

    #[test]
    fn a_value_has_its_size_and_says_whose_it_is_and_which() {
        let mut random = Random::new(1);
        for size in [VALUE_BYTES_MIN, 100, 1024, VALUE_BYTES_MAX] {
            let values = Values::new(size);
            let value = values.stamped(&mut random, 17, 4711);
            assert_eq!((value.len(), timestamp_of(&value, 17)), (size, Some(4711)));
            assert_eq!(timestamp_of(&value, 18), None);
            assert_eq!(timestamp_of(&value[..15], 17), None);
        }
        let values = Values::new(100);
        assert_ne!(values.stamped(&mut random, 1, 1), values.stamped(&mut random, 1, 1), "cut elsewhere");
    }
}
