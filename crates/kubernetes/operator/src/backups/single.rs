//! Reconciles one DynamoBackup: waits until it can start, runs its Job, and reports the result.

use dynamo_crd::{
    DynamoBackup, DynamoCluster,
    backup::{DynamoBackupStatus, Location, Phase, condition},
    names,
    status::ConditionKind,
};
use dynamo_operator_planner::{HIBERNATED, HIBERNATING};
use dynamo_wire::NEW_CLUSTER_FLAG;
use k8s_openapi::{api::batch::v1::Job, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{ResourceExt, api::ListParams};

use super::{
    api, cluster_of, delete, jobs,
    progress::{self, Progress},
    reported_error,
    restore::Record,
    short_uid,
    status::{self, Conditions},
};
use crate::{
    context::Context,
    events::Notice,
    observe::ANNOTATION_NAME,
    readiness::TIMEOUT_S,
    render::job::{ANNOTATION_LOCATION, BackupSource, LABEL_COMPONENT, Task},
    status::{ReportedError, STARTING},
    workloads::credentials,
};

/// The reasons of waits that need no person.
pub(super) const TRANSIENT_REASONS: [&str; 3] = ["Starting", "Queued", "ClusterNotReady"];

pub(super) async fn reconcile(context: &Context, backup: &DynamoBackup) -> Result<(), ReportedError> {
    let before = backup.status.clone().unwrap_or_default();
    let generation = backup.metadata.generation;
    let now_s = context.clock.now_s();
    let conditions = Conditions { before: &before.conditions, generation, now_s };
    if before.phase.is_final() {
        // The backup has ended, and only its summary is missing or outdated: an earlier release wrote none.
        let mut status = before.clone();
        status
            .conditions
            .retain(|condition| [condition::COMPLETE, condition::FAILED].contains(&condition.type_.as_str()));
        status::write(context, backup, &with_readiness(status, &conditions)).await?;
        return Ok(());
    }

    let progress = advance(context, backup).await;
    let status = status_of(backup, &progress, &conditions);
    let complete = &status.conditions[0];
    if status != before && status::write(context, backup, &status).await? && conditions.is_news(complete) {
        let warns = status.result.as_ref().is_some_and(|result| result.warning.is_some());
        let warning = warns || progress.is_err() || status.phase == Phase::Failed;
        context.recorder.send(backup, [Notice::of_condition(complete, warning)]).await;
    }
    progress?;
    Ok(())
}

/// The backup's id in the destination. A Job that is repeated resumes it, and a new object of the same name does not.
fn id(backup: &DynamoBackup) -> String {
    format!("{}-{}", backup.name_any(), short_uid(backup))
}

async fn advance(context: &Context, backup: &DynamoBackup) -> Result<Progress, ReportedError> {
    let cluster = cluster_of(context, backup, &backup.spec.cluster);
    let Some(job) = jobs::find(context, backup, &names::backup_job(&backup.name_any())).await? else {
        return start(context, backup, &*cluster?).await;
    };
    if !progress::has_ended(&job) {
        // The Job must not go on with an empty successor of its cluster.
        let is_same = |cluster: &&DynamoCluster| {
            let cluster_name = cluster.status.as_ref().and_then(|status| status.cluster_name.as_ref());
            cluster_name.is_none_or(|cluster_name| job.annotations().get(ANNOTATION_NAME) == Some(cluster_name))
        };
        let Some(cluster) = cluster.as_deref().ok().filter(is_same) else {
            delete(context, &job).await?;
            let message = "the cluster was deleted during the backup; earlier backups are untouched";
            return Ok(Progress::Failed(reported_error("ClusterDeleted", message)));
        };
        if let Some(task) = task(context, backup, cluster) {
            credentials::ensure(context, &task, &job).await?;
        }
    }
    jobs::follow(context, &job).await
}

/// Starts the Job, unless the backup has to wait.
async fn start(context: &Context, backup: &DynamoBackup, cluster: &DynamoCluster) -> Result<Progress, ReportedError> {
    let Some(task) = task(context, backup, cluster) else {
        let message = format!("waiting until cluster {} has started and has its data", backup.spec.cluster);
        return Ok(Progress::Waiting(reported_error("ClusterNotReady", message)));
    };
    let loss = cluster.status.as_ref().and_then(|status| status.possible_loss.as_ref());
    if let Some(loss) = loss.filter(|loss| loss.partitions > 0) {
        let message = format!(
            "the cluster reports {}, and a backup of it would displace good ones: restore what you need, then run \
             `kubectl dynamo accept-loss`",
            loss.id
        );
        return Ok(Progress::Waiting(reported_error("PossibleLoss", message)));
    }

    // One Job at a time writes to a destination.
    let location = task.location_text();
    let backup_jobs = ListParams::default().labels(&format!("{LABEL_COMPONENT}=backup"));
    let writes_there =
        |job: &Job| !progress::has_ended(job) && job.annotations().get(ANNOTATION_LOCATION) == Some(&location);
    if let Some(other) = api::<Job>(context, backup).list(&backup_jobs).await?.into_iter().find(writes_there) {
        let message = format!("waiting for Job {}, which writes to the same destination", other.name_any());
        return Ok(Progress::Waiting(reported_error("Queued", message)));
    }
    jobs::start(context, &task).await
}

/// The work for the Job. `None`: the cluster has not started, hibernates, or is still being restored.
fn task<'a>(context: &Context, backup: &'a DynamoBackup, cluster: &'a DynamoCluster) -> Option<Task<'a>> {
    let source = source(context, cluster, &backup.spec.destination)?;
    Some(Task::backup(backup, &id(backup), &source))
}

/// A cluster as the source of a backup or an archive. `None`: it does not run, or does not have its data yet.
pub(super) fn source<'a>(
    context: &Context,
    cluster: &'a DynamoCluster,
    destination: &Location,
) -> Option<BackupSource<'a>> {
    let status = cluster.status.as_ref()?;
    let cluster_name = status.cluster_name.as_ref()?;
    let record = Record::cached(context, cluster);
    let is_away =
        [STARTING, HIBERNATING, HIBERNATED].contains(&status.condition(ConditionKind::Available)?.reason.as_str());
    if is_away || status.ring.is_none() || record == Record::Pending {
        return None;
    }
    // Only a cluster with the destination's data may continue its backups. An empty one would displace them.
    let continues = record.filled().is_some_and(|done| done.source == destination.to_string());
    Some(BackupSource { cluster, cluster_name, image: status.image.as_ref()?, continues })
}

