//! The resource `DynamoBackupSchedule`: backups at fixed times, and drills that prove that they can be restored.

use k8s_openapi::{
    api::core::v1::ResourceRequirements,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use super::{Coverage, DynamoBackupSpec, JobSettings, Location, Retention, Summary, rules};

/// When to back up what, and where. An edit applies to the backups that have not started.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "dynamo-k8s.io",
    version = "v1alpha1",
    kind = "DynamoBackupSchedule",
    shortname = "dbs",
    category = "dynamo",
    namespaced,
    doc = "Backups of a DynamoCluster at fixed times. Deleting this resource deletes no backup data.",
    derive = "PartialEq",
    status = "DynamoBackupScheduleStatus",
    validation = rules::SCHEDULE_NAME,
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Status", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Backup", type_ = "string", json_path = r#".status.conditions[?(@.type=="BackedUp")].reason"#),
    printcolumn(name = "Last good", type_ = "date", json_path = ".status.lastBackup.startedAt"),
    printcolumn(name = "Drill", type_ = "string", json_path = r#".status.conditions[?(@.type=="DrillPassed")].reason"#),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Time zone", type_ = "string", json_path = ".spec.timeZone", priority = 1),
    printcolumn(name = "Next", type_ = "string", json_path = ".status.nextScheduleTime", priority = 1),
    printcolumn(
        name = "Archive", type_ = "string", json_path = r#".status.conditions[?(@.type=="Archiving")].reason"#,
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::CLUSTER_IS_FIXED)]
pub struct DynamoBackupScheduleSpec {
    /// The name of a DynamoCluster in this namespace. It cannot change.
    #[schemars(length(max = 28), regex(pattern = "^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub cluster: String,
    /// When backups start, in cron's five fields (minute, hour, day, month, weekday), such as `30 2 * * *`. `@hourly`,
    /// `@daily`, `@weekly` and `@monthly` work, too. One backup makes up for all times that were missed.
    #[schemars(length(max = 256))]
    #[x_kube(validation = rules::CRON_HAS_FIVE_FIELDS)]
    pub schedule: String,
    /// The IANA time zone of schedule and drill.schedule, such as Europe/Berlin.
    #[serde(default = "utc")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,
    /// Whether the first backup starts at once, and the first drill right after it.
    #[serde(default)]
    pub immediate: bool,
    /// If true, no backup and no drill starts. Those that have begun continue, and so does the archiver.
    #[serde(default)]
    pub pause: bool,
    /// Where the backups go. Give each schedule a place of its own.
    pub destination: Location,
    /// The buckets to back up. Without buckets and tables, the backups have everything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub buckets: Vec<String>,
    /// The DynamoDB tables to back up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 255)))]
    pub tables: Vec<String>,
    /// Which nodes have to answer, as in a DynamoBackup.
    #[serde(default)]
    pub coverage: Coverage,
    /// Which backups stay in the destination. Only a complete backup removes older ones. Default: all stay. With
    /// a drill, at least the last two stay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
    /// How many completed DynamoBackup objects stay in Kubernetes, and how many failed ones. It does not affect the
    /// backups in the destination.
    #[serde(default = "three")]
    #[schemars(range(min = 1, max = 100))]
    pub history_limit: u32,
    /// The settings of the Jobs.
    #[serde(default)]
    pub job: JobSettings,
    /// Runs an archiver, so that DynamoDB tables can be restored to any second. `{}` switches it on for all tables.
    /// Removing the field switches recovery off for all tables, and keeps what is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<Archive>,
    /// Restores the newest backup, or the archive's latest time, into a temporary cluster, verifies it, and deletes
    /// that cluster. The operator's chart must list this namespace in drills.namespaces.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drill: Option<Drill>,
}

/// The settings of the archiver. Its pod also has those of `job`, except the timeout.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Archive {
    /// If false, it archives only the tables that ask for it with UpdateContinuousBackups.
    #[serde(default = "yes")]
    pub all_tables: bool,
    /// How far back a table can be restored, such as 36h, 7d or 8w. A table that asks has its own period.
    #[serde(default = "five_weeks")]
    #[schemars(length(max = 5), regex(pattern = "^[1-9][0-9]*[hdw]$"))]
    pub keep: String,
}

/// The settings of restore drills.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Drill {
    /// When drills start, in the same form as the schedule of backups.
    #[schemars(length(max = 256))]
    #[x_kube(validation = rules::CRON_HAS_FIVE_FIELDS)]
    pub schedule: String,
    /// The number of nodes of the temporary cluster. It keeps one copy of each key.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = 64))]
    pub replicas: u32,
    /// The size of each node's volume. Default: enough for one copy of all that fits into the backed-up cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = crate::rules::SIZE_IS_A_SIZE)]
    pub storage_size: Option<String>,
    /// The storage class of the volumes. Default: that of the backed-up cluster. A class with the reclaim policy Retain
    /// leaves a PersistentVolume behind after each drill.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
    /// The CPU and memory of each node. Default: those of the backed-up cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// After how many seconds without progress a drill fails and its cluster is deleted. The default is six hours.
    #[serde(default = "six_hours")]
    #[schemars(range(min = 10, max = 2_592_000))]
    pub timeout_seconds: u32,
}

fn utc() -> String {
    "UTC".to_owned()
}

fn yes() -> bool {
    true
}

fn five_weeks() -> String {
    "35d".to_owned()
}

fn one() -> u32 {
    1
}

fn three() -> u32 {
    3
}

fn six_hours() -> u32 {
    21_600
}

impl DynamoBackupScheduleSpec {
    /// The spec of one backup of this schedule.
    pub fn backup(&self) -> DynamoBackupSpec {
        let Self { cluster, destination, buckets, tables, coverage, retention, job, .. } = self.clone();
        // A backup that starts together with a drill must not remove the one that the drill is about to read.
        let least = self.drill.as_ref().map(|_| 2);
        let retention = retention.map(|rules| Retention { keep_last: rules.keep_last.max(least), ..rules });
        DynamoBackupSpec { cluster, destination, buckets, tables, coverage, retention, job, ..Default::default() }
    }
}

/// The state of the schedule.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DynamoBackupScheduleStatus {
    /// The generation of the spec that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`: the schedule starts backups, or is paused. `BackedUp`: the last backup that ended is complete.
    /// `DrillPassed`: the last drill restored and verified a backup. `Archiving`: the archiver runs. `Reconciling` or
    /// `Stalled`: backups, drills or the archiver can't start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The last scheduled time for which a backup was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_schedule_time: Option<Time>,
    /// When the next backup is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_schedule_time: Option<Time>,
    /// The last complete backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<Summary>,
    /// The name of the temporary DynamoCluster, while a drill runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drill_cluster: Option<String>,
    /// The last drill that ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_drill: Option<DrillResult>,
    /// When a drill last passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_passed_drill_time: Option<Time>,
}

/// How a drill ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrillResult {
    /// Whether the backup was restored and verified.
    pub passed: bool,
    /// What was restored, or why the drill failed.
    pub message: String,
    /// The time for which the drill was scheduled.
    pub scheduled_at: Time,
    /// When the drill ended.
    pub finished_at: Time,
    /// The backup's id and the figures of its restore, if that succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<Summary>,
}
