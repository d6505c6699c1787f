//! Deletes buckets, and creates them again.

use dynamo_client::{Code, Delete};
use dynamo_ring::NodeId;
use dynamo_test_cluster::{nodes::Nodes, pki::CLUSTER};
use dynamo_test_support::processes::output_of;
use dynamo_wire::v1::Bucket;
use futures_util::{StreamExt, stream};
use serde_json::json;

use super::{MODES, command, create, ends, fill, listed, ok, only, run, says, typed, with_client};

/// Does what a command does that is interrupted before its first key.
fn begin(nodes: &Nodes, generation: u64) {
    let begin = || with_client(nodes, async |client| client.begin_bucket_deletion("b", generation).await);
    nodes.until("the deletion begins", || begin().is_ok());
}

/// The nodes wait for six times this before they take a deletion over.
fn left_to_the_client() -> serde_json::Value {
    json!({ "timeouts": { "request_ms": 30_000 } })
}

fn finish(nodes: &Nodes, generation: u64) {
    let finish = || with_client(nodes, async |client| client.finish_bucket_deletion("b", generation).await);
    nodes.until("the deletion ends", || finish().is_ok());
}

#[test]
fn a_bucket_that_is_created_again_has_no_old_keys_and_is_safe_from_a_late_deleter() {
    let nodes = Nodes::start_with(4, &left_to_the_client());
    for (first, mode) in (0..).step_by(2).zip(MODES) {
        create(&nodes, "b", mode);
        let context = ok(&nodes, "put k0000 old --bucket b");
        ok(&nodes, "put left old --bucket b");
        begin(&nodes, first);
        ends(&run(&nodes, &format!("put late v --bucket b#{first}")), 2, "is being deleted");
        // All keys stay on the disks, as if the deleter had missed them.
        finish(&nodes, first);

        create(&nodes, "b", mode);
        ends(&run(&nodes, "get left --bucket b"), 1, "is not there");
        let keys = fill(&nodes, "b", "k", 40);
        ends(&run(&nodes, &format!("delete k0000 --bucket b --context {context}")), 2, "nothing was written");
        begin(&nodes, first);
        let late = Delete { bucket: format!("b#{first}"), key: "k0001".into(), context: Default::default(), w: None };
        assert_eq!(
            with_client(&nodes, async |client| client.delete(late).await).unwrap_err().code,
            Code::UnknownBucket
        );
        finish(&nodes, first);
        assert_eq!(listed(&nodes, "b"), keys);
        assert_eq!(ok(&nodes, "get k0000 --bucket b"), "v");
        assert_eq!(ok(&nodes, "bucket delete b --yes"), "deleted bucket b with 40 keys");
    }
}

#[test]
fn a_deletion_needs_consent_and_all_nodes_and_goes_on_after_a_crash() {
    let nodes = Nodes::start_with(3, &left_to_the_client());
    create(&nodes, "b", "siblings");
    fill(&nodes, "b", "k", 300);
    refusals_change_nothing(&nodes);

    begin(&nodes, 0);
    nodes.names().iter().for_each(|name| nodes.kill(name));
    nodes.start_all();
    for node in nodes.names() {
        for line in ["put k v --bucket b", "get k0000 --bucket b", "list --bucket b", "bucket create b"] {
            ends(&run(&nodes, &format!("{line} {}", only(&nodes, &node))), 2, "is being deleted");
        }
    }
    assert!(ok(&nodes, "bucket list").lines().any(|line| line.starts_with("b ") && line.ends_with("deleting")));
    assert_eq!(nodes.json(&["bucket", "list"]).unwrap()["buckets"][0]["deleting"], true);
    ends(&run(&nodes, "bucket delete b"), 2, "is being deleted, and has 300 keys left");

    let second = command(&nodes, "bucket delete b --yes").spawn().unwrap();
    for output in [typed(&nodes, "bucket delete b", "y"), output_of(second)] {
        assert!(output.status.success() || says(&output, 2, "there is no bucket"), "{output:?}");
    }
    ends(&run(&nodes, "bucket describe b"), 2, "there is no bucket");
    nodes.until("no node stores a key", || {
        nodes.json(&["status"]).unwrap()["nodes"].as_array().unwrap().iter().all(|node| node["keys"] == 0)
    });
}

#[test]
fn the_nodes_finish_a_deletion_that_its_client_has_left() {
    let nodes = Nodes::start_with(3, &json!({ "timeouts": { "request_ms": 600 } }));
    for (generation, mode) in (0..).zip(MODES) {
        create(&nodes, "b", mode);
        fill(&nodes, "b", "k", 300);
        begin(&nodes, generation);
        if generation == 0 {
            // The member with the lowest id deletes.
            let away = ["node-1", "node-2"].into_iter().max_by_key(|name| NodeId::initial(CLUSTER, name)).unwrap();
            nodes.kill(away);
            nodes.until("a task says what it waits for", || {
                let tasks = String::from_utf8(run(&nodes, "tasks").stdout).unwrap();
                tasks.lines().any(|line| line.contains("delete-bucket") && line.contains(away))
            });
            nodes.restart(away);
        }
        nodes.until("the bucket is gone", || says(&run(&nodes, "bucket describe b"), 2, "there is no bucket"));
        nodes.until("no node stores a key", || {
            nodes.json(&["status"]).unwrap()["nodes"].as_array().unwrap().iter().all(|node| node["keys"] == 0)
        });
    }
}

fn refusals_change_nothing(nodes: &Nodes) {
    ends(&run(nodes, "bucket delete default --yes"), 2, "the default bucket can't be deleted");
    ends(&nodes.run(&["bucket", "delete", "", "--yes"]), 2, "is no name for a bucket");
    ends(&run(nodes, "bucket delete missing --yes"), 2, "there is no bucket");
    ends(&run(nodes, "bucket delete b"), 2, "Bucket b has 300 keys");
    ends(&typed(nodes, "bucket delete b", "y"), 2, "Nothing was changed");
    nodes.kill("node-3");
    with_client(nodes, async |client| {
        assert_eq!(client.finish_bucket_deletion("b", 0).await.unwrap_err().code, Code::BucketConflict);
        assert_eq!(client.begin_bucket_deletion("b", 1).await.unwrap_err().code, Code::UnknownBucket);
        assert!(client.begin_bucket_deletion("b", 0).await.unwrap_err().is_transient());
    });
    nodes.until("the node is named", || says(&run(nodes, "bucket delete b --yes --patience 0"), 3, "from node-3"));
    nodes.restart("node-3");
    assert_eq!(ok(nodes, "list --bucket b --count"), "300");
}

#[test]
fn a_deleted_bucket_frees_its_place_among_the_1024() {
    let nodes = Nodes::start(1);
    with_client(&nodes, async |client| {
        let bucket = |number| Bucket { name: format!("b{number}"), r: 1, w: 1, ..Bucket::default() };
        let create = async |number| drop(client.create_bucket(bucket(number)).await.unwrap());
        stream::iter(0..1024).for_each_concurrent(8, create).await;
    });
    ends(&run(&nodes, "bucket create more"), 3, "1024 buckets, its limit");
    assert_eq!(typed(&nodes, "bucket delete b7", "b7").stdout, b"deleted bucket b7 with 0 keys\n");
    ok(&nodes, "bucket create more");
    ends(&run(&nodes, "bucket create b7"), 3, "its limit");
}
