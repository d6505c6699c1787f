//! Fills, deletes and overwrites on small disks, with large and small items, indexes and streams. Each time the cluster
//! becomes writable again by deletions alone, no disk runs out of space, and no item is lost.
//!
//! The seed chooses the tables, the items and the deletions. `DYNAMO_TEST_SEEDS` names other seeds, with spaces between
//! them.

use std::{
    collections::BTreeMap,
    env,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use dynamo_test_cluster::{
    api::call_at,
    cluster::{Cluster, dynamo},
    http::Response,
};
use dynamo_test_support::random::SeededRng;
use serde_json::{Value, json};

const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];
const ROUNDS: u64 = 3;
/// The cluster is full when it has refused a write this often in a row, with no compaction in between.
const REFUSALS: u32 = 15;
/// The last one lets deletions cost a stream its records, and keeps the wait for that below that of [`REFUSALS`].
const SETTINGS: [&str; 3] =
    ["storage.reserve_mib=16", "storage.memtable_mib=1", "dynamodb.stream_retention_min_ms=1000"];

fn on_small_disks(dir: &Path) -> Command {
    let mount = |node| format!("mkdir -p \"$0/{node}\" && mount -t tmpfs -o size=80m tmpfs \"$0/{node}\" && ");
    let mut command = Command::new("unshare");
    let script = NODES.map(mount).concat() + "exec \"$@\"";
    command.args(["-rm", "sh", "-c", &script]).arg(dir.join("nodes")).arg(dynamo());
    command
}

/// The seed and the size of an item's value.
#[derive(Clone, Copy)]
struct Content(u64, usize);

impl Content {
    /// Its text can't be compressed.
    fn item(self, key: u64) -> Value {
        let mut rng = SeededRng(self.0);
        let text: String = (0..self.1 / 16).map(|_| format!("{:016x}", rng.draw())).collect();
        json!({ "k": { "N": key.to_string() }, "g": { "N": (self.0 % 1000).to_string() }, "v": { "S": text } })
    }
}

struct Table {
    name: String,
    /// The share of its items that are small, in percent.
    small: u64,
    /// What each item may be. It has several contents while a write to it has had no clear answer.
    items: BTreeMap<u64, Vec<Option<Content>>>,
}

struct Soak {
    cluster: Cluster,
    address: String,
    disks: Vec<PathBuf>,
    rng: SeededRng,
    tables: Vec<Table>,
}

impl Drop for Soak {
    /// The cluster can't show the logs, because they are in its namespace.
    fn drop(&mut self) {
        for disk in self.disks.iter().filter(|_| std::thread::panicking()) {
            let log = std::fs::read_to_string(disk.join("log")).unwrap_or_default();
            log.lines()
                .filter(|line| ["dynamo_store", "dynamo_engine", "ERROR"].iter().any(|word| line.contains(word)))
                .for_each(|line| println!("{line}"));
        }
    }
}

impl Soak {
    fn start(seed: u64) -> Soak {
        let flags: Vec<_> =
            SETTINGS.iter().flat_map(|setting| ["--set", setting]).chain(["--partitions", "8"]).collect();
        let cluster = Cluster::start_prepared(3, &flags, on_small_disks);
        let address = cluster.described()["nodes"][0]["dynamodb"].as_str().unwrap().replace("http://", "");
        // The test is outside of the cluster's namespace.
        let disk = |node| format!("/proc/{}/root{}/nodes/{node}", cluster.pid(node), cluster.dir().display()).into();
        Soak { disks: NODES.map(disk).into(), cluster, address, rng: SeededRng(seed), tables: Vec::new() }
    }

