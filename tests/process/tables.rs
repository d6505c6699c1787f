//! Conditions, counters and contexts, through the command, the library and gRPC.

use bytes::Bytes;
use dynamo_client::Client;
use dynamo_test_cluster::{
    nodes::Nodes,
    tables::{CREATE, TABLE, create, ok, refused, stderr, words},
};
use dynamo_wire::v1::{
    BatchGetRequest, BatchPutRequest, Bucket, CreateBucketRequest, GetRequest, PutRequest, WriteRequest,
    admin_client::AdminClient,
    batch_get_response::result::Result as Got,
    kv_client::KvClient,
    tables_client::TablesClient,
    write_request::{Change, Condition},
};
use serde_json::{Value, json};
use tonic::transport::{Channel, Endpoint};

#[test]
fn a_table_keeps_one_value_and_checks_conditions_for_every_kind_of_client() {
    let nodes = Nodes::start(3);
    create(&nodes);
    the_mode_is_fixed(&nodes);
    a_write_happens_only_if_its_condition_holds(&nodes);
    a_context_is_a_condition(&nodes);
    a_counter_counts(&nodes);
    wrong_usage_writes_nothing(&nodes);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::connect(nodes.client_config()).await.unwrap();
        concurrent_updates_lose_nothing(&client).await;
        a_large_value_keeps_its_condition(&client).await;
        let channel = Endpoint::from_shared(format!("http://{}", nodes.endpoint("node-2"))).unwrap().connect_lazy();
        batches_reach_the_table(&channel, &client).await;
        unclear_calls_are_refused(&channel, &client).await;
    });
}

fn the_mode_is_fixed(nodes: &Nodes) {
    assert!(nodes.ok(CREATE).contains("was there already"));
    assert_eq!(nodes.json(&["bucket", "describe", TABLE]).unwrap()["mode"], "table");
    refused(&nodes.run(&["bucket", "create", TABLE, "--strict"]), 2, "other settings (table");
    refused(&nodes.run(&["bucket", "create", "default", "--mode", "table"]), 2, "other settings (siblings");
    refused(&nodes.run(&["bucket", "create", "u", "--mode", "table", "-w", "1"]), 2, "leave R and W out");
}

fn a_write_happens_only_if_its_condition_holds(nodes: &Nodes) {
    let run = |line: &str| nodes.run(&words(line));
    let first = ok(nodes, "put lock alice --if-absent");
    refused(&run("put lock bob --if-absent"), 4, &first);
    let got = run("get lock");
    assert_eq!((&got.stdout[..], stderr(&got)), (&b"alice\n"[..], format!("version: {first}\n")));
    let second = ok(nodes, &format!("put lock bob --if-version {first}"));
    assert_eq!(nodes.json(&words("get lock")).unwrap()["version"], second);

    let late = run(&format!("put lock carol --if-version {first} -o json"));
    refused(&late, 4, "nothing was changed");
    let expected = json!({ "key": "lock", "bucket": TABLE, "applied": false, "version": second });
    assert_eq!(serde_json::from_slice::<Value>(&late.stdout).unwrap(), expected);
    refused(&run(&format!("put other v --if-version {second}")), 2, "another key");

    refused(&run(&format!("delete lock --if-version {first}")), 4, &second);
    assert_eq!(ok(nodes, &format!("delete lock --if-version {second}")), "deleted lock");
    refused(&run(&format!("put lock v --if-version {second}")), 4, "is not there");
    assert_ne!(ok(nodes, "put lock alice --if-absent"), first);
}

fn a_context_is_a_condition(nodes: &Nodes) {
    let absent: Value = serde_json::from_slice(&nodes.run(&words("get k -o json")).stdout).unwrap();
    let create = format!("put k a --context {}", absent["context"].as_str().unwrap());
    let written = ok(nodes, &create);
    refused(&nodes.run(&words(&create)), 2, "has changed");
    ok(nodes, "put k b");
    refused(&nodes.run(&words(&format!("delete k --context {written}"))), 2, "has changed");
    assert_eq!(ok(nodes, "get k"), "b");
    ok(nodes, "delete k");
    refused(&nodes.run(&words("get k")), 1, "is not there");
}

