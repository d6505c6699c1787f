//! The format of an item's record, on disk and between nodes.
//!
//! ```text
//! record   log position (3 x u64) | part | part | ...
//! part     tag u8 | length u32 | bytes
//! ```
//!
//! | tag | part |
//! | --- | --- |
//! | 1 | the value |
//! | 2 | a key in a local index: the index's number, then the key |
//! | 3 | the [write timestamp](crate::region), if the item has one |
//! | 4, 5 | reserved |
//!
//! A node refuses requests for an item with a part that it does not know, or without a value. Otherwise an older node
//! would ignore locks. It still stores and copies such a record.

use bytes::Bytes;

use crate::{Error, LogPosition, codec::Codec, struct_codec};

// The tags of parts.
const VALUE: u8 = 1;
const INDEX_KEY: u8 = 2;
const WRITE_TIMESTAMP: u8 = 3;

/// About what a record takes beside its value. It only sizes a buffer.
const OVERHEAD_BYTES_ESTIMATE: usize = 96;
/// Between nodes, the write timestamp travels as a last key in the index with this number, which no table has.
const WRITE_TIMESTAMP_INDEX: u8 = u8::MAX;

/// An item that exists. A deleted item has no record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// The log position of the write that made it.
    pub version: LogPosition,
    /// The item's content. Replication does not look into it.
    pub value: Bytes,
    /// Its keys in its table's local indexes.
    pub index_keys: Vec<IndexKey>,
    /// Its [write timestamp](crate::region). 0 if its table had no regions when it was written.
    pub write_timestamp_us: u64,
}

/// An item's key in a local index, which is a second order of the items of one partition key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexKey {
    /// The index's number.
    pub index: u8,
    /// The index is sorted by these bytes. No two items of a partition key may have the same: end with the sort key.
    pub order: Bytes,
}

struct_codec!(IndexKey { index, order });

/// The encoding in responses. The disk has [`Item::to_record`].
impl Codec for Item {
    fn put(&self, out: &mut Vec<u8>) {
        self.version.put(out);
        self.value.put(out);

        let has_write_timestamp = self.write_timestamp_us > 0;
        (self.index_keys.len() as u32 + u32::from(has_write_timestamp)).put(out);
        for key in &self.index_keys {
            key.put(out);
        }
        if has_write_timestamp {
            IndexKey { index: WRITE_TIMESTAMP_INDEX, order: self.write_timestamp_us.encode() }.put(out);
        }
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        let version = LogPosition::take(input)?;
        let value = <Bytes as Codec>::take(input)?;
        let mut index_keys = Vec::<IndexKey>::take(input)?;
        let write_timestamp_us = match index_keys.pop_if(|key| key.index == WRITE_TIMESTAMP_INDEX) {
            Some(key) => u64::decode(key.order)?,
            None => 0,
        };
        Some(Item { version, value, index_keys, write_timestamp_us })
    }
}

impl Item {
    /// An item without index keys, and without a write timestamp.
    pub fn new(version: LogPosition, value: Bytes) -> Item {
        Item { version, value, index_keys: Vec::new(), write_timestamp_us: 0 }
    }

    /// The item's record.
    pub fn to_record(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.value.len() + OVERHEAD_BYTES_ESTIMATE);
        self.version.put(&mut out);
        out.push(VALUE);
        self.value.put(&mut out);
        for IndexKey { index, order } in &self.index_keys {
            put_part_header(&mut out, INDEX_KEY, 1 + order.len());
            out.push(*index);
            out.extend_from_slice(order);
        }
        if self.write_timestamp_us > 0 {
            put_part_header(&mut out, WRITE_TIMESTAMP, size_of::<u64>());
            self.write_timestamp_us.put(&mut out);
        }
        out.into()
    }

    /// Reads a record whose checksum was right.
    ///
    /// # Errors
    /// [`Error::NewerFormat`].
    pub fn from_record(mut record: Bytes) -> Result<Item, Error> {
        let version = LogPosition::take(&mut record).ok_or(Error::NewerFormat)?;
        let mut value = None;
        let mut index_keys = Vec::new();
        let mut write_timestamp_us = 0;
        while !record.is_empty() {
            match take_part(&mut record) {
                Some((VALUE, part)) => value = Some(part),
                Some((INDEX_KEY, part)) => index_keys.extend(IndexKey::from_part(part)),
                Some((WRITE_TIMESTAMP, part)) => write_timestamp_us = u64::decode(part).ok_or(Error::NewerFormat)?,
                _ => return Err(Error::NewerFormat),
            }
        }
        Ok(Item { version, value: value.ok_or(Error::NewerFormat)?, index_keys, write_timestamp_us })
    }
}

impl IndexKey {
    /// The index keys in a record, whatever other parts it has.
    pub fn in_record(mut record: Bytes) -> impl Iterator<Item = IndexKey> {
        // Bytes without a log position have no parts.
        if LogPosition::take(&mut record).is_none() {
            record.clear();
        }
        let parts = std::iter::from_fn(move || take_part(&mut record));
        parts.filter(|(tag, _)| *tag == INDEX_KEY).filter_map(|(_, part)| IndexKey::from_part(part))
    }

    fn from_part(mut part: Bytes) -> Option<IndexKey> {
        Some(IndexKey { index: u8::take(&mut part)?, order: part })
    }
}

fn put_part_header(out: &mut Vec<u8>, tag: u8, length: usize) {
    out.push(tag);
    (length as u32).put(out);
}

/// Takes the next part of a record, and returns its tag and its bytes.
fn take_part(record: &mut Bytes) -> Option<(u8, Bytes)> {
    Codec::take(record)
}
