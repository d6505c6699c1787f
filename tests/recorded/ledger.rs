//! Disks with open transactions, a stream, and changes that wait for the archive.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use dynamo_test_cluster::{
    backups::{small_cluster, until},
    cluster::dynamo,
    ledger::{self, KILLED, OTHERS, has_locks},
    nodes::Nodes,
    released::{
        api::Api,
        fixtures::{Clock, RecordedLedger},
        folders::caller,
        long_timeout_settings,
        sample::Caller,
    },
    tables,
};
use serde_json::json;

/// This build, with that clock.
fn with_clock(dir: &Path, clock: &Clock) -> PathBuf {
    let variables: String = clock.variables().iter().map(|(name, value)| format!("{name}='{value}' ")).collect();
    let program = dir.join("dynamo");
    fs::write(&program, format!("#!/bin/sh\n{variables}exec '{}' \"$@\"\n", dynamo())).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    program
}

fn open_transactions_end_whole_and_the_index_the_stream_and_the_archive_go_on(release: &str) {
    let nodes = Nodes::prepare_with(4, &json!({ "dynamodb": long_timeout_settings()["dynamodb"] }));
    let dir = nodes.data_dir("node-1").ancestors().nth(2).unwrap().to_owned();
    let RecordedLedger { killed_at, mut groups, .. } = RecordedLedger::unpack(release, &dir);
    let clock = Clock::from(&*killed_at);
    let program = with_clock(&dir, &clock);
    nodes.names().iter().for_each(|name| nodes.set_program(name, &program));

    OTHERS.iter().for_each(|name| nodes.launch_with(name, &[]));
    nodes.until("two nodes serve", || OTHERS.iter().all(|name| nodes.is_ready(name)));
    nodes.until("they find the locks", || has_locks(&nodes, &OTHERS));
    KILLED.iter().for_each(|name| nodes.restart(name));
    tables::until_caught_up(&nodes);
    nodes.until("the nodes end the locks", || !has_locks(&nodes, &[]));

    let api = Api::of_nodes(&nodes);
    let _archiver = ledger::archive(&nodes, &program, &dir);
    for group in &mut groups {
        // The first call repeats the open transaction, and learns its outcome.
        group.transact(&api);
        while !group.transact(&api) {}
    }
    let build = Caller { program: &program, endpoints: nodes.endpoints(), dir };
    ledger::check_with_clock(&nodes, &api, &build, &groups, || clock.now());
}
crate::for_releases!(
    open_transactions_end_whole_and_the_index_the_stream_and_the_archive_go_on:
    of_0_3_0 = "0.3.0", of_0_4_0 = "0.4.0", of_0_5_0 = "0.5.0"
);

fn the_archive_is_restored_to_a_time(release: &str) {
    let cluster = small_cluster();
    let api = Api::of_cluster(&cluster);
    let mut build = caller(Path::new(dynamo()), &cluster);
    build.dir.push("ledger");
    let recorded = RecordedLedger::unpack(release, &build.dir);
    build.ok("backup verify archived");
    build.ok(&format!("backup restore --from archived --table Ledger --at {}", recorded.archived_at));
    // The base is empty, so each item comes from the archived changes.
    let items = 4 * recorded.groups.len();
    let mut scan = json!({
        "TableName": "Ledger", "FilterExpression": "n = :one", "ExpressionAttributeValues": { ":one": { "N": "1" } },
    });
    assert_eq!(api.call(0, "Scan", &scan)["Count"], items);
    scan["IndexName"] = json!("keys");
    until("the index has all", || api.call(0, "Scan", &scan)["Count"] == items);
}
crate::for_releases!(the_archive_is_restored_to_a_time: of_0_3_0 = "0.3.0", of_0_4_0 = "0.4.0", of_0_5_0 = "0.5.0");
