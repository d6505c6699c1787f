//! The definition of a table, as nodes store it. It is JSON, and this format is released.
//!
//! # Adding a setting
//!
//! The compiler leads you to each function marked (*), as soon as the setting is in the type that it handles. Nothing
//! reminds you of the other steps. For an example, search for `deletion_?protection`, ignoring case.
//!
//! **1. Store it,** in this file. Leave the field out of the JSON while it is unused.
//! - In [`Definition`] if a node must not serve the table without obeying it. An older node then refuses the table.
//! - In [`Extensions`] if an older node may ignore it, and lose it.
//!
//! **2. Serve it,** in `dynamodb-server/src`.
//! - `fields/model.rs`: list the request's field. The API refuses a field that is not listed.
//! - `tables/input.rs`: add it to `Input`, and say in `has_update` (*) whether it makes an `UpdateTable`.
//! - `tables/settings.rs`: store it in `apply`.
//! - `tables/describe.rs`: show it in `table` (*) or `add_billing` (*).
//! - `preview.rs`: add it to `AUDITED`, or the audit log has only its name.
//! - `tables/template.rs`: say in `write` (*) or `add_throughput` (*) whether backups and exports keep it. If they do,
//!   add it to `MEMBERS`. A restored table then has it too, unless `define` in `recovery/restore.rs` resets it.
//! - `regions/settings/mod.rs`: say in `adopt` (*) whether regions share it. If they do, it has to be in the template,
//!   and in `OF_TABLE` in `parts.rs`. If they don't and the template has it, reset it in `SharedSettings::of`.
//! - `regions/rejoin.rs`: say in `empty_replica` (*) whether a table keeps it when it rejoins its regions.
//! - `portable/settings.rs`: add it to `SETTINGS` and to `settings`, so that files and copies carry it. If it is an
//!   object, list its members in `OF_SECTIONS`.
//!
//! **3. Compare it,** in `dynamodb-client/src`.
//! - `types/`: add it to `TableDescription` and to `UpdateTable`.
//! - `definition/mod.rs`: add it to the clients' own `Definition`, and to `Definition::of` (*).
//! - `definition/compare.rs`: add it to `Diff` and `diff` (*), and to `Setting` and `inherit` (*).
//!
//! **4. Apply it,** in the tools.
//! - `table-admin/src/changes.rs`: make its call for `dynamo table apply` in `between` (*).
//! - `import-export/src/definitions/`: say in `format.rs` (*) how a file states it, and which formats can't. Add it
//!   to `ALL_SETTINGS` there, or applying such a file switches it off. If CloudFormation has it in each replica of a
//!   global table, add it to `OF_REPLICA` in `global_table.rs`.
//! - `copy-and-trigger/src/copy/definition.rs`: add it to `conflicts` if both tables of a copy must agree in it.
//! - `cli/src/commands/table/` and `console/pages/settings.js`, if people should see it and set it there.
//!
//! **5. Declare it,** in Kubernetes. If a DynamoTable gets no field for it, add it to `Setting::NOT_IN_DYNAMO_TABLE`
//! instead, ignore it in the planner's `changes`, and leave it out in `write` of import-export's `manifest.rs`.
//! Report that in `lacking_in_manifest`.
//! - `crd/src/declared/table.rs`: add it to the spec, under the API's name. Then regenerate the CRDs:
//!   `cargo run -p xtask -- generate`.
//! - `operator-planner/src/tables.rs`: make a `Change` for it in `changes` (*), and say in `removes_from` (*) whether
//!   that hinders an adoption.
//! - `operator/src/declared/table_api.rs`: make its `call` (*). Add it to `CREATED_WITH` if `CreateTable` takes it.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_item::{Error, Item, Key, LogPosition, TableId};
use serde::{Deserialize, Serialize};

use crate::{
    archive::mailbox::Restore,
    regions::{Global, ReplicaState, SettingTimes},
    streams::{Phase, Stream},
};

/// The most local indexes of a table.
pub const INDEXES_MAX: usize = 5;
/// The most global indexes of a table.
pub const GLOBAL_INDEXES_MAX: usize = 20;

