//! The archiver's report, and the orders with which a node answers it. Both travel as JSON.
//!
//! Nodes can't call the archiver, so it reports about once a second. `dynamo-dynamodb-server` has the node's handler.

use serde::{Deserialize, Serialize};

use super::{
    mailbox::{ArchiverState, OrderedBackup, RestorableRange, Restore},
    transfer::{Transfer, TransferState},
};
use crate::definition::Encryption;

/// What an archiver tells the cluster, about once a second.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// Its record. The node sets the time.
    pub state: ArchiverState,
    /// Whether it has ever been [`ArchiverRole::Holder`]. Then it takes over from no other archiver.
    pub has_claim: bool,
    /// Whether it has read the archive, so that its time and its restorable ranges count.
    pub is_loaded: bool,
    /// Whether it archives the tables that have not asked for it, too.
    pub wants_all: bool,
    /// All restorable ranges, if they have changed.
    pub windows: Option<Vec<RestorableRange>>,
    /// The orders that it has finished.
    pub done: Vec<Done>,
    /// The backups that it can't make, each with its ID and the reason.
    #[serde(default)]
    pub failed: Vec<(String, String)>,
    /// How far its transfers are, by their IDs. It repeats that until they leave the orders.
    #[serde(default)]
    pub transfers: Vec<(String, TransferState)>,
}

/// A finished order.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Done {
    /// A backup is made.
    Backup {
        /// Its ID.
        id: String,
        /// How many items it has.
        items: u64,
        /// Their size.
        bytes: u64,
        /// The time of its state.
        time_ms: Option<u64>,
    },
    /// The backup with this ID is removed, or can't be made because its table is gone.
    NoBackup(String),
    /// A restore has ended.
    Restore {
        /// The new table.
        table: String,
        /// The number in its id.
        id: u64,
        /// Why it can't be finished.
        failure: Option<String>,
    },
}

/// Whether an archiver is the cluster's.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiverRole {
    /// The cluster needs none so far.
    #[default]
    Idle,
    /// It is, and has been since its last report.
    Holder,
    /// Another one is, which writes to this location. Empty if the archive was ended.
    Other(String),
}

/// What the archiver has to do.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Orders {
    /// The other fields are set only for the holder.
    #[serde(rename = "standing")]
    pub role: ArchiverRole,
    /// The cluster's number of partitions.
    pub partitions: u32,
    /// See [`Backend::losses`](crate::Backend::losses).
    pub losses: u64,
    /// The cluster's time.
    pub now_ms: u64,
    /// All tables, except those that are being deleted.
    pub tables: Vec<OrderedTable>,
    /// The backups to make or to remove.
    pub backups: Vec<OrderedBackup>,
    /// The exports and imports that have not ended. `None` unless the archiver holds the cluster's claim.
    #[serde(default)]
    pub transfers: Option<Vec<Transfer>>,
}

/// A table of the cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OrderedTable {
    /// The `TableName` by which clients know it.
    pub name: String,
    /// The number in its id.
    pub id: u64,
    /// When it was created.
    pub created_ms: u64,
    /// Its definition, as backups hold it.
    pub template: String,
    /// See [`Definition::recovery_days`](crate::definition::Definition::recovery_days).
    pub recovery_days: Option<u8>,
    /// Set while it is not restored yet.
    pub restore: Option<Restore>,
    /// It is no part of the template.
    pub encryption: Option<Encryption>,
}
