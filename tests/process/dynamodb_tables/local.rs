//! `dynamo local` with seeds, and its address for applications.

use dynamo_test_cluster::{
    backups::until,
    cluster::{Cluster, dynamo},
};

use super::{items, user};

#[test]
fn an_application_keeps_its_address_while_each_node_is_killed_and_a_restart_brings_no_seed_back() {
    let user = user();
    let flags = "--partitions 4 --seed template.yaml --seed Orders=plain-seed.json --set gossip.interval_ms=200";
    let mut cluster = Cluster::start_prepared(3, &Vec::from_iter(flags.split(' ')), |_| user.program(dynamo()));
    let application = user.with("DYNAMO_DYNAMODB_ENDPOINT", cluster.described()["dynamodb"].as_str().unwrap());
    assert_eq!(items(&application, "orders-dev").len(), 2);
    // An SDK, too, repeats a write that has met the election.
    let put = |id: &str| {
        let mut put = application.program(dynamo());
        put.args(["put", "--table", "Users", id, "{}"]);
        until("a write succeeds", || {
            let said = String::from_utf8(put.output().unwrap().stderr).unwrap();
            assert!(!said.contains("does not answer") && !said.contains("was lost"), "{said}");
            said.is_empty()
        });
    };
    for node in ["node-1", "node-2", "node-3"] {
        cluster.kill(node);
        put(node);
        cluster.restart(node);
    }
    assert_eq!(items(&application, "Users").len(), 3);
    application.ok("delete --table orders-dev o-1");

    cluster.kill_at_once(&["node-1", "node-2"]);
    cluster.until("the status names the lost majority", || {
        cluster.ok(&["status"]).contains("4 of 4 partitions have no majority")
    });
    assert_eq!(cluster.json(&["status"])["partitions_without_majority"], 4);

    ["node-1", "node-2"].iter().for_each(|node| cluster.restart(node));
    cluster.crash_and_start_with(user.program(dynamo()), &Vec::from_iter(flags.split(' ')));
    assert_eq!(items(&user.at(&cluster), "orders-dev").len(), 1);
}
