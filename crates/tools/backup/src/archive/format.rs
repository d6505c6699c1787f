//! The objects that the archive has besides its backups. Each begins with the line `dynamo-backup 1 LENGTH SHA256`.
//! A recovery window that release 0.3.0 would misread has the version 3.

use std::ops::Range;

use bytes::Bytes;
use dynamo_item::{codec::Codec, log::archive::ClockUncertainty};
use dynamo_table_layer::{
    archive::{LogSegment, Mark},
    definition::Encryption,
};
use serde::{Deserialize, Serialize};

use super::microseconds;
use crate::{
    Summary,
    cluster::ClusterIdentity,
    format::{
        Corruption, MAGIC, VERSION, VERSION_WITH_HISTORIES, first_line_up_to,
        frame::{compress, decompress, sha256},
    },
};

/// The folders of the recovery windows and of the log segments. Their names are part of the format.
pub const WINDOWS: &str = "spans";
pub const SEGMENTS: &str = "pieces";
/// The beginning of the IDs of the backups that the archiver makes by itself.
pub const BASE: &str = "base-";

/// What comes before a compressed segment: its number, and its plain length.
const SEGMENT_HEAD_BYTES: usize = 8 + 4;

/// An unbroken part of one table's changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryWindow {
    /// The number of its cursors in the table's logs.
    pub id: u64,
    /// The number of its [history](super::history). Release 0.3.0 has written none.
    #[serde(default)]
    pub history: u32,
    pub cluster: String,
    /// As in a backup's summary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    pub partitions: u32,
    /// The cluster's count of possible losses when it began.
    pub losses: u64,
    pub table: String,
    pub table_id: u64,
    pub table_created_ms: u64,
    /// The table's last definition.
    pub definition: String,
    /// How far back it has to reach.
    pub keep_seconds: u64,
    #[serde(rename = "first_piece")]
    pub first_segment: u64,
    /// The oldest first. Those whose backups are gone do not count.
    pub bases: Vec<Base>,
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
    pub backup: String,
    /// The log segment that follows `positions`. Both are from before the backup began.
    #[serde(rename = "first_piece")]
    pub first_segment: u64,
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
    pub(super) fn ends_history(self) -> bool {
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

/// What the name of a log segment's object says.
///
/// Two archivers may have written the same number. Then either segment continues the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogSegmentName {
    pub number: u64,
    /// The same, unless it is a bundle of the segments up to this number.
    pub last: u64,
    /// See [`LogSegment::until_us`].
    pub until_us: u64,
    /// A random number.
    pub run: u64,
    pub bundle: Option<Bundle>,
}

/// What the name of a bundle says in addition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bundle {
    /// The time of its first round.
    pub from_us: u64,
    /// The size of its changes.
    pub plain_bytes: u64,
}

/// Puts the first line, with the length and the checksum, before a body.
fn seal(version: u32, body: &[u8]) -> Bytes {
    [format!("{MAGIC} {version} {} {}\n", body.len(), sha256(body)).as_bytes(), body].concat().into()
}

/// Checks the first line, and returns the body.
fn unseal(object: &[u8]) -> Result<&[u8], Corruption> {
    let (words, offset) = first_line_up_to(object, VERSION_WITH_HISTORIES)?;
    let [_, checksum] = words[..] else { return Err(Corruption::Malformed) };
    object.get(offset..).filter(|body| sha256(body) == checksum).ok_or(Corruption::Checksum)
}

impl RecoveryWindow {
    pub(super) fn identity(&self) -> ClusterIdentity {
        ClusterIdentity { name: self.cluster.clone(), id: self.cluster_id.clone() }
    }

    pub fn object(&self) -> String {
        format!("{WINDOWS}/{:016x}.span", self.id)
    }

    pub fn is_object(object: &str) -> bool {
        let stem = object.strip_prefix(WINDOWS).and_then(|rest| rest.strip_prefix('/')?.strip_suffix(".span"));
        stem.is_some_and(|stem| stem.len() == 16 && u64::from_str_radix(stem, 16).is_ok())
    }

