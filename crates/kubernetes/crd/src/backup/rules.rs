//! The validation rules of backups, schedules and `spec.bootstrap`.

use crate::rules::{Check, LABELS_OF_OTHERS, always, on_change};

/// The rules of `DynamoBackup` and `DynamoBackupSchedule`.
pub const ALL: &[Check] = &[
    BACKUP_NAME,
    BACKUP_IS_FIXED,
    SCHEDULE_NAME,
    CLUSTER_IS_FIXED,
    CRON_HAS_FIVE_FIELDS,
    ONE_LOCATION,
    RETENTION_HAS_A_RULE,
    LABELS_OF_OTHERS,
];

/// The Job is called NAME-backup, and that is a label value of up to 63 characters.
pub const BACKUP_NAME: Check = always(
    "backup name",
    "",
    "size(self.metadata.name) <= 56",
    "the name of a DynamoBackup is part of its Job's name: use up to 56 characters",
);

/// The status describes the backup that the spec asked for.
pub const BACKUP_IS_FIXED: Check = on_change(
    "backup is fixed",
    "",
    "self == oldSelf",
    "the spec of a DynamoBackup cannot change: create another DynamoBackup",
);

/// Its backups are called NAME-YYYYMMDD-HHMMSS.
pub const SCHEDULE_NAME: Check = always(
    "schedule name",
    "",
    "size(self.metadata.name) <= 40",
    "the name of a DynamoBackupSchedule is part of its backups' names: use up to 40 characters",
);

/// The status and the metrics describe one cluster.
pub const CLUSTER_IS_FIXED: Check = on_change(
    "cluster is fixed",
    ".cluster",
    "self.cluster == oldSelf.cluster",
    "the cluster of a schedule cannot change: create another DynamoBackupSchedule",
);

/// Some other operators expect seconds in a sixth field. The operator checks the values of the fields.
pub const CRON_HAS_FIVE_FIELDS: Check = always(
    "cron has five fields",
    "",
    "self.matches('^ *(@(hourly|daily|weekly|monthly|yearly)|[^ ]+( +[^ ]+){4}) *$')",
    "a schedule has five fields (minute, hour, day, month, weekday) and no seconds: write it like '30 2 * * *', or use \
     @hourly, @daily, @weekly or @monthly",
);

/// A location is one place.
pub const ONE_LOCATION: Check = always(
    "one location",
    "",
    "(has(self.s3) ? 1 : 0) + (has(self.azure) ? 1 : 0) + (has(self.gcs) ? 1 : 0) + (has(self.volume) ? 1 : 0) == 1",
    "backups are in one place: set exactly one of s3, azure, gcs and volume",
);

/// An empty retention could mean "keep nothing".
pub const RETENTION_HAS_A_RULE: Check = always(
    "retention has a rule",
    "",
    "has(self.keepLast) || has(self.keepWithin)",
    "retention has no rule: set keepLast or keepWithin, or leave retention out to keep all backups",
);

/// The operator would ignore it. A user may put it back if it was removed during the restore.
pub const BOOTSTRAP_IS_FOR_NEW_CLUSTERS: Check = on_change(
    "bootstrap is for new clusters",
    ".spec.bootstrap",
    "!has(self.spec.bootstrap) || has(oldSelf.spec.bootstrap) || (has(self.status) && has(self.status.conditions) && \
     self.status.conditions.exists(c, c.reason == 'RestoreIncomplete'))",
    "bootstrap fills only a new cluster: create another DynamoCluster with it, or restore into this one with dynamo \
     backup restore",
);

/// Only the restore from an archive has these choices.
pub const CHOICES_NEED_A_TIME: Check = always(
    "choices need a time",
    "",
    "has(self.time) || !(has(self.history) || (has(self.allowPartial) && self.allowPartial) || \
     (has(self.ignoreClocks) && self.ignoreClocks))",
    "history, allowPartial and ignoreClocks are for a restore from the archive: set time, or remove them",
);

/// Without a zone, a restore could be hours off.
pub const TIME_HAS_A_ZONE: Check = always(
    "time has a zone",
    "",
    "self.matches('^(latest|[0-9]{4}(-[0-9]{2}){2}T[0-9]{2}(:[0-9]{2}){2}([.][0-9]+)?(Z|[-+][0-9]{2}:[0-9]{2}))$')",
    "this is no time with a zone: write 2027-01-15T08:00:00Z, 2027-01-15T09:00:00+01:00 or latest",
);
