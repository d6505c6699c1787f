//! The metrics of the DynamoDB API, by table.
//!
//! The number of series is bounded. Only a table that exists gets a label, and only the first [`TABLES_MAX`] do.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use dynamo_dynamodb_server::CallOutcome;
use dynamo_table_layer::tasks::{TaskKind, TaskReport};
use metrics::{
    Counter, Gauge, Histogram, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};
use parking_lot::{Mutex, RwLock};

use crate::telemetry::exposition::SeriesGroup;

const TABLES_MAX: usize = 100;
/// The label of calls without an existing table, or without a known operation. No table can have such a name.
const NONE: &str = "(none)";
/// The label of all tables beyond the limit.
const OTHER: &str = "(other)";

pub struct ApiMetrics {
    tables: RwLock<HashMap<Arc<str>, Arc<Series>>>,
    none: Series,
    other: Arc<Series>,
    failing: Gauge,
    archive_age: Gauge,
    archive_ahead: Gauge,
    pub reserved: Gauge,
}

impl ApiMetrics {
    pub fn new() -> Self {
        describe_counter!("dynamo_dynamodb_requests_total", "Calls of the DynamoDB API, by table and operation");
        describe_histogram!("dynamo_dynamodb_request_seconds", "Time from a call's headers to its answer");
        describe_counter!("dynamo_dynamodb_throttled_total", "Calls answered with ThrottlingException");
        describe_counter!("dynamo_dynamodb_conditions_failed_total", "Writes whose condition did not hold");
        describe_counter!("dynamo_dynamodb_errors_total", "Calls answered with another error, by its type");
        describe_counter!("dynamo_dynamodb_expired_items_total", "Expired items that this node has deleted");
        describe_gauge!("dynamo_dynamodb_expiry_backlog_items", "Estimated expired items that are not deleted yet");
        describe_gauge!(
            "dynamo_dynamodb_index_lag_seconds",
            "How long the oldest write has waited for an index or stream"
        );
        describe_gauge!("dynamo_dynamodb_index_backlog_entries", "Log entries that an index or a stream lacks");
        describe_counter!("dynamo_dynamodb_index_repairs_total", "Wrong index entries that the checker has found");
        describe_counter!("dynamo_dynamodb_stream_dropped_records_total", "Records deleted early, on full disks");
        describe_gauge!("dynamo_dynamodb_archive_age_seconds", "How far the archive is behind. One node reports it");
        describe_gauge!("dynamo_tasks_failing", "Lines of `dynamo tasks` in the state failing");
        describe_gauge!("dynamo_dynamodb_reserved_bytes", "Memory that calls have reserved, of dynamodb.memory_mib");

        let none = Series::new(NONE.into(), SeriesGroup::default());
        let other = Arc::new(Series::new(OTHER.into(), SeriesGroup::default()));
        // Dashboards find each metric before the first call.
        let _ = none.operation(NONE);
        none.errors("InternalServerError").increment(0);
        let failing = gauge!("dynamo_tasks_failing");
        let reserved = gauge!("dynamo_dynamodb_reserved_bytes");
        describe_gauge!("dynamo_dynamodb_archive_ahead_seconds", "How far its time is ahead of the cluster's clocks");
        let archive_ahead = gauge!("dynamo_dynamodb_archive_ahead_seconds");
        let archive_age = gauge!("dynamo_dynamodb_archive_age_seconds");
        Self { tables: RwLock::default(), none, other, failing, archive_age, archive_ahead, reserved }
    }

    /// Creates the table's series if there is room for them.
    fn series_of(&self, table: &Arc<str>) -> Arc<Series> {
        if let Some(series) = self.tables.read().get(table) {
            return series.clone();
        }
        let mut tables = self.tables.write();
        if tables.len() >= TABLES_MAX {
            return self.other.clone();
        }
        tables
            .entry(table.clone())
            .or_insert_with(|| Arc::new(Series::new(table.clone(), SeriesGroup::removable())))
            .clone()
    }

    /// A batch counts once for each of its tables.
    pub fn record_call(&self, operation: Option<&'static str>, outcome: &CallOutcome, took: Duration) {
        let operation = operation.unwrap_or(NONE);
        let error = outcome.result.as_ref().err().map(|error| error.name());
        if outcome.tables.is_empty() {
            self.none.record_call(operation, error, took);
        }
        for table in &outcome.tables {
            self.series_of(table).record_call(operation, error, took);
        }
    }

    pub fn expired(&self, table: &Arc<str>, items: u64) {
        self.series_of(table).expired.increment(items);
    }

    pub fn dropped(&self, table: &Arc<str>, records: u64) {
        self.series_of(table).dropped.increment(records);
    }

    /// Updates the metrics of background tasks. `repairs` has the index entries that were mended since the last call.
    pub fn sample(&self, tasks: &[TaskReport], repairs: BTreeMap<Arc<str>, u64>) {
        self.failing.set(tasks.iter().filter(|task| task.problem.is_some()).count() as f64);
        let archive = tasks.iter().find(|task| task.kind == TaskKind::Archive);
        self.archive_age.set(archive.map_or(0.0, |task| task.lag_ms as f64 / 1000.0));
        self.archive_ahead.set(archive.map_or(0.0, |task| (task.lead_ms / 1000) as f64));
        for (table, items) in &repairs {
            self.series_of(table).repairs.increment(*items);
        }
        self.sample_backlogs(tasks);
    }

