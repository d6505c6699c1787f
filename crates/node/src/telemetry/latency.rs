//! Measures how long requests take. The node uses this to decide when a read is slow (hedging), and how much
//! background work it can do without slowing requests down.

use std::sync::atomic::{AtomicU64, Ordering};

use dynamo_node_drivers::maintenance::ForegroundLatency;
use dynamo_transfer::Watch;
use dynamo_wire::v1;

/// The reads and writes of the node's own clients since its start, for the console's charts.
#[derive(Default)]
pub struct Traffic {
    latencies: Histogram,
    /// By [`CallErrorKind`].
    errors: [AtomicU64; 3],
}

/// Why a call has not succeeded.
#[derive(Clone, Copy)]
pub enum CallErrorKind {
    /// The cluster could not serve it.
    Failed,
    /// It was wrong, or not allowed.
    Rejected,
    /// It was refused for the load or for a limit.
    Throttled,
}

impl Traffic {
    /// A call has run for this long, whatever its result is.
    pub fn ended(&self, us: u64) {
        self.latencies.record(us);
    }

    /// A call has not succeeded.
    pub fn note(&self, error_kind: CallErrorKind) {
        self.errors[error_kind as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// All counts.
    pub fn report(&self) -> v1::Traffic {
        let [failed, rejected, throttled] = self.errors.each_ref().map(|count| count.load(Ordering::Relaxed));
        let counts = self.latencies.0.iter().map(|bucket| bucket.load(Ordering::Relaxed)).enumerate();
        let used = counts.filter(|(_, count)| *count > 0).map(|(bucket, count)| (Histogram::upper(bucket), count));
        v1::Traffic { calls_by_latency: used.collect(), failed, rejected, throttled }
    }
}

/// A histogram of latencies. Each power of two has sixteen buckets, so a quantile is exact to a sixteenth.
struct Histogram([AtomicU64; Histogram::BUCKETS]);

impl Default for Histogram {
    fn default() -> Self {
        Self(std::array::from_fn(|_| AtomicU64::new(0)))
    }
}

impl Histogram {
    const BUCKETS: usize = 512;

    fn record(&self, us: u64) {
        self.0[Self::bucket(us)].fetch_add(1, Ordering::Relaxed);
    }

    fn bucket(us: u64) -> usize {
        // The highest bit gives the power of two, and the four bits below it the sixteenth.
        let us = us.max(16);
        let octave = us.ilog2() as usize - 4;
        let sixteenth = (us >> octave) as usize & 15;
        (octave * 16 + sixteenth).min(Self::BUCKETS - 1)
    }

    /// The upper end of a bucket.
    fn upper(bucket: usize) -> u64 {
        (17 + (bucket % 16) as u64) << (bucket / 16)
    }

    fn total(&self) -> u64 {
        self.0.iter().map(|bucket| bucket.load(Ordering::Relaxed)).sum()
    }

    /// How many requests took longer, to a precision of a sixteenth.
    fn above(&self, us: u64) -> u64 {
        self.0[Self::bucket(us)..].iter().skip(1).map(|bucket| bucket.load(Ordering::Relaxed)).sum()
    }

    /// The latency that at most `most` requests exceed.
    fn exceeded_by(&self, most: u64) -> u64 {
        let mut slower = 0;
        let found = self.0.iter().rposition(|bucket| {
            slower += bucket.load(Ordering::Relaxed);
            slower > most
        });
        found.map_or(0, Self::upper)
    }

    /// Keeps one of every `keep` requests and forgets the others. With 0 it forgets all.
    fn thin_out(&self, keep: u64) {
        for bucket in &self.0 {
            let count = bucket.load(Ordering::Relaxed);
            bucket.fetch_sub(count - count.checked_div(keep).unwrap_or(0), Ordering::Relaxed);
        }
    }
}

/// Quantiles of recent latencies. Each reading halves the older counts.
#[derive(Default)]
pub struct Quantiles(Histogram);

impl Quantiles {
    const ENOUGH: u64 = 100;

    /// Adds a latency.
    pub fn record(&self, us: u64) {
        self.0.record(us);
    }

    /// A quantile of recent latencies in microseconds, if there were enough requests.
    pub fn take(&self, quantile: f64) -> Option<u64> {
        let total = self.0.total();
        let slower = total - (total as f64 * quantile) as u64;
        let us = self.0.exceeded_by(slower.saturating_sub(1));
        self.0.thin_out(2);
        (total >= Self::ENOUGH).then_some(us)
    }
}

/// Measures the foreground in successive intervals. An interval lasts until there are enough requests. The 99th
/// percentile of a hundred requests is the slowest one, and depends more on chance than on the node.
#[derive(Default)]
pub struct Foreground {
    counts: Histogram,
    began_us: AtomicU64,
    /// The requests of all earlier intervals.
    earlier: AtomicU64,
}

impl Foreground {
    /// This many requests end an interval. The percentile is then the sixth slowest, which varies by about a tenth
    /// between intervals.
    const ENOUGH: u64 = 500;
    /// The longest interval, in microseconds.
    const INTERVAL_MAX_US: u64 = 10_000_000;
    /// With fewer requests in the longest interval, background work delays no client.
    const FEW: u64 = 20;
    /// After this time without a request there is no foreground, in microseconds.
    const SILENCE_US: u64 = 2_000_000;

    /// How many of `total` requests may be slower than the reported percentile. It is as many as in a full interval,
    /// but at most a tenth of all. The third slowest of three hundred would vary too much between intervals.
    fn slowest_of_few(total: u64) -> u64 {
        (Self::ENOUGH / 100).min(total / 10)
    }

    /// Adds a latency.
    pub fn record(&self, us: u64) {
        self.counts.record(us);
    }

    /// The number of requests since the start.
    pub fn requests(&self) -> u64 {
        self.earlier.load(Ordering::Relaxed) + self.counts.total()
    }

    /// Reports the foreground, if there is enough data for what the caller waits for. A report starts a new interval.
    pub fn report(&self, watch: Watch, now_us: u64) -> ForegroundLatency {
        let lasted_us = now_us.saturating_sub(self.began_us.load(Ordering::Relaxed));
        let total = self.counts.total();
        let is_overdue = lasted_us >= Self::INTERVAL_MAX_US;
        // In a full interval, this many requests may be slower than the percentile. If there are more already, the
        // percentile is certain to be above the limit.
        let is_harmed = |us| self.counts.above(us) > Self::ENOUGH / 100;
        let latency = match (total, watch) {
            (0, _) if lasted_us >= Self::SILENCE_US => ForegroundLatency::Idle,
            // A full interval.
            (Self::ENOUGH.., _) => ForegroundLatency::P99(self.counts.exceeded_by(total / 100)),
            // The caller waits for harm, or for the first traffic after a silence. Both are reported early.
            (_, Watch::Harm(us)) if is_harmed(us) => {
                ForegroundLatency::P99(self.counts.exceeded_by(Self::ENOUGH / 100))
            }
            (Self::FEW.., Watch::Traffic) => ForegroundLatency::P99(self.counts.exceeded_by(0)),
            // The interval has lasted too long to wait for more requests.
            (Self::FEW.., _) if is_overdue => {
                ForegroundLatency::P99(self.counts.exceeded_by(Self::slowest_of_few(total)))
            }
            _ if is_overdue => ForegroundLatency::Idle,
            _ => return ForegroundLatency::Undecided,
        };

        self.counts.thin_out(0);
        self.earlier.fetch_add(total, Ordering::Relaxed);
        self.began_us.store(now_us, Ordering::Relaxed);
        latency
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    #[test]
    fn a_quantile_is_within_a_sixteenth() {
        for most in [10, 100, 1_000, 10_000, 1_000_000] {
            let quantiles = Quantiles::default();
            (0..10_000).for_each(|number| quantiles.record(number * most / 10_000));
            let p95 = quantiles.take(0.95).unwrap();
            assert!((most * 95 / 100..=(most * 102 / 100).max(17)).contains(&p95), "{p95} of {most}");
        }
    }

    #[test]
    fn what_is_beyond_all_bounds_is_in_the_last_bucket() {
        let quantiles = Quantiles::default();
        (0..100).for_each(|_| quantiles.record(u64::MAX));
        assert!(quantiles.take(0.95).unwrap() > 60 * SECOND);
    }

    #[test]
    fn too_few_samples_give_no_quantile() {
        let quantiles = Quantiles::default();
        quantiles.record(5);
        assert_eq!(quantiles.take(0.95), None);
    }

    #[test]
    fn old_samples_are_forgotten() {
        let quantiles = Quantiles::default();
        (0..10_000).for_each(|_| quantiles.record(1_000_000));
        for _ in 0..20 {
            quantiles.take(0.95);
            (0..200).for_each(|_| quantiles.record(100));
        }
        assert!(quantiles.take(0.95).unwrap() < 200);
    }

    /// One second of requests, of which every fiftieth is slow.
    fn second(foreground: &Foreground, now: &mut u64, requests: u64, slow: u64) -> ForegroundLatency {
        (0..requests).for_each(|number| foreground.record(if number % 50 == 49 { slow } else { 1_000 }));
        *now += SECOND;
        foreground.report(Watch::Quiet, *now)
    }

    #[test]
    fn many_requests_are_reported_each_second_and_few_once_there_are_enough() {
        let foreground = Foreground::default();
        let mut now = 0;
        let slow =
            |latency, us: u64| matches!(latency, ForegroundLatency::P99(p99) if (us..=us * 17 / 16).contains(&p99));
        assert!(slow(second(&foreground, &mut now, 1_000, 8_000), 8_000));
        // A new interval starts after each report.
        assert!(slow(second(&foreground, &mut now, 1_000, 3_000), 3_000));
        for _ in 0..4 {
            assert_eq!(second(&foreground, &mut now, 100, 5_000), ForegroundLatency::Undecided);
        }
        assert!(slow(second(&foreground, &mut now, 100, 5_000), 5_000));
    }

    #[test]
    fn few_requests_still_count_and_next_to_none_do_not() {
        let foreground = Foreground::default();
        let mut now = 0;
        let reported: Vec<ForegroundLatency> = (0..20).map(|_| second(&foreground, &mut now, 3, 0)).collect();
        let known = reported.iter().filter(|latency| matches!(latency, ForegroundLatency::P99(_))).count();
        assert_eq!((known, reported.contains(&ForegroundLatency::Idle)), (2, false), "{reported:?}");
        let reported: Vec<ForegroundLatency> = (0..10).map(|_| second(&foreground, &mut now, 1, 0)).collect();
        assert_eq!(reported.last(), Some(&ForegroundLatency::Idle));
    }

    #[test]
    fn of_few_requests_no_more_are_left_out_than_of_many() {
        let reported = |requests: u64, slow: u64| {
            let foreground = Foreground::default();
            (0..requests).for_each(|number| foreground.record(if number < slow { 9_000 } else { 1_000 }));
            match foreground.report(Watch::Quiet, 10 * SECOND) {
                ForegroundLatency::P99(us) => us >= 9_000,
                latency => panic!("{latency:?}"),
            }
        };
        for (requests, most) in [(20, 2), (40, 4), (300, 5), (499, 5), (500, 5)] {
            assert_eq!((reported(requests, most), reported(requests, most + 1)), (false, true), "{requests}");
        }
    }

    #[test]
    fn silence_is_reported_soon() {
        let foreground = Foreground::default();
        let mut now = 0;
        assert!(matches!(second(&foreground, &mut now, 600, 0), ForegroundLatency::P99(_)));
        assert_eq!(second(&foreground, &mut now, 0, 0), ForegroundLatency::Undecided);
        assert_eq!(second(&foreground, &mut now, 0, 0), ForegroundLatency::Idle);
    }

    #[test]
    fn harm_is_reported_as_soon_as_it_is_certain() {
        let foreground = Foreground::default();
        let mut now = 0;
        let mut tenth = |slow: u64| {
            (0..10).for_each(|number| foreground.record(if number < slow { 9_000 } else { 1_000 }));
            now += SECOND / 10;
            foreground.report(Watch::Harm(5_000), now)
        };
        // Five of five hundred requests may be slow.
        assert_eq!((tenth(1), tenth(4)), (ForegroundLatency::Undecided, ForegroundLatency::Undecided));
        assert!(matches!(tenth(1), ForegroundLatency::P99(9_000..10_000)));
        assert_eq!(tenth(0), ForegroundLatency::Undecided, "it begins anew");
        let reported: Vec<ForegroundLatency> =
            (0..100).map(|_| tenth(0)).filter(|latency| *latency != ForegroundLatency::Undecided).collect();
        assert!(
            matches!(reported[..], [ForegroundLatency::P99(1_000..1_100), ForegroundLatency::P99(1_000..1_100)]),
            "{reported:?}"
        );
    }

    #[test]
    fn after_a_silence_the_first_requests_are_reported() {
        let foreground = Foreground::default();
        (0..19).for_each(|_| foreground.record(700));
        assert_eq!(foreground.report(Watch::Traffic, SECOND), ForegroundLatency::Undecided);
        foreground.record(8_000);
        assert!(matches!(foreground.report(Watch::Traffic, SECOND), ForegroundLatency::P99(8_000..9_000)));
    }
}
