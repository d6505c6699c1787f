//! A cluster with the DynamoDB API, and a user whose folder `b` is the location of its backups.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use dynamo_test_cluster::{
    nodes::Nodes,
    released::{api::Api, long_timeout_settings},
    tables,
    user::{Running, User},
};
use jiff::Timestamp;
use serde_json::{Value, json};

/// A table's items: the key `k`, and the number `n`.
pub type Items = BTreeMap<String, i64>;

/// Each test has up to three clusters, so two at once would starve each other.
pub fn take_turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

pub fn items(keys: impl IntoIterator<Item = impl ToString>) -> Items {
    keys.into_iter().map(|key| (key.to_string(), 0)).collect()
}

pub fn item(key: &str, number: i64) -> Value {
    json!({ "k": { "S": key }, "n": { "N": number.to_string() } })
}

pub struct Site {
    pub nodes: Nodes,
    replica: User,
}

impl Site {
    pub fn start(name: &str, nodes: usize) -> Self {
        Self::put_down(name, nodes, User::new()).started()
    }

    /// Another cluster of the same user.
    pub fn beside(&self, name: &str, nodes: usize) -> Self {
        Self::put_down(name, nodes, self.replica.clone()).started()
    }

    pub fn put_down(name: &str, nodes: usize, replica: User) -> Self {
        let settings = json!({ "dynamodb": long_timeout_settings()["dynamodb"], "gossip": { "interval_ms": 200 } });
        let mut nodes = Nodes::prepare_with(nodes, &settings);
        nodes.replace_with(name);
        if let [only] = &nodes.names()[..] {
            nodes.set_variables(only, &[("DYNAMO_NODE__CLUSTER__REPLICATION", "1".to_owned())]);
        }
        Self { nodes, replica }
    }

    pub fn started(self) -> Self {
        self.nodes.start_all();
        self
    }

    pub fn user(&self) -> User {
        let endpoints = Vec::from_iter(self.nodes.running().iter().map(|name| self.nodes.endpoint(name)));
        self.replica.with("DYNAMO_ENDPOINT", &endpoints.join(","))
    }

    pub fn api(&self) -> Api {
        Api::of_nodes(&self.nodes)
    }

    #[track_caller]
    pub fn call(&self, operation: &str, table: &str, mut request: Value) -> Value {
        request["TableName"] = table.into();
        self.api().call(0, operation, &request)
    }

    pub fn create(&self, table: &str) {
        let request = json!({
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": [{ "AttributeName": "k", "AttributeType": "S" }],
            "KeySchema": [{ "AttributeName": "k", "KeyType": "HASH" }],
        });
        self.call("CreateTable", table, request);
    }

    /// Starts all nodes, and waits until the tables have their leaders.
    pub fn start_again(&self) {
        self.nodes.start_all();
        tables::until_caught_up(&self.nodes);
    }

    pub fn kill_all(&self) {
        self.nodes.running().iter().for_each(|name| self.nodes.kill(name));
    }

    pub fn put(&self, table: &str, items: &Items) {
        let api = self.api();
        for (at, (key, number)) in items.iter().enumerate() {
            api.call(at, "PutItem", &json!({ "TableName": table, "Item": item(key, *number) }));
        }
    }

    pub fn delete(&self, table: &str, items: &Items) {
        let api = self.api();
        for key in items.keys() {
            api.call(0, "DeleteItem", &json!({ "TableName": table, "Key": { "k": { "S": key } } }));
        }
    }

    #[track_caller]
    pub fn scan(&self, table: &str) -> Items {
        self.scan_with(table, json!({ "ConsistentRead": true }))
    }

    #[track_caller]
    pub fn scan_with(&self, table: &str, request: Value) -> Items {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let pair = |item: &Value| (text(&item["k"]["S"]), text(&item["n"]["N"]).parse().unwrap());
        self.call("Scan", table, request)["Items"].as_array().unwrap().iter().map(pair).collect()
    }

    pub fn tables(&self) -> Vec<String> {
        serde_json::from_value(self.api().call(0, "ListTables", &json!({}))["TableNames"].take()).unwrap()
    }

    pub fn archiver(&self, flags: &str) -> Running {
        let mut archiver = self.user().start(&format!("backup archive --to b --every 500ms {flags}"));
        archiver.wait_for_output("archiving the cluster");
        archiver
    }

    pub fn periods(&self) -> Vec<Value> {
        serde_json::from_value(self.replica.json("backup list b")["archive"]["periods"].take()).unwrap()
    }

    /// Waits until each table of the cluster can be restored to a second that has not begun yet, and returns that.
    pub fn archived(&self, archiver: &mut Running) -> Timestamp {
        let asked = Timestamp::now();
        let tables = self.tables();
        let mut found = None;
        archiver.until("the archive has the present", || {
            let periods = self.periods();
            let now = Timestamp::now();
            let until = |table: &String| {
                let open = periods.iter().rfind(|period| period["table"] == **table && period["ending"].is_null())?;
                Some(time(&open["until"]))
            };
            found = tables.iter().map(until).min().flatten().filter(|until| (asked..now).contains(until));
            let has_begun = |period: &Value| !period["ending"].is_null() || found >= Some(time(&period["from"]));
            found.is_some() && periods.iter().all(has_begun)
        });
        found.unwrap()
    }

    /// What a restore of one table gives, under a new name.
    #[track_caller]
    pub fn restored(&self, table: &str, flags: &str) -> Items {
        self.user().ok(&format!("backup restore --from b --table {table} --as copy --winner backup {flags}"));
        let found = self.scan("copy");
        self.call("DeleteTable", "copy", json!({}));
        found
    }
}

pub fn time(text: &Value) -> Timestamp {
    text.as_str().unwrap().parse().unwrap()
}
