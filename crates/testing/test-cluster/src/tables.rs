//! Creates and uses a bucket of the mode `table`.

use std::process::Output;

use crate::{http, nodes::Nodes};

/// The table of each test.
pub const TABLE: &str = "t";
pub const CREATE: &[&str] = &["bucket", "create", TABLE, "--mode", "table"];

/// Creates the table. On a busy machine a node may seem to be down, and then the first table is refused.
pub fn create(nodes: &Nodes) {
    nodes.until("the table is created", || nodes.run(CREATE).status.success());
    until_caught_up(nodes);
}

/// Waits until each partition has a leader, and each running replica has all its items.
pub fn until_caught_up(nodes: &Nodes) {
    nodes.until("all replicas have caught up", || {
        nodes.running().iter().all(|name| {
            let gauge = |which| http::gauge(&nodes.http_address(name), &format!("dynamo_table_partitions_{which}"));
            gauge("led") > 0 && gauge("behind") == 0 && gauge("leaderless") == 0
        })
    });
}

/// The words of a command, for the table.
pub fn words(line: &str) -> Vec<&str> {
    line.split(' ').chain(["--bucket", TABLE]).collect()
}

/// Runs a command on the table that must succeed, and returns its line of output.
pub fn ok(nodes: &Nodes, line: &str) -> String {
    nodes.ok(&words(line)).trim_end().to_owned()
}

pub fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[track_caller]
pub fn refused(output: &Output, code: i32, says: &str) {
    assert!(output.status.code() == Some(code) && stderr(output).contains(says), "{output:?}");
}
