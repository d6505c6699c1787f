//! This build opens the disks of a released cluster completely, even after a kill -9.

use std::{fs, path::Path, process::Command};

use dynamo_test_cluster::cluster::{Cluster, dynamo};

use super::{
    fixture, released, replay,
    sample::{self, Api, Caller},
};

/// The first port of the clusters in the fixtures.
const RECORDED_PORT: u16 = 3410;

fn caller<'a>(program: &'a Path, cluster: &Cluster) -> Caller<'a> {
    Caller { program, endpoints: cluster.endpoints(), dir: cluster.dir() }
}

fn api(cluster: &Cluster) -> Api {
    let nodes = cluster.described()["nodes"].as_array().unwrap().clone();
    let urls = nodes.iter().map(|node| node["dynamodb"].as_str().expect("each node has the API").to_owned()).collect();
    Api { urls, trust: Some(cluster.dir().join("tls/ca.pem")).filter(|file| file.exists()) }
}

/// Writes what `fill` of `fixtures/make.py` writes, and saves the answers that [`check_buckets`] needs.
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

fn check_buckets(cluster: &Cluster) {
    let new = caller(Path::new(dynamo()), cluster);
    cluster.until("each store is converted", || {
        let status: serde_json::Value = new.ok("status -o json").parse().unwrap();
        status["nodes"].as_array().unwrap().iter().all(|node| node["compaction"]["compressed"] == true)
    });
    let saved = |name| fs::read_to_string(cluster.dir().join(name)).unwrap();
    assert_eq!(new.ok("bucket describe last -o json"), saved("bucket.json"));
    for number in 0..20 {
        assert_eq!(new.ok(&format!("get key-{number} -r 3")), format!("value-{number}"));
    }
    assert_eq!(new.values("siblings -r 3"), ["one", "two"]);
    assert_eq!(new.ok("get k --bucket last"), "last");
    let deleted = new.run("get deleted -r 3");
    assert_eq!(deleted.status.code(), Some(1), "{deleted:?}");
    // A context from the release still covers the same versions.
    new.ok(&format!("put read after --context {} -w 3", saved("context.txt")));
    assert_eq!(new.ok("get read -r 3"), "after");
    // The disks keep their incarnations. None is taken for a new disk or an old copy.
    let nodes = cluster.described()["nodes"].as_array().unwrap().clone();
    assert_eq!(nodes.len(), 4);
    for node in nodes {
        let log = fs::read_to_string(Path::new(node["dir"].as_str().unwrap()).join("log")).unwrap();
        assert!(!log.contains("goes on as a new disk"), "{log}");
    }
}

fn opens_whole(old: &Path, flags: &[&str]) {
    let flags = [&["--zones", "3", "--partitions", "16"], flags].concat();
    let mut cluster = Cluster::start_prepared(3, &flags, |_| Command::new(old));
    write_buckets(&caller(old, &cluster));
    sample::write(&caller(old, &cluster), &api(&cluster));
    let buckets = caller(old, &cluster).ok("bucket list -o json");
    let settings = fs::read_to_string(cluster.dir().join("cluster.yaml")).unwrap();

    let new = Path::new(dynamo());
    cluster.crash_and_start_as(new);
    assert_eq!(fs::read_to_string(cluster.dir().join("cluster.yaml")).unwrap(), settings);
    assert_eq!(caller(new, &cluster).ok("bucket list -o json"), buckets);
    check_buckets(&cluster);
    sample::check(&caller(new, &cluster), &api(&cluster));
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

/// Starts this build on a folder that 0.1.0 has left after a kill -9. Only its ports change, to free ones.
fn open_fixture(archive: &str) -> Cluster {
    let cluster = Cluster::start_at(3, &[], |dir, port| {
        fs::create_dir(dir).unwrap();
        assert!(Command::new("tar").arg("-xzf").arg(fixture(archive)).arg("-C").arg(dir).status().unwrap().success());
        let mut settings = fs::read_to_string(dir.join("cluster.yaml")).unwrap();
        // The first node, and the added one.
        for node in [0, 3] {
            settings =
                settings.replace(&format!("port: {}\n", RECORDED_PORT + node), &format!("port: {}\n", port + node));
        }
        fs::write(dir.join("cluster.yaml"), &settings).unwrap();
        fs::write(dir.join("settings.before"), settings).unwrap();
        Command::new(dynamo())
    });
    let [before, now] = ["settings.before", "cluster.yaml"].map(|name| fs::read(cluster.dir().join(name)).unwrap());
    assert_eq!(before, now, "the settings were rewritten");
    assert_eq!(api(&cluster).call(0, "ListTables", &serde_json::json!({}))["TableNames"], serde_json::json!([]));
    check_buckets(&cluster);
    cluster
}

#[test]
fn a_folder_of_0_1_0_opens_whole_and_the_requests_of_its_clients_get_their_answers() {
    let cluster = open_fixture("plain.tar.gz");
    replay::all(&cluster.dir().join("requests.json"), &cluster.endpoint);
}

#[test]
fn a_folder_of_0_1_0_with_tls_opens_whole() {
    open_fixture("tls.tar.gz");
}
