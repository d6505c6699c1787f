//! The format of an item's record, on disk and between nodes.
//!
//! ```text
//! record   stamp (3 x u64) | part | part | ...
//! part     tag u8 | length u32 | bytes
//! ```
//!
//! | tag | part |
//! | --- | --- |
//! | 1 | the value |
//! | 2 | a key in a local index: the index's number, then the key |
//! | 3, 4, 5 | reserved |
//!
//! A node refuses requests for an item with a part that it does not know, or without a value. Otherwise an older node
//! would ignore locks. It still stores and copies such a record.

use bytes::Bytes;

use crate::{Error, Stamp, codec::Codec, struct_codec};

const VALUE: u8 = 1;
const INDEX_KEY: u8 = 2;

/// An item that exists. A deleted item has no record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// The stamp of the write that made it.
    pub version: Stamp,
    /// Its value.
    pub value: Bytes,
    /// Where it stands in its table's local indexes.
    pub index_keys: Vec<IndexKey>,
}

/// An item's place in a local index, which is a second order of the items of one partition key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexKey {
    /// The index's number.
    pub index: u8,
    /// The index is sorted by these bytes. No two items of a partition key may have the same: end with the sort key.
    pub order: Bytes,
}

struct_codec!(Item { version, value, index_keys });
struct_codec!(IndexKey { index, order });

impl Item {
    /// The item's record.
    pub fn to_record(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.value.len() + 96);
        self.version.put(&mut out);
        out.push(VALUE);
        self.value.put(&mut out);
        for IndexKey { index, order } in &self.index_keys {
            (INDEX_KEY, order.len() as u32 + 1).put(&mut out);
            out.push(*index);
            out.extend_from_slice(order);
        }
        out.into()
    }

    /// Reads a record whose checksum was right.
    ///
    /// # Errors
    /// [`Error::NewerFormat`].
    pub fn from_record(mut record: Bytes) -> Result<Item, Error> {
        let version = Stamp::take(&mut record).ok_or(Error::NewerFormat)?;
        let (mut value, mut index_keys) = (None, Vec::new());
        while !record.is_empty() {
            match Codec::take(&mut record) {
                Some((VALUE, part)) => value = Some(part),
                Some((INDEX_KEY, part)) => index_keys.extend(IndexKey::from_part(part)),
                _ => return Err(Error::NewerFormat),
            }
        }
        Ok(Item { version, value: value.ok_or(Error::NewerFormat)?, index_keys })
    }
}

impl IndexKey {
    /// The index keys in a record, whatever other parts it has.
    pub fn in_record(mut record: Bytes) -> impl Iterator<Item = IndexKey> {
        let stamp = Stamp::take(&mut record);
        let parts = std::iter::from_fn(move || stamp.and_then(|_| <(u8, Bytes)>::take(&mut record)));
        parts.filter(|(tag, _)| *tag == INDEX_KEY).filter_map(|(_, part)| IndexKey::from_part(part))
    }

    fn from_part(mut part: Bytes) -> Option<IndexKey> {
        Some(IndexKey { index: u8::take(&mut part)?, order: part })
    }
}
