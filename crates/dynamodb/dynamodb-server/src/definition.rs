//! Tells `dynamo_table_layer` what a definition and an item mean.

use bytes::Bytes;
use dynamo_item::Key;
use dynamo_policy::{Policy, PolicyKind};
use dynamo_table_layer::{
    TableSchema,
    definition::{Definition, GLOBAL_INDEXES_MAX, GlobalIndexDefinition, INDEXES_MAX, IndexDefinition, TypedAttribute},
};

use crate::{
    expression::Projection,
    global_index::GlobalIndex,
    schema::{Index, KeyAttribute, Schema},
    value::{Document, Type, number::Number},
};

/// One node's part in the database, with the API's meaning of keys and values.
pub type Database = dynamo_table_layer::Database<Schema>;
pub(crate) type Table = dynamo_table_layer::definition::Table<Schema>;
pub(crate) type Catalog = dynamo_table_layer::catalog::Catalog<Schema>;

impl TableSchema for Schema {
    fn of(definition: &Definition) -> Option<Schema> {
        let sort = match &definition.sort_key {
            Some(name) => Some(key_attribute(definition, name)?),
            None => None,
        };
        let indexes: Vec<_> =
            definition.indexes.iter().map(|index| local_index(definition, index)).collect::<Option<_>>()?;
        let partition = key_attribute(definition, &definition.partition_key)?;
        let globals: Vec<_> =
            definition.global_indexes.iter().map(|index| global_index(definition, index)).collect::<Option<_>>()?;
        let fits = indexes.len() <= INDEXES_MAX && globals.len() <= GLOBAL_INDEXES_MAX;
        let policy = match &definition.policy {
            Some(policy) => Some(Policy::parse(&policy.text, PolicyKind::Table).ok()?),
            None => None,
        };
        fits.then_some(Schema { partition, sort, indexes, globals, policy })
    }

    fn index_entry(&self, index: usize, value: &Bytes) -> Option<(Key, Bytes)> {
        let index = &self.globals[index];
        let item = Document::open(value.clone()).ok()?;
        Some((index.entry_key(self, &item)?, index.project(&item).bytes().clone()))
    }

    fn item_key(&self, entry: &Bytes) -> Option<Key> {
        self.key_in(&Document::open(entry.clone()).ok()?).ok()
    }

    fn seconds_in(value: &Bytes, attribute: &str) -> Option<u64> {
        let item = Document::open(value.clone()).ok()?;
        let time = item.root().get(attribute.as_bytes()).filter(|time| time.kind == Type::Number)?;
        Number::decode(time.payload)?.whole_part()
    }
}

fn key_attribute(definition: &Definition, name: &str) -> Option<KeyAttribute> {
    let TypedAttribute { name, kind } = definition.attribute(name)?;
    Some(KeyAttribute { name: name.clone().into(), kind: Type::from_name(kind.as_bytes())? })
}

/// An index shows its own keys and those of its table, besides what it projects.
fn local_index(definition: &Definition, index: &IndexDefinition) -> Option<Index> {
    let keys = [&definition.partition_key, &index.sort_key].into_iter().chain(&definition.sort_key);
    let projected_names = index.projected.as_ref().map(|others| keys.chain(others).map(String::as_bytes));
    let name = index.name.clone().into();
    let projection = projected_names.map(Projection::of_attributes);
    Some(Index { name, sort: key_attribute(definition, &index.sort_key)?, projection })
}

fn global_index(definition: &Definition, index: &GlobalIndexDefinition) -> Option<GlobalIndex> {
    let index_keys = index.partition_key.iter().chain(&index.sort_key);
    let table_keys = [&definition.partition_key].into_iter().chain(&definition.sort_key);
    let keys = index_keys.chain(table_keys);
    let projected_names = index.projected.as_ref().map(|others| keys.chain(others));
    let projection = projected_names.map(|names| Projection::of_attributes(names.map(String::as_bytes)));
    let attributes = |names: &[String]| names.iter().map(|name| key_attribute(definition, name)).collect::<Option<_>>();
    let partition = attributes(&index.partition_key)?;
    let sort = attributes(&index.sort_key)?;
    Some(GlobalIndex { name: index.name.clone().into(), partition, sort, projection })
}
