//! Measures how long a disk takes at present, for the comparison with the disks of other nodes
//! (docs/internals/HEALTH.md). It has no clock, so the simulator uses it too.

/// For so long after its last step a disk counts as busy.
const BUSY_US: u64 = 2_000_000;

/// The times of one kind of step, such as a sync. One step runs at a time. All times are those of a monotonic clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct Stopwatch {
    running_since: Option<u64>,
    ended_at: u64,
    last_us: u64,
    second_last_us: u64,
}

impl Stopwatch {
    /// A step begins.
    pub fn start(&mut self, now: u64) {
        self.running_since = Some(now);
    }

    /// The step has ended, also if it has failed.
    pub fn stop(&mut self, now: u64) {
        let Some(since) = self.running_since.take() else { return };
        self.second_last_us = self.last_us;
        self.last_us = now.saturating_sub(since).max(1);
        self.ended_at = now;
    }

    /// The time of the last step that has ended.
    pub fn last_us(&self) -> u64 {
        self.last_us
    }

    /// The time of a step at present, or 0 if there was none of late. It is the quicker of the last two, because every
    /// disk has a slow one now and then. A step that is still running counts with its age.
    pub fn present_us(&self, now: u64) -> u64 {
        let is_busy = self.running_since.is_some() || now < self.ended_at + BUSY_US;
        let ended_us = if is_busy { self.last_us.min(self.second_last_us) } else { 0 };
        ended_us.max(self.running_since.map_or(0, |since| now.saturating_sub(since)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_step_counts_only_while_it_runs_and_an_idle_disk_has_no_time() {
        let mut watch = Stopwatch::default();
        let mut step = |from, until| {
            watch.start(from);
            let while_running = watch.present_us(until);
            watch.stop(until);
            (while_running, watch.present_us(until))
        };
        step(0, 500);
        assert_eq!(step(1_000, 901_000), (900_000, 500));
        assert_eq!(step(901_000, 1_701_000), (800_000, 800_000));
        assert_eq!(watch.present_us(1_701_000 + BUSY_US), 0);
    }
}
