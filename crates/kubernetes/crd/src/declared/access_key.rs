//! The resource `DynamoAccessKey`: an application's credentials for the DynamoDB API.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema, ResourceExt};
use serde::{Deserialize, Serialize};

use super::rules;

const TABLES: &str = r"^([A-Za-z0-9_.-]+\*?|\*)$";
const FOLDER: &str = r"^s3://([A-Za-z0-9_.-]+\*?|\*)(/[A-Za-z0-9_.=/-]*)?$";
const SECRET: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";

/// The key's rights, and its Secret. No right includes another, and each lets the key describe the table.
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
    /// The name of a DynamoCluster in this namespace. It cannot change.
    #[schemars(length(max = 28), regex(pattern = "^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub cluster: String,
    /// The tables whose items and streams the key may read. A trailing `*` matches any rest of a name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 256), regex(pattern = TABLES)))]
    pub read: Vec<String>,
    /// The tables whose items it may write and delete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 256), regex(pattern = TABLES)))]
    pub write: Vec<String>,
    /// The tables that it may create, change and delete. An application needs no such right for a DynamoTable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 256), regex(pattern = TABLES)))]
    pub manage: Vec<String>,
    /// The folders to which it may export the tables that it reads, each as `s3://BUCKET/FOLDER`. The archiver writes
    /// there with its own S3 keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 512), regex(pattern = FOLDER)))]
    pub export_to: Vec<String>,
    /// The folders from which it may import the tables that it manages and writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 512), regex(pattern = FOLDER)))]
    pub import_from: Vec<String>,
    /// The most read units that the key may use in a second, in the whole cluster. A unit is a consistent read of
    /// 4 KiB. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub read_units: Option<u32>,
    /// The same for write units. A unit is a write of 1 KiB, to a table or to an index.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub write_units: Option<u32>,
    /// The Secret that the operator writes. Default: the name of this resource. It cannot change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = SECRET))]
    pub secret_name: Option<String>,
    /// The folder at which pods mount the Secret. SDKs read its ca.crt there, if the port has the nodes' certificate.
    #[serde(default = "default_mount_path")]
    #[schemars(length(max = 255), regex(pattern = "^(/[A-Za-z0-9_.-]+)+$"))]
    pub mount_path: String,
    /// The time of the last request for a new key, such as 2026-01-31T12:00:00Z. Set another time to rotate the key.
    #[serde(skip_serializing_if = "Option::is_none")]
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

    /// The conditions in its status. There are none before the operator has written one.
    pub fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }
}

fn default_mount_path() -> String {
    "/etc/dynamo".to_owned()
}

fn default_overlap_seconds() -> u32 {
    3600
}
