//! The definition of a table. It is stored as JSON, and this format is released.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_item::{Error, Item, Stamp, TableId};
use serde::{Deserialize, Serialize};

/// The most local indexes of a table.
pub const INDEXES_MAX: usize = 5;

/// A node refuses a table whose definition has a field that it does not know. Otherwise it would, for example, write
/// items without their entries in a global index. So a later release leaves its new fields out while they are unused.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// The number in its [`TableId`].
    pub id: u64,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// Whether its deletion is decided. That is never taken back.
    pub deleting: bool,
    /// The names and types of all key attributes, in the order in which the client has given them.
    pub attributes: Vec<(String, String)>,
    /// The attribute that chooses an item's partition.
    pub partition_key: String,
    /// The attribute that orders the items of a partition key.
    pub sort_key: Option<String>,
    /// Its local indexes.
    pub indexes: Vec<IndexDefinition>,
    /// The attribute that says when an item expires.
    pub ttl_attribute: Option<String>,
    /// Whether a deletion is refused.
    pub deletion_protection: bool,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// Its settings without effect.
    pub billing: Billing,
}

/// A local index.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IndexDefinition {
    /// Its name.
    pub name: String,
    /// The attribute that orders it.
    pub sort_key: String,
    /// The attributes that it shows besides the keys, unless it shows all.
    pub projected: Option<Vec<String>>,
}

/// Settings without effect. They are kept so that tools find what they have set. Pairs are for reads and writes.
///
/// A node ignores the fields here that it does not know, and drops them when it changes the definition.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Billing {
    /// `None` means `PAY_PER_REQUEST`.
    pub provisioned: Option<[i64; 2]>,
    /// `OnDemandThroughput`.
    pub on_demand: [Option<i64>; 2],
    /// `WarmThroughput`.
    pub warm: [Option<i64>; 2],
    /// `TableClass`.
    pub class: Option<String>,
    /// When the table last changed to `PAY_PER_REQUEST`, unless that was at its creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_demand_since_ms: Option<u64>,
    /// `SSESpecification`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
}

/// An `SSESpecification` that is enabled.
#[derive(Clone, Serialize, Deserialize)]
pub struct Encryption {
    /// The id, alias or ARN of the key that the client has named.
    pub kms_key: Option<String>,
}

/// What a table's keys and values mean. Only the API knows that.
pub trait TableSchema: Sized + Send + Sync + 'static {
    /// `None` if this release does not understand the definition.
    fn of(definition: &Definition) -> Option<Self>;

    /// The whole seconds since 1970 that this attribute of an item's value names, if it is such a number.
    fn seconds_in(value: &Bytes, attribute: &str) -> Option<u64>;
}

/// A table, as its entry in the catalog describes it.
pub struct Table<S> {
    /// Its name.
    pub name: Arc<str>,
    /// The number under which its items are stored.
    pub id: TableId,
    /// The version of the entry.
    pub version: Stamp,
    /// What the entry says.
    pub definition: Definition,
    /// What the API makes of that.
    pub schema: S,
}

impl<S: TableSchema> Table<S> {
    /// Reads an entry of the catalog.
    pub fn open(name: &str, entry: &Item) -> Result<Arc<Self>, Error> {
        let definition: Definition = serde_json::from_slice(&entry.value).map_err(|_| Error::NewerFormat)?;
        let schema = S::of(&definition).ok_or(Error::NewerFormat)?;
        let id = TableId(definition.id);
        Ok(Arc::new(Table { name: name.into(), id, version: entry.version, definition, schema }))
    }
}
