//! Restores tables to a time: it restores a base of each, and then replays the pieces.
//!
//! The plan reads all that the restore needs, so a gap or damage shows before anything is written.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_dynamodb::portable::without_ttl;
use dynamo_ring::Position;
use dynamo_wire::v1::{Coverage, Dataset, NodeStatus};
use jiff::Timestamp;
use serde::Serialize;

use super::{
    Archive, Ending,
    changes::{Batch, Changes},
    choose::{BEHIND, Choice, choose},
    contents::{Contents, Reach},
    timestamp,
};
use crate::{
    Cluster, Error, Label, Phase, Plan, Restore, RestoreOptions, Restored, Selection, Summary, Winner,
    cluster::describe,
    dataset::enumerate,
    error::{Result, refuse},
    progress::Meter,
};

/// The replay keeps only the last change of each item among so many, and then writes these at once.
const BATCH_CHANGES: usize = 32 << 10;
const BATCH_BYTES: usize = 32 << 20;
/// The records between two signs of life.
const RECORDS_AT_ONCE: usize = 8 << 10;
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
    /// Replaces all items of tables that exist.
    pub replaces: bool,
    /// See [`RestoreOptions::nodes`].
    pub nodes: Vec<NodeStatus>,
    /// Only this span counts.
    pub span: Option<u64>,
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
    /// The datasets that come from an ordinary backup.
    pub others: Option<Plan>,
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
    /// Its sources are in the order of the plan's tables.
    changes: Changes,
    /// For each source: its place in `restores`.
    places: Vec<usize>,
    restores: Vec<Restore>,
    replaces: bool,
    plan: RecoveryPlan,
}

