//! Tracks a ring change by the nodes' responses: its progress, its rate and the time that is left. It reads no clock:
//! the caller passes the time.
//!
//! Any node may answer, and some lag behind. If a node has not heard of the change yet, its response must not mean that
//! the ring is settled. If a node still believes in a change that is over, its response must not mean that the change
//! began again.

use std::{collections::VecDeque, time::Duration};

use dynamo_text::counted_ungrouped;
use dynamo_wire::v1::{ProgressResponse, RingChange};

use super::{preview::time_for_people, watch::CURRENT_CHANGE};
use crate::output::bytes_for_people;

/// The rate is the average over this time.
const WINDOW: Duration = Duration::from_secs(20);
/// No rate is shown before this time.
const RATE_AFTER: Duration = Duration::from_secs(2);

/// Tracks one change.
#[derive(Debug, Default)]
pub struct Tracker {
    change: u64,
    /// The newest version in any response so far.
    version: u64,
    was_cancelled: bool,
    /// The number of steps that were done at the last response.
    steps_done: u32,
    /// What those steps have moved since the tracker started.
    earlier_steps_bytes: u64,
    /// What the current step has moved.
    step_bytes: u64,
    /// The responses within the window, the oldest first.
    samples: VecDeque<Sample>,
}

/// How many bytes had been moved by some time.
#[derive(Debug, Clone, Copy)]
struct Sample {
    at: Duration,
    bytes: u64,
}

/// The meaning of a response.
#[derive(Debug, Clone, PartialEq)]
pub enum Observation {
    /// The node lags behind, so its response tells nothing.
    Stale,
    UnderWay(UnderWay),
    /// The change is over.
    Ended(ChangeEnd),
}

/// A change under way.
#[derive(Debug, Clone, PartialEq)]
pub struct UnderWay {
    pub change: RingChange,
    /// The part that is done, from 0 to 1.
    pub done: f64,
    /// Bytes per second, once there is enough data.
    pub rate: Option<f64>,
    /// The estimated time that is left.
    pub seconds_left: Option<u64>,
}

/// How the change ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeEnd {
    pub epoch: u64,
    /// Whether a response has shown that it was cancelled.
    pub was_cancelled: bool,
    /// Another change that has begun already.
    pub followed_by: Option<String>,
}

impl Tracker {
    /// Tracks the change with this number, which may be [`CURRENT_CHANGE`].
    pub fn new(change: u64) -> Self {
        Self { change, ..Self::default() }
    }

    /// Takes a response that arrived at this time.
    pub fn observe(&mut self, now: Duration, response: &ProgressResponse) -> Observation {
        // A change's number is the version at which it began. A node with a lower version has not heard of it.
        if response.version < self.version.max(self.change) {
            return Observation::Stale;
        }
        self.version = response.version;
        match &response.change {
            Some(change) if self.change == CURRENT_CHANGE || change.change == self.change => {
                Observation::UnderWay(self.under_way(now, change))
            }
            other => Observation::Ended(ChangeEnd {
                epoch: response.epoch,
                was_cancelled: self.was_cancelled,
                followed_by: other.as_ref().map(|change| change.what.clone()),
            }),
        }
    }

    fn under_way(&mut self, now: Duration, change: &RingChange) -> UnderWay {
        self.was_cancelled = change.cancelled;
        let sample = Sample { at: now, bytes: self.count_bytes(change) };
        let rate = self.update_rate(sample);
        let done = part_done(change);

        let can_estimate = change.blocked_by.is_empty() && change.bytes_expected > 0;
        let bytes_left = change.bytes_expected as f64 * (1.0 - done);
        let seconds_left = match rate {
            Some(rate) if rate > 0.0 && can_estimate => Some((bytes_left / rate).ceil() as u64),
            _ => None,
        };
        UnderWay { change: change.clone(), done, rate, seconds_left }
    }

    /// Returns the bytes of all steps so far. A response has only those of the current step.
    fn count_bytes(&mut self, change: &RingChange) -> u64 {
        if change.steps_done != self.steps_done {
            self.steps_done = change.steps_done;
            self.earlier_steps_bytes += self.step_bytes;
            self.step_bytes = 0;
        }
        // A node that receives data may have been restarted, and then counts from 0.
        self.step_bytes = self.step_bytes.max(change.bytes_moved);
        self.earlier_steps_bytes + self.step_bytes
    }

    /// Adds a sample, and returns the bytes per second within the window.
    fn update_rate(&mut self, newest: Sample) -> Option<f64> {
        self.samples.push_back(newest);
        // A rate needs two samples, however old the first one is.
        while self.samples.len() > 2 && newest.at.saturating_sub(self.samples[0].at) > WINDOW {
            self.samples.pop_front();
        }

        let oldest = self.samples[0];
        let elapsed = newest.at.saturating_sub(oldest.at);
        if elapsed < RATE_AFTER {
            return None;
        }
        Some((newest.bytes - oldest.bytes) as f64 / elapsed.as_secs_f64())
    }
}

/// The part of the change that is done. It assumes that all steps are of one size, and all copies of a step.
fn part_done(change: &RingChange) -> f64 {
    let in_step = match change.copies {
        0 => 0.0,
        copies => f64::from(change.copies_done.min(copies)) / f64::from(copies),
    };
    let steps = f64::from(change.steps.max(1));
    ((f64::from(change.steps_done) + in_step) / steps).min(1.0)
}

