//! Tests the operator with a real API server and the real controllers. The tests play the kubelets, and the nodes are
//! the model from the planner's tests. If a program is missing, a test prints that and does nothing.

mod backups;
mod budget;
mod certificates;
mod deaths;
mod declared;
mod founding;
mod hands;
mod hibernation;
mod leading;
mod machines;
mod names;
mod objects;
mod orphans;
mod outside;
mod preconditions;
mod refused;
mod requests;
mod rights;
mod scaling;
mod served;
mod strangers;
mod support;
mod told;
mod zones;

use std::sync::OnceLock;

use dynamo_process::metrics::Metrics;

/// The metrics of all operators in this process, from the first call on.
fn metrics() -> &'static Metrics {
    static METRICS: OnceLock<Metrics> = OnceLock::new();
    METRICS.get_or_init(|| dynamo_operator::metrics::install().unwrap())
}
