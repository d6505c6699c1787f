//! The custom resources `DynamoBackup` and `DynamoBackupSchedule`, and `spec.bootstrap` of a cluster.

mod bootstrap;
mod job;
mod location;
pub mod rules;
mod schedule;
mod single;

pub use bootstrap::{Bootstrap, RestoreFrom};
pub use job::{JobSettings, Summary};
pub use location::{AzureLocation, GcsLocation, Location, S3Addressing, S3Location, VolumeLocation};
pub use schedule::{
    Archive, Drill, DrillResult, DynamoBackupSchedule, DynamoBackupScheduleSpec, DynamoBackupScheduleStatus,
};
pub use single::{Coverage, DynamoBackup, DynamoBackupSpec, DynamoBackupStatus, Phase, Retention};

/// The label that names the schedule of a DynamoBackup or of a drill's cluster.
pub const LABEL_SCHEDULE: &str = "dynamo-k8s.io/schedule";

/// The reason of a paused schedule's condition `Ready`.
pub const PAUSED: &str = "Paused";

/// The types of conditions. Scripts compare them, so they are never renamed.
pub mod condition {
    pub use crate::status::readiness::READY;

    /// Of a backup: it is whole and can be restored.
    pub const COMPLETE: &str = "Complete";
    /// Of a backup: it has ended without success.
    pub const FAILED: &str = "Failed";
    /// Of a schedule: the last backup that ended is complete.
    pub const BACKED_UP: &str = "BackedUp";
    /// Of a schedule: the last drill restored and verified a backup.
    pub const DRILL_PASSED: &str = "DrillPassed";
    /// Of a schedule with `archive`: the archiver runs.
    pub const ARCHIVING: &str = "Archiving";
    /// Of a cluster with `spec.bootstrap`: the backup is restored.
    pub const RESTORED: &str = "Restored";
}
