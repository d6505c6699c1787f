//! Small clusters with data, for the tests of backups.

use std::{
    thread,
    time::{Duration, Instant},
};

use crate::cluster::{Cluster, TIMEOUT};

pub const SMALL: [&str; 6] = ["--zones", "1", "--replication", "1", "--partitions", "8"];

/// A cluster of one node, for tests whose subject is not the cluster.
pub fn small_cluster() -> Cluster {
    Cluster::start(1, &SMALL)
}

/// Writes the keys `key-0` and so on. Each value has about 1 KiB, and compresses to a half.
pub fn fill(cluster: &Cluster, keys: usize) {
    let noise = || (0..32).map(|_| format!("{:032x}", rand::random::<u128>())).collect::<String>();
    let lines: String = (0..keys).map(|key| format!("{{\"id\":\"key-{key}\",\"data\":\"{}\"}}\n", noise())).collect();
    let loaded = cluster.run_with(&["load", "-", "--key-field", "id", "--replace"], Some(lines.as_bytes()));
    assert!(loaded.status.success(), "{loaded:?}");
}

/// The sorted values of a key, from an ordinary read. Those that are not text are shown as JSON.
pub fn values(cluster: &Cluster, bucket: &str, key: &str) -> Vec<String> {
    let read = cluster.run(&["get", key, "--bucket", bucket, "-o", "json"]);
    if read.status.code() == Some(1) {
        return Vec::new();
    }
    assert!(read.status.success(), "{read:?}");
    let read: serde_json::Value = serde_json::from_slice(&read.stdout).unwrap();
    let values = read["values"].as_array().unwrap().iter();
    let mut values: Vec<_> =
        values.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned)).collect();
    values.sort();
    values
}

/// Waits until a condition holds.
#[track_caller]
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < TIMEOUT, "{what}: not in time");
        thread::sleep(Duration::from_millis(50));
    }
}