    pub fn encode(&self) -> Bytes {
        let has_new_end = self.end.is_some_and(|end| matches!(end.reason, Ending::Rollback | Ending::Clock));
        let needs_new_version = self.history > 1 || !self.uncertainties.is_empty() || has_new_end;
        let version = if needs_new_version { VERSION_WITH_HISTORIES } else { VERSION };
        seal(version, (serde_json::to_string(self).expect("a recovery window is JSON") + "\n").as_bytes())
    }

    pub fn decode(object: &[u8]) -> Result<Self, Corruption> {
        serde_json::from_slice(unseal(object)?).map_err(|_| Corruption::Malformed)
    }

    /// The first segment that does not have it.
    pub fn end_segment(&self) -> u64 {
        self.end.map_or(u64::MAX, |end| end.segment)
    }

    pub fn was_deleted(&self) -> bool {
        self.end.is_some_and(|end| end.reason == Ending::Deleted)
    }

    /// Whether a backup has a later table of the same name, about which this window says nothing.
    pub fn has_successor_in(&self, backup: &Summary) -> bool {
        let is_other_table = |id| id != self.table_id || backup.identity() != self.identity();
        let mut same_name = backup.datasets.iter().filter(|dataset| dataset.name == self.table);
        microseconds(backup.started) / 1000 >= self.table_created_ms
            && same_name.any(|dataset| dataset.table_id().is_some_and(is_other_table))
    }

    pub fn segments(&self) -> Range<u64> {
        self.first_segment..self.end_segment()
    }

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

impl LogSegmentName {
    pub fn new(number: u64, until_us: u64) -> Self {
        Self { number, last: number, until_us, run: rand::random(), bundle: None }
    }

    /// The time of its first round.
    pub fn first_us(self) -> u64 {
        self.bundle.map_or(self.until_us, |bundle| bundle.from_us)
    }

    /// Whether it is a bundle that has all of another name.
    pub fn contains(self, other: Self) -> bool {
        self.bundle.is_some() && self != other && self.number <= other.number && other.last <= self.last
    }

    pub fn object(self) -> String {
        let Self { number, last, until_us, run, bundle } = self;
        match bundle {
            None => format!("{SEGMENTS}/{number:012}-{until_us}-{run:016x}.piece"),
            Some(Bundle { from_us, plain_bytes }) => {
                format!("{SEGMENTS}/{number:012}-{until_us}-{run:016x}-{last}-{from_us}-{plain_bytes}.bundle")
            }
        }
    }

    pub fn parse(object: &str) -> Option<Self> {
        let (stem, _) = object.strip_prefix(SEGMENTS)?.strip_prefix('/')?.split_once('.')?;
        let words = Vec::from_iter(stem.split('-'));
        let (&[number, until_us, run], more) = words.split_first_chunk()?;
        let number = number.parse().ok()?;
        let until_us = until_us.parse().ok()?;
        let run = u64::from_str_radix(run, 16).ok()?;
        let more: Vec<u64> = more.iter().map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let name = match more[..] {
            [last, from_us, plain_bytes] => {
                Self { number, last, until_us, run, bundle: Some(Bundle { from_us, plain_bytes }) }
            }
            _ => Self { number, last: number, until_us, run, bundle: None },
        };
        // The comparison refuses every other spelling, so a foreign file is never taken for a segment.
        (name.object() == object && name.number <= name.last).then_some(name)
    }

    /// The body is the number, the plain length as a `u32`, and the compressed segment.
    pub fn pack(self, segment: &LogSegment) -> Bytes {
        let plain = segment.encode();
        seal(VERSION, &[&(self.number, plain.len() as u32).encode()[..], &compress(&plain)].concat())
    }

    pub fn unpack(self, object: &[u8]) -> Result<LogSegment, Corruption> {
        let (head, packed) = unseal(object)?.split_at_checked(SEGMENT_HEAD_BYTES).ok_or(Corruption::Malformed)?;
        let (number, plain_bytes) = <(u64, u32)>::decode(Bytes::copy_from_slice(head)).ok_or(Corruption::Malformed)?;
        let segment = LogSegment::decode(decompress(packed, plain_bytes as usize)?.into());
        match segment {
            // An object that was stored under another name counts as damaged.
            Some(segment) if number == self.number && segment.until_us == self.until_us => Ok(segment),
            _ => Err(Corruption::Malformed),
        }
    }
}
