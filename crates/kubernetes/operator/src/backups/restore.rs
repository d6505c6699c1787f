//! Fills a new cluster from a backup (`spec.bootstrap`), exactly once.
//!
//! The record of the restore is an annotation of the founders' ConfigMap. That object is created only if the cluster
//! has no volumes, and it stays as long as they do. The annotation is `pending` from the start, and the result replaces
//! it. A restore runs only while it is `pending`, and for that time the clients' Service leads to no node.

use dynamo_crd::{
    DynamoCluster, DynamoClusterStatus,
    backup::{Summary, condition::RESTORED},
    names,
    status::{ConditionExt, ConditionKind},
};
use dynamo_operator_planner::{
    Plan,
    backups::{self, RestoreJob, RestoreStep},
};
use k8s_openapi::{
    api::{batch::v1::Job, core::v1::ConfigMap},
    apimachinery::pkg::apis::meta::v1::Condition,
};
use kube::{ResourceExt, api::PostParams};
use serde::{Deserialize, Serialize};

use super::{
    api, delete, is_drill, jobs,
    progress::{self, Progress},
    reported_error,
    status::{self, Conditions},
    unless_stale, with_timeout,
};
use crate::{
    context::{Context, id_of},
    events::Notice,
    observe::{ANNOTATION_NAME, Observation},
    render::job::Task,
    status::{ReportedError, SETTLED, STARTING, SUMMARY_MAX, cut},
    workloads::credentials,
};

/// The founders' annotation with the record.
pub const ANNOTATION: &str = "dynamo-k8s.io/restore";
/// Its value until the restore is done.
pub const PENDING: &str = "pending";

pub(super) const FAILED: &str = "RestoreFailed";
const RESTORING: &str = "Restoring";
const SKIPPED: &str = "RestoreSkipped";

/// What is recorded about a cluster's restore.
#[derive(Debug, Clone, PartialEq)]
pub enum Record {
    /// The cluster was not founded for a restore.
    None,
    /// The cluster is closed until it is restored.
    Pending,
    /// The cluster was restored.
    Done(Box<FinishedRestore>),
}

/// A finished restore.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FinishedRestore {
    /// The location that the backup came from.
    pub source: String,
    /// What the Job reported.
    pub result: Summary,
    /// Whether the tables were restored without their TTL.
    #[serde(default)]
    pub disabled_ttl: bool,
}

impl Record {
    /// Reads the record. One that can't be read allows no restore.
    pub fn of(context: &Context, cluster: &DynamoCluster, founders: Option<&ConfigMap>) -> Record {
        let Some(founders) = founders else { return Record::None };
        match founders.annotations().get(ANNOTATION).map(String::as_str) {
            Some(PENDING) if !is_old_copy(context, cluster, founders) => Record::Pending,
            text => text.and_then(|text| serde_json::from_str(text).ok()).map_or(Record::None, Record::Done),
        }
    }

    /// The record in the cache. That of an earlier cluster of this name says nothing about this one.
    pub fn cached(context: &Context, cluster: &DynamoCluster) -> Record {
        let (namespace, name) = id_of(cluster);
        let cluster_name = cluster.status.as_ref().and_then(|status| status.cluster_name.as_ref());
        let founders = context.caches.config_maps.get(&namespace, &names::founders(&name));
        let founders = founders.filter(|founders| founders.annotations().get(ANNOTATION_NAME) == cluster_name);
        Record::of(context, cluster, founders.as_deref())
    }

    /// The restore, if it is done and has brought data.
    pub fn filled(&self) -> Option<&FinishedRestore> {
        match self {
            Record::Done(done) if !done.result.empty => Some(done),
            _ => None,
        }
    }

    /// Whether the cluster may have items that were rescued from their TTL. A finished restore tells that itself,
    /// because `spec.bootstrap` may be removed afterwards.
    pub fn has_rescued_items(&self, cluster: &DynamoCluster) -> bool {
        match self {
            Record::Done(done) => done.disabled_ttl && !done.result.empty,
            Record::None | Record::Pending => disables_ttl(cluster),
        }
    }
}

fn disables_ttl(cluster: &DynamoCluster) -> bool {
    cluster.spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.restore_from.disable_ttl)
}

/// Whether a user has put the ConfigMap back into an open cluster. The original is older than all claims.
fn is_old_copy(context: &Context, cluster: &DynamoCluster, founders: &ConfigMap) -> bool {
    let (namespace, name) = id_of(cluster);
    let mut claims = context.caches.claims.of(&namespace, &name).into_values();
    restored(cluster).is_some_and(|restored| !is_closed(restored))
        && claims.any(|claim| claim.creation_timestamp() < founders.creation_timestamp())
}

