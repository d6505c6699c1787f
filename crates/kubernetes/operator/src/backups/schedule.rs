//! Reconciles one DynamoBackupSchedule: creates the backup that is due, deletes old backup objects, and reports.

use std::{cmp::Reverse, sync::Arc};

use dynamo_crd::{
    DynamoBackup, DynamoBackupSchedule,
    backup::{DynamoBackupScheduleStatus as Status, LABEL_SCHEDULE, PAUSED, Phase, condition},
    status::ConditionExt,
};
use dynamo_operator_planner::backups::{self, Run, Timing};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use kube::{Resource, ResourceExt, api::PostParams};

use super::{
    api, archiver,
    calendar::Calendar,
    cluster_of, created_s, delete, drill, is_owned_by, reported_error,
    restore::Record,
    seconds, single,
    status::{self, Conditions},
    unless_stale,
};
use crate::{
    caches::Missing,
    context::Context,
    events::Notice,
    readiness::TIMEOUT_S,
    status::{ReportedError, time},
};

pub(super) async fn reconcile(context: &Context, schedule: &DynamoBackupSchedule) -> Result<(), ReportedError> {
    // Without the list of backups, the schedule might start one beside another that runs.
    let known = match context.caches.backups.is_known(&schedule.namespace().unwrap_or_default()) {
        Err(Missing::NotListed(_)) => return Ok(()),
        known => known.map_err(|missing| reported_error("Forbidden", missing.to_string())),
    };
    let before = schedule.status.clone().unwrap_or_default();
    let backups = backups_of(context, schedule);
    let mut status =
        Status { observed_generation: schedule.metadata.generation, next_schedule_time: None, ..before.clone() };
    let of_existing = backups.iter().rev().filter_map(|backup| backup.result());
    let results = before.last_backup.iter().chain(of_existing);
    status.last_backup = results.max_by_key(|result| result.started_at.clone()).cloned();

    let scheduled = match known {
        Ok(()) => start_and_prune(context, schedule, &backups, &mut status).await,
        unknown => unknown,
    };
    let drill_outcome = drill::reconcile(context, schedule, &mut status).await;
    let archive_outcome = archiver::reconcile(context, schedule).await;

    let generation = schedule.metadata.generation;
    let now_s = context.clock.now_s();
    let conditions = Conditions { before: &before.conditions, generation, now_s };
    status.conditions = vec![ready(schedule, &scheduled, &backups, &conditions), backed_up(&backups, &conditions)];
    status.conditions.extend(drill::condition(schedule, &status, &drill_outcome, &conditions));
    status.conditions.extend(archiver::condition(&archive_outcome, &conditions));
    let hibernates =
        cluster_of(context, schedule, &schedule.spec.cluster).is_ok_and(|cluster| cluster.spec.maintenance.hibernate);
    status.conditions.extend(unready(&status.conditions, hibernates, &conditions));

    if status != before && status::write(context, schedule, &status).await? {
        context.recorder.send(schedule, events(&before, &status, &conditions)).await;
    }
    scheduled?;
    drill_outcome?;
    archive_outcome?;
    Ok(())
}

/// The backups with the schedule's label, the newest first. Users may add their own.
fn backups_of(context: &Context, schedule: &DynamoBackupSchedule) -> Vec<Arc<DynamoBackup>> {
    let mut backups = context.caches.backups.within(&schedule.namespace().unwrap_or_default());
    backups.retain(|backup| {
        backup.labels().get(LABEL_SCHEDULE) == schedule.metadata.name.as_ref()
            && backup.spec.cluster == schedule.spec.cluster
    });
    backups.sort_by_key(|backup| Reverse((backup.creation_timestamp(), backup.name_any())));
    backups
}

/// Creates the backup that is due, and deletes the backup objects that are old or outdated.
async fn start_and_prune(
    context: &Context,
    schedule: &DynamoBackupSchedule,
    backups: &[Arc<DynamoBackup>],
    status: &mut Status,
) -> Result<(), ReportedError> {
    let spec = &schedule.spec;
    let now_s = context.clock.now_s();
    let calendar = Calendar::new(&spec.schedule, &spec.time_zone)?;
    if !spec.pause {
        status.next_schedule_time = calendar.after(now_s).map(time);
    }

    let owned: Vec<&DynamoBackup> =
        backups.iter().map(Arc::as_ref).filter(|backup| is_owned_by(*backup, schedule)).collect();
    let runs: Vec<Run> = owned.iter().map(|backup| run_of(backup, schedule)).collect();
    let cluster = cluster_of(context, schedule, &spec.cluster);
    let restored = cluster.as_deref().ok().filter(|cluster| Record::cached(context, cluster).filled().is_some());
    let restored_s = restored.map(created_s);
    let due = due(schedule, &calendar, status.last_schedule_time.as_ref(), restored_s, now_s);
    let plan = backups::schedule(due, &runs, spec.history_limit as usize);

    for index in plan.delete {
        delete(context, owned[index]).await?;
        if runs[index] == Run::Outdated {
            // Its time is due again.
            status.last_schedule_time = None;
        }
    }

    // Old backup objects are deleted even without the cluster.
    cluster?;
    if let Some(due_s) = plan.start {
        // The name has the scheduled time, so a repeated attempt creates no second backup.
        let name = format!("{}-{}", schedule.name_any(), time(due_s).0.strftime("%Y%m%d-%H%M%S"));
        let mut backup = DynamoBackup { metadata: child(schedule, name), spec: spec.backup(), status: None };
        if Some(due_s) == restored_s {
            // The restore may have been the wrong one, and the next attempt needs the older backups.
            backup.spec.retention = None;
        }
        unless_stale(api(context, schedule).create(&PostParams::default(), &backup).await)?;
        status.last_schedule_time = Some(time(due_s));
    }
    Ok(())
}

