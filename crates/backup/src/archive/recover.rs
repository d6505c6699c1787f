//! Restores tables to a time: it restores a base of each, and then replays the pieces.
//!
//! The plan reads all that the restore needs, so a gap or damage shows before anything is written.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_database::archive::{Archived, Replay};
use dynamo_dynamodb::portable::without_ttl;
use dynamo_item::{Key, TableId};
use dynamo_ring::Position;
use dynamo_wire::v1::{Coverage, Dataset, NodeStatus, Record};
use futures_util::{StreamExt, stream};
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use super::{
    Archive, Ending,
    contents::{Contents, Reach},
    format::{Base, PieceName, Span},
    microseconds, timestamp,
};
use crate::{
    Cluster, Error, Label, Phase, Plan, Restore, RestoreOptions, Restored, Selection, Winner,
    cluster::describe,
    dataset::enumerate,
    error::{Result, refuse},
    progress::Meter,
    tasks::SMALL,
};

/// The replay keeps only the last change of each item among so many, and then writes these at once.
const BATCH_CHANGES: usize = 32 << 10;
const BATCH_BYTES: usize = 32 << 20;
/// An archive that is further behind a backup has stopped.
const BEHIND: SignedDuration = SignedDuration::from_mins(5);
const UNTOUCHED: &str = "nothing was restored";

/// What to restore.
#[derive(Debug, Clone, Default)]
pub struct RecoverOptions {
    /// By default the latest time that all tables have.
    pub time: Option<Timestamp>,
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

struct Source {
    span: Span,
    base: Base,
    time_us: u64,
    /// Its place in [`Recovery::restores`].
    restore: usize,
}

/// A planned restore to a time. End it with [`Recovery::close`].
pub struct Recovery {
    archive: Archive,
    sources: Vec<Source>,
    restores: Vec<Restore>,
    pieces: Vec<PieceName>,
    replaces: bool,
    plan: RecoveryPlan,
}

impl Archive {
    /// Chooses the bases, and reads all that the restore needs. Writes nothing to the cluster.
    pub async fn plan_recovery(&self, cluster: &dyn Cluster, options: &RecoverOptions) -> Result<Recovery> {
        let contents = self.contents().await?;
        if let Some((object, flaw)) = contents.unreadable.first() {
            let advice =
                format!("{UNTOUCHED}, because it may be the history of a chosen table; put it back, or delete it");
            return Err(self.inner.unusable(object, *flaw, &advice));
        }
        let (time_us, reaches) = choose(&contents, options, &self.outer.location.to_string())?;
        if options.rename.is_some() && options.tables.len() != 1 {
            refuse!(BadOption, "--as needs exactly one --table: {UNTOUCHED}");
        }
        let target = |reach: &Reach<'_>| options.rename.as_ref().unwrap_or(&reach.span.table).clone();
        let targets = Vec::from_iter(reaches.iter().map(|reach| Label { name: target(reach), dynamodb: true }));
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
        let needed = reaches.iter().flat_map(|reach| contents.pieces_from(reach.span, reach.base.first_piece));
        let plan = RecoveryPlan { time: timestamp(time_us), tables: Vec::new(), others: None, warnings: Vec::new() };
        let mut recovery = Recovery {
            archive: self.clone(),
            sources: Vec::new(),
            restores: Vec::new(),
            pieces: Vec::from_iter(BTreeSet::from_iter(needed.copied())),
            replaces: options.replaces,
            plan,
        };
        let planned = async {
            recovery.plan_bases(cluster, &reaches, time_us, options).await?;
            recovery.plan_others(cluster, &contents, options).await?;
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

/// The time, and for each table the newest base that leads to it.
fn choose<'a>(contents: &'a Contents, options: &RecoverOptions, place: &str) -> Result<(u64, Vec<Reach<'a>>)> {
    let mut tables = BTreeMap::<&String, Vec<Reach<'_>>>::new();
    let is_chosen = |span: &&Span| options.tables.is_empty() || options.tables.contains(&span.table);
    for span in contents.spans.iter().filter(is_chosen).filter(|span| options.span.is_none_or(|id| id == span.id)) {
        let reaches = contents.reaches(span).into_iter().filter(|reach| reach.base.from_us <= reach.until_us);
        tables.entry(&span.table).or_default().extend(reaches);
    }
    tables.retain(|_, reaches| !reaches.is_empty());
    let unknown = options.tables.iter().find(|name| !tables.contains_key(name));
    if let Some(what) =
        unknown.map(|name| format!("the table {name}")).or(tables.is_empty().then(|| "any table".into()))
    {
        refuse!(NoSuchBackup, "the archive in {place} has no history of {what}: {UNTOUCHED}; see `dynamo backup list`");
    }
    let is_over = |reach: &Reach<'_>| matches!(reach.ending, Some(Ending::Deleted | Ending::SwitchedOff));
    let lasts = || tables.values().filter_map(|reaches| reaches.last());
    let counts =
        |reach: &&Reach<'_>| !is_over(reach) || !options.tables.is_empty() && reach.ending != Some(Ending::Deleted);
    let latest_us =
        lasts().filter(counts).map(|reach| reach.until_us).min().or(lasts().map(|reach| reach.until_us).max());
    let time_us = options.time.map(microseconds).or(latest_us).unwrap_or_default();

    let mut chosen = Vec::new();
    for (name, reaches) in &tables {
        let is_named = !options.tables.is_empty();
        // A deleted table does not change any more.
        let ends_in_time = |reach: &Reach<'_>| {
            time_us <= reach.until_us || is_named && options.time.is_none() && reach.ending == Some(Ending::Deleted)
        };
        if let Some(reach) = reaches.iter().rfind(|reach| reach.base.from_us <= time_us && ends_in_time(reach)) {
            chosen.push(*reach);
            continue;
        }
        let before = reaches.iter().rfind(|reach| reach.until_us < time_us);
        let next = reaches.iter().find(|reach| reach.base.from_us > time_us);
        let was_absent =
            before.is_none_or(is_over) && next.is_none_or(|reach| reach.span.table_created_ms > time_us / 1000);
        if is_named || !was_absent {
            let periods =
                contents.spans.iter().filter(|span| span.table == **name).flat_map(|span| contents.periods(span));
            let periods =
                Vec::from_iter(periods.map(|its| format!("{} to {}", its.from, its.until))).join(", and from ");
            let (time, why) =
                (timestamp(time_us), before.and_then(|reach| reach.ending).map(|why| format!(" ({why})")));
            refuse!(
                NoSuchBackup,
                "the archive lacks the table {name} at {time}{}: {UNTOUCHED}; it can be restored from {periods}",
                why.unwrap_or_default()
            );
        }
    }
    if chosen.is_empty() {
        refuse!(
            NoSuchBackup,
            "the archive has no table at {}: {UNTOUCHED}; see `dynamo backup list`",
            timestamp(time_us)
        );
    }
    Ok((time_us, chosen))
}

impl Recovery {
    /// What it would do.
    pub fn plan(&self) -> &RecoveryPlan {
        &self.plan
    }

