//! The resource `DynamoTable`. Its fields have the names of DynamoDB's API, with a small first letter.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{NAMESPACE, POLICY_BYTES_MAX, rules};
use crate::ReclaimPolicy;

const NAME: &str = "^[A-Za-z0-9_.-]+$";

/// The table as it should be. What is left out is switched off.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "dynamo-k8s.io",
    version = "v1alpha1",
    kind = "DynamoTable",
    shortname = "dt",
    category = "dynamo",
    namespaced,
    doc = "A table of the DynamoDB API. Deleting this resource keeps the table, unless deletionPolicy says otherwise.",
    derive = "PartialEq",
    status = "DynamoTableStatus",
    validation = rules::TABLE_NAME,
    validation = rules::TABLE_NAME_IS_FIXED,
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Table", type_ = "string", json_path = ".status.tableName"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Status", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Items", type_ = "integer", json_path = ".status.itemCount"),
    printcolumn(name = "Backfill", type_ = "string", json_path = ".status.backfill"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Bytes", type_ = "integer", json_path = ".status.tableSizeBytes", priority = 1),
    printcolumn(name = "On delete", type_ = "string", json_path = ".spec.deletionPolicy", priority = 1)
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = rules::CLUSTER_IS_FIXED,
    validation = rules::KEY_SCHEMA,
    validation = rules::KEYS_ARE_FIXED,
    validation = rules::LOCAL_INDEXES_ARE_FIXED,
    validation = rules::KEYS_ARE_DEFINED
)]
pub struct DynamoTableSpec {
    /// The name of a DynamoCluster. It cannot change.
    #[schemars(length(max = 28), regex(pattern = "^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub cluster: String,
    /// The cluster's namespace. Default: this one. A cluster elsewhere needs a grant for this namespace. It cannot
    /// change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = NAMESPACE))]
    pub cluster_namespace: Option<String>,
    /// The table's name: 3 to 255 letters, digits, `_`, `.` and `-`. Default: the name of this resource. It cannot
    /// change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 3, max = 255), regex(pattern = NAME))]
    pub table_name: Option<String>,
    /// The types of the attributes that are keys of the table or of an index.
    #[schemars(length(min = 1, max = 170))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["attributeName".into()]))]
    pub attribute_definitions: Vec<AttributeDefinition>,
    /// The partition key, and then the sort key if there is one. They cannot change.
    #[schemars(length(min = 1, max = 2))]
    pub key_schema: Vec<KeySchemaElement>,
    /// Indexes with the table's partition key and another sort key. They cannot change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 5))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["indexName".into()]))]
    pub local_secondary_indexes: Vec<SecondaryIndex>,
    /// Indexes with keys of their own. One that you add is filled while the table serves. One that you remove is
    /// deleted at once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["indexName".into()]))]
    pub global_secondary_indexes: Vec<SecondaryIndex>,
    /// Deletes items when the time in one of their attributes has passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_to_live_specification: Option<TimeToLive>,
    /// The table's stream of changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream_specification: Option<StreamSpecification>,
    /// Recovery to any second. The cluster needs a DynamoBackupSchedule with `archive` for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point_in_time_recovery_specification: Option<PointInTimeRecovery>,
    /// The most units that the table's callers may use in a second, in the whole cluster. A provisioned table is
    /// changed to pay per request for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_demand_throughput: Option<OnDemandThroughput>,
    /// The table's other regions, among the links of the cluster's spec.region. One that you add gets a copy while the
    /// table serves. One that you remove sends its last writes, and deletes its copy. Without this key, the operator
    /// leaves the regions as they are. Declare a table in one of its regions only.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["regionName".into()]))]
    pub replicas: Option<Vec<Replica>>,
    /// The table's tags. The operator adds the tag dynamo-k8s.io/resource, and removes all others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 49))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["key".into()]))]
    pub tags: Vec<Tag>,
    /// The table's policy, as IAM's JSON. It needs release 0.6.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = POLICY_BYTES_MAX))]
    pub resource_policy: Option<String>,
    /// Whether the cluster refuses to delete the table, also for the operator.
    #[serde(default)]
    pub deletion_protection_enabled: bool,
    /// What happens to the table and its items when this resource is deleted: `Retain` (the default) or `Delete`.
    /// `Delete` waits for two minutes, in which a DynamoTable of another name can take the table over.
    #[serde(default = "default_deletion_policy")]
    pub deletion_policy: ReclaimPolicy,
    /// Whether to take over a table of this name that this resource has not created. The spec has to list all that
    /// the table has, so that adopting it removes nothing.
    #[serde(default)]
    pub adopt: bool,
}

/// An attribute that is a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::TYPE_IS_FIXED)]
pub struct AttributeDefinition {
    /// The attribute's name.
    #[schemars(length(min = 1, max = 255))]
    pub attribute_name: String,
    /// `S` for text, `"N"` for numbers or `B` for bytes. Without its quotes, YAML reads N as false.
    #[schemars(length(max = 1), regex(pattern = "^[SNB]$"))]
    pub attribute_type: String,
}