    /// `None` if the cluster can't do it now.
    fn try_call(&self, operation: &str, request: &Value) -> Option<Value> {
        for disk in &self.disks {
            assert!(rustix::fs::statvfs(disk).unwrap().f_bavail > 0, "{} has run out of space", disk.display());
        }
        let Response { status, body, .. } = call_at(&self.address, operation, request);
        let is_for_now =
            status >= 500 || body.contains("ThrottlingException") || body.contains("ThroughputExceededException");
        // An earlier try has done it.
        let is_done = match operation {
            "CreateTable" => body.contains("ResourceInUse"),
            "DeleteTable" => body.contains("ResourceNotFound"),
            _ => false,
        };
        assert!(is_for_now || is_done || status == 200, "{operation}: {status} {body}");
        if is_for_now { None } else { Some(body.parse().unwrap()) }
    }

    fn call(&self, operation: &str, request: &Value) -> Value {
        let mut response = None;
        self.cluster.until(operation, || {
            response = self.try_call(operation, request);
            response.is_some()
        });
        response.unwrap()
    }

    fn create_table(&mut self, name: String, kind: u64) {
        let key = |name| json!([{ "AttributeName": name, "KeyType": "HASH" }]);
        let number = |name| json!({ "AttributeName": name, "AttributeType": "N" });
        let mut table = json!({ "TableName": name, "BillingMode": "PAY_PER_REQUEST", "KeySchema": key("k") });
        table["AttributeDefinitions"] = json!([number("k")]);
        if let Some(projection) = ["KEYS_ONLY", "ALL"].get(kind as usize) {
            table["AttributeDefinitions"] = json!([number("k"), number("g")]);
            let projection = json!({ "ProjectionType": projection });
            table["GlobalSecondaryIndexes"] =
                json!([{ "IndexName": "by-g", "KeySchema": key("g"), "Projection": projection }]);
        } else if kind == 2 {
            table["StreamSpecification"] = json!({ "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" });
        }
        self.call("CreateTable", &table);
        let status = || self.call("DescribeTable", &json!({ "TableName": name }))["Table"]["TableStatus"].take();
        self.cluster.until("the table is active", || status() == "ACTIVE");
        let small = self.rng.pick(&[0, 50, 90, 100]).unwrap();
        println!("{name} is of kind {kind}, with {small} % small items");
        self.tables.push(Table { name, small, items: BTreeMap::new() });
    }

    /// Writes up to 25 items. Returns whether the cluster has taken all of them.
    fn try_write(&mut self, table: usize, changes: &[(u64, Option<Content>)]) -> bool {
        let request = |(key, content): &(u64, Option<Content>)| match content {
            Some(content) => json!({ "PutRequest": { "Item": content.item(*key) } }),
            None => json!({ "DeleteRequest": { "Key": { "k": { "N": key.to_string() } } } }),
        };
        let requests =
            json!({ "RequestItems": { &self.tables[table].name: changes.iter().map(request).collect::<Value>() } });
        let is_taken = self
            .try_call("BatchWriteItem", &requests)
            .is_some_and(|response| response["UnprocessedItems"] == json!({}));
        for (key, content) in changes {
            let possible = self.tables[table].items.entry(*key).or_insert_with(|| vec![None]);
            possible.retain(|_| !is_taken);
            possible.push(*content);
        }
        is_taken
    }

    fn nodes(&self) -> Vec<Value> {
        self.cluster.json(&["status"])["nodes"].as_array().unwrap().clone()
    }