fn a_counter_counts(nodes: &Nodes) {
    assert_eq!(ok(nodes, "put visits --add 5"), "5");
    assert_eq!(nodes.json(&words("put visits --add -7")).unwrap()["value"], -2);
    refused(&nodes.run(&words(&format!("put visits --add {}", i64::MIN))), 2, "64 bits");
    refused(&nodes.run(&words("put lock --add 1")), 2, "no whole number");
    assert_eq!(ok(nodes, "get visits"), "-2");
}

fn wrong_usage_writes_nothing(nodes: &Nodes) {
    refused(&nodes.run(&["put", "w", "v", "--if-absent"]), 2, "need a table");
    refused(&nodes.run(&["get", "w"]), 1, "is not there");
    for (line, code, says) in [
        ("put w v --if-version=", 2, "no version"),
        ("put w v --if-version null", 2, "no version"),
        ("put w v --add 1", 2, "cannot be used with"),
        ("put w v -w 3", 2, "leave W out"),
        ("put  v --if-absent", 2, "the key is empty"),
        ("get w", 1, "is not there"),
    ] {
        refused(&nodes.run(&words(line)), code, says);
    }
}

async fn concurrent_updates_lose_nothing(client: &Client) {
    let append = |values: Vec<Bytes>| [&values.concat()[..], b"x"].concat().into();
    let updates = futures_util::future::join_all((0..12).map(|_| client.update(TABLE, "list", append))).await;
    assert!(updates.iter().all(Result::is_ok), "{updates:?}");
    assert_eq!(client.get(TABLE, "list", None).await.unwrap().values, ["x".repeat(12)]);
}

async fn a_large_value_keeps_its_condition(client: &Client) {
    let put = |bytes| client.put_if_absent(TABLE, "large", vec![7; bytes]);
    assert!(put((1 << 20) + 1).await.unwrap_err().message.contains("limits.value_bytes"));
    assert!(put(1 << 20).await.unwrap().applied);
    assert!(!put(1 << 19).await.unwrap().applied);
    assert_eq!(client.get(TABLE, "large", None).await.unwrap().values[0].len(), 1 << 20);
}

async fn batches_reach_the_table(channel: &Channel, client: &Client) {
    let mut kv = KvClient::new(channel.clone());
    let put = PutRequest { bucket: TABLE.into(), key: "batch".into(), value: "1".into(), ..Default::default() };
    kv.batch_put(BatchPutRequest { puts: vec![put] }).await.unwrap();
    assert_eq!(client.add(TABLE, "batch", 1).await.unwrap().value, 2);
    let gets = vec![GetRequest { bucket: TABLE.into(), key: "batch".into(), r: 0 }];
    let results = kv.batch_get(BatchGetRequest { gets }).await.unwrap().into_inner().results;
    assert!(matches!(&results[0].result, Some(Got::Found(found)) if found.values == ["2"]), "{results:?}");
}

async fn unclear_calls_are_refused(channel: &Channel, client: &Client) {
    let put = || Some(Change::Put("v".into()));
    for (change, condition) in [
        (None, None),
        (Some(Change::Delete(false)), None),
        (Some(Change::Add(1)), Some(Condition::IfAbsent(true))),
        (put(), Some(Condition::IfAbsent(false))),
        (put(), Some(Condition::IfVersion(Bytes::new()))),
    ] {
        let request = WriteRequest { bucket: TABLE.into(), key: "unclear".into(), change, condition };
        let status = TablesClient::new(channel.clone()).write(request).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::InvalidArgument, "{status}");
    }
    assert_eq!(client.get(TABLE, "unclear", None).await.unwrap().version(), None);
    let request = CreateBucketRequest { bucket: Some(Bucket::table("u")) };
    let status = AdminClient::new(channel.clone()).create_bucket(request).await.unwrap_err();
    assert!(status.message().contains("Tables.Create"), "{status}");
}
