//! Starts the archiver: the process that writes the archive.
//!
//! This module checks that the cluster may write to the location. Then [`dynamo_archiver`] makes all decisions, and
//! the [host](super::host) carries them out.

use std::{sync::Arc, time::Duration};

use dynamo_archiver::{ClusterIdentity, Settings};
use dynamo_client::Records;
use dynamo_wire::{
    NEW_CLUSTER_FLAG,
    v1::{Coverage, DescribeDatasetsResponse, archive_request::Call},
};
use tokio::{sync::watch, time::Instant};

use super::{
    Archive,
    host::{Connection, ProcessHost},
    sentences,
};
use crate::{
    cluster::{describe, identity_of, may_continue},
    error::{Result, refuse},
    location,
};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// A round stores a log segment as soon as it holds this much.
const SEGMENT_BYTES: usize = 16 << 20;

/// How an archiver works.
#[derive(Clone)]
pub struct ArchiveOptions {
    /// Archives all tables, and not only those that have asked for it.
    pub all_tables: bool,
    /// How far back the tables that have not asked for it can be restored.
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
    pub log: Arc<dyn Fn(String) + Send + Sync>,
}

impl Default for ArchiveOptions {
    fn default() -> Self {
        Self {
            all_tables: false,
            keep: 35 * DAY,
            every: Duration::from_secs(10),
            base_every: DAY,
            new_cluster: false,
            is_fallback: false,
            s3: location::Options::default(),
            log: Arc::new(drop),
        }
    }
}

/// Ends the cluster's archive if it is in `location`, or if that is empty. What is stored stays, and can be restored.
pub async fn end_archive(cluster: &Records, location: String) -> Result<()> {
    Connection { records: cluster.clone() }.call(Call::Release(location)).await?;
    Ok(())
}

/// One process's archiver.
pub struct Archiver {
    driver: dynamo_archiver::Archiver,
    connection: Connection,
    location: String,
    options: ArchiveOptions,
}

impl Archiver {
    /// `location` names the place to which it will write.
    pub fn new(cluster: Records, location: String, options: ArchiveOptions) -> Self {
        let settings = Settings {
            location: location.clone(),
            is_fallback: options.is_fallback,
            all_tables: options.all_tables,
            keep: options.keep,
            round_every: options.every,
            base_every: options.base_every,
            segment_bytes: SEGMENT_BYTES,
        };
        let driver = dynamo_archiver::Archiver::new(rand::random(), settings);
        Self { driver, connection: Connection { records: cluster }, location, options }
    }

    /// Waits until the cluster needs an archiver, and becomes it. The location does not have to exist yet.
    pub async fn claim(&mut self) -> Result<()> {
        match self.driver.claim(&self.connection).await {
            Ok(_orders) => Ok(()),
            Err(failure) => Err(sentences::of_failure(failure, &self.location)),
        }
    }

    /// Works until another archiver takes over. Fails at once if the location or the rights do not fit.
    ///
    /// When `stop` turns true, it stores all changes so far and returns. It waits for the cluster as long as that
    /// takes.
    pub async fn run(self, archive: Archive, stop: watch::Receiver<bool>) -> Result<()> {
        let Self { driver, connection, options, .. } = self;
        let description = describe(&connection.records, Coverage::BestEffort).await?;
        archive.outer.initialize().await?;
        archive.inner.initialize().await?;
        let replaces = check_may_write(&archive, &description, options.new_cluster).await?;
        (options.log)(format!("archiving the cluster {} to {}", description.cluster, archive.outer.location));

        let host = ProcessHost { connection, archive, options, stop, started: Instant::now() };
        let result = driver.run(&host, replaces).await;
        result.map_err(|failure| sentences::of_failure(failure, &host.archive.outer.location))
    }
}

/// Refuses a location that belongs to another cluster, unless the user has handed it over. Returns the other cluster
/// whose history in the archive this one may end.
async fn check_may_write(
    archive: &Archive,
    description: &DescribeDatasetsResponse,
    is_new_cluster: bool,
) -> Result<Option<ClusterIdentity>> {
    let cluster = identity_of(description);
    let last_archived = archive.newest_cluster().await?;
    let catalog = archive.outer.catalog().await?;
    let last_backed_up = catalog.into_iter().find_map(|entry| Some(entry.summary.ok()?.identity()));

    // A backup with --new-cluster hands the location over, too.
    let is_handed_over = is_new_cluster || last_backed_up.as_ref() == Some(&cluster);
    if let Some(other) = last_archived.as_ref().or(last_backed_up.as_ref())
        && !is_handed_over
        && !may_continue(other, description)
    {
        refuse!(
            OtherCluster,
            "{} holds the data of another cluster ({other}, not {cluster}): nothing was written; name another place, \
             or add {NEW_CLUSTER_FLAG} if this cluster replaces that one",
            archive.outer.location
        );
    }
    Ok(last_archived.filter(|earlier| *earlier != cluster))
}
