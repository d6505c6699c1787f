//! Chooses the ordinary backup from which a restore to a time takes what the archive lacks: buckets, and tables without
//! recovery.
//!
//! A restore of everything leaves nothing out unnoticed. If the cluster may have had a dataset that neither source has
//! for the time, this module refuses, unless the user allows a partial restore.

use std::collections::BTreeSet;

use super::{Ending, RecoverOptions, choose::Choice, contents::has_successor_in, recover::UNTOUCHED, timestamp};
use crate::{
    DatasetSummary, Label, Repository, Selection, Summary,
    dataset::list_labels,
    error::{Result, refuse},
    restore::check_is_no_best_effort,
};
use dynamo_archiver::{Contents, Reach, RecoveryWindow};

/// The datasets to restore from one backup.
pub(super) struct FromBackup {
    /// The ID of that backup.
    pub backup: String,
    pub selection: Selection,
}

/// What becomes of the datasets that are not restored from the archive.
pub(super) struct OtherDatasets {
    /// `None` if there is nothing to restore from a backup.
    pub source: Option<FromBackup>,
    /// The datasets that the cluster may have had, and that the restore leaves out.
    pub left_out: Vec<Label>,
    pub warnings: Vec<String>,
}

impl OtherDatasets {
    pub async fn choose(
        repository: &Repository,
        contents: &Contents,
        choice: &Choice<'_>,
        options: &RecoverOptions,
    ) -> Result<Self> {
        let catalog = repository.catalog().await?;
        let backups = Vec::from_iter(catalog.iter().flat_map(|entry| &entry.summary));
        let mut chooser = Chooser { backups, contents, choice, options, warnings: Vec::new() };

        let backup = chooser.backup()?;
        // A missing manifest may be that of a better backup. That does not matter if the user has named a backup, or
        // has allowed a restore without any.
        let is_users_choice = if backup.is_some() { options.backup.is_some() } else { options.allow_partial };
        if !is_users_choice {
            repository.check_no_newer_is_missing(backup).await?;
        }

        let mut restored = Vec::new();
        if let Some(backup) = backup {
            restored.extend(chooser.unarchived(backup).map(DatasetSummary::label));
        }
        let left_out = chooser.left_out(backup, &restored)?;
        if chooser.backups.is_empty() {
            chooser
                .warnings
                .push("no backup ends before this time, so only the archive's tables are restored".to_owned());
        }
        let source = match backup {
            Some(backup) if !restored.is_empty() => {
                Some(FromBackup { backup: backup.id.clone(), selection: selection_of(restored) })
            }
            _ => None,
        };
        Ok(Self { source, left_out, warnings: chooser.warnings })
    }
}

fn selection_of(labels: Vec<Label>) -> Selection {
    let mut selection = Selection::default();
    for label in labels {
        if label.dynamodb {
            selection.tables.push(label.name);
        } else {
            selection.buckets.push(label.name);
        }
    }
    selection
}

struct Chooser<'a> {
    /// All readable backups of the location, the newest first.
    backups: Vec<&'a Summary>,
    contents: &'a Contents,
    choice: &'a Choice<'a>,
    options: &'a RecoverOptions,
    warnings: Vec<String>,
}

impl<'a> Chooser<'a> {
    /// The named backup, or else the cluster's last one before the time. One that has everything goes first.
    fn backup(&mut self) -> Result<Option<&'a Summary>> {
        if let Some(id) = &self.options.backup {
            let Some(&named) = self.backups.iter().find(|backup| backup.id == *id) else {
                refuse!(NoSuchBackup, "the location has no backup {id}: {UNTOUCHED}; see `dynamo backup list`");
            };
            return Ok(Some(named));
        }

        // A restore to the end of the newest history may also take a backup that is later than the archive.
        let is_latest = self.options.time.is_none() && self.choice.history.segments.end == u64::MAX;
        if is_latest && self.options.history.is_none() {
            self.check_no_other_cluster_is_newer()?;
        }
        let time = timestamp(self.choice.time_us);
        let mut candidates = self.backups.clone();
        candidates.retain(|backup| {
            backup.identity() == self.choice.history.cluster && (is_latest || backup.finished <= time)
        });

