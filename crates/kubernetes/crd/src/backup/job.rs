//! The settings and the result of a Job that writes or restores a backup.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{EnvFromSource, EnvVar, ResourceRequirements},
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::rules;

/// The settings of a Job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::LABELS_OF_OTHERS)]
pub struct JobSettings {
    /// After how many seconds without progress the Job fails. The default is a day.
    #[serde(default = "default_timeout_seconds")]
    #[schemars(range(min = 10, max = 2_592_000))]
    pub timeout_seconds: u32,
    /// The CPU and memory of its container. Default: no requests and no limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// Labels of the Job and its pod, beside the operator's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "additionalProperties" = {
        "type": "string", "maxLength": 63, "pattern": "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$",
    }))]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the Job and its pod, for example for a service mesh.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
    /// Environment variables of its container, such as `HTTPS_PROXY`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub env: Vec<EnvVar>,
    /// ConfigMaps and Secrets whose keys become environment variables of its container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub env_from: Vec<EnvFromSource>,
    /// The ServiceAccount of its pod, for example for a workload identity. The pod gets no token for the API server.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub service_account_name: Option<String>,
    /// The priority class of its pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,
    /// Only for a cluster with tls.mode `Secret`: a Secret in this namespace with a `tls.crt` and `tls.key` of the role
    /// `backup`, or `restore` for a restore. Default: the token of that role in the cluster's tls.tokensSecretName.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub certificate_secret_name: Option<String>,
}

fn default_timeout_seconds() -> u32 {
    86_400
}

impl Default for JobSettings {
    fn default() -> Self {
        Self {
            timeout_seconds: default_timeout_seconds(),
            resources: None,
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            env: vec![],
            env_from: vec![],
            service_account_name: None,
            priority_class_name: None,
            certificate_secret_name: None,
        }
    }
}

/// What a successful Job reported. The figures are missing if its pod was deleted before the operator read them.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// The backup's id, as `dynamo backup list` shows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// True if an optional restore found no backup and no archive, and restored nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub empty: bool,
    /// The time to which the tables were restored, if they came from an archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// When the work began. A backup has the writes that were acknowledged before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When the work ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// The number of keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// The size of the keys and values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The size of all stored objects that the backup uses. Backups share objects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored_bytes: Option<u64>,
    /// How many bytes the Job added to the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_bytes: Option<u64>,
    /// How many older backups the retention rules removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pruned: Option<u64>,
    /// A problem that did not make the Job fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}
