//! The backups and restores of a run, as data.

use serde::{Deserialize, Serialize};

/// A backup. It repeats each page at random nodes until it has all, also after the plan's time is over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedBackup {
    /// When it begins, milliseconds. It is left out if several others are still under way.
    pub at_ms: u32,
    /// The numbers of its buckets. Empty: it saves the table.
    pub buckets: Vec<u8>,
    /// Which nodes have to answer.
    pub coverage: CoveragePlan,
    /// Whether it names the records of the last backup of the same buckets as known.
    pub incremental: bool,
    /// The size of its pages.
    pub page_bytes: u32,
    /// Whether its buckets are restored a few seconds after its end, and how.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Winner>,
}

/// Which nodes have to answer, as in `records.proto`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CoveragePlan {
    /// So many that they have each acknowledged write.
    Acknowledged,
    /// All that may have a copy.
    AllNodes,
    /// At least one replica.
    BestEffort,
}

/// What a restore does with a key that has changed since the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Winner {
    /// It replaces or deletes the key.
    Backup,
    /// It leaves the key as it is.
    Cluster,
}
