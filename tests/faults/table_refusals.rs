//! What a client sees when a table has too few replicas, or too few disks that take writes.

use dynamo_test_cluster::{
    nodes::Nodes,
    tables::{CREATE, create, ok, refused, stderr, until_caught_up, words},
};
use serde_json::json;

const NO_MAJORITY: &str = "a table needs a majority of the item's replicas";

fn start_with_replicas(founders: usize, flag: &str) -> Nodes {
    let nodes = Nodes::prepare(founders);
    nodes.names().iter().for_each(|name| nodes.launch_with(name, &["--set", flag]));
    nodes.until_settled();
    create(&nodes);
    nodes
}

fn until_value(nodes: &Nodes, get: &str, value: &str) {
    nodes.until(get, || nodes.run(&words(get)).status.success());
    assert_eq!(ok(nodes, get), value);
}

#[test]
fn a_minority_serves_only_eventual_reads_and_buffered_durability_changes_nothing() {
    let nodes = Nodes::start_with(3, &json!({ "storage": { "reserve_mib": 16, "durability": "interval" } }));
    nodes.kill("node-3");
    let first = nodes.endpoint("node-1");
    let via_first = ["--via-endpoint", "--endpoint", &first];
    nodes.until("node-3 is known to be down", || nodes.ok(&["status", "--endpoint", &first]).contains("down"));
    refused(&nodes.run(&[CREATE, &via_first].concat()), 3, "no answer from");
    nodes.restart("node-3");
    create(&nodes);
    let run = |line| nodes.run(&[&words(line)[..], &via_first].concat());
    assert_eq!(run("put k --add 1").stdout, b"1\n");

    nodes.kill("node-3");
    // With two replicas left, node-1 has each acknowledged write.
    nodes.until("two nodes go on", || run("put k 1").status.success() && run("get k").status.success());
    nodes.kill("node-2");
    refused(&run("get k"), 3, NO_MAJORITY);
    refused(&run("put k --add 1"), 3, NO_MAJORITY);
    assert_eq!(run("get k -r 1").stdout, b"1\n");
    nodes.restart("node-2");
    until_value(&nodes, "get k", "1");
}

#[test]
fn with_one_replica_an_item_is_away_while_its_replica_is() {
    let flag = "cluster.replication=1";
    let nodes = start_with_replicas(2, flag);
    assert_eq!(ok(&nodes, "put k --add 1"), "1");
    let mut failed = Vec::new();
    for name in nodes.names() {
        nodes.kill(&name);
        failed.extend(Some(nodes.run(&words("get k"))).filter(|got| got.stdout != b"1\n"));
        nodes.restart_with(&name, &["--set", flag]);
        until_value(&nodes, "get k", "1");
    }
    assert_eq!(failed.len(), 1, "{failed:?}");
    refused(&failed[0], 3, NO_MAJORITY);
}

#[test]
fn with_two_replicas_both_are_needed_and_one_refills_the_other() {
    let flag = "cluster.replication=2";
    let nodes = start_with_replicas(2, flag);
    assert_eq!(ok(&nodes, "put k --add 1"), "1");
    nodes.kill("node-2");
    refused(&nodes.run(&words("get k")), 3, NO_MAJORITY);
    refused(&nodes.run(&words("put k --add 1")), 3, NO_MAJORITY);
    nodes.wipe("node-2");
    nodes.restart_with("node-2", &["--set", flag]);
    until_value(&nodes, "get k", "1");
}

#[test]
fn one_full_disk_stops_nothing_and_two_stop_only_writes() {
    let nodes = Nodes::start(3);
    create(&nodes);
    let restart = |name, flags: &[&str]| {
        assert!(nodes.terminate(name).0.success());
        nodes.restart_with(name, flags);
    };
    // No disk has this much free space.
    let full = ["--set", "storage.reserve_mib=16000000"];
    restart("node-1", &full);
    nodes.until("two disks take writes", || nodes.run(&words("put k 1")).status.success());
    restart("node-2", &full);
    until_value(&nodes, "get k", "1");
    nodes.until("the refusal names the disks", || {
        let put = nodes.run(&words("put other v"));
        refused(&put, 3, "");
        stderr(&put).contains("full or failing disk: nothing was written")
    });
    restart("node-1", &[]);
    restart("node-2", &[]);
    until_caught_up(&nodes);
    assert_eq!(ok(&nodes, "put k --add 1"), "2");
}
