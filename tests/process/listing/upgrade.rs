//! Deleting a bucket beside release 0.1.0, which would bring it back.

use std::path::Path;

use serde_json::json;

use super::{create, ends, ok, only, run, says};
use crate::{
    cluster::DYNAMO,
    nodes::{Nodes, zone},
    released::released,
};

fn restart_as(nodes: &Nodes, name: &str, program: &Path) {
    nodes.kill(name);
    nodes.set_program(name, program);
    nodes.restart(name);
}

#[test]
fn the_first_deletion_needs_all_nodes_upgraded_and_keeps_old_nodes_out_from_then_on() {
    let Some(old) = released("deleting a bucket in an upgrade") else { return };
    let (nodes, new) = (Nodes::start_as(&old, 3, &json!({}), None), Path::new(DYNAMO));
    create(&nodes, "b", "siblings");
    ok(&nodes, "put k old --bucket b");
    assert_eq!(nodes.json(&["bucket", "list"]).unwrap()["buckets"][0]["name"], "b");

    restart_as(&nodes, "node-1", new);
    for asked in ["node-1", "node-2"] {
        let delete = format!("bucket delete b --yes {}", only(&nodes, asked));
        nodes.until("the old nodes are named", || says(&run(&nodes, &delete), 2, "upgrade node-2, node-3 first"));
    }
    ["node-2", "node-3"].iter().for_each(|name| restart_as(&nodes, name, new));
    // A deletion that is not confirmed leaves the way back open.
    nodes.until("the user is asked", || says(&run(&nodes, "bucket delete b"), 2, "has 1 key"));
    [&old, new].iter().for_each(|program| restart_as(&nodes, "node-1", program));
    nodes.until("the bucket is deleted", || run(&nodes, "bucket delete b --yes").status.success());

    create(&nodes, "b", "last-write-wins");
    ends(&nodes.run_program(&old, None, &["get", "k", "--bucket", "b"]), 1, "is not there");
    ends(&nodes.run_program(&old, None, &["put", "k", "new", "--bucket", "b"]), 0, "");

    nodes.kill("node-3");
    nodes.set_program("node-3", &old);
    let log = nodes.refuses_to_start("node-3");
    assert!(log.lines().last().is_some_and(|line| line.contains("format")), "{log}");
    nodes.set_program("node-3", new);
    nodes.restart("node-3");
    assert_eq!(ok(&nodes, &format!("get k --bucket b {}", only(&nodes, "node-3"))), "new");

    nodes.add_as(&old, "node-4", &zone(4));
    nodes.until("the old node is refused", || {
        let output = run(&nodes, "node join node-4 --yes");
        assert!(!output.status.success());
        String::from_utf8_lossy(&output.stderr).contains("node-4 runs a release that can't delete buckets")
    });
}
