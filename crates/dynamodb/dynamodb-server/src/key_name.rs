//! Turns a stored partition key back into what its client wrote, for the report of hot keys.

use std::sync::Arc;

use dynamo_item::TableId;

use crate::{
    Database,
    schema::KeyAttribute,
    value::{Type, number::Number, text},
};

/// A table or a global index.
pub struct KeySpace {
    /// The number under which its items are stored.
    pub id: TableId,
    /// The table's name.
    pub table: Arc<str>,
    /// The index's name.
    pub index: Option<String>,
    attributes: Vec<KeyAttribute>,
}

impl KeySpace {
    /// The tables whose definitions this node has read, and their global indexes.
    pub fn all(database: &Database) -> Vec<KeySpace> {
        let mut spaces = Vec::new();
        for table in database.catalog.pick(|_| true) {
            let mut add =
                |id, index, attributes| spaces.push(KeySpace { id, table: table.name.clone(), index, attributes });
            add(table.id, None, vec![table.schema.partition.clone()]);
            for (index, definition) in table.schema.globals.iter().zip(&table.definition.global_indexes) {
                if let Some(id) = definition.serving {
                    add(TableId(id), Some(text(&index.name).into_owned()), index.partition.clone());
                }
            }
        }
        spaces
    }

    /// Numbers are in decimal. Commas separate the attributes of an index's key.
    pub fn readable(&self, partition_key: &[u8]) -> Vec<u8> {
        let parts = if self.index.is_some() { parts(partition_key) } else { vec![partition_key.to_vec()] };
        let readable = parts.into_iter().zip(&self.attributes).map(|(mut part, attribute)| {
            if attribute.kind == Type::Number
                && let Some(number) = Number::decode(&part)
            {
                part.clear();
                number.print(&mut part);
            }
            part
        });
        Vec::from_iter(readable).join(&b", "[..])
    }
}

/// Undoes [`push_part`](crate::global_index::push_part).
fn parts(key: &[u8]) -> Vec<Vec<u8>> {
    let mut parts = Vec::new();
    let mut part = Vec::new();
    let mut bytes = key.iter();
    while let Some(&byte) = bytes.next() {
        // A zero is followed by another one at a part's end, and else by the 0xff of its escape.
        if byte == 0 && bytes.next() == Some(&0) {
            parts.push(std::mem::take(&mut part));
        } else {
            part.push(byte);
        }
    }
    parts
}
