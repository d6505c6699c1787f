//! Tables beside release 0.1.0, which does not know them.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use serde_json::json;

use super::{CREATE, TABLE, create, ok, refused, stderr, words};
use crate::{
    cluster::DYNAMO,
    nodes::{Nodes, zone},
    released::released,
};

#[test]
fn tables_begin_when_all_nodes_are_upgraded_and_keep_old_nodes_out_from_then_on() {
    let Some(old) = released("tables in an upgrade") else { return };
    let nodes = Nodes::start_as(&old, 3, &json!({}), None);
    refused(&nodes.run(&["put", "k", "v", "--if-absent"]), 2, "nothing was done");
    refused(&nodes.run(&["get", "k"]), 1, "is not there");

    restart_as(&nodes, "node-1", Path::new(DYNAMO));
    for asked in ["node-1", "node-2"] {
        nodes.until("the old nodes are named", || {
            let output = nodes.run(&[CREATE, &["--via-endpoint", "--endpoint", &nodes.endpoint(asked)]].concat());
            assert!(!output.status.success());
            output.status.code() == Some(2) && stderr(&output).contains("upgrade node-2, node-3 first")
        });
    }
    refused(&nodes.run(&["bucket", "describe", TABLE]), 2, "there is no bucket");
    // A refused table leaves the way back open.
    restart_as(&nodes, "node-1", &old);

    nodes.names().iter().for_each(|name| restart_as(&nodes, name, Path::new(DYNAMO)));
    create(&nodes);
    an_old_client_loses_no_update(&nodes, &old);
    an_old_node_refuses_the_directory(&nodes, &old);

    nodes.add_as(&old, "node-4", &zone(4));
    nodes.until("the old node is refused", || {
        let output = nodes.run(&["node", "join", "node-4", "--yes"]);
        assert!(!output.status.success());
        stderr(&output).contains("node-4 runs a release without tables")
    });
}

fn restart_as(nodes: &Nodes, name: &str, program: &Path) {
    assert!(nodes.terminate(name).0.success());
    nodes.set_program(name, program);
    nodes.restart(name);
}

fn an_old_client_loses_no_update(nodes: &Nodes, old: &Path) {
    let run = |line: &str| nodes.run_program(old, None, &words(line));
    let context = String::from_utf8(run("put k 1").stdout).unwrap();
    assert_eq!(ok(nodes, "put k --add 1"), "2");
    refused(&run(&format!("put k 7 --context {}", context.trim())), 2, "has changed");
    assert_eq!(run("get k").stdout, b"2\n");
    for line in ["cart add alice book", "cart add alice pen", "delete cart:alice"] {
        assert!(run(line).status.success(), "{line}");
    }
}

fn an_old_node_refuses_the_directory(nodes: &Nodes, old: &Path) {
    assert!(nodes.terminate("node-3").0.success());
    let store = nodes.data_dir("node-3").join("store");
    let before = checksums(&store);
    nodes.set_program("node-3", old);
    let log = nodes.refuses_to_start("node-3");
    assert!(log.lines().last().is_some_and(|line| line.contains("format")), "{log}");
    assert_eq!(checksums(&store), before);

    nodes.set_program("node-3", Path::new(DYNAMO));
    nodes.restart("node-3");
    super::until_caught_up(nodes);
    assert_eq!(ok(nodes, "get k"), "2");
}

/// The checksum of each file. The lock is left out, because it names the process that took it last.
fn checksums(path: &Path) -> BTreeMap<PathBuf, u64> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| checksums(&entry.unwrap().path())).collect(),
        Err(_) if path.ends_with("LOCK") => BTreeMap::new(),
        Err(_) => [(path.to_owned(), xxhash_rust::xxh3::xxh3_64(&fs::read(path).unwrap()))].into(),
    }
}
