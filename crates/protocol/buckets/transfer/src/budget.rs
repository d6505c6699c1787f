//! Limits how much background work may move, and shares that among classes of work (§6.5).
//!
//! A controller (`controller.rs`) finds the rate that the foreground bears. Without any foreground traffic the maximum
//! applies at once, and the earlier rate applies again when traffic returns. The rate never falls below a minimum, so
//! that background work ends. Only late merges hold it lower, for as long as they take.
//!
//! The rate is shared by weight among the classes that want something. What one class does not use goes to the others,
//! and only then into the reserves of the classes that rest. A class that was refused counts as wanting until it gets
//! something. So a class that asks rarely loses nothing to one that asks all the time.
//!
//! *Bound:* in any period all classes together take at most what the rate allowed in it, the burst, and one last
//! request for each class. (If a class has any credit, its request is let through whole and paid off afterwards.) A
//! class that keeps to its share by a rate of its own ([`BackgroundBudget::paced`]) may add that rate's burst.

use crate::controller::{Controller, Watch, Work};

/// The number of classes.
pub const CLASSES: usize = 6;
/// The highest rate while the merges of the store are late.
const LATE_BYTES_PER_S: u64 = 1 << 20;
/// The same for writes of items. See [`BackgroundBudget::paced_items`].
const LATE_ITEM_BYTES_PER_S: u64 = 64 << 10;

/// The kinds of background work that move bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Class {
    /// Delivery of hints.
    Hints,
    /// Partitions that move to a new replica.
    Transfers,
    /// Comparisons between replicas.
    AntiEntropy,
    /// The scrubber, which reads the whole disk to find damage.
    Scrub,
    /// Deletion of handed-off partitions. No node waits for this, and it would hold up work for which others may wait.
    Forget,
    /// Listings, exports and backups.
    Scans,
}

impl Class {
    /// All of them, in the order of [`BudgetSettings::weights`].
    pub const ALL: [Class; CLASSES] =
        [Class::Hints, Class::Transfers, Class::AntiEntropy, Class::Scrub, Class::Forget, Class::Scans];
}

/// Settings for background work.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BudgetSettings {
    /// The highest 99th percentile of the foreground to which background work may lead, in microseconds, whatever the
    /// percentile is without it.
    pub p99_target_us: u64,
    /// How high the percentile may be, in percent of its value without background work; more than 100.
    pub bearable_percent: u32,
    /// How long a rate is tried before it is changed, in microseconds.
    pub window_us: u64,
    /// The least rate, in bytes per second; at least 1.
    pub rate_min_bytes_per_s: u64,
    /// The greatest rate, in bytes per second.
    pub rate_max_bytes_per_s: u64,
    /// By how much the rate grows at least after a good window in which some class wanted more, in bytes per second.
    pub increase_bytes_per_s: u64,
    /// How much of the rate is left after a bad window, in percent; at most 99.
    pub decrease_to_percent: u32,
    /// If the device is busier than this (in parts of a thousand), the rate does not grow, even if the foreground is
    /// well.
    pub busy_permille_max: u32,
    /// How many bytes may be moved at once after a rest, over all classes.
    pub burst_bytes: u64,
    /// Shares of the classes, 1 to 1,000, in the order of [`Class::ALL`].
    pub weights: [u32; CLASSES],
}

/// What the controller does and sees, for metrics.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BudgetState {
    /// The present rate, in bytes per second.
    pub rate_bytes_per_s: u64,
    /// The last sample. None without foreground traffic, or before the first sample.
    pub p99_us: Option<u64>,
    /// The latency below which it has to stay.
    pub target_us: u64,
    /// The classes, in the order of [`Class::ALL`].
    pub classes: [ClassState; CLASSES],
}

/// The part of one class.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClassState {
    /// Bytes taken so far.
    pub taken_bytes: u64,
    /// Whether the class counts as wanting something.
    pub active: bool,
    /// Its part of the present rate, in bytes per second. 0 if it is not active.
    pub rate_bytes_per_s: u64,
}

/// One byte, in the units in which credit is counted. They are so small that even the share of a class in 1 byte a
/// second is many of them for each microsecond.
const CREDIT_PER_BYTE: i128 = 1_000_000_000_000;
/// What a rate of 1 byte a second earns in a microsecond.
const CREDIT_PER_US: i128 = CREDIT_PER_BYTE / 1_000_000;

/// The token bucket of one class.
#[derive(Clone, Copy, Debug)]
struct Share {
    weight: i128,
    /// Its part of the burst.
    credit_max: i128,
    /// What it may move now. Negative after a request that was larger than the rest.
    credit: i128,
    /// When the class last wanted something.
    asked_at: Option<u64>,
    /// Whether it was refused and has not got anything since.
    waiting: bool,
    taken_bytes: u64,
}

