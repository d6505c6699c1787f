//! The first data of a new cluster.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{JobSettings, Location, rules};

/// The first data of a new cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    /// The backup to restore. An edit restarts an unfinished restore, and has no effect after it.
    pub restore_from: RestoreFrom,
}

/// A backup to restore.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::CHOICES_NEED_A_TIME)]
pub struct RestoreFrom {
    /// Where the backup is: the `destination` of the DynamoBackup or schedule that wrote it.
    pub source: Location,
    /// The backup's id, from status.result.id of a DynamoBackup or from `dynamo backup list`. With `time`, it is
    /// the backup for what the archive lacks. Default: the newest.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100), regex(pattern = "^[A-Za-z0-9._-]+$"))]
    pub backup: Option<String>,
    /// Restores the DynamoDB tables from the source's archive as they were at this time, such as 2027-01-15T08:00:00Z,
    /// or at `latest`. Everything else comes from the last backup before that time. `latest` takes the newest backup
    /// instead if that is newer than the archive. Default: `latest`, unless `backup` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40))]
    #[x_kube(validation = rules::TIME_HAS_A_ZONE)]
    pub time: Option<String>,
    /// With `time`: the history of the archive to follow, as `dynamo backup list` numbers them. Default: the newest.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub history: Option<u32>,
    /// With `time`: whether to restore although a bucket or a table would be left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_partial: bool,
    /// With `time`: whether to restore although the cluster's clocks were in doubt at that time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_clocks: bool,
    /// Whether the cluster opens empty if the source holds no backup and no archive. So one manifest serves the first
    /// install and the recovery from a disaster. A source that can't be reached never counts as empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
    /// Whether the Job compares the cluster with the backup before the cluster opens.
    #[serde(default)]
    pub verify: bool,
    /// Whether DynamoDB tables are restored without their TTL setting, so that expired items stay. A DynamoTable then
    /// leaves TTL off, too, until you release it as its status says.
    #[serde(default)]
    pub disable_ttl: bool,
    /// The settings of the Job.
    #[serde(default)]
    pub job: JobSettings,
}
