//! The results of a run with a fault: for each second, and before, during and after the fault.

use std::ops::Range;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use super::course::Done;
use crate::workload::{
    open::Slice,
    tally::{latencies, quantile_ms},
};

/// This project's goal: during a fault, the 99.9th percentile is at most this many times higher than without it.
pub const BAR: f64 = 2.0;
/// Latency counts as normal again after this many good seconds in a row. A single second has few requests, so one slow
/// request in a thousand is chance.
const CALM: usize = 5;

/// Each list has one number for each second.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct Seconds {
    /// The median latency. All latencies count from the moment when a request was due.
    pub p50_ms: Vec<f64>,
    /// The 99th percentile.
    pub p99_ms: Vec<f64>,
    /// The 99.9th percentile.
    pub p999_ms: Vec<f64>,
    /// Requests that failed, found nothing, or were given up.
    pub failed_by_s: Vec<u64>,
}

/// The figures before, during and after the fault. None if there was no such time, or no response in it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// When the fault began, in measured seconds.
    pub from_s: usize,
    /// When it was over, in measured seconds.
    pub to_s: usize,
    /// The 99.9th percentile before the fault.
    pub p999_before_ms: Option<f64>,
    /// The 99.9th percentile during the fault.
    pub p999_during_ms: Option<f64>,
    /// The 99.9th percentile after the fault.
    pub p999_after_ms: Option<f64>,
    /// The 99.9th percentile during the fault, divided by the one before.
    pub quotient: Option<f64>,
    /// The same for the second half of the fault, when the other nodes have noticed it.
    pub quotient_late: Option<f64>,
    /// Seconds from the beginning of the fault until latency was normal again: for [`CALM`] seconds, the 99.9th
    /// percentile was at most [`BAR`] times that of before. None if this never happened.
    pub back_after_s: Option<usize>,
    /// Requests that failed before the fault.
    pub failed_before: u64,
    /// Requests that failed since it began.
    pub failed: u64,
}

fn failed(slice: &Slice) -> u64 {
    slice.tally.errors() + slice.unanswered
}

impl Seconds {
    /// Expects slices of one second.
    pub fn of(slices: &[Slice]) -> Self {
        let all: Vec<Histogram<u64>> = slices.iter().map(|slice| slice.tally.all()).collect();
        let each = |quantile| all.iter().map(|latencies| quantile_ms(latencies, quantile)).collect();
        Self {
            p50_ms: each(0.5),
            p99_ms: each(0.99),
            p999_ms: each(0.999),
            failed_by_s: slices.iter().map(failed).collect(),
        }
    }
}

impl Summary {
    /// Expects slices of one second. The seconds in which the fault began and ended belong to it.
    pub fn of(slices: &[Slice], done: &Done) -> Self {
        let from = (done.from_s as usize).min(slices.len());
        let to = (done.to_s.ceil() as usize).clamp(from, slices.len());
        let p999 = |seconds: Range<usize>| p999_ms(&slices[seconds]);
        let before = p999(0..from);
        let during = p999(from..to);
        let over_before = |during: Option<f64>| Some(round(during? / before?));
        let calm = |second: &usize| {
            let seconds = &slices[*second..second + CALM];
            before.is_some_and(|before| is_within(seconds, BAR * before))
        };
        Self {
            from_s: from,
            to_s: to,
            p999_before_ms: before,
            p999_during_ms: during,
            p999_after_ms: p999(to..slices.len()),
            quotient: over_before(during),
            quotient_late: over_before(p999(from + (to - from).div_ceil(2)..to)),
            back_after_s: (from..(slices.len() + 1).saturating_sub(CALM)).find(calm).map(|second| second - from),
            failed_before: slices[..from].iter().map(failed).sum(),
            failed: slices[from..].iter().map(failed).sum(),
        }
    }
}

