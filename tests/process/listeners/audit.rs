//! What the audit log says about changes, refused callers and audited tables, and what it never says.

use dynamo_test_cluster::cluster::TIMEOUT;
use serde_json::{Value, json};

use super::{Fixture, GOOD, LISTENERS, Listener, Put};

impl Fixture {
    /// Waits for a line with these fields. Returns the fields of all lines.
    async fn audited(&self, wanted: Value) -> Vec<Value> {
        let began = std::time::Instant::now();
        loop {
            let logs = Vec::from_iter(self.nodes.names().iter().map(|name| self.nodes.log(name))).concat();
            let lines = logs.lines().filter(|line| line.ends_with(r#""target":"dynamo_node::audit"}"#));
            let lines = Vec::from_iter(lines.inspect(|line| assert!(line.is_ascii(), "{line}")));
            assert!(!logs.contains("-secret-") && !logs.contains("vvvv"), "{logs}");
            let all =
                Vec::from_iter(lines.iter().map(|line| serde_json::from_str::<Value>(line).unwrap()["fields"].take()));
            if all.iter().any(|line| wanted.as_object().unwrap().iter().all(|(name, value)| line[name] == *value)) {
                return all;
            }
            assert!(began.elapsed() < TIMEOUT, "{wanted} is not in {lines:#?}");
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_and_refused_callers_get_a_line_and_a_flood_gets_few() {
    let fixture = Fixture::new(&json!({})).await;
    let change =
        |operation, dataset| json!({"event": "change", "operation": operation, "dataset": dataset, "result": "ok"});
    fixture.audited(change("Admin/CreateBucket", "things")).await;
    for (listener, name) in LISTENERS.into_iter().zip(["grpc", "frames", "http", "dynamodb"]) {
        fixture.client.put(listener, Put { who: Some("reader"), ..GOOD }).await;
        fixture.client.put(listener, Put { who: None, ..GOOD }).await;
        // A second refusal of the same kind within a minute gets no line.
        if matches!(listener, Listener::Grpc | Listener::DynamoDb) {
            let caller = if listener == Listener::Grpc { "token:read.reader" } else { "key:reader" };
            fixture.audited(json!({"event": "denied", "door": name, "caller": caller})).await;
        }
    }

    let arn = fixture.call("DescribeTable", &json!({"TableName": "things"})).await["Table"]["TableArn"].take();
    fixture
        .call("TagResource", &json!({"ResourceArn": arn, "Tags": [{"Key": "dynamo:audit", "Value": "writes"}]}))
        .await;
    fixture.call("GetItem", &json!({"TableName": "things", "Key": {"k": {"S": "first"}}})).await;
    assert_eq!(fixture.client.put(Listener::DynamoDb, Put { bytes: 9, ..GOOD }).await.0, "ok");
    let lines = fixture.audited(json!({"event": "data", "caller": "key:writer", "dataset": "things"})).await;
    let data = Vec::from_iter(lines.iter().filter(|line| line["event"] == "data"));
    assert!(matches!(data[..], [line] if line["operation"] == "PutItem"), "{data:?}");
    assert!(data[0]["from"].as_str().unwrap().starts_with("127.0.0.1:"));

    let hostile = "a\n\u{1b}[2J\u{202e}\"}";
    fixture.call("CreateBackup", &json!({"TableName": "things", "BackupName": hostile})).await;
    fixture.audited(json!({"operation": "CreateBackup", "result": "ValidationException"})).await;
    for number in 0..200 {
        fixture.client.call(&format!("{number}-guess"), "ListTables", &json!({})).await;
    }
    fixture.call("DeleteTable", &json!({"TableName": "things"})).await;
    let lines = fixture.audited(change("DeleteTable", "things")).await;
    assert!(lines.iter().filter(|line| line["event"] == "denied").count() <= 50, "{lines:?}");
}
