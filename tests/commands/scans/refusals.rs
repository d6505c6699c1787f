//! Requests that make no sense, and too many calls at once.

use bytes::Bytes;
use dynamo_client::{Code, Records, Stored};
use dynamo_test_cluster::{
    nodes::Nodes,
    scans::{bucket, connect, connect_to, endpoint, first_page, record, refused, rest_of, without_retries},
};
use dynamo_wire::{
    CLUSTER_METADATA, KNOWN_MAX, NODE_METADATA, PEER_PROTOCOL, PROTOCOL_METADATA, TARGET_METADATA,
    v1::{
        Bucket, Dataset, DynamoDbTable, ListKeysRequest, Record, ScanMessage, ScanRequest,
        records_client::RecordsClient, scan_peer_client::ScanPeerClient,
    },
};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn rubbish_is_refused_with_a_reason_and_the_node_goes_on() {
    let nodes = Nodes::start_with(3, &json!({ "limits": { "value_bytes": 1024, "message_bytes": 1 << 20 } }));
    let records = connect(&nodes).await.records();
    bad_scans(&records).await;
    bad_datasets(&records).await;
    bad_records(&records).await;
    bad_cursors(&nodes).await;
    bad_questions(&nodes).await;
    too_many_listings(&nodes).await;
    assert_eq!(rest_of(records.list_keys("", Bytes::new())).await.unwrap(), ["good"]);
}

async fn bad_scans(records: &Records) {
    let good = || first_page(&bucket("default"));
    for (request, says) in [
        (ScanRequest::default(), "names no bucket"),
        (ScanRequest { partition: 64, ..good() }, "no partition 64"),
        (ScanRequest { partition: u32::MAX, ..good() }, "no partition"),
        (ScanRequest { after: "rubbish".into(), ..good() }, "cursor"),
        (ScanRequest { until: "r".into(), ..good() }, "cursor"),
        (ScanRequest { known: vec![0; KNOWN_MAX + 1], ..good() }, "known records"),
        (ScanRequest { coverage: 9, ..good() }, "coverage"),
        (ScanRequest { datasets: vec![bucket("default"); 2], ..good() }, "twice"),
    ] {
        refused(records.scan(request).await, Code::InvalidArgument, says);
    }
}

async fn bad_datasets(records: &Records) {
    let table = || {
        Dataset::from(DynamoDbTable {
            name: "absent".to_owned(),
            id: 1,
            definition: "{".to_owned(),
            regions: Vec::new(),
        })
    };
    for (dataset, code, says) in [
        (Dataset::default(), Code::InvalidArgument, "no bucket or table"),
        (bucket("absent"), Code::UnknownBucket, "absent"),
        (table(), Code::UnknownBucket, "absent"),
    ] {
        refused(records.scan(first_page(&dataset)).await, code, says);
        refused(records.store(&dataset, vec![record("k", &["v"])], false).await, code, says);
    }
    refused(records.list_keys("absent", Bytes::new()).next().await, Code::UnknownBucket, "absent");
    let of_a_later_release = Bucket { name: "b".to_owned(), mode: 9, ..Bucket::default() };
    for dataset in [Dataset::default(), bucket("no name"), of_a_later_release.into(), table()] {
        assert_eq!(records.create(dataset).await.unwrap_err().code, Code::InvalidArgument);
    }
}

async fn bad_records(records: &Records) {
    let default = bucket("default");
    refused(records.store(&default, vec![record("k", &["v"]); 2], false).await, Code::InvalidArgument, "same key");
    let batch = vec![
        record("", &["v"]),
        record("large", &["small", &"v".repeat(1025)]),
        record("beyond a message", &[&"v".repeat(20 << 20)]),
        Record { sort_key: "s".into(), ..record("sorted", &["v"]) },
        Record { context: "rubbish".into(), ..record("context", &["v"]) },
        record("good", &["v"]),
    ];
    let results = records.store(&default, batch, false).await.unwrap();
    let results: Vec<_> = results.into_iter().map(|result| result.map_err(|error| error.code)).collect();
    assert_eq!(results[..4], [Err(Code::InvalidArgument); 4]);
    assert_eq!(results[4..], [Err(Code::BadContext), Ok(Stored::Written)]);
}

async fn bad_cursors(nodes: &Nodes) {
    let mut node = RecordsClient::new(endpoint(&nodes.endpoint("node-1")).connect_lazy());
    for cursor in ["r", "rubbish", "\0\0rubbish"] {
        let request = ListKeysRequest { cursor: cursor.into(), ..ListKeysRequest::default() };
        let status = async { node.list_keys(request).await?.into_inner().message().await }.await.unwrap_err();
        assert!(status.message().contains("the cursor is damaged"), "{status}");
    }
}

async fn bad_questions(nodes: &Nodes) {
    let status = connect(nodes).await.status().await.unwrap();
    let asked = status.nodes[0].id.as_str();
    let other = status.nodes[1].id.as_str();
    let mut peer = ScanPeerClient::new(endpoint(&nodes.peer_address("node-1")).connect_lazy());
    for (cluster, target, says) in
        [("theirs", asked, "belongs to cluster"), ("ours", other, "looks for"), ("ours", asked, "can't be read")]
    {
        let mut request = tonic::Request::new(ScanMessage { body: "rubbish".into() });
        for (name, value) in [(CLUSTER_METADATA, cluster), (NODE_METADATA, other), (TARGET_METADATA, target)] {
            request.metadata_mut().insert(name, value.parse().unwrap());
        }
        request.metadata_mut().insert(PROTOCOL_METADATA, PEER_PROTOCOL.into());
        let status = peer.ask(request).await.unwrap_err();
        assert!(status.message().contains(says), "{status}");
    }
}

/// Listings whose reader has paused keep their places. They keep no scan out.
async fn too_many_listings(nodes: &Nodes) {
    let endpoint = endpoint(&nodes.endpoint("node-1"));
    let mut node = RecordsClient::new(endpoint.initial_stream_window_size(0).connect().await.unwrap());
    let mut paused = Vec::new();
    while let Ok(listing) = node.list_keys(ListKeysRequest::default()).await {
        paused.push(listing);
        assert!(paused.len() < 100, "the node takes any number of listings");
    }
    let client = connect_to(nodes, "node-1").await;
    refused(without_retries(&client).list_keys("", Bytes::new()).next().await, Code::Overloaded, "busy");
    client.records().scan(first_page(&bucket("default"))).await.unwrap();
    drop(paused);
    client.records().list_keys("", Bytes::new()).next().await.unwrap();
}
