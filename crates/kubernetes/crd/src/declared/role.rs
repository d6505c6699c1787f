//! The resource `DynamoRole`: rights that pods get by their ServiceAccount, without a Secret.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema, ResourceExt};
use serde::{Deserialize, Serialize};

use super::{MOUNT_PATH, NAMESPACE, OBJECT_NAME, Rights, default_mount_path, rules};

/// The role's rights, and who may take them on.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "dynamo-k8s.io",
    version = "v1alpha1",
    kind = "DynamoRole",
    shortname = "dr",
    category = "dynamo",
    namespaced,
    doc = "Rights that pods get by their ServiceAccount, without a Secret. Deleting this resource ends its sessions.",
    derive = "PartialEq",
    status = "DynamoRoleStatus",
    validation = rules::ROLE_NAME,
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "ConfigMap", type_ = "string", json_path = ".status.configMapName"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Status", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "ARN", type_ = "string", json_path = ".status.arn", priority = 1),
    printcolumn(name = "Audience", type_ = "string", json_path = ".status.audience", priority = 1)
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::CLUSTER_IS_FIXED)]
pub struct DynamoRoleSpec {
    /// The name of a DynamoCluster. It cannot change.
    #[schemars(length(max = 28), regex(pattern = "^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub cluster: String,
    /// The cluster's namespace. Default: this one. A cluster elsewhere needs a grant for this namespace. It cannot
    /// change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = NAMESPACE))]
    pub cluster_namespace: Option<String>,
    /// The ServiceAccounts of this namespace whose pods may assume the role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253), regex(pattern = OBJECT_NAME)))]
    pub service_accounts: Vec<String>,
    /// The DynamoRoles of this namespace whose sessions may call `AssumeRole` for this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253), regex(pattern = OBJECT_NAME)))]
    pub trusted_roles: Vec<String>,
    /// The same for DynamoAccessKeys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253), regex(pattern = OBJECT_NAME)))]
    pub trusted_keys: Vec<String>,
    /// The keys of the tags that a session may get. A policy reads them as `${aws:PrincipalTag/KEY}`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50), inner(length(max = 128), regex(pattern = "^[A-Za-z0-9_.:/=+@-]+$")))]
    pub session_tags: Vec<String>,
    /// How long a session may last. Default: an hour. Under 20 minutes, some SDKs renew it before each call.
    #[serde(default = "default_session_seconds")]
    #[schemars(range(min = 60, max = 43_200))]
    pub max_session_seconds: u32,
    /// What the role may do.
    #[serde(flatten)]
    pub rights: Rights,
    /// The folder at which pods mount the role's ConfigMap, and their token under the name `token`.
    #[serde(default = "default_mount_path")]
    #[schemars(length(max = 255), regex(pattern = MOUNT_PATH))]
    pub mount_path: String,
}

/// The state of the role.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DynamoRoleStatus {
    /// The generation of the spec that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`: all ready nodes give the role's sessions the rights and limits of the spec. `Rotated`: only the newest
    /// sealing key of the cluster is valid. Until it is ready, the resource is `Reconciling`, or `Stalled` if it has
    /// needed a person for some minutes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The role's ARN, for `AssumeRole` and for the policies of tables.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arn: Option<String>,
    /// The audience that a pod's token needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub audience: Option<String>,
    /// The ConfigMap for `envFrom`. It also has the cluster's authority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_map_name: Option<String>,
}

impl DynamoRole {
    /// The name of its ConfigMap.
    pub fn config_map_name(&self) -> String {
        format!("{}-role", self.name_any())
    }
}

fn default_session_seconds() -> u32 {
    3600
}
