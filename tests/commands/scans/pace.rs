//! Scans take their bytes from the background rate while a node has clients, and a slow one delays no stop.

use std::time::Duration;

use bytes::Bytes;
use dynamo_test_cluster::{
    cluster::TIMEOUT,
    http::gauge,
    nodes::Nodes,
    scans::{bucket, connect, connect_to, contents, first_page, in_first_partition, numbered, rest_of, store},
};
use dynamo_wire::v1::{Bucket, Dataset};
use tokio::time::{sleep, timeout};

const TAKEN: &str = r#"dynamo_background_bytes_total{class="scans"}"#;
const GETS: &str = r#"dynamo_request_seconds_count{operation="get"}"#;

#[tokio::test(flavor = "multi_thread")]
async fn scans_yield_to_the_clients_of_tables_but_not_to_themselves_or_to_stores() {
    let nodes = Nodes::start(3);
    let client = connect_to(&nodes, "node-1").await;
    let table = Dataset::from(Bucket::table("table"));
    let records = client.records();
    let http = nodes.http_address("node-1");
    records.create(table.clone()).await.unwrap();
    let batch = in_first_partition(&client, 20, 1000);
    let gets = gauge(&http, GETS);
    for _ in 0..100 {
        store(&records, &table, &batch).await;
        records.scan(first_page(&table)).await.unwrap();
    }
    let read = gauge(&http, "dynamo_scan_bytes_total");
    assert!(read > 2_000_000 && gauge(&http, TAKEN) < read / 10);
    assert!(gauge(&http, GETS) < gets + 100, "pages count as requests of clients");

    let yields = async {
        while gauge(&http, TAKEN) < read / 10 {
            client.get("table", "k", None).await.unwrap();
            records.scan(first_page(&table)).await.unwrap();
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, yields).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_drains_ends_a_slow_listing_and_another_node_goes_on_with_it() {
    let nodes = Nodes::start(3);
    let written = numbered(1000, &"v".repeat(1000));
    store(&connect(&nodes).await.records(), &bucket("default"), &written).await;
    // At this rate the listing would take ten minutes.
    nodes.terminate("node-1");
    let slow = ["--set", "background.rate_min_bytes_per_s=1024", "--set", "background.rate_max_bytes_per_s=1024"];
    nodes.restart_with("node-1", &slow);

    let mut listing = connect(&nodes).await.records().list_keys("default", Bytes::new());
    let mut keys = listing.next().await.unwrap().unwrap().keys;
    assert!(nodes.run_node_command("node-1", &["prestop"]).status.success());
    keys.extend(timeout(TIMEOUT, rest_of(listing)).await.unwrap().unwrap());
    keys.sort();
    assert_eq!(keys, Vec::from_iter(contents(&written).into_keys()));
    let pages = gauge(&nodes.http_address("node-1"), r#"dynamo_scan_pages_total{result="ok"}"#);
    assert!(pages < 20, "the slow node has read {pages} pages");
}
