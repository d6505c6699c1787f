//! Reports on a cluster after each reconciliation: in its status, in events and in metrics.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_crd::{DynamoCluster, DynamoClusterStatus, quantity, status::DiskState};
use dynamo_operator_planner::{Action, Archiver, Plan, PodId, disruption_slot::Work};
use dynamo_wire::v1::{ViewChange, ViewNode};
use futures_util::FutureExt;
use k8s_openapi::api::core::v1::Pod;

use crate::{
    act::{ActError, Done},
    backups::restore::{self, Record, State},
    buckets,
    context::Context,
    events, identity, losses, metrics,
    observe::Seen,
    render::CONTAINER,
    status::{self, ChangeFacts, NodeFacts, ReportedError, StatusInputs},
};

const ANOTHER_OPERATOR: &str = "AnotherOperator";

/// Reports on a cluster that was observed, and on what was done.
///
/// # Errors
/// The status could not be written.
pub async fn looked(
    context: &Context,
    cluster: &DynamoCluster,
    (seen, plan): (&Seen, &Plan),
    done: &Done,
    errors: &[ReportedError],
) -> Result<(), kube::Error> {
    context.gauges.show(cluster, metrics::seen(cluster, &seen.observed, plan));
    let mut problems = errors.to_vec();
    problems.extend(identity::error(cluster, seen));
    problems.extend(done.mounts_not_refreshed.iter().map(mounts_not_refreshed));
    let mut told: Vec<events::Notice> = done.actions.iter().filter_map(events::of_action).collect();
    let stops = done.actions.iter().any(|action| matches!(action, Action::StopSet { .. }));
    told.extend((stops && seen.observed.archiver == Archiver::Runs).then(events::of_undrained_archive));
    let mut there: Option<BTreeSet<String>> = None;
    problems.extend(losses::reconcile(context, cluster, seen).boxed().await.err());
    let restore = restore::reconcile(context, cluster, seen, plan).boxed().await;
    problems.extend(restore.as_ref().and_then(State::error));
    let regions = crate::replicated::ask(context, cluster, seen).boxed().await;
    let (region, hindrance) = crate::replicator::reconcile(context, cluster, seen, regions.as_ref()).boxed().await;
    problems.extend(hindrance);
    // The backup's buckets come first. A bucket of the spec with another mode would make the restore fail.
    if cluster.spec.buckets.is_empty() {
        there = Some(BTreeSet::new());
    } else if seen.observed.ring.is_some() && seen.restore != Record::Pending {
        let nodes = context.rings.nodes(crate::context::id_of(cluster), seen.targets.clone(), seen.security.clone());
        if let Some(kept) = buckets::keep(cluster, &nodes.lines()).await {
            told.extend(kept.created.iter().map(|name| events::of_bucket(name)));
            problems.extend(kept.errors);
            there = Some(kept.there);
        }
    }
    let nodes = nodes(seen);
    let change = seen.ring.as_ref().and_then(|heard| heard.view.change.as_ref()).map(change);
    let wall_s = context.clock.now_s();
    let classes = context.caches.classes.all();
    let mut pod_problems = status::refused_pods::refused_pods(context, cluster, &seen.observed).await;
    let pods = &seen.objects.pods;
    let claims = &seen.objects.claims;
    pod_problems.extend(status::pod_problems::pod_problems(cluster, pods, claims, classes.as_ref(), wall_s));
    let mut status = status::status(&StatusInputs {
        cluster,
        operator: &context.settings.installation(),
        cluster_name: Some(&seen.name),
        wanted: &seen.wanted,
        observed: &seen.observed,
        plan,
        zones: &seen.zones,
        nodes: &nodes,
        change: change.as_ref(),
        errors: &problems,
        pod_problems: &pod_problems,
        buckets: there.as_ref(),
        volume_bytes: volume_bytes(seen),
        wall_s,
    });
    status.region = region;
    if let Some((condition, event)) = crate::replicated::of_cluster(context, cluster, regions.as_ref()) {
        status.conditions.push(condition);
        told.extend(event);
    }
    if let Some((condition, event)) = crate::undecided::condition(cluster, wall_s) {
        status.conditions.push(condition);
        told.extend(event);
    }
    told.extend(restore.and_then(|restore| restore.report(cluster, &mut status, wall_s)));
    status::sum_up(cluster, &mut status, Some(plan), wall_s);
    finish(context, cluster, &status, seen.observed.slot.current.as_ref().map(|slot| &slot.work), told).await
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
pub async fn claims(context: &Context, cluster: &DynamoCluster) -> Result<(), kube::Error> {
    let operator = Some(context.settings.installation());
    let status = DynamoClusterStatus { operator, ..cluster.status.clone().unwrap_or_default() };
    status::patch(&context.client, cluster, &status).await.map(drop)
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
    context.recorder.send(cluster, [events::Notice { warning: true, reason: ANOTHER_OPERATOR.to_owned(), note }]).await;
}

/// The problem if another operator also wants to reconcile this cluster.
pub fn another_operator(other: &str) -> ReportedError {
    let message = format!(
        "operator {other} watches this namespace as well and has stepped back: let one of the two watch other \
         namespaces, or \
         uninstall it"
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
    status: &dynamo_crd::DynamoClusterStatus,
    work: Option<&Work>,
    mut told: Vec<events::Notice>,
) -> Result<(), kube::Error> {
    let written = status::patch(&context.client, cluster, status).await;
    if let Some(before) = cluster.status.as_ref().filter(|before| before.is_written() && written.is_ok()) {
        told.extend(events::of_status(before, status, work));
    }
    context.recorder.send(cluster, told).await;
    written.map(drop)
}

/// The smallest size among the volumes in use. A volume may not have grown to what its claim asks for yet.
fn volume_bytes(seen: &Seen) -> Option<u64> {
    let in_use = seen.observed.claims.iter().filter(|(_, claim)| claim.mark.is_none() && !claim.deleting);
    let has = |pod: &PodId| {
        let capacity = seen.objects.claims.get(pod)?.status.as_ref()?.capacity.as_ref()?.get("storage")?;
        quantity::bytes(&capacity.0).ok()
    };
    in_use.map(|(pod, claim)| has(pod).map_or(claim.size_bytes, |has| has.min(claim.size_bytes))).min()
}

fn nodes(seen: &Seen) -> BTreeMap<PodId, NodeFacts> {
    let mut facts: BTreeMap<PodId, NodeFacts> = BTreeMap::new();
    for node in seen.ring.iter().flat_map(|heard| &heard.view.nodes) {
        if let Ok(pod) = node.name.parse() {
            facts.insert(pod, of_node(node));
        }
    }
    for (pod, object) in &seen.objects.pods {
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

fn change(change: &ViewChange) -> ChangeFacts {
    let told = change.change.clone().unwrap_or_default();
    ChangeFacts { steps: told.steps, steps_done: told.steps_done }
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