    /// Where its first table goes.
    pub(super) fn first_target(&self) -> Dataset {
        self.restores[0].target_of(&self.sources[0].span.table)
    }

    async fn plan_bases(
        &mut self,
        cluster: &dyn Cluster,
        reaches: &[Reach<'_>],
        time_us: u64,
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
            for &&Reach { span, base, until_us, .. } in &own {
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
                self.sources.push(Source {
                    span: span.clone(),
                    base: base.clone(),
                    time_us: time_us.min(until_us),
                    restore: place,
                });
            }
            self.plan.warnings.extend(restore.plan().warnings.iter().cloned());
        }
        Ok(())
    }

    /// A restore of everything must not leave out the buckets in silence.
    async fn plan_others(
        &mut self,
        cluster: &dyn Cluster,
        contents: &Contents,
        options: &RecoverOptions,
    ) -> Result<()> {
        if !options.tables.is_empty() {
            return Ok(());
        }
        let (catalog, source) = (self.archive.outer.catalog().await?, &self.sources[0].span.cluster);
        let summaries = Vec::from_iter(catalog.iter().flat_map(|entry| &entry.summary));
        if let Some(newer) =
            summaries.first().filter(|its| options.time.is_none() && its.started > self.plan.time + BEHIND)
        {
            self.plan.warnings.push(format!("the archive ends long before the backup {}, which is newer", newer.id));
        }
        let last =
            summaries.iter().find(|its| !its.partial && its.cluster == *source && its.finished <= self.plan.time);
        let Some(backup) = last else {
            let warning = "no backup ends before this time, so only the archive's tables are restored";
            self.plan.warnings.push(warning.to_owned());
            return Ok(());
        };
        let is_known = |name: &String| {
            let was_deleted = |span: &Span| span.end.is_some_and(|end| end.reason == Ending::Deleted);
            let mut spans = contents.spans.iter().filter(|span| span.table == *name);
            self.sources.iter().any(|source| source.span.table == *name) || spans.next_back().is_some_and(was_deleted)
        };
        let others =
            Vec::from_iter(backup.labels().into_iter().filter(|label| !label.dynamodb || !is_known(&label.name)));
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
        self.replay(Some(cluster)).await.map(|_| all)
    }

