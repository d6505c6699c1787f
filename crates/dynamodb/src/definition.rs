//! The definition of a table. It is stored as JSON, and this format is released.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_item::{Error, Item, Stamp, TableId};
use serde::{Deserialize, Serialize};

use crate::{
    expression::Projection,
    schema::{Index, KeyAttribute, Schema},
    value::Type,
};

pub(crate) const INDEXES_MAX: usize = 5;

/// A node refuses a table whose definition has a field that it does not know. Otherwise it would, for example, write
/// items without their entries in a global index. So a later release leaves its new fields out while they are unused.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Definition {
    pub id: u64,
    pub created_ms: u64,
    pub deleting: bool,
    /// The names and types of all key attributes, in the order in which the client has given them.
    pub attributes: Vec<(String, String)>,
    pub partition_key: String,
    pub sort_key: Option<String>,
    pub indexes: Vec<IndexDefinition>,
    pub ttl_attribute: Option<String>,
    pub deletion_protection: bool,
    pub tags: BTreeMap<String, String>,
    pub billing: Billing,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct IndexDefinition {
    pub name: String,
    pub sort_key: String,
    /// The attributes that it shows besides the keys, unless it shows all.
    pub projected: Option<Vec<String>>,
}

/// Settings without effect. They are kept so that tools find what they have set. Pairs are for reads and writes.
///
/// A node ignores the fields here that it does not know, and drops them when it changes the definition.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Billing {
    /// `None` means `PAY_PER_REQUEST`.
    pub provisioned: Option<[i64; 2]>,
    pub on_demand: [Option<i64>; 2],
    pub warm: [Option<i64>; 2],
    pub class: Option<String>,
    /// When the table last changed to `PAY_PER_REQUEST`, unless that was at its creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_demand_since_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
}

/// An `SSESpecification` that is enabled.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Encryption {
    /// The id, alias or ARN of the key that the client has named.
    pub kms_key: Option<String>,
}

/// A table, as its entry in the catalog describes it.
pub(crate) struct Table {
    pub name: Arc<str>,
    pub id: TableId,
    /// The version of the entry.
    pub version: Stamp,
    pub definition: Definition,
    pub schema: Schema,
}

impl Table {
    pub fn open(name: &str, entry: &Item) -> Result<Arc<Table>, Error> {
        let definition: Definition = serde_json::from_slice(&entry.value).map_err(|_| Error::NewerFormat)?;
        let schema = definition.schema().ok_or(Error::NewerFormat)?;
        let id = TableId(definition.id);
        Ok(Arc::new(Table { name: name.into(), id, version: entry.version, definition, schema }))
    }
}

impl Definition {
    pub fn schema(&self) -> Option<Schema> {
        let sort = match &self.sort_key {
            Some(name) => Some(self.attribute(name)?),
            None => None,
        };
        let indexes: Vec<_> = self.indexes.iter().map(|index| self.index(index)).collect::<Option<_>>()?;
        let partition = self.attribute(&self.partition_key)?;
        (indexes.len() <= INDEXES_MAX).then_some(Schema { partition, sort, indexes })
    }

    fn attribute(&self, name: &str) -> Option<KeyAttribute> {
        let (name, kind) = self.attributes.iter().find(|(own, _)| own == name)?;
        Some(KeyAttribute { name: name.clone().into(), kind: Type::from_name(kind.as_bytes())? })
    }

    fn index(&self, index: &IndexDefinition) -> Option<Index> {
        let keys = [&self.partition_key, &index.sort_key].into_iter().chain(&self.sort_key);
        let shown = index.projected.as_ref().map(|others| keys.chain(others).map(String::as_bytes));
        let (name, projection) = (index.name.clone().into(), shown.map(Projection::of_attributes));
        Some(Index { name, sort: self.attribute(&index.sort_key)?, projection })
    }
}
