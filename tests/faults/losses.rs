//! More disks are lost than the replicas can bear: the cluster says so until a person accepts it, and then works fully.

use std::{fs, ops::Range};

use dynamo_test_cluster::{
    http,
    nodes::{Nodes, zone},
    tables::until_caught_up,
};
use dynamo_test_support::{files::copy_folder, processes::Signal};
use serde_json::{Value, json};

const ALL: [&str; 3] = ["node-1", "node-2", "node-3"];

/// Three nodes that all vote, with the table `ledger` and the DynamoDB table `Orders`. Each has one item.
fn start() -> Nodes {
    let nodes = Nodes::start(3);
    until_all_vote(&nodes);
    nodes.until("the table is created", || {
        nodes.run(&["bucket", "create", "ledger", "--mode", "table"]).status.success()
    });
    until_caught_up(&nodes);
    write(&nodes, 0..1);
    until_caught_up(&nodes);
    nodes
}

fn until_all_vote(nodes: &Nodes) {
    let votes = |name: &&str| http::gauge(&nodes.http_address(name), "dynamo_ring_votes") == 1;
    nodes.until("all nodes vote", || ALL.iter().all(votes));
}

/// Writes these items into both tables.
fn write(nodes: &Nodes, numbers: Range<u32>) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let import = |line: fn(u32) -> Value, flags: &[&str]| {
        fs::write(&file, String::from_iter(numbers.clone().map(|number| format!("{}\n", line(number))))).unwrap();
        let args = [&["import", file.path().to_str().unwrap()], flags].concat();
        nodes.until("the items are written", || nodes.run(&args).status.success());
    };
    import(|number| json!({ "key": format!("k{number}"), "values": ["v"] }), &["--bucket", "ledger"]);
    let order = |number| json!({ "Item": { "id": { "S": format!("k{number}") } } });
    import(order, &["--table", "Orders", "--partition-key", "id:S"]);
}

/// The numbers of items in both tables.
fn counts(nodes: &Nodes) -> [usize; 2] {
    let count = |flags: [&str; 2]| nodes.ok(&["export", flags[0], flags[1]]).lines().count() - 2;
    [["--bucket", "ledger"], ["--table", "Orders"]].map(count)
}

fn status(nodes: &Nodes, name: &str) -> Value {
    nodes.json(&["status", "--endpoint", &nodes.endpoint(name)]).unwrap()
}

/// Waits until all nodes report the same loss, of these nodes' disks.
fn until_reported(nodes: &Nodes, lost: &[&str]) -> Value {
    let loss = |name| status(nodes, name)["possible_loss"].take();
    nodes.until("all nodes report the loss", || {
        let first = loss("node-1");
        first["nodes"] == json!(lost) && ALL.iter().all(|name| loss(name) == first)
    });
    loss("node-1")
}

fn assert_nothing_is_reported(nodes: &Nodes) {
    for name in ALL {
        assert_eq!(status(nodes, name)["possible_loss"], Value::Null, "{name}");
        assert_eq!(http::gauge(&nodes.http_address(name), "dynamo_possible_loss"), 0, "{name}");
    }
}

fn replace_disks(nodes: &Nodes, names: &[&str], flags: &[&str]) {
    names.iter().for_each(|name| nodes.kill(name));
    names.iter().for_each(|name| nodes.wipe(name));
    names.iter().for_each(|name| nodes.launch_with(name, flags));
}

fn until_all_serve(nodes: &Nodes) {
    nodes.until("all nodes serve", || ALL.iter().all(|name| nodes.is_ready(name)));
}

