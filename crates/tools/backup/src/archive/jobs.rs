//! The archiver's longer work. It runs beside the rounds, in two lanes: one writes backups and prunes, one restores.

use std::time::Duration;

use dynamo_client::Records;
use dynamo_dynamodb_server::recovery::{Done, OrderedTable};
use dynamo_table_layer::archive::{
    Mark,
    mailbox::{Restore, RestoreSource},
};
use dynamo_wire::v1::Dataset;
use jiff::Timestamp;
use tokio::{task::JoinSet, time::Instant};

use super::{Archive, RecoverOptions, contents::Contents, format::BASE, microseconds, ordered::Ready, timestamp};
use crate::{
    CreateOptions, Error, PruneOptions, Refusal, RestoreOptions, Selection, Settings, Summary, Winner,
    error::{Result, refuse},
};

/// The pause of a lane after a failure.
pub(super) const RETRY: Duration = Duration::from_secs(15);

/// What a job has achieved.
pub(super) enum Finished {
    Base(NewBase),
    Order(Done),
    /// The ID of a backup of the API, and why it can't be made.
    Failed(String, String),
    /// What the archive holds afterwards, also after a failure, and the backups of the API that it has removed.
    Pruned(Box<Contents>, Result<Vec<String>>),
}

/// A backup that waits for the round that gives it its time.
pub(super) struct NewBase {
    pub backup: Summary,
    pub first_segment: u64,
    /// For each recovery window.
    pub marks: Vec<(u64, Mark)>,
}

/// Runs one job at a time. Dropping it cancels the job.
#[derive(Default)]
pub(super) struct Lane {
    job: JoinSet<Result<Finished>>,
    not_before: Option<Instant>,
}

impl Lane {
    pub fn is_free(&self) -> bool {
        self.job.is_empty() && self.not_before.is_none_or(|at| Instant::now() >= at)
    }

    pub fn start(&mut self, job: impl Future<Output = Result<Finished>> + Send + 'static) {
        self.job.spawn(job);
    }

    /// The result of a job that has ended.
    pub fn reap(&mut self) -> Option<Result<Finished>> {
        let result = self.job.try_join_next()?.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
        let has_failed = matches!(result, Err(_) | Ok(Finished::Pruned(_, Err(_))));
        self.not_before = has_failed.then(|| Instant::now() + RETRY);
        Some(result)
    }
}

/// The items and bytes that a backup has of the table with this id.
pub(super) fn size_in(backup: &Summary, table_id: u64) -> Option<(u64, u64)> {
    let is_it = |settings: &Settings| matches!(settings, Settings::DynamoDb { id, .. } if *id == table_id);
    backup.datasets.iter().find(|dataset| is_it(&dataset.settings)).map(|dataset| (dataset.keys, dataset.bytes))
}

/// What each job needs.
#[derive(Clone)]
pub(super) struct Worker {
    pub archive: Archive,
    pub cluster: Records,
}

impl Worker {
    pub async fn base(self, tables: Vec<String>, first_segment: u64, marks: Vec<(u64, Mark)>) -> Result<Finished> {
        let id = format!("{BASE}{}-{:08x}", Timestamp::now().strftime("%Y%m%d-%H%M%S"), rand::random::<u32>());
        let selection = Selection { tables, buckets: Vec::new() };
        let options = CreateOptions { selection, id: Some(id), new_cluster: true, ..CreateOptions::default() };
        let backup = Box::pin(self.archive.inner.create(&self.cluster, &options)).await?.backup;
        Ok(Finished::Base(NewBase { backup, first_segment, marks }))
    }

    pub async fn ordered_backup(self, ready: Ready) -> Result<Finished> {
        match Box::pin(self.archive.make_ordered(&ready)).await {
            Ok(backup) => {
                let items = backup.keys();
                let bytes = backup.bytes();
                let time_ms = Some(microseconds(backup.started).div_ceil(1000));
                Ok(Finished::Order(Done::Backup { id: ready.id, items, bytes, time_ms }))
            }
            Err(error @ (Error::Refused(Refusal::Incomplete, _) | Error::Damaged(_))) => {
                Ok(Finished::Failed(ready.id, error.to_string()))
            }
            Err(error) => Err(error),
        }
    }

    /// Missing objects make pruning fail, and the archiver needs the new listing most then.
    pub async fn prune(self, now: Timestamp, unwanted: Vec<String>) -> Result<Finished> {
        let removed = self.prune_and_bundle(now, unwanted).await;
        Ok(Finished::Pruned(Box::new(self.archive.contents().await?), removed))
    }

    async fn prune_and_bundle(&self, now: Timestamp, mut unwanted: Vec<String>) -> Result<Vec<String>> {
        let pruned = Box::pin(self.archive.prune_at(&PruneOptions::default(), now, &unwanted)).await?;
        if let Some(problem) = pruned.backups.problem {
            return Err(Error::Damaged(problem));
        }
        let wanted = unwanted.len();
        unwanted.retain(|id| pruned.backups.kept.iter().all(|kept| kept.id != *id));
        if unwanted.is_empty() && wanted > 0 {
            return Err(Error::Busy("a restore is reading a backup that is to be removed".to_owned()));
        }
        self.archive.bundle(&self.archive.contents().await?).await?;
        Ok(unwanted)
    }

    /// Fills a table that a call of the API has created.
    pub async fn restore(self, table: OrderedTable, restore: Restore) -> Result<Finished> {
        let failure = match Box::pin(self.fill(&table, restore)).await {
            Ok(()) => None,
            Err(error @ (Error::Refused(..) | Error::Damaged(_))) => Some(error.to_string()),
            Err(error) => return Err(error),
        };
        Ok(Finished::Order(Done::Restore { table: table.name, id: table.id, failure }))
    }

    async fn fill(&self, target: &OrderedTable, Restore { table, source, time_us, .. }: Restore) -> Result<()> {
        let cluster = &self.cluster;
        let tables = vec![table];
        let rename = Some(target.name.clone());
        // The client may have deleted the table since the order, or have created another one in its place.
        let check = |dataset: Dataset| {
            if dataset.dynamodb_table().is_none_or(|table| table.id != target.id) {
                refuse!(Conflict, "the table {} was deleted", target.name);
            }
            Ok(())
        };
        match source {
            RestoreSource::RecoveryWindow(window) => {
                let time = Some(timestamp(time_us));
                let recovery_window = Some(window);
                // The call has refused a time in doubt, unless it has asked for the latest one.
                let options = RecoverOptions {
                    time,
                    tables,
                    rename,
                    ignore_clocks: true,
                    window: recovery_window,
                    ..Default::default()
                };
                let recovery = self.archive.plan_recovery(cluster, &options).await?;
                let result = async {
                    check(recovery.first_target())?;
                    recovery.apply(cluster, Some(Winner::Backup), true).await
                }
                .await;
                recovery.close().await;
                result.map(drop)
            }
            RestoreSource::Backup(id) => {
                let name = tables[0].clone();
                let selection = Selection { tables, buckets: Vec::new() };
                let options = RestoreOptions { backup: Some(id), selection, rename, ..Default::default() };
                let restore = self.archive.inner.plan_restore(cluster, &options).await?;
                let result = async {
                    check(restore.target_of(&name))?;
                    restore.apply(cluster, Some(Winner::Backup), true).await
                }
                .await;
                restore.close().await;
                result.map(drop)
            }
        }
    }
}
