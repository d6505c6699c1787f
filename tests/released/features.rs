//! Tables, scans and the deletion of buckets beside release 0.1.0, which knows none of them.

use std::process::Output;

use dynamo_client::{Client, Code, Config, Routing};
use dynamo_test_cluster::{
    nodes::Nodes,
    scans::{bucket, first_page, record},
    tables::{self, TABLE},
};
use dynamo_wire::v1::{Coverage, DeleteRequest, GetRequest, PutRequest, kv_client::KvClient};
use tokio::runtime::Runtime;

use super::stand_in;

fn run(nodes: &Nodes, line: &str) -> Output {
    nodes.run(&line.split(' ').collect::<Vec<_>>())
}

/// Repeats a command until it is refused with these words. It must never succeed.
fn until_refused(nodes: &Nodes, line: &str, says: &str) {
    let code = if line.starts_with("node join") { 3 } else { 2 };
    nodes.until(&format!("{line} says {says}"), || {
        let output = run(nodes, line);
        assert!(!output.status.success(), "{line}: {output:?}");
        output.status.code() == Some(code) && String::from_utf8_lossy(&output.stderr).contains(says)
    });
}

/// The version of the ring configuration, which rises when the cluster switches a feature on.
fn ring_version(nodes: &Nodes) -> u64 {
    nodes.until_settled();
    nodes.json(&["ring", "status"]).unwrap()["version"].as_u64().unwrap()
}

#[test]
fn features_begin_when_all_nodes_know_them_and_keep_older_nodes_out_from_then_on() {
    let (nodes, runtime) = (Nodes::start(3), Runtime::new().unwrap());
    nodes.ok(&["bucket", "create", "b"]);
    nodes.ok(&["put", "k", "old", "--bucket", "b", "-w", "3"]);
    let before = ring_version(&nodes);

    let old = stand_in::before(&runtime, &nodes.endpoint("node-1"));
    until_refused(&nodes, &format!("put k v --if-absent --via-endpoint --endpoint {old}"), "nothing was done");
    assert_eq!(run(&nodes, "get k").status.code(), Some(1));
    // With a majority of new nodes, and without one.
    for (number, names) in [(3, "node-3"), (2, "node-2, node-3")] {
        nodes.kill(&format!("node-{number}"));
        stand_in::introduce(&runtime, &nodes, number);
        for asked in [&nodes.endpoint("node-1"), &old] {
            let says = format!("upgrade {names} first");
            for line in ["bucket create t --mode table", "bucket delete b --yes"] {
                until_refused(&nodes, &format!("{line} --via-endpoint --endpoint {asked}"), &says);
            }
            runtime.block_on(scans_are_refused_at_once(asked, &says));
        }
    }
    nodes.restart("node-2");
    nodes.restart("node-3");
    nodes.until("the keys are listed", || run(&nodes, "list --bucket b").stdout == b"k\n");
    // Neither those refusals nor a deletion that is not confirmed switch a feature on.
    until_refused(&nodes, "bucket delete b", "has 1 key");
    until_refused(&nodes, "bucket describe t", "there is no bucket");
    assert_eq!(ring_version(&nodes), before);

    tables::create(&nodes);
    runtime.block_on(an_old_client_loses_no_update(&nodes));
    let with_tables = ring_version(&nodes);
    assert!(with_tables > before);
    stand_in::introduce(&runtime, &nodes, 4);
    until_refused(&nodes, "node join node-4 --yes", "node-4 runs a release without tables");

    nodes.until("the bucket is deleted", || run(&nodes, "bucket delete b --yes").status.success());
    assert!(ring_version(&nodes) > with_tables);
    stand_in::introduce(&runtime, &nodes, 5);
    until_refused(&nodes, "node join node-5 --yes", "node-5 runs a release that can't delete buckets");
    nodes.ok(&["bucket", "create", "b", "--mode", "last-write-wins"]);
    runtime.block_on(an_old_client_uses_a_bucket_that_was_created_again(&nodes));
}

async fn scans_are_refused_at_once(endpoint: &str, says: &str) {
    let config = Config { routing: Routing::Server, ..Config::new(vec![endpoint.to_owned()]) };
    let client = Client::connect(config).await.unwrap();
    let records = client.records().on_wait(|error| panic!("the client waits: {error}"));
    for error in [
        records.describe(Coverage::BestEffort).await.err(),
        records.scan(first_page(&bucket("default"))).await.err(),
        records.list_keys("", bytes::Bytes::new()).next().await.err(),
        records.store(&bucket("default"), vec![record("l", &["v"])], false).await.err(),
    ] {
        let error = error.expect("the call is refused");
        assert!(error.code == Code::InvalidArgument && error.message.contains(says), "{error}");
    }
}

/// A client of 0.1.0 has only gets, puts and deletes, and passes on the contexts that it got.
async fn an_old_client_loses_no_update(nodes: &Nodes) {
    let mut kv = KvClient::new(stand_in::channel(&nodes.endpoint("node-1")));
    let (bucket, key) = (TABLE.to_owned(), bytes::Bytes::from("k"));
    let get = GetRequest { bucket: bucket.clone(), key: key.clone(), ..GetRequest::default() };
    let put = |value: &'static str, context| PutRequest {
        bucket: bucket.clone(),
        key: key.clone(),
        value: value.into(),
        context,
        ..PutRequest::default()
    };
    let stale = kv.put(put("1", bytes::Bytes::new())).await.unwrap().into_inner().context;
    assert_eq!(nodes.ok(&["put", "k", "--add", "1", "--bucket", TABLE]), "2\n");
    let refusal = kv.put(put("7", stale)).await.unwrap_err();
    assert!(refusal.message().contains("has changed"), "{refusal}");
    let found = kv.get(get.clone()).await.unwrap().into_inner();
    assert_eq!(found.values, ["2"]);
    let context = kv.put(put("3", found.context)).await.unwrap().into_inner().context;
    kv.delete(DeleteRequest { bucket, key, context, ..DeleteRequest::default() }).await.unwrap();
    let missing = kv.get(get).await.unwrap().into_inner();
    assert!(missing.values.is_empty());
}

async fn an_old_client_uses_a_bucket_that_was_created_again(nodes: &Nodes) {
    let mut kv = KvClient::new(stand_in::channel(&nodes.endpoint("node-3")));
    let get = GetRequest { bucket: "b".into(), key: "k".into(), ..GetRequest::default() };
    assert!(kv.get(get.clone()).await.unwrap().into_inner().values.is_empty());
    let put = PutRequest { bucket: "b".into(), key: "k".into(), value: "new".into(), ..PutRequest::default() };
    kv.put(put).await.unwrap();
    assert_eq!(kv.get(get).await.unwrap().into_inner().values, ["new"]);
}
