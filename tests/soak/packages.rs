//! Loads about 60,000 real records while nodes are killed. No request fails, and no record is lost.

use std::{process::Stdio, time::Duration};

use dynamo_test_cluster::{cluster::Cluster, packages::write_records};
use dynamo_test_support::processes::output_of;
use serde_json::Value;

#[test]
fn nodes_are_killed_while_real_records_are_loaded_and_every_one_is_there() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("packages.jsonl");
    let records = write_records(&file);
    assert!(records > 1000, "only {records} records");
    let file = file.to_str().unwrap();
    let cluster = Cluster::start(5, &["--zones", "3"]);

    let mut load = cluster
        .command(&["load", file, "--key-field", "id", "-o", "json"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let stored = || {
        cluster.json(&["status"])["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .map(|row| row["keys"].as_u64().unwrap())
            .sum::<u64>()
    };
    cluster.until("a part is loaded", || load.try_wait().unwrap().is_some() || stored() > records as u64 / 4);
    cluster.kill("node-2");
    cluster.until("more is loaded", || load.try_wait().unwrap().is_some() || stored() > records as u64 / 2);
    cluster.kill("node-3");
    assert!(load.try_wait().unwrap().is_none(), "the load was over before the second node was killed");
    let output = output_of(load);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let summary: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(
        (summary["records"].as_u64(), summary["failures"].as_u64()),
        (Some(records as u64), Some(0)),
        "{summary}"
    );

    cluster.restart("node-2");
    cluster.restart("node-3");
    cluster.until_hints_drained();
    cluster.kill("node-1");
    cluster.kill("node-5");
    std::thread::sleep(Duration::from_millis(300));
    let verified = cluster.json(&["verify", file, "--key-field", "id"]);
    assert_eq!(
        (verified["records"].as_u64(), verified["failures"].as_u64()),
        (Some(records as u64), Some(0)),
        "{verified}"
    );
}