/// What the catalog stores about a table.
///
/// A node refuses a table whose definition has a field that it does not know. So a release leaves its new fields out
/// while they are unused.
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
    pub attributes: Vec<TypedAttribute>,
    /// The attribute that chooses an item's partition.
    pub partition_key: String,
    /// The attribute that orders the items of a partition key.
    pub sort_key: Option<String>,
    /// Its local indexes.
    pub indexes: Vec<IndexDefinition>,
    /// The attribute that says when an item expires.
    pub ttl_attribute: Option<String>,
    /// Whether a deletion is refused.
    #[serde(rename = "deletion_protection")]
    pub deletion_protection_enabled: bool,
    /// The values of its tags, by their keys. Each region has its own.
    pub tags: BTreeMap<String, String>,
    /// Its throughput, and all else that an older node may ignore.
    #[serde(rename = "billing")]
    pub extensions: Extensions,
    /// Its global indexes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub global_indexes: Vec<GlobalIndexDefinition>,
    /// The ids of former global indexes and copies that may lack their drop markers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub retired: Vec<u64>,
    /// Its stream, after any that are ending.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub streams: Vec<Stream>,
    /// When the newest of its former streams began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub former_stream_ms: Option<u64>,
    /// For how many days a client has asked to keep its history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_days: Option<u8>,
    /// Set if a call of the API has made it from a backup or from the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
    /// Set if it has had other regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global: Option<Global>,
    /// Its `ResourcePolicy`. Each region has its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<TablePolicy>,
}

/// A table's policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TablePolicy {
    /// The JSON, as its client has sent it.
    pub text: String,
    /// When it was put, in milliseconds since 1970. It is 0 if the table was created with it.
    pub put_ms: u64,
}

/// An element of `AttributeDefinitions`. It is stored as a pair.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(String, String)", into = "(String, String)")]
pub struct TypedAttribute {
    /// `AttributeName`.
    pub name: String,
    /// `S`, `N` or `B`.
    pub kind: String,
}

impl From<(String, String)> for TypedAttribute {
    fn from((name, kind): (String, String)) -> Self {
        Self { name, kind }
    }
}

impl From<TypedAttribute> for (String, String) {
    fn from(attribute: TypedAttribute) -> Self {
        (attribute.name, attribute.kind)
    }
}

/// A global index. Its entries are the items of a table of their own.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GlobalIndexDefinition {
    /// `IndexName`, which is unique among the indexes of its table.
    pub name: String,
    /// The attributes that choose an entry's partition.
    pub partition_key: Vec<String>,
    /// The attributes that order the entries of a partition key.
    pub sort_key: Vec<String>,
    /// The attributes that it shows besides the keys, unless it shows all.
    pub projected: Option<Vec<String>>,
    /// An index uses only the three throughputs.
    #[serde(rename = "billing")]
    pub extensions: Extensions,
    /// The table that clients read. `None` until the index is filled for the first time.
    pub serving: Option<u64>,
    /// The table that is being filled, and takes the place of `serving` afterwards.
    pub filling: Option<u64>,
    /// Whether `serving` is as old as the indexed table.
    pub is_original: bool,
    /// [`Backend::losses`](crate::Backend::losses) when the newer of the two was begun.
    pub losses: u64,
}

/// A table into which a log's entries go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Consumer {
    /// The id of the index's or the stream's own table.
    pub id: TableId,
    /// Its index in [`Definition::global_indexes`], or in [`Definition::streams`].
    pub index: usize,
    /// Whether it is as old as the indexed table.
    pub is_original: bool,
}

impl GlobalIndexDefinition {
    /// Begins to fill a new table. Returns the id of the one that this replaces.
    pub fn refill(&mut self, random: u64, losses: u64) -> Option<u64> {
        self.losses = losses;
        self.filling.replace(TableId::of_index(random).0)
    }
}

impl Definition {
    /// The tables of its global indexes, and its streams that take changes.
    pub fn consumers(&self) -> impl Iterator<Item = Consumer> {
        let streams = self
            .streams
            .iter()
            .enumerate()
            .filter(|(_, stream)| stream.phase < Phase::Closing)
            .map(|(index, stream)| Consumer { id: stream.table(), index, is_original: stream.is_original });
        self.index_tables().chain(streams)
    }

    /// Whether clients can use it, as far as its regions go.
    pub fn is_open(&self) -> bool {
        self.global.as_ref().is_none_or(Global::is_open)
    }

    /// Its stream, unless that is switched off.
    pub fn stream(&self) -> Option<&Stream> {
        self.streams.last().filter(|stream| stream.phase <= Phase::Enabled)
    }

    /// When its newest stream began, even if that has ended.
    pub fn latest_stream_ms(&self) -> Option<u64> {
        self.streams.last().map(|stream| stream.created_ms).max(self.former_stream_ms)
    }

    /// The names and types of the attributes in its key.
    pub fn keys(&self) -> Vec<TypedAttribute> {
        let names = std::iter::once(&self.partition_key).chain(&self.sort_key);
        names.filter_map(|name| self.attribute(name).cloned()).collect()
    }

