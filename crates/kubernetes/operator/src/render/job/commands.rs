//! The constructors of [`Task`]: for each kind of work, the arguments of `dynamo` and the role in the cluster.

use dynamo_crd::{
    ClientRole, DynamoBackup, DynamoBackupSchedule, DynamoCluster, DynamoTrigger, Region,
    backup::{Coverage, JobSettings, RestoreFrom},
    names,
};
use kube::{Resource, ResourceExt};

use super::{LINKS_DIR, Task};
use crate::render::{self, RenderInputs, location::url};

/// A running cluster of which a backup or an archive is made.
#[derive(Debug)]
pub struct BackupSource<'a> {
    /// The resource.
    pub cluster: &'a DynamoCluster,
    /// The nodes' name for their cluster.
    pub cluster_name: &'a str,
    /// The nodes' image.
    pub image: &'a str,
    /// Whether the cluster was restored from the destination, so that it may continue the backups there.
    pub continues: bool,
}

/// `--flag=VALUE` for each value. An `Option` gives one flag, or none.
pub(in crate::render) fn flags<T: std::fmt::Display>(flag: &str, values: impl IntoIterator<Item = T>) -> Vec<String> {
    values.into_iter().map(|value| format!("--{flag}={value}")).collect()
}

/// `--flag` for each switch that is on.
fn switches(all: &[(&str, bool)]) -> Vec<String> {
    all.iter().filter(|(_, on)| *on).map(|(flag, _)| format!("--{flag}")).collect()
}

impl<'a> Task<'a> {
    /// Writes a backup.
    pub fn backup(backup: &'a DynamoBackup, id: &str, source: &BackupSource<'a>) -> Self {
        let BackupSource { cluster, cluster_name, image, continues } = *source;
        let spec = &backup.spec;
        let retention = backup.spec.retention.clone().unwrap_or_default();
        let args = [
            vec!["create".to_owned(), format!("--to={}", url(&spec.destination)), format!("--id={id}")],
            flags("bucket", &spec.buckets),
            flags("table", &spec.tables),
            flags("keep-last", retention.keep_last),
            flags("keep-within", retention.keep_within),
            switches(&[
                ("full", spec.full),
                ("all-nodes", spec.coverage == Coverage::AllNodes),
                ("best-effort", spec.coverage == Coverage::BestEffort),
                ("new-cluster", spec.new_cluster || continues),
            ]),
        ];
        Task {
            name: names::backup_job(&backup.name_any()),
            cluster,
            cluster_name: cluster_name.to_owned(),
            image: image.to_owned(),
            role: ClientRole::Backup,
            location: Some(&spec.destination),
            settings: &spec.job,
            owner: backup.controller_owner_ref(&()),
            request: None,
            links: &[],
            trigger: None,
            wants_standby: false,
            args: args.concat(),
        }
    }

    /// Fills a new cluster. An earlier attempt may have written a part of another backup, so the backup wins, and keys
    /// that it lacks are deleted.
    pub fn restore(from: &'a RestoreFrom, inputs: &RenderInputs<'a>) -> Self {
        // After an earlier attempt the command would not take the cluster for a new one, and would ask for a time.
        let time = match (&from.time, &from.backup) {
            (None, None) => Some("latest"),
            (time, _) => time.as_deref(),
        };
        let args = [
            vec!["restore".to_owned(), format!("--from={}", url(&from.source)), "--winner=backup".to_owned()],
            flags("backup", &from.backup),
            flags("at", time),
            flags("history", from.history),
            switches(&[("delete-new", true), ("yes", true), ("verify", from.verify), ("no-ttl", from.disable_ttl)]),
            switches(&[
                ("allow-partial", from.allow_partial),
                ("ignore-clocks", from.ignore_clocks),
                ("if-any", from.optional),
            ]),
        ];
        Task {
            name: names::restore_job(&inputs.resource()),
            cluster: inputs.cluster,
            cluster_name: inputs.name.to_owned(),
            image: render::image(inputs),
            role: ClientRole::Restore,
            location: Some(&from.source),
            settings: &from.job,
            owner: Some(render::owner(inputs.cluster)),
            request: Some(from),
            links: &[],
            trigger: None,
            wants_standby: false,
            args: args.concat(),
        }
    }

