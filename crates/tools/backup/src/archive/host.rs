//! The real host of [`dynamo_archiver`]: it calls the cluster, reads and writes the location, and runs jobs on tokio.
//!
//! It decides nothing. [`sentences`](super::sentences) words what it tells the user.

use std::time::Duration;

use bytes::Bytes;
use dynamo_archiver::{
    ClusterIdentity, Contents, Event, Finished, Host, Job, LogSegmentName, RecoveryWindow, Reporter, Severity,
    StoredWindow,
};
use dynamo_client::Records;
use dynamo_item::codec::Codec;
use dynamo_table_layer::archive::{
    ClockReport, Collect, Collected, LogSegment,
    orders::{Orders, Report},
};
use dynamo_wire::v1::{ArchiveRequest, Coverage, archive_request::Call};
use futures_util::future::BoxFuture;
use tokio::{sync::watch, task::JoinSet, time::Instant};

use super::{
    Archive, ArchiveOptions,
    format::{decode_window, pack_segment},
    jobs::Worker,
    sentences,
    transfers::Transfers,
};
use crate::{
    Error, Refusal,
    cluster::{bad_response, describe, identity_of},
    error::Result,
    lock::Purpose,
    tasks::compute,
};

/// The archiver's calls to its cluster. The client library repeats each call through transient failures.
pub(super) struct Connection {
    pub records: Records,
}

impl Connection {
    /// Makes a call that any node can answer.
    pub async fn call(&self, call: Call) -> Result<Bytes> {
        Ok(self.records.archive(ArchiveRequest { call: Some(call), archived_us: 0 }, None).await?.answer)
    }

    async fn collect(&self, request: Collect, archived_us: u64) -> Result<(Collected, ClockReport)> {
        let call = ArchiveRequest { call: Some(Call::Collect(request.encode())), archived_us };
        let response = self.records.archive(call, Some(request.partition)).await?;

        let collected = Collected::decode(response.answer);
        let clock =
            if response.clock.is_empty() { Some(ClockReport::default()) } else { ClockReport::decode(response.clock) };
        match (collected, clock) {
            (Some(collected), Some(clock)) if collected.logs.len() == request.logs.len() => Ok((collected, clock)),
            _ => Err(bad_response("unreadable changes")),
        }
    }
}

impl Reporter for Connection {
    type Error = Error;

    fn report<'a>(&'a self, report: &'a Report) -> BoxFuture<'a, Result<Orders>> {
        Box::pin(async move {
            let report = serde_json::to_vec(report).expect("a report is JSON");
            let orders = self.call(Call::Report(report.into())).await?;
            serde_json::from_slice(&orders).map_err(|_| bad_response("unreadable orders"))
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(duration))
    }
}

/// The surroundings of an archiver that has a location.
pub(super) struct ProcessHost {
    pub connection: Connection,
    pub archive: Archive,
    pub options: ArchiveOptions,
    /// Turns true when the archiver has to stop.
    pub stop: watch::Receiver<bool>,
    /// The zero of [`Host::now`].
    pub started: Instant,
}

impl Reporter for ProcessHost {
    type Error = Error;

    fn report<'a>(&'a self, report: &'a Report) -> BoxFuture<'a, Result<Orders>> {
        self.connection.report(report)
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        self.connection.sleep(duration)
    }
}

impl Host for ProcessHost {
    /// A set with one task, because a set aborts its tasks when it is dropped.
    type RunningJob = JoinSet<Result<Finished<Error>>>;
    type Transfers = Transfers;

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        let mut stop = self.stop.clone();
        Box::pin(async move {
            let is_sender_gone = stop.wait_for(|stop| *stop).await.is_err();
            if is_sender_gone {
                // Nothing can stop the archiver any more.
                std::future::pending::<()>().await;
            }
        })
    }

    fn identify_cluster(&self) -> BoxFuture<'_, Result<ClusterIdentity>> {
        Box::pin(async { Ok(identity_of(&describe(&self.connection.records, Coverage::Unspecified).await?)) })
    }

    fn collect(&self, request: Collect, archived_us: u64) -> BoxFuture<'_, Result<(Collected, ClockReport)>> {
        Box::pin(self.connection.collect(request, archived_us))
    }

    fn read_contents(&self) -> BoxFuture<'_, Result<Contents>> {
        Box::pin(self.archive.contents())
    }

    fn read_window<'a>(&'a self, window: &'a RecoveryWindow) -> BoxFuture<'a, Result<StoredWindow>> {
        Box::pin(async move {
            let object = self.archive.inner.get(&window.object()).await?;
            Ok(match object.as_deref().map(decode_window) {
                None => StoredWindow::Missing,
                Some(Err(_)) => StoredWindow::Unreadable,
                Some(Ok(stored)) => StoredWindow::Found(Box::new(stored)),
            })
        })
    }

    fn write_window<'a>(&'a self, window: &'a RecoveryWindow) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.archive.write_window(window))
    }

    fn write_segment(&self, name: LogSegmentName, segment: LogSegment) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let object = compute(move || pack_segment(name, &segment)).await;
            self.archive.inner.put(&name.object(), object).await
        })
    }

    fn remove_backup_locks(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async {
            for lock in self.archive.inner.locks().await? {
                if lock.holder.is_some_and(|holder| holder.purpose == Purpose::Create) {
                    self.archive.inner.remove_lock(&lock.run).await?;
                }
            }
            Ok(())
        })
    }

    fn start_job(&self, job: Job<'_>) -> Self::RunningJob {
        let worker = Worker { archive: self.archive.clone(), cluster: self.connection.records.clone() };
        let mut running = JoinSet::new();
        running.spawn(worker.run(job));
        running
    }

    fn reap_job(&self, job: &mut Self::RunningJob) -> Option<Result<Finished<Error>>> {
        Some(job.try_join_next()?.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic())))
    }

    fn new_transfers(&self) -> Transfers {
        Transfers::new(self.archive.clone(), self.connection.records.clone(), self.options.clone())
    }

    fn severity(&self, error: &Error) -> Severity {
        match error {
            Error::Busy(_) | Error::Refused(Refusal::NoRepository, _) => Severity::Fatal,
            _ if error.is_refusal() => Severity::Refusal,
            _ => Severity::Transient,
        }
    }

    fn observe(&self, event: Event<'_, Error>) {
        if let Some(sentence) = sentences::of_event(event) {
            (self.options.log)(sentence);
        }
    }
}
