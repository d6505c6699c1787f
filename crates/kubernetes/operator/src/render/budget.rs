//! The PodDisruptionBudget: how many pods have to stay ready when others evict some. The planner sets the number.
//!
//! It is a plain `minAvailable`. Kubernetes counts percentages and `maxUnavailable` by the StatefulSets, and one of
//! these may be missing for a moment.

use dynamo_crd::names;
use k8s_openapi::{
    api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    apimachinery::pkg::{apis::meta::v1::LabelSelector, util::intstr::IntOrString},
};

use super::RenderInputs;

/// One budget for all pods of the cluster. A pod that is not ready may always be evicted. It contributes nothing, and
/// may be what holds up the drain of a machine.
pub fn budget(inputs: &RenderInputs<'_>, min_available: u32) -> PodDisruptionBudget {
    let cluster = inputs.resource();
    PodDisruptionBudget {
        metadata: inputs.metadata(names::disruption_budget(&cluster)),
        spec: Some(PodDisruptionBudgetSpec {
            min_available: Some(IntOrString::Int(i32::try_from(min_available).unwrap_or(i32::MAX))),
            selector: Some(LabelSelector { match_labels: Some(names::selector(&cluster)), ..LabelSelector::default() }),
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            ..PodDisruptionBudgetSpec::default()
        }),
        ..PodDisruptionBudget::default()
    }
}
