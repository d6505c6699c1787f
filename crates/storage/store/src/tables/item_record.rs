//! The record of a table's item: the [head](crate::record) of all records, and then the encoded item.
//!
//! Only the leader writes an item, so its record has one version and no key epoch.

use bytes::Bytes;
use dynamo_item::Item;

use crate::record::{HEAD_BYTES, Head, RecordError, digest_of};

/// An encoded item with its digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ItemRecord {
    /// What [`Item::to_record`] returns.
    pub body: Bytes,
    pub digest: u64,
}

impl ItemRecord {
    pub fn of(item: &Item) -> ItemRecord {
        let body = item.to_record();
        ItemRecord { digest: digest_of(&body), body }
    }

    /// Decodes what was found under a storage key, and verifies both checksums.
    pub fn decode(storage_key: &[u8], stored: Bytes) -> Result<ItemRecord, RecordError> {
        let record = ItemRecord::decode_unverified(storage_key, stored)?;
        if record.is_intact() { Ok(record) } else { Err(RecordError::Body) }
    }

    /// As [`ItemRecord::decode`], but verifies only the head.
    pub fn decode_unverified(storage_key: &[u8], stored: Bytes) -> Result<ItemRecord, RecordError> {
        let head = Head::decode(storage_key, &stored)?;
        Ok(ItemRecord { body: stored.slice(HEAD_BYTES..), digest: head.digest })
    }

    /// Whether the body matches the digest.
    pub fn is_intact(&self) -> bool {
        digest_of(&self.body) == self.digest
    }

    /// Returns a copy of the storage key, and the bytes to store under it.
    pub fn encode_with_key(storage_key: &[u8], body: &[u8], digest: u64) -> (Bytes, Bytes) {
        Head { own_epoch: None, digest }.encode_record(storage_key, body)
    }

    /// The form that a [`Change`](super::Change) carries.
    pub fn into_parts(self) -> (Bytes, u64) {
        (self.body, self.digest)
    }
}
