//! Reports on a cluster after each reconcile: in its status, in events and in metrics.
//!
//! This is also where the work runs that only the status depends on, and no plan: the buckets, the restore, the
//! replicator, and the acceptance of a loss. A condition that needs more than the observed state is added in
//! `reconciled`. The header of [`crate::status`] lists the others.

use std::collections::BTreeMap;

use dynamo_crd::{DynamoCluster, DynamoClusterStatus, status::DiskState};
use dynamo_operator_planner::{Action, Archiver, ClaimView, PodId, disruption_slot::Work};
use dynamo_wire::v1::{ViewChange, ViewNode};
use futures_util::FutureExt;
use k8s_openapi::api::core::v1::Pod;

use crate::{
    act::ActError,
    backups::restore::{self, Record, State},
    buckets::{self, BucketsOutcome},
    context::Context,
    controller::Reconciled,
    events::{self, Notice},
    health, identity, losses, metrics,
    observe::Observation,
    render::CONTAINER,
    replicated, replicator,
    status::{self, ChangeFacts, NodeFacts, ReportedError, StatusInputs},
    undecided,
};

const ANOTHER_OPERATOR: &str = "AnotherOperator";

/// Reports on a cluster that was observed, and on what was done.
///
/// # Errors
/// The status could not be written.
pub(crate) async fn reconciled(
    context: &Context,
    cluster: &DynamoCluster,
    reconciled: &Reconciled,
) -> Result<(), kube::Error> {
    let Reconciled { observation, plan, execution, errors } = reconciled;
    context.gauges.show(cluster, metrics::cluster_gauges(cluster, &observation.observed, plan));
    let mut notices = action_notices(&execution.actions, observation);

    // The order matters: the first error becomes the reason of `Degraded`.
    let mut errors = errors.clone();
    errors.extend(identity::error(cluster, observation));
    errors.extend(execution.mounts_not_refreshed.iter().map(mounts_not_refreshed));
    errors.extend(losses::reconcile(context, cluster, observation).boxed().await.err());

    let restore = restore::reconcile(context, cluster, observation, plan).boxed().await;
    errors.extend(restore.as_ref().and_then(State::error));

    let regions = replicated::fetch_regions(context, cluster, observation).boxed().await;
    let replicator = replicator::reconcile(context, cluster, observation, regions.as_ref()).boxed().await;
    errors.extend(replicator.error);

    let buckets = ensure_buckets(context, cluster, observation).await;
    if let Some(buckets) = &buckets {
        notices.extend(buckets.created.iter().map(|name| events::of_bucket(name)));
        errors.extend_from_slice(&buckets.errors);
    }

    let wall_s = context.clock.now_s();
    let pod_problems = pod_problems(context, cluster, observation, wall_s).await;
    let change = observation.ring.as_ref().and_then(|response| response.view.change.as_ref()).map(change_facts);
    let mut status = status::status(&StatusInputs {
        cluster,
        operator: &context.settings.installation(),
        cluster_name: Some(&observation.cluster_name),
        wanted: &observation.wanted,
        observed: &observation.observed,
        plan,
        zones: &observation.zones,
        nodes: &node_facts(observation),
        change: change.as_ref(),
        errors: &errors,
        pod_problems: &pod_problems,
        buckets: buckets.as_ref().map(|buckets| &buckets.existing),
        volume_bytes: volume_bytes(observation),
        wall_s,
    });
    status.region = replicator.region;

    // The conditions that only some clusters have, each with its event.
    let optional = [replicated::of_cluster(context, cluster, regions.as_ref()), undecided::condition(cluster, wall_s)];
    for (condition, notice) in optional.into_iter().flatten() {
        status.conditions.push(condition);
        notices.extend(notice);
    }
    let problems = observation.ring.as_ref().map(|response| response.view.health_problems.as_slice());
    notices.extend(health::report(cluster, problems, &observation.observed, &mut status, wall_s));
    if let Some(restore) = restore {
        notices.extend(restore.report(cluster, &mut status, wall_s));
    }
    status::sum_up(cluster, &mut status, Some(plan), wall_s);

    let work = observation.observed.slot.current.as_ref().map(|slot| &slot.work);
    finish(context, cluster, &status, work, notices).await
}

/// The events for the actions that were carried out.
fn action_notices(actions: &[Action], observation: &Observation) -> Vec<Notice> {
    let mut notices: Vec<Notice> = actions.iter().filter_map(events::of_action).collect();
    let has_stopped_pods = actions.iter().any(|action| matches!(action, Action::StopSet { .. }));
    if has_stopped_pods && observation.observed.archiver == Archiver::Runs {
        notices.push(events::of_undrained_archive());
    }
    notices
}

/// Creates the buckets of the spec. `None`: it is not known which of them exist.
async fn ensure_buckets(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
) -> Option<BucketsOutcome> {
    if cluster.spec.buckets.is_empty() {
        return Some(BucketsOutcome::default());
    }
    // The backup's buckets come first. A bucket of the spec with another mode would make the restore fail.
    if observation.observed.ring.is_none() || observation.restore == Record::Pending {
        return None;
    }
    buckets::ensure(cluster, &observation.nodes(context, cluster).connections()).await
}

/// Why pods do not exist, or do not start.
async fn pod_problems(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
    wall_s: u64,
) -> Vec<ReportedError> {
    let classes = context.caches.classes.all();
    let objects = &observation.objects;
    // The pod of a demoted node is not ready, although it runs. Its earlier crashes may be long ago.
    let mut pods = objects.pods.clone();
    pods.retain(|pod, _| !observation.observed.node(pod).is_some_and(|node| node.sick && node.up));
    let mut problems = status::refused_pods::refused_pods(context, cluster, &observation.observed).await;
    problems.extend(status::pod_problems::pod_problems(cluster, &pods, &objects.claims, classes.as_ref(), wall_s));
    problems
}

