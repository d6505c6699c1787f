//! The resource `DynamoAccessKey`: an application's credentials for the DynamoDB API.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema, ResourceExt};
use serde::{Deserialize, Serialize};

use super::{MOUNT_PATH, NAMESPACE, OBJECT_NAME, Rights, default_mount_path, rules};

/// The key's rights, and its Secret.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "dynamo-k8s.io",
    version = "v1alpha1",
    kind = "DynamoAccessKey",
    shortname = "dak",
    category = "dynamo",
    namespaced,
    doc = "An access key for the DynamoDB API, in a Secret for envFrom. Deleting this resource revokes the key.",
    derive = "PartialEq",
    status = "DynamoAccessKeyStatus",
    validation = rules::SECRET_NAME_IS_FIXED,
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.secretName"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Status", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Rotation", type_ = "string", json_path = r#".status.conditions[?(@.type=="Rotated")].reason"#),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Key id", type_ = "string", json_path = ".status.accessKeyId", priority = 1)
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::CLUSTER_IS_FIXED)]
pub struct DynamoAccessKeySpec {
    /// The name of a DynamoCluster. It cannot change.
    #[schemars(length(max = 28), regex(pattern = "^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub cluster: String,
    /// The cluster's namespace. Default: this one. A cluster elsewhere needs a grant for this namespace. It cannot
    /// change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = NAMESPACE))]
    pub cluster_namespace: Option<String>,
    /// What the key may do.
    #[serde(flatten)]
    pub rights: Rights,
    /// The Secret that the operator writes. Default: the name of this resource. It cannot change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub secret_name: Option<String>,
    /// The folder at which pods mount the Secret. SDKs read its ca.crt there, if the port has the nodes' certificate.
    #[serde(default = "default_mount_path")]
    #[schemars(length(max = 255), regex(pattern = MOUNT_PATH))]
    pub mount_path: String,
    /// The time of the last request for a new key, such as 2026-01-31T12:00:00Z. Set another time to rotate the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[0-8]"))]
    pub rotation_requested_at: Option<Time>,
    /// For how many seconds the previous key stays valid after the Secret has got a new one. Default: an hour. It
    /// stays longer while a pod runs that has started with it.
    #[serde(default = "default_overlap_seconds")]
    #[schemars(range(min = 0, max = 7_776_000))]
    pub overlap_seconds: u32,
}

/// The state of the key.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DynamoAccessKeyStatus {
    /// The generation of the spec that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`: the Secret has a key, and all ready nodes give it the rights and limits of the spec. `Rotated`: no
    /// rotation is under way, and no previous key is valid. Until it is ready, the resource is `Reconciling`, or
    /// `Stalled` if it has needed a person for some minutes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The name of the Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// The id of the key in the Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_key_id: Option<String>,
    /// The id of the previous key, while it is valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_access_key_id: Option<String>,
}

impl DynamoAccessKey {
    /// The name of its Secret.
    pub fn secret_name(&self) -> String {
        self.spec.secret_name.clone().unwrap_or_else(|| self.name_any())
    }
}

fn default_overlap_seconds() -> u32 {
    3600
}