impl Archive {
    /// Chooses the bases, and reads all that the restore needs. Writes nothing to the cluster.
    pub async fn plan_recovery(&self, cluster: &dyn Cluster, options: &RecoverOptions) -> Result<Recovery> {
        let contents = self.contents().await?.judged_at(Timestamp::now());
        if let Some((object, flaw)) = contents.unreadable.first() {
            let advice =
                format!("{UNTOUCHED}, because it may be the history of a chosen table; put it back, or delete it");
            return Err(self.inner.unusable(object, *flaw, &advice));
        }
        let place = self.outer.location.to_string();
        let choice = choose(&contents, options, &place)?;
        if options.rename.is_some() && options.tables.len() != 1 {
            refuse!(BadOption, "--as needs exactly one --table: {UNTOUCHED}");
        }
        let target = |reach: &Reach<'_>| options.rename.as_ref().unwrap_or(&reach.span.table).clone();
        let targets = Vec::from_iter(choice.reaches.iter().map(|reach| Label { name: target(reach), dynamodb: true }));
        let existing = describe(cluster, Coverage::Unspecified).await?.datasets;
        let existing = Vec::from_iter(existing.iter().map(Label::of).filter(|label| targets.contains(label)));
        if !existing.is_empty() && !options.replaces {
            refuse!(
                NotEmpty,
                "the cluster has the {}: {UNTOUCHED}; restore under another name with --as, or add --winner backup to \
                 replace all its items, or to resume a restore",
                enumerate(&existing)
            );
        }
        let plan = RecoveryPlan {
            time: timestamp(choice.time_us),
            history: choice.history.number,
            cluster: choice.history.cluster.clone(),
            ending: choice.history.ending,
            left_out: Vec::new(),
            tables: Vec::new(),
            others: None,
            warnings: choice.warnings.clone(),
        };
        let (changes, places, restores) = Default::default();
        let mut recovery =
            Recovery { archive: self.clone(), changes, places, restores, replaces: options.replaces, plan };
        let planned = async {
            recovery.plan_others(cluster, &contents, &choice, options).await?;
            recovery.plan_bases(cluster, &contents, &choice, options).await?;
            recovery.count_changes().await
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
        self.target(0)
    }

    fn target(&self, source: usize) -> Dataset {
        self.restores[self.places[source]].target_of(&self.changes.sources[source].span.table)
    }

    async fn plan_bases(
        &mut self,
        cluster: &dyn Cluster,
        contents: &Contents,
        Choice { reaches, time_us, .. }: &Choice<'_>,
        options: &RecoverOptions,
    ) -> Result<()> {
        for backup in BTreeSet::from_iter(reaches.iter().map(|reach| &reach.base.backup)) {
            let own = Vec::from_iter(reaches.iter().filter(|reach| reach.base.backup == *backup));
            let selection =
                Selection { tables: own.iter().map(|reach| reach.span.table.clone()).collect(), buckets: Vec::new() };
            let rename = options.rename.clone();
            let wanted = RestoreOptions { backup: Some(backup.clone()), selection, rename, ..restore_options(options) };
            self.restores.push(self.archive.inner.plan_restore(cluster, &wanted).await?);
            let (place, restore) = (self.restores.len() - 1, &self.restores[self.restores.len() - 1]);
            for &reach @ Reach { span, .. } in &own {
                let plain = without_ttl(&span.definition).ok().filter(|_| options.no_ttl);
                restore.redefine(&span.table, plain.as_ref().unwrap_or(&span.definition));
                let stored = restore.plan().backup.datasets.iter().find(|dataset| dataset.name == span.table);
                self.plan.tables.push(TablePlan {
                    source: span.table.clone(),
                    target: restore.target_of(&span.table).name().to_owned(),
                    base: backup.clone(),
                    keys: stored.map_or(0, |dataset| dataset.keys),
                    bytes: stored.map_or(0, |dataset| dataset.bytes),
                    changes: 0,
                });
                self.changes.add(contents, reach, *time_us);
                self.places.push(place);
            }
            self.plan.warnings.extend(restore.plan().warnings.iter().cloned());
        }
        Ok(())
    }

    /// The backup for what the archive lacks. `summaries` are the newest first.
    fn choose_backup<'a>(
        &mut self,
        summaries: &[&'a Summary],
        (contents, choice): (&Contents, &Choice<'_>),
        options: &RecoverOptions,
    ) -> Result<Option<&'a Summary>> {
        let RecoveryPlan { time, cluster, history, warnings, .. } = &mut self.plan;
        if let Some(id) = &options.backup {
            let Some(named) = summaries.iter().find(|its| its.id == *id) else {
                refuse!(NoSuchBackup, "the location has no backup {id}: {UNTOUCHED}; see `dynamo backup list`");
            };
            return Ok(Some(named));
        }
        let is_latest = options.time.is_none() && choice.history.pieces.end == u64::MAX;
        match summaries.first().filter(|its| is_latest && its.started > *time) {
            Some(Summary { id, cluster: other, .. }) if other != cluster && options.history.is_none() => refuse!(
                OtherCluster,
                "the archive is of the cluster {cluster}, but the cluster {other} has made the newer backup {id}: \
                 {UNTOUCHED}; restore that backup without --at, or the archive with --history {history}"
            ),
            Some(Summary { id, started, .. }) if started.duration_since(*time) > BEHIND => {
                warnings.push(format!("the archive ends long before the backup {id}, which is newer"));
            }
            _ => {}
        }
        let own = summaries.iter().filter(|its| !its.partial && its.cluster == *cluster);
        let mut own = own.filter(|its| is_latest || its.finished <= *time);
        let chosen = own.clone().find(|its| its.everything).or_else(|| own.next()).copied();
        let rollback =
            contents.histories().into_iter().rfind(|its| its.number < *history && its.ending == Some(Ending::Rollback));
        let undone = rollback.map(|its| timestamp(contents.until_us_of(its.pieces)));
        if let Some(Summary { id, .. }) = chosen.filter(|its| undone.is_some_and(|undone| its.started <= undone)) {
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
        // The archive has the table, or knows that the cluster did not have it. Another cluster's tables do not count.
        let is_settled = |Label { name, dynamodb }: &Label| {
            let last = contents
                .spans
                .iter()
                .rfind(|span| span.table == *name && span.history <= choice.history.number && !span.is_for_backup);
            let is_absent = last.is_some_and(|span| {
                let was_deleted = span.end.is_some_and(|end| end.reason == Ending::Deleted);
                was_deleted || span.cluster != choice.history.cluster || span.table_created_ms > choice.time_us / 1000
            });
            let is_archived = choice.reaches.iter().any(|reach| reach.span.table == *name);
            *dynamodb && (is_archived || is_absent && !choice.lacking.contains(name))
        };
        let others = Vec::from_iter(backup.iter().flat_map(|its| its.labels()).filter(|label| !is_settled(label)));
        // Without a backup of everything, any other one shows what else the cluster may have had.
        let witnesses = summaries.iter().filter(|_| !backup.is_some_and(|its| its.everything));
        let witness = witnesses.clone().find(|its| its.everything).or_else(|| witnesses.clone().next());
        let filled = witness.iter().flat_map(|its| &its.datasets).filter(|its| its.keys > 0).map(|its| its.label());
        let lacking = choice.lacking.iter().map(|name| Label { name: name.clone(), dynamodb: true });
        let left_out = filled.filter(|label| !is_settled(label)).chain(lacking).filter(|label| !others.contains(label));
        self.plan.left_out = Vec::from_iter(BTreeSet::from_iter(left_out));
        if !self.plan.left_out.is_empty() {
            let left_out = enumerate(&self.plan.left_out);
            let problem = format!("neither the archive nor a backup of its cluster has the {left_out} at this time");
            if !options.allow_partial {
                let other =
                    witness.map(|its| format!("take the rest from another backup with --backup {}, or ", its.id));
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
        let names =
            |dynamodb| others.iter().filter(|its| its.dynamodb == dynamodb).map(|its| its.name.clone()).collect();
        let selection = Selection { buckets: names(false), tables: names(true) };
        let wanted = RestoreOptions { backup: Some(backup.id.clone()), selection, ..restore_options(options) };
        self.restores.push(self.archive.outer.plan_restore(cluster, &wanted).await?);
        let plan = self.restores[self.restores.len() - 1].plan();
        if plan.needs_winner() && !self.replaces {
            refuse!(NotEmpty, "the cluster has data in {}: {UNTOUCHED}; name tables with --table", enumerate(&others));
        }
        self.plan.warnings.extend(plan.warnings.iter().cloned());
        self.plan.others = Some(plan.clone());
        Ok(())
    }

    async fn count_changes(&mut self) -> Result<()> {
        let counts = self.replay(None).await?;
        self.plan.tables.iter_mut().zip(counts).for_each(|(table, changes)| table.changes = changes);
        Ok(())
    }

    /// Restores the backups, and replays the changes. With `verify`, it compares the cluster with each backup first.
    pub async fn apply(&self, cluster: &dyn Cluster, verify: bool) -> Result<Restored> {
        let (winner, mut all) = (self.replaces.then_some(Winner::Backup), Restored::default());
        for restore in &self.restores {
            let restored = restore.apply(cluster, winner, self.replaces).await?;
            (all.keys, all.bytes) = (all.keys + restored.keys, all.bytes + restored.bytes);
            (all.unchanged, all.deleted) = (all.unchanged + restored.unchanged, all.deleted + restored.deleted);
            all.warnings.extend(restored.warnings);
            if verify && !restore.check(cluster, winner, self.replaces).await?.matches {
                return Err(Error::Damaged(format!(
                    "the cluster differs from the backup {} that was just restored: the restore stopped; stop all \
                     clients of its tables, and run it again with --winner backup",
                    restore.plan().backup.id
                )));
            }
        }
        self.replay(Some(cluster)).await?;
        for restore in &self.restores {
            restore.name_regions(cluster).await?;
        }
        Ok(all)
    }

    /// The items and bytes of all restored datasets, after [`Recovery::apply`]. `None` if the cluster does not tell.
    pub async fn size(&self, cluster: &dyn Cluster) -> Option<(u64, u64)> {
        let others = self.plan.others.iter().flat_map(|plan| {
            plan.backup.datasets.iter().filter(|its| plan.datasets.iter().any(|chosen| chosen.source == its.label()))
        });
        let mut sizes = Vec::from_iter(others.map(|dataset| (dataset.keys, dataset.bytes)));
        for (at, table) in self.plan.tables.iter().enumerate() {
            let id = self.target(at).dynamodb_table()?.id;
            sizes.push(if table.changes == 0 { (table.keys, table.bytes) } else { cluster.count(id).await? });
        }
        Some(sizes.into_iter().fold((0, 0), |sum, size| (sum.0 + size.0, sum.1 + size.1)))
    }

    /// Reads the pieces in order, and counts each table's changes. With a cluster it also writes them.
    async fn replay(&self, cluster: Option<&dyn Cluster>) -> Result<Vec<u64>> {
        let outcome = if cluster.is_some() { "the restore stopped halfway" } else { UNTOUCHED };
        let advice = format!("{outcome}; choose a time before the damage, or after the next daily backup");
        let phase = if cluster.is_some() { Phase::Replay } else { Phase::CheckLog };
        let meter = Meter::start(&self.archive.inner.listener, phase, self.changes.pieces());
        let (mut pass, mut counts) = (self.changes.pass(&self.archive, &advice), vec![0; self.places.len()]);
        let mut batches = BTreeMap::<usize, Batch>::new();
        while !pass.is_complete() {
            let (mut changes, mut bytes) = (0, 0);
            pass.step(|source, change| {
                (counts[source], changes) = (counts[source] + 1, changes + 1);
                if cluster.is_some() {
                    bytes += change.bytes() as u64;
                    batches.entry(source).or_default().add(change);
                }
            })
            .await?;
            meter.add(1, changes, bytes);
            let (changes, bytes) = batches.values().fold((0, 0), |sum, its| (sum.0 + its.len(), sum.1 + its.bytes));
            if let Some(cluster) =
                cluster.filter(|_| changes >= BATCH_CHANGES || bytes >= BATCH_BYTES || pass.is_complete())
            {
                for (source, batch) in std::mem::take(&mut batches) {
                    self.write(cluster, source, batch, &meter).await?;
                }
            }
        }
        Ok(counts)
    }

    async fn write(&self, cluster: &dyn Cluster, source: usize, batch: Batch, meter: &Meter) -> Result<()> {
        let mut records = batch.into_records();
        // Records of one partition share a write if they are in the same call.
        records.sort_by_cached_key(|record| Position::of(&record.key));
        for some in records.chunks(RECORDS_AT_ONCE) {
            let results = cluster.store(&self.target(source), some.to_vec(), false).await?;
            results.into_iter().try_for_each(|result| result.map(drop))?;
            meter.note_life();
        }
        Ok(())
    }

    /// Lets `prune` remove the backups again.
    pub async fn close(self) {
        for restore in self.restores {
            restore.close().await;
        }
    }
}

fn restore_options(options: &RecoverOptions) -> RestoreOptions {
    RestoreOptions { no_ttl: options.no_ttl, nodes: options.nodes.clone(), ..RestoreOptions::default() }
}