impl Share {
    /// Whether the class counts as wanting something.
    fn is_active(&self, now: u64, window_us: u64) -> bool {
        let has_asked_lately = self.asked_at.is_some_and(|asked_at| now.saturating_sub(asked_at) < window_us);
        has_asked_lately || self.waiting || self.credit < 0
    }

    /// How much more credit it can keep.
    fn room(&self) -> i128 {
        self.credit_max - self.credit
    }

    fn spend(&mut self, bytes: u64) {
        self.credit -= i128::from(bytes) * CREDIT_PER_BYTE;
        self.taken_bytes = self.taken_bytes.saturating_add(bytes);
    }
}

/// Shares what background work may move among its classes.
#[derive(Debug)]
pub struct BackgroundBudget {
    settings: BudgetSettings,
    shares: [Share; CLASSES],
    controller: Controller,
    are_merges_late: bool,
    /// Whether some class was refused since the last sample.
    was_any_refused: bool,
    /// How much all classes had taken by the last sample.
    taken_at_sample: u64,
    refilled_at: u64,
}

impl BackgroundBudget {
    /// Begins with the least rate, as if there were foreground traffic, and with full reserves.
    pub fn new(settings: BudgetSettings, now: u64) -> BackgroundBudget {
        let rate_min_bytes_per_s = settings.rate_min_bytes_per_s.max(1);
        let settings = BudgetSettings {
            rate_min_bytes_per_s,
            rate_max_bytes_per_s: settings.rate_max_bytes_per_s.max(rate_min_bytes_per_s),
            decrease_to_percent: settings.decrease_to_percent.min(99),
            bearable_percent: settings.bearable_percent.max(100),
            weights: settings.weights.map(|weight| weight.clamp(1, 1_000)),
            ..settings
        };
        let total_weight: i128 = settings.weights.iter().map(|&weight| i128::from(weight)).sum();
        let share = |weight: u32| {
            let weight = i128::from(weight);
            let credit_max =
                (i128::from(settings.burst_bytes) * CREDIT_PER_BYTE * weight / total_weight).max(CREDIT_PER_BYTE);
            Share { weight, credit_max, credit: credit_max, asked_at: None, waiting: false, taken_bytes: 0 }
        };
        BackgroundBudget {
            shares: settings.weights.map(share),
            controller: Controller::new(settings, now),
            settings,
            are_merges_late: false,
            was_any_refused: false,
            taken_at_sample: 0,
            refilled_at: now,
        }
    }

    /// Reports how the foreground fares: its 99th percentile since the last sample (None if there was no traffic), and
    /// how busy the device is, in parts of a thousand, if that is known.
    pub fn on_sample(&mut self, p99_us: Option<u64>, busy_permille: Option<u32>, now: u64) {
        // What was earned until now was earned at the old rate.
        self.refill(now);
        let taken: u64 = self.shares.iter().map(|share| share.taken_bytes).fold(0, u64::saturating_add);
        let wanted_more = std::mem::take(&mut self.was_any_refused);
        let work = Work { taken_bytes: taken.saturating_sub(self.taken_at_sample), wanted_more };
        self.taken_at_sample = taken;
        self.controller.on_sample(p99_us, busy_permille, work, now);
    }

    /// Says how long a round trip to the most distant zone takes. A request may need two: to its leader, and to a
    /// quorum. Less background work would not shorten them, so the target rises by that much.
    pub fn on_distance(&mut self, round_trip_us: u64) {
        self.controller.travel_us = round_trip_us.saturating_mul(2);
    }

    /// Sets a least rate that the data requires. It counts only between the configured least and greatest one.
    pub fn require(&mut self, bytes_per_s: u64, now: u64) {
        self.refill(now);
        let BudgetSettings { rate_min_bytes_per_s: min, rate_max_bytes_per_s: max, .. } = self.settings;
        self.controller.set_least_rate(bytes_per_s.clamp(min, max));
    }

    /// Says whether the store's merges are late. The percentile would show that only when all writes stand still.
    pub fn on_merges(&mut self, are_late: bool, now: u64) {
        self.refill(now);
        self.are_merges_late = are_late;
    }

    /// What the driver waits for before the next sample.
    pub fn watch(&self) -> Watch {
        self.controller.watch()
    }

    /// Takes this many bytes for a class, if it has anything left. False means not now: see
    /// [`BackgroundBudget::allowed_at`].
    pub fn take(&mut self, class: Class, bytes: u64, now: u64) -> bool {
        let share = self.activate(class, now);
        share.waiting = share.credit <= 0;
        if share.waiting {
            self.was_any_refused = true;
            return false;
        }
        share.spend(bytes);
        true
    }

    /// Takes this many bytes, whatever is left, for work that can't wait. This may exceed the bound, and is paid off
    /// afterwards.
    pub fn owe(&mut self, class: Class, bytes: u64, now: u64) {
        let share = self.activate(class, now);
        share.spend(bytes);
        if share.credit < 0 {
            self.was_any_refused = true;
        }
    }

