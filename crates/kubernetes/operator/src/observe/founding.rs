//! What was decided when a cluster was founded: its cluster name, and the release of its nodes.
//!
//! Both are annotations of the founders' ConfigMap, which stays as long as the volumes do. So that record may be older
//! than the resource, and this module also decides whether it still counts.

use dynamo_crd::{DynamoCluster, names};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;

use super::{ANNOTATION_NAME, ANNOTATION_UID, ANNOTATION_VERSION, Objects};
use crate::{
    context::{Context, id_of},
    identity, losses,
    render::Release,
};

/// The nodes' name for their cluster.
pub(super) fn cluster_name(cluster: &DynamoCluster, founders: Option<&ConfigMap>) -> String {
    annotation(founders, ANNOTATION_NAME)
        .or_else(|| identity::declared_name(cluster))
        .or_else(|| cluster.status.as_ref()?.cluster_name.clone())
        .unwrap_or_else(|| new_name(cluster))
}

/// The name for a new cluster. It contains the resource's uid, so two clusters that have the same name one after the
/// other stay apart.
fn new_name(cluster: &DynamoCluster) -> String {
    let (namespace, name) = id_of(cluster);
    names::cluster_name(&namespace, &name, &cluster.uid().unwrap_or_default())
}

/// This operator's release, with the version that the nodes run if the spec names none.
pub(super) fn release(context: &Context, cluster: &DynamoCluster, founders: Option<&ConfigMap>) -> Release {
    let mut release = context.release.clone();
    let recorded = annotation(founders, ANNOTATION_VERSION).or_else(|| cluster.status.as_ref()?.version.clone());
    if let Some(version) = recorded {
        release.version = version;
    }
    release
}

/// Whether the founders were recorded for an earlier resource, of whose nodes nothing is left. The next cluster of
/// this name then gets founders of its own.
pub(super) fn is_left_over(founders: &ConfigMap, cluster: &DynamoCluster, objects: &Objects) -> bool {
    is_of_earlier_resource(founders, cluster) && objects.pods.is_empty() && objects.claims.is_empty()
}

/// Whether an earlier resource has recorded the founders under another name than the declared one, and its nodes have
/// never formed a ring. They could not start on the volumes.
///
/// This must not turn true once the resource has used the recorded name, because the nodes' configuration is immutable.
/// So it does not wait for the earlier pods to go. The planner does.
pub(super) fn is_mistaken(context: &Context, founders: &ConfigMap, cluster: &DynamoCluster) -> bool {
    let Some(declared) = identity::declared_name(cluster) else { return false };
    let Some(recorded) = founders.annotations().get(ANNOTATION_NAME) else { return false };
    let is_used = cluster.status.as_ref().is_some_and(|status| status.cluster_name.as_ref() == Some(recorded));
    is_of_earlier_resource(founders, cluster)
        && declared != *recorded
        && !is_used
        && !losses::has_had_a_ring(context, cluster, recorded)
}

fn is_of_earlier_resource(founders: &ConfigMap, cluster: &DynamoCluster) -> bool {
    founders.annotations().get(ANNOTATION_UID).is_some_and(|uid| Some(uid) != cluster.metadata.uid.as_ref())
}

fn annotation(founders: Option<&ConfigMap>, key: &str) -> Option<String> {
    founders?.annotations().get(key).cloned()
}
