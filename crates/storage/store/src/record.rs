//! The format of a record on disk: a head with a format version and checksums, and then a body.
//!
//! ```text
//! format u8 | own key epoch u64 | digest of the body u64 | head check u32 | body
//! ```
//!
//! For a key of a bucket, the body is an encoded sibling set ([`Record`]). For a table it is an item, which
//! `tables::item_record` reads and writes.
//!
//! Numbers are little-endian. The head check covers the head and the record's storage key, so a record under a wrong
//! key counts as damaged. Replicas compare the digest, which is also the checksum of the body.

use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// The record format that this program writes.
pub const RECORD_FORMAT: u8 = 1;
/// Where the fields of the head begin. The format is its first byte.
const EPOCH_AT: usize = 1;
const DIGEST_AT: usize = EPOCH_AT + 8;
const CHECK_AT: usize = DIGEST_AT + 8;
/// Bytes before the body.
pub const HEAD_BYTES: usize = CHECK_AT + 4;

/// The record of a bucket's key, whose checksums are right. Its set is not decoded yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The key epoch under which this node goes on minting dots for the key. It never leaves the node (§4.4).
    pub own_epoch: Option<u64>,
    /// The digest of `set`.
    pub digest: u64,
    /// Canonical encoding of the sibling set.
    pub set: Bytes,
}

/// A record that can't be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// Shorter than its head.
    #[error("the record is cut short")]
    Short,
    /// Written by a newer version.
    #[error("the record has format {0}, newer than this program")]
    NewerFormat(u8),
    /// The head does not match its checksum, or the record is stored under another key.
    #[error("the record's head is damaged")]
    Head,
    /// The body does not match its digest.
    #[error("the record's body is damaged")]
    Body,
}

impl Record {
    /// Encodes the record for `key`, the full key in the engine.
    pub fn encode(&self, key: &[u8]) -> Bytes {
        self.encode_with_key(key).1
    }

    /// As [`Record::encode`], and also returns a copy of the key, which comes first. Both share one allocation.
    pub fn encode_with_key(&self, key: &[u8]) -> (Bytes, Bytes) {
        Head { own_epoch: self.own_epoch, digest: self.digest }.encode_record(key, &self.set)
    }

    /// Decodes and checks the record that was found under `key`. The set is a slice of `bytes`, not a copy.
    pub fn decode(key: &[u8], bytes: Bytes) -> Result<Record, RecordError> {
        let record = Record::decode_unverified(key, bytes)?;
        if digest_of(&record.set) != record.digest {
            return Err(RecordError::Body);
        }
        Ok(record)
    }

    /// As [`Record::decode`], but verifies only the head. It is for bytes that were verified before: if only the digest
    /// is needed, reading the set again would cost more than everything else.
    pub fn decode_unverified(key: &[u8], bytes: Bytes) -> Result<Record, RecordError> {
        let Head { own_epoch, digest } = Head::decode(key, &bytes)?;
        Ok(Record { own_epoch, digest, set: bytes.slice(HEAD_BYTES..) })
    }
}

/// The part of a record that can be read without its body. The hash trees (§4.7) need no more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// See [`Record::own_epoch`].
    pub own_epoch: Option<u64>,
    /// The digest that the body should have. The body itself was not read.
    pub digest: u64,
}

impl Head {
    /// Encodes a record with this head. Returns a copy of the key, and the record. Both share one allocation, which
    /// takes less memory.
    pub(crate) fn encode_record(self, key: &[u8], body: &[u8]) -> (Bytes, Bytes) {
        let mut head = [RECORD_FORMAT; HEAD_BYTES];
        head[EPOCH_AT..DIGEST_AT].copy_from_slice(&self.own_epoch.unwrap_or(0).to_le_bytes());
        head[DIGEST_AT..CHECK_AT].copy_from_slice(&self.digest.to_le_bytes());
        let check = head_check(&head[..CHECK_AT], key);
        head[CHECK_AT..].copy_from_slice(&check.to_le_bytes());

        let mut bytes = Vec::with_capacity(key.len() + HEAD_BYTES + body.len());
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(&head);
        bytes.extend_from_slice(body);
        let mut key_copy = Bytes::from(bytes);
        let record = key_copy.split_off(key.len());
        (key_copy, record)
    }

    /// Decodes and checks the head of the record that was found under `key`.
    pub fn decode(key: &[u8], bytes: &[u8]) -> Result<Head, RecordError> {
        let head = bytes.first_chunk::<HEAD_BYTES>().ok_or(RecordError::Short)?;
        // The check comes before the format, so that a damaged first byte does not pass for a newer format.
        if head[CHECK_AT..] != head_check(&head[..CHECK_AT], key).to_le_bytes() {
            return Err(RecordError::Head);
        }
        if head[0] != RECORD_FORMAT {
            return Err(RecordError::NewerFormat(head[0]));
        }

        let word = |at: usize| u64::from_le_bytes(head[at..at + 8].try_into().expect("eight bytes"));
        let own_epoch = word(EPOCH_AT);
        Ok(Head { own_epoch: (own_epoch != 0).then_some(own_epoch), digest: word(DIGEST_AT) })
    }
}

/// The digest of a record's body. It is never 0, which stands for a missing record. For a sibling set it equals
/// [`SiblingSet::digest`](dynamo_version::SiblingSet::digest).
pub(crate) fn digest_of(body: &[u8]) -> u64 {
    xxh3_64(body).max(1)
}

/// Whether both checksums of a record are right, whatever its body is.
pub(crate) fn is_intact(key: &[u8], bytes: &[u8]) -> bool {
    Head::decode(key, bytes).is_ok_and(|head| head.digest == digest_of(&bytes[HEAD_BYTES..]))
}

/// The checksum of a head's other fields, and of the key.
fn head_check(head: &[u8], key: &[u8]) -> u32 {
    // Most keys are short. Copying them is cheaper than a streaming hasher, which has 576 bytes to set up.
    if let Some(both) = [0; 128].get_mut(..head.len() + key.len()) {
        both[..head.len()].copy_from_slice(head);
        both[head.len()..].copy_from_slice(key);
        return xxh3_64(both) as u32;
    }
    let mut hash = Xxh3::new();
    hash.update(head);
    hash.update(key);
    hash.digest() as u32
}
