//! An item's entry in a global index. This encoding is stored.
//!
//! A *part* is the payload of an attribute, with each 00 written as 00 ff, and then 00 00. The entry's partition key
//! is the parts of the index's partition attributes. Its sort key is the parts of the index's sort attributes, and
//! then those of the item's own key. Its value is the projected item.

use bytes::Bytes;
use dynamo_item::{Key, struct_codec};

use crate::{
    error::Result,
    expression::Projection,
    schema::{ItemSource, KeyAttribute, PARTITION_KEY_MAX, SORT_KEY_MAX, Schema, push_escaped},
    value::Document,
};

#[derive(Debug, Clone)]
pub(crate) struct GlobalIndex {
    pub name: Bytes,
    pub partition: Vec<KeyAttribute>,
    pub sort: Vec<KeyAttribute>,
    /// What the index holds of an item, unless it holds all attributes.
    pub projection: Option<Projection>,
}

struct_codec!(GlobalIndex { name, partition, sort, projection });

pub(crate) fn push_part(payload: &[u8], out: &mut Vec<u8>) {
    push_escaped(payload, out);
    out.extend_from_slice(&[0, 0]);
}

/// The parts of these attributes of an item. `None` if one is missing, empty or of another type, or if together they
/// have more than `bytes_max`.
fn parts<'a>(
    attributes: impl IntoIterator<Item = &'a KeyAttribute>,
    item: &Document,
    bytes_max: usize,
) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(64);
    let mut bytes = 0;
    for KeyAttribute { name, kind } in attributes {
        let value = item.root().get(name).filter(|value| value.kind == *kind && !value.payload.is_empty())?;
        bytes += value.payload.len();
        if bytes > bytes_max {
            return None;
        }
        push_part(value.payload, &mut out);
    }
    Some(out)
}

impl GlobalIndex {
    pub fn key_attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        self.partition.iter().chain(&self.sort)
    }

    /// The entry's partition key, and the beginning of its sort key. `None` if the item is not in the index. An item
    /// that is older than the index may have keys that a write would refuse. It is left out too.
    pub fn index_key(&self, item: &Document) -> Option<(Vec<u8>, Vec<u8>)> {
        Some((parts(&self.partition, item, PARTITION_KEY_MAX)?, parts(&self.sort, item, SORT_KEY_MAX)?))
    }

    pub fn entry_key(&self, table: &Schema, item: &Document) -> Option<Key> {
        let (partition_key, mut sort_key) = self.index_key(item)?;
        sort_key.extend(parts(table.key_attributes(), item, PARTITION_KEY_MAX + SORT_KEY_MAX)?);
        Some(Key { partition_key: partition_key.into(), sort_key: sort_key.into() })
    }

    pub fn project(&self, item: &Document) -> Document {
        self.projection.as_ref().map_or_else(|| item.clone(), |projection| projection.apply(item))
    }

    pub fn has_attribute(&self, name: &[u8]) -> bool {
        self.projection.as_ref().is_none_or(|projection| projection.attributes().any(|projected| projected == name))
    }

    /// Refuses a write that gives the index a key that it can't take. An update is refused only for what it changes.
    pub fn check(&self, item: &Document, source: ItemSource, is_changed: impl Fn(&[u8]) -> bool) -> Result<()> {
        for (attributes, bytes_max) in [(&self.partition, PARTITION_KEY_MAX), (&self.sort, SORT_KEY_MAX)] {
            let values = attributes.iter().filter_map(|attribute| Some((attribute, item.root().get(&attribute.name)?)));
            // The limit is for all attributes of a key together.
            let bytes = values.clone().map(|(_, value)| value.payload.len()).sum();
            for (attribute, value) in values.filter(|(attribute, _)| is_changed(&attribute.name)) {
                attribute.check_in_index(&self.name, value, source)?;
                attribute.check_size_in_index(&self.name, bytes, bytes_max)?;
            }
        }
        Ok(())
    }
}
