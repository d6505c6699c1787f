//! The archive: the changes of DynamoDB tables, from which they can be restored to any time.
//!
//! It is the folder `archive` of a location. That is a [`Repository`] of its own, so its backups do not count among the
//! location's, and earlier releases ignore it. docs/internals/CHANGE-LOG.md has its rules, and
//! docs/internals/FORMATS.md its format.
//!
//! | module | subject |
//! | --- | --- |
//! | `format` | recovery windows and log segments, without I/O |
//! | `contents`, `history` | what the archive holds, and the times that each history can restore |
//! | `segments` | reads segments, and joins old ones |
//! | `archiver`, `session`, `jobs` | the process that writes it, its rounds, and its longer work |
//! | `ordered` | makes the backups of the DynamoDB API from it |
//! | `transfers` | the API's exports to S3 and imports from there |
//! | `choose`, `recover`, `changes` | what a restore to a time takes, how it goes, and its replay |
//! | `other_datasets` | the ordinary backup from which such a restore takes what the archive lacks |
//! | `latest` | whether the archive is newer than the backups, and the wait for its next round |
//! | `upkeep` | verifies and prunes it |

mod archiver;
mod changes;
mod choose;
mod contents;
mod format;
mod history;
mod jobs;
mod latest;
mod ordered;
mod other_datasets;
mod recover;
mod segments;
mod session;
#[cfg(test)]
mod tests;
mod transfers;
mod upkeep;

use jiff::Timestamp;

use self::format::RecoveryWindow;
pub use self::{
    archiver::{ArchiveOptions, Archiver, end_archive},
    contents::{ArchiveListing, Period, UncertainPeriod},
    format::Ending,
    latest::Newest,
    recover::{RecoverOptions, Recovery, RecoveryPlan, TablePlan},
    upkeep::ArchivePruned,
};
use crate::{Repository, cluster::ClusterIdentity, error::Result};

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
        Ok(self.inner.has_marker().await? || !self.inner.location.list(format::WINDOWS).await?.is_empty())
    }

    /// The cluster that has archived here last.
    pub(crate) async fn newest_cluster(&self) -> Result<Option<ClusterIdentity>> {
        let (windows, _unreadable) = self.windows().await?;
        Ok(windows.last().map(RecoveryWindow::identity))
    }

    async fn write_window(&self, window: &RecoveryWindow) -> Result<()> {
        self.inner.put(&window.object(), window.encode()).await
    }
}

fn timestamp(us: u64) -> Timestamp {
    Timestamp::from_microsecond(us as i64).unwrap_or(Timestamp::MAX)
}

fn microseconds(time: Timestamp) -> u64 {
    time.as_microsecond().max(0).unsigned_abs()
}
