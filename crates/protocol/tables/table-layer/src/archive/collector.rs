//! Decides what log segments hold. The archiver works in *rounds*: each asks all partitions, and ends with a segment.
//!
//! The caller stores each segment before it asks for the next one. It calls [`Collector::confirm`] only if all segments
//! so far are stored. After a failure it begins again with a new collector.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_item::{
    TableId,
    log::archive::{ClockUncertainty, CursorStep, WindowRequest},
    struct_codec,
};

use super::{Archived, ClockReport, Collect, Collected, CollectedLog, Run};

/// New changes of all recovery windows. The archive stores it in this encoding.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogSegment {
    /// With the earlier segments, it has all changes of its windows up to this time. 0 unless it ends a round.
    pub until_us: u64,
    /// The windows that go on.
    pub windows: Vec<WindowSegment>,
}

/// One window's part of a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WindowSegment {
    /// The window.
    pub window: TableId,
    /// The sum of the positions that it has reached. It shows a missing run even if no later one follows in its log.
    pub positions: u64,
    /// Those of one partition are in order.
    pub runs: Vec<Run>,
}

struct_codec!(LogSegment { until_us, windows });
struct_codec!(WindowSegment { window, positions, runs });

impl LogSegment {
    /// One segment that replays as this one and then the next. Both must have the same windows.
    #[must_use]
    pub fn join(mut self, next: LogSegment) -> LogSegment {
        for WindowSegment { window, positions, runs } in next.windows {
            let Some(joined) = self.windows.iter_mut().find(|segment| segment.window == window) else {
                self.windows.push(WindowSegment { window, positions, runs });
                continue;
            };
            joined.runs.extend(runs);
            // A segment from the middle of a round has no time, and leaves the last round's sum in place.
            if next.until_us >= self.until_us {
                joined.positions = positions;
            }
        }
        LogSegment { until_us: self.until_us.max(next.until_us), ..self }
    }
}

/// Why a window has ended by itself. With the last three, all windows end, and the collector begins a new history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowEnd {
    /// Its table was deleted. This round's segment reaches beyond the table's last change.
    Deleted,
    /// A log has dropped its cursor. It is whole up to the end of the round before.
    Overflow,
    /// The cluster may have lost writes. It is whole up to the end of the round before.
    Loss,
    /// The cluster has gone back to older disks. It is whole up to the end of the round before.
    Rollback,
    /// The logs' clocks are far ahead. It is whole up to this round's segment, unless a log has dropped its cursor.
    Clock,
}

/// The result of a round.
#[derive(Debug)]
pub struct Round {
    /// Its last segment.
    pub segment: LogSegment,
    /// No change that a partition had when the round began has a later time.
    pub clock_us: u64,
    /// The windows that are not followed any more.
    pub ended: Vec<(TableId, WindowEnd)>,
    /// What the partitions have reported, in order.
    pub uncertainties: BTreeSet<ClockUncertainty>,
    /// See [`ClockReport::ahead_us`].
    pub ahead_us: u64,
}

/// A window's position in each partition's log.
pub type Mark = Vec<u64>;

/// What the collector remembers about one window.
struct FollowedWindow {
    table: TableId,
    /// See [`Backend::losses`](crate::Backend::losses).
    losses: u64,
    /// What the next request does to the cursor in each partition.
    steps: Vec<CursorStep>,
    /// The last position that it has of each partition's log. `None` until the partition has answered.
    reached: Vec<Option<u64>>,
    /// The runs that are in no segment yet.
    runs: Vec<Run>,
    /// In how many partitions this round has found the log final.
    final_logs: usize,
    /// The highest clock of the first round that found all logs final. The table was deleted before that time.
    deleted_us: Option<u64>,
    /// Why the window can't go on.
    broken: Option<WindowEnd>,
    /// How many rounds it has had.
    rounds: u64,
    /// Locks from before the window may exist until a round's time has reached this. It is the clock of the second
    /// round, `u64::MAX` before that round, and `None` once it is reached.
    unsettled_us: Option<u64>,
}

