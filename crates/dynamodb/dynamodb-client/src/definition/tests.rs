use serde_json::{Value, json};

use super::*;
use crate::types::{Request, UpdateTable};

/// A table with the key `id`, and these further members.
fn table(mut members: Value) -> Definition {
    members["AttributeDefinitions"] = json!([{ "AttributeName": "id", "AttributeType": "S" }]);
    members["KeySchema"] = json!([{ "AttributeName": "id", "KeyType": "HASH" }]);
    Definition::of(&TableDescription::from_json(members).unwrap())
}

fn index(name: &str, projected: &[&str], mut members: Value) -> Value {
    members["IndexName"] = name.into();
    members["KeySchema"] = json!([{ "AttributeName": "id", "KeyType": "HASH" }]);
    members["Projection"] = json!({ "ProjectionType": "INCLUDE", "NonKeyAttributes": projected });
    members
}

fn provisioned(units: u64) -> Value {
    json!({ "ReadCapacityUnits": units, "WriteCapacityUnits": units })
}

#[test]
fn a_description_does_not_differ_from_the_parameters_that_made_its_table() {
    let created = table(json!({
        "GlobalSecondaryIndexes": [index("one", &["a", "b"], json!({}))],
        "PointInTimeRecoverySpecification": { "PointInTimeRecoveryEnabled": true },
    }));
    let described = table(json!({
        "GlobalSecondaryIndexes": [
            index("old", &[], json!({ "IndexStatus": "DELETING" })),
            index("one", &["b", "a"], json!({ "ProvisionedThroughput": provisioned(0) })),
        ],
        "ProvisionedThroughput": provisioned(0),
        "OnDemandThroughput": { "MaxReadRequestUnits": -1 },
        "TableClassSummary": { "TableClass": "STANDARD" },
        "StreamSpecification": { "StreamEnabled": false },
        "PointInTimeRecoverySpecification": { "PointInTimeRecoveryEnabled": true, "RecoveryPeriodInDays": 35 },
        "Replicas": [{ "RegionName": "us" }],
    }));
    assert_eq!(diff(&described, &created), Diff::default());
}

#[test]
fn an_index_with_another_shape_is_replaced_and_one_with_other_limits_stays() {
    let limit = json!({ "OnDemandThroughput": { "MaxReadRequestUnits": 5 } });
    let with = |indexes: [Value; 2]| table(json!({ "GlobalSecondaryIndexes": indexes }));
    let current = with([index("one", &["a"], json!({})), index("two", &["a"], json!({}))]);
    let wanted = with([index("one", &["b"], json!({})), index("two", &["a"], limit)]);
    let limited = Changed { from: Throughput::default(), to: Throughput::OnDemand { read: Some(5), write: None } };
    let expected = Diff {
        removed_indexes: vec![current.indexes[0].clone()],
        added_indexes: vec![wanted.indexes[0].clone()],
        index_throughputs: vec![("two".to_owned(), limited)],
        ..Diff::default()
    };
    assert_eq!(diff(&current, &wanted), expected);
}

#[test]
fn unstated_settings_stay_and_a_new_index_is_billed_like_its_table() {
    let current = table(json!({
        "ProvisionedThroughput": provisioned(7),
        "GlobalSecondaryIndexes": [index("one", &["a"], json!({ "ProvisionedThroughput": provisioned(3) }))],
        "TimeToLiveSpecification": { "Enabled": true, "AttributeName": "ends" },
    }));
    let indexes = [index("one", &["a"], json!({})), index("two", &["a"], json!({}))];
    let mut wanted = table(json!({ "GlobalSecondaryIndexes": indexes }));
    wanted.inherit(&current, &[Setting::Provisioning, Setting::IndexThroughput, Setting::Ttl]);
    assert_eq!(diff(&current, &wanted), Diff { added_indexes: vec![wanted.indexes[1].clone()], ..Diff::default() });

    let created = index("two", &["a"], json!({ "ProvisionedThroughput": provisioned(7) }));
    let call = UpdateTable::create_index("t", &wanted.indexes[1]).to_call();
    assert_eq!(call.parameters["GlobalSecondaryIndexUpdates"], json!([{ "Create": created }]));
}

#[test]
fn a_change_of_throughput_removes_the_limits_that_it_lacks() {
    let mut update = UpdateTable::set_throughput("t", Throughput::OnDemand { read: Some(5), write: None });
    update.add_index_throughput("one", Throughput::default());
    let limits = |read: i64| json!({ "MaxReadRequestUnits": read, "MaxWriteRequestUnits": -1 });
    let expected = json!({
        "TableName": "t",
        "BillingMode": "PAY_PER_REQUEST",
        "OnDemandThroughput": limits(5),
        "GlobalSecondaryIndexUpdates": [{ "Update": { "IndexName": "one", "OnDemandThroughput": limits(-1) } }],
    });
    assert_eq!(update.to_call().parameters, expected);
}
