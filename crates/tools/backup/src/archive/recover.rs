//! Restores tables to a time: to a base of each, with the last change of each item up to then.
//!
//! The plan reads all that the restore needs, so a gap or damage shows before anything is written.

use std::collections::BTreeSet;

use dynamo_wire::v1::{Dataset, NodeStatus};
use jiff::Timestamp;
use serde::Serialize;

use super::{
    Archive, Ending,
    changes::{Changes, Log},
    choose::{Choice, choose},
    contents::{Contents, Reach},
    format::RecoveryWindow,
    timestamp,
};
use crate::{
    Checked, Cluster, DatasetPlan, DatasetSummary, Label, Plan, Restore, RestoreOptions, Restored, Selection, Summary,
    Winner,
    dataset::enumerate,
    error::{Result, refuse},
    restore::{TableBase, check_is_no_best_effort},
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
    /// The time.
    pub time: Timestamp,
    /// The number of the history.
    pub history: u32,
    /// Its cluster.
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
    others: Option<Restore>,
    plan: RecoveryPlan,
}

impl Archive {
    /// Chooses the bases, reads all that the restore needs, and compares it with the cluster. Writes nothing there.
    pub async fn plan_recovery(&self, cluster: &dyn Cluster, options: &RecoverOptions) -> Result<Recovery> {
        let contents = self.contents_reaching(options).await?.judged_at(Timestamp::now());
        if let Some((object, corruption)) = contents.unreadable.first() {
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
        let log = Box::new(Log { archive: self.archive.clone(), changes });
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

    /// The backup for what the archive lacks. `summaries` are the newest first.
    fn choose_backup<'a>(
        &mut self,
        summaries: &[&'a Summary],
        (contents, choice): (&Contents, &Choice<'_>),
        options: &RecoverOptions,
    ) -> Result<Option<&'a Summary>> {
        let RecoveryPlan { time, history, warnings, .. } = &mut self.plan;
        let cluster = &choice.history.cluster;
        if let Some(id) = &options.backup {
            let Some(named) = summaries.iter().find(|summary| summary.id == *id) else {
                refuse!(NoSuchBackup, "the location has no backup {id}: {UNTOUCHED}; see `dynamo backup list`");
            };
            return Ok(Some(named));
        }
        let is_latest = options.time.is_none() && choice.history.segments.end == u64::MAX;
        match summaries.first().filter(|summary| is_latest && summary.started > *time) {
            Some(other @ Summary { id, .. }) if other.identity() != *cluster && options.history.is_none() => refuse!(
                OtherCluster,
                "the archive is of the cluster {cluster}, but the cluster {} has made the newer backup {id}: \
                 {UNTOUCHED}; restore that backup with --backup and without a time, or the archive with \
                 --history {history}",
                other.identity()
            ),
            _ => {}
        }
        let own = summaries.iter().filter(|summary| summary.identity() == *cluster);
        let own = own.filter(|summary| is_latest || summary.finished <= *time);
        let mut usable = own.clone().filter(|summary| !summary.is_best_effort());
        let chosen = usable.clone().find(|summary| summary.everything).or_else(|| usable.next()).copied();
        if !options.allow_partial {
            for newer in own.take_while(|summary| Some(**summary) != chosen) {
                check_may_be_skipped(newer, chosen, choice)?;
            }
        }
        let rollback = contents
            .histories()
            .into_iter()
            .rfind(|other| other.number < *history && other.ending == Some(Ending::Rollback));
        let undone = rollback.map(|history| timestamp(contents.until_us_of(history.segments)));
        if let Some(Summary { id, .. }) =
            chosen.filter(|summary| undone.is_some_and(|undone| summary.started <= undone))
        {
            warnings.push(format!("the backup {id} is from before a rollback, and may have writes that were undone"));
        }
        Ok(chosen)
    }

    /// A restore of everything takes the rest from a backup, and leaves nothing out unless it is asked to.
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
        let catalog = self.archive.outer.catalog().await?;
        let summaries = Vec::from_iter(catalog.iter().flat_map(|entry| &entry.summary));
        let backup = self.choose_backup(&summaries, (contents, choice), options)?;
        let is_accepted = if backup.is_some() { options.backup.is_some() } else { options.allow_partial };
        if !is_accepted {
            self.archive.outer.check_no_newer_is_missing(backup).await?;
        }
        let is_open = |backup: &Summary, dataset: &DatasetSummary| !is_settled(backup, dataset, contents, choice);
        let in_backup =
            backup.iter().flat_map(|summary| summary.datasets.iter().filter(|dataset| is_open(summary, dataset)));
        let others = Vec::from_iter(in_backup.map(DatasetSummary::label));
        // Without a backup of everything, any other one shows what else the cluster may have had.
        let witnesses = summaries.iter().filter(|_| !backup.is_some_and(|summary| summary.everything));
        let witness = witnesses.clone().find(|summary| summary.everything).or_else(|| witnesses.clone().next());
        let filled = witness
            .iter()
            .flat_map(|summary| summary.datasets.iter().filter(|dataset| dataset.keys > 0 && is_open(summary, dataset)))
            .map(DatasetSummary::label);
        let outdated = self.tables_newer_than(backup, choice, options)?;
        let lacking = choice.lacking.iter().chain(outdated).map(|name| Label { name: name.clone(), dynamodb: true });
        let left_out = filled.chain(lacking).filter(|label| !others.contains(label));
        self.plan.left_out = Vec::from_iter(BTreeSet::from_iter(left_out));
        if !self.plan.left_out.is_empty() {
            let left_out = enumerate(&self.plan.left_out);
            let problem = format!("neither the archive nor a backup of its cluster has the {left_out} at this time");
            if !options.allow_partial {
                let other = witness
                    .map(|summary| format!("take the rest from another backup with --backup {}, or ", summary.id));
                refuse!(
                    Incomplete,
                    "{problem}: {UNTOUCHED}; {}go on without them with --allow-partial",
                    other.unwrap_or_default()
                );
            }
            self.plan.warnings.push(problem + ", so the restore leaves them out");
        }
        let Some(backup) = backup else {
            let warning = "no backup ends before this time, so only the archive's tables are restored";
            self.plan.warnings.extend(summaries.is_empty().then(|| warning.to_owned()));
            return Ok(());
        };
        if others.is_empty() {
            return Ok(());
        }
        let names = |dynamodb| {
            others.iter().filter(|label| label.dynamodb == dynamodb).map(|label| label.name.clone()).collect()
        };
        let selection = Selection { buckets: names(false), tables: names(true) };
        let wanted = RestoreOptions { backup: Some(backup.id.clone()), selection, ..restore_options(options) };
        let plan = self.others.insert(self.archive.outer.plan_restore(cluster, &wanted).await?).plan();
        self.plan.spares_others = plan.cluster == plan.backup.cluster;
        self.plan.bytes += plan.bytes;
        self.plan.warnings.extend(plan.warnings.iter().cloned());
        self.plan.others = Some(plan.clone());
        Ok(())
    }

    /// The tables whose recovery was switched off only after the backup, so that the archive has a newer state of
    /// them. Only a partial restore may pass over that state.
    fn tables_newer_than<'a>(
        &mut self,
        backup: Option<&Summary>,
        choice: &Choice<'a>,
        options: &RecoverOptions,
    ) -> Result<Vec<&'a String>> {
        let mut tables = Vec::new();
        for &Reach { window, until_us, .. } in &choice.switched_off {
            let table = &window.table;
            let until = timestamp(until_us);
            if backup.is_some_and(|backup| backup.started >= until) {
                continue;
            }
            let problem = format!(
                "the archive has the table {table} only up to {until}, when its recovery was switched off, and the \
                 restore has no newer backup"
            );
            let remedy = format!("afterwards restore that table with --table {table} --at latest");
            if !options.allow_partial {
                refuse!(Incomplete, "{problem}: {UNTOUCHED}; add --allow-partial, and {remedy}");
            }
            self.plan.warnings.push(format!("{problem}; {remedy}"));
            tables.push(table);
        }
        Ok(tables)
    }

    /// Each restore, and whether it deletes new keys.
    fn restores(&self, delete_new: bool) -> Vec<(&Restore, bool)> {
        let others = self.others.iter().map(|restore| (restore, delete_new && !self.plan.spares_others));
        others.chain(self.tables.iter().map(|restore| (restore, delete_new))).collect()
    }

    /// As [`Restore::apply`].
    pub async fn apply(&self, cluster: &dyn Cluster, winner: Option<Winner>, delete_new: bool) -> Result<Restored> {
        let restores = self.restores(delete_new);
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

/// Refuses to take `chosen` if a newer backup has later writes of a dataset that the archive lacks.
fn check_may_be_skipped(newer: &Summary, chosen: Option<&Summary>, choice: &Choice<'_>) -> Result<()> {
    let is_archived =
        |label: &Label| label.dynamodb && choice.reaches.iter().any(|reach| reach.window.table == label.name);
    let Some(label) = newer.labels().into_iter().find(|label| !is_archived(label)) else { return Ok(()) };
    check_is_no_best_effort(newer, chosen)?;
    if let Some(chosen) = chosen {
        refuse!(
            Incomplete,
            "the backup {} has everything, but the backup {} has a newer state of the {label}: {UNTOUCHED}; choose one \
             with --backup",
            chosen.id,
            newer.id
        );
    }
    Ok(())
}

/// Whether the archive has a backup's table, or knows that the cluster did not have it at the time.
fn is_settled(backup: &Summary, dataset: &DatasetSummary, contents: &Contents, choice: &Choice<'_>) -> bool {
    let Some(id) = dataset.table_id() else { return false };
    if choice.reaches.iter().any(|reach| reach.window.table == dataset.name) {
        return true;
    }
    let is_too_young = |window: &RecoveryWindow| window.table_created_ms > choice.time_us / 1000;
    // A table that was created after the time says nothing about an earlier one of its name.
    let is_relevant = |window: &&RecoveryWindow| {
        let is_of_name =
            window.table == dataset.name && window.history <= choice.history.number && !window.is_for_backup;
        is_of_name && (!is_too_young(window) || window.table_id == id)
    };
    let Some(last) = contents.windows.iter().rfind(is_relevant) else { return false };
    let is_absent = last.was_deleted() || last.identity() != choice.history.cluster || is_too_young(last);
    is_absent && !choice.lacking.contains(&dataset.name) && !last.has_successor_in(backup)
}

fn restore_options(options: &RecoverOptions) -> RestoreOptions {
    RestoreOptions { no_ttl: options.no_ttl, nodes: options.nodes.clone(), ..RestoreOptions::default() }
}
