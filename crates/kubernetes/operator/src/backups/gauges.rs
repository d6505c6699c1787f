//! The metrics of backups and drills. They come from the objects' status, so an operator that restarts has them at
//! once.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_crd::{
    DynamoBackup, DynamoBackupSchedule,
    backup::{LABEL_SCHEDULE, Summary, condition},
    status::ConditionExt,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use metrics::describe_gauge;

use super::{calendar::Calendar, created_s, seconds, status::find};
use crate::gauges::Samples;

pub(crate) fn describe() {
    for (name, help) in [
        ("dynamo_backup_last_success_timestamp_seconds", "When the last complete backup began"),
        ("dynamo_backup_last_success_duration_seconds", "How long the last complete backup took"),
        ("dynamo_backup_last_success_keys", "Keys in the last complete backup"),
        ("dynamo_backup_last_success_bytes", "Size of the keys and values in the last complete backup"),
        ("dynamo_backup_last_success_stored_bytes", "Size of the stored objects that the last complete backup uses"),
        ("dynamo_backup_overdue_timestamp_seconds", "The second scheduled time after the last complete backup"),
        ("dynamo_backup_failed", "1 if the schedule's last backup failed"),
        ("dynamo_backup_paused", "1 if the schedule is paused"),
        (
            "dynamo_backup_archiver_failed",
            "1 if the schedule's archiver can't start, keeps failing, or makes no progress",
        ),
        ("dynamo_backup_drill_last_success_timestamp_seconds", "When a restore drill last passed"),
        ("dynamo_backup_drill_failed", "1 if the last restore drill failed, or drills can't start"),
    ] {
        describe_gauge!(name, help);
    }
}

/// One schedule's gauges.
struct Gauges {
    labels: [(&'static str, String); 3],
    samples: Samples,
}

impl Gauges {
    fn new(namespace: Option<String>, cluster: &str, schedule: String) -> Gauges {
        let labels =
            [("namespace", namespace.unwrap_or_default()), ("cluster", cluster.to_owned()), ("schedule", schedule)];
        Gauges { labels, samples: Samples::default() }
    }

    fn set(&mut self, name: &'static str, value: Option<u64>) {
        if let Some(value) = value {
            self.samples.set(name, &self.labels, value as f64);
        }
    }

    fn set_last_success(&mut self, last: &Summary) {
        let started = optional_seconds(&last.started_at);
        let finished = optional_seconds(&last.finished_at);
        let took = started.zip(finished).map(|(started, finished)| finished.saturating_sub(started));
        self.set("dynamo_backup_last_success_timestamp_seconds", started);
        self.set("dynamo_backup_last_success_duration_seconds", took);
        self.set("dynamo_backup_last_success_keys", last.keys);
        self.set("dynamo_backup_last_success_bytes", last.bytes);
        self.set("dynamo_backup_last_success_stored_bytes", last.stored_bytes);
    }
}

fn optional_seconds(time: &Option<Time>) -> Option<u64> {
    time.as_ref().map(seconds)
}

pub(super) fn of_schedule(schedule: &DynamoBackupSchedule) -> Samples {
    let spec = &schedule.spec;
    let status = schedule.status.clone().unwrap_or_default();
    let mut gauges = Gauges::new(schedule.namespace(), &spec.cluster, schedule.name_any());
    let last = status.last_backup.unwrap_or_default();
    gauges.set_last_success(&last);
    // A schedule that can't be read never runs, so it is overdue at once.
    let since_s = optional_seconds(&last.finished_at).unwrap_or(created_s(schedule));
    let calendar = Calendar::new(&spec.schedule, &spec.time_zone).ok();
    // One scheduled time may pass without a backup, and the second one may not.
    let overdue_s = calendar.and_then(|calendar| calendar.after(calendar.after(since_s)?));
    gauges.set("dynamo_backup_overdue_timestamp_seconds", overdue_s.or(Some(since_s)));

    let is_false = |kind| find(&status.conditions, kind).map(|condition| u64::from(condition.is_false()));
    gauges.set("dynamo_backup_failed", is_false(condition::BACKED_UP));
    gauges.set("dynamo_backup_paused", Some(spec.pause.into()));
    gauges.set("dynamo_backup_archiver_failed", is_false(condition::ARCHIVING).or(Some(0)));
    gauges.set("dynamo_backup_drill_failed", is_false(condition::DRILL_PASSED));
    gauges.set("dynamo_backup_drill_last_success_timestamp_seconds", optional_seconds(&status.last_passed_drill_time));
    gauges.samples
}

/// Shows each cluster's last complete backup outside of a schedule. `backups` has the oldest first.
pub(super) fn of_single_backups(backups: &[Arc<DynamoBackup>]) {
    let single = backups.iter().filter(|backup| !backup.labels().contains_key(LABEL_SCHEDULE));
    let last: BTreeMap<_, _> =
        single.filter_map(|backup| Some(((backup.namespace(), &backup.spec.cluster), backup.result()?))).collect();
    for ((namespace, cluster), result) in last {
        let mut gauges = Gauges::new(namespace, cluster, String::new());
        gauges.set_last_success(result);
        gauges.samples.export();
    }
}
