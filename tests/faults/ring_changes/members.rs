//! Nodes join, leave, lose their disks and are replaced while clients read and write.

use dynamo_test_cluster::{
    load::Load,
    nodes::{Nodes, zone},
};

/// How many writes must be acknowledged after a change, to show that the cluster can still be used.
const AFTER: usize = 200;

fn five() -> Vec<&'static str> {
    vec!["node-1", "node-2", "node-3", "node-4", "node-5"]
}

fn finish(nodes: &Nodes, load: Load) {
    load.go_on(AFTER);
    load.end(nodes);
}

#[test]
fn two_nodes_join_under_load() {
    let _turn = super::turn();
    let nodes = Nodes::start(5);
    let load = Load::begin(&nodes);
    nodes.add("node-6", &zone(6));
    nodes.add("node-7", &zone(7));
    let before = load.writes();
    nodes.change_to(&[five(), vec!["node-6", "node-7"]].concat());
    assert!(load.writes() > before, "no write was taken while the nodes joined");
    finish(&nodes, load);
}

#[test]
fn two_nodes_leave_under_load_and_are_switched_off() {
    let _turn = super::turn();
    let nodes = Nodes::start(5);
    let load = Load::begin(&nodes);
    let before = load.writes();
    nodes.change_to(&["node-3", "node-4", "node-5"]);
    assert!(load.writes() > before, "no write was taken while the nodes left");
    for gone in ["node-1", "node-2"] {
        nodes.until_may_be_switched_off(gone);
        nodes.kill(gone);
    }
    finish(&nodes, load);
}

#[test]
fn a_node_that_lost_its_disk_is_filled_again_under_load() {
    let _turn = super::turn();
    let nodes = Nodes::start(5);
    let load = Load::begin(&nodes);
    nodes.kill("node-3");
    nodes.wipe("node-3");
    load.go_on(AFTER);
    nodes.restart("node-3");
    nodes.until_settled();
    // A second disk may be lost now. If the first one had not been filled again, data that only these two had would be
    // gone.
    nodes.kill("node-1");
    nodes.wipe("node-1");
    nodes.restart("node-1");
    finish(&nodes, load);
}

#[test]
fn a_node_that_is_dead_is_replaced_by_another_under_load() {
    let _turn = super::turn();
    let nodes = Nodes::start(5);
    let load = Load::begin(&nodes);
    nodes.add("node-8", &zone(2));
    nodes.kill("node-2");
    nodes.until("node-2 is replaced", || {
        nodes.run(&["node", "replace", "node-2", "--with", "node-8", "--yes"]).status.success()
    });
    assert_eq!(nodes.members().unwrap(), ["node-1", "node-3", "node-4", "node-5", "node-8"]);
    finish(&nodes, load);
}

/// Data that only these two nodes had would be lost, so the administrator must accept that.
#[test]
fn two_that_are_dead_are_removed_only_by_who_accepts_a_loss() {
    let nodes = Nodes::start(5);
    // Makes a change first, so that the members know each other's disks. The three that are left have to vote.
    nodes.ok(&["ring", "apply", "--weight", "node-1=2", "--yes"]);
    nodes.kill("node-4");
    nodes.kill("node-5");
    let both = ["node", "remove", "node-4", "node-5", "--yes"];
    nodes.until("both are known to be down", || {
        let refused = String::from_utf8_lossy(&nodes.run(&both).stderr).into_owned();
        let why = ["without node-4 and node-5 too few homes are left", "nothing was changed", "--accept-loss"];
        why.iter().all(|why| refused.contains(why))
    });
    assert_eq!(nodes.members().unwrap().len(), 5);
    let accepted = nodes.ok(&[&both[..], &["--accept-loss"]].concat());
    assert!(accepted.contains("a loss is accepted"), "{accepted}");
    assert_eq!(nodes.members().unwrap(), ["node-1", "node-2", "node-3"]);
    nodes.until_settled();
}

#[test]
fn a_node_that_is_dead_is_removed_under_load() {
    let _turn = super::turn();
    let nodes = Nodes::start(5);
    let load = Load::begin(&nodes);
    nodes.kill("node-5");
    nodes.until("node-5 is removed", || nodes.run(&["node", "remove", "node-5", "--yes"]).status.success());
    assert_eq!(nodes.members().unwrap(), ["node-1", "node-2", "node-3", "node-4"]);
    finish(&nodes, load);
}
