//! The keys of items, in a table and in its local indexes. These encodings are released.
//!
//! A partition key or sort key is the payload of its attribute. The order in an index is the payload of the index's
//! attribute, with each 00 written as 00 ff, then 00 00, then the item's sort key.

use bytes::Bytes;
use dynamo_item::{IndexKey, Key, struct_codec};
use dynamo_policy::Policy;

use crate::{
    error::{ApiError, INVALID, Result, ensure, refuse},
    expression::Projection,
    global_index::GlobalIndex,
    value::{Document, Type, Value, text},
};

pub(crate) const MISMATCH: &str = "The provided key element does not match the schema";
pub(crate) const PARTITION_KEY_MAX: usize = 2048;
pub(crate) const SORT_KEY_MAX: usize = 1024;
const NOT_VALID: &str = "One or more parameter values are not valid.";

/// A table's keys, indexes and policy. The keys and the local indexes never change.
pub struct Schema {
    pub(crate) partition: KeyAttribute,
    pub(crate) sort: Option<KeyAttribute>,
    /// The position of an index is its number in the store.
    pub(crate) indexes: Vec<Index>,
    /// In the order of the definition.
    pub(crate) globals: Vec<GlobalIndex>,
    pub(crate) policy: Option<Policy>,
}

/// How an item came about. DynamoDB's messages differ.
#[derive(Clone, Copy)]
pub(crate) enum ItemSource {
    Put,
    Update,
}

/// An attribute of a key, with the type that it must have.
#[derive(Debug, Clone)]
pub(crate) struct KeyAttribute {
    pub name: Bytes,
    pub kind: Type,
}

/// A local index.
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
        let fits = payload.len() <= PARTITION_KEY_MAX;
        ensure!(fits, "{INVALID} Size of hashkey has exceeded the maximum size limit of2048 bytes");
        self.check_not_empty(payload)
    }

    pub fn check_sort_key(&self, payload: &[u8]) -> Result<()> {
        let fits = payload.len() <= SORT_KEY_MAX;
        ensure!(fits, "{INVALID} Aggregated size of all range keys has exceeded the size limit of 1024 bytes");
        self.check_not_empty(payload)
    }

    fn check_not_empty(&self, payload: &[u8]) -> Result<()> {
        if payload.is_empty() {
            let message = format!("{NOT_VALID} {} Key: {}", self.cannot_be_empty(), text(&self.name));
            return Err(ApiError::never_valid(message));
        }
        Ok(())
    }

    fn cannot_be_empty(&self) -> String {
        let kind = if self.kind == Type::Binary { "binary" } else { "string" };
        format!("The AttributeValue for a key attribute cannot contain an empty {kind} value.")
    }

    /// Checks the attribute's value as a key of the named index.
    pub fn check_in_index(&self, index: &[u8], value: Value<'_>, source: ItemSource) -> Result<()> {
        let expected = self.kind;
        let actual = value.kind;
        if actual == expected && !value.payload.is_empty() {
            return Ok(());
        }
        let name = text(&self.name);
        let index = text(index);
        if actual != expected {
            let types = format!("Expected: {expected} Actual: {actual}");
            refuse!("{INVALID} Type mismatch for Index Key {name} {types} IndexName: {index}");
        }
        let empty = self.cannot_be_empty();
        match source {
            ItemSource::Put => Err(ApiError::never_valid(format!(
                "{NOT_VALID} A value specified for a secondary index key is not supported. {empty} IndexName: {index}, \
                 IndexKey: {name}"
            ))),
            ItemSource::Update => refuse!(
                "{NOT_VALID} The update expression attempted to update a secondary index key to a value that is not \
                 supported. {empty}"
            ),
        }
    }

    pub fn check_size_in_index(&self, index: &[u8], bytes: usize, bytes_max: usize) -> Result<()> {
        ensure!(
            bytes <= bytes_max,
            "{INVALID} Size limit exceeded for Index Key {} Actual Size: {bytes} bytes Max Size: {bytes_max} bytes \
             IndexName: {}",
            text(&self.name),
            text(index)
        );
        Ok(())
    }
}

impl Schema {
    pub(crate) fn key_attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        std::iter::once(&self.partition).chain(&self.sort)
    }

    /// Reads the parameter `Key`.
    pub(crate) fn key(&self, key: &Document) -> Result<Key> {
        ensure!(key.root().entries().count() == self.key_attributes().count(), "{MISMATCH}");
        self.key_in(key)
    }

    /// The key of an item that a client puts.
    pub(crate) fn key_of_item(&self, item: &Document) -> Result<Key> {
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
    pub(crate) fn key_in(&self, document: &Document) -> Result<Key> {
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

/// The item's keys in those local indexes whose attribute it has.
pub(crate) fn index_keys(
    indexes: &[Index],
    item: &Document,
    sort_key: &[u8],
    source: ItemSource,
) -> Result<Vec<IndexKey>> {
    let mut keys = Vec::new();
    for (index, Index { name, sort, .. }) in (0..=u8::MAX).zip(indexes) {
        let Some(value) = item.root().get(&sort.name) else { continue };
        sort.check_in_index(name, value, source)?;
        sort.check_size_in_index(name, value.payload.len(), SORT_KEY_MAX)?;
        keys.push(IndexKey { index, order: index_order(value.payload, sort_key) });
    }
    Ok(keys)
}

/// The bytes by which an item sorts in a local index.
pub(crate) fn index_order(payload: &[u8], sort_key: &[u8]) -> Bytes {
    [&escaped(payload)[..], &[0, 0], sort_key].concat().into()
}

pub(crate) fn escaped(payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(payload.len() + 2);
    push_escaped(payload, &mut out);
    out
}

/// Appends the payload with each 00 as 00 ff. So 00 00 can end it, and the order of payloads stays.
pub(crate) fn push_escaped(payload: &[u8], out: &mut Vec<u8>) {
    for piece in payload.split_inclusive(|byte| *byte == 0) {
        out.extend_from_slice(piece);
        if piece.ends_with(&[0]) {
            out.push(0xff);
        }
    }
}
