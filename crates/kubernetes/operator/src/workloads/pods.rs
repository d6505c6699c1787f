//! Finds the pods of a Job or a Deployment, and says why one does not start or has failed.

use k8s_openapi::api::{
    core::v1::{ContainerState, ContainerStateTerminated, ContainerStatus, Pod},
    events::v1::Event,
};
use kube::{ResourceExt, api::ListParams};
use serde_json::Value;

use crate::{
    caches::Kind,
    context::Context,
    dependent::api,
    render::job::{CONTAINER, LABEL_JOB},
    status::{ReportedError, refused_pods::last_seen},
};

/// How long a pod may take to start before the status says what hinders it.
pub(crate) const START_S: u64 = 20;
/// How much of the end of a log goes into a message.
const LOG_TAIL_BYTES: usize = 400;

pub(crate) async fn list(context: &Context, neighbour: &impl Kind, job: &str) -> Result<Vec<Pod>, ReportedError> {
    Ok(api::<Pod>(context, neighbour).list(&ListParams::default().labels(&format!("{LABEL_JOB}={job}"))).await?.items)
}

pub(crate) fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|status| status.phase.as_deref()), Some("Succeeded" | "Failed"))
}

/// Why a Job or a Deployment has no running pod. Only events tell of a refused pod, and of a volume that can't be
/// mounted.
pub(crate) async fn start_problem(
    context: &Context,
    job: &impl Kind,
    pod: Option<&Pod>,
) -> Result<Option<String>, ReportedError> {
    if let Some(why) = pod.and_then(problem_in_status) {
        return Ok(Some(why));
    }
    let uid = pod.map_or(job.uid(), ResourceExt::uid).unwrap_or_default();
    let warnings = ListParams::default().fields(&format!("type=Warning,regarding.uid={uid}"));
    let events = api::<Event>(context, job).list(&warnings).await?;
    Ok(events.items.into_iter().max_by_key(last_seen).and_then(|event| event.note))
}

/// What the kubelet or the scheduler says about a pod that has not started.
fn problem_in_status(pod: &Pod) -> Option<String> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    let unscheduled = conditions.find(|condition| condition.type_ == "PodScheduled" && condition.status == "False");
    unscheduled.map_or_else(|| state(pod)?.waiting.as_ref()?.message.clone(), |condition| condition.message.clone())
}

pub(crate) fn container(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.iter().flatten().find(|container| container.name == CONTAINER)
}

pub(crate) fn state(pod: &Pod) -> Option<&ContainerState> {
    container(pod)?.state.as_ref()
}

/// Why a container failed. Without a report, the kubelet puts the end of the log into the message.
pub(crate) fn error(end: &ContainerStateTerminated) -> String {
    if end.reason.as_deref() == Some("OOMKilled") {
        return "it ran out of memory: raise the limit in job.resources".to_owned();
    }
    let log = end.message.as_deref().unwrap_or("no message").trim();
    let tail = &log[log.floor_char_boundary(log.len().saturating_sub(LOG_TAIL_BYTES))..];
    let report = serde_json::from_str::<Value>(log).unwrap_or_default();
    report["error"].as_str().map_or_else(|| format!("exit code {}: {tail}", end.exit_code), str::to_owned)
}
