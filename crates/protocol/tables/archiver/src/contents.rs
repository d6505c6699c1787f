//! What an archive holds, and to which times that lets its tables be restored. No log segment is read for this.

use std::{collections::BTreeSet, ops::Range};

use dynamo_item::{
    clock::{AGREE_US, AHEAD_US},
    log::archive::{ClockUncertainty, OPEN},
};
use dynamo_table_layer::archive::mailbox::{OrderedBackup, RestorableRange};

use crate::{Base, Ending, History, Listing, LogSegmentName, RecoveryWindow, history};

const DAY_US: u64 = 24 * 3600 * 1_000_000;
/// A lock may keep a round's time below that of the round before, but not for so many rounds.
const ROUNDS_OUT_OF_ORDER_MAX: usize = 1000;

/// What a listing of the archive shows, with its recovery windows.
#[derive(Default)]
pub struct Contents {
    /// In the order in which they began.
    pub windows: Vec<RecoveryWindow>,
    /// The ids of the windows whose objects do not name their history.
    pub unnumbered: Vec<u64>,
    /// The log segments.
    pub segments: Listing,
    /// The IDs of the bases, and of the backups that the API has ordered.
    pub backups: BTreeSet<String>,
    /// The IDs of the backups that are finished, and have no known damage.
    pub good: BTreeSet<String>,
}

/// The times that one base, or several in a row, lead to.
#[derive(Clone, Copy)]
pub struct Reach<'a> {
    /// The window of the bases.
    pub window: &'a RecoveryWindow,
    /// The first of the bases.
    pub base: &'a Base,
    /// The last time that can be restored.
    pub until_us: u64,
    /// Why it ends there. `None` while the archiver goes on.
    pub ending: Option<Ending>,
}

impl Contents {
    /// Puts the stored windows in order, and gives each its history. The caller adds the backups.
    pub fn new(segments: Listing, mut windows: Vec<RecoveryWindow>) -> Self {
        windows.sort_by_key(RecoveryWindow::order);
        let unnumbered = history::number(&mut windows);
        history::end_windows(&mut windows);
        Self { windows, unnumbered, segments, backups: BTreeSet::new(), good: BTreeSet::new() }
    }

    /// The oldest first.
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

    /// Adds a clock uncertainty to each history whose time is ahead of the caller's clock. The archiver may never
    /// have noticed that its cluster's clocks were ahead.
    pub fn judged_at(mut self, now_us: u64) -> Self {
        for history in self.histories().into_iter().filter(|history| history.ending != Some(Ending::Clock)) {
            let until_us = self.until_us_of(history.segments.clone());
            let ahead_us = until_us.saturating_sub(now_us);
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

    /// The reach from which an ordered backup is made. `None` while the order has to wait for a round or a base.
    pub fn reach_for(&self, order: &OrderedBackup) -> Option<Reach<'_>> {
        let ordered_us = order.created_ms * 1000;
        let newest = self.histories().pop()?;
        let windows =
            self.windows.iter().filter(|window| window.table_id == order.table_id && window.history == newest.number);
        let mut reaches = Vec::from_iter(windows.flat_map(|window| self.reaches(window)));
        reaches.retain(|reach| reach.base.from_us <= reach.until_us);

        // If no reach has the time of the call, the backup gets the first later time.
        let exact = reaches.iter().rfind(|reach| reach.base.from_us <= ordered_us && ordered_us <= reach.until_us);
        exact.or(reaches.iter().find(|reach| reach.base.from_us > ordered_us)).copied()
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
