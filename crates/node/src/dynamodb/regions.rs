//! The metrics of links to other regions. The leader of the catalog's partition shows what the replicator has reported.

use std::collections::BTreeMap;

use dynamo_database::regions::records::{FlowState, Site};
use metrics::{Label, describe_gauge, gauge};

/// Further tables of a link share the label `(other)`.
const TABLES_MAX: usize = 100;

const GAUGES: [(&str, &str); 9] = [
    ("dynamo_region_report_age_seconds", "Time since the replicator's last report. One node reports it"),
    ("dynamo_region_link_down", "1 while the link to a region fails"),
    ("dynamo_region_skew_seconds", "How far that region's time is ahead of this one's"),
    ("dynamo_region_certificate_expiry_seconds", "When the link's certificate expires, since 1970. 0 without one"),
    ("dynamo_region_lag_seconds", "How long the oldest write has waited that a region lacks"),
    ("dynamo_region_backlog_entries", "Log entries that are not sent to a region yet"),
    ("dynamo_region_copying", "1 while a region needs a copy of all items"),
    ("dynamo_region_failing", "1 while a table can't be sent to a region over a working link"),
    ("dynamo_region_differences", "Items that differed in the last comparison with a region"),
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
    pub fn show(&mut self, site: Option<&Site>, now_ms: u64) {
        let [age, down, skew, expiry, lag, backlog, copying, failing, differences] = GAUGES.map(|(name, _)| name);
        let (before, seconds) = (std::mem::take(&mut self.0), |ms: u64| ms as f64 / 1000.0);
        let mut set = |name, labels: &[(&'static str, &str)], value: f64| {
            let series = (name, labels.iter().map(|(key, value)| (*key, value.to_string())).collect());
            self.0.entry(series).and_modify(|known| *known = known.max(value)).or_insert(value);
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
                set(backlog, labels, flow.backlog as f64);
                set(copying, labels, (!matches!(flow.state, FlowState::Sending | FlowState::Leaving)).into());
                set(failing, labels, (link.problem.is_none() && flow.problem.is_some()).into());
                set(differences, labels, flow.check.as_ref().map_or(0, |check| check.differences) as f64);
            }
        }
        for series @ (name, labels) in before.keys().chain(self.0.keys()) {
            let labels = Vec::from_iter(labels.iter().map(|(key, value)| Label::new(*key, value.clone())));
            gauge!(*name, labels).set(self.0.get(series).copied().unwrap_or(0.0));
        }
    }
}