/// "node-6 joins", or "taking back: node-6 joins".
pub fn what(change: &RingChange) -> String {
    if !change.cancelled {
        return change.what.clone();
    }
    // The nodes mark a cancelled change with this suffix.
    format!("taking back: {}", change.what.trim_end_matches(" (taken back)"))
}

impl UnderWay {
    /// "node-6 joins".
    pub fn what(&self) -> String {
        what(&self.change)
    }

    /// "step 1 of 4, copying".
    pub fn phase(&self) -> String {
        let RingChange { steps, steps_done, phase, .. } = &self.change;
        let step = (steps_done + 1).min((*steps).max(1));
        let phase = if phase.is_empty() { String::new() } else { format!(", {phase}") };
        format!("step {step} of {}{phase}", (*steps).max(1))
    }

    /// "12 of 40 copies, 1.2 GiB, 16.0 MiB/s, about 3 min left".
    pub fn statistics(&self) -> String {
        let RingChange { copies, copies_done, bytes_moved, .. } = &self.change;
        let mut parts =
            vec![format!("{copies_done} of {}", counted_ungrouped(*copies, "copy")), bytes_for_people(*bytes_moved)];
        if let Some(rate) = self.rate {
            parts.push(format!("{}/s", bytes_for_people(rate as u64)));
        }
        if let Some(seconds) = self.seconds_left {
            parts.push(format!("about {} left", time_for_people(seconds)));
        }
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHANGE: u64 = 8;

    fn response(version: u64, change: Option<RingChange>) -> ProgressResponse {
        ProgressResponse { version, epoch: 3, change, ..ProgressResponse::default() }
    }

    fn copying(steps_done: u32, copies_done: u32, bytes_moved: u64) -> RingChange {
        let change =
            RingChange { change: CHANGE, what: "node-6 joins".into(), steps: 2, steps_done, ..Default::default() };
        RingChange { copies: 10, copies_done, bytes_moved, bytes_expected: 2000, phase: "copying".into(), ..change }
    }

    fn second(number: u64) -> Duration {
        Duration::from_secs(number)
    }

    #[test]
    fn a_node_that_lags_behind_says_nothing() {
        let mut tracker = Tracker::new(CHANGE);
        assert_eq!(tracker.observe(second(0), &response(CHANGE - 1, None)), Observation::Stale, "not heard of it yet");
        let under_way = response(CHANGE + 1, Some(copying(0, 1, 10)));
        assert!(matches!(tracker.observe(second(1), &under_way), Observation::UnderWay(_)));
        assert_eq!(tracker.observe(second(2), &response(CHANGE, Some(copying(0, 0, 0)))), Observation::Stale);
        let end = ChangeEnd { epoch: 3, was_cancelled: false, followed_by: None };
        assert_eq!(tracker.observe(second(3), &response(CHANGE + 2, None)), Observation::Ended(end));
        assert_eq!(tracker.observe(second(4), &under_way), Observation::Stale, "still believes in it");
    }

    #[test]
    fn a_change_that_was_taken_back_or_followed_by_another_is_told_so() {
        let mut tracker = Tracker::new(CHANGE);
        let what = "node-6 joins (taken back)".to_owned();
        let back = RingChange { cancelled: true, what, ..copying(0, 1, 10) };
        let Observation::UnderWay(under_way) = tracker.observe(second(0), &response(9, Some(back))) else {
            panic!("it is")
        };
        assert_eq!(under_way.what(), "taking back: node-6 joins");
        let next = RingChange { change: 11, what: "node-2 leaves".into(), ..RingChange::default() };
        let Observation::Ended(end) = tracker.observe(second(1), &response(12, Some(next))) else {
            panic!("it is over")
        };
        assert!(end.was_cancelled && end.followed_by.as_deref() == Some("node-2 leaves"));
    }

    #[test]
    fn rate_and_time_left_come_from_what_moved_lately_over_all_steps() {
        let mut tracker = Tracker::new(CHANGE);
        let mut at =
            |seconds: u64, change: RingChange| match tracker.observe(second(seconds), &response(9, Some(change))) {
                Observation::UnderWay(under_way) => under_way,
                other => panic!("{other:?}"),
            };
        assert_eq!(at(0, copying(0, 0, 0)).rate, None);
        assert_eq!(at(1, copying(0, 1, 100)).rate, None, "too soon");
        let first = at(5, copying(0, 5, 500));
        assert_eq!((first.rate, first.done, first.seconds_left), (Some(100.0), 0.25, Some(15)));
        assert_eq!(first.statistics(), "5 of 10 copies, 500 B, 100 B/s, about 15 s left");
        let second = at(10, copying(1, 0, 0));
        assert_eq!((second.rate, second.done), (Some(50.0), 0.5), "the next step counts anew, the sum does not");
        assert_eq!(second.phase(), "step 2 of 2, copying");
    }

    #[test]
    fn what_is_blocked_or_has_no_figures_has_no_time_left_and_no_division_by_nothing() {
        let mut tracker = Tracker::new(CURRENT_CHANGE);
        for (seconds, bytes) in [(0, 0), (10, 1000)] {
            let blocked = RingChange { blocked_by: vec!["node-2 is down".into()], ..copying(0, 2, bytes) };
            let observation = tracker.observe(second(seconds), &response(9, Some(blocked)));
            assert!(matches!(observation, Observation::UnderWay(UnderWay { seconds_left: None, .. })));
        }
        let Observation::UnderWay(empty) = tracker.observe(second(11), &response(10, Some(RingChange::default())))
        else {
            panic!("any change is this one's")
        };
        assert_eq!((empty.done, empty.phase().as_str()), (0.0, "step 1 of 1"));
    }
}
