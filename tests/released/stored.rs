//! This build opens the disks of a released cluster completely, even after a kill -9.

use std::{fs, path::Path, process::Command};

use dynamo_test_cluster::{
    cluster::{Cluster, dynamo},
    nodes::Nodes,
    released::{
        self,
        api::Api,
        folders::{caller, check_buckets, open_fixture},
        long_timeout_settings,
        sample::{self, Caller},
    },
};

/// Writes what `fill` of `fixtures/make.py` writes, and saves the responses that [`check_buckets`] needs.
fn write_buckets(old: &Caller) {
    // Changes the ring, so that the nodes have a ring configuration of their own, and the folder has an added node.
    old.ok("local add-node --dir .");
    old.ok("bucket create last --mode last-write-wins -r 1 -w 3");
    fs::write(old.dir.join("bucket.json"), old.ok("bucket describe last -o json")).unwrap();
    for number in 0..20 {
        old.ok(&format!("put key-{number} value-{number} -w 3"));
    }
    fs::write(old.dir.join("context.txt"), old.ok("put read before -w 3")).unwrap();
    old.ok("put siblings one -w 3");
    old.ok("put siblings two -w 3");
    let context_of_deleted = old.ok("put deleted gone -w 3");
    old.ok(&format!("delete deleted --context {context_of_deleted} -w 3"));
    old.ok("put k first --bucket last");
    old.ok("put k last --bucket last");
}

fn opens_whole(old: &Path, flags: &[&str]) {
    let flags = [&["--zones", "3", "--partitions", "16"], flags].concat();
    let mut cluster = Cluster::start_prepared(3, &flags, |_| Command::new(old));
    write_buckets(&caller(old, &cluster));
    sample::write(&caller(old, &cluster), &Api::of_cluster(&cluster));
    let buckets = caller(old, &cluster).ok("bucket list -o json");
    let settings = fs::read_to_string(cluster.dir().join("cluster.yaml")).unwrap();

    let new = Path::new(dynamo());
    // The client of these tests does not sign.
    cluster.crash_and_start_with(Command::new(new), &["--set=dynamodb.auth=none"]);
    assert_eq!(fs::read_to_string(cluster.dir().join("cluster.yaml")).unwrap(), settings);
    assert_eq!(caller(new, &cluster).ok("bucket list -o json"), buckets);
    check_buckets(&cluster);
    sample::check(&caller(new, &cluster), &Api::of_cluster(&cluster));
}

#[test]
fn the_folder_of_a_local_cluster_opens_whole_after_a_crash() {
    let old = released::program();
    opens_whole(&old, &[]);
}

#[test]
fn the_folder_of_a_local_cluster_with_tls_opens_whole_after_a_crash() {
    let old = released::program();
    opens_whole(&old, &["--tls"]);
}

#[test]
fn the_last_release_refuses_a_store_whose_log_has_writes_and_opens_it_after_a_clean_stop() {
    let old = released::program();
    let new = Path::new(dynamo());
    let files = tempfile::tempdir().unwrap();
    let nodes = Nodes::start_as(&old, 3, &long_timeout_settings(), None);
    let release = Caller { program: &old, endpoints: nodes.endpoints(), dir: files.path().to_owned() };
    sample::write(&release, &Api::of_nodes(&nodes));
    let start_all_as = |program: &Path| {
        nodes.names().iter().for_each(|name| nodes.set_program(name, program));
        nodes.start_all();
    };
    let large = "large".repeat(2_000);
    for key in ["first", "second"] {
        nodes.names().iter().for_each(|name| nodes.kill(name));
        start_all_as(new);
        release.retry(&format!("put {key} {large} -w 3"));
        nodes.names().iter().for_each(|name| nodes.kill(name));

        nodes.set_program("node-1", &old);
        assert!(nodes.refuses_to_start("node-1").contains("has format 5"));
        start_all_as(new);
        nodes.names().iter().for_each(|name| assert!(nodes.terminate(name).0.success()));
        start_all_as(&old);
        assert_eq!(release.ok(&format!("get {key}")), large);
        release.retry(&format!("put {key}-of-release {large} -w 3"));
    }
    assert_eq!(release.ok("get first-of-release"), large);
    sample::check(&release, &Api::of_nodes(&nodes));
    assert!(!nodes.names().iter().any(|name| nodes.log(name).contains("goes on as a new disk")));
}

#[test]
fn the_recorded_folders_with_tls_open_whole() {
    for release in ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0"] {
        open_fixture(release, "tls.tar.gz");
    }
}
