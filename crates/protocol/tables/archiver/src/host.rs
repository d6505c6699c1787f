//! The contract between the archiver and its host, which does all I/O for it.
//!
//! The host promises:
//!
//! 1. A call to the cluster waits through transient failures. The cluster may get it more than once.
//! 2. A write that returns `Ok` is durable, and each later read shows it. A write that fails may have happened.
//! 3. An object is written whole or not at all.
//! 4. A job or a transfer ends when the archiver drops its handle.
//!
//! The archiver promises:
//!
//! 1. It has one write under way at most, and the process may crash at any `await`.
//! 2. Any error ends its session, except that of a job. The next session reads the archive again before it writes.

use std::time::Duration;

use dynamo_item::log::archive::ClockUncertainty;
use dynamo_table_layer::archive::{
    ClockReport, Collect, Collected, LogSegment,
    orders::{Done, Orders, Report},
    transfer::TransferState,
};
use futures_util::future::BoxFuture;

use crate::{ClusterIdentity, Contents, Ending, Finished, Job, LogSegmentName, RecoveryWindow};

/// The part of a host that an archiver needs to wait for its claim. The archive does not have to exist for that.
pub trait Reporter: Sync {
    /// A failure of the cluster or of the archive's storage.
    type Error: Send + Sync;

    /// Sends a report to any node, and returns the node's orders.
    fn report<'a>(&'a self, report: &'a Report) -> BoxFuture<'a, Result<Orders, Self::Error>>;

    /// Waits at least this long.
    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()>;
}

/// All that a working archiver needs from its host.
pub trait Host: Reporter {
    /// The handle of a job. Dropping it cancels the job.
    type RunningJob: Send + Sync;
    /// The exports and imports of one session.
    type Transfers: Transfers + Send + Sync;

    /// The time since any fixed moment. It never goes back, and dates nothing in the archive.
    fn now(&self) -> Duration;

    /// A number that no other archiver draws.
    fn random(&self) -> u64;

    /// Whether the archiver has to store all changes so far and return. Once true, it stays true.
    fn is_stopping(&self) -> bool;

    /// Waits until [`Host::is_stopping`] is true.
    fn stopping(&self) -> BoxFuture<'_, ()>;

    /// Which cluster answers now.
    fn identify_cluster(&self) -> BoxFuture<'_, Result<ClusterIdentity, Self::Error>>;

    /// Reads a partition's new changes. The response has one log for each log of the request.
    fn collect(
        &self,
        request: Collect,
        archived_us: u64,
    ) -> BoxFuture<'_, Result<(Collected, ClockReport), Self::Error>>;

    /// Lists the archive. The windows must be no older than the list of segments.
    fn read_contents(&self) -> BoxFuture<'_, Result<Contents, Self::Error>>;

    /// Reads the stored state of a window again.
    fn read_window<'a>(&'a self, window: &'a RecoveryWindow) -> BoxFuture<'a, Result<StoredWindow, Self::Error>>;

    /// Creates or replaces a window's object.
    fn write_window<'a>(&'a self, window: &'a RecoveryWindow) -> BoxFuture<'a, Result<(), Self::Error>>;

    /// Stores a new log segment.
    fn write_segment(&self, name: LogSegmentName, segment: LogSegment) -> BoxFuture<'_, Result<(), Self::Error>>;

    /// Removes the locks that the backups of earlier sessions have left in the archive.
    fn remove_backup_locks(&self) -> BoxFuture<'_, Result<(), Self::Error>>;

    /// Starts a job. It makes progress while the archiver does other work.
    fn start_job(&self, job: Job<'_>) -> Self::RunningJob;

    /// The result of a job, or `None` while it runs. The archiver drops the handle once it has the result.
    fn reap_job(&self, job: &mut Self::RunningJob) -> Option<Result<Finished<Self::Error>, Self::Error>>;

    /// No transfer runs until [`Transfers::follow`] is called.
    fn new_transfers(&self) -> Self::Transfers;

    /// Whether a new session can get past an error.
    fn severity(&self, error: &Self::Error) -> Severity;

    /// Takes note of an event. The archiver's work does not depend on what the host does with it.
    fn observe(&self, event: Event<'_, Self::Error>);
}

/// Runs the API's exports and imports beside the rounds. Dropping it cancels them.
pub trait Transfers {
    /// Starts the transfers that the orders name, and cancels all others.
    fn follow(&mut self, orders: &Orders, contents: &Contents);

    /// The states that the cluster does not have yet, by the transfers' IDs.
    fn states(&mut self) -> Vec<(String, TransferState)>;

    /// Whether no transfer runs.
    fn are_idle(&self) -> bool;
}

/// What the archive has in the place of a window's object.
#[derive(Debug)]
pub enum StoredWindow {
    /// The object is gone.
    Missing,
    /// The object is damaged, or has a newer format.
    Unreadable,
    /// The window, as any archiver has last written it.
    Found(Box<RecoveryWindow>),
}

/// What an error of the host means for the archiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// The archiver begins a new session.
    Transient,
    /// The error lasts until a user acts. An archiver that has had the claim begins a new session, and any other stops.
    Refusal,
    /// The archiver stops.
    Fatal,
}

/// What the archiver has done or found.
pub enum Event<'a, E> {
    /// A round is about to ask the partitions.
    RoundBegins,
    /// All partitions have answered. The round's last segment is not stored yet.
    RoundCollected {
        /// No write that was acknowledged before the round began has a later time.
        clock_us: u64,
    },
    /// A window is about to be stored with its end.
    WindowEnds(&'a RecoveryWindow, Ending),
    /// A window gets its first usable base, and can be restored from this time on.
    Restorable(&'a RecoveryWindow, u64),
    /// A window had a usable base, and a new listing shows that it has none.
    ObjectsLost(&'a RecoveryWindow),
    /// The windows are stored with a new or changed clock uncertainty.
    ClocksUncertain(ClockUncertainty),
    /// A job has finished an order of the API.
    OrderDone(&'a Done),
    /// A job has found that a backup of the API can't be made.
    BackupFailed {
        /// The backup's ID.
        id: &'a str,
        /// The reason, for the client.
        why: &'a str,
    },
    /// A job has failed, and will be tried again.
    JobFailed(&'a E),
    /// A session has failed, and another one follows.
    SessionFailed(&'a E),
}
