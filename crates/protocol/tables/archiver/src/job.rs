//! The archiver's longer work, as data. The session chooses each job, and the host runs it beside the rounds.

use std::time::Duration;

use dynamo_table_layer::archive::{
    Mark,
    mailbox::{OrderedBackup, Restore},
    orders::{Done, OrderedTable},
};

use crate::{Contents, Host, Reach};

/// The pause after a failed job, before the next job of its kind.
pub const JOB_RETRY: Duration = Duration::from_secs(15);

/// What the host has to do.
pub enum Job<'a> {
    /// Makes a backup of tables. Its scans must begin after this call. It ends with [`Finished::Base`].
    Base(BasePlan),
    /// Makes a backup that the API has ordered. It ends with [`Finished::Order`] or [`Finished::BackupFailed`].
    OrderedBackup {
        /// The order.
        order: &'a OrderedBackup,
        /// The base and the window from which the backup is made.
        reach: Reach<'a>,
        /// What the archive holds.
        contents: &'a Contents,
    },
    /// Deletes what no table needs, and lists the archive again. It ends with [`Finished::Pruned`].
    Prune {
        /// The cluster's time.
        now_us: u64,
        /// The IDs of the API's backups that clients have deleted.
        unwanted: Vec<String>,
    },
    /// Fills a table that a call of the API has created. It ends with [`Finished::Order`].
    Restore(&'a OrderedTable, &'a Restore),
}

/// The tables of a new base, and where its replay will begin.
#[derive(Debug, Clone)]
pub struct BasePlan {
    /// The names of the tables.
    pub tables: Vec<String>,
    /// The log segment that follows the marks.
    pub first_segment: u64,
    /// The id of each recovery window, and its positions before the backup begins.
    pub marks: Vec<(u64, Mark)>,
}

/// What a job has achieved.
pub enum Finished<E> {
    /// A backup for a base is stored.
    Base(NewBase),
    /// An order of the API is carried out.
    Order(Done),
    /// A backup of the API can't be made, now or later.
    BackupFailed {
        /// Its ID.
        id: String,
        /// The reason, for the client.
        why: String,
    },
    /// A pruning has ended, perhaps with a failure.
    Pruned {
        /// What the archive holds afterwards.
        found: Box<Contents>,
        /// The IDs of the API's backups that it has removed.
        removed: Result<Vec<String>, E>,
    },
}

/// A stored backup that waits for the round that gives it its time.
pub struct NewBase {
    /// The backup's ID.
    pub backup: String,
    /// The tables that it has. A table of the plan may have been deleted or replaced before the backup began.
    pub table_ids: Vec<u64>,
    /// The plan of its job.
    pub plan: BasePlan,
}

/// Runs one job at a time, and pauses after a failure. Dropping it cancels the job.
pub(crate) struct Lane<'a, H: Host> {
    host: &'a H,
    job: Option<H::RunningJob>,
    not_before: Duration,
}

impl<'a, H: Host> Lane<'a, H> {
    pub fn new(host: &'a H) -> Self {
        Self { host, job: None, not_before: Duration::ZERO }
    }

    pub fn is_free(&self) -> bool {
        self.job.is_none() && self.host.now() >= self.not_before
    }

    pub fn start(&mut self, job: Job<'_>) {
        assert!(self.job.is_none(), "a lane runs one job at a time");
        self.job = Some(self.host.start_job(job));
    }

    /// The result of a job that has ended.
    pub fn reap(&mut self) -> Option<Result<Finished<H::Error>, H::Error>> {
        let result = self.host.reap_job(self.job.as_mut()?)?;
        self.job = None;
        if matches!(result, Err(_) | Ok(Finished::Pruned { removed: Err(_), .. })) {
            self.not_before = self.host.now() + JOB_RETRY;
        }
        Some(result)
    }
}