impl FollowedWindow {
    /// Updates the window after a round with this resolved time and highest clock. Returns why it ends, if it does.
    fn end_round(&mut self, until_us: u64, clock_us: u64) -> Option<WindowEnd> {
        let is_final = std::mem::take(&mut self.final_logs) == self.steps.len();
        // A restore goes no further than the window's last segment, and a lock in any table holds that back.
        let is_over = is_final && self.deleted_us.is_some_and(|deleted_us| deleted_us <= until_us);
        if is_final {
            self.deleted_us.get_or_insert(clock_us);
        } else {
            self.deleted_us = None;
        }

        self.rounds += 1;
        if self.rounds == 2 && self.unsettled_us.is_some() {
            self.unsettled_us = Some(clock_us);
        }
        self.unsettled_us.take_if(|unsettled_us| *unsettled_us <= until_us);

        // Each log has its cursor now.
        for step in &mut self.steps {
            if *step == CursorStep::Begin {
                *step = CursorStep::Confirm(0);
            }
        }
        self.broken.or(is_over.then_some(WindowEnd::Deleted))
    }
}

/// Follows the windows of one cluster.
pub struct Collector {
    partitions: usize,
    windows: BTreeMap<TableId, FollowedWindow>,
    /// The windows whose cursors the next round removes, each with its table.
    leaving: Vec<(TableId, TableId)>,
    /// The highest clock of any partition so far.
    clock_us: u64,
    /// The same before this round. The round raises all clocks to it.
    at_least_us: u64,
    /// See [`Collector::bytes`].
    bytes: usize,
    /// See [`Collector::archived_us`].
    archived_us: u64,
    round: RoundState,
}

/// What the responses of the present round have shown.
struct RoundState {
    /// The lowest resolved time.
    resolved_us: u64,
    /// How many partitions have a resolved time.
    resolved_partitions: usize,
    /// Why the history ends with this round.
    fork: Option<WindowEnd>,
    uncertainties: BTreeSet<ClockUncertainty>,
    ahead_us: u64,
}

impl RoundState {
    fn new() -> Self {
        Self { resolved_us: u64::MAX, resolved_partitions: 0, fork: None, uncertainties: BTreeSet::new(), ahead_us: 0 }
    }

    /// Takes a partition's report. A loss outranks a rollback, and both outrank a clock that is ahead.
    fn on_report(&mut self, report: ClockReport, has_new_loss: bool) {
        if has_new_loss {
            self.fork = Some(WindowEnd::Loss);
        } else if report.is_rolled_back && self.fork != Some(WindowEnd::Loss) {
            self.fork = Some(WindowEnd::Rollback);
        } else if report.ahead_us > 0 {
            self.fork.get_or_insert(WindowEnd::Clock);
        }
        self.uncertainties.extend(report.uncertainties);
        self.ahead_us = self.ahead_us.max(report.ahead_us);
    }
}

impl Collector {
    /// It follows no window yet. `archived_us` is the highest time of the segments of its history, or 0.
    pub fn new(partitions: u32, archived_us: u64) -> Self {
        Self {
            partitions: partitions as usize,
            windows: BTreeMap::new(),
            leaving: Vec::new(),
            clock_us: 0,
            at_least_us: 0,
            bytes: 0,
            archived_us,
            round: RoundState::new(),
        }
    }

    /// The highest time of the segments of its history, or 0. Each request carries it, so that nodes notice a rollback.
    pub fn archived_us(&self) -> u64 {
        self.archived_us
    }

    /// Between two rounds: ends all windows, and forgets their times.
    pub fn fork(&mut self) {
        for (window, followed) in std::mem::take(&mut self.windows) {
            self.leaving.push((window, followed.table));
        }
        self.clock_us = 0;
        self.at_least_us = 0;
        self.archived_us = 0;
    }

    /// Between two rounds: follows a new window, or one that an earlier collector has begun.
    pub fn follow(&mut self, window: TableId, table: TableId, losses: u64, is_new: bool) {
        // A request names a table only once, and the new window takes the old one's cursors away.
        self.leaving.retain(|(_, id)| *id != table);
        let first_step = if is_new { CursorStep::Begin } else { CursorStep::Confirm(0) };
        let followed = FollowedWindow {
            table,
            losses,
            steps: vec![first_step; self.partitions],
            reached: vec![None; self.partitions],
            runs: Vec::new(),
            final_logs: 0,
            deleted_us: None,
            broken: None,
            rounds: 0,
            unsettled_us: Some(u64::MAX),
        };
        self.windows.insert(window, followed);
    }

    /// Between two rounds: ends a window.
    pub fn leave(&mut self, window: TableId) {
        if let Some(followed) = self.windows.remove(&window) {
            self.leaving.push((window, followed.table));
        }
    }

    /// Whether a round would do nothing.
    pub fn is_idle(&self) -> bool {
        self.windows.is_empty() && self.leaving.is_empty()
    }

