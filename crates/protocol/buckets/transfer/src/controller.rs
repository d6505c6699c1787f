//! Finds how fast background work may go, from the foreground's 99th percentile latency (§6.5).
//!
//! What a good percentile is differs from machine to machine. So the controller learns a *baseline*: the foreground's
//! percentile while background work rests, or moves no more than the least rate. The target is a little above the
//! baseline, and never above the configured target.
//!
//! If a window was worse than the target, the rate shrinks by a factor, as soon as that is certain. After a good window
//! it grows, but only if some class could have used more: a rate that was not used is not known to be bearable.
//!
//! A percentile needs many requests to say more about the node than about chance. So the driver calls only once there
//! were enough requests, or enough slow ones ([`Watch`]), and no request is counted twice. If background work never
//! rests by itself, the controller makes it rest now and then. Otherwise the baseline of the morning would still apply
//! in the evening.

use crate::budget::BudgetSettings;

/// After this many windows of work the controller makes it rest.
const WORK_WINDOWS: u64 = 80;
/// During a rest work goes at the least rate until this many samples of the foreground came. During the first one, work
/// that had begun still ends.
const REST_SAMPLES: u32 = 2;
/// Background work does not yield for a latency below this, in microseconds.
const NEGLIGIBLE_US: u64 = 1_000;

/// After a good window the rate grows by at least one part in this many. So it takes small steps from a low rate, and
/// large ones from a high rate.
const GROWTH_DIVISOR: u64 = 4;
/// If requests are few, a sample takes longer. The rate then grows by one step for each `STEP_WINDOWS` windows that the
/// sample took, up to `STEPS_AT_ONCE` steps.
const STEP_WINDOWS: u64 = 4;
const STEPS_AT_ONCE: u64 = 4;

/// What the driver waits for before it takes the next sample of the foreground.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Watch {
    /// There was no foreground. The first requests are reported at once.
    Traffic,
    /// Background work goes at the least rate. The sample is a percentile of many requests, and updates the baseline.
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
    settings: BudgetSettings,
    /// The rate that holds while there is foreground traffic and no rest.
    rate_bytes_per_s: u64,
    /// What a request may spend between zones.
    pub(crate) travel_us: u64,
    is_foreground_idle: bool,
    /// The last sample.
    p99_us: Option<u64>,
    /// The foreground's percentile without background work.
    baseline_us: Option<u64>,
    /// The worst percentile since the rate was changed.
    worst_us: u64,
    /// Whether some class wanted more since then.
    wanted_more: bool,
    sampled_at: u64,
    changed_at: u64,
    /// Since when background work has gone on without a rest.
    working_since: u64,
    /// How many more samples the present rest takes.
    rest_samples_left: u32,
}

impl Controller {
    /// Begins with the least rate, as if there were foreground traffic.
    pub(crate) fn new(settings: BudgetSettings, now: u64) -> Controller {
        Controller {
            rate_bytes_per_s: settings.rate_min_bytes_per_s,
            settings,
            travel_us: 0,
            is_foreground_idle: false,
            p99_us: None,
            baseline_us: None,
            worst_us: 0,
            wanted_more: false,
            sampled_at: now,
            changed_at: now,
            working_since: now,
            rest_samples_left: 0,
        }
    }

    /// Changes the least rate. A rate that was at the least one follows it, also downwards.
    pub(crate) fn set_least_rate(&mut self, bytes_per_s: u64) {
        if self.rate_bytes_per_s <= self.settings.rate_min_bytes_per_s.max(bytes_per_s) {
            self.rate_bytes_per_s = bytes_per_s;
        }
        self.settings.rate_min_bytes_per_s = bytes_per_s;
    }

    /// The present rate, in bytes per second. Without any foreground traffic it is the greatest one.
    pub(crate) fn rate(&self) -> u64 {
        if self.is_foreground_idle {
            self.settings.rate_max_bytes_per_s
        } else if self.rest_samples_left > 0 {
            self.settings.rate_min_bytes_per_s
        } else {
            self.rate_bytes_per_s
        }
    }

    /// What the driver waits for before the next sample.
    pub(crate) fn watch(&self) -> Watch {
        if self.is_foreground_idle {
            Watch::Traffic
        } else if self.rate() > self.settings.rate_min_bytes_per_s {
            Watch::Harm(self.target_us())
        } else {
            Watch::Quiet
        }
    }