#[test]
fn two_lost_disks_of_three_are_reported_until_a_person_accepts_that_and_one_is_not() {
    let nodes = start();
    for name in ["node-1", "node-2"] {
        replace_disks(&nodes, &[name], &[]);
        until_all_serve(&nodes);
        until_caught_up(&nodes);
        nodes.until_settled();
        until_all_vote(&nodes);
    }
    assert_nothing_is_reported(&nodes);

    nodes.kill("node-3");
    write(&nodes, 1..61);
    replace_disks(&nodes, &["node-1", "node-2"], &[]);
    nodes.restart("node-3");
    until_all_serve(&nodes);
    let loss = until_reported(&nodes, &["node-1", "node-2"]);
    assert_eq!((loss["partitions"].as_array().unwrap().len(), &loss["ring_frozen"]), (64, &json!(true)));
    until_caught_up(&nodes);
    assert_eq!(counts(&nodes), [1, 1], "what is left is served");

    ALL.iter().for_each(|name| nodes.kill(name));
    nodes.start_all();
    assert_eq!(until_reported(&nodes, &["node-1", "node-2"]), loss);
    let shown = nodes.ok(&["status"]);
    let id = loss["id"].as_str().unwrap();
    assert!(shown.contains(&format!("POSSIBLE LOSS {id}")) && shown.contains("dynamo accept-loss"), "{shown}");
    assert!(nodes.ok(&["ring", "status"]).contains(&format!("POSSIBLE LOSS {id}")));
    assert_eq!(http::gauge(&nodes.http_address("node-3"), "dynamo_possible_loss_partitions"), 64);
    let place = tempfile::tempdir().unwrap();
    let backup = ["backup", "create", "--to", place.path().to_str().unwrap()];
    assert!(String::from_utf8(nodes.run(&backup).stderr).unwrap().contains("no backup was made"));

    assert_eq!(nodes.run(&["accept-loss", "loss-00000000", "--yes"]).status.code(), Some(2));
    assert!(!nodes.run(&["accept-loss"]).status.success(), "nobody is there to ask");
    assert!(nodes.ok(&["accept-loss", id, "--yes"]).contains(&format!("Accepted {id}")));
    nodes.until("all nodes know", || ALL.iter().all(|name| status(&nodes, name)["possible_loss"].is_null()));
    until_all_vote(&nodes);
    nodes.add("node-4", &zone(4));
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4"]);
    write(&nodes, 1..3);
    nodes.ok(&backup);
    assert_nothing_is_reported(&nodes);
}

#[test]
fn the_zone_with_two_of_four_nodes_loses_its_disks_and_heals_by_itself() {
    let nodes = Nodes::start(4);
    let ring = || nodes.json(&["ring", "status"]).unwrap_or_default();
    nodes.until("one node of that zone has no vote", || ring()["non_voters"] == json!(["node-4"]));
    nodes.ok(&["bucket", "create", "ledger", "--mode", "table"]);
    write(&nodes, 0..20);

    let zone = ["node-1", "node-4"];
    zone.iter().for_each(|name| nodes.kill(name));
    nodes.until("the other zones create a bucket", || nodes.run(&["bucket", "create", "carts"]).status.success());
    zone.iter().for_each(|name| nodes.wipe(name));
    zone.iter().for_each(|name| nodes.launch_with(name, &[]));
    nodes.until("the zone serves", || zone.iter().all(|name| nodes.is_ready(name)));
    let is_admitted = |name: &&str| http::gauge(&nodes.http_address(name), "dynamo_ring_votes") == 1;
    nodes.until("the new disks are admitted", || zone.iter().all(is_admitted));

    until_caught_up(&nodes);
    assert_nothing_is_reported(&nodes);
    assert_eq!((counts(&nodes), &ring()["non_voters"]), ([20, 20], &json!(["node-4"])));
}

#[test]
fn nodes_that_know_when_their_cluster_was_founded_report_the_loss_of_all_disks() {
    let nodes = start();
    let founded = format!("cluster.founded_ms={}", ALL.map(|name| nodes.incarnation(name)).iter().max().unwrap());
    replace_disks(&nodes, &ALL, &["--set", &founded]);
    until_all_serve(&nodes);
    assert_eq!(until_reported(&nodes, &ALL)["partitions"].as_array().unwrap().len(), 64);
    nodes.ok(&["accept-loss", "--yes"]);
    until_all_vote(&nodes);
    nodes.ok(&["bucket", "create", "carts"]);
    assert!(nodes.ok(&["accept-loss"]).contains("reports no possible loss"));
}

