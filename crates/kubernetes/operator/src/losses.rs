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
    api_errors::is_conflict,
    context::{Context, id_of},
    dependent::created_s,
    identity,
    observe::Observation,
    status::ReportedError,
};

/// The timeout of an acceptance. A node waits two seconds until the others have it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The key of the founding's time in its ConfigMap. It is made from the cluster name, so a later cluster whose resource
/// has the same name does not read it.
pub fn founded_key(cluster_name: &str) -> String {
    cluster_name.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-', ".")
}

/// Records the founding, and passes on `spec.maintenance.acceptLoss`.
///
/// # Errors
/// The record can't be written.
pub async fn reconcile(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
) -> Result<(), ReportedError> {
    let maintenance = &cluster.spec.maintenance;
    let Some(ring) = &observation.observed.ring else { return Ok(()) };
    if maintenance.plan_only {
        return Ok(());
    }

    if let Some(loss) = &ring.loss
        && maintenance.accept_loss.as_ref() == Some(&loss.id)
    {
        accept(context, cluster, observation, &loss.id).await;
    }

    match record_founding(context, cluster, observation, ring).await {
        // The cache is behind. The next reconcile tries again.
        Err(error) if is_conflict(&error) => Ok(()),
        written => written.map_err(|error| ReportedError {
            reason: "FoundingNotRecorded".to_owned(),
            message: format!(
                "ConfigMap {} can't be written ({error}): until it is, the loss of all disks would not be reported",
                names::founded(&cluster.name_any())
            ),
        }),
    }
}

/// Sends the acceptance to the node that has reported the loss. If that fails, the next reconcile sends it again.
async fn accept(context: &Context, cluster: &DynamoCluster, observation: &Observation, id: &str) {
    let nodes = observation.nodes(context, cluster);
    let Some(node) = observation.ring.as_ref().and_then(|response| nodes.connection_to(&response.responder)) else {
        return;
    };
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
    observation: &Observation,
) -> Result<(), kube::Error> {
    let is_declared = identity::declared_name(cluster).is_some_and(|declared| declared == observation.cluster_name);
    if !is_declared || !observation.objects.pods.is_empty() {
        return Ok(());
    }
    match record(context, cluster, observation, created_s(cluster) * 1000).await {
        // The cache is behind the last reconcile.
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
    let founders_created_ms = founders.map_or(0, |founders| created_s(&*founders) * 1000);
    founded_ms.is_some_and(|founded_ms| founded_ms > founders_created_ms)
}

/// Records the newest incarnation of the members as the time of the founding, once all of them are known. An
/// incarnation is the time at which its disk began.
async fn record_founding(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
    ring: &RingView,
) -> Result<(), kube::Error> {
    let incarnation = |pod| ring.nodes.get(pod).map(|node| node.incarnation).filter(|incarnation| *incarnation != 0);
    let incarnations: Option<Vec<u64>> = ring.members.keys().map(incarnation).collect();
    match incarnations.into_iter().flatten().max() {
        Some(founded_ms) => record(context, cluster, observation, founded_ms).await,
        None => Ok(()),
    }
}

/// Writes the time, unless the cluster has one.
async fn record(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
    founded_ms: u64,
) -> Result<(), kube::Error> {
    let (namespace, resource) = id_of(cluster);
    let key = founded_key(&observation.cluster_name);
    let before = context.caches.config_maps.get(&namespace, &names::founded(&resource));
    let is_recorded = before.as_ref().and_then(|map| map.data.as_ref()).is_some_and(|data| data.contains_key(&key));
    if is_recorded {
        return Ok(());
    }
    let Some(founders) = &observation.objects.founders else { return Ok(()) };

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
        Some(_) => maps.replace(&map.name_any(), &params, &map).await?,
        None => maps.create(&params, &map).await?,
    };
    Ok(())
}