/// The condition `Restored` in the present status.
fn restored(cluster: &DynamoCluster) -> Option<&Condition> {
    status::find(&cluster.status.as_ref()?.conditions, RESTORED)
}

/// Whether that condition says that the cluster is closed to clients.
fn is_closed(restored: &Condition) -> bool {
    !restored.is_true() && restored.reason != SKIPPED
}

/// How far the restore is, for the status.
#[derive(Debug)]
pub enum State {
    /// It is under way.
    Restoring(String),
    /// It needs a person.
    Blocked(ReportedError),
    /// It is done.
    Restored(Summary),
    /// The spec asks for a restore, but the cluster is not new.
    Skipped,
}

/// Takes the restore's next step. `None`: the cluster has nothing to do with a restore, or is not founded.
pub async fn reconcile(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
    plan: &Plan,
) -> Option<State> {
    observation.observed.founders.as_ref()?;
    match &observation.restore {
        Record::Done(done) => Some(State::Restored(done.result.clone())),
        Record::None if !restored(cluster).is_some_and(is_closed) => {
            if cluster.spec.bootstrap.is_some() {
                Some(State::Skipped)
            } else {
                None
            }
        }
        // The restore is pending, or a user has just removed its record, and its Job has to be stopped.
        _ => Some(with_timeout(advance(context, cluster, observation, plan)).await.unwrap_or_else(State::Blocked)),
    }
}

async fn advance(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
    plan: &Plan,
) -> Result<State, ReportedError> {
    let name = cluster.name_any();
    let inputs = observation.inputs(cluster);
    let task = cluster.spec.bootstrap.as_ref().map(|bootstrap| Task::restore(&bootstrap.restore_from, &inputs));
    let job = jobs::find(context, cluster, &names::restore_job(&name)).await?;
    let view = match (&job, &task) {
        (None, _) => RestoreJob::Missing,
        (Some(job), Some(task)) if task.is_run_by(job) => RestoreJob::Current,
        (Some(_), _) => RestoreJob::Outdated,
    };
    let obstacle = obstacle(cluster, observation, plan);
    let is_pending = observation.restore == Record::Pending;
    let step = backups::restore(is_pending, task.is_some(), view, obstacle.is_none());
    match (step, job, task) {
        (RestoreStep::Skip, ..) => Ok(State::Skipped),
        (RestoreStep::Incomplete, ..) => Err(incomplete(&name)),
        (RestoreStep::Start, _, Some(task)) => start(context, observation, &task).await,
        (RestoreStep::Follow, Some(job), Some(task)) => follow(context, observation, &task, &job).await,
        (RestoreStep::Stop, Some(job), _) => {
            delete(context, &job).await?;
            Ok(State::Restoring(format!("stopping Job {}, because the restore was edited", job.name_any())))
        }
        _ => Ok(State::Restoring(obstacle.unwrap_or_default().to_owned())),
    }
}

/// Why the Job may not start yet.
fn obstacle(cluster: &DynamoCluster, observation: &Observation, plan: &Plan) -> Option<&'static str> {
    if cluster.spec.maintenance.pause || cluster.spec.maintenance.plan_only {
        return Some("the restore does not start while maintenance.pause or planOnly is set");
    }
    // The Job's profile takes the nodes from the status.
    let has_nodes = cluster.status.as_ref().is_some_and(|status| !status.nodes.is_empty());
    let serves = has_nodes && crate::controller::is_healthy(&observation.observed, plan);
    (!serves).then_some("the restore starts when all nodes serve")
}

fn incomplete(cluster: &str) -> ReportedError {
    let message = format!(
        "spec.bootstrap was removed before the restore was done: put it back, or open the half-filled cluster with \
         kubectl annotate configmap {} {ANNOTATION}-",
        names::founders(cluster)
    );
    reported_error("RestoreIncomplete", message)
}

async fn start(context: &Context, observation: &Observation, task: &Task<'_>) -> Result<State, ReportedError> {
    assert_eq!(observation.restore, Record::Pending, "a restore never runs over live data");
    // The cache may still say `pending` after the cluster has opened.
    let fresh = api::<ConfigMap>(context, task.cluster).get(&names::founders(&task.cluster.name_any())).await?;
    if observation.objects.founders.as_ref().is_none_or(|cached| cached.resource_version() != fresh.resource_version())
    {
        return Ok(State::Restoring("the record of the restore has changed".to_owned()));
    }
    Ok(state_of(task, jobs::start(context, task).await?))
}