/// The problem if pods could not be written to. It only delays new certificates, by a minute or two.
fn mounts_not_refreshed(error: &ActError) -> ReportedError {
    let message = format!("{error}; nodes load new certificates when their kubelets next look");
    ReportedError { reason: error.reason().to_owned(), message }
}

/// Replaces another operator's signature in the status by this operator's own, and changes nothing else.
///
/// # Errors
/// The status could not be written.
pub async fn sign(context: &Context, cluster: &DynamoCluster) -> Result<(), kube::Error> {
    let operator = Some(context.settings.installation());
    let status = DynamoClusterStatus { operator, ..cluster.status.clone().unwrap_or_default() };
    status::patch(&context.client, cluster, &status).await?;
    Ok(())
}

/// Reports that this operator leaves a cluster to another one. The status belongs to the other one by then, so this
/// is an event.
pub async fn steps_back(context: &Context, cluster: &DynamoCluster, other: &str) {
    metrics::failed(ANOTHER_OPERATOR);
    let me = context.settings.installation();
    let note = format!(
        "{other} tends this cluster, and {me} steps back from it: let one of the two watch other namespaces, or \
         uninstall it"
    );
    context.recorder.send(cluster, [Notice::warning(ANOTHER_OPERATOR, note)]).await;
}

/// The problem if another operator also wants to reconcile this cluster.
pub fn another_operator(other: &str) -> ReportedError {
    let message = format!(
        "operator {other} watches this namespace as well and has stepped back: let one of the two watch other \
         namespaces, or uninstall it"
    );
    ReportedError { reason: ANOTHER_OPERATOR.to_owned(), message }
}

/// Reports on a cluster that could not be observed.
///
/// # Errors
/// The status could not be written.
pub async fn failed(context: &Context, cluster: &DynamoCluster, error: &ReportedError) -> Result<(), kube::Error> {
    let status = status::failed(cluster, &context.settings.installation(), error, context.clock.now_s());
    finish(context, cluster, &status, None, vec![]).await
}

/// Writes the status, then sends the events. Changes of the status become events only if it was written. Otherwise
/// each attempt would repeat them.
async fn finish(
    context: &Context,
    cluster: &DynamoCluster,
    status: &DynamoClusterStatus,
    work: Option<&Work>,
    mut notices: Vec<Notice>,
) -> Result<(), kube::Error> {
    let written = status::patch(&context.client, cluster, status).await;
    if written.is_ok()
        && let Some(before) = &cluster.status
        && before.is_written()
    {
        notices.extend(events::of_status(before, status, work));
    }
    context.recorder.send(cluster, notices).await;
    written?;
    Ok(())
}

/// The smallest size among the volumes in use. A volume may not have grown to what its claim asks for yet.
fn volume_bytes(observation: &Observation) -> Option<u64> {
    let in_use = observation.observed.claims.values().filter(|claim| claim.is_in_use());
    let size_bytes = |claim: &ClaimView| match claim.capacity_bytes {
        0 => claim.size_bytes,
        capacity_bytes => capacity_bytes.min(claim.size_bytes),
    };
    in_use.map(size_bytes).min()
}

fn node_facts(observation: &Observation) -> BTreeMap<PodId, NodeFacts> {
    let mut facts: BTreeMap<PodId, NodeFacts> = BTreeMap::new();
    for node in observation.ring.iter().flat_map(|response| &response.view.nodes) {
        if let Ok(pod) = node.name.parse() {
            facts.insert(pod, of_node(node));
        }
    }
    for (pod, object) in &observation.objects.pods {
        facts.entry(pod.clone()).or_default().image = image_of(object);
    }
    facts
}

fn image_of(pod: &Pod) -> Option<String> {
    pod.spec.as_ref()?.containers.iter().find(|container| container.name == CONTAINER)?.image.clone()
}

fn of_node(node: &ViewNode) -> NodeFacts {
    let size = node.disk_bytes + node.disk_free_bytes;
    let used = (size > 0).then(|| u32::try_from(node.disk_bytes * 100 / size).unwrap_or(100));
    NodeFacts {
        id: Some(node.id.clone()),
        tokens: node.tokens,
        certificate_until_s: Some(node.certificate_until_s).filter(|end| *end > 0),
        suspect: node.state == "suspect",
        disk: match node.disk.as_str() {
            "full" => DiskState::Full,
            "failing" => DiskState::Failing,
            _ => DiskState::Ok,
        },
        disk_used_percent: used,
        ..NodeFacts::default()
    }
}

fn change_facts(change: &ViewChange) -> ChangeFacts {
    let progress = change.change.clone().unwrap_or_default();
    ChangeFacts { steps: progress.steps, steps_done: progress.steps_done }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sidecar_in_front_does_not_give_the_node_its_image() {
        let containers =
            serde_json::json!([{"name": "proxy", "image": "proxy:9"}, {"name": "node", "image": "node:1"}]);
        let pod = serde_json::from_value(serde_json::json!({"spec": {"containers": containers}})).unwrap();
        assert_eq!(image_of(&pod).as_deref(), Some("node:1"));
    }

    #[test]
    fn a_node_that_some_do_not_reach_is_a_suspect() {
        let of = |state: &str| of_node(&ViewNode { state: state.to_owned(), ..ViewNode::default() }).suspect;
        assert_eq!(["up", "suspect", "down"].map(of), [false, true, false]);
    }
}
