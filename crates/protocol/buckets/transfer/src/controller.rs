//! Finds how fast background work may go, from the foreground's 99th percentile latency (§6.5).
//!
//! What a good percentile is differs from machine to machine, so the controller learns it: it is what the foreground
//! has while background work rests, or moves no more than the least rate. The target is a little above that, and never
//! above the configured one.
//!
//! If a window was worse than the target, the rate shrinks by a factor, as soon as that is certain. After a good window
//! it grows, but only if some class could have used more: a rate that was not used is not known to be bearable.
//!
//! A percentile needs many requests to say more about the node than about chance. So the driver calls only once there
//! were enough requests, or enough slow ones ([`Watch`]), and no request is counted twice. If background work never
//! rests by itself, the controller makes it rest now and then. Otherwise the load of the morning would be the measure
//! of the evening.

use crate::slices::SliceSettings;

/// After this many windows of work the controller makes it rest.
const WORK_WINDOWS: u64 = 80;
/// During a rest work goes at the least rate until this many samples of the foreground came. During the first one, work
/// that had begun still ends.
const REST_SAMPLES: u32 = 2;
/// Background work does not yield for a latency below this, in microseconds.
const UNFELT_US: u64 = 1_000;

/// After a good window the rate grows by at least one part in this many. So it takes small steps from a low rate, and
/// large ones from a high rate.
const GROWTH: u64 = 4;
/// If requests are few, a sample takes longer. The rate then grows by one step for each `STEP_WINDOWS` windows that the
/// sample took, up to `STEPS_AT_ONCE` steps.
const STEP_WINDOWS: u64 = 4;
const STEPS_AT_ONCE: u64 = 4;

/// What the driver waits for before it takes the next sample of the foreground.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Watch {
    /// There was no foreground. The first requests are reported at once.
    Traffic,
    /// Background work goes at the least rate. The sample is a percentile of many requests, which becomes the measure.
    Quiet,
    /// Background work goes faster. The sample is due as soon as the percentile is certain to exceed this many
    /// microseconds, or after many requests.
    Harm(u64),
}

/// What background work did since the last sample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Work {
    /// Bytes that it took.
    pub taken_bytes: u64,
    /// Whether some class wanted more than it got.
    pub wanted_more: bool,
}

/// Finds the rate.
#[derive(Debug)]
pub(crate) struct Controller {
    settings: SliceSettings,
    /// The rate that holds while there is foreground traffic and no rest.
    rate_bytes_per_s: u64,
    /// What a request may spend between zones.
    pub(crate) travel_us: u64,
    idle: bool,
    p99_us: Option<u64>,
    /// The foreground's percentile without background work.
    quiet_us: Option<u64>,
    /// The worst percentile since the rate was changed.
    worst_us: u64,
    /// Whether some class wanted more since then.
    wanted_more: bool,
    sampled_at: u64,
    changed_at: u64,
    /// Since when background work has gone on without a rest.
    working_since: u64,
    /// How many more samples the present rest takes.
    resting: u32,
}

impl Controller {
    /// Begins with the least rate, as if there were foreground traffic.
    pub(crate) fn new(settings: SliceSettings, now: u64) -> Controller {
        Controller {
            rate_bytes_per_s: settings.rate_min_bytes_per_s,
            settings,
            travel_us: 0,
            idle: false,
            p99_us: None,
            quiet_us: None,
            worst_us: 0,
            wanted_more: false,
            sampled_at: now,
            changed_at: now,
            working_since: now,
            resting: 0,
        }
    }

    /// A rate that was at the least one follows it, also downwards.
    pub(crate) fn set_least_rate(&mut self, bytes_per_s: u64) {
        if self.rate_bytes_per_s <= self.settings.rate_min_bytes_per_s.max(bytes_per_s) {
            self.rate_bytes_per_s = bytes_per_s;
        }
        self.settings.rate_min_bytes_per_s = bytes_per_s;
    }

    /// The present rate, in bytes per second. Without any foreground traffic it is the greatest one.
    pub(crate) fn rate(&self) -> u64 {
        match (self.idle, self.resting) {
            (true, _) => self.settings.rate_max_bytes_per_s,
            (false, 0) => self.rate_bytes_per_s,
            (false, _) => self.settings.rate_min_bytes_per_s,
        }
    }

