//! The archiver of a schedule: a Deployment with one pod, for as long as `spec.archive` is set.
//!
//! Without an archiver the cluster would keep its changes for a day. So when the field goes, a Job tells the cluster.
//! The condition `Archiving` stays until that Job has succeeded, and is the operator's only record of it.

use dynamo_crd::{DynamoBackupSchedule, DynamoCluster, backup::condition::ARCHIVING, names};
use dynamo_operator_planner::Archiver;
use k8s_openapi::{api::apps::v1::Deployment, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{ResourceExt, api::PostParams};

use super::{
    api, cluster_of, delete, is_owned_by, jobs, name_is_taken,
    progress::{self, Progress},
    reported_error, single,
    status::{self, Conditions},
    unless_stale,
};
use crate::{
    context::{Context, id_of},
    old_release,
    render::job::Task,
    ring::CallError,
    status::ReportedError,
    workloads::{
        credentials,
        deployment::{self, Health, Reports, pod_hash},
        is_orphan, pods,
    },
};

/// What a schedule's archiver does.
pub(super) enum State {
    /// The schedule has none.
    Off,
    Running,
    /// It waits for something that passes by itself.
    Waiting(ReportedError),
}

pub(super) async fn reconcile(context: &Context, schedule: &DynamoBackupSchedule) -> Result<State, ReportedError> {
    let spec = &schedule.spec;
    let name = names::archiver(&schedule.name_any());
    let had_one = schedule.status.as_ref().is_some_and(|status| status::find(&status.conditions, ARCHIVING).is_some());
    if spec.archive.is_none() && !had_one {
        return Ok(State::Off);
    }
    let cluster = cluster_of(context, schedule, &spec.cluster);
    let rival = rival(context, schedule);
    let mut task = None;
    if let Ok(cluster) = &cluster {
        old_release::check_status(cluster)?;
        task = single::source(context, cluster, &spec.destination).map(|source| Task::archive(schedule, &source));
    }
    let wanted = match &task {
        Some(task) if spec.archive.is_some() && rival.is_none() => Some(task.deployment()),
        _ => None,
    };

    // A Deployment is never edited. One that is not wanted as it is goes first, and a later reconcile creates the next.
    let is_outdated =
        |found: &Deployment| is_owned_by(found, schedule) && pod_hash(found) != wanted.as_ref().and_then(pod_hash);
    let found = match api::<Deployment>(context, schedule).get_opt(&name).await? {
        Some(found) if is_orphan(&found) || is_outdated(&found) => {
            delete(context, &found).await?;
            return Ok(State::Waiting(reported_error("Stopping", format!("stopping Deployment {name}"))));
        }
        Some(found) if !is_owned_by(&found, schedule) && spec.archive.is_some() => {
            return Err(name_is_taken::<Deployment>(&name));
        }
        found => found,
    };

    if spec.archive.is_none() {
        return match &task {
            Some(task) if rival.is_none() => end(context, schedule, task).await,
            // Another schedule continues the archive, or there is no cluster to tell.
            _ => Ok(State::Off),
        };
    }
    if let (Some(task), Some(wanted)) = (&task, &wanted) {
        return run(context, schedule, task, wanted, found).await;
    }

    // The archiver is wanted, and can't run.
    if let Some(rival) = rival {
        return Err(rival);
    }
    if let Err(not_found) = &cluster {
        return Err(not_found.clone());
    }
    let message = format!("waiting until cluster {} has started and has its data", spec.cluster);
    Ok(State::Waiting(reported_error("ClusterNotReady", message)))
}

/// Whether a cluster has an archiver, and whether that still has a pod. If the API server does not say, it may have.
pub(crate) async fn of_cluster(context: &Context, cluster: &DynamoCluster) -> Archiver {
    let mut schedules = context.caches.schedules.within(&cluster.namespace().unwrap_or_default());
    schedules.retain(|schedule| schedule.spec.cluster == cluster.name_any() && schedule.spec.archive.is_some());
    for schedule in &schedules {
        let pods = pods::list(context, cluster, &names::archiver(&schedule.name_any())).await;
        if !pods.is_ok_and(|pods| pods.iter().all(pods::has_ended)) {
            return Archiver::Runs;
        }
    }
    if schedules.is_empty() { Archiver::None } else { Archiver::Stopped }
}

/// The error if another schedule runs the cluster's archiver. That is the oldest one that wants to.
fn rival(context: &Context, schedule: &DynamoBackupSchedule) -> Option<ReportedError> {
    let all = context.caches.schedules.within(&schedule.namespace().unwrap_or_default()).into_iter();
    let candidates = all.filter(|other| other.spec.cluster == schedule.spec.cluster && other.spec.archive.is_some());
    let first = candidates.min_by_key(|other| (other.creation_timestamp(), other.name_any()))?.name_any();
    let message = format!("schedule {first} runs this cluster's archiver: remove spec.archive from one of the two");
    (first != schedule.name_any()).then(|| reported_error("OtherArchiver", message))
}

/// Creates the Deployment if it is missing, and otherwise reports its health.
async fn run(
    context: &Context,
    schedule: &DynamoBackupSchedule,
    task: &Task<'_>,
    wanted: &Deployment,
    found: Option<Deployment>,
) -> Result<State, ReportedError> {
    let name = &task.name;
    let starting =
        State::Waiting(reported_error("Starting", format!("waiting for the pod of Deployment {name} to start")));
    let Some(deployment) = found else {
        jobs::check(context, task).await?;
        // A Job that was about to end the archive must not end the new one.
        if let Some(job) = jobs::find(context, schedule, &names::archive_end_job(&schedule.name_any())).await? {
            delete(context, &job).await?;
        }
        if let Some(created) = unless_stale(api(context, task.cluster).create(&PostParams::default(), wanted).await)? {
            credentials::ensure(context, task, &created).await?;
        }
        return Ok(starting);
    };

    credentials::ensure(context, task, &deployment).await?;
    let all_tables = schedule.spec.archive.as_ref().is_some_and(|archive| archive.all_tables);
    let is_silent = context.rings.last_seen(id_of(task.cluster)).is_archiver_silent(all_tables).await;
    let reports = if is_silent == Ok(true) { Reports::Nothing } else { Reports::Progress };
    match deployment::health(context, &deployment, reports).await? {
        Health::Starting => Ok(starting),
        Health::Working if matches!(is_silent, Err(CallError::Unanswered(_))) => Ok(State::Waiting(reported_error(
            "ClusterNotReady",
            "the nodes do not tell whether the archiver makes progress",
        ))),
        Health::Working => Ok(State::Running),
        Health::Silent(advice) => Err(reported_error(
            "ArchiverSilent",
            format!(
                "the archiver makes no progress, and the cluster keeps the changes: its location may fail, {advice}"
            ),
        )),
        Health::Failed(error) => {
            let error = single::with_advice(&error);
            Err(reported_error("ArchiverFailed", format!("the archiver has failed, and is started again: {error}")))
        }
    }
}

/// Runs the Job that tells the cluster that the archive ends.
async fn end(context: &Context, schedule: &DynamoBackupSchedule, task: &Task<'_>) -> Result<State, ReportedError> {
    let ending =
        State::Waiting(reported_error("Ending", format!("Job {} tells the cluster that the archive ends", task.name)));
    let Some(job) = jobs::find(context, schedule, &task.name).await? else {
        // An archiver that still runs would begin again.
        let pods = pods::list(context, schedule, &names::archiver(&schedule.name_any())).await?;
        if pods.is_empty() {
            jobs::start(context, task).await?;
        }
        return Ok(ending);
    };
    if !progress::has_ended(&job) {
        credentials::ensure(context, task, &job).await?;
    }
    match jobs::follow(context, &job).await? {
        Progress::Waiting(_) | Progress::Running(_) => Ok(ending),
        Progress::Succeeded(_) => Ok(State::Off),
        Progress::Failed(why) => {
            Err(reported_error(&why.reason, format!("{}. Delete the Job to try again", why.message)))
        }
    }
}

/// The condition `Archiving`. `None`: the schedule has no archiver.
pub(super) fn condition(reconciled: &Result<State, ReportedError>, conditions: &Conditions<'_>) -> Option<Condition> {
    match reconciled {
        Ok(State::Off) => None,
        Ok(State::Running) => Some(conditions.make(ARCHIVING, Some(true), "Running", "the archiver runs")),
        Ok(State::Waiting(why)) => Some(conditions.make(ARCHIVING, None, &why.reason, &why.message)),
        Err(why) => Some(conditions.failing(ARCHIVING, why)),
    }
}
