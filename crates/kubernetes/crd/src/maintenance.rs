//! Maintenance requests to the operator: pause, hibernate, restart, rotate certificates, replace disks, move nodes, and
//! accept a loss.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maintenance requests to the operator. `kubectl dynamo` writes them.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Maintenance {
    /// If true, the operator only reports in status.plan what it would do. Default false. A ring change that has begun
    /// continues, and unsafe evictions are still held back.
    #[serde(default)]
    pub plan_only: bool,
    /// If true, the operator stops no pod, moves no data and deletes no disk, so that you can work by hand. Default
    /// false. The nodes keep serving, and certificates are still renewed.
    #[serde(default)]
    pub pause: bool,
    /// If true, the operator finishes the work under way and stops all pods. The volumes stay. Set it to false to wake
    /// the cluster. Other edits take effect after it has woken. Default false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hibernate: bool,
    /// The time of the last request to restart all nodes, such as 2026-01-31T12:00:00Z. Set a later time to start a
    /// rolling restart of the nodes that have not restarted since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_requested_at: Option<Time>,
    /// The time of the last request for new node certificates. Set a later time to issue them. No node restarts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates_requested_at: Option<Time>,
    /// The time of the last request for a new certificate authority. Set a later time to create one and move all nodes
    /// to it in steps. No node restarts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_requested_at: Option<Time>,
    /// The time of the last request for a new key that seals the sessions of roles. Set another time to rotate it. No
    /// session ends early, and no node restarts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sealing_key_requested_at: Option<Time>,
    /// Set this to the value of status.template to restart the nodes one at a time even if keys lose their quorum
    /// meanwhile. Use it for a cluster without replicas, or one that only a restart can repair. It applies to that
    /// template only.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub restart_anyway: Option<String>,
    /// Set this to the value of status.possibleLoss.id to accept that loss. That ends its report, lets backups go on,
    /// and recovers no data. It applies to that loss only.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub accept_loss: Option<String>,
    /// Disks to replace, up to 16. Each node keeps its name, gets an empty disk, and is filled from the other replicas.
    /// The operator waits as long as that would lose keys. An entry acts once, and you may remove it afterwards.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["node".into()]))]
    pub replace: Vec<Replacement>,
    /// Nodes to move, up to 16. A new node of the same zone joins with a new volume, and then the old one leaves. The
    /// zone's nodes with lower numbers move first. An entry acts once, and you may remove it afterwards.
    #[serde(rename = "move", default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["node".into()]))]
    pub moves: Vec<Replacement>,
}

/// A node, and the disk that it has now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// The name of the node and of its pod.
    #[schemars(length(min = 1, max = 63))]
    pub node: String,
    /// The uid of the node's current volume claim (kubectl get pvc data-NODE -o jsonpath={.metadata.uid}). The new
    /// claim has another uid, so the request acts only once.
    #[schemars(length(min = 36, max = 36), regex(pattern = "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"))]
    pub claim_uid: String,
}
