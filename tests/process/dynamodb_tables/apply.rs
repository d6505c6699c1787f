//! `dynamo table apply` with the formats that can't state each setting, and with the templates of global tables.

use dynamo_test_cluster::user::User;
use serde_json::{Value, json};

use super::{Sandbox, user};

fn key(attribute: &str) -> Value {
    json!([{ "AttributeName": attribute, "KeyType": "HASH" }])
}

fn attributes() -> Value {
    json!([{ "AttributeName": "id", "AttributeType": "S" }, { "AttributeName": "city", "AttributeType": "S" }])
}

fn recovery(days: u32) -> Value {
    json!({ "PointInTimeRecoveryEnabled": true, "RecoveryPeriodInDays": days })
}

/// Applies a file with --yes, and returns the changes.
fn apply(user: &User, file: &Value) -> Value {
    user.write("applied.json", file.to_string());
    user.json("table apply --from applied.json --yes")["tables"][0]["changes"].take()
}

#[test]
fn a_table_keeps_the_settings_that_a_format_can_not_state() {
    let sandbox = Sandbox::start(&user(), "");
    let user = &sandbox.user;
    let throughput = json!({ "ReadCapacityUnits": 500, "WriteCapacityUnits": 500 });
    let mut whole = json!({
        "TableName": "Orders",
        "AttributeDefinitions": attributes(),
        "KeySchema": key("id"),
        "GlobalSecondaryIndexes":
            [{ "IndexName": "by_city", "KeySchema": key("city"), "Projection": { "ProjectionType": "ALL" } }],
        "ProvisionedThroughput": throughput,
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" },
        "TimeToLiveSpecification": { "Enabled": true, "AttributeName": "ends" },
        "PointInTimeRecoverySpecification": recovery(30),
        "DeletionProtectionEnabled": true,
        "Tags": [{ "Key": "team", "Value": "shop" }],
    });
    apply(user, &whole);

    let own_description = user.json("table describe Orders");
    let mut of_aws_cli = own_description.clone();
    for member in ["TimeToLiveSpecification", "PointInTimeRecoverySpecification", "Tags"] {
        of_aws_cli["Table"].as_object_mut().unwrap().remove(member).unwrap();
    }
    let partition_key = |name: &str| json!({ "PartitionKey": { "AttributeName": name, "AttributeType": "S" } });
    let model = json!({ "ModelName": "shop", "DataModel": [{
        "TableName": "Orders",
        "KeyAttributes": partition_key("id"),
        "GlobalSecondaryIndexes": [{ "IndexName": "by_city", "KeyAttributes": partition_key("city") }],
    }]});
    let properties = json!({ "ProvisionedThroughput": throughput, "PointInTimeRecoverySpecification": recovery(30),
        "Tags": { "team": "shop" } });
    let simple =
        json!({ "Resources": { "Orders": { "Type": "AWS::Serverless::SimpleTable", "Properties": properties } } });
    for file in [own_description, of_aws_cli, model, simple] {
        assert_eq!(apply(user, &file), json!([]), "{file}");
    }
    user.write("whole.json", whole.to_string());
    user.write("manifest.yaml", user.ok("table create --from whole.json --manifest shop"));
    assert_eq!(user.ok("table apply --from manifest.yaml --yes"), "Orders: no changes\n");

    // The parameters of CreateTable can't state recovery either. What a file does state is obeyed.
    whole["PointInTimeRecoverySpecification"] = Value::Null;
    whole["TimeToLiveSpecification"]["Enabled"] = false.into();
    assert_eq!(apply(user, &whole), json!(["change the TTL from ends to off"]));
    assert!(user.ok("table describe Orders").contains("30 days"));
}

#[test]
fn a_global_table_gets_the_settings_of_its_own_region() {
    let sandbox = Sandbox::start(&user(), "");
    let user = &sandbox.user;
    let read_limit = |units: u32| json!({ "MaxReadRequestUnits": units });
    let own = json!({
        "Region": "us-east-1",
        "PointInTimeRecoverySpecification": recovery(30),
        "DeletionProtectionEnabled": true,
        "GlobalSecondaryIndexes": [{ "IndexName": "by_city", "ReadOnDemandThroughputSettings": read_limit(300) }],
    });
    let other = json!({ "Region": "eu-west-1", "PointInTimeRecoverySpecification": recovery(2) });
    let template = |replicas: Value| {
        let index = json!({
            "IndexName": "by_city",
            "KeySchema": key("city"),
            "Projection": { "ProjectionType": "ALL" },
            "WriteOnDemandThroughputSettings": { "MaxWriteRequestUnits": 400 },
        });
        let properties = json!({
            "AttributeDefinitions": attributes(),
            "KeySchema": key("id"),
            "BillingMode": "PAY_PER_REQUEST",
            "GlobalSecondaryIndexes": [index],
            "Replicas": replicas,
        });
        json!({
            "Conditions": { "IsLive": { "Fn::Equals": ["a", "a"] } },
            "Resources": { "Orders": { "Type": "AWS::DynamoDB::GlobalTable", "Properties": properties } },
        })
    };
    apply(user, &template(json!([own, other])));
    let conditional = json!({ "Fn::If": ["IsLive", own, { "Ref": "AWS::NoValue" }] });
    for replicas in [json!([other, own]), json!([conditional, other])] {
        assert_eq!(apply(user, &template(replicas)), json!([]));
    }

    let table = user.json("table describe Orders")["Table"].take();
    assert_eq!(table["PointInTimeRecoverySpecification"]["RecoveryPeriodInDays"], 30);
    assert_eq!(table["DeletionProtectionEnabled"], true);
    let limits = json!({ "MaxReadRequestUnits": 300, "MaxWriteRequestUnits": 400 });
    assert_eq!(table["GlobalSecondaryIndexes"][0]["OnDemandThroughput"], limits);
}