    fn sample_backlogs(&self, tasks: &[TaskReport]) {
        // By label, because the tables beyond the limit share one.
        let mut backlogs = HashMap::<Arc<str>, Backlog>::new();
        for task in tasks.iter().filter(|task| matches!(task.kind, TaskKind::Expiry | TaskKind::Delivery)) {
            let label = self.series_of(&task.table).table.clone();
            let backlog = backlogs.entry(label).or_default();
            let waiting = task.progress.map_or(0, |progress| progress.backlog);
            if task.kind == TaskKind::Expiry {
                backlog.expired_items += waiting;
            } else {
                backlog.index_entries += waiting;
                backlog.index_lag_ms = backlog.index_lag_ms.max(task.lag_ms);
            }
        }

        // A table that is not listed was deleted, or has no such task.
        for series in self.tables.read().values().chain([&self.other]) {
            let backlog = backlogs.get(&series.table).copied().unwrap_or_default();
            series.backlog.set(backlog.expired_items as f64);
            series.index_backlog.set(backlog.index_entries as f64);
            series.index_lag.set(backlog.index_lag_ms as f64 / 1000.0);
        }
    }

    /// Drops the series of deleted tables.
    pub fn free_labels(&self, exists: impl Fn(&str) -> bool) {
        let mut tables = self.tables.write();
        let is_crowded = 2 * tables.len() > TABLES_MAX;
        tables.retain(|name, series| series.group.should_keep(exists(name), is_crowded));
    }

    /// The table that a refused call names, if it has a label.
    pub fn known(&self, table: &str) -> Vec<Arc<str>> {
        self.tables.read().get(table).map(|series| series.table.clone()).into_iter().collect()
    }
}

/// The work that the tasks of a table have left.
#[derive(Clone, Copy, Default)]
struct Backlog {
    expired_items: u64,
    index_entries: u64,
    index_lag_ms: u64,
}

/// The series with one value of the label `table`.
struct Series {
    table: Arc<str>,
    operations: Mutex<HashMap<&'static str, (Counter, Histogram)>>,
    throttled: Counter,
    conditions_failed: Counter,
    expired: Counter,
    backlog: Gauge,
    index_backlog: Gauge,
    index_lag: Gauge,
    repairs: Counter,
    dropped: Counter,
    group: SeriesGroup,
}

impl Series {
    fn new(table: Arc<str>, group: SeriesGroup) -> Self {
        let labels = [("table", table.clone())];
        let series = group.register(|| Self {
            table,
            group: SeriesGroup::default(),
            operations: Mutex::default(),
            throttled: counter!("dynamo_dynamodb_throttled_total", &labels),
            conditions_failed: counter!("dynamo_dynamodb_conditions_failed_total", &labels),
            expired: counter!("dynamo_dynamodb_expired_items_total", &labels),
            backlog: gauge!("dynamo_dynamodb_expiry_backlog_items", &labels),
            index_backlog: gauge!("dynamo_dynamodb_index_backlog_entries", &labels),
            index_lag: gauge!("dynamo_dynamodb_index_lag_seconds", &labels),
            repairs: counter!("dynamo_dynamodb_index_repairs_total", &labels),
            dropped: counter!("dynamo_dynamodb_stream_dropped_records_total", &labels),
        });
        Self { group, ..series }
    }

    fn operation(&self, name: &'static str) -> (Counter, Histogram) {
        let register = || {
            let labels = [("table", self.table.clone()), ("operation", name.into())];
            let requests = counter!("dynamo_dynamodb_requests_total", &labels);
            (requests, histogram!("dynamo_dynamodb_request_seconds", &labels))
        };
        self.operations.lock().entry(name).or_insert_with(|| self.group.register(register)).clone()
    }

    fn errors(&self, name: &'static str) -> Counter {
        self.group.register(|| counter!("dynamo_dynamodb_errors_total", "table" => self.table.clone(), "error" => name))
    }

    fn record_call(&self, operation: &'static str, error: Option<&'static str>, took: Duration) {
        let (requests, seconds) = self.operation(operation);
        requests.increment(1);
        seconds.record(took);
        match error {
            None => {}
            Some("ThrottlingException") => self.throttled.increment(1),
            Some("ConditionalCheckFailedException") => self.conditions_failed.increment(1),
            Some(name) => self.errors(name).increment(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use dynamo_table_layer::tasks::Progress;
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn tables_beyond_the_limit_share_one_label_until_others_are_deleted() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let kind = TaskKind::Expiry;
        let progress = Some(Progress { backlog: 1, ..Progress::default() });
        let task = |number| TaskReport { progress, ..TaskReport::new(kind, format!("table-{number}").into()) };
        let tasks: Vec<_> = (0..TABLES_MAX + 7).map(task).collect();
        let metrics = metrics::with_local_recorder(&recorder, ApiMetrics::new);
        tasks.iter().for_each(|task| metrics.expired(&task.table, 1));
        metrics.sample(&tasks, BTreeMap::new());
        let render = || crate::telemetry::exposition::with_groups(&recorder.handle().render());
        let text = render();
        assert_eq!(text.matches("expired_items_total{table=\"table-").count(), TABLES_MAX);
        for name in ["expired_items_total", "expiry_backlog_items"] {
            assert!(text.contains(&format!("{name}{{table=\"(other)\"}} 7\n")), "{text}");
        }
        metrics.free_labels(|name| name == "table-0");
        metrics.expired(&"table-new".into(), 1);
        let text = render();
        let family =
            text.split("\n\n").find(|family| family.contains("# TYPE dynamo_dynamodb_expired_items_total")).unwrap();
        assert_eq!(family.matches("{table=\"table-").count(), 2, "{text}");
        assert!(family.contains("table-new") && !text.contains("table-1"), "{text}");
    }
}
