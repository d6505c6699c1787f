//! Disks of nodes that have left come back. They are refused, or emptied if the configuration says so
//! (`node.retired`).

use dynamo_test_cluster::nodes::{Nodes, zone};

/// A cluster of three nodes that node-4 has left. Its disk is still there. Also returns the disk's incarnation.
fn one_has_left() -> (Nodes, u64) {
    let nodes = Nodes::start(4);
    (0..20).for_each(|number| drop(nodes.ok(&["put", &format!("key-{number}"), "v"])));
    nodes.ok(&["node", "leave", "node-4", "--yes"]);
    nodes.until_may_be_switched_off("node-4");
    let receipt = nodes.json(&["node", "receipt", "node-4"]).unwrap();
    let incarnation = nodes.incarnation("node-4");
    assert_eq!(
        (receipt["incarnation"].as_u64(), receipt["left"].as_bool()),
        (Some(incarnation), Some(true)),
        "{receipt}"
    );
    nodes.kill("node-4");
    (nodes, incarnation)
}

fn reads_all(nodes: &Nodes, keys: usize) {
    for number in 0..keys {
        assert_eq!(nodes.ok(&["get", &format!("key-{number}")]).trim_end(), "v");
    }
}

#[test]
fn a_disk_that_left_comes_back_as_a_new_node_once_it_is_told_to_be_empty() {
    let (nodes, left) = one_has_left();
    (20..40).for_each(|number| drop(nodes.ok(&["put", &format!("key-{number}"), "v"])));
    let advice = format!("set node.retired to {left},");
    assert!(nodes.refuses_to_start("node-4").contains(&advice), "{}", nodes.log("node-4"));
    // The number of an earlier incarnation does not apply to this disk.
    nodes.launch_with("node-4", &["--set", &format!("node.retired={}", left - 1)]);
    assert!(nodes.has_ended("node-4").contains(&advice));
    assert_eq!(nodes.incarnation("node-4"), left);

    let retired = format!("node.retired={left}");
    nodes.restart_with("node-4", &["--set", &retired]);
    let incarnation = nodes.incarnation("node-4");
    assert!(incarnation > left, "{incarnation} is not after {left}");
    assert!(nodes.log("node-4").contains("left its cluster in an earlier life"), "{}", nodes.log("node-4"));
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4"]);
    reads_all(&nodes, 40);

    // The setting can stay: it does not apply to the new incarnation.
    nodes.kill("node-4");
    nodes.restart_with("node-4", &["--set", &retired]);
    nodes.until_settled();
    assert_eq!(nodes.incarnation("node-4"), incarnation);
    assert_eq!(nodes.log("node-4").matches("it was emptied").count(), 1);
    reads_all(&nodes, 40);
}

#[test]
fn a_shared_configuration_names_the_incarnations_of_several_nodes() {
    let (nodes, left) = one_has_left();
    let shared = format!("cluster.retired=[{{name: node-4, life: {left}}}, {{name: node-9, life: 4}}]");
    let member = nodes.incarnation("node-1");
    nodes.kill("node-1");
    nodes.restart_with("node-1", &["--set", &shared]);
    nodes.until("the register's record is enough for a receipt", || {
        let receipt = nodes.run(&["node", "receipt", "node-4"]);
        receipt.status.success() && String::from_utf8_lossy(&receipt.stdout).contains("it does not answer, but")
    });
    nodes.restart_with("node-4", &["--set", &shared]);
    assert!(nodes.incarnation("node-1") == member && nodes.incarnation("node-4") > left);
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4"]);
    reads_all(&nodes, 20);
}

#[test]
fn a_new_disk_is_above_the_incarnation_that_is_retired_whatever_its_clock_says() {
    let nodes = Nodes::start(3);
    // An incarnation from a clock in the future.
    let retired = 1 << 50;
    nodes.add_with("node-4", &zone(4), &["--set", &format!("node.retired={retired}")]);
    assert_eq!(nodes.incarnation("node-4"), retired + 1);
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4"]);
}
