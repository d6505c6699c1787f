//! This build opens the disks of a released cluster completely, even after a kill -9.

use std::{fs, path::Path, process::Command};

use super::released;
use crate::cluster::{Cluster, DYNAMO};

/// A command of a program for a local cluster, with the owner's profile if there is one.
fn command(program: &Path, cluster: &Cluster, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(args).env("DYNAMO_ENDPOINT", cluster.endpoints().join(","));
    let profile = cluster.dir().join("profile.json");
    if profile.exists() {
        command.env("DYNAMO_PROFILE", profile);
    }
    command
}

/// Runs such a command, and returns its output.
fn run(program: &Path, cluster: &Cluster, args: &[&str]) -> String {
    let output = command(program, cluster, args).output().unwrap();
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
}

fn opens_whole(old: &Path, flags: &[&str]) {
    let flags = [&["--zones", "3"], flags].concat();
    let mut cluster = Cluster::start_prepared(3, &flags, |_| Command::new(old));
    let dir = cluster.dir();
    // Changes the ring, so that the nodes have a ring configuration of their own, and the folder has an added node.
    run(old, &cluster, &["local", "add-node", "--dir", dir.to_str().unwrap()]);
    run(old, &cluster, &["bucket", "create", "last", "--mode", "last-write-wins", "-r", "1", "-w", "3"]);
    let buckets = run(old, &cluster, &["bucket", "list", "-o", "json"]);
    for number in 0..20 {
        run(old, &cluster, &["put", &format!("key-{number}"), &format!("value-{number}"), "-w", "3"]);
    }
    let context = run(old, &cluster, &["put", "read", "before", "-w", "3"]);
    run(old, &cluster, &["put", "siblings", "one", "-w", "3"]);
    run(old, &cluster, &["put", "siblings", "two", "-w", "3"]);
    let context_of_deleted = run(old, &cluster, &["put", "deleted", "gone", "-w", "3"]);
    run(old, &cluster, &["delete", "deleted", "--context", &context_of_deleted, "-w", "3"]);
    run(old, &cluster, &["put", "k", "first", "--bucket", "last"]);
    run(old, &cluster, &["put", "k", "last", "--bucket", "last"]);
    let settings = fs::read_to_string(dir.join("cluster.yaml")).unwrap();

    let new = Path::new(DYNAMO);
    cluster.crash_and_start_as(new);
    assert_eq!(fs::read_to_string(dir.join("cluster.yaml")).unwrap(), settings);
    assert_eq!(run(new, &cluster, &["bucket", "list", "-o", "json"]), buckets);
    for number in 0..20 {
        assert_eq!(run(new, &cluster, &["get", &format!("key-{number}"), "-r", "3"]), format!("value-{number}"));
    }
    let siblings = run(new, &cluster, &["get", "siblings", "-r", "3"]);
    assert!(siblings.contains("one") && siblings.contains("two"), "{siblings}");
    assert_eq!(run(new, &cluster, &["get", "k", "--bucket", "last"]), "last");
    let deleted = command(new, &cluster, &["get", "deleted", "-r", "3"]).output().unwrap();
    assert_eq!(deleted.status.code(), Some(1), "{deleted:?}");
    // A context from the release still covers the same versions.
    run(new, &cluster, &["put", "read", "after", "--context", &context, "-w", "3"]);
    assert_eq!(run(new, &cluster, &["get", "read", "-r", "3"]), "after");
    // Each node has gained the DynamoDB API.
    assert!(cluster.described()["nodes"].as_array().unwrap().iter().all(|node| node["dynamodb"].is_string()));
    // The disks keep their incarnations. None is taken for a new disk or an old copy.
    for node in cluster.described()["nodes"].as_array().unwrap() {
        let log = fs::read_to_string(Path::new(node["dir"].as_str().unwrap()).join("log")).unwrap();
        assert!(!log.contains("goes on as a new disk"), "{log}");
    }
}

#[test]
fn the_folder_of_a_local_cluster_opens_whole_after_a_crash() {
    let Some(old) = released("the folder of a local cluster") else { return };
    opens_whole(&old, &[]);
}

#[test]
fn the_folder_of_a_local_cluster_with_tls_opens_whole_after_a_crash() {
    let Some(old) = released("the folder of a local cluster with TLS") else { return };
    opens_whole(&old, &["--tls"]);
}
