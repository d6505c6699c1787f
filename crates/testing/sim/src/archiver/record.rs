//! The simulated archive, and the times of the archiver's rounds. Objects are kept as values, without their encoding.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_archiver::{Contents, Listing, LogSegmentName, RecoveryWindow};
use dynamo_item::Key;
use dynamo_table_layer::archive::LogSegment;

/// All that a crash of the archiver leaves.
#[derive(Default)]
pub struct Record {
    /// By their ids.
    pub windows: BTreeMap<u64, RecoveryWindow>,
    pub segments: BTreeMap<LogSegmentName, LogSegment>,
    /// By their IDs.
    pub backups: BTreeMap<String, Backup>,
    /// The rounds that all partitions have answered. Only the checker and the known-bad variants read them.
    pub rounds: Vec<Round>,
}

/// A backup of the bank.
pub struct Backup {
    pub items: BTreeMap<Key, Bytes>,
    /// The clock of the last round before its scans.
    pub began_clock_us: u64,
}

pub struct Round {
    /// The ids of the windows that it was for.
    pub windows: Vec<u64>,
    /// In simulated time.
    pub began_us: u64,
    /// In the cluster's time.
    pub clock_us: u64,
}

impl Record {
    /// What a listing shows.
    pub fn contents(&self) -> Contents {
        let segments = Listing { names: self.segments.keys().copied().collect(), ..Listing::default() };
        let backups = BTreeSet::from_iter(self.backups.keys().cloned());
        Contents { good: backups.clone(), backups, ..Contents::new(segments, self.windows.values().cloned().collect()) }
    }

    pub fn live_windows(&self) -> impl Iterator<Item = &RecoveryWindow> {
        self.windows.values().filter(|window| window.end.is_none())
    }
}
