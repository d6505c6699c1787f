//! The last release creates buckets without a vote. This build takes them into the ring configuration.

use std::path::Path;

use dynamo_test_cluster::{
    cluster::dynamo,
    nodes::{Nodes, zone},
    released::{self, sample::Caller},
};
use serde_json::{Value, json};

use crate::upgrade::restart_as;

#[test]
fn the_first_change_after_an_upgrade_needs_all_members_and_keeps_the_buckets_of_each() {
    let old = &*released::program();
    let new = Path::new(dynamo());
    let files = tempfile::tempdir().unwrap();
    let nodes = Nodes::start_as(old, 3, &json!({}), None);
    let caller =
        |program, node| Caller { program, endpoints: vec![nodes.endpoint(node)], dir: files.path().to_owned() };
    let release = caller(old, "node-3");
    let build = caller(new, "node-1");
    let until_refused = |line: &str, words: &str| {
        nodes.until(&format!("{line} says {words}"), || {
            let output = build.run(&format!("{line} --via-endpoint"));
            assert!(!output.status.success(), "{line}: {output:?}");
            String::from_utf8_lossy(&output.stderr).contains(words)
        });
    };
    release.ok("bucket create carts");
    release.ok("put old deleted --bucket carts");
    release.retry("bucket delete carts --yes");
    release.ok("bucket create carts");
    release.ok("put cart book --bucket carts -w 3");
    release.ok("backup create --to backups --id before");

    restart_as(&nodes, "node-1", new, None);
    restart_as(&nodes, "node-2", new, None);
    until_refused("bucket create later", "upgrade node-3 first");
    until_refused("bucket delete carts --yes", "upgrade node-3 first");
    build.ok("bucket create carts --via-endpoint");

    // Only the last node of the release knows this bucket.
    nodes.kill("node-1");
    nodes.kill("node-2");
    release.ok("bucket create lonely --mode last-write-wins -r 3 -w 1 --via-endpoint");
    release.ok("put k kept --bucket lonely --via-endpoint");
    nodes.kill("node-3");
    nodes.restart("node-1");
    nodes.restart("node-2");
    until_refused("bucket create lonely --mode set", "no answer from node-3");
    nodes.set_program("node-3", new);
    nodes.restart("node-3");
    build.retry("bucket create later");
    until_refused("bucket create lonely --mode set", "exists with other settings");
    assert_eq!(build.ok("get k --bucket lonely"), "kept");
    assert_eq!(build.ok("list --bucket carts"), "cart");

    // It is the same cluster as before, and no node of the release joins it any more.
    build.ok("backup create --to backups --id after");
    nodes.add_as(old, "node-4", &zone(4));
    nodes.until("the join is refused", || {
        let output = build.run("node join node-4 --yes");
        String::from_utf8_lossy(&output.stderr).contains("node-4 runs a release that does not vote on buckets")
    });
    nodes.kill("node-4");

    // Without its disks it is another one.
    let founders = ["node-1", "node-2", "node-3"];
    founders.iter().for_each(|name| nodes.kill(name));
    founders.iter().for_each(|name| nodes.wipe(name));
    founders.iter().for_each(|name| nodes.restart(name));
    until_refused("backup create --to backups", "--new-cluster");
}

#[test]
fn a_counter_of_the_release_is_deleted_exactly_once_all_nodes_are_upgraded() {
    let old = &*released::program();
    let new = Path::new(dynamo());
    let files = tempfile::tempdir().unwrap();
    let nodes = Nodes::start_as(old, 3, &json!({}), None);
    let build = Caller { program: new, endpoints: vec![nodes.endpoint("node-1")], dir: files.path().to_owned() };
    let ok = |line: &str| build.ok(&format!("{line} --bucket visits --via-endpoint"));
    let context = || ok("get k -r 3 -o json").parse::<Value>().unwrap()["context"].as_str().unwrap().to_owned();
    build.retry("bucket create visits --mode counter");
    restart_as(&nodes, "node-1", new, None);
    ok("update k --increment 100 -w 3");
    // The nodes of the release can read what this deletion leaves.
    ok("update k --clear -w 3");
    ok("update k --increment 40 -w 3");
    let before_upgrade = context();

    restart_as(&nodes, "node-2", new, None);
    restart_as(&nodes, "node-3", new, None);
    nodes.until("the context has the shares", || context().len() > before_upgrade.len());
    let read = context();
    ok("update k --increment 2 -w 3");
    let refused = build.run(&format!("update k --clear --context {before_upgrade} --bucket visits --via-endpoint"));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("get the key again"), "{refused:?}");
    ok(&format!("update k --clear --context {read} -w 3"));
    assert_eq!(ok("get k"), "2");
}
