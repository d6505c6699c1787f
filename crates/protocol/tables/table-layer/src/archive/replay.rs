//! Takes the changes of one recovery window up to a time from the archive's log segments.
//!
//! A restore loads a *base*: a backup that began after a [`Mark`], and ended before the time. It then applies the
//! changes in the order in which it gets them. Those that the base has already do no harm, because all later changes
//! of their items follow.

use dynamo_item::TableId;

use super::{Archived, LogSegment, Mark};

/// Why the segments do not lead to the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Break {
    /// They lack changes.
    Gap,
    /// They have changes that the cluster has lost by going back to older disks. An archiver of release 0.3.0 did not
    /// notice that, and went on with the same window.
    Rollback,
}

/// Reads segments in their order, from the first one behind a mark.
pub struct Replay {
    window: TableId,
    logs: Vec<LogReplay>,
    time_us: u64,
    /// The highest of the segments so far, and at least the base's time.
    until_us: u64,
    is_complete: bool,
}

struct LogReplay {
    reached: u64,
    /// No change up to there has a later time.
    newest_us: u64,
    /// The position of the last change, and of the last one that a round's time has passed.
    changed: u64,
    passed: u64,
}

impl Replay {
    /// It has read nothing. The base has no change that is later than `from_us`.
    pub fn new(window: TableId, mark: &Mark, from_us: u64, time_us: u64) -> Self {
        let logs = mark.iter().map(|&at| LogReplay { reached: at, newest_us: from_us, changed: at, passed: at });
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
        let Some(own) = segment.windows.iter().find(|segment| segment.window == self.window && !self.is_complete)
        else {
            return Ok(Vec::new());
        };
        let mut changes = Vec::new();
        for run in &own.runs {
            let log = self.logs.get_mut(usize::from(run.partition)).filter(|log| run.after <= log.reached);
            let log = log.ok_or(Break::Gap)?;
            for change in &run.changes {
                if change.position > log.reached {
                    log.changed = change.position;
                    log.newest_us = log.newest_us.max(change.time_us);
                    changes.extend((change.time_us <= self.time_us).then_some(change));
                } else if change.time_us > log.newest_us {
                    return Err(Break::Rollback);
                }
            }
            log.reached = run.last.max(log.reached);
        }
        if segment.until_us >= self.until_us {
            self.until_us = segment.until_us;
            self.logs
                .iter_mut()
                .filter(|log| log.newest_us <= segment.until_us)
                .for_each(|log| log.passed = log.changed);
            // The round has reached each change up to its time, unless the log has lost that change.
            if self.logs.iter().map(|log| log.passed).sum::<u64>() > own.positions {
                return Err(Break::Rollback);
            }
        }
        self.is_complete = segment.until_us >= self.time_us;
        let lacks_some = self.is_complete && self.logs.iter().map(|log| log.reached).sum::<u64>() < own.positions;
        if lacks_some { Err(Break::Gap) } else { Ok(changes) }
    }
}
