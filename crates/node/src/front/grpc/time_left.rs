//! Estimates when a task ends, from how fast its work has shrunk.

use std::collections::VecDeque;

/// The estimate goes by this many of the last advances.
const ADVANCES_MAX: usize = 60;
/// An advance that is this many times as fast as the median does not count. Partitions have gone to another leader.
const JUMP_FACTOR: u64 = 10;
const DAY_MS: u64 = 86_400_000;

/// The recent progress of one task.
#[derive(Default)]
pub(super) struct Trend {
    /// Oldest first.
    advances: VecDeque<Advance>,
    left: u64,
    changed_ms: u64,
}

/// A change by which the task's work has shrunk.
struct Advance {
    done: u64,
    took_ms: u64,
}

impl Advance {
    /// Its speed. The unit is a day, so that a slow task's speed is not rounded to 0.
    fn per_day(&self) -> u64 {
        self.done.saturating_mul(DAY_MS) / self.took_ms.max(1)
    }
}

impl Trend {
    /// The work grows when a new pass begins, or the node leads further partitions. The speed stays known.
    pub fn note(&mut self, left: u64, now_ms: u64) {
        if left < self.left {
            if self.advances.len() == ADVANCES_MAX {
                self.advances.pop_front();
            }
            let took_ms = now_ms.saturating_sub(self.changed_ms);
            self.advances.push_back(Advance { done: self.left - left, took_ms });
        }
        if left != self.left {
            self.left = left;
            self.changed_ms = now_ms;
        }
    }

    /// `None` before the second advance, because the first may be a jump. It grows while the task stands still.
    pub fn seconds_left(&self, now_ms: u64) -> Option<u64> {
        if self.advances.len() < 2 {
            return None;
        }
        let mut speeds = Vec::from_iter(self.advances.iter().map(Advance::per_day));
        speeds.sort_unstable();
        let median = speeds[(speeds.len() - 1) / 2];

        let usual = || self.advances.iter().filter(|advance| advance.per_day() / JUMP_FACTOR <= median);
        let done: u64 = usual().map(|advance| advance.done).sum();
        let took_ms = usual().map(|advance| advance.took_ms).sum::<u64>() + now_ms.saturating_sub(self.changed_ms);
        let left_ms = u128::from(self.left) * u128::from(took_ms) / u128::from(done);
        u64::try_from(left_ms.div_ceil(1000)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_the_recent_progress_also_when_partitions_come_and_go() {
        let mut trend = Trend::default();
        trend.note(10_000, 0);
        trend.note(9_500, 500);
        assert_eq!(trend.seconds_left(1_000), None);
        trend.note(9_000, 1_000);
        assert_eq!((trend.seconds_left(1_000), trend.seconds_left(2_000)), (Some(9), Some(18)));
        (1..=100).for_each(|second| trend.note(9_000 - 10 * second, 1_000 + 1_000 * second));
        assert_eq!(trend.seconds_left(101_000), Some(800));
        trend.note(10_000, 102_000);
        assert_eq!(trend.seconds_left(102_000), Some(1000));
        trend.note(5_000, 103_000);
        assert_eq!(trend.seconds_left(103_000), Some(500));
    }
}
