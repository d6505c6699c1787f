//! `dynamo tasks` on a cluster with a table whose items expire, and which is then deleted.

use dynamo_test_cluster::{api::call, cluster::Cluster};
use serde_json::{Value, json};

/// The tasks of one kind at all nodes.
fn tasks(cluster: &Cluster, kind: &str) -> Vec<Value> {
    let listed = cluster.json(&["tasks"]);
    let all = listed["nodes"].as_array().unwrap().iter().flat_map(|node| node["tasks"].as_array().unwrap());
    all.filter(|task| task["kind"] == kind).cloned().collect()
}

#[test]
fn the_tasks_of_a_table_are_listed_from_its_first_item_until_after_its_deletion() {
    let cluster = Cluster::start(3, &["--partitions", "8"]);
    let api = |operation, parameters: Value| {
        cluster.until(operation, || call(&cluster, operation, parameters.clone()).status == 200);
    };
    assert_eq!((tasks(&cluster, "scrub-buckets").len(), tasks(&cluster, "scrub-tables").len()), (3, 0));
    let mut definition = json!({ "BillingMode": "PAY_PER_REQUEST" });
    definition["AttributeDefinitions"] = json!([{ "AttributeName": "k", "AttributeType": "S" }]);
    definition["KeySchema"] = json!([{ "AttributeName": "k", "KeyType": "HASH" }]);
    api("CreateTable", definition);
    api("UpdateTimeToLive", json!({ "TimeToLiveSpecification": { "Enabled": true, "AttributeName": "t" } }));
    api("PutItem", json!({ "Item": { "k": { "S": "stays" } } }));
    let rests = |task: &Value| task["table"] == "things" && task["state"] == "resting";
    cluster.until("expiry has read the table", || tasks(&cluster, "expiry").iter().any(rests));

    cluster.kill("node-3");
    api("DeleteTable", json!({}));
    cluster.until("only the markers are left", || {
        let has = |kind| !tasks(&cluster, kind).is_empty();
        has("drop-markers") && !has("expiry") && !has("purge")
    });
    let printed = String::from_utf8(cluster.run(&["tasks"]).stdout).unwrap();
    assert!(printed.starts_with("NODE ") && printed.contains("node-3 is not listed: "), "{printed}");
    assert_eq!(cluster.json(&["tasks", "node-2"])["nodes"][0]["id"], "node-2");
    assert_eq!(cluster.json(&["tasks", "--via-endpoint"])["nodes"][0]["id"], "node-1");
    assert_eq!(cluster.run(&["tasks", "node-3"]).status.code(), Some(3));
    assert_eq!(cluster.run(&["tasks", "node-9"]).status.code(), Some(2));
}
