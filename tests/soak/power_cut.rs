//! All nodes are killed at once during a load. When they are back, all acknowledged writes are there.

use std::{
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use dynamo_client::{Client, Config, Put};
use dynamo_test_cluster::{
    cluster::{Cluster, TIMEOUT},
    packages::write_records,
};
use dynamo_test_support::processes::output_of;

/// The nodes are killed when they have acknowledged so many writes.
const WRITES: usize = 2000;

/// The machine's package records, each as a line of JSON.
fn records() -> Vec<Bytes> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("packages.jsonl");
    write_records(&file);
    std::fs::read_to_string(file).unwrap().lines().map(|line| Bytes::from(line.to_owned())).collect()
}

/// Writes until it is stopped. Returns the numbers of the acknowledged records.
async fn write(cluster: &Cluster, records: Arc<[Bytes]>, stop: Arc<AtomicBool>, count: Arc<AtomicUsize>) -> Vec<usize> {
    let mut config = Config::new(cluster.endpoints());
    config.timeout = Duration::from_secs(2);
    let client = Client::connect(config).await.unwrap();
    let writers = (0..32).map(|writer| {
        let client = client.clone();
        let stop = stop.clone();
        let records = records.clone();
        let count = count.clone();
        tokio::spawn(async move {
            let mut acknowledged = Vec::new();
            for number in (writer..records.len()).step_by(32) {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                let put = Put::new("default", number.to_string(), records[number].clone());
                if client.put(put).await.is_ok() {
                    acknowledged.push(number);
                    count.fetch_add(1, Ordering::Relaxed);
                }
            }
            acknowledged
        })
    });
    let mut acknowledged = Vec::new();
    for writer in writers.collect::<Vec<_>>() {
        acknowledged.extend(writer.await.unwrap());
    }
    acknowledged
}

/// The numbers of the records that are missing or changed.
async fn missing(cluster: &Cluster, records: &[Bytes], acknowledged: &[usize]) -> Vec<usize> {
    let client = Client::connect(Config::new(cluster.endpoints())).await.unwrap();
    let mut missing = Vec::new();
    for number in acknowledged {
        let found = client.get("default", number.to_string(), None).await.unwrap();
        if found.values != [records[*number].clone()] {
            missing.push(*number);
        }
    }
    missing
}

/// Only the processes are killed, so the operating system keeps what it has. All three durabilities promise to survive
/// that.
fn nothing_acknowledged_is_lost(durability: &str) {
    let records: Arc<[Bytes]> = records().into();
    let cluster = Cluster::start(5, &["--zones", "3", "--durability", durability]);
    let nodes = ["node-1", "node-2", "node-3", "node-4", "node-5"];
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let count = Arc::new(AtomicUsize::new(0));
    let acknowledged = runtime.block_on(async {
        let writing = write(&cluster, records.clone(), stop.clone(), count.clone());
        let cutting = async {
            let enough = async {
                while count.load(Ordering::Relaxed) < WRITES {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            tokio::time::timeout(TIMEOUT, enough).await.expect("the nodes acknowledge writes");
            tokio::task::block_in_place(|| cluster.kill_at_once(&nodes));
            stop.store(true, Ordering::Relaxed);
        };
        tokio::join!(writing, cutting).0
    });
    assert!(acknowledged.len() < records.len(), "all was written before the nodes were killed");
    nodes.iter().for_each(|node| cluster.restart(node));
    let missing = runtime.block_on(missing(&cluster, &records, &acknowledged));
    let lost = missing.len();
    let of = acknowledged.len();
    println!("{durability}: {of} writes were acknowledged before all nodes were killed");
    assert!(missing.is_empty(), "{lost} of {of} acknowledged writes are lost: {missing:?}");
}

#[test]
fn every_write_acknowledged_after_fsync_survives_the_loss_of_all_nodes_at_once() {
    nothing_acknowledged_is_lost("fsync");
}

#[test]
fn every_write_acknowledged_after_one_fsync_survives_the_loss_of_all_nodes_at_once() {
    nothing_acknowledged_is_lost("one-fsync");
}

#[test]
fn every_write_acknowledged_from_buffers_survives_the_loss_of_all_processes_at_once() {
    nothing_acknowledged_is_lost("interval");
}

#[test]
fn a_bench_counts_what_nobody_answers_as_errors() {
    let cluster = Cluster::start(3, &["--zones", "3"]);
    let line = ["bench", "--no-preload", "--keys", "100", "--concurrency", "8", "--duration", "8s", "-o", "json"];
    let bench = cluster.command(&line).stdout(Stdio::piped()).spawn().unwrap();
    cluster.until("it writes", || {
        let status = cluster.json(&["status"]);
        status["nodes"].as_array().unwrap().iter().any(|node| node["keys"].as_u64() > Some(0))
    });
    cluster.kill_at_once(&["node-1", "node-2", "node-3"]);
    let found: serde_json::Value = serde_json::from_slice(&output_of(bench).stdout).unwrap();
    assert!(found["errors"].as_u64() >= Some(8), "{found}");
}
