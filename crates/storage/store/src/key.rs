//! The layout of keys. A partition is one range of keys, and so is a leaf of its hash tree. The items of one partition
//! key form a range, too, in the order of their sort keys.
//!
//! ```text
//! data key   partition (u16) | hash (u16) | bucket length (u8) | bucket | partition key, escaped | 00 01 | sort key
//! hint key   target node (u128) | data key
//! ```
//!
//! Numbers are big-endian. In the partition key, a zero byte is escaped as `00 FF`, and `00 01` marks the end. So the
//! byte order of encoded keys is the order of (partition, hash, bucket, partition key, sort key), with shorter bucket
//! names first.
//!
//! The hash is the top 16 bits of XXH3 over everything between it and the `00 01`. Its first bits choose the leaf of
//! the hash tree (§4.7).
//!
//! This module does not compute the position of a key on the ring (§4.2): the caller passes the partition. The
//! position comes from another hash. With the same hash, the leaves of a partition would fill unevenly.

use std::fmt;

use bytes::Bytes;
use dynamo_item::cursor::escape;
use dynamo_ring::{NodeId, Partition};
use xxhash_rust::xxh3::xxh3_64;

use crate::tables::layout;

/// Bytes before the length of the bucket name.
const HEAD_BYTES: usize = 4;
/// Where the hash begins.
const HASH_AT: usize = 2;
/// Ends the escaped partition key.
const KEY_END: [u8; 2] = [0, 1];
/// The longest bucket name, bytes.
pub const BUCKET_BYTES_MAX: usize = 255;
/// The longest encoded data key, bytes. The engine's limit is 65,535, minus a hint's target and the space's tag.
pub const ENCODED_BYTES_MAX: usize = 65_000;

/// A key that can't be stored. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The partition key is empty.
    #[error("a key must not be empty")]
    Empty,
    /// The bucket's name is empty or longer than [`BUCKET_BYTES_MAX`].
    #[error("a bucket name has 1 to 255 bytes, not {0}")]
    Bucket(usize),
    /// The whole key is longer than [`ENCODED_BYTES_MAX`].
    #[error("a key with its bucket and sort key takes {0} bytes, more than the 65000 that can be stored")]
    TooLong(usize),
    /// The bytes are not an encoded key.
    #[error("these bytes are not an encoded key")]
    Malformed,
}

/// The key of a record in its encoded form: partition, bucket, partition key, and an optional sort key.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RecordKey(Bytes);

/// The parts of a [`RecordKey`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyParts {
    /// The partition under which the record is stored.
    pub partition: Partition,
    /// The bucket's name.
    pub bucket: Bytes,
    /// The partition key.
    pub key: Bytes,
    /// The sort key; empty if there is none.
    pub sort: Bytes,
}

impl RecordKey {
    /// Encodes a key. An empty sort key means none.
    pub fn new(partition: Partition, bucket: &[u8], key: &[u8], sort: Option<&[u8]>) -> Result<RecordKey, KeyError> {
        if key.is_empty() {
            return Err(KeyError::Empty);
        }
        if bucket.is_empty() || bucket.len() > BUCKET_BYTES_MAX {
            return Err(KeyError::Bucket(bucket.len()));
        }
        let sort = sort.unwrap_or_default();
        let zeroes = key.iter().filter(|byte| **byte == 0).count();
        let length = HEAD_BYTES + 1 + bucket.len() + key.len() + zeroes + KEY_END.len() + sort.len();
        if length > ENCODED_BYTES_MAX {
            return Err(KeyError::TooLong(length));
        }

        let mut encoded = Vec::with_capacity(length);
        let [high, low] = partition.0.to_be_bytes();
        // The two zeroes make room for the hash, which covers what follows.
        encoded.extend_from_slice(&[high, low, 0, 0, bucket.len() as u8]);
        encoded.extend_from_slice(bucket);
        if zeroes == 0 {
            encoded.extend_from_slice(key)
        } else {
            escape(key, &mut encoded)
        }
        let hash = leaf_hash(&encoded[HEAD_BYTES..]);
        encoded[HASH_AT..HEAD_BYTES].copy_from_slice(&hash);
        encoded.extend_from_slice(&KEY_END);
        if !sort.is_empty() {
            encoded.extend_from_slice(sort);
        }
        Ok(RecordKey(Bytes::from(encoded)))
    }

    /// Checks an encoded key from a peer or from the disk. It copies the bytes, because a key in the engine's memory
    /// must not keep the network buffer alive in which it arrived.
    pub fn decode(encoded: &[u8]) -> Result<RecordKey, KeyError> {
        if encoded.len() > ENCODED_BYTES_MAX {
            return Err(KeyError::TooLong(encoded.len()));
        }
        let (_, key_end) = split(encoded)?;
        if encoded[HASH_AT..HEAD_BYTES] != leaf_hash(&encoded[HEAD_BYTES..key_end]) {
            return Err(KeyError::Malformed);
        }
        Ok(RecordKey(Bytes::copy_from_slice(encoded)))
    }

    /// The encoded form. Nodes send it to each other, and the engine sorts by it.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// The partition under which the record is stored.
    pub fn partition(&self) -> Partition {
        Partition(u16::from_be_bytes([self.0[0], self.0[1]]))
    }