    /// The key attribute of this name, of the table or of an index.
    pub fn attribute(&self, name: &str) -> Option<&TypedAttribute> {
        self.attributes.iter().find(|attribute| attribute.name == name)
    }

    /// The tables of its global indexes.
    pub fn index_tables(&self) -> impl Iterator<Item = Consumer> {
        self.global_indexes.iter().enumerate().flat_map(|(index, global_index)| {
            let consumer = |id, is_original| Consumer { id: TableId(id), index, is_original };
            let serving = global_index.serving.map(|id| consumer(id, global_index.is_original));
            let filling = global_index.filling.map(|id| consumer(id, false));
            [serving, filling].into_iter().flatten()
        })
    }

    /// The tables of its global indexes that are being filled.
    pub fn filling(&self) -> impl Iterator<Item = TableId> {
        self.global_indexes.iter().filter_map(|index| index.filling.map(TableId))
    }

    /// Whether any of its global indexes is being filled.
    pub fn is_filling(&self) -> bool {
        self.filling().next().is_some()
    }

    /// Its own table, its former copies, and the tables of its present and former indexes.
    pub fn ids(&self) -> impl Iterator<Item = TableId> {
        let indexes = self.index_tables().map(|consumer| consumer.id);
        let retired = self.retired.iter().copied().map(TableId);
        let former = self.extensions.replica.former.iter().map(|former| TableId(former.id));
        std::iter::once(TableId(self.id)).chain(indexes).chain(retired).chain(former)
    }
}

/// A local index.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IndexDefinition {
    /// `IndexName`, which is unique among the indexes of its table.
    pub name: String,
    /// The attribute that orders it.
    pub sort_key: String,
    /// The attributes that it shows besides the keys, unless it shows all.
    pub projected: Option<Vec<String>>,
}

/// The part of a table's or an index's definition that a release can extend without locking older nodes out. A node
/// ignores the fields here that it does not know, and drops them when it changes the definition.
///
/// It holds the throughput, to which a cluster may limit a table, the settings that are kept so that tools find what
/// they have set, and some state of a table with other regions. Its stored name is `billing`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Extensions {
    /// `ProvisionedThroughput`. `None` means `PAY_PER_REQUEST`.
    pub provisioned: Option<Units<i64>>,
    /// `OnDemandThroughput`.
    pub on_demand: Units<Option<i64>>,
    /// `WarmThroughput`.
    pub warm: Units<Option<i64>>,
    /// `TableClass`.
    pub class: Option<String>,
    /// When the table last changed to `PAY_PER_REQUEST`, unless that was at its creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_demand_since_ms: Option<u64>,
    /// `SSESpecification`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// Whether a release before 0.6 has accepted a `ResourcePolicy` for the table, which has no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_ignored_policy: bool,
    /// Of a global table, for all its shared settings. Where they are missing, [`Global::settings_us`] dates all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub setting_times: Option<SettingTimes>,
    /// Whether it is split, and its former copies.
    #[serde(default, skip_serializing_if = "ReplicaState::is_empty")]
    pub replica: ReplicaState,
}

/// Capacity units a second. They are stored as a pair.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(from = "[T; 2]", into = "[T; 2]")]
pub struct Units<T: Copy> {
    /// A unit is 4 KiB, read consistently.
    pub read: T,
    /// A unit is 1 KiB.
    pub write: T,
}

impl<T: Copy> Units<T> {
    /// Converts both figures in the same way.
    pub fn map<U: Copy>(self, convert: impl Fn(T) -> U) -> Units<U> {
        Units { read: convert(self.read), write: convert(self.write) }
    }
}

impl<T: Copy> From<[T; 2]> for Units<T> {
    fn from([read, write]: [T; 2]) -> Self {
        Self { read, write }
    }
}

impl<T: Copy> From<Units<T>> for [T; 2] {
    fn from(units: Units<T>) -> Self {
        [units.read, units.write]
    }
}

/// An `SSESpecification` that is enabled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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

    /// The key and the value of an item's entry in a global index, if it has one. No two items have the same key.
    fn index_entry(&self, index: usize, value: &Bytes) -> Option<(Key, Bytes)>;

    /// The key of the item to which the value of such an entry belongs.
    fn item_key(&self, entry: &Bytes) -> Option<Key>;
}

/// A table, as its entry in the catalog describes it.
pub struct Table<S> {
    /// `TableName`. A later table may have the same name, but has another id.
    pub name: Arc<str>,
    /// The number under which its items are stored.
    pub id: TableId,
    /// The version of the entry.
    pub version: LogPosition,
    /// The entry's content.
    pub definition: Definition,
    /// The API's interpretation of the definition.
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
