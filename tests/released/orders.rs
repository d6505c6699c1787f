//! A cluster with the table `Orders`, for the upgrades of regions, triggers and copies.

use std::{collections::BTreeMap, path::Path};

use dynamo_test_cluster::{
    nodes::Nodes,
    released::{api::Api, handler::key_and_text, long_timeout_settings, sample::indexed_table},
    user::User,
};
use serde_json::{Value, json};

use crate::upgrade::restart_as;

/// The key `k` and the text `v` of each item.
pub type Orders = BTreeMap<String, String>;

pub struct Shop {
    pub nodes: Nodes,
    pub api: Api,
    pub user: User,
}

impl Shop {
    /// Starts a cluster without the table.
    pub fn start(name: &str, program: &Path, size: usize) -> Self {
        let mut nodes = Nodes::prepare_with(size, &long_timeout_settings());
        nodes.replace_with(name);
        nodes.names().iter().for_each(|node| nodes.set_program(node, program));
        nodes.start_all();
        let api = Api::of_nodes(&nodes);
        let user = User::new().with("DYNAMO_ENDPOINT", &nodes.endpoints().join(",")).with_keys("dummy", "dummy");
        Self { nodes, api, user }
    }

    pub fn create_table(&self) {
        self.call("CreateTable", indexed_table("Orders"));
    }

    pub fn switch_stream_on(&self) {
        let stream = json!({ "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" });
        self.call("UpdateTable", json!({ "StreamSpecification": stream }));
    }

    /// Restarts one node after the other with this program.
    pub fn roll_to(&self, program: &Path) {
        self.nodes.names().iter().for_each(|name| restart_as(&self.nodes, name, program, None));
    }

    pub fn call(&self, operation: &str, mut request: Value) -> Value {
        request["TableName"] = json!("Orders");
        self.api.call(0, operation, &request)
    }

    pub fn put(&self, key: &str, text: &str) {
        self.call("PutItem", json!({ "Item": { "k": { "S": key }, "v": { "S": text } } }));
    }

    pub fn delete(&self, key: &str) {
        self.call("DeleteItem", json!({ "Key": { "k": { "S": key } } }));
    }

    pub fn orders(&self) -> Orders {
        self.scan(json!({ "ConsistentRead": true }))
    }

    /// The items as the global index has them.
    pub fn indexed_orders(&self) -> Orders {
        self.scan(json!({ "IndexName": "keys" }))
    }

    fn scan(&self, mut request: Value) -> Orders {
        let mut orders = Orders::new();
        loop {
            let mut page = self.call("Scan", request.clone());
            orders.extend(page["Items"].as_array().unwrap().iter().map(key_and_text));
            if page["LastEvaluatedKey"].is_null() {
                return orders;
            }
            request["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
        }
    }
}
