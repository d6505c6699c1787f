//! The settings that users can add to the nodes' pods.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, Container, EnvVar, LocalObjectReference, PodSecurityContext, SecurityContext, Toleration,
    TopologySpreadConstraint, Volume, VolumeMount,
};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::rules;

/// Additions to the nodes' pods. Changing any of them starts a rolling restart. A node moves instead if they exclude
/// the machine of its volume.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = rules::LABELS_OF_OTHERS,
    validation = rules::ANNOTATIONS_OF_OTHERS,
    validation = rules::VARIABLES_OF_OTHERS,
    validation = rules::CONTAINER_OF_OTHERS,
    validation = rules::VOLUMES_OF_OTHERS
)]
pub struct PodOverrides {
    /// Labels beside the operator's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "additionalProperties" = {
        "type": "string", "maxLength": 63, "pattern": "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$",
    }))]
    pub labels: BTreeMap<String, String>,
    /// Annotations beside the operator's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
    /// Labels that a Kubernetes node needs, beside that of the zone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64, "additionalProperties" = {
        "type": "string", "maxLength": 63, "pattern": "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$",
    }))]
    pub node_selector: BTreeMap<String, String>,
    /// The taints that the pods tolerate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub tolerations: Vec<Toleration>,
    /// Additional affinities. The operator's own keep the nodes of a zone on different machines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// How the pods spread over the Kubernetes nodes, beside the operator's own affinities. A constraint without a
    /// labelSelector counts the pods of this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
    /// The priority class.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,
    /// Secrets with which the image is pulled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub image_pull_secrets: Vec<LocalObjectReference>,
    /// The security context of the pods. Default: user, group and fsGroup 65532. When this is given, even as `{}`, the
    /// pods have only the users and groups that it names: OpenShift chooses them itself and refuses fixed ones.
    /// runAsNonRoot, seccompProfile and fsGroupChangePolicy keep the operator's values unless it names others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_context: Option<PodSecurityContext>,
    /// The security context of the node's container. Fields that you leave out keep their defaults: no privilege
    /// escalation, no capabilities, a read-only root file system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container_security_context: Option<SecurityContext>,
    /// More environment variables of the node's container. The node's own settings belong in `config`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub env: Vec<EnvVar>,
    /// Sidecars: containers that run beside the node's in each pod. A pod is ready only while they are, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub containers: Vec<Container>,
    /// More volumes of the pods, for `containers` and `volumeMounts`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub volumes: Vec<Volume>,
    /// Where the node's container mounts volumes of `volumes`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub volume_mounts: Vec<VolumeMount>,
    /// How many seconds a node has to finish its requests and hand over its hints before it is killed. 10 to 3600,
    /// default 60.
    #[serde(default = "default_termination_grace_period_seconds")]
    #[schemars(range(min = 10, max = 3600))]
    pub termination_grace_period_seconds: u32,
}

fn default_termination_grace_period_seconds() -> u32 {
    60
}

impl Default for PodOverrides {
    fn default() -> Self {
        Self {
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            node_selector: BTreeMap::new(),
            tolerations: vec![],
            affinity: None,
            priority_class_name: None,
            image_pull_secrets: vec![],
            topology_spread_constraints: vec![],
            security_context: None,
            container_security_context: None,
            env: vec![],
            containers: vec![],
            volumes: vec![],
            volume_mounts: vec![],
            termination_grace_period_seconds: default_termination_grace_period_seconds(),
        }
    }
}