    /// Repeats a write until it is taken, or the cluster is full and has nothing to compact.
    fn write(&mut self, table: usize, changes: &[(u64, Option<Content>)]) -> bool {
        let mut refusals = 0;
        for _ in 0..600 {
            if self.try_write(table, changes) {
                return true;
            }
            let is_busy =
                |node: &Value| ["waiting", "running"].iter().any(|phase| node["compaction"]["phase"] == *phase);
            let nodes = self.nodes();
            let is_full = nodes.iter().any(|node| node["disk"] == "full") && !nodes.iter().any(is_busy);
            refusals = if is_full { refusals + 1 } else { 0 };
            if refusals == REFUSALS {
                return false;
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        panic!("a write is neither taken nor refused for good: {:#?}", self.nodes());
    }

    /// Puts new items, and overwrites old ones in this share of the writes. Returns whether the cluster has taken them.
    fn put(&mut self, overwrites: u64) -> bool {
        let table = self.rng.index(self.tables.len());
        let count = self.tables[table].items.len() as u64;
        let is_small = self.rng.percent(self.tables[table].small);
        let first = if self.rng.percent(overwrites) { self.rng.below(count + 1) } else { count };
        let (items, least, more) = if is_small { (25, 500, 3_000) } else { (3, 5_000, 200_000) };
        let content = |key| (key, Some(Content(self.rng.draw(), least + self.rng.index(more))));
        let changes: Vec<_> = (first..first + items).map(content).collect();
        self.write(table, &changes)
    }

    /// Deletes at least half of each table.
    fn delete(&mut self) {
        for table in (0..self.tables.len()).rev() {
            let share = self.rng.pick(&[None, Some(55), Some(80), Some(100)]).unwrap();
            println!("deleting {share:?} % of {}", self.tables[table].name);
            let Some(share) = share else {
                self.call("DeleteTable", &json!({ "TableName": self.tables[table].name }));
                self.tables.remove(table);
                continue;
            };
            let keys = self.tables[table].items.iter().filter(|(_, possible)| possible.iter().any(Option::is_some));
            let mut keys: Vec<_> = keys.map(|(key, _)| (self.rng.draw(), *key)).collect();
            keys.sort_unstable();
            keys.truncate(keys.len() * share / 100);
            for keys in keys.chunks(10) {
                let changes: Vec<_> = keys.iter().map(|(_, key)| (*key, None)).collect();
                assert!(self.write(table, &changes), "deletions are refused for good: {:#?}", self.nodes());
            }
        }
    }

    fn check(&self, Table { name, items, .. }: &Table) {
        let mut found = BTreeMap::new();
        let mut scan = json!({ "TableName": name, "ConsistentRead": true });
        loop {
            let mut page = self.call("Scan", &scan);
            let with_key = |item: &Value| (item["k"]["N"].as_str().unwrap().parse::<u64>().unwrap(), item.clone());
            found.extend(page["Items"].as_array().unwrap().iter().map(with_key));
            scan["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
            if scan["ExclusiveStartKey"].is_null() {
                break;
            }
        }
        for (key, possible) in items {
            let item = found.remove(key);
            assert!(possible.iter().any(|content| content.map(|content| content.item(*key)) == item), "{name}: {key}");
        }
        assert!(found.is_empty());
    }

    fn round(&mut self, round: u64) {
        // Two rounds have all four kinds of tables.
        for kind in [round % 2, 2 + round % 2] {
            self.create_table(format!("table-{round}-{kind}"), kind);
        }
        let writes = (0..).take_while(|_| self.put(10)).count();
        println!("full after {writes} writes");
        self.delete();
        self.cluster.until("each disk takes writes again", || self.nodes().iter().all(|node| node["disk"] == "ok"));
        if !self.tables.is_empty() {
            // These also bring deleted items back, so they may fill the disks again.
            assert!((0..30).take_while(|_| self.put(100)).count() > 0, "overwrites are refused: {:#?}", self.nodes());
        }
        self.tables.iter().for_each(|table| self.check(table));
    }
}

#[test]
fn a_cluster_with_full_disks_always_becomes_writable_by_deletions_alone() {
    for seed in env::var("DYNAMO_TEST_SEEDS").unwrap_or_else(|_| "1 2".into()).split_whitespace() {
        println!("seed {seed}");
        let mut soak = Soak::start(seed.parse().unwrap());
        (0..ROUNDS).for_each(|round| soak.round(round));
        let nodes = soak.nodes();
        assert!(nodes.iter().all(|node| node["compaction"]["failed"] == 0), "{nodes:#?}");
    }
}
