//! A *recovery window* is an unbroken part of one table's changes. The archive has one object for each.
//!
//! The JSON of these types is a released format: see docs/internals/FORMATS.md before you change it.

use std::ops::Range;

use dynamo_item::log::archive::ClockUncertainty;
use dynamo_table_layer::{archive::Mark, definition::Encryption};
use serde::{Deserialize, Serialize};

use crate::ClusterIdentity;

/// The folder of the recovery windows. Its name is part of the format.
pub const WINDOWS: &str = "spans";

/// An unbroken part of one table's changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryWindow {
    /// The number of its cursors in the table's logs.
    pub id: u64,
    /// The number of its [history](crate::History). Release 0.3.0 has written none.
    #[serde(default)]
    pub history: u32,
    /// The cluster's name.
    pub cluster: String,
    /// As in a backup's summary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The cluster's number of partitions.
    pub partitions: u32,
    /// The cluster's count of possible losses when it began.
    pub losses: u64,
    /// The table's name.
    pub table: String,
    /// The number in the table's id.
    pub table_id: u64,
    /// When the table was created.
    pub table_created_ms: u64,
    /// The table's last definition.
    pub definition: String,
    /// How far back it has to reach.
    pub keep_seconds: u64,
    /// The first log segment that may have it.
    #[serde(rename = "first_piece")]
    pub first_segment: u64,
    /// The oldest first. Those whose backups are gone do not count.
    pub bases: Vec<Base>,
    /// `None` while the archiver follows the table.
    pub end: Option<End>,
    /// The times at which the clocks were wrong. They are in order, and do not overlap.
    #[serde(default, rename = "doubts")]
    pub uncertainties: Vec<ClockUncertainty>,
    /// The table has no recovery, and the window serves only a backup that the API has ordered.
    #[serde(default)]
    pub is_for_backup: bool,
    /// The table's last setting, which is no part of the definition.
    #[serde(default)]
    pub encryption: Option<Encryption>,
}

/// A backup from which a replay can begin.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    /// The backup's ID.
    pub backup: String,
    /// The log segment that follows `positions`. Both are from before the backup began.
    #[serde(rename = "first_piece")]
    pub first_segment: u64,
    /// The window's position in each partition's log.
    pub positions: Mark,
    /// The backup has no change with a later time.
    pub from_us: u64,
}

/// Where and why a recovery window has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The first segment without the window.
    #[serde(rename = "piece")]
    pub segment: u64,
    /// Why the window has ended.
    pub reason: Ending,
}

/// Why the archive has stopped following a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// The table was deleted.
    Deleted,
    /// Its recovery was switched off.
    SwitchedOff,
    /// The cluster has dropped changes that the archiver had not fetched.
    Overflow,
    /// The cluster has reported a possible loss.
    Loss,
    /// Another cluster has taken the location over.
    OtherCluster,
    /// The cluster has gone back to older disks.
    Rollback,
    /// The cluster's time has gone back.
    Clock,
    /// A segment or a backup is missing or damaged. No window is stored with this.
    Damage,
}

impl Ending {
    /// Whether all windows end with it, and the next one begins a new history.
    pub(crate) fn ends_history(self) -> bool {
        matches!(self, Self::Loss | Self::OtherCluster | Self::Rollback | Self::Clock)
    }
}

impl std::fmt::Display for Ending {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Deleted => "the table was deleted",
            Self::SwitchedOff => "recovery was switched off",
            Self::Overflow => "the archiver or its storage was away for too long",
            Self::Loss => "the cluster reported a possible loss",
            Self::OtherCluster => "another cluster took over",
            Self::Rollback => "the cluster went back to older disks",
            Self::Clock => "the cluster's time went back",
            Self::Damage => "a piece of the archive is missing",
        })
    }
}

impl RecoveryWindow {
    /// The cluster that it is of.
    pub fn identity(&self) -> ClusterIdentity {
        ClusterIdentity { name: self.cluster.clone(), id: self.cluster_id.clone() }
    }

    /// Sorts windows in the order in which they began.
    pub fn order(&self) -> impl Ord + use<> {
        (self.first_segment, self.end_segment(), self.history, self.id)
    }

    /// The name of its object in the archive.
    pub fn object(&self) -> String {
        format!("{WINDOWS}/{:016x}.span", self.id)
    }

    /// Whether an object's name is that of a window.
    pub fn is_object(object: &str) -> bool {
        let stem = object.strip_prefix(WINDOWS).and_then(|rest| rest.strip_prefix('/')?.strip_suffix(".span"));
        stem.is_some_and(|stem| stem.len() == 16 && u64::from_str_radix(stem, 16).is_ok())
    }

    /// The first segment that does not have it.
    pub fn end_segment(&self) -> u64 {
        self.end.map_or(u64::MAX, |end| end.segment)
    }

    /// Whether it has ended because its table was deleted.
    pub fn was_deleted(&self) -> bool {
        self.end.is_some_and(|end| end.reason == Ending::Deleted)
    }

    /// The numbers of the log segments that may have it.
    pub fn segments(&self) -> Range<u64> {
        self.first_segment..self.end_segment()
    }

    /// The clock uncertainty that has this time, if any.
    pub fn uncertainty_at(&self, time_us: u64) -> Option<ClockUncertainty> {
        self.uncertainties.iter().copied().find(|(from_us, until_us)| (*from_us..=*until_us).contains(&time_us))
    }

    /// Joins those that overlap.
    pub fn add_uncertainties(&mut self, more: impl IntoIterator<Item = ClockUncertainty>) {
        self.uncertainties.extend(more);
        self.uncertainties.sort_unstable();
        self.uncertainties.dedup_by(|(next_from_us, next_until_us), (_, until_us)| {
            let overlaps = next_from_us <= until_us;
            if overlaps {
                *until_us = (*until_us).max(*next_until_us);
            }
            overlaps
        });
    }
}