fn round(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

fn sum(slices: &[Slice]) -> Histogram<u64> {
    let mut all = latencies();
    slices.iter().for_each(|slice| all.add(slice.tally.all()).expect("same bounds"));
    all
}

fn p999_ms(slices: &[Slice]) -> Option<f64> {
    let all = sum(slices);
    (!all.is_empty()).then(|| quantile_ms(&all, 0.999))
}

/// Whether latency is normal. A failed request counts as slower than any other, so a store that refuses everything at
/// once is not normal.
fn is_within(slices: &[Slice], limit_ms: f64) -> bool {
    let all = sum(slices);
    let slow = all.len() - all.count_between(0, (limit_ms * 1000.0) as u64);
    let errors: u64 = slices.iter().map(|slice| slice.tally.errors()).sum();
    (slow + errors) * 1000 <= all.len() + errors && !all.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{Completion, tally::Tally};

    /// A second with 2,000 answered requests, twenty of them slower, and with some failed ones.
    fn second(slow_ms: u64, failed: u64) -> Slice {
        let mut tally = Tally::default();
        (0..1980).for_each(|_| tally.count(&Ok(Completion::Read), 1000));
        (0..20).for_each(|_| tally.count(&Ok(Completion::Written), slow_ms * 1000));
        (0..failed).for_each(|_| tally.count(&Err(anyhow::anyhow!("refused")), 1));
        Slice { tally, due: 2000 + failed, unanswered: 0 }
    }

    fn run(seconds: &[(u64, u64)]) -> Vec<Slice> {
        seconds.iter().map(|&(slow_ms, failed)| second(slow_ms, failed)).collect()
    }

    fn done(from_s: f64, to_s: f64) -> Done {
        Done { from_s, to_s, other_percent: 0.0 }
    }

    fn near(found: Option<f64>, expected: f64) {
        assert!((found.unwrap() / expected - 1.0).abs() < 0.01, "{found:?}, and not {expected}");
    }

    #[test]
    fn percentiles_are_of_each_second_alone() {
        let seconds = Seconds::of(&run(&[(10, 0), (500, 3)]));
        assert_eq!((seconds.failed_by_s, seconds.p50_ms), (vec![0, 3], vec![1.0, 1.0]));
        near(Some(seconds.p999_ms[0]), 10.0);
        near(Some(seconds.p999_ms[1]), 500.0);
    }

    #[test]
    fn quotients_are_of_the_fault_whole_and_of_its_second_half_over_the_time_before() {
        // The fault lasts from the third second to the sixth. Two of these are bad.
        let slices = run(&[(10, 1), (10, 0), (400, 5), (400, 0), (15, 0), (15, 0), (20, 0), (10, 0)]);
        let summary = Summary::of(&slices, &done(2.01, 5.4));
        assert_eq!((summary.from_s, summary.to_s), (2, 6));
        near(summary.quotient, 40.0);
        near(summary.quotient_late, 1.5);
        near(summary.p999_after_ms, 20.0);
        assert_eq!((summary.failed_before, summary.failed), (1, 5));
    }

    #[test]
    fn it_is_back_when_five_seconds_together_are_within_twice_what_was_before() {
        let mut seconds = vec![(10, 0), (10, 0), (400, 0), (15, 0), (90, 0)];
        seconds.extend([(15, 0); 6]);
        let back = |seconds: &[(u64, u64)]| Summary::of(&run(seconds), &done(2.0, 4.0)).back_after_s;
        assert_eq!(back(&seconds), Some(3));
        assert_eq!(back(&seconds[..9]), None, "four seconds are left");
        assert_eq!(back(&[(10, 0); 9]), Some(0), "it never was away");
        assert_eq!(back(&[[(10, 0); 2].as_slice(), &[(10, 900); 9]].concat()), None, "quick to refuse is not back");
    }

    #[test]
    fn a_fault_that_outlasts_the_run_has_nothing_after_it() {
        let summary = Summary::of(&run(&[(10, 0), (30, 0)]), &done(1.0, 7.0));
        near(summary.quotient, 3.0);
        assert_eq!((summary.to_s, summary.p999_after_ms, summary.back_after_s), (2, None, None));
        assert_eq!(Summary::of(&[], &done(1.0, 2.0)).quotient, None);
    }
}
