//! A scan has every acknowledged write, wherever it is, or says that it can't promise that.

use std::{sync::Arc, time::Duration};

use dynamo_client::Code;
use dynamo_ring::Partition;
use dynamo_test_cluster::{
    nodes::Nodes,
    scans::{
        bucket, connect, connect_to, contents, endpoint, first_page, in_first_partition, numbered, refused, scan_all,
        store, without_retries,
    },
};
use dynamo_wire::v1::{
    Coverage, GossipBucket, GossipBuckets, GossipEnvelope, GossipMessage, ScanRequest, gossip_client::GossipClient,
    gossip_message::Message,
};
use serde_json::json;
use tokio::sync::Notify;

const HOUR_MS: u64 = 3_600_000;

#[tokio::test(flavor = "multi_thread")]
async fn writes_that_only_fallbacks_hold_are_in_a_scan() {
    let nodes = Nodes::start_with(5, &json!({ "handoff": { "bytes_per_s": 1024, "window": 1 } }));
    let client = connect(&nodes).await;
    let default = bucket("default");
    let replicas: Vec<String> = client.ring().walk(Partition(0)).take(3).map(|home| home.name.clone()).collect();
    replicas.iter().for_each(|home| nodes.kill(home));
    let written = in_first_partition(&client, 40, 100_000);
    store(&client.records(), &default, &written).await;
    replicas.iter().for_each(|home| nodes.restart(home));

    assert!(scan_all(&client.records(), &default).await == contents(&written));
    for home in &replicas {
        let status = connect_to(&nodes, home).await.status().await.unwrap();
        let keys = status.nodes.iter().find(|node| node.name == *home).unwrap().keys;
        assert!(keys < 40, "{home} has got all keys meanwhile, so the test shows nothing");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_missed_writes_and_deletes_scans_the_newest_state() {
    let settings = json!({
        "storage": { "reserve_mib": 16, "hints_max_mib": 0 },
        "background": { "compare_ms": HOUR_MS },
    });
    let nodes = Nodes::start_with(3, &settings);
    let records = connect(&nodes).await.records();
    let default = bucket("default");
    store(&records, &default, &numbered(200, "old")).await;
    nodes.kill("node-1");
    let mut newest = numbered(300, "new");
    newest[..50].iter_mut().for_each(|deleted| deleted.values.clear());
    store(&records, &default, &newest).await;
    nodes.restart("node-1");

    let stale = connect_to(&nodes, "node-1").await.records();
    assert_eq!(scan_all(&stale, &default).await, contents(&newest[50..]));
}

#[tokio::test(flavor = "multi_thread")]
async fn with_too_many_nodes_down_a_scan_waits_or_is_refused_and_best_effort_says_partial() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes).await;
    let default = bucket("default");
    let patient = client.records();
    let records = without_retries(&client);
    let written = in_first_partition(&client, 5, 10);
    store(&patient, &default, &written).await;
    let page = |coverage: Coverage| ScanRequest { coverage: coverage.into(), ..first_page(&default) };
    patient.scan(page(Coverage::AllNodes)).await.unwrap();

    nodes.kill("node-3");
    let found = patient.scan(first_page(&default)).await.unwrap();
    assert_eq!((contents(&found.records), found.partial), (contents(&written), false));
    assert_eq!(found.missing_nodes, ["node-3"]);
    refused(records.scan(page(Coverage::AllNodes)).await, Code::NotEnoughReplicas, "node-3");
    refused(records.describe(Coverage::AllNodes).await, Code::NotEnoughReplicas, "node-3");

    nodes.kill("node-2");
    refused(records.scan(first_page(&default)).await, Code::NotEnoughReplicas, "node-2, node-3");
    refused(records.describe(Coverage::Unspecified).await, Code::NotEnoughReplicas, "node-2, node-3");
    refused(records.scan(first_page(&bucket("theirs"))).await, Code::NotEnoughReplicas, "node-2, node-3");
    assert!(patient.scan(page(Coverage::BestEffort)).await.unwrap().partial);
    assert!(patient.describe(Coverage::BestEffort).await.unwrap().partial);

    let waits = Arc::new(Notify::new());
    let tell = waits.clone();
    let request = first_page(&default);
    let endless = patient.with_patience(Duration::MAX).on_wait(move |_| tell.notify_one());
    let scanned = tokio::spawn(async move { endless.scan(request).await });
    waits.notified().await;
    nodes.restart("node-2");
    nodes.until("the scan goes on", || scanned.is_finished());
    assert_eq!(contents(&scanned.await.unwrap().unwrap().records), contents(&written));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_that_gossip_has_not_spread_yet_is_described_scanned_and_written() {
    let nodes = Nodes::start(3);
    for name in nodes.names() {
        nodes.terminate(&name);
        nodes.restart_with(&name, &["--set", "gossip.interval_ms=3600000", "--set", "gossip.down_after_ms=36000000"]);
    }
    let records = connect_to(&nodes, "node-1").await.records();

    create_only_at(&nodes, "node-2", "described").await;
    let described = records.describe(Coverage::AllNodes).await.unwrap();
    assert!(described.datasets.iter().any(|dataset| dataset.name() == "described"));
    create_only_at(&nodes, "node-2", "scanned").await;
    records.scan(first_page(&bucket("scanned"))).await.unwrap();
    create_only_at(&nodes, "node-2", "written").await;
    store(&records, &bucket("written"), &numbered(10, "v")).await;
}

/// Tells one node of a bucket, as a peer would that reaches no other node.
async fn create_only_at(nodes: &Nodes, node: &str, name: &str) {
    let from = bytes::Bytes::from_static(&[7; 16]);
    let bucket = GossipBucket { name: name.to_owned(), mode: 1, created_by: from.clone(), ..GossipBucket::default() };
    let message = Some(GossipMessage { message: Some(Message::Buckets(GossipBuckets { buckets: vec![bucket] })) });
    let mut peer = GossipClient::new(endpoint(&nodes.peer_address(node)).connect_lazy());
    let protocol = dynamo_wire::PEER_PROTOCOL;
    peer.tell(GossipEnvelope { cluster: "ours".to_owned(), from, message, protocol, ..GossipEnvelope::default() })
        .await
        .unwrap();
}
