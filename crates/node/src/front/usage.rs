//! The metrics of the front end: used units and throttled calls by caller and table, and the state of the queue.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use dynamo_admission::{Caller, Direction, Usage};
use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};
use parking_lot::RwLock;

use crate::telemetry::exposition::SeriesGroup;

const UNITS: &str = "dynamo_consumed_units_total";
const THROTTLED: &str = "dynamo_throttled_calls_total";
/// The most pairs of a caller and a table that have labels of their own.
const PAIRS_MAX: usize = 500;
const OTHER: &str = "(other)";

/// Why a call was throttled.
#[derive(Clone, Copy)]
pub(super) enum ThrottleReason {
    Overload,
    KeyLimit,
    TableLimit,
}

impl ThrottleReason {
    /// The value of the label `reason`.
    fn label(self) -> &'static str {
        match self {
            Self::Overload => "overload",
            Self::KeyLimit => "key",
            Self::TableLimit => "table",
        }
    }
}

pub(super) struct UsageMetrics {
    pairs: RwLock<Pairs>,
    /// For all pairs beyond the limit.
    other: Series,
    waiting: Gauge,
    delay: Gauge,
}

#[derive(Default)]
struct Pairs {
    /// By caller, and then by table.
    callers: HashMap<Arc<str>, HashMap<Box<str>, Series>>,
    count: usize,
}

/// The series of one caller and one table.
struct Series {
    read: UnitCounter,
    written: UnitCounter,
    overloaded: Counter,
    over_key_limit: Counter,
    over_table_limit: Counter,
    group: SeriesGroup,
}

/// Calls use half units, and a counter takes only whole numbers. This carries the odd half over to the next call.
struct UnitCounter {
    halves: AtomicU64,
    units: Counter,
}

impl UnitCounter {
    fn add_halves(&self, halves: u64) {
        let carried = self.halves.fetch_add(halves, Ordering::Relaxed) % 2;
        self.units.increment((carried + halves) / 2);
    }
}

impl Series {
    fn new(caller: &str, dataset: &str, group: SeriesGroup) -> Self {
        let labels = |name, value| {
            [("caller", caller), ("dataset", dataset), (name, value)].map(|(name, value)| (name, value.to_owned()))
        };

        let counter = |metric: &'static str, label, value| group.register(|| counter!(metric, &labels(label, value)));
        let unit_counter =
            |direction| UnitCounter { halves: AtomicU64::new(0), units: counter(UNITS, "direction", direction) };
        let read = unit_counter("read");
        let written = unit_counter("write");
        let overloaded = counter(THROTTLED, "reason", ThrottleReason::Overload.label());
        let over_key_limit = counter(THROTTLED, "reason", ThrottleReason::KeyLimit.label());
        let over_table_limit = counter(THROTTLED, "reason", ThrottleReason::TableLimit.label());
        Self { read, written, overloaded, over_key_limit, over_table_limit, group }
    }

    fn throttled(&self, reason: ThrottleReason) -> &Counter {
        match reason {
            ThrottleReason::Overload => &self.overloaded,
            ThrottleReason::KeyLimit => &self.over_key_limit,
            ThrottleReason::TableLimit => &self.over_table_limit,
        }
    }
}

impl UsageMetrics {
    pub fn new() -> Self {
        describe_counter!(UNITS, "Capacity units of DynamoDB calls, by caller, table and direction");
        describe_counter!(
            THROTTLED,
            "Calls refused for the load or for a limit, by caller, table or bucket, and reason"
        );
        describe_gauge!("dynamo_door_waiting_calls", "Calls that wait for their turn");
        describe_gauge!("dynamo_door_delay_seconds", "The delay in the node's queues. It is measured only under load");
        let waiting = gauge!("dynamo_door_waiting_calls");
        let delay = gauge!("dynamo_door_delay_seconds");
        Self { pairs: RwLock::default(), other: Series::new(OTHER, OTHER, SeriesGroup::default()), waiting, delay }
    }

    /// Calls `update` with the series of a pair, which it creates if there is room.
    fn with_series(&self, caller: &Caller, dataset: &str, update: impl FnOnce(&Series)) {
        let pairs = self.pairs.read();
        if let Some(series) = pairs.callers.get(caller.name()).and_then(|datasets| datasets.get(dataset)) {
            return update(series);
        }
        if pairs.count >= PAIRS_MAX {
            return update(&self.other);
        }
        drop(pairs);

        // Another thread may have created the series between the two locks.
        let Pairs { callers, count } = &mut *self.pairs.write();
        let datasets = callers.entry(caller.name().clone()).or_default();
        let series = datasets.entry(dataset.into()).or_insert_with(|| {
            *count += 1;
            Series::new(caller.name(), dataset, SeriesGroup::removable())
        });
        update(series);
    }

    /// Counts the capacity units that a call has used in one table.
    pub fn used(&self, caller: &Caller, usage: &Usage) {
        self.with_series(caller, &usage.table, |series| {
            let counter = if usage.direction == Direction::Write { &series.written } else { &series.read };
            counter.add_halves(usage.halves.into());
        });
    }

    pub fn throttled(&self, caller: &Caller, dataset: &str, reason: ThrottleReason) {
        self.with_series(caller, dataset, |series| series.throttled(reason).increment(1));
    }

    /// Drops the series of tables and buckets that are gone.
    pub fn free_labels(&self, exists: impl Fn(&str) -> bool) {
        let Pairs { callers, count } = &mut *self.pairs.write();
        let is_crowded = 2 * *count > PAIRS_MAX;
        for datasets in callers.values_mut() {
            datasets.retain(|name, series| series.group.should_keep(&**name == "(none)" || exists(name), is_crowded));
        }
        callers.retain(|_, datasets| !datasets.is_empty());
        *count = callers.values().map(HashMap::len).sum();
    }

    pub fn sample(&self, waiting: usize, delay_us: u64) {
        self.waiting.set(waiting as f64);
        self.delay.set(delay_us as f64 / 1e6);
    }
}
