//! The metrics of links to other regions. The leader of the catalog's partition shows the status of the region.

use std::collections::BTreeMap;

use dynamo_dynamodb_server::regions::RegionStatus;
use dynamo_table_layer::regions::records::{FlowState, LinkReport};
use metrics::{Label, describe_gauge, gauge};

/// Further tables of a link share the label `(other)`.
const TABLES_MAX: usize = 100;

const REPORT_AGE: &str = "dynamo_region_report_age_seconds";
const LINK_DOWN: &str = "dynamo_region_link_down";
const SKEW: &str = "dynamo_region_skew_seconds";
const CERTIFICATE_EXPIRY: &str = "dynamo_region_certificate_expiry_seconds";
const LAG: &str = "dynamo_region_lag_seconds";
const BACKLOG: &str = "dynamo_region_backlog_entries";
const COPYING: &str = "dynamo_region_copying";
const FAILING: &str = "dynamo_region_failing";
const DIFFERENCES: &str = "dynamo_region_differences";
const AHEAD: &str = "dynamo_region_ahead_seconds";
const COMPLETE_UNTIL: &str = "dynamo_region_complete_until_seconds";
const INCOMPLETE: &str = "dynamo_region_incomplete";
const PROBLEM: &str = "dynamo_region_problem";

const DESCRIPTIONS: [(&str, &str); 13] = [
    (REPORT_AGE, "Time since the replicator's last report. One node reports it"),
    (LINK_DOWN, "1 while the link to a region fails"),
    (SKEW, "How far that region's time is ahead of this one's"),
    (CERTIFICATE_EXPIRY, "When the link's certificate expires, since 1970. 0 without one"),
    (LAG, "How long the oldest write has waited that a region lacks"),
    (BACKLOG, "Log entries that are not sent to a region yet"),
    (COPYING, "1 while a region needs a copy of all items"),
    (FAILING, "1 while a table can't be sent to a region over a working link"),
    (DIFFERENCES, "Items that differed in the last comparison with a region"),
    (AHEAD, "How far the times of earlier writes are ahead of this region's clock"),
    (COMPLETE_UNTIL, "This region has another one's writes up to this time, since 1970"),
    (INCOMPLETE, "1 while this region is behind with another one's writes, or can't tell"),
    (PROBLEM, "1 for each problem that `dynamo region status` names"),
];

/// A gauge with the values of its labels.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    name: &'static str,
    labels: Vec<(&'static str, String)>,
}

/// The gauges of the regions.
pub struct RegionMetrics {
    /// The series that have a value now.
    values: BTreeMap<Series, f64>,
}

impl RegionMetrics {
    /// Dashboards find each metric before the first link.
    pub fn new() -> Self {
        for (name, help) in DESCRIPTIONS {
            describe_gauge!(name, help);
            gauge!(name).set(0.0);
        }
        Self { values: BTreeMap::new() }
    }

    /// Sets the gauges to what `status` says. Series that it lacks fall to 0.
    pub fn show(&mut self, status: &RegionStatus) {
        let previous = std::mem::take(&mut self.values);
        self.collect(status);
        for series in previous.keys().chain(self.values.keys()) {
            let labels: Vec<_> = series.labels.iter().map(|(key, value)| Label::new(*key, value.clone())).collect();
            gauge!(series.name, labels).set(self.values.get(series).copied().unwrap_or(0.0));
        }
    }

    fn collect(&mut self, status: &RegionStatus) {
        // A replicator is missed only while a table needs it.
        let is_needed = status.tables.iter().any(|table| !table.received.is_empty());
        let site = status.site.as_ref().filter(|site| is_needed || site.is_alive(status.now_ms));
        if let Some(site) = site {
            self.set(REPORT_AGE, &[], seconds(status.now_ms.saturating_sub(site.seen_ms)));
            for link in &site.links {
                self.collect_link(link);
            }
        }

        for (index, table) in status.tables.iter().enumerate() {
            for (from, completeness) in &table.received {
                let labels = [("from", from.as_str()), ("table", table_label(index, &table.name))];
                self.set(COMPLETE_UNTIL, &labels, seconds(completeness.until_ms().unwrap_or(0)));
                self.set(INCOMPLETE, &labels, completeness.is_incomplete().into());
            }
        }

        // A split table needs a person also without a replicator.
        let problems = status.problems();
        let problems = problems.iter().filter(|problem| site.is_some() || problem.table.is_some());
        for (index, problem) in problems.enumerate() {
            let table = table_label(index, problem.table.as_deref().unwrap_or_default());
            self.set(PROBLEM, &[("reason", &problem.reason.name()), ("table", table)], 1.0);
        }
    }

    /// Collects what this region sends to another one.
    fn collect_link(&mut self, link: &LinkReport) {
        let to = ("to", link.region.as_str());
        self.set(LINK_DOWN, &[to], link.problem.is_some().into());
        self.set(SKEW, &[to], link.skew_ms as f64 / 1000.0);
        self.set(CERTIFICATE_EXPIRY, &[to], seconds(link.expires_ms.unwrap_or(0)));

        for (index, flow) in link.tables.iter().enumerate() {
            let labels = [to, ("table", table_label(index, &flow.table))];
            let is_copying = !matches!(flow.state, FlowState::Sending | FlowState::Leaving);
            let is_failing = link.problem.is_none() && flow.problem.is_some();
            self.set(LAG, &labels, seconds(flow.lag_ms));
            self.set(AHEAD, &labels, seconds(flow.ahead_ms));
            self.set(BACKLOG, &labels, flow.backlog as f64);
            self.set(COPYING, &labels, is_copying.into());
            self.set(FAILING, &labels, is_failing.into());
            self.set(DIFFERENCES, &labels, flow.check.as_ref().map_or(0, |check| check.differences) as f64);
        }
    }

    /// Of several values for one series, the worst counts. The tables with the label `(other)` share their series.
    fn set(&mut self, name: &'static str, labels: &[(&'static str, &str)], value: f64) {
        let labels = labels.iter().map(|(key, value)| (*key, value.to_string())).collect();
        let worst = self.values.entry(Series { name, labels }).or_insert(value);
        *worst = if name == COMPLETE_UNTIL { worst.min(value) } else { worst.max(value) };
    }
}

/// The label of the table at `index` in a list.
fn table_label(index: usize, name: &str) -> &str {
    if index < TABLES_MAX { name } else { "(other)" }
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