/// The scheduled time that needs a backup or a drill now.
pub(super) fn due(
    schedule: &DynamoBackupSchedule,
    calendar: &Calendar,
    last: Option<&Time>,
    restored_s: Option<u64>,
    now_s: u64,
) -> Option<u64> {
    if schedule.spec.pause {
        return None;
    }
    let timing = Timing {
        created_s: created_s(schedule),
        immediate: schedule.spec.immediate,
        restored_s,
        latest_s: calendar.latest(now_s),
        last_run_s: last.map(seconds),
    };
    timing.due()
}

/// The metadata of an object that is deleted with the schedule.
pub(super) fn child(schedule: &DynamoBackupSchedule, name: String) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        labels: Some([(LABEL_SCHEDULE.to_owned(), schedule.name_any())].into()),
        owner_references: Some(schedule.controller_owner_ref(&()).into_iter().collect()),
        ..ObjectMeta::default()
    }
}

/// A backup as the planner sees it.
fn run_of(backup: &DynamoBackup, schedule: &DynamoBackupSchedule) -> Run {
    let mut wanted = schedule.spec.backup();
    // The backup after a restore has no retention, and that does not make it outdated.
    if backup.spec.retention.is_none() {
        wanted.retention = None;
    }
    match backup.phase() {
        Phase::Pending if backup.spec != wanted => Run::Outdated,
        Phase::Pending | Phase::Running => Run::Active,
        Phase::Completed => Run::Completed,
        Phase::Failed => Run::Failed,
    }
}

/// The condition `Ready`: whether backups start as scheduled.
fn ready(
    schedule: &DynamoBackupSchedule,
    scheduled: &Result<(), ReportedError>,
    backups: &[Arc<DynamoBackup>],
    conditions: &Conditions<'_>,
) -> Condition {
    if schedule.spec.pause {
        // It is as its spec says. Otherwise helm could not pause it.
        return conditions.make(
            condition::READY,
            Some(true),
            PAUSED,
            "spec.pause is true: no backup and no drill starts",
        );
    }
    let mut pending =
        backups.iter().filter(|backup| backup.phase() == Phase::Pending && is_owned_by(&***backup, schedule));
    let blocked = pending.find_map(|backup| {
        let why = backup.progress().filter(|why| !single::TRANSIENT_REASONS.contains(&why.reason.as_str()))?;
        Some(reported_error(&why.reason, format!("DynamoBackup {} can't start: {}", backup.name_any(), why.message)))
    });
    match scheduled.clone().err().or(blocked) {
        Some(why) => conditions.failing(condition::READY, &why),
        None => conditions.make(condition::READY, Some(true), "Scheduled", "backups start as scheduled"),
    }
}

/// The condition `Reconciling` or `Stalled`, if backups, drills or the archiver can't start. How a backup or a drill
/// has ended says nothing about the spec.
fn unready(all: &[Condition], hibernates: bool, conditions: &Conditions<'_>) -> Option<Condition> {
    let unmet = all.iter().find(|condition| match condition.type_.as_str() {
        condition::READY => !condition.is_true(),
        condition::ARCHIVING => condition.is_false() || (!condition.is_true() && !hibernates),
        condition::DRILL_PASSED => condition.is_false() && condition.reason != drill::FAILED,
        _ => false,
    })?;
    Some(conditions.unready(unmet, unmet.is_false().then_some(TIMEOUT_S)))
}

/// The condition `BackedUp`: how the last backup has ended. It outlasts that backup's object.
fn backed_up(backups: &[Arc<DynamoBackup>], conditions: &Conditions<'_>) -> Condition {
    let kind = condition::BACKED_UP;
    let last = backups.iter().find(|backup| backup.phase().is_final()).and_then(|backup| backup.progress());
    match last.or(status::find(conditions.before, kind)).filter(|last| last.status != "Unknown") {
        Some(last) => conditions.make(kind, Some(last.is_true()), &last.reason, &last.message),
        None => conditions.make(kind, None, "NoBackupYet", "no backup has ended yet"),
    }
}

fn events(before: &Status, after: &Status, conditions: &Conditions<'_>) -> Vec<Notice> {
    let mut notices = Vec::new();
    if after.last_schedule_time != before.last_schedule_time
        && let Some(due) = &after.last_schedule_time
    {
        notices.push(Notice::normal("BackupCreated", format!("created the backup that was due at {}", due.0)));
    }
    if after.drill_cluster != before.drill_cluster
        && let Some(name) = &after.drill_cluster
    {
        notices.push(Notice::normal("DrillStarted", format!("restoring the newest state into DynamoCluster {name}")));
    }
    if after.last_drill != before.last_drill
        && let Some(drill) = &after.last_drill
    {
        notices.push(if drill.passed {
            Notice::normal("DrillPassed", &drill.message)
        } else {
            Notice::warning("DrillFailed", &drill.message)
        });
    }

    for condition in &after.conditions {
        let is_paused = condition.reason == PAUSED;
        // A failed drill has its event above.
        let is_problem = condition.is_false() && condition.reason != drill::FAILED;
        if (is_problem || is_paused) && conditions.is_news(condition) {
            notices.push(Notice::of_condition(condition, !is_paused));
        }
    }
    notices
}