    /// What the driver waits for before the next sample.
    pub(crate) fn watch(&self) -> Watch {
        match (self.idle, self.rate() > self.settings.rate_min_bytes_per_s) {
            (true, _) => Watch::Traffic,
            (false, false) => Watch::Quiet,
            (false, true) => Watch::Harm(self.target_us()),
        }
    }

    /// The last sample.
    pub(crate) fn p99_us(&self) -> Option<u64> {
        self.p99_us
    }

    /// The latency below which the foreground's percentile has to stay.
    pub(crate) fn target_us(&self) -> u64 {
        let most = self.settings.p99_target_us.saturating_add(self.travel_us);
        self.quiet_us.map_or(most, |quiet| {
            let bearable = u128::from(quiet) * u128::from(self.settings.bearable_percent) / 100;
            u64::try_from(bearable).unwrap_or(u64::MAX).max(UNFELT_US).min(most)
        })
    }

    /// Takes a sample: the foreground's percentile since the last one, how busy the device is, and what background work
    /// did meanwhile.
    pub(crate) fn on_sample(&mut self, p99_us: Option<u64>, busy_permille: Option<u32>, work: Work, now: u64) {
        self.p99_us = p99_us;
        self.idle = p99_us.is_none();
        self.learn(p99_us, work, now);
        self.worst_us = self.worst_us.max(p99_us.unwrap_or(0));
        self.wanted_more |= work.wanted_more;
        if self.rests(now) || self.idle || now < self.changed_at.saturating_add(self.settings.window_us) {
            return;
        }
        let SliceSettings { rate_min_bytes_per_s: min, rate_max_bytes_per_s: max, .. } = self.settings;
        let bearable = busy_permille.is_none_or(|busy| busy <= self.settings.busy_permille_max);
        if self.worst_us > self.target_us() {
            let less = u128::from(self.rate_bytes_per_s) * u128::from(self.settings.decrease_to_percent) / 100;
            self.rate_bytes_per_s = u64::try_from(less).expect("less than before").max(min);
        } else if bearable && self.wanted_more {
            let step = self.settings.increase_bytes_per_s.max(self.rate_bytes_per_s / GROWTH);
            let windows = (now - self.changed_at) / self.settings.window_us.max(1);
            let more = step.saturating_mul((windows / STEP_WINDOWS).clamp(1, STEPS_AT_ONCE));
            self.rate_bytes_per_s = self.rate_bytes_per_s.saturating_add(more).min(max);
        }
        self.worst_us = 0;
        self.wanted_more = false;
        self.changed_at = now;
    }

    /// Learns the foreground's percentile without background work. The measure falls faster than it rises, and no
    /// single sample raises it by more than an eighth. Otherwise a moment in which something else held up the requests
    /// could become the measure, or a morning's import that of the quiet hour after it.
    fn learn(&mut self, p99_us: Option<u64>, work: Work, now: u64) {
        let elapsed = now.saturating_sub(self.sampled_at);
        self.sampled_at = self.sampled_at.max(now);
        let least = u128::from(self.settings.rate_min_bytes_per_s) * u128::from(elapsed) / 1_000_000;
        if u128::from(work.taken_bytes) > least {
            return;
        }
        self.working_since = now;
        if let Some(p99) = p99_us {
            let before = self.quiet_us.unwrap_or(p99);
            self.quiet_us = Some(match p99.checked_sub(before) {
                Some(worse) => before + worse.min(before) / 8,
                None => before - (before - p99) / 4,
            });
        }
    }

    /// Begins and ends rests. A sample taken during a rest says nothing about the rate.
    fn rests(&mut self, now: u64) -> bool {
        let longest = WORK_WINDOWS.saturating_mul(self.settings.window_us);
        match self.resting {
            0 if !self.idle && now >= self.working_since.saturating_add(longest) => self.resting = REST_SAMPLES,
            0 => return false,
            1 => {
                self.resting = 0;
                self.working_since = now;
                self.worst_us = 0;
                self.wanted_more = false;
                self.changed_at = now;
            }
            _ => self.resting -= 1,
        }
        true
    }
}
