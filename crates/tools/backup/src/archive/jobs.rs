//! Carries out the archiver's [jobs](Job): it makes bases and the API's backups, prunes, and restores tables.
//!
//! A job that returns an error is tried again. A failure that would last is a result instead, which the client is told.

use dynamo_archiver::{BasePlan, Finished, Job, NewBase};
use dynamo_client::Records;
use dynamo_table_layer::archive::{
    mailbox::{Restore, RestoreSource},
    orders::{Done, OrderedTable},
};
use dynamo_wire::v1::Dataset;
use futures_util::future::BoxFuture;
use jiff::Timestamp;

use super::{Archive, RecoverOptions, format::BASE, microseconds, ordered::ReadyOrder, timestamp};
use crate::{
    CreateOptions, DatasetSummary, Error, PruneOptions, Refusal, RestoreOptions, Selection, Winner,
    error::{Result, refuse},
};

/// What each job needs.
pub(super) struct Worker {
    pub archive: Archive,
    pub cluster: Records,
}

impl Worker {
    /// The future has its own copy of what the job borrows, so that it can be spawned.
    pub fn run(self, job: Job<'_>) -> BoxFuture<'static, Result<Finished<Error>>> {
        match job {
            Job::Base(plan) => Box::pin(self.make_base(plan)),
            Job::OrderedBackup { order, reach, contents } => {
                Box::pin(self.make_ordered_backup(ReadyOrder::new(contents, order, &reach)))
            }
            Job::Prune { now_us, unwanted } => Box::pin(self.prune(timestamp(now_us), unwanted)),
            Job::Restore(target, restore) => Box::pin(self.restore(target.clone(), restore.clone())),
        }
    }

    async fn make_base(self, plan: BasePlan) -> Result<Finished<Error>> {
        let id = format!("{BASE}{}-{:08x}", Timestamp::now().strftime("%Y%m%d-%H%M%S"), rand::random::<u32>());
        let options = CreateOptions {
            selection: Selection { tables: plan.tables.clone(), buckets: Vec::new() },
            id: Some(id),
            // The archiver has checked at its start that this cluster may write here.
            new_cluster: true,
            ..CreateOptions::default()
        };
        let backup = Box::pin(self.archive.inner.create(&self.cluster, &options)).await?.backup;
        let table_ids = backup.datasets.iter().filter_map(DatasetSummary::table_id).collect();
        Ok(Finished::Base(NewBase { backup: backup.id, table_ids, plan }))
    }

    async fn make_ordered_backup(self, ready: ReadyOrder) -> Result<Finished<Error>> {
        match Box::pin(self.archive.make_ordered(&ready)).await {
            Ok(backup) => Ok(Finished::Order(Done::Backup {
                id: ready.id,
                items: backup.keys(),
                bytes: backup.bytes(),
                time_ms: Some(microseconds(backup.started).div_ceil(1000)),
            })),
            Err(error @ (Error::Refused(Refusal::Incomplete, _) | Error::Damaged(_))) => {
                Ok(Finished::BackupFailed { id: ready.id, why: error.to_string() })
            }
            Err(error) => Err(error),
        }
    }

    async fn prune(self, now: Timestamp, unwanted: Vec<String>) -> Result<Finished<Error>> {
        let removed = self.prune_and_bundle(now, unwanted).await;
        // Missing objects make pruning fail, and the archiver needs the new listing most then.
        let found = Box::new(self.archive.contents().await?);
        Ok(Finished::Pruned { found, removed })
    }

    /// Returns the IDs of the unwanted backups that are gone.
    async fn prune_and_bundle(&self, now: Timestamp, unwanted: Vec<String>) -> Result<Vec<String>> {
        let pruned = Box::pin(self.archive.prune_at(&PruneOptions::default(), now, &unwanted)).await?;
        if let Some(problem) = pruned.backups.problem {
            return Err(Error::Damaged(problem));
        }

        let is_kept = |id: &String| pruned.backups.kept.iter().any(|kept| kept.id == *id);
        let (kept, removed): (Vec<_>, Vec<_>) = unwanted.into_iter().partition(is_kept);
        // The archiver prunes again at once while an unwanted backup is left. An error makes it pause first.
        if removed.is_empty() && !kept.is_empty() {
            return Err(Error::Busy("a restore is reading a backup that is to be removed".to_owned()));
        }

        self.archive.bundle(&self.archive.contents().await?).await?;
        Ok(removed)
    }

    /// Fills a table that a call of the API has created.
    async fn restore(self, target: OrderedTable, restore: Restore) -> Result<Finished<Error>> {
        let result = match restore.source {
            RestoreSource::RecoveryWindow(window) => {
                Box::pin(self.restore_to_time(&target, restore.table, window, restore.time_us)).await
            }
            RestoreSource::Backup(backup) => Box::pin(self.restore_backup(&target, restore.table, backup)).await,
        };
        let failure = match result {
            Ok(()) => None,
            Err(error @ (Error::Refused(..) | Error::Damaged(_))) => Some(error.to_string()),
            Err(error) => return Err(error),
        };
        Ok(Finished::Order(Done::Restore { table: target.name, id: target.id, failure }))
    }

    async fn restore_to_time(&self, target: &OrderedTable, source: String, window: u64, time_us: u64) -> Result<()> {
        let options = RecoverOptions {
            time: Some(timestamp(time_us)),
            tables: vec![source],
            rename: Some(target.name.clone()),
            // The call has refused an uncertain time, unless it has asked for the latest one.
            ignore_clocks: true,
            window: Some(window),
            ..RecoverOptions::default()
        };
        let recovery = self.archive.plan_recovery(&self.cluster, &options).await?;
        let applied = match check_is_target(&recovery.first_target(), target) {
            Ok(()) => recovery.apply(&self.cluster, Some(Winner::Backup), true).await,
            Err(error) => Err(error),
        };
        // The plan holds a lock, which has to be released after a failure too.
        recovery.close().await;
        applied?;
        Ok(())
    }

    async fn restore_backup(&self, target: &OrderedTable, source: String, backup: String) -> Result<()> {
        let options = RestoreOptions {
            backup: Some(backup),
            selection: Selection { tables: vec![source.clone()], buckets: Vec::new() },
            rename: Some(target.name.clone()),
            ..RestoreOptions::default()
        };
        let restore = self.archive.inner.plan_restore(&self.cluster, &options).await?;
        let applied = match check_is_target(&restore.target_of(&source), target) {
            Ok(()) => restore.apply(&self.cluster, Some(Winner::Backup), true).await,
            Err(error) => Err(error),
        };
        restore.close().await;
        applied?;
        Ok(())
    }
}

/// Refuses a restore whose plan would write to another table than the ordered one. The client may have deleted the
/// table since the order, or have created another one in its place.
fn check_is_target(planned: &Dataset, target: &OrderedTable) -> Result<()> {
    if planned.dynamodb_table().is_none_or(|table| table.id != target.id) {
        refuse!(Conflict, "the table {} was deleted", target.name);
    }
    Ok(())
}
