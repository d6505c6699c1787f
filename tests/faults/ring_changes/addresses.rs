//! All nodes stop and come back at other addresses, as pods do. Only seeds have the new addresses. The configuration
//! files of the first members keep the old ones.

use dynamo_test_cluster::{
    load::Load,
    nodes::{Nodes, zone},
};

#[test]
fn all_addresses_change_at_once() {
    let _turn = super::turn();
    let nodes = Nodes::start(5);
    let load = Load::begin(&nodes);
    nodes.add("node-6", &zone(6));
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4", "node-5", "node-6"]);
    // The clients know only the old addresses.
    let history = load.stop();
    nodes.move_all();
    let load = Load::go_on_with(&nodes, history);
    nodes.until_settled();
    nodes.change_to(&["node-2", "node-3", "node-4", "node-5", "node-6"]);
    nodes.until_may_be_switched_off("node-1");
    nodes.kill("node-1");
    load.end(&nodes);
}
