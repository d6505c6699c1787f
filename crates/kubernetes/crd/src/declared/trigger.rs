//! The resource `DynamoTrigger`: posts a table's changes to a URL. Its settings have the names that AWS Lambda uses.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::ResourceRequirements,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{NAMESPACE, rules};

/// Which changes go to which handler.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "dynamo-k8s.io",
    version = "v1alpha1",
    kind = "DynamoTrigger",
    shortname = "dtr",
    category = "dynamo",
    namespaced,
    doc = "Posts the records of a table's stream to a URL: at least once, and in order for each item.",
    derive = "PartialEq",
    status = "DynamoTriggerStatus",
    validation = rules::TRIGGER_NAME,
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Table", type_ = "string", json_path = ".spec.table"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Status", type_ = "string", json_path = r#".status.conditions[?(@.type=="Delivering")].reason"#),
    printcolumn(name = "Oldest waiting", type_ = "date", json_path = ".status.oldestWaiting"),
    printcolumn(name = "Dead letters", type_ = "integer", json_path = ".status.deadLetters"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::CLUSTER_IS_FIXED)]
pub struct DynamoTriggerSpec {
    /// The name of a DynamoCluster. It cannot change.
    #[schemars(length(max = 28), regex(pattern = "^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub cluster: String,
    /// The cluster's namespace. Default: this one. A cluster elsewhere needs a grant for this namespace. It cannot
    /// change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = NAMESPACE))]
    pub cluster_namespace: Option<String>,
    /// The table's name in the DynamoDB API. The table needs a stream.
    #[schemars(length(min = 3, max = 246), regex(pattern = "^[A-Za-z0-9_.-]+$"))]
    pub table: String,
    /// The handler. No redirect is followed. All who can view the resource see it, so put a password into
    /// `headersSecretName`.
    #[schemars(length(max = 2048), regex(pattern = r"^https?://[^\s/]\S*$"))]
    pub url: String,
    /// Where a new trigger begins. Default: `TRIM_HORIZON`, the oldest record. A trigger that is created again with
    /// the same name and table goes on where it was.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starting_position: Option<StartingPosition>,
    /// The place in the stream that `dynamo copy --finish` prints. The trigger skips all records up to there, also if
    /// it is not new.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024), regex(pattern = "^[0-9T:.,/-]+$"))]
    pub start_after: Option<String>,
    /// The most records of a call, which also has at most 6 MB. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10_000))]
    pub batch_size: Option<u32>,
    /// How long to wait for a full batch. Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 300))]
    pub maximum_batching_window_in_seconds: Option<u32>,
    /// A failed batch becomes dead letters after so many retries. Default: -1, never.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1, max = 10_000))]
    pub maximum_retry_attempts: Option<i32>,
    /// A record of this age becomes a dead letter. Default: -1, never.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1, max = 604_800))]
    pub maximum_record_age_in_seconds: Option<i32>,
    /// Halves a failed batch, which counts as no retry.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bisect_batch_on_function_error: bool,
    /// With `ReportBatchItemFailures`, the handler names the records that have failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1), inner(length(max = 23), regex(pattern = "^ReportBatchItemFailures$")))]
    pub function_response_types: Vec<String>,
    /// Which records the handler gets. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter_criteria: Option<FilterCriteria>,
    /// How long a call of the handler may take. Default: 60.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 900))]
    pub timeout_seconds: Option<u32>,
    /// How long a call that has timed out, or whose pod was lost, gets to end before its records are sent again.
    /// Default: 15.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 900))]
    pub grace_seconds: Option<u32>,
    /// How many calls the handler gets at once for one shard. The records of an item stay in order. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10))]
    pub parallelization_factor: Option<u32>,
    /// How many calls the handler gets at once for all shards together. Default: `parallelizationFactor`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 255))]
    pub concurrency: Option<u32>,
    /// A Secret in this namespace whose `ca.crt` is trusted instead of the public authorities: for the handler, and
    /// for a DynamoDB API with a certificate of your own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub ca_secret_name: Option<String>,
    /// A Secret in this namespace whose entries become headers of each call, such as `Authorization`. You need the
    /// right to get it. The trigger loads changes without a restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub headers_secret_name: Option<String>,
    /// Whether a second pod stands by, on another machine if there is one. Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<bool>,
    /// The CPU and memory of its container. Default: no requests and no limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// Labels of its pod, for example for a network policy.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub pod_labels: BTreeMap<String, String>,
    /// Annotations of its pod, for example for a service mesh.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub pod_annotations: BTreeMap<String, String>,
}

/// Where a new trigger begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[allow(missing_docs, reason = "a comment would change the schema of this enum")]
pub enum StartingPosition {
    TrimHorizon,
    Latest,
}

/// Which records the handler gets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct FilterCriteria {
    /// One of these has to match.
    #[schemars(length(max = 5))]
    pub filters: Vec<Filter>,
}

/// One filter.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct Filter {
    /// JSON with values and the operators of Lambda, such as `{"eventName": ["INSERT"]}`.
    #[schemars(length(max = 4096))]
    pub pattern: String,
}

/// How far the trigger is.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DynamoTriggerStatus {
    /// The generation of the spec that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`: it has a place in the stream, and reports its progress. `Delivering`: nothing holds records up, and
    /// none were missed. Until it is ready, the resource is `Reconciling`. It is `Stalled` if it has needed a person
    /// for some minutes, or has missed records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The time of the oldest record that has waited for over ten seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_waiting: Option<Time>,
    /// How many records were discarded, and wait for a redrive. The count stops at some thousands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letters: Option<u64>,
}