    /// The next request to a partition.
    pub fn request(&self, partition: u16) -> Collect {
        let index = usize::from(partition);
        let followed = self.windows.iter().map(|(window, followed)| {
            let request = WindowRequest { table: followed.table, window: *window, step: followed.steps[index] };
            (request, followed.reached[index])
        });
        let leaving =
            self.leaving.iter().map(|&(window, table)| (WindowRequest { table, window, step: CursorStep::End }, None));
        Collect { partition, at_least_us: self.at_least_us, logs: followed.chain(leaving).collect() }
    }

    /// Takes a partition's response. Returns whether the round is done with the partition.
    pub fn on_collected(&mut self, partition: u16, (collected, report): (Collected, ClockReport)) -> bool {
        let index = usize::from(partition);
        let is_done = collected.resolved_us.is_some();
        assert!(collected.logs.len() >= self.windows.len(), "the response fits its request");
        let has_new_loss = self.windows.values().any(|window| collected.losses > window.losses);
        self.round.on_report(report, has_new_loss);

        let may_lack_writes = matches!(self.round.fork, Some(WindowEnd::Loss | WindowEnd::Rollback));
        for (window, CollectedLog { run, is_final }) in self.windows.values_mut().zip(collected.logs) {
            window.final_logs += usize::from(is_final && is_done);
            if may_lack_writes {
                window.broken = self.round.fork;
                continue;
            }
            let Some(run) = run else {
                window.broken.get_or_insert(WindowEnd::Overflow);
                continue;
            };
            assert!(window.reached[index].is_none_or(|reached| reached == run.after), "runs follow each other");
            window.reached[index] = Some(run.last);
            self.bytes += run.changes.iter().map(Archived::bytes).sum::<usize>();
            if run.last > run.after {
                window.runs.push(run);
            }
        }

        self.clock_us = self.clock_us.max(collected.clock_us);
        if let Some(resolved_us) = collected.resolved_us {
            self.round.resolved_us = self.round.resolved_us.min(resolved_us);
            self.round.resolved_partitions += 1;
        }
        is_done
    }

    /// The size of the changes that are in no segment yet.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// A segment in the middle of a round.
    pub fn take_segment(&mut self) -> LogSegment {
        let whole = self.windows.iter_mut().filter(|(_, followed)| followed.broken.is_none());
        let windows = whole.map(|(window, followed)| WindowSegment {
            window: *window,
            positions: followed.reached.iter().flatten().sum(),
            runs: std::mem::take(&mut followed.runs),
        });
        self.bytes = 0;
        LogSegment { until_us: 0, windows: windows.collect() }
    }

    /// Ends a round that is done with all partitions.
    pub fn end_round(&mut self) -> Round {
        let RoundState { resolved_us, resolved_partitions, fork, uncertainties, ahead_us } =
            std::mem::replace(&mut self.round, RoundState::new());
        assert_eq!(resolved_partitions, self.partitions, "each partition has answered once");
        let segment = LogSegment { until_us: resolved_us, ..self.take_segment() };

        let mut ended = Vec::new();
        for (window, followed) in &mut self.windows {
            let own_end = followed.end_round(segment.until_us, self.clock_us);
            if let Some(why) = fork.or(own_end) {
                ended.push((*window, why));
            }
        }
        // This round has removed the cursors of the windows that were leaving.
        self.leaving.clear();
        for (window, _) in &ended {
            self.leave(*window);
        }

        self.at_least_us = self.clock_us;
        if !segment.windows.is_empty() {
            self.archived_us = self.archived_us.max(segment.until_us);
        }
        let round = Round { segment, clock_us: self.clock_us, ended, uncertainties, ahead_us };
        if fork.is_some() && !round.ended.is_empty() {
            self.fork();
        }
        round
    }

    /// Between two rounds: lets the logs drop all that the segments have.
    pub fn confirm(&mut self) {
        for window in self.windows.values_mut() {
            for (step, reached) in window.steps.iter_mut().zip(&window.reached) {
                if let Some(position) = reached {
                    *step = CursorStep::Confirm(*position);
                }
            }
        }
    }

    /// Between two rounds: where the next segment goes on. `None` until all locks from before the window have ended.
    /// The rest of such a commit may be in a backup, under a time that a clock has lost by being set back.
    pub fn mark(&self, window: TableId) -> Option<Mark> {
        let followed = self.windows.get(&window)?;
        if followed.unsettled_us.is_some() {
            return None;
        }
        followed.reached.iter().copied().collect()
    }
}
