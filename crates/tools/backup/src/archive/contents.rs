//! What an archive holds, and to which times that lets its tables be restored. No log segment is read for this.

use std::{collections::BTreeSet, fmt, ops::Range};

use dynamo_item::{
    clock::{AGREE_US, AHEAD_US},
    log::archive::{ClockUncertainty, OPEN},
};
use dynamo_table_layer::archive::mailbox::RestorableRange;
use jiff::Timestamp;
use serde::Serialize;

use super::{
    Archive, Ending,
    format::{BASE, Base, LogSegmentName, RecoveryWindow, WINDOWS},
    history::{self, History},
    microseconds,
    segments::Listing,
    timestamp,
};
use crate::{
    Listed, State,
    error::Result,
    format::Corruption,
    tasks::{SMALL, concurrently},
};

const SECOND_US: u64 = 1_000_000;
const DAY_US: u64 = 24 * 3600 * SECOND_US;
/// A lock may keep a round's time below that of the round before, but not for so many rounds.
const ROUNDS_OUT_OF_ORDER_MAX: usize = 1000;

/// What a listing of the archive shows, with its recovery windows.
#[derive(Default)]
pub(super) struct Contents {
    /// In the order in which they began.
    pub windows: Vec<RecoveryWindow>,
    /// The objects of those that can't be read.
    pub unreadable: Vec<(String, Corruption)>,
    /// The ids of those whose objects do not name their history.
    pub unnumbered: Vec<u64>,
    pub segments: Listing,
    /// The bases, and the backups that the API has ordered.
    pub backups: Vec<Listed>,
    /// The IDs of those without known damage.
    pub good: BTreeSet<String>,
}

/// The times that one base, or several in a row, lead to.
#[derive(Clone, Copy)]
pub(super) struct Reach<'a> {
    pub window: &'a RecoveryWindow,
    /// The first of them.
    pub base: &'a Base,
    pub until_us: u64,
    /// Why it ends there. `None` while the archiver goes on.
    pub ending: Option<Ending>,
}

/// The times to which a table can be restored without a gap.
#[derive(Debug, Clone, Serialize)]
pub struct Period {
    /// The table's name.
    pub table: String,
    /// The number of its history.
    pub history: u32,
    /// Its cluster.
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
        let contents = self.contents().await?.judged_at(Timestamp::now());
        let mut warnings = Vec::new();
        for (object, corruption) in &contents.unreadable {
            warnings.push(format!("{} {corruption}", self.inner.url(object)));
        }
        for backup in &contents.backups {
            if let Some(problem) = &backup.problem {
                warnings.push(format!("{}: {problem}", backup.id));
            }
        }
        if !contents.windows.is_empty() {
            for backup in self.inner.missing().await? {
                warnings.push(format!("{} is missing", self.inner.url(&backup.object)));
            }
        }

        let mut periods = Vec::from_iter(contents.windows.iter().flat_map(|window| contents.periods(window)));
        periods
            .sort_by(|one, other| (one.history, &one.table, one.from).cmp(&(other.history, &other.table, other.from)));
        let backups = contents.backups.into_iter().filter(|backup| !backup.id.starts_with(BASE)).collect();
        Ok(ArchiveListing { periods, backups, segment_bytes: contents.segments.bytes, warnings })
    }

    pub(super) async fn contents(&self) -> Result<Contents> {
        let mut contents = Contents::default();
        if !self.exists().await? {
            return Ok(contents);
        }
        // The segments first, because a recovery window is written before its first segment, and before the first one
        // without it.
        contents.segments = self.list_segments().await?;
        (contents.windows, contents.unreadable) = self.windows().await?;
        contents.unnumbered = history::number(&mut contents.windows);
        history::end_windows(&mut contents.windows);
        contents.backups = self.inner.list().await?;
        let good = contents.backups.iter().filter(|backup| backup.state == State::Good);
        contents.good = good.map(|backup| backup.id.clone()).collect();
        Ok(contents)
    }

    /// As in [`Contents`]: the windows, and the objects that can't be read.
    pub(super) async fn windows(&self) -> Result<(Vec<RecoveryWindow>, Vec<(String, Corruption)>)> {
        let mut names = Vec::from_iter(self.inner.location.list(WINDOWS).await?.into_iter().map(|object| object.name));
        names.retain(|name| RecoveryWindow::is_object(name));
        let read = |name: String| async move { Ok((self.inner.get(&name).await?, name)) };
        let mut windows = Vec::new();
        let mut unreadable = Vec::new();
        for (content, name) in concurrently(SMALL, names.into_iter().map(read)).await? {
            match content.as_deref().map(RecoveryWindow::decode) {
                Some(Ok(window)) => windows.push(window),
                Some(Err(corruption)) => unreadable.push((name, corruption)),
                // `prune` has deleted it since the listing.
                None => {}
            }
        }
        windows.sort_by_key(|window| (window.first_segment, window.end_segment(), window.history, window.id));
        Ok((windows, unreadable))
    }
}

