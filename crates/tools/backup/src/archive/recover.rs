//! Restores tables to a time: to a base of each, with the last change of each item up to then.
//!
//! The plan reads all that the restore needs, so a gap or damage shows before anything is written.

use dynamo_archiver::{Contents, Reach};
use dynamo_wire::v1::{Dataset, NodeStatus};
use jiff::Timestamp;
use serde::Serialize;

use super::{
    Archive, Ending,
    changes::{ArchiveLog, Changes},
    choose::{Choice, choose},
    contents::{Inspection, UnreadableWindow},
    microseconds,
    other_datasets::{FromBackup, OtherDatasets},
    timestamp,
};
use crate::{
    Checked, Cluster, DatasetPlan, Label, Plan, Restore, RestoreOptions, Restored, Winner,
    error::{Result, refuse},
    restore::TableBase,
};

pub(super) const UNTOUCHED: &str = "nothing was restored";

/// What to restore.
#[derive(Debug, Clone, Default)]
pub struct RecoverOptions {
    /// By default the latest time that all tables have.
    pub time: Option<Timestamp>,
    /// By default the newest one that has the time.
    pub history: Option<u32>,
    /// Goes on without the datasets that neither the archive nor a backup has for that time.
    pub allow_partial: bool,
    /// Accepts a time at which the clocks were in doubt.
    pub ignore_clocks: bool,
    /// The backup for the datasets that the archive lacks. By default the history's last one before the time.
    pub backup: Option<String>,
    /// By default all tables of that time, and with them the other datasets of the last backup before it.
    pub tables: Vec<String>,
    /// Another name for the only table.
    pub rename: Option<String>,
    /// Creates the tables with expiry switched off.
    pub no_ttl: bool,
    /// See [`RestoreOptions::nodes`].
    pub nodes: Vec<NodeStatus>,
    /// Only this recovery window counts.
    pub window: Option<u64>,
}

/// What a restore to a time would do.
#[derive(Debug, Clone, Serialize)]
pub struct RecoveryPlan {
    /// The time whose state is restored.
    pub time: Timestamp,
    /// The number of the history.
    pub history: u32,
    /// The name of the cluster that has written this history.
    pub cluster: String,
    /// Why it has ended. `None` for the newest one, while it can go on.
    pub ending: Option<Ending>,
    /// The datasets that the cluster may have had, and that the restore leaves out.
    pub left_out: Vec<Label>,
    /// The tables from the archive.
    pub tables: Vec<TablePlan>,
    /// How the cluster differs from these tables at the time.
    pub datasets: Vec<DatasetPlan>,
    /// The datasets that come from an ordinary backup.
    pub others: Option<Plan>,
    /// Whether the new keys of `others` stay even with `delete_new`. They do in the cluster that the backup is from,
    /// which may have written them between the backup and the time.
    pub spares_others: bool,
    /// The size of all keys and values of the state to restore.
    pub bytes: u64,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

/// One table of a [`RecoveryPlan`].
#[derive(Debug, Clone, Serialize)]
pub struct TablePlan {
    /// Its name in the archive.
    pub source: String,
    /// Its name in the cluster.
    pub target: String,
    /// The ID of the backup that the replay begins with.
    pub base: String,
    /// The items of that backup.
    pub keys: u64,
    /// Their size.
    pub bytes: u64,
    /// The changes to replay.
    pub changes: u64,
}

/// A planned restore to a time. End it with [`Recovery::close`].
pub struct Recovery {
    archive: Archive,
    /// Of the archive's tables. `None` only while the plan is made.
    tables: Option<Restore>,
    /// Of the other datasets, if a backup has any.
    others: Option<Restore>,
    plan: RecoveryPlan,
}

impl Archive {
    /// Chooses the bases, reads all that the restore needs, and compares it with the cluster. Writes nothing there.
    pub async fn plan_recovery(&self, cluster: &dyn Cluster, options: &RecoverOptions) -> Result<Recovery> {
        let Inspection { contents, unreadable, .. } = self.inspect_when_reached(options).await?;
        let contents = contents.judged_at(microseconds(Timestamp::now()));
        if let Some(UnreadableWindow { object, corruption }) = unreadable.first() {
            let advice =
                format!("{UNTOUCHED}, because it may be the history of a chosen table; put it back, or delete it");
            return Err(self.inner.unusable(object, *corruption, &advice));
        }
        let location = self.outer.location.to_string();
        let choice = choose(&contents, options, &location)?;
        if options.rename.is_some() && options.tables.len() != 1 {
            refuse!(BadOption, "--as needs exactly one --table: {UNTOUCHED}");
        }
        self.check_is_latest(&choice, options).await?;

        let plan = RecoveryPlan {
            time: timestamp(choice.time_us),
            history: choice.history.number,
            cluster: choice.history.cluster.name.clone(),
            ending: choice.history.ending,
            left_out: Vec::new(),
            tables: Vec::new(),
            datasets: Vec::new(),
            others: None,
            spares_others: false,
            bytes: 0,
            warnings: choice.warnings.clone(),
        };
        let mut recovery = Recovery { archive: self.clone(), tables: None, others: None, plan };
        let planned = async {
            recovery.plan_others(cluster, &contents, &choice, options).await?;
            recovery.plan_tables(cluster, &contents, &choice, options).await
        };
        match Box::pin(planned).await {
            Ok(()) => Ok(recovery),
            Err(error) => {
                recovery.close().await;
                Err(error)
            }
        }
    }
}

impl Recovery {
    /// What it would do.
    pub fn plan(&self) -> &RecoveryPlan {
        &self.plan
    }

