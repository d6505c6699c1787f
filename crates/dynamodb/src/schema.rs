//! The keys of items, in a table and in its local indexes. These encodings are released.
//!
//! A partition key or sort key is the payload of its attribute. The order in an index is the payload of the index's
//! attribute, with each 00 written as 00 ff, then 00 00, then the item's sort key.

use bytes::Bytes;
use dynamo_item::{IndexKey, Key, struct_codec};

use crate::{
    error::{INVALID, Result, ensure, refuse},
    expression::Projection,
    value::{Document, Type, text},
};

pub(crate) const MISMATCH: &str = "The provided key element does not match the schema";

/// The part of a table's definition that never changes.
pub(crate) struct Schema {
    pub partition: KeyAttribute,
    pub sort: Option<KeyAttribute>,
    /// The position of an index is its number in the store.
    pub indexes: Vec<Index>,
}

#[derive(Debug, Clone)]
pub(crate) struct KeyAttribute {
    pub name: Bytes,
    pub kind: Type,
}

#[derive(Debug, Clone)]
pub(crate) struct Index {
    pub name: Bytes,
    pub sort: KeyAttribute,
    /// What a read of the index shows, unless it shows all attributes.
    pub projection: Option<Projection>,
}

struct_codec!(KeyAttribute { name, kind });
struct_codec!(Index { name, sort, projection });

impl KeyAttribute {
    /// The attribute's payload, which must be there with the right type.
    pub fn payload_in(&self, key: &Document) -> Result<Bytes> {
        let Some(value) = key.root().get(&self.name).filter(|value| value.kind == self.kind) else {
            refuse!("{MISMATCH}");
        };
        Ok(key.bytes().slice_ref(value.payload))
    }

    pub fn check_partition_key(&self, payload: &[u8]) -> Result<()> {
        ensure!(payload.len() <= 2048, "{INVALID} Size of hashkey has exceeded the maximum size limit of2048 bytes");
        self.check_not_empty(payload)
    }

    pub fn check_sort_key(&self, payload: &[u8]) -> Result<()> {
        let fits = payload.len() <= 1024;
        ensure!(fits, "{INVALID} Aggregated size of all range keys has exceeded the size limit of 1024 bytes");
        self.check_not_empty(payload)
    }

    fn check_not_empty(&self, payload: &[u8]) -> Result<()> {
        ensure!(
            !payload.is_empty(),
            "One or more parameter values are not valid. The AttributeValue for a key attribute cannot contain an \
             empty {} value. Key: {}",
            if self.kind == Type::Binary { "binary" } else { "string" },
            text(&self.name)
        );
        Ok(())
    }
}

impl Schema {
    pub fn key_attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        std::iter::once(&self.partition).chain(&self.sort)
    }

    /// Reads the parameter `Key`.
    pub fn key(&self, key: &Document) -> Result<Key> {
        ensure!(key.root().entries().count() == self.key_attributes().count(), "{MISMATCH}");
        self.key_in(key)
    }

    /// The key of an item that a client puts.
    pub fn key_of_item(&self, item: &Document) -> Result<Key> {
        for KeyAttribute { name, kind } in self.key_attributes() {
            let Some(actual) = item.root().get(name).map(|value| value.kind) else {
                refuse!("{INVALID} Missing the key {} in the item", text(name));
            };
            let fits = actual == *kind;
            ensure!(fits, "{INVALID} Type mismatch for key {} expected: {kind} actual: {actual}", text(name));
        }
        self.key_in(item)
    }

    /// The key in a document that may have other attributes, too.
    pub fn key_in(&self, document: &Document) -> Result<Key> {
        let mut key = Key { partition_key: self.partition.payload_in(document)?, sort_key: Bytes::new() };
        self.partition.check_partition_key(&key.partition_key)?;
        if let Some(sort) = &self.sort {
            key.sort_key = sort.payload_in(document)?;
            sort.check_sort_key(&key.sort_key)?;
        }
        Ok(key)
    }
}

impl Index {
    /// What the index shows of an item, if the item is in it.
    pub fn entry(&self, item: &Document) -> Option<Document> {
        item.root().get(&self.sort.name)?;
        Some(self.projection.as_ref().map_or_else(|| item.clone(), |projection| projection.apply(item)))
    }
}

/// The item's places in those indexes whose attribute it has.
pub(crate) fn index_keys(indexes: &[Index], item: &Document, sort_key: &[u8]) -> Result<Vec<IndexKey>> {
    let mut keys = Vec::new();
    for (index, Index { name, sort, .. }) in (0..=u8::MAX).zip(indexes) {
        let Some(value) = item.root().get(&sort.name) else { continue };
        let (expected, actual) = (sort.kind, value.kind);
        ensure!(
            actual == expected,
            "{INVALID} Type mismatch for Index Key {} Expected: {expected} Actual: {actual} IndexName: {}",
            text(&sort.name),
            text(name)
        );
        sort.check_sort_key(value.payload)?;
        keys.push(IndexKey { index, order: index_order(value.payload, sort_key) });
    }
    Ok(keys)
}

pub(crate) fn index_order(payload: &[u8], sort_key: &[u8]) -> Bytes {
    [&escaped(payload)[..], &[0, 0], sort_key].concat().into()
}

pub(crate) fn escaped(payload: &[u8]) -> Vec<u8> {
    payload.iter().flat_map(|&byte| std::iter::once(byte).chain((byte == 0).then_some(0xff))).collect()
}
