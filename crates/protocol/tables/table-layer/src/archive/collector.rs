//! The archiver's decisions. It works in *rounds*: each asks all partitions, and ends with a log segment.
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
            let Some(own) = self.windows.iter_mut().find(|segment| segment.window == window) else {
                self.windows.push(WindowSegment { window, positions, runs });
                continue;
            };
            own.runs.extend(runs);
            own.positions = if next.until_us >= self.until_us { positions } else { own.positions };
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

struct Followed {
    table: TableId,
    /// See [`Backend::losses`](crate::Backend::losses).
    losses: u64,
    /// What the next request does to the cursor in each partition.
    steps: Vec<CursorStep>,
    /// `None` until the partition has answered.
    reached: Vec<Option<u64>>,
    runs: Vec<Run>,
    /// In how many partitions this round has found the log final.
    final_logs: usize,
    /// The highest clock of the first round that found all logs final. The table was deleted before that time.
    deleted_us: Option<u64>,
    broken: Option<WindowEnd>,
    /// Its rounds so far, and the clock of the second one until a round's time has passed that.
    rounds: u64,
    unsettled_us: Option<u64>,
}

/// Follows the windows of one cluster.
pub struct Collector {
    partitions: usize,
    windows: BTreeMap<TableId, Followed>,
    /// The windows whose cursors the next round removes, each with its table.
    leaving: Vec<(TableId, TableId)>,
    /// The highest clock of any partition so far, and before this round.
    clock_us: u64,
    at_least_us: u64,
    /// Of this round: the lowest resolved time, and the partitions that have one.
    resolved_us: u64,
    resolved: usize,
    bytes: usize,
    /// See [`Collector::archived_us`].
    archived_us: u64,
    /// Of this round: why the history ends, and the sum of the reports.
    fork: Option<WindowEnd>,
    uncertainties: BTreeSet<ClockUncertainty>,
    ahead_us: u64,
}

impl Collector {
    /// It follows no window yet. `archived_us` is the highest time of the segments of its history, or 0.
    pub fn new(partitions: u32, archived_us: u64) -> Self {
        let (windows, leaving, clock_us, at_least_us, resolved, bytes, fork, uncertainties, ahead_us) =
            Default::default();
        Self {
            partitions: partitions as usize,
            windows,
            leaving,
            clock_us,
            at_least_us,
            resolved_us: u64::MAX,
            resolved,
            bytes,
            archived_us,
            fork,
            uncertainties,
            ahead_us,
        }
    }

    /// What goes with each request.
    pub fn archived_us(&self) -> u64 {
        self.archived_us
    }

    /// Between two rounds: ends all windows, and forgets their times.
    pub fn fork(&mut self) {
        Vec::from_iter(self.windows.keys().copied()).into_iter().for_each(|window| self.leave(window));
        self.clock_us = 0;
        self.at_least_us = 0;
        self.archived_us = 0;
    }

    /// Between two rounds: follows a new window, or one that an earlier collector has begun.
    pub fn follow(&mut self, window: TableId, table: TableId, losses: u64, is_new: bool) {
        let steps = vec![if is_new { CursorStep::Begin } else { CursorStep::Confirm(0) }; self.partitions];
        let reached = vec![None; self.partitions];
        let (runs, final_logs, deleted_us, broken) = Default::default();
        // A request names a table only once, and the new window takes the old one's cursors away.
        self.leaving.retain(|(_, id)| *id != table);
        let rounds = 0;
        let unsettled_us = Some(u64::MAX);
        let followed =
            Followed { table, losses, steps, reached, runs, final_logs, deleted_us, broken, rounds, unsettled_us };
        self.windows.insert(window, followed);
    }

    /// Between two rounds: ends a window.
    pub fn leave(&mut self, window: TableId) {
        self.leaving.extend(self.windows.remove(&window).map(|followed| (window, followed.table)));
    }

    /// Whether a round would do nothing.
    pub fn is_idle(&self) -> bool {
        self.windows.is_empty() && self.leaving.is_empty()
    }

    /// The next request to a partition.
    pub fn request(&self, partition: u16) -> Collect {
        let at = usize::from(partition);
        let followed = self.windows.iter().map(|(window, followed)| {
            (WindowRequest { table: followed.table, window: *window, step: followed.steps[at] }, followed.reached[at])
        });
        let leaving =
            self.leaving.iter().map(|&(window, table)| (WindowRequest { table, window, step: CursorStep::End }, None));
        Collect { partition, at_least_us: self.at_least_us, logs: followed.chain(leaving).collect() }
    }

