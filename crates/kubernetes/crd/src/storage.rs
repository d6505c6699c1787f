//! The nodes' volumes.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules;

/// The volume that each node keeps its data on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::LABELS_OF_OTHERS, validation = rules::ANNOTATIONS_OF_OTHERS)]
pub struct Storage {
    /// The size of each node's volume, such as 20Gi. At least 512Mi, default 10Gi. You can raise it if the storage
    /// class allows expansion. The volumes then grow while the nodes serve. To lower it, also set maxSize. A node with
    /// a full volume refuses writes until it has grown, and still serves reads.
    #[serde(default = "default_size")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = rules::SIZE_IS_A_SIZE)]
    pub size: String,
    /// The size up to which volumes grow by themselves, such as 500Gi. A zone's volumes grow by half when one of them
    /// has less than a quarter free, beside the space that its node keeps. A node whose volume is larger moves to a
    /// smaller one. Default: volumes do not grow by themselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = rules::SIZE_IS_A_SIZE)]
    pub max_size: Option<String>,
    /// The storage class of the volumes. A node whose volume has another class moves to a new volume. Default: new
    /// volumes get the default class of the Kubernetes cluster, and no node moves.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
    /// What happens to volumes that are no longer needed.
    #[serde(default)]
    pub reclaim: Reclaim,
    /// Labels of the volume claims, beside the operator's own. Existing claims follow a change, and no node restarts.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "additionalProperties" = {
        "type": "string", "maxLength": 63, "pattern": "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$",
    }))]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the volume claims. Existing claims follow a change. Set those that a provisioner needs when you
    /// create the cluster: an annotation that you add later reaches a new claim only a moment after its creation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
}

/// Volumes of one zone that differ from the cluster's.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneStorage {
    /// The size of the volumes in this zone; default: storage.size. To lower it, also set storage.maxSize.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = rules::SIZE_IS_A_SIZE)]
    pub size: Option<String>,
    /// The storage class of the volumes in this zone; default: storage.storageClassName. Changing it moves the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
}

/// What happens to volumes that are no longer needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reclaim {
    /// What happens to the volume of a node that has left the cluster: `Delete` (the default) or `Retain`. A node
    /// leaves only after it has confirmed that other nodes have all its data. The data on its volume is never used
    /// again.
    #[serde(default = "default_on_scale_down")]
    pub on_scale_down: ReclaimPolicy,
    /// What happens to the volumes when this resource is deleted: `Retain` (the default) or `Delete`. A new cluster of
    /// the same name reuses retained volumes.
    #[serde(default = "default_on_delete")]
    pub on_delete: ReclaimPolicy,
}

/// What becomes of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ReclaimPolicy {
    /// It stays.
    Retain,
    /// It is deleted.
    Delete,
}

fn default_size() -> String {
    "10Gi".into()
}

fn default_on_scale_down() -> ReclaimPolicy {
    ReclaimPolicy::Delete
}

fn default_on_delete() -> ReclaimPolicy {
    ReclaimPolicy::Retain
}

impl Default for Reclaim {
    fn default() -> Self {
        Self { on_scale_down: default_on_scale_down(), on_delete: default_on_delete() }
    }
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            size: default_size(),
            max_size: None,
            storage_class_name: None,
            reclaim: Reclaim::default(),
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
        }
    }
}