    /// The last sample.
    pub(crate) fn p99_us(&self) -> Option<u64> {
        self.p99_us
    }

    /// The latency below which the foreground's percentile has to stay.
    pub(crate) fn target_us(&self) -> u64 {
        let target_max_us = self.settings.p99_target_us.saturating_add(self.travel_us);
        let Some(baseline_us) = self.baseline_us else { return target_max_us };
        percent_of(baseline_us, self.settings.bearable_percent).max(NEGLIGIBLE_US).min(target_max_us)
    }

    /// Takes a sample: the foreground's percentile since the last one, how busy the device is, and what background work
    /// did meanwhile.
    pub(crate) fn on_sample(&mut self, p99_us: Option<u64>, busy_permille: Option<u32>, work: Work, now: u64) {
        self.p99_us = p99_us;
        self.is_foreground_idle = p99_us.is_none();
        self.update_baseline(p99_us, work, now);
        self.worst_us = self.worst_us.max(p99_us.unwrap_or(0));
        self.wanted_more |= work.wanted_more;

        // A sample that is taken during a rest says nothing about the rate.
        if self.rest_samples_left > 0 {
            return self.continue_rest(now);
        }
        if self.is_foreground_idle {
            return;
        }
        if now >= self.working_since.saturating_add(WORK_WINDOWS.saturating_mul(self.settings.window_us)) {
            self.rest_samples_left = REST_SAMPLES;
        } else if now >= self.changed_at.saturating_add(self.settings.window_us) {
            self.adjust_rate(busy_permille, now);
            self.begin_window(now);
        }
    }

    fn adjust_rate(&mut self, busy_permille: Option<u32>, now: u64) {
        let settings = &self.settings;
        let has_device_room = busy_permille.is_none_or(|busy| busy <= settings.busy_permille_max);
        if self.worst_us > self.target_us() {
            let decreased = percent_of(self.rate_bytes_per_s, settings.decrease_to_percent);
            self.rate_bytes_per_s = decreased.max(settings.rate_min_bytes_per_s);
        } else if has_device_room && self.wanted_more {
            let step = settings.increase_bytes_per_s.max(self.rate_bytes_per_s / GROWTH_DIVISOR);
            let windows = (now - self.changed_at) / settings.window_us.max(1);
            let increase = step.saturating_mul((windows / STEP_WINDOWS).clamp(1, STEPS_AT_ONCE));
            self.rate_bytes_per_s = self.rate_bytes_per_s.saturating_add(increase).min(settings.rate_max_bytes_per_s);
        }
    }

    fn begin_window(&mut self, now: u64) {
        self.worst_us = 0;
        self.wanted_more = false;
        self.changed_at = now;
    }

    fn continue_rest(&mut self, now: u64) {
        self.rest_samples_left -= 1;
        if self.rest_samples_left == 0 {
            self.working_since = now;
            self.begin_window(now);
        }
    }

    /// Learns from a sample during which background work has moved no more than the least rate allows.
    fn update_baseline(&mut self, p99_us: Option<u64>, work: Work, now: u64) {
        let elapsed_us = now.saturating_sub(self.sampled_at);
        self.sampled_at = self.sampled_at.max(now);
        let bytes_at_least_rate = u128::from(self.settings.rate_min_bytes_per_s) * u128::from(elapsed_us) / 1_000_000;
        if u128::from(work.taken_bytes) > bytes_at_least_rate {
            return;
        }
        // This counts as a rest, so the controller need not force one.
        self.working_since = now;

        // The baseline falls faster than it rises, and no sample raises it by more than an eighth. Otherwise a moment
        // in which something else held up the requests could become the baseline.
        let Some(p99_us) = p99_us else { return };
        let baseline_us = self.baseline_us.unwrap_or(p99_us);
        self.baseline_us = Some(if p99_us >= baseline_us {
            baseline_us + (p99_us - baseline_us).min(baseline_us) / 8
        } else {
            baseline_us - (baseline_us - p99_us) / 4
        });
    }
}

fn percent_of(value: u64, percent: u32) -> u64 {
    u64::try_from(u128::from(value) * u128::from(percent) / 100).unwrap_or(u64::MAX)
}
