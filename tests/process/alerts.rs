//! Checks that the chart's alerts and dashboards only use metrics that nodes have. For the operator's metrics, see
//! crates/kubernetes/operator/tests.

use std::collections::BTreeSet;

use dynamo_test_cluster::{http, nodes::Nodes};

const FILES: [&str; 3] = [
    include_str!("../../charts/dynamo-operator/alerts/rules.yaml"),
    include_str!("../../charts/dynamo-operator/dashboards/cluster.json"),
    include_str!("../../charts/dynamo-operator/dashboards/node.json"),
];

/// The sources of the metrics that exist only with TLS, with a sick peer, or after a call for a session. With TLS,
/// /metrics can't be read over plain HTTP.
const NOT_SHOWN: [&str; 3] = [
    include_str!("../../crates/node/src/tls/watch.rs"),
    include_str!("../../crates/node/src/health/observe.rs"),
    include_str!("../../crates/node/src/front/dynamodb/sts.rs"),
];

/// All metrics of nodes that these files name. `dynamo_k8s_io_*` are labels.
fn named() -> BTreeSet<&'static str> {
    let words = FILES.into_iter().flat_map(|text| text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'));
    let others = [
        "dynamo_operator_",
        "dynamo_cluster_",
        "dynamo_node_",
        "dynamo_backup_",
        "dynamo_resource_",
        "dynamo_trigger_",
        "dynamo_k8s_io_",
    ];
    words.filter(|word| word.starts_with("dynamo_") && !others.iter().any(|other| word.starts_with(other))).collect()
}

#[test]
fn alerts_and_dashboards_name_metrics_that_nodes_have() {
    let nodes = Nodes::start(1);
    nodes.ok(&["put", "k", "v", "-w", "1"]);
    nodes.ok(&["get", "k", "-r", "1"]);
    let shown = http::get(&nodes.http_address("node-1"), "/metrics").unwrap().body;
    let named = named();
    assert!(named.len() > 15, "{named:?}");
    let has = |name: &str| {
        let is_shown = |line: &str| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' ']));
        shown.lines().any(is_shown) || NOT_SHOWN.iter().any(|source| source.contains(&format!("\"{name}\"")))
    };
    let missing: Vec<_> = named.into_iter().filter(|name| !has(name)).collect();
    assert!(missing.is_empty(), "{missing:?} are not in {shown}");
}
