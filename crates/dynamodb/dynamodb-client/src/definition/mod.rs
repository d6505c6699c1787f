//! A table's definition: all that its owner has chosen, in one form for descriptions, files and resources.
//!
//! It has no name, state or counts, and each default is filled in. So two tables with the same settings have no
//! [`diff`], however their sources spell them.
//!
//! This is the clients' view. Nodes store another `Definition`, with ids and state. The header of its file,
//! `table-layer/src/definition.rs`, says how to add a setting to both.

mod compare;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

pub use self::compare::{Changed, Diff, Setting, diff};
use crate::types::{
    IndexDescription, KeySchemaElement, OnDemandThroughput, Projection, ProvisionedThroughput, TableDescription,
    TimeToLive,
};

/// The period of a recovery that names none.
const DEFAULT_RECOVERY_DAYS: u64 = 35;
const DEFAULT_CLASS: &str = "STANDARD";

/// What a table is like.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Definition {
    /// The table's key.
    pub key: Key,
    /// The global indexes, and then the local ones. Those that are being deleted are left out.
    pub indexes: Vec<Index>,
    /// The billing mode and the units of the table itself.
    pub throughput: Throughput,
    /// The view type of the stream.
    pub stream: Option<String>,
    /// The attribute by which items expire.
    pub ttl: Option<String>,
    /// For how many days the table's history is kept.
    pub recovery_days: Option<u64>,
    /// Whether the table is protected from deletion.
    pub deletion_protection_enabled: bool,
    /// The table class.
    pub class: String,
    /// The values of the tags, by their keys.
    pub tags: BTreeMap<String, String>,
    /// The text of its policy.
    pub policy: Option<String>,
    /// The other regions. `None`: the source does not list any, so they are not compared.
    pub replicas: Option<BTreeSet<String>>,
}

/// The key of a table or an index. The partition key comes first. It is shown as `user:S, order:N`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Key(pub Vec<KeyAttribute>);

/// An attribute of a key, in the API's words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyAttribute {
    /// `AttributeName`.
    pub name: String,
    /// `S`, `N` or `B`.
    pub attribute_type: String,
    /// `HASH` or `RANGE`.
    pub key_type: String,
}

/// A secondary index.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Index {
    /// Unique among the global and local indexes of its table.
    pub name: String,
    /// Only a global index can be added to a table, or removed from it.
    pub is_global: bool,
    /// That of a local index has the partition key of its table.
    pub key: Key,
    /// The attributes that it holds.
    pub projection: Projection,
    /// A local index has the default, because it shares the units of its table.
    pub throughput: Throughput,
}

/// How a table or a global index is billed, with its units for each second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are read units and write units")]
pub enum Throughput {
    /// By request. `None` means no limit.
    OnDemand { read: Option<u64>, write: Option<u64> },
    /// By capacity.
    Provisioned { read: u64, write: u64 },
}

impl Default for Definition {
    fn default() -> Self {
        Self::of(&TableDescription::default())
    }
}

impl Definition {
    /// The TTL, the recovery, the tags and the policy count as off unless they were added to the description.
    pub fn of(table: &TableDescription) -> Self {
        let throughput = Throughput::of_table(table);
        let index = |index: &IndexDescription, is_global: bool| {
            let units = Throughput::of(index.provisioned_throughput, index.on_demand_throughput, throughput);
            Index {
                name: index.index_name.clone(),
                is_global,
                key: Key::of(table, &index.key_schema),
                projection: index.projection.clone(),
                throughput: if is_global { units } else { Throughput::default() },
            }
        };
        let staying = table.global_secondary_indexes.iter().filter(|global| !global.is_being_deleted());
        let globals = staying.map(|global| index(global, true));
        let locals = table.local_secondary_indexes.iter().map(|local| index(local, false));

        let recovery = table.point_in_time_recovery_specification.as_ref();
        let recovery = recovery.filter(|recovery| recovery.point_in_time_recovery_enabled);
        let class = table.table_class.as_deref().or(table.table_class_summary.table_class.as_deref());
        let regions = table.replicas().iter().map(|replica| replica.region_name.clone());
        Self {
            key: Key::of_table(table),
            indexes: globals.chain(locals).collect(),
            throughput,
            stream: table.view().map(str::to_owned),
            ttl: table.time_to_live_specification.as_ref().and_then(TimeToLive::attribute),
            recovery_days: recovery.map(|recovery| recovery.recovery_period_in_days.unwrap_or(DEFAULT_RECOVERY_DAYS)),
            deletion_protection_enabled: table.deletion_protection_enabled,
            class: class.unwrap_or(DEFAULT_CLASS).to_owned(),
            tags: table.tags.iter().flatten().map(|tag| (tag.key.clone(), tag.value.clone())).collect(),
            policy: table.resource_policy.clone().filter(|text| !text.is_empty()),
            replicas: table.replicas.is_some().then(|| regions.collect()),
        }
    }

