//! Ends a Job whose program has ended while a sidecar keeps its pod running. Service meshes inject such containers.
//!
//! After a failure, the pod gets a deadline. The kubelet then stops the sidecar, and the Job counts the attempt as
//! usual. After a success that would repeat the work. So the Job itself is ended, and keeps the program's result,
//! because Kubernetes deletes the pod.

use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{ContainerStateTerminated, Pod},
};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::{api, progress::ANNOTATION_RESULT, unless_stale};
use crate::{context::Context, render::job::INDEXED, status::ReportedError, workloads::pods};

/// How the program has ended, if another container keeps the pod running.
fn held_up(pod: &Pod) -> Option<&ContainerStateTerminated> {
    let has_sidecar = pod.status.as_ref()?.container_statuses.as_ref()?.len() > 1;
    if !has_sidecar || pods::has_ended(pod) {
        return None;
    }
    pods::state(pod)?.terminated.as_ref()
}

pub(super) async fn end_if_held_up(context: &Context, job: &Job, pods: &[Pod]) -> Result<(), ReportedError> {
    let Some((pod, end)) = pods.iter().find_map(|pod| Some((pod, held_up(pod)?))) else { return Ok(()) };
    let params = PatchParams::default();
    if end.exit_code != 0 {
        let patch = Patch::Merge(json!({"metadata": {"uid": pod.uid()}, "spec": {"activeDeadlineSeconds": 1}}));
        unless_stale(api::<Pod>(context, job).patch(&pod.name_any(), &params, &patch).await)?;
        return Ok(());
    }

    // An indexed Job is complete once it needs no pods. Any other one can only run into its deadline.
    let is_indexed = job.spec.as_ref().is_some_and(|spec| spec.completion_mode.as_deref() == Some(INDEXED));
    let spec =
        if is_indexed { json!({"completions": 0, "parallelism": 0}) } else { json!({"activeDeadlineSeconds": 1}) };
    let annotations = json!({ANNOTATION_RESULT: end.message.as_deref().unwrap_or_default()});
    let patch = Patch::Merge(json!({"metadata": {"uid": job.uid(), "annotations": annotations}, "spec": spec}));
    unless_stale(api::<Job>(context, job).patch(&job.name_any(), &params, &patch).await)?;
    Ok(())
}