    /// See [`tree_hash`].
    pub fn tree_hash(&self) -> u64 {
        tree_hash(&self.0)
    }

    /// Splits the key into its parts.
    pub fn parts(&self) -> KeyParts {
        let (bucket_end, key_end) = split(&self.0).expect("checked when it was made");
        let escaped = &self.0[bucket_end..key_end];
        let mut key = Vec::with_capacity(escaped.len());
        let mut bytes = escaped.iter();
        while let Some(&byte) = bytes.next() {
            key.push(byte);
            if byte == 0 {
                // Skips the FF of the escape.
                bytes.next();
            }
        }
        KeyParts {
            partition: self.partition(),
            bucket: self.0.slice(HEAD_BYTES + 1..bucket_end),
            key: Bytes::from(key),
            sort: self.0.slice(key_end + KEY_END.len()..),
        }
    }
}

impl fmt::Debug for RecordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self.parts();
        write!(f, "{}/{:?}/{:?}", parts.partition.0, parts.bucket, parts.key)?;
        if parts.sort.is_empty() { Ok(()) } else { write!(f, "/{:?}", parts.sort) }
    }
}

/// Returns the end of the bucket name, and the end of the escaped partition key, where its `00 01` begins.
fn split(encoded: &[u8]) -> Result<(usize, usize), KeyError> {
    let &bucket = encoded.get(HEAD_BYTES).ok_or(KeyError::Malformed)?;
    let bucket_end = HEAD_BYTES + 1 + usize::from(bucket);
    if bucket == 0 || bucket_end >= encoded.len() {
        return Err(KeyError::Malformed);
    }
    let mut at = bucket_end;
    loop {
        match (encoded.get(at), encoded.get(at + 1)) {
            (Some(0), Some(0xFF)) => at += 2,
            (Some(0), Some(1)) if at > bucket_end => return Ok((bucket_end, at)),
            (None, _) | (Some(0), _) => return Err(KeyError::Malformed),
            (Some(_), _) => at += 1,
        }
    }
}

/// The hash of the bucket with its length, and of the escaped partition key. The sort key is left out, so the items of
/// a partition key stay together.
fn leaf_hash(bucket_and_key: &[u8]) -> [u8; 2] {
    ((xxh3_64(bucket_and_key) >> 48) as u16).to_be_bytes()
}

/// The number by which a hash tree knows a key. Its top 16 bits are the hash in the key, which chooses the leaf. The
/// other bits are a hash of the whole key. Any bytes give a number, because peers may send any.
pub fn tree_hash(encoded_key: &[u8]) -> u64 {
    let at = if layout::is_item(encoded_key) { layout::HASH_AT } else { HASH_AT };
    let top_bits = match encoded_key.get(at..at + 2) {
        Some(hash) => u64::from(hash[0]) << 8 | u64::from(hash[1]),
        None => 0,
    };
    let low_bits = xxh3_64(encoded_key) & ((1 << 48) - 1);
    top_bits << 48 | low_bits
}

/// The range of keys in one leaf of a partition's tree: greater than the first, less than the second. None stands for
/// the partition's end.
///
/// `leaf` has `leaf_bits` bits, at most 16.
pub(crate) fn leaf_range(partition: Partition, leaf: u32, leaf_bits: u32) -> ([u8; 4], Option<[u8; 4]>) {
    let start_of = |leaf: u32| {
        let [partition_high, partition_low] = partition.0.to_be_bytes();
        let [hash_high, hash_low] = u16::try_from(leaf << (16 - leaf_bits)).ok()?.to_be_bytes();
        Some([partition_high, partition_low, hash_high, hash_low])
    };
    (start_of(leaf).expect("the leaf is one of the tree's"), start_of(leaf + 1))
}

/// The prefix of all data keys of a partition.
pub fn partition_prefix(partition: Partition) -> [u8; 2] {
    partition.0.to_be_bytes()
}

/// The prefix of all hints for a target that belong to one partition.
pub(crate) fn target_partition_prefix(target: NodeId, partition: Partition) -> [u8; 18] {
    let mut prefix = [0; 18];
    prefix[..16].copy_from_slice(&target_prefix(target));
    prefix[16..].copy_from_slice(&partition_prefix(partition));
    prefix
}

/// The partition of a hint's key.
pub(crate) fn partition_of_hint(encoded: &[u8]) -> Option<Partition> {
    let (_, key) = encoded.split_first_chunk::<16>()?;
    key.first_chunk().map(|partition| Partition(u16::from_be_bytes(*partition)))
}

/// The prefix of all hints for a target.
pub fn target_prefix(target: NodeId) -> [u8; 16] {
    target.0.to_be_bytes()
}

/// The key of a hint.
pub fn hint_key(target: NodeId, key: &RecordKey) -> Bytes {
    let mut encoded = Vec::with_capacity(16 + key.0.len());
    encoded.extend_from_slice(&target_prefix(target));
    encoded.extend_from_slice(&key.0);
    Bytes::from(encoded)
}

/// Splits the key of a hint into the target and the record's key.
pub fn split_hint_key(encoded: &[u8]) -> Result<(NodeId, RecordKey), KeyError> {
    let (target, key) = encoded.split_first_chunk::<16>().ok_or(KeyError::Malformed)?;
    Ok((NodeId(u128::from_be_bytes(*target)), RecordKey::decode(key)?))
}
