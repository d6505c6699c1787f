//! The status of a cluster. Its figures are coarse, so that the operator never has to write the status of a settled
//! cluster. Figures that change all the time are metrics.

mod condition;
mod node;
mod plan;
pub mod readiness;
mod ring;
mod tls;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use condition::{ConditionExt, ConditionKind};
pub use node::{DiskState, NodeState, NodeStatus};
pub use plan::{PlanStatus, PlannedStep, StepState};
pub use ring::{PossibleLoss, RingChange, RingStatus};
pub use tls::{CertificateAuthorityStatus, RotationPhase, TlsStatus};

/// The observed state of the cluster. Only the operator writes it. The operator can rebuild all of it, except that a
/// cluster of release 0.5 was never closed.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DynamoClusterStatus {
    /// The generation of the spec that this status describes. If it is lower than metadata.generation, the operator has
    /// not seen the latest change yet. It is -1 until the operator has looked at the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The state in one word: "settled", or the reason of the condition or wait that summary describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub reason: Option<String>,
    /// What the operator does and waits for, in one line. It is "settled" when there is nothing to do.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 256))]
    pub summary: String,
    /// `Ready`: the cluster is as its spec says, and all its nodes serve unless it hibernates. Otherwise it is
    /// `Reconciling`, or `Stalled` if it has needed a person for some minutes.
    /// `Available`: every key can be read and written. `Progressing`: something is being changed. `Degraded`: something
    /// needs a person, and the message says what to do. `RingSettled`: no change of the ring is under way. `DataSafe`:
    /// every key is on all its replicas, no hints wait, no disk is being filled and no loss is reported.
    /// `Restored`, only with spec.bootstrap: the backup is restored, or an optional restore found none.
    /// `Healthy`, only while it is false: a node is sick or a link is bad, and the message has the evidence.
    /// `Closed`, only while it is false: the cluster has the open defaults of release 0.5.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The number of node pods.
    #[serde(default)]
    pub replicas: u32,
    /// How many of the nodes serve.
    #[serde(default)]
    pub ready_replicas: u32,
    /// The label selector of the node pods, for autoscalers.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 512))]
    pub selector: String,
    /// The release that all nodes run. During an upgrade, it is the previous release.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub version: Option<String>,
    /// The image that all nodes run. During an upgrade, it is the previous image.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub image: Option<String>,
    /// The name of the pod template. It changes with the image, the configuration, and anything else that restarts the
    /// nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub template: Option<String>,
    /// The cluster name that the nodes use. It keeps the nodes and disks of two clusters apart.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub cluster_name: Option<String>,
    /// The load of the most loaded node divided by the mean, such as 1.04. A perfect balance is 1.00.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub balance: Option<String>,
    /// The operator installation that manages this cluster: its namespace and the name of its Lease. Other
    /// installations leave the cluster alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub operator: Option<String>,
    /// The size that all volumes have reached. You may set storage.size back to it while volumes grow or fail to grow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub volume_size: Option<String>,
    /// The ring.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ring: Option<RingStatus>,
    /// Set while the nodes report that acknowledged writes may be lost. Accept it with spec.maintenance.acceptLoss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub possible_loss: Option<PossibleLoss>,
    /// The zones, as listed or as found when the cluster was created.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub zones: Vec<ZoneStatus>,
    /// The nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 2000))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub nodes: Vec<NodeStatus>,
    /// What the operator does next, and what it waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<PlanStatus>,
    /// Certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsStatus>,
    /// Who may use the cluster. `Closed`: only clients with credentials. `Anonymous`: also those without. A cluster of
    /// release 0.5 is `Undecided` until spec.clients.anonymous is set. If that is true, it is `Open`: anonymous, with a
    /// NetworkPolicy that admits all by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<crate::Access>,
    /// The region for which the operator runs a replicator. `kubectl dynamo region status` shows its links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The names of the spec's buckets that exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub buckets: Vec<String>,
    /// The backup that spec.bootstrap restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<crate::backup::Summary>,
}

/// A zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneStatus {
    /// Its name.
    #[schemars(length(max = 63))]
    pub name: String,
    /// The value of the label topology.kubernetes.io/zone on its Kubernetes nodes.
    #[schemars(length(max = 63))]
    pub node_label_value: String,
    /// How many nodes are wanted in it.
    pub replicas: u32,
    /// How many of them serve.
    pub ready_replicas: u32,
}

impl DynamoClusterStatus {
    /// Whether an operator has written it. Otherwise it is the default of a new resource.
    pub fn is_written(&self) -> bool {
        self.observed_generation != Some(readiness::UNOBSERVED) || self.operator.is_some()
    }

    /// The condition of this kind, if the status has one.
    pub fn condition(&self, kind: ConditionKind) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.type_ == kind.as_str())
    }
}