    /// Marks a class as wanting something before the refill, so that it gets its part. Returns its share.
    fn activate(&mut self, class: Class, now: u64) -> &mut Share {
        self.shares[class as usize].asked_at = Some(now.max(self.refilled_at));
        self.refill(now);
        &mut self.shares[class as usize]
    }

    /// For a class that keeps to its part by a rate of its own, as each target of hints does. It has moved this many
    /// bytes since the last call, and has more to move. Returns its part, in bytes per second.
    pub fn paced(&mut self, class: Class, bytes: u64, now: u64) -> u64 {
        self.owe(class, bytes, now);
        self.state(now).classes[class as usize].rate_bytes_per_s.max(1)
    }

    /// The same for writes of items. These may be so tiny that even the rate for late merges would stall the store.
    pub fn paced_items(&mut self, class: Class, bytes: u64, now: u64) -> u64 {
        let rate = self.paced(class, bytes, now);
        if self.are_merges_late { rate.min(LATE_ITEM_BYTES_PER_S) } else { rate }
    }

    /// Gives back bytes that were taken and not moved.
    pub fn give_back(&mut self, class: Class, bytes: u64) {
        let share = &mut self.shares[class as usize];
        share.credit = (share.credit + i128::from(bytes) * CREDIT_PER_BYTE).min(share.credit_max);
        share.taken_bytes = share.taken_bytes.saturating_sub(bytes);
    }

    /// When a class may take something again if nothing changes until then. The real time may be earlier or later.
    pub fn allowed_at(&self, class: Class, now: u64) -> u64 {
        let share = &self.shares[class as usize];
        if share.credit > 0 {
            return now;
        }

        let mut total_weight = self.active_weight(now);
        if !share.is_active(now, self.settings.window_us) {
            total_weight += share.weight;
        }
        // The class earns `weight / total_weight` of the rate, and needs a credit of 1.
        let needed = (1 - share.credit).saturating_mul(total_weight);
        let earned_per_us = i128::from(self.rate()) * CREDIT_PER_US * share.weight;
        // One microsecond rounds the division up, and another makes up for the rounding in `distribute`.
        let wait_us = needed / earned_per_us + 2;
        self.refilled_at.saturating_add(u64::try_from(wait_us).unwrap_or(u64::MAX)).max(now)
    }

    /// What the controller does and sees.
    pub fn state(&self, now: u64) -> BudgetState {
        let total_weight = self.active_weight(now);
        let state_of = |share: Share| {
            let active = share.is_active(now, self.settings.window_us);
            let rate = if active { i128::from(self.rate()) * share.weight / total_weight } else { 0 };
            let rate_bytes_per_s = u64::try_from(rate).expect("a part is no more than the whole rate");
            ClassState { taken_bytes: share.taken_bytes, active, rate_bytes_per_s }
        };
        BudgetState {
            rate_bytes_per_s: self.rate(),
            p99_us: self.controller.p99_us(),
            target_us: self.controller.target_us(),
            classes: self.shares.map(state_of),
        }
    }

    /// The weights of all classes that want something.
    fn active_weight(&self, now: u64) -> i128 {
        self.shares.iter().filter(|share| share.is_active(now, self.settings.window_us)).map(|share| share.weight).sum()
    }

    fn rate(&self) -> u64 {
        let rate = self.controller.rate();
        if self.are_merges_late { rate.min(LATE_BYTES_PER_S) } else { rate }
    }

    /// Hands out what was earned since the last time. Classes that want something come first, and what they have no
    /// room for goes to the others. The rest is lost.
    fn refill(&mut self, now: u64) {
        let elapsed = now.saturating_sub(self.refilled_at);
        self.refilled_at = self.refilled_at.max(now);
        let earned = i128::from(elapsed).saturating_mul(i128::from(self.rate())).saturating_mul(CREDIT_PER_US);
        let room: i128 = self.shares.iter().map(Share::room).sum();

        let is_active = self.shares.map(|share| share.is_active(now, self.settings.window_us));
        let is_idle = is_active.map(|is_active| !is_active);
        let left_over = self.distribute(earned.min(room), is_active);
        self.distribute(left_over, is_idle);
    }

    /// Adds credit by weight to the `selected` classes, as far as they have room. Returns what is left over.
    fn distribute(&mut self, mut credit: i128, selected: [bool; CLASSES]) -> i128 {
        // In each round one more class becomes full, or everything is handed out.
        for _ in 0..CLASSES {
            let receives: [bool; CLASSES] =
                std::array::from_fn(|class| selected[class] && self.shares[class].room() > 0);
            let receivers = || (0..CLASSES).filter(|class| receives[*class]);
            let total_weight: i128 = receivers().map(|class| self.shares[class].weight).sum();
            let available = credit;
            for class in receivers() {
                let share = &mut self.shares[class];
                let part = (available * share.weight / total_weight).min(share.room());
                share.credit += part;
                credit -= part;
            }
        }
        credit
    }
}
