//! The disk space of deleted data comes back without further writes, at one replica after the other.

use std::{fs, path::Path};

use dynamo_test_cluster::{
    api::call_at,
    http,
    nodes::Nodes,
    pki::{Authority, Pki},
    tables,
};
use serde_json::{Value, json};

const MIB: u64 = 1 << 20;
const ALL: [&str; 3] = ["node-1", "node-2", "node-3"];
const ITEMS: usize = 192;
/// The items take 60 MiB together.
const ITEM_BYTES: usize = 320 << 10;

/// Repeats a call of the DynamoDB API until it succeeds, and returns its response.
fn call(nodes: &Nodes, operation: &str, request: &Value) -> Value {
    let mut response = http::Response::default();
    nodes.until(operation, || {
        response = call_at(&nodes.dynamodb_address("node-1"), operation, request);
        assert!(!(400..500).contains(&response.status), "{operation}: {response:?}");
        response.status == 200
    });
    response.body.parse().unwrap()
}

/// An item whose text can't be compressed.
fn item(number: usize, bytes: usize) -> Value {
    let mut state = number as u64;
    let letter = |_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        char::from(b'a' + ((state >> 33) % 26) as u8)
    };
    json!({ "k": { "N": number.to_string() }, "text": { "S": (0..bytes).map(letter).collect::<String>() } })
}

/// The bytes of all files below a folder. Files may vanish meanwhile.
fn bytes_below(folder: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_below(&entry.path()),
        found => found.map_or(0, |found| found.len()),
    };
    fs::read_dir(folder).into_iter().flatten().flatten().map(size).sum()
}

/// The times of the lines of a node's log that have these words.
fn times(nodes: &Nodes, name: &str, words: &str) -> Vec<String> {
    let log = nodes.log(name);
    log.lines().filter(|line| line.contains(words)).map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

fn settings() -> Value {
    json!({
        "dynamodb": { "listen": "$DYNAMODB", "auth": "none" },
        "storage": { "reserve_mib": 16, "memtable_mib": 8 },
        // On a busy machine the node that has the turn must not seem to be down.
        "gossip": { "interval_ms": 100, "down_after_ms": 60_000 },
    })
}

/// The items of the table that stays, small and large ones.
fn kept() -> impl Iterator<Item = Value> {
    (0..20).map(|number| item(number, number * 1000))
}

fn check_kept(nodes: &Nodes) {
    for item in kept() {
        let get = json!({ "TableName": "kept", "Key": { "k": item["k"] }, "ConsistentRead": true });
        assert_eq!(call(nodes, "GetItem", &get)["Item"], item);
    }
}

fn stored(nodes: &Nodes, name: &str) -> u64 {
    bytes_below(&nodes.data_dir(name).join("store/engine/keyspaces"))
}

fn until_in_files(nodes: &Nodes, names: &[&str]) {
    nodes.until("the data is in each node's files", || names.iter().all(|name| stored(nodes, name) > 40 * MIB));
}

fn fill_two_tables(nodes: &Nodes) {
    tables::create(nodes);
    for table in ["kept", "deleted"] {
        let definition = json!({
            "TableName": table, "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": [{ "AttributeName": "k", "AttributeType": "N" }],
            "KeySchema": [{ "AttributeName": "k", "KeyType": "HASH" }],
        });
        call(nodes, "CreateTable", &definition);
    }
    for item in kept() {
        call(nodes, "PutItem", &json!({ "TableName": "kept", "Item": item }));
    }
    for number in 0..ITEMS {
        call(nodes, "PutItem", &json!({ "TableName": "deleted", "Item": item(number, ITEM_BYTES) }));
    }
}

/// Returns when these nodes have given the deleted data's space back, one at a time.
fn until_compacted(nodes: &Nodes, compacting: &[&str]) {
    let all = |what, holds: &dyn Fn(&str) -> bool| nodes.until(what, || compacting.iter().all(|name| holds(name)));
    all("each node has compacted", &|name| nodes.log(name).contains("the compaction has ended"));
    all("the space is back", &|name| stored(nodes, name) < 10 * MIB);

    let [begins, ends] = ["begins", "ends"].map(|word| format!("the turn to compact {word}"));
    all("each turn has ended", &|name| times(nodes, name, &begins).len() == times(nodes, name, &ends).len());
    let of_node = |name: &&str| times(nodes, name, &begins).into_iter().zip(times(nodes, name, &ends));
    let mut turns: Vec<(String, String)> = compacting.iter().flat_map(of_node).collect();
    turns.sort();
    assert!(turns.len() >= compacting.len() && turns.windows(2).all(|pair| pair[0].1 <= pair[1].0), "{turns:#?}");
}

#[test]
fn replicas_take_turns_to_give_back_the_space_of_a_deleted_table() {
    let nodes = Nodes::start_with(3, &settings());
    let is_compressed = |name: &String| http::gauge(&nodes.http_address(name), "dynamo_store_compressed") == 1;
    nodes.until("each store is compressed", || nodes.names().iter().all(is_compressed));
    fill_two_tables(&nodes);
    until_in_files(&nodes, &ALL);
    call(&nodes, "DeleteTable", &json!({ "TableName": "deleted" }));
    until_compacted(&nodes, &ALL);
    check_kept(&nodes);
    let completed = |name| http::gauge(&nodes.http_address(name), "dynamo_compactions_total{result=\"completed\"}");
    nodes.until("the metrics count it", || ALL.into_iter().all(|name| completed(name) > 0));
    nodes.until("the status shows it", || {
        let Some(status) = nodes.json(&["status"]) else { return false };
        let mut shown = status["nodes"].as_array().unwrap().iter().map(|node| &node["compaction"]);
        shown.all(|value| {
            value["phase"] == "idle" && value["failed"] == 0 && value["reclaimed_bytes"].as_u64() > Some(0)
        })
    });
}

#[test]
fn replicas_take_turns_under_tls_to_give_back_the_space_of_a_deleted_bucket() {
    let pki = Pki::new(3, &Authority::new("ours"));
    let mut settings = settings();
    settings["tls"] = pki.settings(&json!({}))["tls"].take();
    let nodes = Nodes::start_for(3, &settings, Some(pki.caller("boss")));
    let run = |line: &str| nodes.until(line, || nodes.run(&line.split(' ').collect::<Vec<_>>()).status.success());
    run("bucket create large --mode last-write-wins");
    let records = crate::large_values::file_of(200);
    run(&format!("load {} --key-field id --bucket large --concurrency 2", records.path().display()));
    until_in_files(&nodes, &ALL);
    run("bucket delete large --yes");
    until_compacted(&nodes, &ALL);
}
