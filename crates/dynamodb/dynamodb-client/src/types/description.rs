//! A table's description. The parameters of `CreateTable` use the same words, so they can be read as one too.

use dynamo_dynamodb_server::table_status::{ACTIVE, CREATING, DELETING, UPDATING};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::{Map, Value, json};

use super::{Recovery, Tag, TimeToLive};
use crate::{Error, Result};

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TableDescription {
    pub table_name: String,
    pub table_arn: String,
    pub table_id: String,
    pub table_status: String,
    /// Usually a number. It only serves to tell tables apart.
    creation_date_time: Value,
    pub item_count: u64,
    pub table_size_bytes: u64,
    pub attribute_definitions: Vec<AttributeDefinition>,
    pub key_schema: Vec<KeySchemaElement>,
    pub global_secondary_indexes: Vec<IndexDescription>,
    pub local_secondary_indexes: Vec<IndexDescription>,
    pub billing_mode_summary: BillingModeSummary,
    pub provisioned_throughput: ProvisionedThroughput,
    pub on_demand_throughput: OnDemandThroughput,
    pub stream_specification: StreamSpecification,
    pub latest_stream_arn: Option<String>,
    pub deletion_protection_enabled: bool,
    /// Only in the parameters of `CreateTable`. A description has the summary.
    pub table_class: Option<String>,
    pub table_class_summary: TableClassSummary,
    #[serde(rename = "SSEDescription")]
    pub sse_description: Option<Value>,
    pub replicas: Option<Vec<ReplicaDescription>>,
    pub multi_region_consistency: String,
    pub restore_summary: RestoreSummary,
    pub archival_summary: ArchivalSummary,

    /// Ours: some partitions have not answered, so the counts are too small.
    pub counts_are_incomplete: bool,
    /// Ours: a release before 0.6 has accepted a policy for the table, and has not stored it.
    pub resource_policy_is_ignored: bool,
    /// Ours: why the table is split from its other regions, and the ways out.
    pub split_description: Option<String>,
    /// Ours, for `ReturnCluster`.
    pub cluster: Option<ClusterDescription>,

    /// `None` until [`add_ttl_and_tags`](crate::DynamoDb::add_ttl_and_tags) has asked for it.
    pub time_to_live_specification: Option<TimeToLive>,
    /// `None` until [`add_ttl_and_tags`](crate::DynamoDb::add_ttl_and_tags) has asked for them.
    pub tags: Option<Vec<Tag>>,
    /// `None` until [`add_recovery`](crate::DynamoDb::add_recovery) has asked for it.
    pub point_in_time_recovery_specification: Option<Recovery>,
    /// `None` until [`add_policy`](crate::DynamoDb::add_policy) has found one.
    pub resource_policy: Option<String>,

    /// All members, also those that have no field here.
    #[serde(skip)]
    json: Map<String, Value>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AttributeDefinition {
    pub attribute_name: String,
    pub attribute_type: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct KeySchemaElement {
    pub attribute_name: String,
    pub key_type: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct IndexDescription {
    pub index_name: String,
    /// Empty for a local index.
    pub index_status: String,
    pub item_count: u64,
    pub key_schema: Vec<KeySchemaElement>,
    pub projection: Projection,
    pub provisioned_throughput: ProvisionedThroughput,
    pub on_demand_throughput: OnDemandThroughput,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Projection {
    pub projection_type: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub non_key_attributes: Vec<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BillingModeSummary {
    pub billing_mode: String,
}

/// The description of a table that pays per request has zeros here.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProvisionedThroughput {
    pub read_capacity_units: u64,
    pub write_capacity_units: u64,
}

/// -1 stands for no limit.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct OnDemandThroughput {
    pub max_read_request_units: Option<i64>,
    pub max_write_request_units: Option<i64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StreamSpecification {
    pub stream_enabled: bool,
    pub stream_view_type: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TableClassSummary {
    pub table_class: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReplicaDescription {
    pub region_name: String,
    pub replica_status: String,
    pub replica_status_description: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RestoreSummary {
    #[serde(deserialize_with = "seconds")]
    pub restore_date_time: Option<f64>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ArchivalSummary {
    pub archival_reason: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClusterDescription {
    /// It grows with each possible loss of the cluster.
    pub possible_losses: u64,
    /// The cluster's name, if it is a region.
    pub region: Option<String>,
}

/// Reads a time in seconds since 1970. Some emulators give a text, which counts as no time.
pub(super) fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    Ok(Value::deserialize(deserializer)?.as_f64())
}

/// Reads a description within a response, and keeps its JSON.
pub(super) fn with_json<'de, D: Deserializer<'de>>(deserializer: D) -> Result<TableDescription, D::Error> {
    TableDescription::read(Value::deserialize(deserializer)?).map_err(D::Error::custom)
}

impl TableDescription {
    /// Reads a description, or the parameters of `CreateTable`.
    pub fn from_json(json: Value) -> Result<Self> {
        Self::read(json).map_err(|why| Error::Usage(format!("the table's definition can't be read: {why}")))
    }

    fn read(json: Value) -> serde_json::Result<Self> {
        let table: Self = super::read(json.clone())?;
        Ok(Self { json: serde_json::from_value(json)?, ..table })
    }

    /// All that the server has sent, with the TTL, the tags, the recovery and the policy if they were added.
    pub fn to_json(&self) -> Value {
        let mut json = Value::Object(self.json.clone());
        if let Some(ttl) = &self.time_to_live_specification {
            json["TimeToLiveSpecification"] = json!(ttl);
        }
        if let Some(tags) = &self.tags {
            json["Tags"] = json!(tags);
        }
        if let Some(recovery) = &self.point_in_time_recovery_specification {
            json["PointInTimeRecoverySpecification"] = json!(recovery);
        }
        if let Some(policy) = &self.resource_policy {
            json["ResourcePolicy"] = json!(policy);
        }
        json
    }

    pub fn name(&self) -> &str {
        &self.table_name
    }

    /// What tells the table from a later one of the same name. Copies store this text.
    pub fn identity(&self) -> String {
        format!("{} {}", self.table_id, self.creation_date_time)
    }

    pub fn takes_writes(&self) -> bool {
        matches!(self.table_status.as_str(), ACTIVE | UPDATING)
    }

    /// Its replicas in other regions.
    pub fn replicas(&self) -> &[ReplicaDescription] {
        self.replicas.as_deref().unwrap_or_default()
    }

    pub fn is_global(&self) -> bool {
        !self.replicas().is_empty()
    }

    /// Whether its stream carries the writes to other regions, so that AWS refuses to switch it off. Ours never does.
    pub fn needs_its_stream(&self) -> bool {
        self.is_global() && self.cluster.is_none() && self.multi_region_consistency != "STRONG"
    }

    /// The ARN of its stream, if that is switched on.
    pub fn stream(&self) -> Option<&str> {
        self.view().and(self.latest_stream_arn.as_deref())
    }

    /// The view type of that stream.
    pub fn view(&self) -> Option<&str> {
        let stream = &self.stream_specification;
        stream.stream_enabled.then(|| stream.stream_view_type.as_deref().unwrap_or_default())
    }

    /// See [`ClusterDescription::possible_losses`]. It is 0 for other servers.
    pub fn possible_losses(&self) -> u64 {
        self.cluster.as_ref().map_or(0, |cluster| cluster.possible_losses)
    }

    /// See [`ClusterDescription::region`].
    pub fn cluster_region(&self) -> Option<&str> {
        self.cluster.as_ref()?.region.as_deref()
    }

    /// The name of the partition key, and then that of the sort key.
    pub fn key_names(&self) -> Vec<String> {
        self.key_schema.iter().map(|key| key.attribute_name.clone()).collect()
    }

    /// The type of an attribute that is a key. It is empty for any other.
    pub fn type_of(&self, attribute: &str) -> &str {
        let defined = self.attribute_definitions.iter().find(|defined| defined.attribute_name == attribute);
        defined.map_or("", |defined| &defined.attribute_type)
    }

    /// The attributes of the key that has these values, in the order of the key. A binary value is in base64.
    pub fn key_with(&self, values: &[String]) -> Map<String, Value> {
        let attribute = |(name, value): (String, &String)| (name.clone(), json!({ self.type_of(&name): value }));
        self.key_names().into_iter().zip(values).map(attribute).collect()
    }

    /// The global indexes, and then the local ones.
    pub fn indexes(&self) -> impl Iterator<Item = &IndexDescription> {
        self.global_secondary_indexes.iter().chain(&self.local_secondary_indexes)
    }

    pub fn index(&self, name: &str) -> Option<&IndexDescription> {
        self.indexes().find(|index| index.index_name == name)
    }
}

impl IndexDescription {
    /// Whether it does not answer queries yet.
    pub fn is_being_created(&self) -> bool {
        self.index_status == CREATING
    }

    pub fn is_being_deleted(&self) -> bool {
        self.index_status == DELETING
    }
}