impl Contents {
    pub fn histories(&self) -> Vec<History> {
        history::of(&self.windows)
    }

    /// The segments and bundles that have any of these numbers.
    fn segments_in(&self, numbers: Range<u64>) -> &[LogSegmentName] {
        let rest = &self.segments.names[self.segments.names.partition_point(|name| name.last < numbers.start)..];
        &rest[..rest.partition_point(|name| name.number < numbers.end)]
    }

    /// The segments of a window from a number on, up to the first one that is missing.
    pub fn segments_from(&self, window: &RecoveryWindow, first: u64) -> &[LogSegmentName] {
        let segments = self.segments_in(first..window.end_segment());
        let mut next_number = first;
        for (index, name) in segments.iter().enumerate() {
            if name.number > next_number {
                return &segments[..index];
            }
            next_number = next_number.max(name.last + 1);
        }
        segments
    }

    /// Whether no segment of a window is missing from a number on.
    fn is_whole_from(&self, window: &RecoveryWindow, first: u64) -> bool {
        self.segments_from(window, first).len() == self.segments_in(first..window.end_segment()).len()
    }

    /// The newest base of a window, if it is good and no later segment is missing.
    pub fn usable_base<'a>(&self, window: &'a RecoveryWindow) -> Option<&'a Base> {
        let newest = window.bases.last()?;
        let is_usable = self.good.contains(&newest.backup) && self.is_whole_from(window, newest.first_segment);
        is_usable.then_some(newest)
    }

    /// These segments have all changes of their windows up to this time. 0 if there is none.
    pub fn until_us_of(&self, numbers: Range<u64>) -> u64 {
        let newest = self.segments_in(numbers).iter().rev().take(ROUNDS_OUT_OF_ORDER_MAX);
        newest.map(|name| name.until_us).max().unwrap_or(0)
    }

    /// The same for the newest history.
    pub fn until_us(&self) -> u64 {
        self.histories().pop().map_or(0, |newest| self.until_us_of(newest.segments))
    }

    /// The time by which to prune. It stands still while no archiver runs, and for a day after a leap of more than a
    /// day. So neither a long outage nor wrong clocks empty the archive, even if all of them are wrong.
    pub fn lived_until_us(&self) -> u64 {
        let until_us = self.until_us();
        // Goes back through the rounds of the last day, and looks for a leap between each and the next.
        let mut next_us = until_us;
        for name in self.segments.names.iter().rev().filter(|name| name.until_us > 0) {
            if next_us + DAY_US < until_us {
                break;
            }
            if name.until_us + DAY_US < next_us {
                return name.until_us;
            }
            next_us = name.first_us();
        }
        until_us
    }

    /// The number of the next segment.
    pub fn next_segment(&self) -> u64 {
        let numbers = self.windows.iter().map(|window| window.end.map_or(window.first_segment, |end| end.segment));
        numbers.chain(self.segments.names.last().map(|name| name.last + 1)).max().unwrap_or(0)
    }

    /// The clock uncertainty of a history whose time has come to `clock_us`, which is ahead by `ahead_us`. The clocks
    /// went wrong in a leap of at least that length. It begins with the last such leap, or else with the history.
    pub fn uncertainty_of_lead(&self, history: &History, clock_us: u64, ahead_us: u64) -> ClockUncertainty {
        let leap_us = ahead_us.saturating_sub(AGREE_US);
        let mut next_us = clock_us;
        for name in self.segments_in(history.segments.clone()).iter().rev().filter(|name| name.until_us > 0) {
            if next_us >= name.until_us + leap_us {
                return (name.until_us + 1, OPEN);
            }
            next_us = name.first_us();
        }
        (0, OPEN)
    }

    /// Adds a clock uncertainty to each history whose time is ahead of this machine's clock. The archiver may never
    /// have noticed that its cluster's clocks were ahead.
    pub fn judged_at(mut self, now: Timestamp) -> Self {
        for history in self.histories().into_iter().filter(|history| history.ending != Some(Ending::Clock)) {
            let until_us = self.until_us_of(history.segments.clone());
            let ahead_us = until_us.saturating_sub(microseconds(now));
            if ahead_us > AHEAD_US {
                let uncertainty = self.uncertainty_of_lead(&history, until_us, ahead_us);
                for window in self.windows.iter_mut().filter(|window| window.history == history.number) {
                    window.add_uncertainties([uncertainty]);
                }
            }
        }
        self
    }

    /// How far each good base of a window reaches.
    pub fn reaches<'a>(&self, window: &'a RecoveryWindow) -> Vec<Reach<'a>> {
        let reach = |base: &'a Base| {
            let segments = self.segments_from(window, base.first_segment);
            let next = segments.last().map_or(base.first_segment, |name| name.last + 1);
            let is_whole = next >= window.end_segment().min(self.next_segment());
            let ending = if is_whole { window.end.map(|end| end.reason) } else { Some(Ending::Damage) };
            Reach { window, base, until_us: segments.iter().map(|name| name.until_us).max().unwrap_or(0), ending }
        };
        window.bases.iter().filter(|base| self.good.contains(&base.backup)).map(reach).collect()
    }

    /// The same, with those joined that overlap, and without the empty ones.
    pub fn joined<'a>(&self, window: &'a RecoveryWindow) -> Vec<Reach<'a>> {
        let mut joined: Vec<Reach<'_>> = Vec::new();
        for reach in self.reaches(window).into_iter().filter(|reach| reach.base.from_us <= reach.until_us) {
            match joined.last_mut() {
                Some(last) if reach.base.from_us <= last.until_us => {
                    last.until_us = reach.until_us;
                    last.ending = reach.ending;
                }
                _ => joined.push(reach),
            }
        }
        joined
    }

    /// The times to which a window's table can be restored, in whole seconds.
    pub fn periods(&self, window: &RecoveryWindow) -> Vec<Period> {
        if window.is_for_backup {
            return Vec::new();
        }
        let mut periods = Vec::new();
        for Reach { base, until_us, ending, .. } in self.joined(window) {
            let from = timestamp(base.from_us.next_multiple_of(SECOND_US));
            let until = timestamp(until_us / SECOND_US * SECOND_US);
            if from > until {
                continue;
            }
            let overlaps = |&(start_us, end_us): &ClockUncertainty| start_us <= until_us && base.from_us <= end_us;
            let uncertainties =
                window.uncertainties.iter().copied().filter(overlaps).map(UncertainPeriod::of).collect();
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

    /// The restorable times of all tables, as the archiver reports them to the cluster for the API's calls.
    pub fn ranges(&self) -> Vec<RestorableRange> {
        let last_abandoned =
            self.histories().into_iter().rfind(History::is_abandoned).map_or(0, |history| history.number);
        let range = |Reach { window, base, until_us, ending }: Reach<'_>| RestorableRange {
            table: window.table.clone(),
            table_id: window.table_id,
            template: window.definition.clone(),
            window: window.id,
            from_us: base.from_us,
            until_us: ending.map(|_| until_us),
            history: window.history,
            is_abandoned: window.history <= last_abandoned,
            uncertainties: window.uncertainties.clone(),
            encryption: window.encryption.clone(),
        };
        let windows = self.windows.iter().filter(|window| !window.is_for_backup);
        windows.flat_map(|window| self.joined(window)).map(range).collect()
    }
}
