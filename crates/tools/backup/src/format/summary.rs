//! The summary of a backup: the JSON at the start of its manifest.

use dynamo_archiver::ClusterIdentity;
use dynamo_wire::v1::{Bucket, BucketMode, Dataset, DynamoDbTable, dataset::Kind};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Label;

/// The group of all buckets that are no tables.
pub const BUCKETS: &str = "buckets";

/// What a backup holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The ID by which commands name the backup.
    pub id: String,
    /// Higher than that of each backup that was in the location at its start. It orders backups without a clock.
    pub sequence: u64,
    /// The cluster's name.
    pub cluster: String,
    /// Tells it from other clusters of that name. A cluster that a release before 0.6.0 has founded has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The cluster's number of partitions.
    pub partitions: u32,
    /// The backup has each write that was acknowledged before this time.
    pub started: Timestamp,
    /// Equal to `started` in an unfinished backup.
    pub finished: Timestamp,
    /// Too few nodes answered, so it may lack acknowledged writes.
    pub partial: bool,
    /// If a partial backup names any, only these sloppy buckets may lack writes, and its other datasets are whole.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partial_buckets: Vec<String>,
    /// It was not built on an earlier backup.
    pub full: bool,
    /// It was asked to hold all datasets of the cluster.
    pub everything: bool,
    /// The size of all parts that it uses. Other backups may use them, too.
    pub stored_bytes: u64,
    /// Its buckets and tables.
    pub datasets: Vec<DatasetSummary>,
}

impl Summary {
    /// The number of keys.
    pub fn keys(&self) -> u64 {
        self.datasets.iter().map(|dataset| dataset.keys).fold(0, u64::saturating_add)
    }

    /// The size of all keys and values, before compression.
    pub fn bytes(&self) -> u64 {
        self.datasets.iter().map(|dataset| dataset.bytes).fold(0, u64::saturating_add)
    }

    /// Whether it was made without the nodes that a backup needs by default, or during a possible loss.
    pub(crate) fn is_best_effort(&self) -> bool {
        self.partial && self.partial_buckets.is_empty()
    }

    pub(crate) fn identity(&self) -> ClusterIdentity {
        ClusterIdentity { name: self.cluster.clone(), id: self.cluster_id.clone() }
    }

    /// Sorts older backups first.
    pub(crate) fn order(&self) -> (u64, Timestamp) {
        (self.sequence, self.started)
    }

    pub(crate) fn labels(&self) -> Vec<Label> {
        self.datasets.iter().map(DatasetSummary::label).collect()
    }

    pub(crate) fn members(&self, group: &str) -> Vec<&DatasetSummary> {
        self.datasets.iter().filter(|dataset| dataset.group() == group).collect()
    }
}

/// A bucket or table in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatasetSummary {
    /// The name that it had in the cluster.
    pub name: String,
    /// Its kind and settings.
    pub settings: Settings,
    /// The number of keys.
    pub keys: u64,
    /// The size of its keys and values, before compression.
    pub bytes: u64,
}

/// What a restore needs to create a dataset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum Settings {
    /// A bucket of plain values.
    Bucket {
        /// If not, it keeps siblings.
        last_write_wins: bool,
        /// The replicas that a read waits for.
        r: u32,
        /// The replicas that a write waits for.
        w: u32,
        /// Only replicas count.
        strict: bool,
    },
    /// A bucket of sets, maps or counters.
    Typed {
        /// Which of them.
        mode: String,
        /// As in `Bucket`.
        r: u32,
        /// As in `Bucket`.
        w: u32,
        /// As in `Bucket`.
        strict: bool,
    },
    /// A bucket that is a table.
    Table,
    /// A DynamoDB table.
    DynamoDb {
        /// Its id in the cluster that it came from.
        id: u64,
        /// Its keys, indexes, TTL and other settings, as JSON.
        definition: String,
        /// All its regions, if it was a global table.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        regions: Vec<String>,
    },
}

impl DatasetSummary {
    /// `None` for a kind of dataset that this release does not know.
    pub(crate) fn of(dataset: &Dataset) -> Option<Self> {
        let settings = match dataset.kind.as_ref()? {
            Kind::Bucket(bucket) if bucket.is_table() => Settings::Table,
            Kind::Bucket(bucket @ Bucket { r, w, strict, .. }) if bucket.data_type().is_some() => {
                Settings::Typed { mode: bucket.mode_name().to_owned(), r: *r, w: *w, strict: *strict }
            }
            Kind::Bucket(Bucket { mode, r, w, strict, .. }) => {
                let last_write_wins = BucketMode::try_from(*mode).ok()? == BucketMode::LastWriteWins;
                Settings::Bucket { last_write_wins, r: *r, w: *w, strict: *strict }
            }
            Kind::DynamodbTable(table) => Settings::DynamoDb {
                id: table.id,
                definition: table.definition.clone(),
                regions: table.regions.clone(),
            },
        };
        Some(Self { name: dataset.name().to_owned(), settings, keys: 0, bytes: 0 })
    }

    pub(crate) fn to_dataset(&self) -> Dataset {
        let name = self.name.clone();
        match self.settings.clone() {
            Settings::Bucket { last_write_wins, r, w, strict } => {
                let mode = if last_write_wins { BucketMode::LastWriteWins } else { BucketMode::Siblings };
                Bucket { name, mode: mode.into(), r, w, strict }.into()
            }
            Settings::Typed { mode, r, w, strict } => {
                // A node refuses a number that it does not know.
                Bucket { name, mode: Bucket::mode_named(&mode).unwrap_or(i32::MAX), r, w, strict }.into()
            }
            Settings::Table => Bucket::table(name).into(),
            Settings::DynamoDb { id, definition, .. } => {
                DynamoDbTable { name, id, definition, regions: Vec::new() }.into()
            }
        }
    }

    /// All its regions, if it was a global table.
    pub fn regions(&self) -> &[String] {
        if let Settings::DynamoDb { regions, .. } = &self.settings { regions } else { &[] }
    }

    /// Its name and kind.
    pub fn label(&self) -> Label {
        Label { name: self.name.clone(), dynamodb: matches!(self.settings, Settings::DynamoDb { .. }) }
    }

    /// `None` unless it is a DynamoDB table.
    pub(crate) fn table_id(&self) -> Option<u64> {
        if let Settings::DynamoDb { id, .. } = self.settings { Some(id) } else { None }
    }

    /// Whether it is a bucket in which fallbacks may acknowledge writes.
    pub(crate) fn is_sloppy(&self) -> bool {
        matches!(self.settings, Settings::Bucket { strict: false, .. } | Settings::Typed { strict: false, .. })
    }

    /// The name of the group that holds its records.
    pub(crate) fn group(&self) -> String {
        match &self.settings {
            Settings::Bucket { .. } | Settings::Typed { .. } => BUCKETS.to_owned(),
            Settings::Table => format!("table/{}", self.name),
            Settings::DynamoDb { id, .. } => format!("dynamodb/{}/{id}", self.name),
        }
    }
}