/// Follows the Job, and replaces `pending` by the result once the Job has succeeded.
async fn follow(
    context: &Context,
    observation: &Observation,
    task: &Task<'_>,
    job: &Job,
) -> Result<State, ReportedError> {
    if !progress::has_ended(job) {
        credentials::ensure(context, task, job).await?;
    }
    let progress = jobs::follow(context, job).await?;
    if let (Progress::Succeeded(result), Some(founders)) = (&progress, &observation.objects.founders) {
        let done = FinishedRestore {
            source: task.location_text(),
            result: result.clone(),
            disabled_ttl: disables_ttl(task.cluster),
        };
        let mut founders = ConfigMap::clone(founders);
        let text = serde_json::to_string(&done).expect("plain data can be written");
        founders.annotations_mut().insert(ANNOTATION.to_owned(), text);
        unless_stale(api(context, job).replace(&founders.name_any(), &PostParams::default(), &founders).await)?;
    }
    Ok(state_of(task, progress))
}

fn state_of(task: &Task<'_>, progress: Progress) -> State {
    match progress {
        Progress::Waiting(ReportedError { message, .. }) | Progress::Running(message) => State::Restoring(message),
        // The next reconcile finds the record. It opens the Service before it reports the cluster as available.
        Progress::Succeeded(_) => State::Restoring("the data is restored, and the cluster opens".to_owned()),
        Progress::Failed(why) if is_drill(task.cluster) => State::Blocked(reported_error(FAILED, why.message)),
        Progress::Failed(why) => {
            let advice = "The cluster stays closed. To try again, correct spec.bootstrap or delete the Job";
            State::Blocked(reported_error(FAILED, format!("{}. {advice}", why.message.trim_end_matches('.'))))
        }
    }
}

impl State {
    /// The problem that makes the cluster `Degraded`.
    pub fn error(&self) -> Option<ReportedError> {
        if let State::Blocked(why) = self { Some(why.clone()) } else { None }
    }

    /// Adds the restore to a cluster's status. Returns the event, if there is news.
    pub fn report(self, cluster: &DynamoCluster, status: &mut DynamoClusterStatus, now_s: u64) -> Option<Notice> {
        let conditions = Conditions::of_cluster(cluster, now_s);
        let warning =
            matches!(self, State::Blocked(_) | State::Skipped | State::Restored(Summary { warning: Some(_), .. }));
        let restored = match self {
            State::Restoring(message) => conditions.make(RESTORED, Some(false), RESTORING, &message),
            State::Blocked(why) => conditions.failing(RESTORED, &why),
            State::Skipped if cluster.spec.identity.is_some() => {
                let message = "spec.bootstrap is ignored, because spec.identity says that the volumes have the data. \
                    If they are empty, accept no loss, and see docs/operating/FAILURES.md#the-namespace";
                conditions.make(RESTORED, Some(false), SKIPPED, message)
            }
            State::Skipped => {
                let message = "spec.bootstrap is ignored, because the cluster's volumes are already in use";
                conditions.make(RESTORED, Some(false), SKIPPED, message)
            }
            State::Restored(result) => {
                let (reason, message) = match status.restore.insert(result) {
                    Summary { empty: true, .. } => {
                        ("NothingToRestore", "the source held no backup, so the cluster has opened empty".to_owned())
                    }
                    result => ("Restored", status::sentence(result, "was restored")),
                };
                conditions.make(RESTORED, Some(true), reason, &message)
            }
        };

        if is_closed(&restored) {
            close(status, &restored, &conditions);
        }
        let notice = Notice::of_condition(&restored, warning);
        let is_news = conditions.is_news(&restored);
        status.conditions.push(restored);
        is_news.then_some(notice)
    }
}

/// Reports a cluster as unavailable although its nodes serve.
fn close(status: &mut DynamoClusterStatus, restored: &Condition, conditions: &Conditions<'_>) {
    for condition in &mut status.conditions {
        let holds = if condition.type_ == ConditionKind::Available.as_str() && condition.reason != STARTING {
            false
        } else if condition.type_ == ConditionKind::Progressing.as_str() && restored.reason == RESTORING {
            true
        } else {
            continue;
        };
        *condition = conditions.make(&condition.type_, Some(holds), &restored.reason, &restored.message);
    }
    if status.reason.as_deref() == Some(SETTLED) {
        status.reason = Some(restored.reason.clone());
        status.summary = cut(&restored.message, SUMMARY_MAX);
    }
}
