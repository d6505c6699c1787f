//! A transfer is an export to S3 or an import from there that a call of the API has ordered. The archiver runs it.

use serde::{Deserialize, Serialize};

use super::mailbox::{MailboxRecord, Restore, RestoreSource};

/// No ID of a backup begins like this.
const IMPORT: &str = "import:";

/// An order that is not settled yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// Its start, a `-`, and a hash of the call's token.
    pub id: String,
    /// When the client has asked.
    pub started_ms: u64,
    /// The table's name.
    pub table: String,
    /// The number in its id.
    pub table_id: u64,
    /// Its ARN, in the call's region.
    pub table_arn: String,
    /// The call's parameters, in JSON.
    pub parameters: String,
    /// The bucket in S3.
    pub bucket: String,
    /// The key of each object that it reads or writes begins with this.
    pub prefix: String,
    /// What to do.
    pub work: Work,
    /// How far it is.
    pub state: TransferState,
}

/// A settled [`Transfer`]. Only clients read these.
#[derive(Debug, Serialize, Deserialize)]
pub struct Settled {
    /// The order, with its outcome.
    pub transfer: Transfer,
    /// When it was settled.
    pub ended_ms: u64,
}

/// The direction of a [`Transfer`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    /// From the archive to S3.
    Export(Export),
    /// From S3 into a new table.
    Import(Import),
}

/// What to export.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Export {
    /// `None` if the client has named no time. The first time from `time_us` on that the archive has will do then.
    #[serde(rename = "span")]
    pub window: Option<u64>,
    /// The time of the state, or the end of the changes.
    pub time_us: u64,
    /// Set for an incremental export: it has the changes from this time on, and before `time_us`.
    pub from_us: Option<u64>,
    /// Whether it shows the items before these changes too.
    pub has_old_images: bool,
    /// The KMS key for its objects.
    pub kms_key: Option<String>,
}

/// How to read the objects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    /// `None` for DynamoDB JSON.
    pub csv: Option<Csv>,
    /// Of all objects.
    pub compression: Option<Compression>,
    /// The cluster's possible losses at the start. A later one may have taken imported items.
    pub losses: u64,
}

/// The options for CSV.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Csv {
    /// `None` for a comma.
    pub delimiter: Option<char>,
    /// Set if the objects have no header.
    pub header_list: Option<Vec<String>>,
}

/// How objects are packed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compression {
    /// `GZIP`.
    Gzip,
    /// `ZSTD`.
    Zstd,
}

/// What the archiver reports. An import resumes from it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferState {
    /// The items that are written.
    pub items: u64,
    /// Their size.
    pub bytes: u64,
    /// The records of an import that are not written.
    pub errors: u64,
    /// Where the first ones are, and what is wrong with them.
    pub first_errors: Vec<String>,
    /// A hash of the listing of an import's objects.
    pub listing: Option<u64>,
    /// How many of these are done.
    pub objects: usize,
    /// How many records of the next one are done.
    pub records: u64,
    /// The time that an export has taken.
    pub time_us: Option<u64>,
    /// Set once, at the end.
    pub outcome: Option<TransferOutcome>,
}

/// How a transfer has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferOutcome {
    /// It has gone through all its input. An import may have errors.
    Finished,
    /// It has stopped: the `FailureCode`, and why.
    Failed(String, String),
    /// The table of an import was deleted.
    Cancelled,
}

impl Transfer {
    /// The name of the record with this ID. All attempts of one call have the same.
    pub fn name_of(id: &str) -> &str {
        id.rsplit('-').next().unwrap_or(id)
    }

    /// Whether it is an export.
    pub fn is_export(&self) -> bool {
        matches!(self.work, Work::Export(_))
    }
}

impl Export {
    /// The `ExportViewType`.
    pub fn view(&self) -> &'static str {
        if self.has_old_images { "NEW_AND_OLD_IMAGES" } else { "NEW_IMAGE" }
    }
}

impl MailboxRecord for Transfer {
    const KIND: &'static str = "transfers";

    fn name(&self) -> String {
        Self::name_of(&self.id).to_owned()
    }
}

impl MailboxRecord for Settled {
    const KIND: &'static str = "settled-transfers";

    fn name(&self) -> String {
        self.transfer.id.clone()
    }
}

impl Restore {
    /// Hides a table until an import has filled it. Release 0.4 reads it as a restore from a missing backup, so it
    /// keeps the table hidden too.
    pub fn of_import(table: &str, id: &str) -> Self {
        let source = RestoreSource::Backup(format!("{IMPORT}{id}"));
        Self { table: table.to_owned(), source, time_us: 0, is_done: false, failure: None }
    }

    /// The ID of that import.
    pub fn import(&self) -> Option<&str> {
        match &self.source {
            RestoreSource::Backup(id) => id.strip_prefix(IMPORT),
            RestoreSource::RecoveryWindow(_) => None,
        }
    }
}

/// Whether an object of the backups at `location` could have a key with this prefix.
pub fn touches(location: &str, bucket: &str, prefix: &str) -> bool {
    let mut parts = location.trim().split('/').filter(|part| !part.is_empty());
    let is_bucket =
        ["s3:", bucket].iter().all(|expected| parts.next().is_some_and(|part| part.eq_ignore_ascii_case(expected)));
    let folder = String::from_iter(parts.flat_map(|part| [part, "/"]));
    // Some servers take several slashes for one.
    let prefix = String::from_iter(prefix.split_inclusive('/').filter(|part| *part != "/"));
    is_bucket && (folder.starts_with(&prefix) || prefix.starts_with(&folder))
}
