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
const REASONS: [&str; 3] = ["overload", "key", "table"];
/// The most pairs of a caller and a table that have labels of their own.
const PAIRS_MAX: usize = 500;
const OTHER: &str = "(other)";

pub(super) struct UsageMetrics {
    pairs: RwLock<Pairs>,
    other: Series,
    waiting: Gauge,
    delay: Gauge,
}

#[derive(Default)]
struct Pairs {
    /// By caller, and then by table.
    callers: HashMap<Arc<str>, HashMap<Box<str>, Series>>,
    number: usize,
}

struct Series {
    /// The halves so far, and the whole units: read, and written.
    units: [(AtomicU64, Counter); 2],
    throttled: [Counter; 3],
    group: SeriesGroup,
}

impl Series {
    fn new(caller: &str, dataset: &str, group: SeriesGroup) -> Self {
        let labels = |name, value| {
            [("caller", caller), ("dataset", dataset), (name, value)].map(|(name, value)| (name, value.to_owned()))
        };

        let counter = |metric: &'static str, label, value| group.register(|| counter!(metric, &labels(label, value)));
        let units = ["read", "write"].map(|direction| (AtomicU64::new(0), counter(UNITS, "direction", direction)));
        let throttled = REASONS.map(|reason| counter(THROTTLED, "reason", reason));
        Self { units, throttled, group }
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

    fn with(&self, caller: &Caller, dataset: &str, count: impl FnOnce(&Series)) {
        let pairs = self.pairs.read();
        match pairs.callers.get(caller.name()).and_then(|datasets| datasets.get(dataset)) {
            Some(series) => return count(series),
            None if pairs.number >= PAIRS_MAX => return count(&self.other),
            None => drop(pairs),
        }
        let Pairs { callers, number } = &mut *self.pairs.write();
        count(callers.entry(caller.name().clone()).or_default().entry(dataset.into()).or_insert_with(|| {
            *number += 1;
            Series::new(caller.name(), dataset, SeriesGroup::removable())
        }));
    }

    pub fn used(&self, caller: &Caller, usage: &Usage) {
        self.with(caller, &usage.table, |series| {
            let (halves, units) = &series.units[usize::from(usage.direction == Direction::Write)];
            let more = usage.halves.into();
            let before = halves.fetch_add(more, Ordering::Relaxed);
            units.increment((before % 2 + more) / 2);
        });
    }

    /// `reason` is one of [`REASONS`].
    pub fn throttled(&self, caller: &Caller, dataset: &str, reason: &str) {
        let at = REASONS.iter().position(|known| *known == reason).expect("the reasons are listed");
        self.with(caller, dataset, |series| series.throttled[at].increment(1));
    }

    pub fn free_labels(&self, exists: impl Fn(&str) -> bool) {
        let Pairs { callers, number } = &mut *self.pairs.write();
        let is_crowded = 2 * *number > PAIRS_MAX;
        for datasets in callers.values_mut() {
            datasets.retain(|name, series| series.group.stays(&**name == "(none)" || exists(name), is_crowded));
        }
        callers.retain(|_, datasets| !datasets.is_empty());
        *number = callers.values().map(HashMap::len).sum();
    }

    pub fn sample(&self, waiting: usize, delay_us: u64) {
        self.waiting.set(waiting as f64);
        self.delay.set(delay_us as f64 / 1e6);
    }
}
