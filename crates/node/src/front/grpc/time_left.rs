//! Estimates when a task ends, from how fast its work has shrunk.

use std::collections::VecDeque;

/// The estimate goes by this many of the last changes.
const CHANGES: usize = 60;

/// The work that was left at the last changes, oldest first.
#[derive(Default)]
pub(super) struct Trend(VecDeque<Sample>);

#[derive(Clone, Copy)]
struct Sample {
    at_ms: u64,
    left: u64,
}

impl Trend {
    pub fn note(&mut self, left: u64, now_ms: u64) {
        match self.0.back() {
            Some(last) if left == last.left => return,
            // A new pass has begun, or the node leads further partitions.
            Some(last) if left > last.left => self.0.clear(),
            _ if self.0.len() == CHANGES => self.0.drain(..1).for_each(drop),
            _ => {}
        }
        self.0.push_back(Sample { at_ms: now_ms, left });
    }

    /// `None` before any progress. It grows while the task stands still.
    pub fn seconds_left(&self, now_ms: u64) -> Option<u64> {
        let (first, last) = self.0.front().zip(self.0.back())?;
        let took_ms = u128::from(now_ms.saturating_sub(first.at_ms));
        let left_ms = (u128::from(last.left) * took_ms).checked_div((first.left - last.left).into())?;
        u64::try_from(left_ms.div_ceil(1000)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_the_recent_progress_of_the_present_pass() {
        let mut trend = Trend::default();
        trend.note(10_000, 0);
        assert_eq!(trend.seconds_left(1_000), None);
        trend.note(9_000, 1_000);
        assert_eq!((trend.seconds_left(1_000), trend.seconds_left(2_000)), (Some(9), Some(18)));
        (1..=100).for_each(|second| trend.note(9_000 - 10 * second, 1_000 + 1_000 * second));
        assert_eq!(trend.seconds_left(101_000), Some(800));
        trend.note(10_000, 102_000);
        assert_eq!(trend.seconds_left(103_000), None);
    }
}