    /// Reads the pieces in order, and counts each table's changes. With a cluster it also writes them.
    async fn replay(&self, cluster: Option<&dyn Cluster>) -> Result<Vec<u64>> {
        let outcome = if cluster.is_some() { "the restore stopped halfway" } else { UNTOUCHED };
        let advice = format!("{outcome}; choose a time before the damage, or after the next daily backup");
        let (inner, phase) = (&self.archive.inner, if cluster.is_some() { Phase::Replay } else { Phase::CheckLog });
        let last = self.pieces.iter().position(|name| name.until_us >= microseconds(self.plan.time));
        let meter = Meter::start(&inner.listener, phase, last.map_or(self.pieces.len(), |last| last + 1) as u64);
        let begin = |its: &Source| Replay::new(TableId(its.span.id), its.base.positions.clone(), its.time_us);
        let (mut replays, mut counts) = (Vec::from_iter(self.sources.iter().map(begin)), vec![0; self.sources.len()]);
        let mut batch = Batch::default();
        let read = |name| async move { (name, self.archive.read_piece(name).await) };
        let mut pieces = stream::iter(self.pieces.clone()).map(read).buffered(SMALL / 2).boxed();
        while !replays.iter().all(Replay::is_complete) {
            let Some((name, piece)) = pieces.next().await else {
                return Err(Error::Damaged(format!("the pieces in {} end before the time: {advice}", inner.location)));
            };
            let piece = piece?.map_err(|flaw| inner.unusable(&name.object(), flaw, &advice))?;
            let before = (counts.iter().sum::<u64>(), batch.bytes);
            for (at, (replay, source)) in replays.iter_mut().zip(&self.sources).enumerate() {
                let changes = if name.number < source.base.first_piece { Ok(Vec::new()) } else { replay.take(&piece) };
                let (url, table) = (inner.url(&name.object()), &source.span.table);
                let changes = changes
                    .map_err(|_| Error::Damaged(format!("changes of {table} are missing before {url}: {advice}")))?;
                counts[at] += changes.len() as u64;
                changes.into_iter().filter(|_| cluster.is_some()).for_each(|change| batch.add(at, change));
            }
            meter.add(1, counts.iter().sum::<u64>() - before.0, (batch.bytes - before.1) as u64);
            let is_due = batch.changes.len() >= BATCH_CHANGES
                || batch.bytes >= BATCH_BYTES
                || replays.iter().all(Replay::is_complete);
            if let Some(cluster) = cluster.filter(|_| is_due) {
                self.write(cluster, std::mem::take(&mut batch)).await?;
            }
        }
        Ok(counts)
    }

    async fn write(&self, cluster: &dyn Cluster, batch: Batch) -> Result<()> {
        let mut tables = BTreeMap::<usize, Vec<Record>>::new();
        for ((source, Key { partition_key: key, sort_key }), value) in batch.changes {
            tables.entry(source).or_default().push(Record {
                key,
                sort_key,
                values: Vec::from_iter(value),
                ..Record::default()
            });
        }
        for (source, mut records) in tables {
            // Records of one partition share a write if they are in the same call.
            records.sort_by_cached_key(|record| Position::of(&record.key));
            let Source { span, restore, .. } = &self.sources[source];
            let target = self.restores[*restore].target_of(&span.table);
            if let Some(error) = cluster.store(&target, records, false).await?.into_iter().find_map(Result::err) {
                return Err(error.into());
            }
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

/// The last value of each item, by source.
#[derive(Default)]
struct Batch {
    changes: BTreeMap<(usize, Key), Option<Bytes>>,
    bytes: usize,
}

impl Batch {
    fn add(&mut self, source: usize, change: &Archived) {
        // Copies, because a small change would keep its whole piece in memory.
        let copy = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
        let key = Key { partition_key: copy(&change.key.partition_key), sort_key: copy(&change.key.sort_key) };
        self.changes.insert((source, key), change.value.as_ref().map(copy));
        self.bytes += change.bytes();
    }
}
