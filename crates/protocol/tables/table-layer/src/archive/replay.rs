//! Takes the changes of one recovery window up to a time from the archive's log segments.
//!
//! A restore loads a *base*: a backup that began after a [`Mark`], and ended before the time. It then applies the
//! changes in the order in which it gets them. Those that the base has already do no harm, because all later changes
//! of their items follow.

use dynamo_item::TableId;

use super::{Archived, LogSegment, Mark, Run};

/// Why the segments do not lead to the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Break {
    /// They lack changes.
    Gap,
    /// They have changes that the cluster has lost by going back to older disks. An archiver of release 0.3.0 did not
    /// notice that, and went on with the same window.
    Rollback,
}

/// Reads segments in their order, from the first one after a mark.
pub struct Replay {
    window: TableId,
    /// One for each partition.
    logs: Vec<LogReplay>,
    /// The time to restore.
    time_us: u64,
    /// The highest of the segments so far, and at least the base's time.
    until_us: u64,
    is_complete: bool,
}

/// How far the replay has come in one partition's log.
struct LogReplay {
    /// The last position that the segments so far cover.
    reached: u64,
    /// No change up to there has a later time.
    newest_us: u64,
    /// The position of the last change.
    changed: u64,
    /// The position of the last change that a round's time has passed.
    passed: u64,
}

impl Replay {
    /// It has read nothing. The base has no change that is later than `from_us`.
    pub fn new(window: TableId, mark: &Mark, from_us: u64, time_us: u64) -> Self {
        let logs = mark.iter().map(|&position| LogReplay {
            reached: position,
            newest_us: from_us,
            changed: position,
            passed: position,
        });
        Self { window, logs: logs.collect(), time_us, until_us: from_us, is_complete: false }
    }

    /// Whether no later segment has a change up to the time.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// The segment's changes to apply. An archiver that starts again repeats some, and these are left out.
    ///
    /// # Errors
    /// The segment does not follow those before it.
    pub fn take<'a>(&mut self, segment: &'a LogSegment) -> Result<Vec<&'a Archived>, Break> {
        if self.is_complete {
            return Ok(Vec::new());
        }
        let Some(window) = segment.windows.iter().find(|part| part.window == self.window) else {
            return Ok(Vec::new());
        };

        let mut changes = Vec::new();
        for run in &window.runs {
            self.take_run(run, &mut changes)?;
        }

        if segment.until_us >= self.until_us {
            self.until_us = segment.until_us;
            for log in &mut self.logs {
                if log.newest_us <= segment.until_us {
                    log.passed = log.changed;
                }
            }
            // The round has reached each change up to its time, unless the log has lost that change.
            if self.logs.iter().map(|log| log.passed).sum::<u64>() > window.positions {
                return Err(Break::Rollback);
            }
        }

        self.is_complete = segment.until_us >= self.time_us;
        // Only the sum shows a missing run that no later one follows in its log.
        if self.is_complete && self.logs.iter().map(|log| log.reached).sum::<u64>() < window.positions {
            return Err(Break::Gap);
        }
        Ok(changes)
    }

    /// Adds the run's new changes up to the time.
    fn take_run<'a>(&mut self, run: &'a Run, changes: &mut Vec<&'a Archived>) -> Result<(), Break> {
        let log = self.logs.get_mut(usize::from(run.partition)).ok_or(Break::Gap)?;
        if run.after > log.reached {
            return Err(Break::Gap);
        }
        for change in &run.changes {
            if change.position > log.reached {
                log.changed = change.position;
                log.newest_us = log.newest_us.max(change.time_us);
                if change.time_us <= self.time_us {
                    changes.push(change);
                }
            } else if change.time_us > log.newest_us {
                // This is no repetition: the log has used the position a second time.
                return Err(Break::Rollback);
            }
        }
        log.reached = run.last.max(log.reached);
        Ok(())
    }
}