    /// Takes a partition's response. Returns whether the round is done with the partition.
    pub fn on_collected(&mut self, partition: u16, (collected, report): (Collected, ClockReport)) -> bool {
        let at = usize::from(partition);
        let is_done = collected.resolved_us.is_some();
        assert!(collected.logs.len() >= self.windows.len(), "the answer fits its request");
        if self.windows.values().any(|window| collected.losses > window.losses) {
            self.fork = Some(WindowEnd::Loss);
        } else if report.is_rolled_back {
            self.fork = self.fork.filter(|why| *why == WindowEnd::Loss).or(Some(WindowEnd::Rollback));
        } else if report.ahead_us > 0 {
            self.fork = self.fork.or(Some(WindowEnd::Clock));
        }
        self.uncertainties.extend(report.uncertainties);
        self.ahead_us = self.ahead_us.max(report.ahead_us);
        for (window, CollectedLog { run, is_final }) in self.windows.values_mut().zip(collected.logs) {
            window.final_logs += usize::from(is_final && is_done);
            match run {
                _ if matches!(self.fork, Some(WindowEnd::Loss | WindowEnd::Rollback)) => window.broken = self.fork,
                None => window.broken = window.broken.or(Some(WindowEnd::Overflow)),
                Some(run) => {
                    assert!(window.reached[at].is_none_or(|reached| reached == run.after), "runs follow each other");
                    window.reached[at] = Some(run.last);
                    self.bytes += run.changes.iter().map(Archived::bytes).sum::<usize>();
                    window.runs.extend((run.last > run.after).then_some(run));
                }
            }
        }
        self.clock_us = self.clock_us.max(collected.clock_us);
        self.resolved_us = self.resolved_us.min(collected.resolved_us.unwrap_or(u64::MAX));
        self.resolved += usize::from(is_done);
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
        assert_eq!(std::mem::take(&mut self.resolved), self.partitions, "each partition has answered once");
        let segment =
            LogSegment { until_us: std::mem::replace(&mut self.resolved_us, u64::MAX), ..self.take_segment() };
        let mut ended = Vec::new();
        for (window, followed) in &mut self.windows {
            let is_final = std::mem::take(&mut followed.final_logs) == self.partitions;
            // A restore goes no further than the window's last segment, and a lock in any table holds that back.
            let is_over = is_final && followed.deleted_us.is_some_and(|deleted_us| deleted_us <= segment.until_us);
            followed.deleted_us = is_final.then(|| followed.deleted_us.unwrap_or(self.clock_us));
            followed.rounds += 1;
            let unsettled_us = followed.unsettled_us.map(|us| if followed.rounds == 2 { self.clock_us } else { us });
            followed.unsettled_us = unsettled_us.filter(|us| segment.until_us < *us);
            ended.extend(
                self.fork.or(followed.broken).or(is_over.then_some(WindowEnd::Deleted)).map(|why| (*window, why)),
            );
            followed
                .steps
                .iter_mut()
                .filter(|step| **step == CursorStep::Begin)
                .for_each(|step| *step = CursorStep::Confirm(0));
        }
        self.leaving.clear();
        ended.iter().for_each(|(window, _)| self.leave(*window));
        self.at_least_us = self.clock_us;
        if !segment.windows.is_empty() {
            self.archived_us = self.archived_us.max(segment.until_us);
        }
        let uncertainties = std::mem::take(&mut self.uncertainties);
        let ahead_us = std::mem::take(&mut self.ahead_us);
        let round = Round { segment, clock_us: self.clock_us, ended, uncertainties, ahead_us };
        if self.fork.take().is_some() && !round.ended.is_empty() {
            self.fork();
        }
        round
    }

    /// Between two rounds: lets the logs drop all that the segments have.
    pub fn confirm(&mut self) {
        for window in self.windows.values_mut() {
            for (step, reached) in window.steps.iter_mut().zip(&window.reached) {
                *step = reached.map_or(*step, CursorStep::Confirm);
            }
        }
    }

    /// Between two rounds: where the next segment goes on. `None` until all locks from before the window have ended.
    /// The rest of such a commit may be in a backup, under a time that a clock has lost by being set back.
    pub fn mark(&self, window: TableId) -> Option<Mark> {
        self.windows.get(&window).filter(|followed| followed.unsettled_us.is_none())?.reached.iter().copied().collect()
    }
}