/// Says what the flag that an error names is called in Kubernetes.
pub(super) fn with_advice(error: &str) -> String {
    let advice = ". In Kubernetes, create one DynamoBackup with newCluster: true for that";
    format!("{error}{}", if error.contains(NEW_CLUSTER_FLAG) { advice } else { "" })
}

fn status_of(
    backup: &DynamoBackup,
    progress: &Result<Progress, ReportedError>,
    conditions: &Conditions<'_>,
) -> DynamoBackupStatus {
    let mut result = None;
    let (phase, ReportedError { reason, message }) = match progress {
        Err(why) | Ok(Progress::Waiting(why)) => (backup.phase(), why.clone()),
        Ok(Progress::Running(message)) => (Phase::Running, reported_error("Running", message)),
        Ok(Progress::Failed(why)) => (Phase::Failed, reported_error(&why.reason, with_advice(&why.message))),
        Ok(Progress::Succeeded(summary)) => {
            let summary = result.insert(summary.clone());
            summary.id = Some(id(backup));
            (Phase::Completed, reported_error("Completed", status::sentence(summary, "is complete")))
        }
    };
    let outcomes = [(condition::COMPLETE, Phase::Completed), (condition::FAILED, Phase::Failed)]
        .map(|(kind, when)| conditions.make(kind, Some(phase == when), &reason, &message));
    with_readiness(
        DynamoBackupStatus { observed_generation: None, phase, conditions: outcomes.into(), result },
        conditions,
    )
}

/// Adds what tools such as helm read to a status that has `Complete` and `Failed`.
fn with_readiness(mut status: DynamoBackupStatus, conditions: &Conditions<'_>) -> DynamoBackupStatus {
    status.observed_generation = conditions.generation;
    let Some(complete) = status::find(&status.conditions, condition::COMPLETE) else { return status };
    let ready = Condition { type_: condition::READY.to_owned(), ..complete.clone() };
    let is_transient = ready.reason == "Running" || TRANSIENT_REASONS.contains(&ready.reason.as_str());
    let timeout_s = match status.phase {
        Phase::Failed => Some(0),
        _ if is_transient => None,
        _ => Some(TIMEOUT_S),
    };
    status.conditions.push(ready.clone());
    if status.phase != Phase::Completed {
        status.conditions.push(conditions.unready(&ready, timeout_s));
    }
    status
}
