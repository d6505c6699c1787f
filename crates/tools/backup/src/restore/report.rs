//! What a restore is asked to do, and what it reports.

use dynamo_wire::v1::NodeStatus;
use serde::Serialize;

use crate::{
    Label, Selection, Summary,
    error::{Result, refuse},
};

/// What to restore.
#[derive(Debug, Clone, Default)]
pub struct RestoreOptions {
    /// The backup's ID. By default the newest backup that has the selected datasets.
    pub backup: Option<String>,
    /// Which of the backup's buckets and tables to restore.
    pub selection: Selection,
    /// Another name for the only selected dataset. A table is created under it with expiry switched off.
    pub rename: Option<String>,
    /// Creates DynamoDB tables with expiry switched off.
    pub no_ttl: bool,
    /// Leaves out the keys of damaged parts.
    pub skip_damaged: bool,
    /// The target's nodes. If this is empty, their disk space is not checked.
    pub nodes: Vec<NodeStatus>,
}

/// Which value a key gets that differs between the backup and the cluster. Missing keys come back in both cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Winner {
    /// That of the backup.
    Backup,
    /// It keeps its value.
    Cluster,
}

/// How the keys of a dataset differ between the backup and the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// In both, with equal values.
    pub unchanged: u64,
    /// In both, with different values.
    pub changed: u64,
    /// Only in the backup.
    pub deleted: u64,
    /// Only in the cluster.
    pub new: u64,
}

/// The comparison of one dataset.
#[derive(Debug, Clone, Serialize)]
pub struct DatasetPlan {
    /// Its name in the backup.
    pub source: Label,
    /// Its name in the cluster.
    pub target: Label,
    /// Whether the cluster has it.
    pub exists: bool,
    /// Whether the cluster deletes its items by TTL.
    pub expires: bool,
    /// How its keys differ.
    pub counts: Counts,
}

impl DatasetPlan {
    /// Whether the restore would write into a dataset that has keys.
    pub fn needs_winner(&self) -> bool {
        let Counts { unchanged, changed, deleted, new } = self.counts;
        unchanged + changed + new > 0 && changed + deleted > 0
    }
}

/// What a restore would do.
#[derive(Debug, Clone, Serialize)]
pub struct Plan {
    /// The chosen backup.
    pub backup: Summary,
    /// The target cluster's name.
    pub cluster: String,
    /// The selected datasets.
    pub datasets: Vec<DatasetPlan>,
    /// The size of their keys and values in the state to restore.
    pub bytes: u64,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

impl Plan {
    /// Refuses a restore without a winner that would write into a dataset that has keys.
    pub(crate) fn check_winner(&self, winner: Option<Winner>) -> Result<()> {
        if let Some(plan) = self.datasets.iter().find(|plan| winner.is_none() && plan.needs_winner()) {
            let DatasetPlan { target, counts: Counts { changed, deleted, .. }, .. } = plan;
            refuse!(
                NotEmpty,
                "the {target} has data (keys changed since the backup: {changed}, missing: {deleted}): nothing was \
                 restored; add --winner backup to overwrite changed keys or to resume a restore, or --winner cluster \
                 to keep them"
            );
        }
        Ok(())
    }
}

/// What a restore did.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Restored {
    /// The keys that it wrote.
    pub keys: u64,
    /// The size of these keys and their values.
    pub bytes: u64,
    /// The keys that had the backup's values already.
    pub unchanged: u64,
    /// The keys that kept other values.
    pub kept: u64,
    /// The new keys that it deleted.
    pub deleted: u64,
    /// The keys that it left out, because their parts are damaged.
    pub lost: u64,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

impl Restored {
    pub(crate) fn add(&mut self, other: Self) {
        self.keys += other.keys;
        self.bytes += other.bytes;
        self.unchanged += other.unchanged;
        self.kept += other.kept;
        self.deleted += other.deleted;
        self.lost += other.lost;
        self.warnings.extend(other.warnings);
    }
}

/// The comparison after a restore.
#[derive(Debug, Clone, Serialize)]
pub struct Checked {
    /// Whether the cluster has what the restore was asked for.
    pub matches: bool,
    /// The differences. Missing items whose TTL has passed do not count.
    pub datasets: Vec<DatasetPlan>,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}
