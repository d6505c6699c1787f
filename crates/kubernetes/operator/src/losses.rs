//! The operator's part in possible losses. The nodes find, store and report them (docs/internals/RING.md).
//!
//! Nodes that have lost all their disks would take themselves for a new cluster. So the operator records when the
//! cluster was founded, and each node gets that time when it starts.

use std::time::Duration;

use dynamo_crd::{DynamoCluster, names};
use dynamo_operator_planner::RingView;
use dynamo_wire::v1::{AcceptLossRequest, losses_client::LossesClient};
use k8s_openapi::{api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{Api, Resource, ResourceExt, api::PostParams};
use tokio::time::timeout;

use crate::{
    context::{Context, id_of},
    dependent::created_s,
    identity,
    observe::Seen,
    status::ReportedError,
};

/// The timeout of an acceptance. A node waits two seconds until the others have it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The key of the founding's time. It has the nodes' name for their cluster, so a later cluster of the same resource
/// name does not read it.
pub fn founded_key(cluster_name: &str) -> String {
    cluster_name.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-', ".")
}

/// Records the founding, and passes on `spec.maintenance.acceptLoss`.
///
/// # Errors
/// The record can't be written.
pub async fn reconcile(context: &Context, cluster: &DynamoCluster, seen: &Seen) -> Result<(), ReportedError> {
    let Some(ring) = seen.observed.ring.as_ref().filter(|_| !cluster.spec.maintenance.plan_only) else { return Ok(()) };
    if let Some(loss) =
        ring.loss.as_ref().filter(|loss| cluster.spec.maintenance.accept_loss.as_ref() == Some(&loss.id))
    {
        accept(context, cluster, seen, &loss.id).await;
    }
    match record_founding(context, cluster, seen, ring).await {
        // The cache is behind. The next pass looks again.
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
        written => written.map_err(|error| ReportedError {
            reason: "FoundingNotRecorded".to_owned(),
            message: format!(
                "ConfigMap {} can't be written ({error}): until it is, the loss of all disks would not be reported",
                names::founded(&cluster.name_any())
            ),
        }),
    }
}

/// Asks the node that has reported the loss. If that fails, the next pass asks again.
async fn accept(context: &Context, cluster: &DynamoCluster, seen: &Seen, id: &str) {
    let nodes = context.rings.nodes(id_of(cluster), seen.targets.clone(), seen.security.clone());
    let Some(node) = seen.ring.as_ref().and_then(|heard| nodes.line_to(&heard.asked)) else { return };
    match timeout(TIMEOUT, LossesClient::new(node).accept(AcceptLossRequest { id: id.to_owned() })).await {
        Ok(Ok(_)) => {}
        Ok(Err(status)) => tracing::warn!(id, "the loss was not accepted: {}", status.message()),
        Err(_) => tracing::warn!(id, "the loss was not accepted in time"),
    }
}

/// Records that a cluster with a declared identity is older than its resource. Call it before any pod is created.
///
/// # Errors
/// The record can't be written.
pub async fn record_earlier_founding(
    context: &Context,
    cluster: &DynamoCluster,
    seen: &Seen,
) -> Result<(), kube::Error> {
    let is_declared = identity::declared_name(cluster).is_some_and(|declared| declared == seen.name);
    if !is_declared || !seen.objects.pods.is_empty() {
        return Ok(());
    }
    match record(context, cluster, seen, created_s(cluster) * 1000).await {
        // The cache is behind the last pass.
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        written => written,
    }
}

/// Whether the nodes of this name have ever formed a ring. A declared identity is recorded before that, so the time of
/// its founding is older than the founders' record.
pub fn has_had_a_ring(context: &Context, cluster: &DynamoCluster, name: &str) -> bool {
    let (namespace, resource) = id_of(cluster);
    let founders = context.caches.config_maps.get(&namespace, &names::founders(&resource));
    let map = context.caches.config_maps.get(&namespace, &names::founded(&resource));
    let founded_ms = map.and_then(|map| map.data.as_ref()?.get(&founded_key(name))?.parse::<u64>().ok());
    founded_ms > Some(founders.map_or(0, |founders| created_s(&*founders) * 1000))
}

/// An incarnation is the time at which its disk began. So the founding is over by the newest one of the members.
async fn record_founding(
    context: &Context,
    cluster: &DynamoCluster,
    seen: &Seen,
    ring: &RingView,
) -> Result<(), kube::Error> {
    let incarnation = |pod| ring.nodes.get(pod).map(|node| node.incarnation).filter(|incarnation| *incarnation != 0);
    let incarnations: Option<Vec<u64>> = ring.members.keys().map(incarnation).collect();
    match incarnations.into_iter().flatten().max() {
        Some(founded_ms) => record(context, cluster, seen, founded_ms).await,
        None => Ok(()),
    }
}

/// Writes the time, unless the cluster has one.
async fn record(context: &Context, cluster: &DynamoCluster, seen: &Seen, founded_ms: u64) -> Result<(), kube::Error> {
    let (namespace, resource) = id_of(cluster);
    let key = founded_key(&seen.name);
    let before = context.caches.config_maps.get(&namespace, &names::founded(&resource));
    let is_recorded = before.as_ref().and_then(|map| map.data.as_ref()).is_some_and(|data| data.contains_key(&key));
    let Some(founders) = seen.objects.founders.as_ref().filter(|_| !is_recorded) else { return Ok(()) };
    let metadata = ObjectMeta {
        name: Some(names::founded(&resource)),
        labels: Some(names::labels(&resource)),
        // It stays as long as the founders' record does.
        owner_references: Some(founders.owner_ref(&()).into_iter().collect()),
        resource_version: before.as_ref().and_then(|map| map.resource_version()),
        ..ObjectMeta::default()
    };
    let map = ConfigMap { metadata, data: Some([(key, founded_ms.to_string())].into()), ..ConfigMap::default() };
    let maps = Api::<ConfigMap>::namespaced(context.client.clone(), &namespace);
    let params = PostParams { field_manager: Some(names::FIELD_MANAGER.to_owned()), ..PostParams::default() };
    match before {
        Some(_) => maps.replace(&map.name_any(), &params, &map).await.map(drop),
        None => maps.create(&params, &map).await.map(drop),
    }
}