        let mut usable = candidates.iter().copied().filter(|backup| !backup.is_best_effort());
        let chosen = usable.clone().find(|backup| backup.everything).or_else(|| usable.next());
        if !self.options.allow_partial {
            for newer in candidates.into_iter().take_while(|backup| Some(*backup) != chosen) {
                self.check_may_be_skipped(newer, chosen)?;
            }
        }
        if let Some(chosen) = chosen {
            self.warn_of_rollback(chosen);
        }
        Ok(chosen)
    }

    fn check_no_other_cluster_is_newer(&self) -> Result<()> {
        let cluster = &self.choice.history.cluster;
        let history = self.choice.history.number;
        if let Some(newest) = self.backups.first()
            && newest.started > timestamp(self.choice.time_us)
            && newest.identity() != *cluster
        {
            refuse!(
                OtherCluster,
                "the archive is of the cluster {cluster}, but the cluster {} has made the newer backup {}: \
                 {UNTOUCHED}; restore that backup with --backup and without a time, or the archive with \
                 --history {history}",
                newest.identity(),
                newest.id
            );
        }
        Ok(())
    }

    /// Refuses to take `chosen` if a newer backup has later writes of a dataset that the archive lacks.
    fn check_may_be_skipped(&self, newer: &Summary, chosen: Option<&Summary>) -> Result<()> {
        let is_archived = |label: &Label| label.dynamodb && self.is_replayed(&label.name);
        let Some(label) = newer.labels().into_iter().find(|label| !is_archived(label)) else { return Ok(()) };
        check_is_no_best_effort(newer, chosen)?;
        if let Some(chosen) = chosen {
            refuse!(
                Incomplete,
                "the backup {} has everything, but the backup {} has a newer state of the {label}: {UNTOUCHED}; choose \
                 one with --backup",
                chosen.id,
                newer.id
            );
        }
        Ok(())
    }

    fn warn_of_rollback(&mut self, backup: &Summary) {
        let mut earlier =
            self.contents.histories().into_iter().filter(|other| other.number < self.choice.history.number);
        if let Some(rolled_back) = earlier.rfind(|other| other.ending == Some(Ending::Rollback))
            && backup.started <= timestamp(self.contents.until_us_of(rolled_back.segments))
        {
            let id = &backup.id;
            self.warnings
                .push(format!("the backup {id} is from before a rollback, and may have writes that were undone"));
        }
    }

    /// The datasets that the cluster may have had, and that are neither replayed nor `restored` from the backup.
    fn left_out(&mut self, backup: Option<&Summary>, restored: &[Label]) -> Result<Vec<Label>> {
        let mut left_out = BTreeSet::new();
        // Without a backup of everything, any other backup shows what else the cluster may have had.
        let witness = if backup.is_some_and(|backup| backup.everything) {
            None
        } else {
            self.backups.iter().find(|other| other.everything).or(self.backups.first()).copied()
        };
        if let Some(witness) = witness {
            left_out.extend(self.unarchived(witness).filter(|dataset| dataset.keys > 0).map(DatasetSummary::label));
        }
        let outdated = self.tables_newer_than(backup)?;
        for name in self.choice.lacking.iter().chain(outdated) {
            left_out.insert(Label { name: name.clone(), dynamodb: true });
        }
        let left_out = Vec::from_iter(left_out.into_iter().filter(|label| !restored.contains(label)));
        if left_out.is_empty() {
            return Ok(left_out);
        }

        let labels = list_labels(&left_out);
        let problem = format!("neither the archive nor a backup of its cluster has the {labels} at this time");
        if !self.options.allow_partial {
            let other_way =
                witness.map(|witness| format!("take the rest from another backup with --backup {}, or ", witness.id));
            refuse!(
                Incomplete,
                "{problem}: {UNTOUCHED}; {}go on without them with --allow-partial",
                other_way.unwrap_or_default()
            );
        }
        self.warnings.push(problem + ", so the restore leaves them out");
        Ok(left_out)
    }

    /// The tables whose recovery was switched off only after the backup, so that the archive has a newer state of
    /// them. Only a partial restore may pass over that state.
    fn tables_newer_than(&mut self, backup: Option<&Summary>) -> Result<Vec<&'a String>> {
        let mut tables = Vec::new();
        for &Reach { window, until_us, .. } in &self.choice.switched_off {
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
            if !self.options.allow_partial {
                refuse!(Incomplete, "{problem}: {UNTOUCHED}; add --allow-partial, and {remedy}");
            }
            self.warnings.push(format!("{problem}; {remedy}"));
            tables.push(table);
        }
        Ok(tables)
    }

    /// Whether the restore takes a table of this name from the archive.
    fn is_replayed(&self, table: &str) -> bool {
        self.choice.reaches.iter().any(|reach| reach.window.table == table)
    }

    /// The datasets of a backup for which the archive does not account.
    fn unarchived<'s>(&'s self, backup: &'s Summary) -> impl Iterator<Item = &'s DatasetSummary> {
        backup.datasets.iter().filter(|dataset| !self.is_accounted_for(backup, dataset))
    }

    /// Whether the archive has a backup's table, or knows that the cluster did not have it at the time.
    fn is_accounted_for(&self, backup: &Summary, dataset: &DatasetSummary) -> bool {
        let Some(id) = dataset.table_id() else { return false };
        if self.is_replayed(&dataset.name) {
            return true;
        }
        let choice = self.choice;
        let is_too_young = |window: &RecoveryWindow| window.table_created_ms > choice.time_us / 1000;
        // A table that was created after the time says nothing about an earlier one of its name.
        let is_relevant = |window: &&RecoveryWindow| {
            let is_of_name =
                window.table == dataset.name && window.history <= choice.history.number && !window.is_for_backup;
            is_of_name && (!is_too_young(window) || window.table_id == id)
        };
        let Some(last) = self.contents.windows.iter().rfind(is_relevant) else { return false };
        let was_absent = last.was_deleted() || last.identity() != choice.history.cluster || is_too_young(last);
        was_absent && !choice.lacking.contains(&dataset.name) && !has_successor_in(last, backup)
    }
}
