//! The Deployment of an archiver, a replicator or a trigger, and how it gets over a lost machine.
//!
//! Kubernetes takes 40 to 50 seconds to notice the loss. That is soon enough for an archiver. A replicator or a trigger
//! has a second pod, which takes over by itself when the first one stops reporting to the cluster.

use dynamo_crd::names;
use k8s_openapi::{
    api::{
        apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy},
        core::v1::{PodAffinityTerm, PodAntiAffinity, PodSpec, Toleration, WeightedPodAffinityTerm},
    },
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};

use super::job::Task;
use crate::apply::hash;

/// The annotation with a hash of a Deployment's pods.
pub const ANNOTATION_POD: &str = "dynamo-k8s.io/pod-hash";
/// How long a pod stays on a machine that Kubernetes has found to be lost. The default is five minutes.
const TOLERATED_S: i64 = 10;

impl Task<'_> {
    /// The Deployment.
    pub fn deployment(&self) -> Deployment {
        let mut template = self.template("Always");
        self.leave_lost_machines(template.spec.get_or_insert_default());
        let pod = hash(&serde_json::json!([&template, &self.cluster_name]));
        Deployment {
            metadata: self.metadata(Some((ANNOTATION_POD, pod))),
            spec: Some(DeploymentSpec {
                replicas: Some(if self.wants_standby { 2 } else { 1 }),
                selector: self.selector(),
                strategy: Some(DeploymentStrategy { type_: Some("Recreate".to_owned()), rolling_update: None }),
                template,
                ..DeploymentSpec::default()
            }),
            status: None,
        }
    }

    fn selector(&self) -> LabelSelector {
        LabelSelector { match_labels: Some(self.labels()), match_expressions: None }
    }

    /// Lets the pods leave a lost machine soon, and keeps a standby away from the other pod.
    fn leave_lost_machines(&self, pod: &mut PodSpec) {
        let tolerate_briefly = |taint: &str| Toleration {
            key: Some(format!("node.kubernetes.io/{taint}")),
            operator: Some("Exists".to_owned()),
            effect: Some("NoExecute".to_owned()),
            toleration_seconds: Some(TOLERATED_S),
            value: None,
        };
        // The first toleration that fits counts, and those of the nodes may keep a pod beside its volume for good.
        pod.tolerations.get_or_insert_default().splice(..0, ["unreachable", "not-ready"].map(tolerate_briefly));
        if !self.wants_standby {
            return;
        }
        // Only preferred, so that both pods run where there is one machine.
        let spread_over = |topology_key: &str| WeightedPodAffinityTerm {
            weight: 100,
            pod_affinity_term: PodAffinityTerm {
                topology_key: topology_key.to_owned(),
                label_selector: Some(self.selector()),
                ..PodAffinityTerm::default()
            },
        };
        pod.affinity.get_or_insert_default().pod_anti_affinity = Some(PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(vec![
                spread_over("kubernetes.io/hostname"),
                spread_over(names::LABEL_NODE_ZONE),
            ]),
            required_during_scheduling_ignored_during_execution: None,
        });
    }
}