    /// The index with this name.
    pub fn index(&self, name: &str) -> Option<&Index> {
        self.indexes.iter().find(|index| index.name == name)
    }
}

impl Key {
    /// The key of the table itself.
    pub fn of_table(table: &TableDescription) -> Self {
        Self::of(table, &table.key_schema)
    }

    /// The key of the table, or of one of its indexes.
    pub fn of(table: &TableDescription, schema: &[KeySchemaElement]) -> Self {
        let attribute = |element: &KeySchemaElement| KeyAttribute {
            name: element.attribute_name.clone(),
            attribute_type: table.type_of(&element.attribute_name).to_owned(),
            key_type: element.key_type.clone(),
        };
        let mut attributes = Vec::from_iter(schema.iter().map(attribute));
        attributes.sort_by_key(|attribute| !attribute.is_partition_key());
        Self(attributes)
    }
}

impl KeyAttribute {
    /// Otherwise it belongs to the sort key.
    pub fn is_partition_key(&self) -> bool {
        self.key_type == "HASH"
    }
}

impl fmt::Display for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let attributes = Vec::from_iter(self.0.iter().map(|key| format!("{}:{}", key.name, key.attribute_type)));
        formatter.write_str(&attributes.join(", "))
    }
}

impl Index {
    /// Whether an application sees no difference between both. Their throughput may differ.
    pub fn is_like(&self, other: &Self) -> bool {
        self.name == other.name
            && self.is_global == other.is_global
            && self.key == other.key
            && self.projection.projection_type == other.projection.projection_type
            && self.projected() == other.projected()
    }

    /// What [`Index::is_like`] compares beside the name, such as `(global; city:S HASH; INCLUDE name)`.
    pub fn shape(&self) -> String {
        let kind = if self.is_global { "global" } else { "local" };
        let attribute = |key: &KeyAttribute| format!("{}:{} {}", key.name, key.attribute_type, key.key_type);
        let key = Vec::from_iter(self.key.0.iter().map(attribute)).join(", ");
        let mut projection = vec![self.projection.projection_type.as_str()];
        projection.extend(self.projected());
        format!("({kind}; {key}; {})", projection.join(" "))
    }

    fn projected(&self) -> BTreeSet<&str> {
        self.projection.non_key_attributes.iter().map(String::as_str).collect()
    }
}

impl Default for Throughput {
    fn default() -> Self {
        Self::OnDemand { read: None, write: None }
    }
}

impl Throughput {
    fn of_table(table: &TableDescription) -> Self {
        let provisioned = Self::provisioned(table.provisioned_throughput);
        match provisioned {
            Some(provisioned) if table.billing_mode_summary.billing_mode != "PAY_PER_REQUEST" => provisioned,
            _ => Self::on_demand(table.on_demand_throughput),
        }
    }

    /// That of an index. A description may still have the figures of the other billing mode, which do not count.
    fn of(units: ProvisionedThroughput, limits: OnDemandThroughput, table: Self) -> Self {
        if table.is_provisioned() { Self::provisioned(units).unwrap_or(table) } else { Self::on_demand(limits) }
    }

    fn provisioned(units: ProvisionedThroughput) -> Option<Self> {
        let ProvisionedThroughput { read_capacity_units: read, write_capacity_units: write } = units;
        (read > 0 && write > 0).then_some(Self::Provisioned { read, write })
    }

    fn on_demand(limits: OnDemandThroughput) -> Self {
        let limit = |units: Option<i64>| units.filter(|units| *units > 0).map(i64::unsigned_abs);
        Self::OnDemand { read: limit(limits.max_read_request_units), write: limit(limits.max_write_request_units) }
    }

    /// Whether it is billed by capacity.
    pub fn is_provisioned(self) -> bool {
        matches!(self, Self::Provisioned { .. })
    }

    /// This throughput for an index of a table that may have the other billing mode. The API wants one mode for both.
    #[must_use]
    pub fn billed_like(self, table: Self) -> Self {
        match (self.is_provisioned(), table.is_provisioned()) {
            (false, true) => table,
            (true, false) => Self::default(),
            _ => self,
        }
    }
}
