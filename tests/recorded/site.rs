//! Starts this build on a fixture that `tests/released/fixtures/tables.py` has recorded.

use std::{collections::BTreeMap, fs};

use dynamo_test_cluster::{
    nodes::Nodes,
    released::{
        api::Api,
        fixtures::{self, Clock},
        handler::key_and_text,
        long_timeout_settings,
    },
    tables,
    user::User,
};
use serde_json::{Value, json};

/// The key `k` and the text `v` of each item.
pub type Items = BTreeMap<String, String>;

pub fn items(pairs: &[(&str, &str)]) -> Items {
    pairs.iter().map(|(key, text)| (key.to_string(), text.to_string())).collect()
}

/// An unpacked fixture. All programs get a clock that goes on from the end of its recording.
pub struct Recording {
    /// The fixture is in this user's replica.
    pub user: User,
    /// The content of `recorded.json`.
    pub noted: Value,
    clock: Clock,
}

impl Recording {
    pub fn unpack(release: &str, name: &str) -> Self {
        let mut user = User::new().with_keys("dummy", "dummy");
        fixtures::unpack(&fixtures::path(release, &format!("{name}.tar.gz")), &user.path(""));
        let noted = user.read_json("recorded.json");
        let clock = Clock::from(noted["ended_at"].as_str().unwrap());
        for (variable, value) in clock.variables() {
            user = user.with(variable, &value);
        }
        Self { user, noted, clock }
    }

    /// Starts a recorded cluster on its disks.
    pub fn open(&self, name: &str, size: usize) -> Site {
        let site = self.prepare(name, size);
        for node in site.nodes.names() {
            fs::rename(self.user.path(&format!("{name}/{node}/data")), site.nodes.data_dir(&node)).unwrap();
        }
        site.nodes.start_all();
        tables::until_caught_up(&site.nodes);
        for node in site.nodes.names() {
            assert!(!site.nodes.log(&node).contains("goes on as a new disk"), "{node}");
        }
        site
    }

    /// Starts a new cluster of one node.
    pub fn start_empty(&self, name: &str) -> Site {
        let site = self.prepare(name, 1);
        site.nodes.start_all();
        site
    }

    fn prepare(&self, name: &str, size: usize) -> Site {
        let mut settings = long_timeout_settings();
        settings["dynamodb"]["open_s3_folders"] = json!(["s3://lake"]);
        let mut nodes = Nodes::prepare_with(size, &settings);
        nodes.replace_with(name);
        let mut variables = self.clock.variables();
        variables.push(("DYNAMO_NODE__CLUSTER__REPLICATION", size.to_string()));
        variables.push(("DYNAMO_NODE__CLUSTER__PARTITIONS", "8".to_owned()));
        nodes.names().iter().for_each(|node| nodes.set_variables(node, &variables));
        let user = self.user.with("DYNAMO_ENDPOINT", &nodes.endpoints().join(","));
        Site { nodes, user }
    }
}

/// A cluster, and a user who calls it.
pub struct Site {
    pub nodes: Nodes,
    pub user: User,
}

impl Site {
    #[track_caller]
    pub fn call(&self, operation: &str, request: &Value) -> Value {
        Api::of_nodes(&self.nodes).call(0, operation, request)
    }

    pub fn describe(&self, table: &str) -> Value {
        self.call("DescribeTable", &json!({ "TableName": table }))["Table"].take()
    }

    pub fn put(&self, table: &str, key: &str, text: &str) {
        self.call("PutItem", &json!({ "TableName": table, "Item": { "k": { "S": key }, "v": { "S": text } } }));
    }

    #[track_caller]
    pub fn items(&self, table: &str) -> Items {
        self.scan(json!({ "TableName": table, "ConsistentRead": true })).into_iter().collect()
    }

    /// The items as the global index has them.
    pub fn indexed_items(&self, table: &str) -> Items {
        self.scan(json!({ "TableName": table, "IndexName": "keys" })).into_iter().collect()
    }

    #[track_caller]
    pub fn scan(&self, mut request: Value) -> Vec<(String, String)> {
        let mut found = Vec::new();
        loop {
            let mut page = self.call("Scan", &request);
            found.extend(page["Items"].as_array().unwrap().iter().map(key_and_text));
            if page["LastEvaluatedKey"].is_null() {
                return found;
            }
            request["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
        }
    }
}
