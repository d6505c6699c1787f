//! Follows the one pod of the archiver or the replicator.

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use kube::ResourceExt;

use super::{created_s, jobs, progress, seconds, trouble};
use crate::{context::Context, render::job::ANNOTATION_POD, status::Trouble};

/// A program that has failed counts as running again after this time.
const PROOF_S: u64 = 30;

/// What the pod of a Deployment does.
pub(super) enum Health {
    Starting,
    Running,
    /// With its last error. It is started again.
    Failed(String),
}

/// Differs between two Deployments whose pods differ.
pub(super) fn pod_hash(deployment: &Deployment) -> Option<&String> {
    deployment.annotations().get(ANNOTATION_POD)
}

/// Fails if something keeps the pod from starting.
pub(super) async fn health(context: &Context, deployment: &Deployment) -> Result<Health, Trouble> {
    let (name, now_s) = (deployment.name_any(), context.clock.now_s());
    let pods = jobs::pods(context, deployment, &name).await?.into_iter();
    let pod = pods.filter(|pod| pod.metadata.deletion_timestamp.is_none()).max_by_key(Pod::creation_timestamp);
    let container = pod.as_ref().and_then(progress::container);
    let running = container.and_then(|container| container.state.as_ref()?.running.as_ref());
    let is_proven = running.is_some_and(|running| running.started_at.as_ref().map_or(0, seconds) + PROOF_S <= now_s);
    let failure = container.and_then(|it| it.state.iter().chain(&it.last_state).find_map(|it| it.terminated.as_ref()));
    if let Some(failure) = failure.filter(|_| !is_proven) {
        return Ok(Health::Failed(progress::error(failure)));
    }
    if running.is_some() {
        return Ok(Health::Running);
    }
    if now_s < pod.as_ref().map_or(created_s(deployment), created_s) + jobs::START_S {
        return Ok(Health::Starting);
    }
    let conditions = deployment.status.as_ref().and_then(|status| status.conditions.as_deref()).unwrap_or_default();
    let refused = conditions.iter().find(|it| it.type_ == "ReplicaFailure").and_then(|it| it.message.clone());
    match refused.or(jobs::hindrance(context, deployment, pod.as_ref()).await?) {
        Some(why) => Err(trouble("PodNotStarted", format!("the pod of Deployment {name} does not start: {why}"))),
        None => Ok(Health::Starting),
    }
}
