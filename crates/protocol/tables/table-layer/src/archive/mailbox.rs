//! The records through which the archiver and the API's calls about backups talk. Nodes have no access to the archive,
//! so the archiver tells them what it holds, and they leave orders for it.

use dynamo_item::log::archive::ClockUncertainty;
use serde::{Deserialize, Serialize};

pub use crate::mailbox::{MailboxRecord, delete, get, list, put};
use crate::{definition::Encryption, streams::View};

/// An archiver that has not reported for this long counts as gone.
const SILENCE_MS: u64 = 60_000;

/// The cluster's one archiver.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiverState {
    /// A random number of its process.
    pub id: u64,
    /// Where it writes.
    pub location: String,
    /// Whether it gives way to any other archiver.
    pub is_fallback: bool,
    /// Nodes of release 0.5 start [transfers](super::transfer) only if this is set.
    #[serde(default)]
    pub has_transfers: bool,
    /// When it has last reported, by the cluster's clock.
    pub seen_ms: u64,
    /// The archive has all changes of its tables up to this time. `None` if it follows no table.
    pub until_us: Option<u64>,
}

/// Says that a call waits for an archiver. One that has had nothing to do then reports.
#[derive(Debug, Serialize, Deserialize)]
pub struct ArchiverWanted {}

/// The times to which a table can be restored without a gap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorableRange {
    /// The table's name.
    pub table: String,
    /// The number in its id.
    pub table_id: u64,
    /// Its last definition, as backups hold it.
    pub template: String,
    /// The recovery window.
    #[serde(rename = "span")]
    pub window: u64,
    /// The first time.
    pub from_us: u64,
    /// The last one. `None` while that is [`ArchiverState::until_us`].
    pub until_us: Option<u64>,
    /// The number of the window's history.
    #[serde(default)]
    pub history: u32,
    /// Whether the cluster does not descend from its end, because of a restore or a rollback.
    #[serde(default)]
    pub is_abandoned: bool,
    /// The times within it to which a restore may be wrong.
    #[serde(default)]
    #[serde(rename = "doubts")]
    pub uncertainties: Vec<ClockUncertainty>,
    /// The table's last setting, which is no part of the template.
    #[serde(default)]
    pub encryption: Option<Encryption>,
}

/// A backup that a call of the API has asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderedBackup {
    /// Its ID in the archive. IDs sort by their time.
    pub id: String,
    /// What the client calls it.
    pub name: String,
    /// The table's name.
    pub table: String,
    /// The number in its id.
    pub table_id: u64,
    /// When the table was created.
    pub table_created_ms: u64,
    /// Its definition, as backups hold it.
    pub template: String,
    /// When the client has asked. Once it is available: the time of its state.
    pub created_ms: u64,
    /// How far it is.
    pub stage: BackupStage,
    /// Why the archiver could not make it. Its stage is then [`BackupStage::Deleted`].
    #[serde(default)]
    pub failure: Option<String>,
    /// The table's encryption, which is no part of the template.
    #[serde(default)]
    pub encryption: Option<Encryption>,
    /// The view of the table's stream, which is no part of the template either.
    #[serde(default)]
    pub stream: Option<View>,
}

/// How far an [`OrderedBackup`] is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupStage {
    /// The archiver has still to make it.
    Creating,
    /// It can be restored.
    Available {
        /// How many items it has.
        items: u64,
        /// Their size.
        bytes: u64,
    },
    /// The archiver has still to remove it.
    Deleted,
}

/// The origin of a table that a call of the API has restored. It is a part of the table's definition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// The name of the source table.
    pub table: String,
    /// Where its items are.
    pub source: RestoreSource,
    /// The time of its state.
    pub time_us: u64,
    /// Whether the archiver has filled the table. Until then clients can't use it.
    pub is_done: bool,
    /// Why the archiver has given up.
    pub failure: Option<String>,
}

/// What a table is restored from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreSource {
    /// The window with this id.
    #[serde(rename = "Span")]
    RecoveryWindow(u64),
    /// The [`OrderedBackup`] with this ID.
    Backup(String),
}

impl MailboxRecord for ArchiverState {
    const KIND: &'static str = "archiver";
}

impl MailboxRecord for ArchiverWanted {
    const KIND: &'static str = "knock";
}

impl MailboxRecord for RestorableRange {
    const KIND: &'static str = "windows";

    fn name(&self) -> String {
        format!("{}/{:016x}/{:016x}", self.table, self.from_us, self.window)
    }
}

impl MailboxRecord for OrderedBackup {
    const KIND: &'static str = "backups";

    fn name(&self) -> String {
        self.id.clone()
    }
}

impl ArchiverState {
    /// Whether it has reported lately.
    pub fn is_alive(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.seen_ms) < SILENCE_MS
    }
}
