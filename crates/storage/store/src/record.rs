//! The format of a record on disk: a head with a format version and checksums, then the encoded sibling set.
//!
//! ```text
//! format u8 | own key epoch u64 | digest of the set u64 | head check u32 | sibling set
//! ```
//!
//! Numbers are little-endian. The head check covers the head and the record's full engine key, so a record under a
//! wrong key counts as damaged. The digest covers the set. Replicas compare it, and it is also the checksum of the
//! body.

use bytes::Bytes;
use dynamo_version::SiblingSet;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// The record format that this program writes.
pub const RECORD_FORMAT: u8 = 1;
/// Bytes before the sibling set.
pub const HEAD_BYTES: usize = 1 + 8 + 8 + 4;

/// A stored record whose checksums are right. Its set is not decoded yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The key epoch under which this node goes on minting dots for the key. It never leaves the node (§4.4).
    pub own_epoch: Option<u64>,
    /// [`SiblingSet::digest`] of `set`.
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
    /// The sibling set does not match its digest.
    #[error("the record's body is damaged")]
    Body,
}

impl Record {
    /// Encodes the record for `key`, the full key in the engine.
    pub fn encode(&self, key: &[u8]) -> Bytes {
        self.encode_with_key(key).1
    }

    /// As [`Record::encode`], and also returns the key. Both share one allocation, which takes less memory.
    pub fn encode_with_key(&self, key: &[u8]) -> (Bytes, Bytes) {
        let mut bytes = Vec::with_capacity(key.len() + HEAD_BYTES + self.set.len());
        bytes.extend_from_slice(key);
        let mut head = [RECORD_FORMAT; HEAD_BYTES];
        head[1..9].copy_from_slice(&self.own_epoch.unwrap_or(0).to_le_bytes());
        head[9..17].copy_from_slice(&self.digest.to_le_bytes());
        let check = head_check(&head[..17], key);
        head[17..].copy_from_slice(&check.to_le_bytes());
        bytes.extend_from_slice(&head);
        bytes.extend_from_slice(&self.set);
        let mut key_first = Bytes::from(bytes);
        let record = key_first.split_off(key.len());
        (key_first, record)
    }

    /// Decodes and checks the record that was found under `key`. The set is a slice of `bytes`, not a copy.
    pub fn decode(key: &[u8], bytes: Bytes) -> Result<Record, RecordError> {
        let record = Record::decode_checked(key, bytes)?;
        if SiblingSet::digest(&record.set) != record.digest {
            return Err(RecordError::Body);
        }
        Ok(record)
    }

    /// As [`Record::decode`], for bytes whose set was checked before. If only the digest is needed, reading the set
    /// again would cost more than everything else.
    pub fn decode_checked(key: &[u8], bytes: Bytes) -> Result<Record, RecordError> {
        let Head { own_epoch, digest } = Head::decode(key, &bytes)?;
        Ok(Record { own_epoch, digest, set: bytes.slice(HEAD_BYTES..) })
    }
}

/// The part of a record that can be read without its set. The hash trees (§4.7) need no more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// See [`Record::own_epoch`].
    pub own_epoch: Option<u64>,
    /// The digest that the set should have. The set itself was not read.
    pub digest: u64,
}

impl Head {
    /// Decodes and checks the head of the record that was found under `key`.
    pub fn decode(key: &[u8], bytes: &[u8]) -> Result<Head, RecordError> {
        let Some((&format, _)) = bytes.split_first() else { return Err(RecordError::Short) };
        if bytes.len() < HEAD_BYTES {
            return Err(RecordError::Short);
        }
        let word = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
        let check = u32::from_le_bytes(bytes[17..21].try_into().expect("four bytes"));
        if head_check(&bytes[..17], key) != check {
            return Err(RecordError::Head);
        }
        if format != RECORD_FORMAT {
            return Err(RecordError::NewerFormat(format));
        }
        let own_epoch = word(1);
        let digest = word(9);
        Ok(Head { own_epoch: (own_epoch != 0).then_some(own_epoch), digest })
    }
}

fn head_check(head: &[u8], key: &[u8]) -> u32 {
    // Most keys are short, and a hasher has 576 bytes to set up.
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
