//! One node's disk is full: writes go to other nodes, reads work everywhere, and the node catches up when there is
//! space again. All disks are full: deletions go on.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use dynamo_test_cluster::{
    api::call,
    backups::{self, SMALL, small_cluster},
    cluster::{Cluster, dynamo},
    http,
    nodes::Nodes,
    user::{Running, User},
};
use dynamo_test_support::processes::{Signal, signal};
use serde_json::{Value, json};

const MIB: u64 = 1 << 20;

/// Starts the cluster in its own namespace, with node-1's folder on a file system of 300 MiB.
fn on_a_small_disk(dir: &Path) -> Command {
    with_a_small_disk_at(&dir.join("nodes/node-1"))
}

fn with_a_small_disk_at(dir: &Path) -> Command {
    let script = "mkdir -p \"$0\" && mount -t tmpfs -o size=300m tmpfs \"$0\" && exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["-rm", "sh", "-c", script]).arg(dir).arg(dynamo());
    command
}

fn disk_of_node_1(cluster: &Cluster) -> String {
    let status = cluster.json(&["status"]);
    let nodes = status["nodes"].as_array().unwrap();
    nodes.iter().find(|node| node["id"] == "node-1").unwrap()["disk"].as_str().unwrap().to_owned()
}

#[test]
fn a_node_whose_disk_is_full_refuses_writes_serves_reads_and_catches_up() {
    let flags = ["--zones", "3", "--set", "storage.reserve_mib=32"];
    let cluster = Cluster::start_prepared(3, &flags, on_a_small_disk);
    cluster.ok(&["bucket", "create", "strict", "-r", "1", "-w", "3", "--strict"]);
    cluster.ok(&["put", "before", "v"]);
    cluster.ok(&["put", "before", "v", "--bucket", "strict"]);

    let ballast = fill_node_1(&cluster);
    let node_1 = cluster.endpoint.clone();
    assert_eq!(cluster.ok(&["get", "before", "--endpoint", &node_1]).trim_end(), "v");
    cluster.ok(&["put", "meanwhile", "w", "--endpoint", &node_1]);
    let refused = cluster.run(&["put", "meanwhile", "w", "--bucket", "strict"]);
    let says = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(3), "{says}");
    assert!(says.contains("disk"), "{says}");

    std::fs::remove_file(&ballast).unwrap();
    cluster.until("the space is seen", || disk_of_node_1(&cluster) == "ok");
    cluster.until("a write to all three is taken", || {
        cluster.run(&["put", "after", "x", "--bucket", "strict"]).status.success()
    });
    cluster.until_hints_drained();
    cluster.kill("node-2");
    cluster.kill("node-3");
    cluster.until("node-1 has what it missed", || {
        let read = cluster.run(&["get", "meanwhile", "-r", "1", "--endpoint", &node_1]);
        read.status.success() && read.stdout.starts_with(b"w")
    });
}

/// The sum of a metric over all nodes.
fn total(cluster: &Cluster, metric: &str) -> u64 {
    let http_port = |endpoint: &String| endpoint.rsplit(':').next().unwrap().parse::<u16>().unwrap() + 2000;
    cluster.endpoints().iter().map(|endpoint| http::gauge(&format!("127.0.0.1:{}", http_port(endpoint)), metric)).sum()
}

#[test]
fn with_all_disks_at_their_reserve_deletions_succeed_and_puts_do_not() {
    let flags = ["--partitions", "8", "--set", "storage.reserve_mib=32"];
    let cluster = Cluster::start_prepared(3, &flags, |dir| with_a_small_disk_at(&dir.join("nodes")));
    let words = |line: &'static str| line.split(' ').collect::<Vec<_>>();
    let until_ok = |line| cluster.until(line, || cluster.run(&words(line)).status.success());
    let api = |operation, parameters: Value| {
        cluster.until(operation, || call(&cluster, operation, parameters.clone()).status == 200);
    };
    let key = |name: &str| json!({ "k": { "S": name } });
    let holds = |items: u64| {
        call(&cluster, "Scan", json!({ "ConsistentRead": true })).body.contains(&format!("\"Count\":{items},"))
    };
    let mut definition = json!({ "BillingMode": "PAY_PER_REQUEST", "DeletionProtectionEnabled": true });
    definition["AttributeDefinitions"] = json!([{ "AttributeName": "k", "AttributeType": "S" }]);
    definition["KeySchema"] = json!([{ "AttributeName": "k", "KeyType": "HASH" }]);
    api("CreateTable", definition.clone());
    ["single", "batch", "purged"].iter().for_each(|name| api("PutItem", json!({ "Item": key(name) })));
    let past = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() - 60;
    api("PutItem", json!({ "Item": { "k": { "S": "expired" }, "t": { "N": past.to_string() } } }));
    ["bucket create table --mode table", "bucket create strict --strict"].into_iter().for_each(until_ok);
    ["put k v", "put k v --bucket table", "put k v --bucket strict -w 3", "put other v --bucket table"]
        .into_iter()
        .for_each(until_ok);

    fill_node_1(&cluster);
    cluster.until("all disks are full", || {
        cluster.json(&["status"])["nodes"].as_array().unwrap().iter().all(|node| node["disk"] == "full")
    });
    let is_refused =
        |operation, parameters| call(&cluster, operation, parameters).body.contains("full or failing disk");
    cluster.until("a put is refused", || is_refused("PutItem", json!({ "Item": key("single") })));
    for put in ["put new v", "put new v --bucket table"] {
        assert_eq!(cluster.run(&words(put)).status.code(), Some(3), "{put}");
    }

    // The work of a background task is not that of a client.
    let puts = || total(&cluster, "dynamo_request_seconds_count{operation=\"put\"}");
    let before = puts();
    api("UpdateTimeToLive", json!({ "TimeToLiveSpecification": { "Enabled": true, "AttributeName": "t" } }));
    cluster.until("the item expires", || holds(3));
    assert!(before > 0 && puts() == before + 1);
    api("DeleteItem", json!({ "Key": key("single"), "ConditionExpression": "attribute_exists(k)" }));
    api("BatchWriteItem", json!({ "RequestItems": { "things": [{ "DeleteRequest": { "Key": key("batch") } }] } }));
    assert!(holds(1));
    ["delete k", "delete k --bucket table", "delete k --bucket strict -w 3", "bucket delete table --yes"]
        .into_iter()
        .for_each(until_ok);
    assert_eq!(cluster.run(&words("get k")).status.code(), Some(1));

    cluster.kill("node-2");
    api("UpdateTable", json!({ "DeletionProtectionEnabled": false }));
    api("DeleteTable", json!({}));
    cluster.until("the name is free", || call(&cluster, "DescribeTable", json!({})).body.contains("ResourceNotFound"));
    assert!(is_refused("CreateTable", definition));
}

