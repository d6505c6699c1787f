//! The metrics of links to other regions. The leader of the catalog's partition shows the status of the region.

use std::collections::BTreeMap;

use dynamo_dynamodb_server::regions::RegionStatus;
use dynamo_table_layer::regions::records::FlowState;
use metrics::{Label, describe_gauge, gauge};

/// Further tables of a link share the label `(other)`.
const TABLES_MAX: usize = 100;

const GAUGES: [(&str, &str); 13] = [
    ("dynamo_region_report_age_seconds", "Time since the replicator's last report. One node reports it"),
    ("dynamo_region_link_down", "1 while the link to a region fails"),
    ("dynamo_region_skew_seconds", "How far that region's time is ahead of this one's"),
    ("dynamo_region_certificate_expiry_seconds", "When the link's certificate expires, since 1970. 0 without one"),
    ("dynamo_region_lag_seconds", "How long the oldest write has waited that a region lacks"),
    ("dynamo_region_backlog_entries", "Log entries that are not sent to a region yet"),
    ("dynamo_region_copying", "1 while a region needs a copy of all items"),
    ("dynamo_region_failing", "1 while a table can't be sent to a region over a working link"),
    ("dynamo_region_differences", "Items that differed in the last comparison with a region"),
    ("dynamo_region_ahead_seconds", "How far the times of earlier writes are ahead of this region's clock"),
    ("dynamo_region_complete_until_seconds", "This region has another one's writes up to this time, since 1970"),
    ("dynamo_region_incomplete", "1 while this region is behind with another one's writes, or can't tell"),
    ("dynamo_region_problem", "1 for each problem that `dynamo region status` names"),
];

type Series = (&'static str, Vec<(&'static str, String)>);

/// The series that have a value now.
pub struct RegionMetrics(BTreeMap<Series, f64>);

impl RegionMetrics {
    /// Dashboards find each metric before the first link.
    pub fn new() -> Self {
        for (name, help) in GAUGES {
            describe_gauge!(name, help);
            gauge!(name).set(0.0);
        }
        Self(BTreeMap::new())
    }

    /// Series that the report lacks fall to 0.
    pub fn show(&mut self, status @ RegionStatus { site, now_ms, tables, .. }: &RegionStatus) {
        let [age, down, skew, expiry, lag, backlog, copying, failing, differences, ahead, until, incomplete, problem] =
            GAUGES.map(|(name, _)| name);
        let before = std::mem::take(&mut self.0);
        let seconds = |ms: u64| ms as f64 / 1000.0;
        // A replicator is missed only while a table needs it.
        let is_needed = tables.iter().any(|table| !table.received.is_empty());
        let site = site.as_ref().filter(|site| is_needed || site.is_alive(*now_ms));
        let mut set = |name, labels: &[(&'static str, &str)], value: f64| {
            let series = (name, labels.iter().map(|(key, value)| (*key, value.to_string())).collect());
            let worst = if name == until { f64::min } else { f64::max };
            self.0.entry(series).and_modify(|known| *known = worst(*known, value)).or_insert(value);
        };
        site.inspect(|site| set(age, &[], seconds(now_ms.saturating_sub(site.seen_ms))));
        for link in site.iter().flat_map(|site| &site.links) {
            let to = ("to", link.region.as_str());
            set(down, &[to], link.problem.is_some().into());
            set(skew, &[to], link.skew_ms as f64 / 1000.0);
            set(expiry, &[to], seconds(link.expires_ms.unwrap_or(0)));
            for (number, flow) in link.tables.iter().enumerate() {
                let labels = &[to, ("table", if number < TABLES_MAX { &flow.table } else { "(other)" })];
                set(lag, labels, seconds(flow.lag_ms));
                set(ahead, labels, seconds(flow.ahead_ms));
                set(backlog, labels, flow.backlog as f64);
                set(copying, labels, (!matches!(flow.state, FlowState::Sending | FlowState::Leaving)).into());
                set(failing, labels, (link.problem.is_none() && flow.problem.is_some()).into());
                set(differences, labels, flow.check.as_ref().map_or(0, |check| check.differences) as f64);
            }
        }
        for (number, table) in tables.iter().enumerate() {
            for (from, completeness) in &table.received {
                let labels =
                    &[("from", from.as_str()), ("table", if number < TABLES_MAX { &table.name } else { "(other)" })];
                set(until, labels, seconds(completeness.until_ms().unwrap_or(0)));
                set(incomplete, labels, completeness.is_incomplete().into());
            }
        }
        // A split table needs a person also without a replicator.
        for (number, found) in
            status.problems().iter().filter(|problem| site.is_some() || problem.table.is_some()).enumerate()
        {
            let table = if number < TABLES_MAX { found.table.as_deref().unwrap_or_default() } else { "(other)" };
            set(problem, &[("reason", &found.reason.name()), ("table", table)], 1.0);
        }
        for series @ (name, labels) in before.keys().chain(self.0.keys()) {
            let labels = Vec::from_iter(labels.iter().map(|(key, value)| Label::new(*key, value.clone())));
            gauge!(*name, labels).set(self.0.get(series).copied().unwrap_or(0.0));
        }
    }
}