#[test]
fn a_node_whose_join_is_forgotten_reports_its_writes_and_keeps_its_store_and_joins_again() {
    let nodes = start();
    let four = ["node-1", "node-2", "node-3", "node-4"];
    nodes.add("node-4", &zone(3));
    nodes.kill("node-3");
    nodes.until("node-4 joins", || nodes.run(&["node", "join", "node-4", "--yes"]).status.success());
    nodes.until("node-4 votes", || http::gauge(&nodes.http_address("node-4"), "dynamo_ring_votes") == 1);
    write(&nodes, 1..61);
    let incarnation = nodes.incarnation("node-4");
    let places = Vec::from_iter((0..12).map(|key| nodes.json(&["ring", "--key", &format!("k{key}")]).unwrap()));
    nodes.kill("node-4");
    replace_disks(&nodes, &["node-1", "node-2"], &[]);
    nodes.restart("node-3");
    until_all_serve(&nodes);
    until_reported(&nodes, &["node-1", "node-2"]);
    nodes.ok(&["accept-loss", "--yes"]);
    until_all_vote(&nodes);

    nodes.launch_with("node-4", &[]);
    let lost = until_reported(&nodes, &["node-4"])["partitions"].take();
    for place in places {
        let was_replica = place["preference_list"].as_array().unwrap().iter().any(|replica| replica["id"] == "node-4");
        assert_eq!(lost.as_array().unwrap().contains(&place["partition"]), was_replica, "{place} {lost}");
    }
    nodes.until("node-4 starts empty", || nodes.incarnation("node-4") > incarnation && nodes.is_ready("node-4"));
    let kept = nodes.data_dir("node-4").join(format!("store.forgotten-{incarnation}"));
    assert!(kept.is_dir() && nodes.log("node-4").contains(kept.to_str().unwrap()));
    nodes.ok(&["accept-loss", "--yes"]);
    nodes.change_to(&four);
    write(&nodes, 1..3);
    assert_eq!(counts(&nodes), [3, 3]);
    assert_nothing_is_reported(&nodes);
}

/// Only node-1 has 100 acknowledged items of each table, and it is down. The others serve, node-2 on an old copy.
fn roll_back() -> Nodes {
    let nodes = start();
    let data = nodes.data_dir("node-2");
    let old = nodes.data_dir("node-2").with_file_name("old");
    nodes.kill("node-3");
    nodes.kill("node-2");
    copy_folder(&data, &old);
    nodes.restart("node-2");
    write(&nodes, 1..101);
    nodes.kill("node-1");
    nodes.kill("node-2");
    nodes.wipe("node-2");
    fs::rename(old, data).unwrap();
    ["node-2", "node-3"].iter().for_each(|name| nodes.launch_with(name, &[]));
    nodes.until("the two serve", || nodes.run(&["export", "--bucket", "ledger"]).status.success());
    until_caught_up(&nodes);
    assert_eq!(counts(&nodes), [1, 1], "neither has the items");
    // The replica with the highest ballot wins. Further elections lift the ballots of these two above those of node-1.
    for _ in 0..3 {
        nodes.signal("node-3", Signal::STOP);
        let leaderless = || http::gauge(&nodes.http_address("node-2"), "dynamo_table_partitions_leaderless");
        nodes.until("no partition has a leader", || leaderless() == 64);
        nodes.signal("node-3", Signal::CONT);
        until_caught_up(&nodes);
    }
    nodes
}

fn import_the_saved_items(nodes: &Nodes) {
    let files = || -> Vec<String> {
        serde_json::from_value(status(nodes, "node-1")["nodes"][0]["given_up_files"].take()).unwrap()
    };
    nodes.until("the saved files bring all items back", || {
        files().iter().for_each(|file| drop(nodes.run(&["import", file])));
        !files().is_empty() && counts(nodes) == [101, 101]
    });
    let shown = nodes.ok(&["status"]);
    assert!(shown.contains(&files()[0]) && shown.contains("Some may be outdated"), "{shown}");
}

#[test]
fn a_node_saves_the_only_good_copies_before_it_gives_them_up_to_an_old_disk() {
    let nodes = roll_back();
    nodes.restart("node-1");
    until_reported(&nodes, &["node-2"]);
    import_the_saved_items(&nodes);
    nodes.ok(&["accept-loss", "--yes"]);
    until_all_vote(&nodes);
}

#[test]
fn a_node_saves_its_copies_although_it_restarts_after_the_loss_was_accepted() {
    let nodes = roll_back();
    // A file in the folder's place keeps node-1 from saving before it is killed.
    let folder = nodes.data_dir("node-1").join("given-up");
    fs::write(&folder, "").unwrap();
    nodes.restart("node-1");
    until_reported(&nodes, &["node-2"]);
    nodes.ok(&["accept-loss", "--yes"]);
    nodes.kill("node-1");
    fs::remove_file(folder).unwrap();
    nodes.restart("node-1");
    import_the_saved_items(&nodes);
}
