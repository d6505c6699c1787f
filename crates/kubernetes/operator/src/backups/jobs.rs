//! Starts and follows the Job of a backup or a restore. Jobs are read from the API server, never from a cache.

use std::{cmp::Reverse, collections::BTreeMap};

use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{PersistentVolumeClaim, Pod},
};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::json;

use super::{
    api, created_s, delete, is_owned_by, name_is_taken,
    progress::{self, Progress},
    reported_error, sidecars,
};
use crate::{
    caches::Kind,
    context::Context,
    old_release,
    render::{
        job::{STALL_TIMEOUT, Task},
        location::GCS_KEY,
    },
    status::ReportedError,
    workloads::{credentials, is_orphan, pods},
};

/// How often within its timeout a Job records that its pod runs.
const RECORDS_PER_TIMEOUT: u64 = 8;

/// The Job of this owner, if it exists. An orphan of that name is deleted.
pub(super) async fn find(context: &Context, owner: &impl Kind, name: &str) -> Result<Option<Job>, ReportedError> {
    match api::<Job>(context, owner).get_opt(name).await? {
        Some(job) if is_orphan(&job) => {
            delete(context, &job).await?;
            Ok(None)
        }
        Some(job) if !is_owned_by(&job, owner) => Err(name_is_taken::<Job>(name)),
        found => Ok(found),
    }
}

/// Creates the Job, once all that it needs exists.
pub(super) async fn start(context: &Context, task: &Task<'_>) -> Result<Progress, ReportedError> {
    check(context, task).await?;
    if let Some(waiting) = earlier_pod(context, task.cluster, &task.name).await? {
        return Ok(waiting);
    }
    let job = api::<Job>(context, task.cluster).create(&PostParams::default(), &task.job()).await?;
    credentials::ensure(context, task, &job).await?;
    Ok(progress::starting(&task.name))
}

/// Fails if something that the task needs does not exist.
pub(super) async fn check(context: &Context, task: &Task<'_>) -> Result<(), ReportedError> {
    old_release::check_status(task.cluster)?;
    check_location(context, task).await?;
    credentials::wanted(context, task, &BTreeMap::new()).await?;
    Ok(())
}

/// The wait for a pod of a deleted Job, which may still be writing.
async fn earlier_pod(context: &Context, neighbour: &impl Kind, job: &str) -> Result<Option<Progress>, ReportedError> {
    let pods = pods::list(context, neighbour, job).await?;
    let pod = pods.iter().find(|pod| !pods::has_ended(pod));
    let message = pod.map(|pod| format!("waiting for pod {} of an earlier Job to end", pod.name_any()));
    Ok(message.map(|message| Progress::Waiting(reported_error("Queued", message))))
}

/// Checks that the Secrets and the claim exist with which the Job reaches its backups.
async fn check_location(context: &Context, task: &Task<'_>) -> Result<(), ReportedError> {
    let job = task.settings;
    // A pod may get its credentials from a workload identity, or from variables. The operator can't check these.
    let may_have_identity = job.service_account_name.is_some() || !job.env.is_empty() || !job.env_from.is_empty();
    let no_credentials = |store: &str| {
        let message =
            format!("the Job has no credentials: set {store}.credentialsSecretName, or job.serviceAccountName");
        Err(reported_error("NoCredentials", message))
    };

    let Some(location) = task.location else { return Ok(()) };
    if let Some(azure) = &location.azure {
        if let Some(name) = &azure.credentials_secret_name {
            // Either of the two will do.
            if credentials::entries(context, task.cluster, name, &["AZURE_STORAGE_SAS_TOKEN"]).await.is_err() {
                credentials::entries(context, task.cluster, name, &["AZURE_STORAGE_KEY"]).await?;
            }
        } else if !may_have_identity {
            return no_credentials("azure");
        }
    }
    if let Some(gcs) = &location.gcs {
        if let Some(name) = &gcs.credentials_secret_name {
            credentials::entries(context, task.cluster, name, &[GCS_KEY]).await?;
        } else if !may_have_identity {
            return no_credentials("gcs");
        }
    }
    if let Some(s3) = &location.s3 {
        let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
        if let Some(name) = s3.credentials_secret() {
            credentials::entries(context, task.cluster, name, &keys).await?;
        } else if !may_have_identity {
            let message = "the Job has no keys for S3: set s3.credentialsSecretName, or job.serviceAccountName for a \
                web identity";
            return Err(reported_error("NoCredentials", message));
        }
        if let Some(name) = &s3.ca_secret_name {
            credentials::entries(context, task.cluster, name, &["ca.crt"]).await?;
        }
    }
    if let Some(volume) = &location.volume
        && api::<PersistentVolumeClaim>(context, task.cluster).get_opt(&volume.claim_name).await?.is_none()
    {
        let message = format!("PersistentVolumeClaim {} does not exist: create it", volume.claim_name);
        return Err(reported_error("ClaimNotFound", message));
    }
    Ok(())
}

/// The Job's pods, the newest first.
pub(super) async fn pods_of(context: &Context, job: &Job) -> Result<Vec<Pod>, ReportedError> {
    let mut pods = pods::list(context, job, &job.name_any()).await?;
    pods.retain(|pod| is_owned_by(pod, job));
    pods.sort_by_key(|pod| Reverse(pod.creation_timestamp()));
    Ok(pods)
}

/// Gives a Job its deadline once none of its pods has run for its timeout. Kubernetes then ends it.
async fn end_if_idle(context: &Context, job: &Job, pods: &[Pod]) -> Result<(), ReportedError> {
    let Some(spec) = job.spec.as_ref().filter(|spec| spec.active_deadline_seconds.is_none()) else { return Ok(()) };
    let containers = spec.template.spec.iter().flat_map(|pod| &pod.containers);
    let timeout = containers.flat_map(|container| container.env.iter().flatten()).find(|var| var.name == STALL_TIMEOUT);
    let Some(timeout_s) = timeout.and_then(|var| var.value.as_ref()?.parse::<u64>().ok()) else { return Ok(()) };

    let now_s = context.clock.now_s();
    let ran_s = progress::last_ran_s(job, pods, now_s);
    let recorded_s = progress::last_ran_s(job, &[], now_s);
    let patch = if now_s >= ran_s + timeout_s {
        json!({ "spec": { "activeDeadlineSeconds": timeout_s } })
    } else if ran_s > recorded_s + timeout_s / RECORDS_PER_TIMEOUT {
        // An evicted pod takes its times with it, so the Job records them now and then.
        json!({ "metadata": { "annotations": { progress::ANNOTATION_RAN: ran_s.to_string() } } })
    } else {
        return Ok(());
    };
    api::<Job>(context, job).patch(&job.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await?;
    Ok(())
}

/// Reads how far a Job is, and deletes its credentials once it has ended.
pub(super) async fn follow(context: &Context, job: &Job) -> Result<Progress, ReportedError> {
    let pods = pods_of(context, job).await?;
    if progress::has_ended(job) {
        credentials::remove(context, job, &job.name_any()).await?;
    } else {
        sidecars::end_if_held_up(context, job, &pods).await?;
        end_if_idle(context, job, &pods).await?;
    }

    let progress = progress::of(job, &pods);
    let is_late = context.clock.now_s() >= pods.first().map_or(created_s(job), created_s) + pods::START_S;
    if is_late
        && matches!(progress, Progress::Waiting(_))
        && let Some(why) = pods::start_problem(context, job, pods.first()).await?
    {
        return Err(reported_error(
            "PodNotStarted",
            format!("the pod of Job {} does not start: {why}", job.name_any()),
        ));
    }
    Ok(progress)
}
