//! The part of an observation that comes from the nodes: the ring, proofs of decommission, and loaded certificates.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dynamo_crd::names;
use dynamo_operator_planner::{Observed, PodId, certificates};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::{ObserveError, is_ready};
use crate::{
    context::ClusterId,
    ring::{Nodes, RingResponse, Target, replace_certificates, ring_view},
};

/// The pods that have an address, so that their nodes can be asked.
pub(super) fn targets((namespace, cluster): &ClusterId, pods: &BTreeMap<PodId, Arc<Pod>>) -> Vec<Target> {
    let target = |(pod, object): (&PodId, &Arc<Pod>)| {
        let address = object.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?;
        let host = names::host(cluster, namespace, &pod.to_string());
        Some(Target { pod: pod.clone(), uid: object.uid()?, address, host, ready: is_ready(object) })
    };
    pods.iter().filter_map(target).collect()
}

/// Adds what the nodes say to `observed`, and returns their response about the ring. `None`: no node answers.
pub(super) async fn observe_ring(
    nodes: &Nodes<'_>,
    observed: &mut Observed,
) -> Result<Option<RingResponse>, ObserveError> {
    let Some(response) = nodes.view().await else { return Ok(None) };
    let ring = ring_view(&response.view, &known_pods(observed))?;

    // The nodes that the ring does not involve are asked what data they still have. The order matters: a proof of
    // decommission must not be older than the ring by which it is judged.
    let outside: Vec<PodId> = observed.pods.keys().filter(|pod| !ring.concerns(pod)).cloned().collect();
    if ring.confirmed && !outside.is_empty() {
        observed.proofs = nodes.proofs(&outside).await;
    }
    observed.ring = Some(ring);

    // A step of a rotation must not rely on what one node says about the others.
    if certificates::depends_on_nodes(observed)
        && let Some(ring) = &mut observed.ring
    {
        replace_certificates(ring, nodes.loaded().await);
    }
    Ok(Some(response))
}

/// All pods of which Kubernetes has any trace, or that a StatefulSet is about to create.
fn known_pods(observed: &Observed) -> BTreeSet<PodId> {
    let mut pods = BTreeSet::new();
    pods.extend(observed.pods.keys().cloned());
    pods.extend(observed.claims.keys().cloned());
    pods.extend(observed.retired.keys().cloned());
    for (set, view) in &observed.sets {
        pods.extend(PodId::each(set, view.ordinals()));
    }
    pods
}
