//! The whole product in one story: transactions, an index, a stream and a restore, through a kill and a ring change.

use std::thread;

use dynamo_test_cluster::{
    cluster::dynamo,
    ledger::{self, Group},
    nodes::{Nodes, zone},
    released::{api::Api, long_timeout_settings, sample::Caller},
    tables,
};
use serde_json::json;

#[test]
fn transactions_reach_index_stream_and_restore_once_although_a_node_is_killed_and_another_joins() {
    let settings = json!({ "dynamodb": long_timeout_settings()["dynamodb"], "gossip": { "interval_ms": 200 } });
    let files = tempfile::tempdir().unwrap();
    let nodes = Nodes::start_with(3, &settings);
    let caller = Caller { program: dynamo().as_ref(), endpoints: nodes.endpoints(), dir: files.path().to_owned() };
    let api = Api::of_nodes(&nodes);
    tables::create(&nodes);
    let _archiver = ledger::create(&nodes, &api, &caller);
    let mut groups = [0, 1, 2].map(Group::new);
    let commit = |group: &mut Group| nodes.until("a transaction commits", || group.transact(&api));

    // node-2 dies while it coordinates the transactions of one group.
    let [interrupted, others @ ..] = &mut groups;
    thread::scope(|scope| {
        scope.spawn(|| (0..100).all(|_| interrupted.try_at(&api, 1)));
        others.iter_mut().for_each(commit);
        nodes.kill("node-2");
    });
    groups.iter_mut().for_each(commit);

    nodes.restart("node-2");
    nodes.add("node-4", &zone(4));
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4"]);
    groups.iter_mut().for_each(commit);
    ledger::check(&nodes, &api, &caller, &groups);
}
