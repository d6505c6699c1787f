//! The end of the archive: whether it is newer than the backups, and the wait for a time that it has not reached yet.

use std::time::Duration;

use dynamo_archiver::{Contents, RecoveryWindow};
use jiff::{SignedDuration, Timestamp};

use super::{
    Archive, RecoverOptions,
    choose::{Choice, LAG_MAX},
    contents::{Inspection, has_successor_in},
    microseconds,
    recover::UNTOUCHED,
    timestamp,
};
use crate::{
    Label, Phase, Selection, Summary,
    error::{Result, refuse},
    progress::Meter,
};

/// An archiver that has stored nothing for this long is not worth waiting for.
const SILENCE_MAX: SignedDuration = SignedDuration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What has the latest state of some datasets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Newest {
    /// The archive has none of them.
    NoArchive,
    /// The newest backup. It began after the archive's end.
    Backup,
    /// The archive, which reaches this time.
    Archive(Timestamp),
}

impl Archive {
    /// Compares the archive's end with the newest backup. Damage to either does not change the result, so that a
    /// restore fails at that damage, and does not take the older state.
    pub async fn newest(&self, selection: &Selection) -> Result<Newest> {
        if selection.tables.is_empty() && !selection.buckets.is_empty() {
            return Ok(Newest::NoArchive);
        }
        let Inspection { contents, unreadable, .. } = self.inspect().await?;
        let mut windows = Vec::from_iter(windows_of(&contents, &selection.tables));
        let history = windows.iter().map(|window| window.history).max();
        windows.retain(|window| Some(window.history) == history);
        let mut until_us = windows.iter().map(|window| contents.until_us_of(window.segments())).max();
        if !unreadable.is_empty() {
            // An unreadable window may be of these tables, and may reach to the last segment.
            until_us = Some(contents.until_us_of(0..u64::MAX));
        }
        let Some(until_us) = until_us else { return Ok(Newest::NoArchive) };

        let catalog = self.outer.catalog().await?;
        let mut backups = catalog.iter().flat_map(|entry| &entry.summary);
        let has_tables = |backup: &Summary| {
            let labels = backup.labels();
            backup.everything || windows.iter().all(|window| window.was_deleted() || labels.contains(&label_of(window)))
        };
        match backups.find(|backup| selection.missing_in(&backup.labels()).is_none()) {
            Some(backup) if microseconds(backup.started) >= until_us && has_tables(backup) => Ok(Newest::Backup),
            _ => Ok(Newest::Archive(timestamp(until_us))),
        }
    }

    /// Refuses the latest time of an archive that has stopped, if a backup has much newer items of one of its tables,
    /// or has a table that has replaced one of them.
    pub(super) async fn check_is_latest(&self, choice: &Choice<'_>, options: &RecoverOptions) -> Result<()> {
        if options.time.is_some() || options.history.is_some() {
            return Ok(());
        }
        let time = timestamp(choice.time_us);
        let catalog = self.outer.catalog().await?;
        for backup in catalog.iter().flat_map(|entry| &entry.summary) {
            let mut deleted = choice.reaches.iter().map(|reach| reach.window).filter(|window| window.was_deleted());
            if let Some(RecoveryWindow { table, .. }) = deleted.find(|window| has_successor_in(window, backup)) {
                refuse!(
                    Incomplete,
                    "the archive has only a deleted table {table}, and the backup {id} has a later one of that name: \
                     {UNTOUCHED}; restore it by itself with --table {table} --backup {id}, or name a time of the \
                     deleted one",
                    id = backup.id
                );
            }
            let labels = backup.labels();
            let shared = choice.reaches.iter().map(|reach| label_of(reach.window)).find(|label| labels.contains(label));
            if let Some(label) = shared
                && backup.started.duration_since(time) > LAG_MAX
            {
                refuse!(
                    Incomplete,
                    "the archive ends at {time}, and the backup {} has a newer state of the {label}: {UNTOUCHED}; \
                     restore that backup with --backup and without a time, or name the archive's time",
                    backup.id
                );
            }
        }
        Ok(())
    }

    /// What the archive holds. If the time has passed and the archiver is about to store it, this waits for that.
    pub(super) async fn inspect_when_reached(&self, options: &RecoverOptions) -> Result<Inspection> {
        let inspection = self.inspect().await?;
        let contents = &inspection.contents;
        let is_followed = windows_of(contents, &options.tables).any(|window| window.end.is_none());
        let time = match options.time {
            Some(time) if is_followed => time,
            _ => return Ok(inspection),
        };
        let is_coming = |until_us: u64| {
            let now = Timestamp::now();
            until_us < microseconds(time) && time <= now && now.duration_since(timestamp(until_us)) < SILENCE_MAX
        };
        let mut until_us = contents.until_us();
        if !is_coming(until_us) {
            return Ok(inspection);
        }
        let meter = Meter::start(&self.inner.listener, Phase::Wait, 1);
        let first_new_segment = contents.next_segment();
        while is_coming(until_us) {
            tokio::time::sleep(POLL_INTERVAL).await;
            let names = self.list_segments().await?.names;
            let new_segments = names.iter().filter(|name| name.last >= first_new_segment);
            until_us = new_segments.map(|name| name.until_us).fold(until_us, u64::max);
            meter.report_activity();
        }
        self.inspect().await
    }
}

/// The recovery windows from which these tables could once be restored. No names mean all tables.
fn windows_of<'a>(contents: &'a Contents, tables: &'a [String]) -> impl Iterator<Item = &'a RecoveryWindow> {
    let windows = contents.windows.iter().filter(|window| !window.is_for_backup && !window.bases.is_empty());
    windows.filter(|window| tables.is_empty() || tables.contains(&window.table))
}

fn label_of(window: &RecoveryWindow) -> Label {
    Label { name: window.table.clone(), dynamodb: true }
}
