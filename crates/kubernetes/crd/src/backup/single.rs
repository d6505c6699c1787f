//! The resource `DynamoBackup`: one backup.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{JobSettings, Location, Summary, rules};

/// What to back up, and where. It cannot change.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "dynamo-k8s.io",
    version = "v1alpha1",
    kind = "DynamoBackup",
    shortname = "dbk",
    category = "dynamo",
    namespaced,
    doc = "One backup of a DynamoCluster. Deleting this resource deletes no backup data.",
    derive = "PartialEq",
    status = "DynamoBackupStatus",
    validation = rules::BACKUP_NAME,
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Reason", type_ = "string", json_path = r#".status.conditions[?(@.type=="Complete")].reason"#),
    printcolumn(name = "Keys", type_ = "integer", json_path = ".status.result.keys"),
    printcolumn(name = "Stored bytes", type_ = "integer", json_path = ".status.result.storedBytes"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Id", type_ = "string", json_path = ".status.result.id", priority = 1)
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::BACKUP_IS_FIXED)]
pub struct DynamoBackupSpec {
    /// The name of a DynamoCluster in this namespace.
    #[schemars(length(max = 28), regex(pattern = "^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub cluster: String,
    /// Where the backup goes. Give each cluster a place of its own.
    pub destination: Location,
    /// The buckets to back up. Without buckets and tables, the backup has everything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub buckets: Vec<String>,
    /// The DynamoDB tables to back up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 255)))]
    pub tables: Vec<String>,
    /// Which nodes have to answer. `Quorum`: enough to see every acknowledged write of tables and strict buckets. A
    /// backup with a sloppy bucket is marked as partial if a node is down. `AllNodes`: all of them.
    /// `BestEffort`: any replica of each key, so the backup may lack acknowledged writes.
    #[serde(default)]
    pub coverage: Coverage,
    /// Whether to write all records, and share nothing with earlier backups.
    #[serde(default)]
    pub full: bool,
    /// Whether to accept a destination that holds the backups of another cluster. A cluster that was restored from the
    /// destination does not need this.
    #[serde(default)]
    pub new_cluster: bool,
    /// Which backups stay in the destination once this one is complete. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
    /// The settings of the Job.
    #[serde(default)]
    pub job: JobSettings,
}

/// Which nodes have to answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub enum Coverage {
    /// Enough to see every acknowledged write.
    #[default]
    Quorum,
    /// All nodes.
    AllNodes,
    /// Any replica of each key.
    BestEffort,
}

/// Which backups stay.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::RETENTION_HAS_A_RULE)]
pub struct Retention {
    /// Keeps this many of the newest backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100_000))]
    pub keep_last: Option<u32>,
    /// Keeps the backups of the last hours, days or weeks, such as 36h, 30d or 8w. A backup stays if either rule keeps
    /// it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 5), regex(pattern = "^[1-9][0-9]*[hdw]$"))]
    pub keep_within: Option<String>,
}

/// The state of the backup.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DynamoBackupStatus {
    /// The generation of the spec that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// How far the backup is. `Completed` and `Failed` are final.
    #[serde(default)]
    pub phase: Phase,
    /// `Complete`: the backup is whole. Until then its message says what the backup waits for. `Failed`: it has ended
    /// without success. `Ready`, `Reconciling` and `Stalled` say the same to tools such as helm.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The id and the figures of the complete backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<Summary>,
}

/// How far a backup is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// Its pod has not started.
    #[default]
    Pending,
    /// Its pod runs.
    Running,
    /// It is whole.
    Completed,
    /// It has ended without success.
    Failed,
}

impl Phase {
    /// Whether the backup has ended.
    pub fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Failed)
    }
}

impl DynamoBackup {
    /// How far the backup is.
    pub fn phase(&self) -> Phase {
        self.status.as_ref().map(|status| status.phase).unwrap_or_default()
    }

    /// The condition `Complete`. Its reason and message explain the phase.
    pub fn progress(&self) -> Option<&Condition> {
        self.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == super::condition::COMPLETE)
    }

    /// The id and the figures, once the backup is complete.
    pub fn result(&self) -> Option<&Summary> {
        self.status.as_ref()?.result.as_ref()
    }
}
