//! Global tables between clusters of real processes.

mod failover;
mod laptop;
mod refusals;
mod rejoin;

use dynamo_test_cluster::{backups::until, cluster::dynamo, user::User};
use serde_json::Value;

/// The keys and the `v` of the table's items, sorted. Empty while the table can't be read.
fn items(region: &User) -> Vec<String> {
    let mut command = region.program(dynamo());
    let printed = command.args(["sql", "SELECT id, v FROM Orders", "-o", "json"]).output().unwrap().stdout;
    let all: Vec<Value> = serde_json::from_slice(&printed).unwrap_or_default();
    let mut items = Vec::from_iter(all.iter().map(|item| format!("{}={}", item["id"].as_str().unwrap(), item["v"])));
    items.sort();
    items
}

/// Repeats a write that has met an election, as an SDK does.
fn put(region: &User, id: &str, v: usize) {
    let mut command = region.program(dynamo());
    command.args(["put", "--table", "Orders", id, &format!(r#"{{"v": {v}, "state": "open"}}"#)]);
    until("a write succeeds", || command.output().unwrap().status.success());
}

/// The region's only link.
fn link(region: &User) -> Value {
    region.json("region status")["links"][0].clone()
}

/// Waits until the link works, or until it fails with these words.
#[track_caller]
fn until_link(region: &User, problem: Option<&str>) {
    until(&format!("the link has the problem {problem:?}"), || {
        let link = link(region);
        problem.map_or(link["up"] == true, |words| link["problem"].as_str().is_some_and(|why| why.contains(words)))
    });
}