#[test]
fn a_node_without_room_to_compact_says_so() {
    let cluster = Cluster::start_prepared(1, &["--set", "storage.reserve_mib=32"], on_a_small_disk);
    // Replaced values leave something to compact.
    for _ in 0..3 {
        let records = crate::large_values::file_of(40);
        cluster.ok(&["load", records.path().to_str().unwrap(), "--key-field", "id", "--replace", "--concurrency", "2"]);
    }
    cluster.until("the engine's room is reserved, too", || total(&cluster, "dynamo_disk_reserved_bytes") > 36 * MIB);
    // Otherwise it would compact while the disk fills.
    signal(cluster.pid("node-1"), Signal::STOP);
    let ballast = leave_node_1(&cluster, MIB);
    signal(cluster.pid("node-1"), Signal::CONT);
    cluster.until("the status says what to do", || {
        let status = String::from_utf8(cluster.run(&["status"]).stdout).unwrap();
        status.lines().any(|line| line.starts_with("node-1 can't compact") && line.contains("grow its volume"))
    });
    cluster.until("the alert's metric shows it", || total(&cluster, "dynamo_compaction_phase{phase=\"no-room\"}") == 1);
    std::fs::remove_file(ballast).unwrap();
    cluster.until("the space is seen", || disk_of_node_1(&cluster) == "ok");
    cluster.until("the alert ends", || total(&cluster, "dynamo_compaction_phase{phase=\"no-room\"}") == 0);
}

#[test]
fn a_node_logs_why_a_flush_has_failed_and_recovers() {
    let nodes = Nodes::start_with(3, &json!({ "storage": { "reserve_mib": 16, "memtable_mib": 1 } }));
    nodes.until("it is compressed", || http::gauge(&nodes.http_address("node-1"), "dynamo_store_compressed") == 1);
    let blobs = nodes.data_dir("node-1").join("store/engine/keyspaces/2/blobs");
    std::fs::remove_dir(&blobs).unwrap();
    std::fs::write(&blobs, "in the way of each flush").unwrap();
    let value = "v".repeat(100_000);
    let mut keys = (0..).map(|number: u32| number.to_string());
    let mut put = || nodes.run(&["put", &keys.next().unwrap(), &value, "-w", "3"]).status.success();
    nodes.until("the log says why", || {
        put();
        nodes.log("node-1").lines().any(|line| line.contains("has failed") && line.contains("Not a directory"))
    });
    std::fs::remove_file(blobs).unwrap();
    nodes.until("a write is taken", put);
}

/// Leaves 8 MiB of the small disk free, which is less than the reserve. Returns the file that fills it.
fn fill_node_1(cluster: &Cluster) -> PathBuf {
    let ballast = leave_node_1(cluster, 8 * MIB);
    cluster.until("the disk is seen to be full", || disk_of_node_1(cluster) == "full");
    ballast
}

fn leave_node_1(cluster: &Cluster, free_bytes: u64) -> PathBuf {
    // The test is outside of the cluster's namespace, so it reaches the small disk through the node's process.
    let inside = PathBuf::from(format!("/proc/{}/root", cluster.pid("node-1")));
    let ballast = inside.join(cluster.dir().strip_prefix("/").unwrap()).join("nodes/node-1/ballast");
    let disk = rustix::fs::statvfs(ballast.parent().unwrap()).unwrap();
    std::fs::write(&ballast, vec![0; usize::try_from(disk.f_bavail * disk.f_frsize - free_bytes).unwrap()]).unwrap();
    ballast
}

#[test]
fn a_disk_that_is_too_small_for_the_backup_or_the_restore_is_refused() {
    const CREATE: &str = "backup create --to backups";
    let cluster = small_cluster();
    let user = User::new().at(&cluster);
    backups::fill(&cluster, 10_000);
    let script = format!("mkdir backups && mount -t tmpfs -o size=128k tmpfs backups && exec \"$0\" {CREATE}");
    Running::start(user.program("unshare").args(["-rm", "sh", "-c", &script, dynamo()])).ends(2, "room");

    user.ok(CREATE);
    let flags = [&SMALL[..], &["--set", "storage.reserve_mib=32"]].concat();
    let tight = Cluster::start_prepared(1, &flags, on_a_small_disk);
    fill_node_1(&tight);
    user.at(&tight).refused("backup restore --from backups", "enlarge the disks");
}
