//! About 60,000 real records go through S3 into a cluster of another shape. Meanwhile clients write, and nodes and
//! the command itself are killed.

use std::{
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    thread,
    time::Duration,
};

use dynamo_test_cluster::{backups::values, cluster::Cluster, packages::write_records, user::User};

use crate::{
    outages::{CREATE, URL},
    proxy::{Fate, Proxy, writes_part},
    server::Server,
};

/// On a busy machine the nodes would slow the scans down for their clients' sake.
const FAST: &str = "background.rate_min_bytes_per_s=16777216";

/// Writes new keys until the sender is dropped. Returns those that were acknowledged.
fn write_until(stop: &Receiver<()>, cluster: &Cluster) -> Vec<String> {
    let keys = (0..).take_while(|_| stop.recv_timeout(Duration::from_millis(100)) == Err(RecvTimeoutError::Timeout));
    let keys = keys.map(|number: u32| format!("meanwhile-{number}"));
    keys.filter(|key| cluster.run(&["put", key, "value"]).status.success()).collect()
}

fn writes_checkpoint(head: &str) -> bool {
    head.starts_with("PUT") && head.contains(".checkpoint")
}

/// Makes the backup `first` in two runs. A node is killed during each.
fn back_up_among_kills(user: &User, cluster: &Cluster, proxy: &Proxy, server: &Server) {
    let create = format!("{CREATE} --id first -o json");
    proxy.only(writes_checkpoint, Fate::Hold);
    let mut backup = user.start(&create);
    backup.until("the backup has begun", || proxy.did(Fate::Hold));
    cluster.restart("node-2");
    cluster.kill("node-1");
    let mut has_checkpoint = false;
    let after_checkpoint = move |head: &str| {
        has_checkpoint |= writes_checkpoint(head) && !head.contains("-0.checkpoint");
        has_checkpoint && writes_part(head)
    };
    proxy.only(after_checkpoint, Fate::Hold);
    backup.until("a checkpoint is saved", || proxy.did(Fate::Hold) && server.objects("shop/runs") > 1);
    drop(backup);
    proxy.pass();
    assert_eq!(user.backups(URL), ["first unfinished"]);

    cluster.restart("node-1");
    proxy.only(|head| head.starts_with("GET") && head.contains(".index"), Fate::Hold);
    let mut backup = user.start(&create);
    backup.until("the scan is under way", || proxy.did(Fate::Hold));
    cluster.kill("node-3");
    proxy.pass();
    let made = backup.json();
    // The bucket is sloppy, so the dead node may hold the only hint of a write.
    assert!(made["resumed"] == true && made["partial_buckets"] == serde_json::json!(["default"]), "{made}");
    assert!(made["written_bytes"].as_u64() < made["stored_bytes"].as_u64(), "{made}");
}

#[test]
fn every_acknowledged_record_survives_kills_and_reaches_a_cluster_of_another_shape() {
    let server = Server::start();
    let proxy = Proxy::start(&server);
    let cluster = Cluster::start(4, &["--zones", "4", "--partitions", "64", "--set", FAST]);
    let user = User::new().at(&cluster).with_s3(&proxy.url);
    let records = write_records(&user.path("packages.jsonl"));
    user.ok("load packages.jsonl --key-field id --concurrency 256");
    // One replica lacks these when the backup begins.
    cluster.kill("node-2");
    user.write("late.jsonl", (0..500).map(|key| format!("{{\"id\":\"late-{key}\"}}\n")).collect::<String>());
    user.ok("load late.jsonl --key-field id");

    let written = thread::scope(|scope| {
        let (writing, stop) = mpsc::channel();
        let cluster = &cluster;
        let writer = scope.spawn(move || write_until(&stop, cluster));
        back_up_among_kills(&user, cluster, &proxy, &server);
        drop(writing);
        writer.join().unwrap()
    });
    let second = user.json(&format!("{CREATE} --id second"));
    assert!(second["keys"].as_u64().unwrap() as usize >= records + 500 + written.len(), "{second}");
    drop(cluster);

    let other = Cluster::start(2, &["--zones", "2", "--replication", "2", "--partitions", "16", "--set", FAST]);
    let user = user.at(&other).with_s3(&server.url);
    user.ok(&format!("backup verify {URL}"));
    let restore = format!("backup restore --from {URL} --winner backup");
    let mut killed = user.start(&format!("{restore} --backup first"));
    killed.until("the restore writes", || other.json(&["status"])["nodes"][0]["keys"] != 0);
    drop(killed);
    user.ok(&format!("{restore} --backup first"));
    assert_eq!(user.json("verify packages.jsonl --key-field id")["records"], records);
    user.ok("verify late.jsonl --key-field id");

    user.ok(&restore);
    let listed = user.ok("list --prefix meanwhile-");
    assert!(written.iter().all(|key| listed.lines().any(|line| line == key)));
    assert_eq!(values(&other, "default", written.last().unwrap()), ["value"]);
}
