//! Reads the state of a Job from the Job and its pods. The result of `dynamo backup` is its pod's termination message.

use dynamo_crd::backup::Summary;
use k8s_openapi::{
    api::{
        batch::v1::{Job, JobCondition},
        core::v1::Pod,
    },
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::ResourceExt;
use serde::Deserialize;

use super::{created_s, reported_error, seconds};
use crate::{
    render::job::EXIT_STALLED,
    status::{ReportedError, time},
    workloads::pods::{error, state},
};

/// The annotation of a Job with a recent time at which its pod ran. An evicted pod takes its own times with it.
pub(super) const ANNOTATION_RAN: &str = "dynamo-k8s.io/ran-at";
/// The annotation of a Job that has succeeded beside a sidecar, with the report of its program.
pub(super) const ANNOTATION_RESULT: &str = "dynamo-k8s.io/result";

/// How far a backup or a restore is.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Progress {
    /// It waits for something that passes by itself.
    Waiting(ReportedError),
    /// A pod runs, or the next attempt is about to start. The text says which.
    Running(String),
    Succeeded(Summary),
    Failed(ReportedError),
}

/// What `--report` writes after a success.
#[derive(Debug, Default, Deserialize)]
struct Report {
    backup: Option<String>,
    #[serde(default)]
    empty: bool,
    time: Option<Time>,
    started: Option<Time>,
    finished: Option<Time>,
    keys: Option<u64>,
    bytes: Option<u64>,
    stored_bytes: Option<u64>,
    written_bytes: Option<u64>,
    pruned: Option<u64>,
    warning: Option<String>,
}

/// The state of a Job. `pods` are its pods, the newest first.
pub(super) fn of(job: &Job, pods: &[Pod]) -> Progress {
    let name = job.name_any();
    let terminations = || pods.iter().filter_map(|pod| state(pod)?.terminated.as_ref());
    let annotated = job.annotations().get(ANNOTATION_RESULT);
    if annotated.is_some() || true_condition(job, "Complete").is_some() {
        let report = annotated.or_else(|| terminations().find(|end| end.exit_code == 0)?.message.as_ref());
        let report = report.and_then(|text| serde_json::from_str(text).ok());
        return Progress::Succeeded(summary(job, report.unwrap_or_default()));
    }

    let error = terminations().find(|end| end.exit_code != 0).map(error);
    if let Some(failed) = true_condition(job, "Failed") {
        return Progress::Failed(if terminations().any(|end| end.exit_code == EXIT_STALLED) {
            reported_error("TimedOut", format!("Job {name} made no progress within job.timeoutSeconds"))
        } else if failed.reason.as_deref() == Some("DeadlineExceeded") {
            reported_error("TimedOut", format!("Job {name} did not finish within job.timeoutSeconds"))
        } else {
            reported_error(
                "JobFailed",
                format!("Job {name} failed: {}", error.or(failed.message.clone()).unwrap_or_default()),
            )
        });
    }

    if pods.first().and_then(state).is_none_or(|state| state.waiting.is_some()) {
        return starting(&name);
    }
    Progress::Running(match error {
        Some(error) => format!("an attempt of Job {name} failed: {error}"),
        None => format!("Job {name} runs: kubectl logs job/{name} shows its progress"),
    })
}

/// When a pod of the Job last ran, or else when the Job was created. A pod that runs watches its own progress.
pub(super) fn last_ran_s(job: &Job, pods: &[Pod], now_s: u64) -> u64 {
    let ran_until = |pod: &Pod| {
        let state = state(pod)?;
        if state.running.is_some() {
            // The pod of a lost machine seems to run for ever.
            return Some(pod.metadata.deletion_timestamp.as_ref().map_or(now_s, seconds));
        }
        state.terminated.as_ref()?.finished_at.as_ref().map(seconds)
    };
    let annotated = job.annotations().get(ANNOTATION_RAN).and_then(|text| text.parse().ok());
    pods.iter().filter_map(ran_until).chain(annotated).fold(created_s(job), u64::max)
}

pub(super) fn starting(job: &str) -> Progress {
    Progress::Waiting(reported_error("Starting", format!("waiting for the pod of Job {job} to start")))
}

pub(super) fn has_ended(job: &Job) -> bool {
    true_condition(job, "Complete").or(true_condition(job, "Failed")).is_some()
        || job.annotations().contains_key(ANNOTATION_RESULT)
}

fn true_condition<'a>(job: &'a Job, kind: &str) -> Option<&'a JobCondition> {
    job.status.as_ref()?.conditions.iter().flatten().find(|found| found.type_ == kind && found.status == "True")
}

fn summary(job: &Job, report: Report) -> Summary {
    let status = job.status.clone().unwrap_or_default();
    // Kubernetes stores whole seconds. With a fraction, the status would differ from the stored one at each reconcile.
    let whole_seconds = |at: Time| time(seconds(&at));
    Summary {
        id: report.backup.filter(|id| !id.is_empty()),
        empty: report.empty,
        time: report.time.map(whole_seconds),
        started_at: report.started.or(status.start_time).map(whole_seconds),
        finished_at: report.finished.or(status.completion_time).map(whole_seconds),
        keys: report.keys,
        bytes: report.bytes,
        stored_bytes: report.stored_bytes,
        written_bytes: report.written_bytes,
        pruned: report.pruned,
        warning: report.warning,
    }
}
