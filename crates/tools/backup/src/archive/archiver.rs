//! The archiver: the process that writes the archive.
//!
//! It keeps all its state in the archive and in the cluster. After any failure it begins a new
//! [session](super::session), which reads both again.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_client::Records;
use dynamo_dynamodb_server::recovery::{Orders, Report, Standing};
use dynamo_table_layer::archive::mailbox::ArchiverState;
use dynamo_wire::v1::{ArchiveRequest, Coverage, archive_request::Call};
use tokio::{sync::watch, time::sleep};

use super::{Archive, session::Session};
use crate::{
    Error, Refusal,
    cluster::{ClusterIdentity, bad_response, describe},
    error::{Result, refuse},
    location,
    lock::Purpose,
};

/// How often it asks for orders.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// The pause before a new session.
pub(super) const RETRY: Duration = Duration::from_secs(3);

/// How an archiver works.
#[derive(Clone)]
pub struct ArchiveOptions {
    /// Archives all tables, and not only those that have asked for it.
    pub all_tables: bool,
    /// How far back those others can be restored.
    pub keep: Duration,
    /// The time between two rounds.
    pub every: Duration,
    /// The time between two backups of a table.
    pub base_every: Duration,
    /// Accepts a location that holds the archive or the backups of another cluster.
    pub new_cluster: bool,
    /// Gives way to any other archiver.
    pub is_fallback: bool,
    /// How to reach S3 for the exports and imports of the API.
    pub s3: location::Options,
    /// Gets a sentence for each event and each failure.
    pub tell: Arc<dyn Fn(String) + Send + Sync>,
}

impl Default for ArchiveOptions {
    fn default() -> Self {
        let day = Duration::from_secs(24 * 3600);
        let every = Duration::from_secs(10);
        Self {
            all_tables: false,
            keep: 35 * day,
            every,
            base_every: day,
            new_cluster: false,
            is_fallback: false,
            s3: location::Options::default(),
            tell: Arc::new(drop),
        }
    }
}

/// One process's archiver.
pub struct Archiver {
    pub(super) cluster: Records,
    pub(super) options: ArchiveOptions,
    /// All reports begin as this one.
    pub(super) report: Report,
    /// The other cluster whose history it was allowed to end when it started.
    pub(super) replaces: Option<ClusterIdentity>,
    /// Whether an earlier session has failed.
    pub(super) has_failed: bool,
}

/// Ends the cluster's archive if it is in `location`, or if that is empty. What is stored stays, and can be restored.
pub async fn end_archive(cluster: &Records, location: String) -> Result<()> {
    call(cluster, Call::Release(location)).await?;
    Ok(())
}

async fn call(cluster: &Records, call: Call) -> Result<Bytes> {
    Ok(cluster.archive(ArchiveRequest { call: Some(call), archived_us: 0 }, None).await?.answer)
}

impl Archiver {
    /// `location` names the place to which it will write.
    pub fn new(cluster: Records, location: String, options: ArchiveOptions) -> Self {
        let state = ArchiverState {
            id: rand::random(),
            location,
            is_fallback: options.is_fallback,
            has_transfers: true,
            ..Default::default()
        };
        let report = Report { state, wants_all: options.all_tables, ..Report::default() };
        Self { cluster, options, report, replaces: None, has_failed: false }
    }

    pub(super) async fn send(&self, report: &Report) -> Result<Orders> {
        let report = serde_json::to_vec(report).expect("a report is JSON").into();
        let orders: Orders = serde_json::from_slice(&call(&self.cluster, Call::Report(report)).await?)
            .map_err(|_| bad_response("unreadable orders"))?;
        match &orders.standing {
            Standing::Other(other) if other.is_empty() => {
                Err(Error::Busy("the cluster's archive was ended".to_owned()))
            }
            Standing::Other(other) => Err(Error::Busy(format!(
                "another archiver writes this cluster's changes to {other}: this one stops, and nothing is lost; a \
                 cluster has one archiver, so stop that one first, and wait a minute"
            ))),
            Standing::Idle | Standing::Holder => Ok(orders),
        }
    }

    /// Waits until the cluster needs an archiver, and becomes it.
    pub async fn claim(&mut self) -> Result<Orders> {
        loop {
            let orders = self.send(&self.report).await?;
            if orders.standing == Standing::Holder {
                self.report.has_claim = true;
                return Ok(orders);
            }
            sleep(TICK).await;
        }
    }

    /// Works until another archiver takes over. Fails at once if the location or the rights do not fit.
    ///
    /// When `stop` turns true, it stores all changes so far and returns. It waits for the cluster as long as that
    /// takes.
    pub async fn run(mut self, archive: Archive, mut stop: watch::Receiver<bool>) -> Result<()> {
        let description = describe(&self.cluster, Coverage::BestEffort).await?;
        let cluster = ClusterIdentity::of(&description);
        archive.outer.initialize().await?;
        archive.inner.initialize().await?;
        let archived = archive.newest_cluster().await?;
        let backed_up =
            archive.outer.catalog().await?.into_iter().find_map(|entry| Some(entry.summary.ok()?.identity()));
        // A backup with --new-cluster hands the location over, too.
        let is_welcome = self.options.new_cluster || backed_up.as_ref() == Some(&cluster);
        if let Some(other) = archived.as_ref().or(backed_up.as_ref())
            && !is_welcome
            && !other.is_continued_by(&description)
        {
            refuse!(
                OtherCluster,
                "{} holds the data of another cluster ({other}, not {cluster}): nothing was written; name another \
                 place, or add --new-cluster if this cluster replaces that one",
                archive.outer.location
            );
        }
        self.replaces = archived.filter(|earlier| *earlier != cluster);
        (self.options.tell)(format!("archiving the cluster {} to {}", cluster.name, archive.outer.location));
        loop {
            let Err(error) = Box::pin(self.session(&archive, &mut stop)).await else { return Ok(()) };
            let is_final = matches!(error, Error::Busy(_) | Error::Refused(Refusal::NoRepository, _));
            if is_final || error.is_refusal() && !self.report.has_claim {
                return Err(error);
            }
            (self.options.tell)(format!("{error}. The cluster keeps the changes, and the archiver tries again"));
            self.has_failed = true;
            sleep(RETRY).await;
        }
    }

    async fn session(&mut self, archive: &Archive, stop: &mut watch::Receiver<bool>) -> Result<()> {
        // The claim first. An earlier archiver confirms no log segment that it stores from now on.
        let has_claim = self.report.has_claim;
        let partitions = tokio::select! {
            orders = self.claim() => orders?.partitions,
            true = async { stop.wait_for(|stop| *stop).await.is_ok() }, if !has_claim => return Ok(()),
        };
        // Another cluster of the same name may have taken the place of the first while the archiver waited.
        let cluster = ClusterIdentity::of(&describe(&self.cluster, Coverage::Unspecified).await?);
        for lock in archive.inner.locks().await? {
            if lock.holder.is_some_and(|holder| holder.purpose == Purpose::Create) {
                archive.inner.remove_lock(&lock.run).await?;
            }
        }
        Session::new(self, archive, cluster, partitions).await?.run(stop).await
    }
}
