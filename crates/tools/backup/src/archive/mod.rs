//! The archive: the changes of DynamoDB tables, from which they can be restored to any time.
//!
//! It is the folder `archive` of a location. That is a [`Repository`] of its own, so its backups do not count among the
//! location's, and earlier releases ignore it. docs/internals/CHANGE-LOG.md has its rules, and
//! docs/internals/FORMATS.md its format.
//!
//! | module | subject |
//! | --- | --- |
//! | `format` | encodes recovery windows and log segments |
//! | `contents` | reads what the archive holds, and shows the times that can be restored |
//! | `segments` | reads segments, and joins old ones |
//! | `archiver`, `host`, `jobs`, `sentences` | the process that writes it, as the host of [`dynamo_archiver`] |
//! | `ordered` | makes the backups of the DynamoDB API from it |
//! | `transfers` | the API's exports to S3 and imports from there |
//! | `choose`, `recover`, `changes` | what a restore to a time takes, how it goes, and its replay |
//! | `other_datasets` | the ordinary backup from which such a restore takes what the archive lacks |
//! | `latest` | whether the archive is newer than the backups, and the wait for its next round |
//! | `verify`, `prune` | check it, and delete what is too old |

mod archiver;
mod changes;
mod choose;
mod contents;
mod format;
mod host;
mod jobs;
mod latest;
mod ordered;
mod other_datasets;
mod prune;
mod recover;
mod segments;
mod sentences;
#[cfg(test)]
mod tests;
mod transfers;
mod verify;

pub use dynamo_archiver::Ending;
use dynamo_archiver::{ClusterIdentity, RecoveryWindow, WINDOWS};
use jiff::Timestamp;

pub use self::{
    archiver::{ArchiveOptions, Archiver, end_archive},
    contents::{ArchiveListing, Period, UncertainPeriod},
    latest::Newest,
    prune::ArchivePruned,
    recover::{RecoverOptions, Recovery, RecoveryPlan, TablePlan},
};
use crate::{Repository, error::Result};

/// The archive of a location.
#[derive(Clone)]
pub struct Archive {
    /// The location's own backups.
    outer: Repository,
    /// The folder `archive` in it.
    inner: Repository,
}

impl Repository {
    /// Reads and writes nothing yet.
    pub fn archive(&self) -> Archive {
        Archive { outer: self.clone(), inner: Repository { location: self.location.child("archive"), ..self.clone() } }
    }
}

impl Archive {
    /// Whether an archiver has ever written here.
    pub async fn exists(&self) -> Result<bool> {
        Ok(self.inner.has_marker().await? || !self.inner.location.list(WINDOWS).await?.is_empty())
    }

    /// The cluster that has archived here last.
    pub(crate) async fn newest_cluster(&self) -> Result<Option<ClusterIdentity>> {
        let (windows, _unreadable) = self.windows().await?;
        Ok(windows.last().map(RecoveryWindow::identity))
    }

    async fn write_window(&self, window: &RecoveryWindow) -> Result<()> {
        self.inner.put(&window.object(), format::encode_window(window)).await
    }
}

fn timestamp(us: u64) -> Timestamp {
    Timestamp::from_microsecond(us as i64).unwrap_or(Timestamp::MAX)
}

fn microseconds(time: Timestamp) -> u64 {
    time.as_microsecond().max(0).unsigned_abs()
}
