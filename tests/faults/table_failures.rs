//! Counters and conditional writes stay right while nodes fail, restart, join and leave.

use std::time::Duration;

use dynamo_client::{Client, Put};
use dynamo_test_cluster::{
    cluster::TIMEOUT,
    counters::Counters,
    nodes::{Nodes, zone},
    tables::{TABLE, create, until_caught_up},
};
use dynamo_test_support::processes::Signal;

/// A write to a node that stands still waits for the client's whole timeout.
const SHORT: Duration = Duration::from_secs(3);

/// Items that are written once, so that a replica gets them only by catching up. Each value is its key.
fn resting() -> impl Iterator<Item = bytes::Bytes> {
    (0..300).map(|number| format!("resting-{number}").into())
}

fn with_client<T>(nodes: &Nodes, act: impl AsyncFnOnce(Client) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { act(Client::connect(nodes.client_config()).await.unwrap()).await })
}

fn start(founders: usize) -> Nodes {
    let nodes = Nodes::start(founders);
    create(&nodes);
    nodes.until("the resting items are written", || {
        let puts = resting().map(|key| Put::new(TABLE, key.clone(), key));
        with_client(&nodes, async |client| client.put_many(puts).await).iter().all(Result::is_ok)
    });
    nodes
}

fn check_resting(nodes: &Nodes) {
    let found = with_client(nodes, async |client| client.get_many(TABLE, resting()).await);
    found.into_iter().zip(resting()).for_each(|(found, key)| assert_eq!(found.unwrap().values, [key]));
}

#[test]
fn no_write_is_lost_or_doubled_when_nodes_die_stand_still_or_lose_their_disks() {
    let nodes = start(3);
    let counters = Counters::start(&nodes, SHORT);
    nodes.kill("node-1");
    counters.go_on(&nodes, "after a kill");
    nodes.restart("node-1");
    until_caught_up(&nodes);

    nodes.signal("node-2", Signal::STOP);
    counters.go_on(&nodes, "while a node stands still");
    nodes.signal("node-2", Signal::CONT);
    counters.go_on(&nodes, "when the old leader wakes up");

    nodes.kill("node-3");
    nodes.wipe("node-3");
    nodes.restart("node-3");
    until_caught_up(&nodes);
    nodes.kill("node-1");
    counters.go_on(&nodes, "with the refilled disk in each majority");
    check_resting(&nodes);

    nodes.names().iter().for_each(|name| nodes.kill(name));
    nodes.start_all();
    counters.go_on(&nodes, "after a kill of all nodes");
    check_resting(&nodes);
    counters.end();
}

#[test]
fn items_move_with_their_partitions_when_a_node_joins_and_another_leaves() {
    let nodes = start(3);
    let counters = Counters::start(&nodes, TIMEOUT);
    nodes.add("node-4", &zone(4));
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4"]);
    counters.go_on(&nodes, "after a join");
    nodes.change_to(&["node-2", "node-3", "node-4"]);
    nodes.until_may_be_switched_off("node-1");
    nodes.kill("node-1");
    nodes.kill("node-2");
    counters.go_on(&nodes, "with the new node in each majority");
    check_resting(&nodes);
    counters.end();
}

#[test]
fn no_request_fails_in_a_rolling_restart() {
    let nodes = start(3);
    let counters = Counters::start(&nodes, TIMEOUT);
    for name in nodes.names() {
        // Kubernetes runs `prestop` first. Other supervisors only send the signal. The command uses all its time
        // here, because one client keeps to its node.
        assert!(name == "node-2" || nodes.run_node_command(&name, &["prestop", "--seconds", "1"]).status.success());
        assert!(nodes.terminate(&name).0.success());
        counters.go_on(&nodes, "while a node is stopped");
        nodes.restart(&name);
        until_caught_up(&nodes);
    }
    counters.go_on(&nodes, "after all restarts");
    assert_eq!(counters.end(), []);
}
