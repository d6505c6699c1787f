//! Data of each kind that release 0.2.0 stores: a bucket with siblings, a table, a DynamoDB table with an index and
//! TTL, large values, and a deleted bucket. One program writes it, and another checks it, in place or in a copy.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output},
    time::{Duration, Instant},
};

use dynamo_test_support::processes::run_to_end;
use serde_json::{Value, json};

use super::api::Api;
use crate::cluster::TIMEOUT;

/// A `dynamo` program with a cluster's endpoints.
pub struct Caller<'a> {
    pub program: &'a Path,
    pub endpoints: Vec<String>,
    /// The working directory. If it has a `profile.json`, the commands use that.
    pub dir: PathBuf,
}

impl Caller<'_> {
    pub fn run(&self, line: &str) -> Output {
        let mut command = Command::new(self.program);
        command.args(line.split(' ')).env("DYNAMO_ENDPOINT", self.endpoints.join(",")).current_dir(&self.dir);
        if self.dir.join("profile.json").exists() {
            command.env("DYNAMO_PROFILE", "profile.json");
        }
        run_to_end(&mut command)
    }

    /// Runs a command that must succeed, and returns its output.
    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    /// The sorted values of a key.
    #[track_caller]
    pub fn values(&self, key_and_flags: &str) -> Vec<String> {
        let found: Value = self.ok(&format!("get {key_and_flags} -o json")).parse().unwrap();
        let mut values: Vec<String> = serde_json::from_value(found["values"].clone()).unwrap();
        values.sort();
        values
    }

    /// Repeats a command that needs all nodes. On a busy machine a node may seem to be down.
    pub fn retry(&self, line: &str) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let output = self.run(line);
            if output.status.success() {
                return;
            }
            assert!(output.status.code() == Some(3) && Instant::now() < deadline, "{line}: {output:?}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

fn song(name: &str, plays: &str) -> Value {
    json!({ "Artist": { "S": "Miles" }, "Song": { "S": name }, "Plays": { "N": plays }, "Cover": { "B": "/wA=" } })
}

/// A text of about 9 KiB. A compressed store keeps values of 4 KiB or more apart from the others.
fn long_text() -> String {
    (0..2500).map(|number| number.to_string()).collect()
}

fn long_song() -> Value {
    json!({ "Artist": { "S": "Bob" }, "Song": { "S": "Highlands" }, "Lyrics": { "S": long_text() } })
}

fn ttl() -> Value {
    json!({ "TimeToLiveStatus": "ENABLED", "AttributeName": "Expires" })
}

/// Writes the data into a cluster. `write_sample` in `fixtures/make.py` writes the same.
pub fn write(caller: &Caller, api: &Api) {
    caller.retry("bucket create accounts --mode table");
    caller.ok("put alice --bucket accounts --add 42");
    caller.ok("bucket create carts");
    caller.ok("put stale value --bucket carts -w 3");
    caller.retry("bucket delete carts --yes");
    caller.ok("bucket create carts");
    caller.ok("put alice book --bucket carts -w 3");
    caller.ok("put alice tea --bucket carts -w 3");
    caller.ok(&format!("put bob {} --bucket carts -w 3", long_text()));

    let attribute = |name, kind| json!({ "AttributeName": name, "AttributeType": kind });
    let keys = |range| {
        json!([
            { "AttributeName": "Artist", "KeyType": "HASH" },
            { "AttributeName": range, "KeyType": "RANGE" },
        ])
    };
    let index =
        json!({ "IndexName": "ByPlays", "KeySchema": keys("Plays"), "Projection": { "ProjectionType": "ALL" } });
    let table = json!({
        "TableName": "Music", "BillingMode": "PAY_PER_REQUEST", "KeySchema": keys("Song"),
        "AttributeDefinitions": [attribute("Artist", "S"), attribute("Song", "S"), attribute("Plays", "N")],
        "LocalSecondaryIndexes": [index],
    });
    api.call(0, "CreateTable", &table);
    let expiry = json!({ "Enabled": true, "AttributeName": "Expires" });
    api.call(0, "UpdateTimeToLive", &json!({ "TableName": "Music", "TimeToLiveSpecification": expiry }));
    for item in [song("All Blues", "10"), song("So What", "9"), long_song()] {
        api.call(0, "PutItem", &json!({ "TableName": "Music", "Item": item }));
    }
}

/// Checks the data under its own names.
pub fn check(caller: &Caller, api: &Api) {
    check_copy(caller, api, "");
}

/// Checks the buckets and the DynamoDB table whose names end with `suffix`.
fn check_copy(caller: &Caller, api: &Api, suffix: &str) {
    assert_eq!(caller.values(&format!("alice --bucket carts{suffix}")), ["book", "tea"]);
    assert_eq!(caller.ok(&format!("get bob --bucket carts{suffix}")), long_text());
    assert_eq!(caller.run(&format!("get stale --bucket carts{suffix}")).status.code(), Some(1));
    // Only a table takes an add.
    assert_eq!(caller.ok(&format!("put alice --bucket accounts{suffix} --add 0")), "42");
    let table = format!("Music{suffix}");
    let by_plays = json!({
        "TableName": table, "IndexName": "ByPlays", "ConsistentRead": true,
        "KeyConditionExpression": "Artist = :a", "ExpressionAttributeValues": { ":a": { "S": "Miles" } },
    });
    assert_eq!(api.call(0, "Query", &by_plays)["Items"], json!([song("So What", "9"), song("All Blues", "10")]));
    let key = json!({ "Artist": { "S": "Bob" }, "Song": { "S": "Highlands" } });
    let get = json!({ "TableName": table, "Key": key, "ConsistentRead": true });
    assert_eq!(api.call(0, "GetItem", &get)["Item"], long_song());
    // A restored or imported copy has no TTL.
    let expected = if suffix.is_empty() { ttl() } else { json!({ "TimeToLiveStatus": "DISABLED" }) };
    assert_eq!(api.call(0, "DescribeTimeToLive", &json!({ "TableName": table }))["TimeToLiveDescription"], expected);
}

/// Each flag with its name, and the file of its export.
const DATASETS: [(&str, &str, &str); 3] = [
    ("--bucket", "carts", "carts.jsonl"),
    ("--bucket", "accounts", "accounts.jsonl.gz"),
    ("--table", "Music", "music"),
];

/// Restores the data from the folder `backups` under other names, and checks it.
pub fn restore(caller: &Caller, api: &Api, backup: &str) {
    for (flag, name, _) in DATASETS {
        caller.ok(&format!("backup restore --from backups --backup {backup} {flag} {name} --as {name}-{backup}"));
    }
    check_copy(caller, api, &format!("-{backup}"));
}

/// Exports the data: as lines, as compressed lines, and in DynamoDB's format.
pub fn export(caller: &Caller) {
    for (flag, name, file) in DATASETS {
        let format = if flag == "--table" { " --format dynamodb" } else { "" };
        caller.ok(&format!("export {flag} {name} {file}{format}"));
    }
}

/// Imports the exports under other names, and checks the data.
pub fn import(caller: &Caller, api: &Api) {
    for (flag, name, file) in DATASETS {
        caller.ok(&format!("import {file} {flag} {name}-imported"));
    }
    check_copy(caller, api, "-imported");
}

/// The definition of a table with the key `k`, and the global index `keys`. It needs release 0.3.0.
pub fn indexed_table(name: &str) -> Value {
    let keys = json!([{ "AttributeName": "k", "KeyType": "HASH" }]);
    let index = json!({ "IndexName": "keys", "KeySchema": keys, "Projection": { "ProjectionType": "ALL" } });
    json!({
        "TableName": name,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "k", "AttributeType": "S" }],
        "KeySchema": keys,
        "GlobalSecondaryIndexes": [index],
    })
}