    /// Runs a schedule's archiver, or ends the archive if the schedule has none. It restores tables on the API's
    /// orders, so it has the role for that.
    pub fn archive(schedule: &'a DynamoBackupSchedule, source: &BackupSource<'a>) -> Self {
        let BackupSource { cluster, cluster_name, image, continues } = *source;
        let spec = &schedule.spec;
        let name = schedule.name_any();
        let args = [
            vec!["archive".to_owned(), format!("--to={}", url(&spec.destination))],
            flags("keep", spec.archive.as_ref().map(|archive| &archive.keep)),
            switches(&[
                ("all-tables", spec.archive.as_ref().is_some_and(|archive| archive.all_tables)),
                ("new-cluster", continues),
                ("end", spec.archive.is_none()),
            ]),
        ];
        Task {
            name: if spec.archive.is_some() { names::archiver(&name) } else { names::archive_end_job(&name) },
            cluster,
            cluster_name: cluster_name.to_owned(),
            image: image.to_owned(),
            role: ClientRole::Restore,
            location: Some(&spec.destination),
            settings: &spec.job,
            owner: schedule.controller_owner_ref(&()),
            request: None,
            links: &[],
            trigger: None,
            wants_standby: false,
            args: args.concat(),
        }
    }

    /// Runs a region's replicator.
    pub fn replicate(region: &'a Region, cluster: &'a DynamoCluster, cluster_name: &str, image: &str) -> Self {
        let secured = region.links.iter().filter(|link| link.secret_name.is_some());
        let args = [
            flags("region", [&region.name]),
            flags("link", region.links.iter().map(|link| format!("{}={}", link.name, link.endpoint))),
            flags("credentials", secured.map(|link| format!("{0}={LINKS_DIR}/{0}", link.name))),
        ];
        Task {
            name: names::replicator(&cluster.name_any()),
            cluster,
            cluster_name: cluster_name.to_owned(),
            image: image.to_owned(),
            role: ClientRole::Restore,
            location: None,
            settings: &region.replicator,
            owner: Some(render::owner(cluster)),
            request: None,
            links: &region.links,
            trigger: None,
            wants_standby: region.standby != Some(false),
            args: args.concat(),
        }
    }

    /// Runs a trigger. It has an access key, and no role in the cluster.
    pub fn trigger(
        trigger: &'a DynamoTrigger,
        settings: &'a JobSettings,
        cluster: &'a DynamoCluster,
        image: &str,
    ) -> Self {
        let spec = &trigger.spec;
        let position = spec.starting_position.map(|position| serde_json::json!(position));
        let args = [
            vec![trigger.name_any(), format!("--table={}", spec.table)],
            flags("starting-position", position.as_ref().and_then(serde_json::Value::as_str)),
            flags("batch-size", spec.batch_size),
            flags("maximum-batching-window-in-seconds", spec.maximum_batching_window_in_seconds),
            flags("maximum-retry-attempts", spec.maximum_retry_attempts),
            flags("maximum-record-age-in-seconds", spec.maximum_record_age_in_seconds),
            switches(&[("bisect-batch-on-function-error", spec.bisect_batch_on_function_error)]),
            flags("function-response-types", &spec.function_response_types),
            flags(
                "filter",
                spec.filter_criteria.iter().flat_map(|criteria| &criteria.filters).map(|filter| &filter.pattern),
            ),
            flags("timeout", spec.timeout_seconds),
            flags("concurrency", spec.concurrency),
            flags("parallelization-factor", spec.parallelization_factor),
            flags("grace", spec.grace_seconds.map(|seconds| format!("{seconds}s"))),
            flags("start-after", &spec.start_after),
        ];
        Task {
            name: names::trigger(&trigger.name_any()),
            cluster,
            cluster_name: cluster.name_any(),
            image: image.to_owned(),
            role: ClientRole::Client,
            location: None,
            settings,
            owner: trigger.controller_owner_ref(&()),
            request: None,
            links: &[],
            trigger: Some(trigger),
            wants_standby: spec.standby != Some(false),
            args: args.concat(),
        }
    }
}