    /// Where its first table goes.
    pub(super) fn first_target(&self) -> Dataset {
        self.tables.as_ref().expect("it is planned").target_of(&self.plan.tables[0].source)
    }

    async fn plan_tables(
        &mut self,
        cluster: &dyn Cluster,
        contents: &Contents,
        choice: &Choice<'_>,
        options: &RecoverOptions,
    ) -> Result<()> {
        let mut changes = Changes::default();
        let mut bases = Vec::new();
        for reach @ Reach { window, base, .. } in &choice.reaches {
            changes.add(contents, reach, choice.time_us);
            bases.push(TableBase {
                backup: base.backup.clone(),
                table: window.table.clone(),
                definition: window.definition.clone(),
            });
        }
        let log = Box::new(ArchiveLog { archive: self.archive.clone(), changes });
        let wanted = RestoreOptions { rename: options.rename.clone(), ..restore_options(options) };
        let restore = self.tables.insert(self.archive.inner.plan_replay(cluster, &bases, log, &wanted).await?);
        let plan = restore.plan();
        for (index, changes) in restore.changes().into_iter().enumerate() {
            self.plan.tables.push(TablePlan {
                source: bases[index].table.clone(),
                target: plan.datasets[index].target.name.clone(),
                base: bases[index].backup.clone(),
                keys: plan.backup.datasets[index].keys,
                bytes: plan.backup.datasets[index].bytes,
                changes,
            });
        }
        self.plan.datasets = plan.datasets.clone();
        self.plan.bytes += plan.bytes;
        self.plan.warnings.extend(plan.warnings.iter().cloned());
        Ok(())
    }

    /// A restore of everything takes what the archive lacks from an ordinary backup.
    async fn plan_others(
        &mut self,
        cluster: &dyn Cluster,
        contents: &Contents,
        choice: &Choice<'_>,
        options: &RecoverOptions,
    ) -> Result<()> {
        if !options.tables.is_empty() {
            return Ok(());
        }
        let others = OtherDatasets::choose(&self.archive.outer, contents, choice, options).await?;
        self.plan.left_out = others.left_out;
        self.plan.warnings.extend(others.warnings);
        let Some(FromBackup { backup, selection }) = others.source else { return Ok(()) };

        let wanted = RestoreOptions { backup: Some(backup), selection, ..restore_options(options) };
        let plan = self.others.insert(self.archive.outer.plan_restore(cluster, &wanted).await?).plan();
        self.plan.spares_others = plan.cluster == plan.backup.cluster;
        self.plan.bytes += plan.bytes;
        self.plan.warnings.extend(plan.warnings.iter().cloned());
        self.plan.others = Some(plan.clone());
        Ok(())
    }

    /// Each restore, and whether it deletes new keys.
    fn restores(&self, delete_new: bool) -> Vec<(&Restore, bool)> {
        let others = self.others.iter().map(|restore| (restore, delete_new && !self.plan.spares_others));
        others.chain(self.tables.iter().map(|restore| (restore, delete_new))).collect()
    }

    /// As [`Restore::apply`].
    pub async fn apply(&self, cluster: &dyn Cluster, winner: Option<Winner>, delete_new: bool) -> Result<Restored> {
        let restores = self.restores(delete_new);
        // A refusal has to come before the first write of either restore.
        for (restore, _) in &restores {
            restore.plan().check_winner(winner)?;
        }
        let mut all = Restored::default();
        for (restore, delete_new) in restores {
            all.add(restore.apply(cluster, winner, delete_new).await?);
        }
        Ok(all)
    }

    /// As [`Restore::check`].
    pub async fn check(&self, cluster: &dyn Cluster, winner: Option<Winner>, delete_new: bool) -> Result<Checked> {
        let mut all = Checked { matches: true, datasets: Vec::new(), warnings: Vec::new() };
        for (restore, delete_new) in self.restores(delete_new) {
            let checked = restore.check(cluster, winner, delete_new).await?;
            all.matches &= checked.matches;
            all.datasets.extend(checked.datasets);
            all.warnings.extend(checked.warnings);
        }
        Ok(all)
    }

    /// Lets `prune` remove the backups again.
    pub async fn close(self) {
        for restore in self.others.into_iter().chain(self.tables) {
            restore.close().await;
        }
    }
}

fn restore_options(options: &RecoverOptions) -> RestoreOptions {
    RestoreOptions { no_ttl: options.no_ttl, nodes: options.nodes.clone(), ..RestoreOptions::default() }
}
