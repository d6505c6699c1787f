//! Opens and checks the folders of local clusters that a release has filled.

use std::{fs, path::Path, process::Command};

use serde_json::json;

use super::{
    api::Api,
    fixtures,
    sample::{self, Caller},
    types,
};
use crate::cluster::{Cluster, dynamo};

pub fn caller<'a>(program: &'a Path, cluster: &Cluster) -> Caller<'a> {
    Caller { program, endpoints: cluster.endpoints(), dir: cluster.dir() }
}

/// Checks what `fill` of `fixtures/make.py` writes.
pub fn check_buckets(cluster: &Cluster) {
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

/// Starts this build on a folder that a release has left after a kill -9, and checks it. Only its ports change.
pub fn open_fixture(release: &str, archive: &str) -> Cluster {
    // The client of these tests does not sign.
    let cluster = Cluster::start_at(3, &["--set=dynamodb.auth=none"], |dir, port| {
        fixtures::unpack(&fixtures::path(release, archive), dir);
        let mut settings = fs::read_to_string(dir.join("cluster.yaml")).unwrap();
        let recorded: u16 = settings.lines().find_map(|line| line.strip_prefix("port: ")).unwrap().parse().unwrap();
        // The first node, and the added one.
        for node in [0, 3] {
            settings = settings.replace(&format!("port: {}\n", recorded + node), &format!("port: {}\n", port + node));
        }
        fs::write(dir.join("cluster.yaml"), &settings).unwrap();
        fs::write(dir.join("settings.before"), settings).unwrap();
        Command::new(dynamo())
    });

    let [before, now] = ["settings.before", "cluster.yaml"].map(|name| fs::read(cluster.dir().join(name)).unwrap());
    assert_eq!(before, now, "the settings were rewritten");
    check_buckets(&cluster);
    let api = Api::of_cluster(&cluster);
    match release {
        "0.1.0" => assert_eq!(api.call(0, "ListTables", &json!({}))["TableNames"], json!([])),
        _ => sample::check(&caller(Path::new(dynamo()), &cluster), &api),
    }
    if !["0.1.0", "0.2.0"].contains(&release) {
        types::check(&caller(Path::new(dynamo()), &cluster), &api, "");
    }
    cluster
}
