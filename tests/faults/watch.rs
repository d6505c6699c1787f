//! `dynamo watch --until-idle` while nodes do not answer.

use dynamo_test_cluster::{nodes::Nodes, released::api::Api, user::User};
use dynamo_test_support::processes::Signal;
use serde_json::json;

const WATCH: &str = "watch --table Orders --from oldest --until-idle";
const BATCHES: usize = 4;
const BATCH_ITEMS: usize = 25;

#[test]
fn watch_prints_each_acknowledged_change_or_fails() {
    let nodes = Nodes::start_with(3, &json!({ "dynamodb": { "listen": "$DYNAMODB", "auth": "none" } }));
    let api = Api::of_nodes(&nodes);
    let user_at = |node: &str| User::new().with("DYNAMO_ENDPOINT", &format!("http://{}", nodes.dynamodb_address(node)));
    user_at("node-1").ok("table create Orders --partition-key id:N --stream");
    assert_eq!(user_at("node-1").ok(WATCH), "");

    // Each node leads some partitions, and stops before it has passed their last records to the stream.
    let mut written = 0;
    for (stopped, other) in [("node-1", "node-2"), ("node-2", "node-3"), ("node-3", "node-1")] {
        for _ in 0..BATCHES {
            let put = |id: usize| json!({ "PutRequest": { "Item": { "id": { "N": id.to_string() } } } });
            let mut left = json!({ "Orders": Vec::from_iter((written..written + BATCH_ITEMS).map(put)) });
            nodes.until("the batch is written", || {
                left = api.call(0, "BatchWriteItem", &json!({ "RequestItems": left }))["UnprocessedItems"].take();
                left["Orders"].is_null()
            });
            written += BATCH_ITEMS;
        }
        nodes.signal(stopped, Signal::STOP);
        assert_eq!(user_at(other).ok(WATCH).lines().count(), written, "without {stopped}");
        nodes.signal(stopped, Signal::CONT);
    }
    let at_clients_port = User::new().with("DYNAMO_ENDPOINT", &nodes.endpoint("node-1"));
    assert_eq!(at_clients_port.ok(WATCH).lines().count(), written);

    nodes.kill("node-2");
    nodes.kill("node-3");
    at_clients_port.start(&format!("{WATCH} --patience 2s")).ends(3, "");
}
