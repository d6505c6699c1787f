//! Starts and follows the Job of a backup or a restore. Jobs are read from the API server, never from a cache.

use std::{cmp::Reverse, collections::BTreeMap};

use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{PersistentVolumeClaim, Pod},
    events::v1::Event,
};
use kube::{
    ResourceExt,
    api::{ListParams, PostParams},
};

use super::{
    api, created_s, credentials, delete, is_owned_by, name_is_taken,
    progress::{self, Progress},
    trouble,
};
use crate::{
    caches::Kind,
    context::Context,
    render::job::{LABEL_JOB, Task},
    status::{Trouble, refused_pods::last_seen, tag_of},
};

/// How long a pod may take to start before the status says what hinders it.
pub(super) const START_S: u64 = 20;

/// The Job of this owner, if it exists. An orphan of that name is deleted.
pub(super) async fn find(context: &Context, owner: &impl Kind, name: &str) -> Result<Option<Job>, Trouble> {
    match api::<Job>(context, owner).get_opt(name).await? {
        Some(job) if is_orphan(&job) => delete(context, &job).await.map(|()| None),
        Some(job) if !is_owned_by(&job, owner) => Err(name_is_taken::<Job>(name)),
        found => Ok(found),
    }
}

/// Whether the operator created this Job or Deployment, and it has lost its owner. Tools that restore objects remove
/// their owners.
pub(super) fn is_orphan(object: &impl Kind) -> bool {
    object.owner_references().is_empty() && object.labels().get(LABEL_JOB) == object.meta().name.as_ref()
}

/// Creates the Job, once all that it needs exists.
pub(super) async fn start(context: &Context, task: &Task<'_>) -> Result<Progress, Trouble> {
    check(context, task).await?;
    if let Some(waiting) = earlier_pod(context, task.cluster, &task.name).await? {
        return Ok(waiting);
    }
    let job = api::<Job>(context, task.cluster).create(&PostParams::default(), &task.job()).await?;
    credentials::keep(context, task, &job).await?;
    Ok(progress::starting(&task.name))
}

/// Fails if something that the task needs does not exist.
pub(super) async fn check(context: &Context, task: &Task<'_>) -> Result<(), Trouble> {
    check_release(task)?;
    check_location(context, task).await?;
    credentials::wanted(context, task, &BTreeMap::new()).await.map(drop)
}

/// The wait for a pod of a deleted Job, which may still be writing.
async fn earlier_pod(context: &Context, beside: &impl Kind, job: &str) -> Result<Option<Progress>, Trouble> {
    let pods = pods(context, beside, job).await?;
    let pod = pods.iter().find(|pod| !has_ended(pod));
    let message = pod.map(|pod| format!("waiting for pod {} of an earlier Job to end", pod.name_any()));
    Ok(message.map(|message| Progress::Waiting(trouble("Queued", message))))
}

pub(super) fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|status| status.phase.as_deref()), Some("Succeeded" | "Failed"))
}

/// Refuses an image whose tag shows that it is too old. With any other tag, the Job finds that out.
pub(crate) fn check_release(task: &Task<'_>) -> Result<(), Trouble> {
    let is = |release: &str| tag_of(&task.image).is_some_and(|tag| tag.trim_start_matches('v').starts_with(release));
    if task.location.is_none() && ["0.1.", "0.2.", "0.3."].into_iter().any(is) {
        let message =
            "regions and triggers need release 0.4, so nothing is sent: set the cluster's version to 0.4.0 or later";
        return Err(trouble("NodesTooOld", message));
    }
    if is("0.1.") {
        return Err(trouble("NodesTooOld", "release 0.1 has no backups: set the cluster's version to 0.2.0 or later"));
    }
    if is("0.2.") && task.s3().is_some_and(|s3| s3.is_virtual_hosted() || s3.kms_key.is_some()) {
        return Err(trouble("NodesTooOld", progress::LACKS_S3_FLAGS));
    }
    if is("0.2.") && task.uses_archive() {
        return Err(trouble("NodesTooOld", "release 0.2 has no archive: set the cluster's version to 0.3.0 or later"));
    }
    if (is("0.2.") || is("0.3.")) && task.needs_release_0_4() {
        let message = "history, allowPartial, ignoreClocks and optional need release 0.4, so nothing was restored: set \
            the cluster's version to 0.4.0 or later, or remove these keys";
        return Err(trouble("NodesTooOld", message));
    }
    Ok(())
}

async fn check_location(context: &Context, task: &Task<'_>) -> Result<(), Trouble> {
    if let Some(s3) = task.s3() {
        let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
        let job = task.settings;
        if let Some(name) = s3.credentials_secret() {
            credentials::entries(context, task.cluster, name, &keys).await?;
        } else if job.service_account_name.is_none() && job.env.is_empty() && job.env_from.is_empty() {
            let message = "the Job has no keys for S3: set s3.credentialsSecretName, or job.serviceAccountName for a \
                web identity";
            return Err(trouble("NoCredentials", message));
        }
        if let Some(name) = &s3.ca_secret_name {
            credentials::entries(context, task.cluster, name, &["ca.crt"]).await?;
        }
    }
    if let Some(volume) = task.location.and_then(|location| location.volume.as_ref())
        && api::<PersistentVolumeClaim>(context, task.cluster).get_opt(&volume.claim_name).await?.is_none()
    {
        let message = format!("PersistentVolumeClaim {} does not exist: create it", volume.claim_name);
        return Err(trouble("ClaimNotFound", message));
    }
    Ok(())
}

/// Reads how far a Job is, and deletes its credentials once it has ended.
pub(super) async fn follow(context: &Context, job: &Job) -> Result<Progress, Trouble> {
    let mut pods = pods(context, job, &job.name_any()).await?;
    pods.retain(|pod| is_owned_by(pod, job));
    pods.sort_by_key(|pod| Reverse(pod.creation_timestamp()));
    if progress::has_ended(job) {
        credentials::remove(context, job, &job.name_any()).await?;
    }
    let progress = progress::of(job, &pods);
    let is_late = context.clock.now_s() >= pods.first().map_or(created_s(job), created_s) + START_S;
    if is_late
        && matches!(progress, Progress::Waiting(_))
        && let Some(why) = hindrance(context, job, pods.first()).await?
    {
        return Err(trouble("PodNotStarted", format!("the pod of Job {} does not start: {why}", job.name_any())));
    }
    Ok(progress)
}

/// Why a Job has no running pod. Only events tell of a refused pod, and of a volume that can't be mounted.
pub(super) async fn hindrance(
    context: &Context,
    job: &impl Kind,
    pod: Option<&Pod>,
) -> Result<Option<String>, Trouble> {
    if let Some(why) = pod.and_then(progress::hindrance) {
        return Ok(Some(why));
    }
    let uid = pod.map_or(job.uid(), ResourceExt::uid).unwrap_or_default();
    let warnings = ListParams::default().fields(&format!("type=Warning,regarding.uid={uid}"));
    let events = api::<Event>(context, job).list(&warnings).await?;
    Ok(events.items.into_iter().max_by_key(last_seen).and_then(|event| event.note))
}

pub(super) async fn pods(context: &Context, beside: &impl Kind, job: &str) -> Result<Vec<Pod>, Trouble> {
    Ok(api::<Pod>(context, beside).list(&ListParams::default().labels(&format!("{LABEL_JOB}={job}"))).await?.items)
}
