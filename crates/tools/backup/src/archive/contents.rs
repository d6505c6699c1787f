//! Reads what an archive holds, and shows users to which times its tables can be restored. No log segment is read.

use std::fmt;

use dynamo_archiver::{Contents, Ending, Reach, RecoveryWindow, WINDOWS};
use dynamo_item::log::archive::{ClockUncertainty, OPEN};
use jiff::Timestamp;
use serde::Serialize;

use super::{
    Archive,
    format::{BASE, decode_window},
    microseconds, timestamp,
};
use crate::{
    Listed, State, Summary,
    error::Result,
    format::Corruption,
    tasks::{SMALL, concurrently},
};

const SECOND_US: u64 = 1_000_000;

/// The archive's contents, with what only users are told about them.
#[derive(Default)]
pub(super) struct Inspection {
    pub contents: Contents,
    /// The objects of the recovery windows that can't be read.
    pub unreadable: Vec<UnreadableWindow>,
    /// The bases, and the backups that the API has ordered.
    pub backups: Vec<Listed>,
}

/// A recovery window whose object is damaged.
pub(super) struct UnreadableWindow {
    /// The name of that object in the location.
    pub object: String,
    pub corruption: Corruption,
}

/// The times to which a table can be restored without a gap.
#[derive(Debug, Clone, Serialize)]
pub struct Period {
    /// The table's name.
    pub table: String,
    /// The number of its history.
    pub history: u32,
    /// The name of the cluster that had the table in this history.
    pub cluster: String,
    /// The first whole second.
    pub from: Timestamp,
    /// The last one.
    pub until: Timestamp,
    /// Why it ends there. `None` while the archiver goes on.
    pub ending: Option<Ending>,
    /// A restore to one of these times is refused.
    #[serde(rename = "doubts")]
    pub uncertainties: Vec<UncertainPeriod>,
}

/// Times at which the clocks were wrong, or did not agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct UncertainPeriod {
    /// `None` if nothing shows when that began.
    pub from: Option<Timestamp>,
    /// `None` if it has not ended in this history.
    pub until: Option<Timestamp>,
}

impl UncertainPeriod {
    pub(super) fn of((from_us, until_us): ClockUncertainty) -> Self {
        // The end is shown in whole seconds, and must not be too early.
        let until = (until_us != OPEN).then(|| timestamp(until_us.saturating_add(SECOND_US - 1)));
        Self { from: (from_us > 0).then(|| timestamp(from_us)), until }
    }
}

impl fmt::Display for UncertainPeriod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.from, self.until) {
            (Some(from), Some(until)) => write!(f, "from {from:.0} to {until:.0}"),
            (Some(from), None) => write!(f, "from {from:.0} on"),
            (None, Some(until)) => write!(f, "up to {until:.0}"),
            (None, None) => f.write_str("for an unknown time"),
        }
    }
}

/// What `list` shows of an archive.
#[derive(Debug, Clone, Default)]
pub struct ArchiveListing {
    /// By history, table and time.
    pub periods: Vec<Period>,
    /// The backups that calls of the DynamoDB API have made.
    pub backups: Vec<Listed>,
    /// The size of all segments.
    pub segment_bytes: u64,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

impl Archive {
    /// An empty listing if the location has no archive.
    pub async fn list(&self) -> Result<ArchiveListing> {
        let Inspection { contents, unreadable, backups } = self.inspect().await?;
        let contents = contents.judged_at(microseconds(Timestamp::now()));
        let mut warnings = Vec::new();
        for UnreadableWindow { object, corruption } in &unreadable {
            warnings.push(format!("{} {corruption}", self.inner.url(object)));
        }
        for backup in &backups {
            if let Some(problem) = &backup.problem {
                warnings.push(format!("{}: {problem}", backup.id));
            }
        }
        if !contents.windows.is_empty() {
            for backup in self.inner.missing().await? {
                warnings.push(format!("{} is missing", self.inner.url(&backup.object)));
            }
        }

        let mut periods = Vec::from_iter(contents.windows.iter().flat_map(|window| periods(&contents, window)));
        periods
            .sort_by(|one, other| (one.history, &one.table, one.from).cmp(&(other.history, &other.table, other.from)));
        let backups = backups.into_iter().filter(|backup| !backup.id.starts_with(BASE)).collect();
        Ok(ArchiveListing { periods, backups, segment_bytes: contents.segments.bytes, warnings })
    }

    pub(super) async fn contents(&self) -> Result<Contents> {
        Ok(self.inspect().await?.contents)
    }

    pub(super) async fn inspect(&self) -> Result<Inspection> {
        if !self.exists().await? {
            return Ok(Inspection::default());
        }
        // The segments first, because a recovery window is written before its first segment, and before the first one
        // without it.
        let segments = self.list_segments().await?;
        let (windows, unreadable) = self.windows().await?;
        let backups = self.inner.list().await?;

        let mut contents = Contents::new(segments, windows);
        for backup in &backups {
            contents.backups.insert(backup.id.clone());
            if backup.state == State::Good {
                contents.good.insert(backup.id.clone());
            }
        }
        Ok(Inspection { contents, unreadable, backups })
    }

    /// The windows in the order in which they began, and the objects that can't be read.
    pub(super) async fn windows(&self) -> Result<(Vec<RecoveryWindow>, Vec<UnreadableWindow>)> {
        let mut names = Vec::from_iter(self.inner.location.list(WINDOWS).await?.into_iter().map(|object| object.name));
        names.retain(|name| RecoveryWindow::is_object(name));
        let read = |name: String| async move { Ok((self.inner.get(&name).await?, name)) };
        let mut windows = Vec::new();
        let mut unreadable = Vec::new();
        for (content, name) in concurrently(SMALL, names.into_iter().map(read)).await? {
            match content.as_deref().map(decode_window) {
                Some(Ok(window)) => windows.push(window),
                Some(Err(corruption)) => unreadable.push(UnreadableWindow { object: name, corruption }),
                // `prune` has deleted it since the listing.
                None => {}
            }
        }
        windows.sort_by_key(RecoveryWindow::order);
        Ok((windows, unreadable))
    }
}

/// The times to which a window's table can be restored, in whole seconds.
pub(super) fn periods(contents: &Contents, window: &RecoveryWindow) -> Vec<Period> {
    if window.is_for_backup {
        return Vec::new();
    }
    let mut periods = Vec::new();
    for Reach { base, until_us, ending, .. } in contents.joined(window) {
        let from = timestamp(base.from_us.next_multiple_of(SECOND_US));
        let until = timestamp(until_us / SECOND_US * SECOND_US);
        if from > until {
            continue;
        }
        let overlaps = |&(start_us, end_us): &ClockUncertainty| start_us <= until_us && base.from_us <= end_us;
        let uncertainties = window.uncertainties.iter().copied().filter(overlaps).map(UncertainPeriod::of).collect();
        periods.push(Period {
            table: window.table.clone(),
            history: window.history,
            cluster: window.cluster.clone(),
            from,
            until,
            ending,
            uncertainties,
        });
    }
    periods
}

/// Whether a backup has a later table of the same name, about which the window says nothing.
pub(super) fn has_successor_in(window: &RecoveryWindow, backup: &Summary) -> bool {
    let is_other_table = |id| id != window.table_id || backup.identity() != window.identity();
    let mut same_name = backup.datasets.iter().filter(|dataset| dataset.name == window.table);
    microseconds(backup.started) / 1000 >= window.table_created_ms
        && same_name.any(|dataset| dataset.table_id().is_some_and(is_other_table))
}
