//! One node of three that can't reach the others. It must be ready all the same: Kubernetes sends a pod no traffic,
//! and resolves no address for it, before it is ready. If nodes waited for each other, the cluster would never come
//! back.

use dynamo_test_cluster::{http, nodes::Nodes};
use serde_json::json;

#[test]
fn a_node_that_reaches_nobody_is_ready_all_the_same_on_a_new_disk_and_on_its_own() {
    let nodes = Nodes::prepare(3);
    nodes.restart("node-1");
    // It can't do what takes two of three nodes, and says so to a client that asks only this node.
    let refused = nodes.run(&["put", "k", "v"]);
    assert_eq!(refused.status.code(), Some(3), "{}", String::from_utf8_lossy(&refused.stderr));
    assert!(nodes.is_ready("node-1"));

    nodes.restart("node-2");
    nodes.restart("node-3");
    nodes.until_settled();
    nodes.ok(&["put", "k", "v", "-w", "3"]);
    let all = ["node-1", "node-2", "node-3"];
    all.iter().for_each(|node| nodes.kill(node));
    nodes.restart("node-1");
    assert!(nodes.ok(&["get", "k", "-r", "1"]).starts_with('v'));
    assert!(!nodes.run(&["get", "k"]).status.success(), "two are down");
    assert!(nodes.is_ready("node-1"));
}

#[test]
fn a_node_that_nobody_answers_yet_takes_no_requests_before_somebody_does() {
    // A node suspects itself for `down_after_ms`, and for five seconds at most. With this long setting, the test has
    // all of the five seconds for its checks, even on a slow machine.
    let gossip = json!({ "interval_ms": 100, "down_after_ms": 86_400_000 });
    let nodes = Nodes::prepare_with(3, &json!({ "gossip": gossip, "timeouts": { "connect_ms": 100 } }));
    nodes.launch_with("node-1", &[]);
    nodes.until("node-1 sees that it is alone", || nodes.log("node-1").contains("no peer answers this node yet"));
    let get = |path: &str| http::get(&nodes.http_address("node-1"), path).unwrap();
    assert_eq!(get("/healthz").status, 200, "the process answers");
    let ready = get("/readyz");
    assert!(ready.status == 503 && ready.body.ends_with("starting\n"), "{ready:?}");
    let log = nodes.log("node-1");
    assert!(!log.contains("dynamo_node::server: ready"), "others serve its clients better: {log}");
    nodes.restart("node-2");
    nodes.until("node-1 is ready", || nodes.is_ready("node-1"));
    nodes.ok(&["put", "k", "v"]);
}
