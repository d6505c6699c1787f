//! The clients of an upgrade: of buckets, of a table and of the DynamoDB API. None of their requests may fail.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};

use dynamo_client::{Client, Config, Put};
use dynamo_test_cluster::{cluster::TIMEOUT, counters::Counters, nodes::Nodes, released::api::Api};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

/// How many more writes must be acknowledged in each state of the cluster.
const ENOUGH: usize = 40;

/// Leaves the processor to the nodes that restart, and keeps the backups small.
pub const PAUSE: Duration = Duration::from_millis(50);

const STRICT: &str = "strict";
/// The DynamoDB table.
const ITEMS: &str = "Items";

/// Shared by the test and the clients.
#[derive(Default)]
struct Progress {
    stop: AtomicBool,
    written: AtomicUsize,
    items: AtomicUsize,
}

/// What a client has written, and which of its requests failed. Each key's value is its own name.
#[derive(Default)]
struct ClientReport {
    written: Vec<String>,
    failed: Vec<String>,
}

/// Writes one key after the other. After each write, reads the first key and one from the middle again.
async fn write_and_read(config: Config, bucket: &'static str, name: String, progress: Arc<Progress>) -> ClientReport {
    let client = Client::connect(config).await.expect("the nodes are up");
    let mut report = ClientReport::default();
    for number in 0.. {
        if progress.stop.load(Ordering::Relaxed) {
            break;
        }
        let key = format!("{name}-{number}");
        if let Err(error) = client.put(Put::new(bucket, key.clone(), key.clone())).await {
            report.failed.push(format!("put {key}: {error}"));
            continue;
        }
        report.written.push(key);
        progress.written.fetch_add(1, Ordering::Relaxed);
        tokio::time::sleep(PAUSE).await;
        for key in [&report.written[0], &report.written[report.written.len() / 2]] {
            match client.get(bucket, key.clone(), None).await {
                // Only a strict bucket promises that a read finds each acknowledged write at once.
                Ok(found) if found.values == [key.as_bytes()] || bucket != STRICT => {}
                Ok(found) => report.failed.push(format!("get {key}: found {:?}", found.values)),
                Err(error) => report.failed.push(format!("get {key}: {error}")),
            }
        }
    }
    report
}

/// Writes items through each node in turn, and reads them through the next. Returns how many it has written.
fn write_and_read_items(api: &Api, progress: &Progress) -> usize {
    let mut number = 0;
    while !progress.stop.load(Ordering::Relaxed) {
        api.call(number, "PutItem", &json!({ "TableName": ITEMS, "Item": item(number) }));
        for read in [number, number / 2] {
            check_item(api, number + 1, read);
        }
        number += 1;
        std::thread::sleep(PAUSE);
        progress.items.store(number, Ordering::Relaxed);
    }
    number
}

fn item(number: usize) -> Value {
    json!({ "id": { "N": number.to_string() } })
}

fn check_item(api: &Api, node: usize, number: usize) {
    let request = json!({ "TableName": ITEMS, "Key": item(number), "ConsistentRead": true });
    assert_eq!(api.call(node, "GetItem", &request)["Item"], item(number));
}

/// The running clients.
pub struct Load {
    runtime: Runtime,
    progress: Arc<Progress>,
    clients: Vec<(&'static str, tokio::task::JoinHandle<ClientReport>)>,
    pub counters: Counters,
    api: Api,
    items: JoinHandle<usize>,
}

impl Load {
    /// Creates what the clients use, and starts them.
    pub fn start(nodes: &Nodes, api: Api) -> Self {
        nodes.ok(&["bucket", "create", STRICT, "--strict"]);
        let table = json!({
            "TableName": ITEMS, "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "N" }],
            "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        });
        api.call(0, "CreateTable", &table);
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let progress = Arc::new(Progress::default());
        let client = |(number, bucket): (usize, &'static str)| {
            let config = Config { timeout: TIMEOUT, ..nodes.client_config() };
            let work = write_and_read(config, bucket, format!("{bucket}-{number}"), progress.clone());
            (bucket, runtime.spawn(work))
        };
        let clients = ["default", STRICT, "default", STRICT].into_iter().enumerate().map(client).collect();
        let thread_api = api.clone();
        let thread_progress = progress.clone();
        let items = std::thread::spawn(move || write_and_read_items(&thread_api, &thread_progress));
        Self { runtime, progress, clients, counters: Counters::start(nodes, TIMEOUT), api, items }
    }

    /// Waits until the clients have gone on for a while, and each node has taken an item.
    pub fn go_on(&self, nodes: &Nodes) {
        let counts = || [&self.progress.written, &self.progress.items].map(|count| count.load(Ordering::Relaxed));
        let [written, items] = counts();
        nodes.until("clients go on", || {
            assert!(!self.items.is_finished(), "the client of the DynamoDB API has failed");
            let now = counts();
            now[0] >= written + ENOUGH && now[1] > items + nodes.names().len()
        });
        self.counters.go_on(nodes, "in an upgrade");
    }

    /// Stops the clients. No request may have failed, and all that they have written must be there.
    pub fn end(self, nodes: &Nodes) {
        self.progress.stop.store(true, Ordering::Relaxed);
        assert_eq!(self.counters.end(), []);
        let mut reports: Vec<(&str, ClientReport)> = Vec::new();
        for (bucket, client) in self.clients {
            reports.push((bucket, self.runtime.block_on(client).unwrap()));
        }
        let failed: Vec<&String> = reports.iter().flat_map(|(_, report)| &report.failed).collect();
        assert!(failed.is_empty(), "{} failed: {failed:#?}", failed.len());

        let items = self.items.join().unwrap();
        let count = json!({ "TableName": ITEMS, "Select": "COUNT", "ConsistentRead": true });
        assert_eq!(self.api.call(0, "Scan", &count)["Count"], items);
        nodes.until_hints_drained();
        self.runtime.block_on(async {
            let client = Client::connect(nodes.client_config()).await.unwrap();
            for (bucket, report) in reports {
                for key in report.written {
                    let found = client.get(bucket, key.clone(), None).await.unwrap();
                    assert_eq!(found.values, [key.as_bytes()], "{bucket} {key}");
                }
            }
        });
    }
}