/// A part of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeySchemaElement {
    /// The name of an attribute of attributeDefinitions.
    #[schemars(length(min = 1, max = 255))]
    pub attribute_name: String,
    /// `HASH` for the partition key, or `RANGE` for the sort key.
    pub key_type: KeyType,
}

/// The role of an attribute in a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum KeyType {
    /// The partition key.
    Hash,
    /// The sort key.
    Range,
}

/// A local or a global index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::INDEX_IS_FIXED)]
pub struct SecondaryIndex {
    /// The index's name: 3 to 255 letters, digits, `_`, `.` and `-`.
    #[schemars(length(min = 3, max = 255), regex(pattern = NAME))]
    pub index_name: String,
    /// The partition key, and then the sort key. In a global index, each may have up to four attributes.
    #[schemars(length(min = 1, max = 8))]
    pub key_schema: Vec<KeySchemaElement>,
    /// The attributes that the index holds.
    pub projection: Projection,
}

/// The attributes that an index holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::PROJECTION)]
pub struct Projection {
    /// `ALL`, `KEYS_ONLY`, or `INCLUDE` for the keys and nonKeyAttributes.
    pub projection_type: ProjectionType,
    /// With `INCLUDE`: the further attributes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 20), inner(length(min = 1, max = 255)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub non_key_attributes: Vec<String>,
}

/// A kind of projection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ProjectionType {
    /// All attributes.
    All,
    /// The keys of the table and of the index.
    KeysOnly,
    /// The keys and some others.
    Include,
}

/// Expiry of items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimeToLive {
    /// Whether items expire.
    #[serde(default = "yes")]
    pub enabled: bool,
    /// The attribute with the time, in seconds since 1970.
    #[schemars(length(min = 1, max = 255))]
    pub attribute_name: String,
}

/// A stream of changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StreamSpecification {
    /// Whether the table has a stream.
    #[serde(default = "yes")]
    pub stream_enabled: bool,
    /// What a record holds. Changing it ends the stream, and begins one with another ARN.
    #[serde(default)]
    pub stream_view_type: StreamViewType,
}

/// What a record of a stream holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum StreamViewType {
    /// The item's key.
    KeysOnly,
    /// The item after the change.
    NewImage,
    /// The item before the change.
    OldImage,
    /// Both.
    #[default]
    NewAndOldImages,
}

/// The limits of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OnDemandThroughput {
    /// The read units in a second. A unit is a consistent read of 4 KiB. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub max_read_request_units: Option<u32>,
    /// The write units in a second. A unit is a write of 1 KiB. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub max_write_request_units: Option<u32>,
}

/// Recovery to any second.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PointInTimeRecovery {
    /// Whether the archiver keeps the table's history.
    #[serde(default = "yes")]
    pub point_in_time_recovery_enabled: bool,
    /// How far back the table can be restored.
    #[serde(default = "default_recovery_period_in_days")]
    #[schemars(range(min = 1, max = 35))]
    pub recovery_period_in_days: u32,
}

/// Another region of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Replica {
    /// The region's name.
    #[schemars(length(max = 32), regex(pattern = crate::region::NAME))]
    pub region_name: String,
}

/// A tag of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = rules::TAG_OF_OTHERS)]
pub struct Tag {
    /// The tag's name.
    #[schemars(length(min = 1, max = 128))]
    pub key: String,
    /// The tag's value.
    #[schemars(length(max = 256))]
    pub value: String,
}

/// The table as the operator last saw it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DynamoTableStatus {
    /// The generation of the spec that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`: the table is as the spec says, and all its indexes serve. It is Unknown while the cluster can't be
    /// asked. Until it is true, the resource is `Reconciling`, or `Stalled` if it has needed a person for some minutes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The table's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table_name: Option<String>,
    /// The table's id. A table that is deleted and created again gets another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table_id: Option<String>,
    /// The number of items. The operator updates it at most once a minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub item_count: Option<u64>,
    /// The size of the items.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table_size_bytes: Option<u64>,
    /// The ARN of the table's newest stream.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_stream_arn: Option<String>,
    /// The global indexes that exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["indexName".into()]))]
    pub global_secondary_indexes: Vec<IndexStatus>,
    /// While indexes are filled: an estimate of the share that is done, such as 40%.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backfill: Option<String>,
    /// The table's other regions, each with `CREATING`, `ACTIVE`, `DELETING` or `CREATION_FAILED`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replicas: BTreeMap<String, String>,
}

/// A global index that exists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct IndexStatus {
    /// The index's name.
    pub index_name: String,
    /// `CREATING` until it is filled, and then `ACTIVE`. `UPDATING` while it serves and is built again.
    pub index_status: String,
    /// The number of its entries.
    pub item_count: u64,
}

impl DynamoTable {
    /// The name of its table.
    pub fn table_name(&self) -> String {
        self.spec.table_name.clone().unwrap_or_else(|| self.name_any())
    }
}

fn yes() -> bool {
    true
}

fn default_deletion_policy() -> ReclaimPolicy {
    ReclaimPolicy::Retain
}

fn default_recovery_period_in_days() -> u32 {
    35
}
