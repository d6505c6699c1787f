//! Tests that the chart's alerts and dashboards use metrics that the operator has. `tests/process/alerts.rs` does the
//! same for the nodes' metrics.

use std::{collections::BTreeSet, time::Duration};

use dynamo_operator::metrics::{self, Ended};
use dynamo_operator_planner::{Observed, Plan, RingView, Why};

use super::{signer, stage::Stage};

/// All metrics in the alerts and dashboards.
fn named() -> BTreeSet<&'static str> {
    let files = [
        include_str!("../../../../../../charts/dynamo-operator/alerts/rules.yaml"),
        include_str!("../../../../../../charts/dynamo-operator/dashboards/cluster.json"),
        include_str!("../../../../../../charts/dynamo-operator/dashboards/node.json"),
    ];
    let words = files.into_iter().flat_map(|text| text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'));
    let ours = ["dynamo_operator_", "dynamo_cluster_", "dynamo_node_"];
    words.filter(|word| ours.iter().any(|prefix| word.starts_with(prefix))).collect()
}

#[tokio::test]
async fn alerts_and_dashboards_name_metrics_that_the_operator_has() {
    let stage = Stage::set().await;
    let recorder = metrics::builder().build_recorder();
    let _recording = ::metrics::set_default_local_recorder(&recorder);
    stage.settle(dynamo_operator::authority::wall_s()).await;
    signer::refuses_a_foreign_node(&stage).await;
    let observed = Observed { ring: Some(RingView::default()), ..Observed::default() };
    let plan = Plan { waits: vec![Why::NoNodeAnswers], ..Plan::default() };
    metrics::cluster_gauges(&stage.cluster, &observed, &plan).export();
    metrics::reconciled(Ended::Failed, Duration::from_secs(1));
    metrics::failed("Forbidden");
    let shown = recorder.handle().render();
    let named = named();
    assert!(named.len() > 5, "{named:?}");
    for name in named {
        assert!(shown.lines().any(|line| line.starts_with(&format!("{name}{{"))), "{name} is not in {shown}");
    }
}
