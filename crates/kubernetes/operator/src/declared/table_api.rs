//! Translates between a DynamoTable, the JSON of the DynamoDB API, and the planner's definitions and changes.
//!
//! A spec has the API's own words. With capital first letters it reads like a table's description, so one function
//! parses both.

use std::collections::BTreeMap;

use dynamo_crd::{DynamoTable, declared::TAG_RESOURCE};
use dynamo_operator_planner::tables::{Change, Definition, Found, Index, KeyAttribute};
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::ring::{CallError, Nodes};

/// What the spec asks for.
pub(super) fn wanted(table: &DynamoTable) -> Definition {
    definition(&spec(table))
}

/// The table's description, with its expiry, recovery and tags as in a spec. `None`: there is no such table.
pub(super) async fn describe(nodes: &Nodes<'_>, name: &str) -> Result<Option<Value>, CallError> {
    let named = json!({"TableName": name});
    let read = async {
        let mut table = nodes.call("DescribeTable", &named).await?["Table"].take();
        let expiry = nodes.call("DescribeTimeToLive", &named).await?["TimeToLiveDescription"].take();
        table["TimeToLiveSpecification"] =
            json!({"Enabled": expiry["TimeToLiveStatus"] == "ENABLED", "AttributeName": expiry["AttributeName"]});
        let tagged = json!({"ResourceArn": table["TableArn"]});
        table["Tags"] = nodes.call("ListTagsOfResource", &tagged).await?["Tags"].take();
        if table["TableStatus"] == "ACTIVE" {
            let backups = nodes.call("DescribeContinuousBackups", &named).await?;
            let days =
                &backups["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]["RecoveryPeriodInDays"];
            table["PointInTimeRecoverySpecification"] =
                json!({"PointInTimeRecoveryEnabled": days.is_u64(), "RecoveryPeriodInDays": days});
        }
        Ok(table)
    };
    match read.await {
        Err(CallError::Api(error)) if error.name.ends_with("NotFoundException") => Ok(None),
        read => read.map(Some),
    }
}

/// A description as the planner needs it.
pub(super) fn found(description: &Value) -> Found {
    let mut definition = definition(description);
    let filling = list(&description["GlobalSecondaryIndexes"]).filter(|index| index["IndexStatus"] == "CREATING");
    let replicas = |statuses: &'static [&str]| {
        list(&description["Replicas"])
            .filter(move |value| statuses.iter().any(|status| value["ReplicaStatus"] == *status))
    };
    let regions = |statuses| replicas(statuses).map(|replica| text(&replica["RegionName"])).collect();
    definition.replicas.get_or_insert_default();
    Found {
        moving: regions(&["CREATING", "DELETING"]),
        leaving: regions(&["DELETING"]),
        failed: regions(&["CREATION_FAILED"]),
        failure: replicas(&["CREATION_FAILED"]).next().map(|replica| text(&replica["ReplicaStatusDescription"])),
        split: description["SplitDescription"].as_str().map(str::to_owned),
        owner: definition.tags.remove(TAG_RESOURCE),
        definition,
        status: text(&description["TableStatus"]),
        filling: filling.map(|index| text(&index["IndexName"])).collect(),
    }
}

/// The operation and the parameters for a change. `description` is null if the table does not exist.
pub(super) fn call(change: &Change, table: &DynamoTable, description: &Value) -> (&'static str, Value) {
    let spec = spec(table);
    let arn = &description["TableArn"];
    let own_tag = json!({"Key": TAG_RESOURCE, "Value": table.name_any()});
    let update = |parameters: Value| ("UpdateTable", parameters);
    let expiry = |enabled: bool, attribute: &str| {
        ("UpdateTimeToLive", json!({"TimeToLiveSpecification": {"Enabled": enabled, "AttributeName": attribute}}))
    };
    let (operation, mut parameters) = match change {
        Change::Create => {
            let indexes = list(&spec["LocalSecondaryIndexes"]).chain(list(&spec["GlobalSecondaryIndexes"]));
            let mut create = json!({
                "AttributeDefinitions": attributes_of(indexes.chain([&spec]), &spec),
                "BillingMode": "PAY_PER_REQUEST",
                "Tags": Vec::from_iter(list(&spec["Tags"]).chain([&own_tag])),
            });
            // With its stream from the start, so that the stream has the first write.
            for key in [
                "KeySchema",
                "LocalSecondaryIndexes",
                "GlobalSecondaryIndexes",
                "StreamSpecification",
                "OnDemandThroughput",
                "DeletionProtectionEnabled",
            ] {
                create[key] = spec[key].clone();
            }
            ("CreateTable", create)
        }
        Change::Delete => ("DeleteTable", json!({})),
        Change::Adopt => ("TagResource", json!({"ResourceArn": arn, "Tags": [own_tag]})),
        Change::Tag(_) => ("TagResource", json!({"ResourceArn": arn, "Tags": spec["Tags"]})),
        Change::Untag(keys) => ("UntagResource", json!({"ResourceArn": arn, "TagKeys": keys})),
        Change::Protect(is_on) => update(json!({"DeletionProtectionEnabled": is_on})),
        Change::Limit(limits) => {
            let [read, write] = limits.map(|units| units.map_or(json!(-1), Value::from));
            let units = json!({"MaxReadRequestUnits": read, "MaxWriteRequestUnits": write});
            update(json!({"BillingMode": "PAY_PER_REQUEST", "OnDemandThroughput": units}))
        }
        Change::EndTtl(attribute) => expiry(false, attribute),
        Change::StartTtl(attribute) => expiry(true, attribute),
        Change::EndStream => update(json!({"StreamSpecification": {"StreamEnabled": false}})),
        Change::StartStream(_) => update(json!({"StreamSpecification": spec["StreamSpecification"]})),
        Change::RemoveIndex(name) => update(json!({"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": name}}]})),
        Change::AddIndex(name) => {
            let index = list(&spec["GlobalSecondaryIndexes"]).find(|index| index["IndexName"] == **name);
            let mut index = index.cloned().unwrap_or_default();
            // An adopted table may be provisioned, and then its indexes have to be.
            if description["BillingModeSummary"].is_null() {
                for units in ["ReadCapacityUnits", "WriteCapacityUnits"] {
                    index["ProvisionedThroughput"][units] = description["ProvisionedThroughput"][units].clone();
                }
            }
            let attributes = attributes_of([&index].into_iter(), &spec);
            update(json!({"AttributeDefinitions": attributes, "GlobalSecondaryIndexUpdates": [{"Create": index}]}))
        }
        Change::RemoveReplica(region) => update(json!({"ReplicaUpdates": [{"Delete": {"RegionName": region}}]})),
        Change::AddReplica(region) => update(json!({"ReplicaUpdates": [{"Create": {"RegionName": region}}]})),
        Change::SetRecovery(days) => {
            let wanted = json!({"PointInTimeRecoveryEnabled": days.is_some(), "RecoveryPeriodInDays": days});
            ("UpdateContinuousBackups", json!({"PointInTimeRecoverySpecification": wanted}))
        }
    };
    if parameters.get("ResourceArn").is_none() {
        parameters["TableName"] = table.table_name().into();
    }
    (operation, parameters)
}

/// The definitions of the attributes that these tables or indexes have as keys. The API refuses any others.
fn attributes_of<'a>(keyed: impl Iterator<Item = &'a Value>, spec: &Value) -> Value {
    let used: Vec<&Value> =
        keyed.flat_map(|value| list(&value["KeySchema"])).map(|key| &key["AttributeName"]).collect();
    list(&spec["AttributeDefinitions"]).filter(|value| used.contains(&&value["AttributeName"])).cloned().collect()
}

fn spec(table: &DynamoTable) -> Value {
    fn capitalised(value: Value) -> Value {
        match value {
            Value::Object(map) => {
                let entry = |(key, value): (String, Value)| (key[..1].to_uppercase() + &key[1..], capitalised(value));
                Value::Object(map.into_iter().map(entry).collect())
            }
            Value::Array(values) => values.into_iter().map(capitalised).collect(),
            plain => plain,
        }
    }
    capitalised(json!(table.spec))
}

fn definition(table: &Value) -> Definition {
    let key = |key: &Value| {
        let defined = list(&table["AttributeDefinitions"]).find(|value| value["AttributeName"] == key["AttributeName"]);
        let attribute_type = defined.map(|value| text(&value["AttributeType"])).unwrap_or_default();
        KeyAttribute { name: text(&key["AttributeName"]), attribute_type, key_type: text(&key["KeyType"]) }
    };
    let keys = |keyed: &Value| list(&keyed["KeySchema"]).map(key).collect();
    let index = |index: &Value| {
        let projection = &index["Projection"];
        let others = list(&projection["NonKeyAttributes"]).map(text).collect();
        let projected = (projection["ProjectionType"] != "ALL").then_some(others);
        (text(&index["IndexName"]), Index { keys: keys(index), projected })
    };
    let indexes = |kind: &str| -> BTreeMap<String, Index> { list(&table[kind]).map(index).collect() };
    let if_on = |part: &str, switch: &str, value: &str| (table[part][switch] == true).then(|| &table[part][value]);
    let recovery = if_on("PointInTimeRecoverySpecification", "PointInTimeRecoveryEnabled", "RecoveryPeriodInDays");
    // A provisioned table may still have these figures, but they do not count.
    let is_on_demand = table["ProvisionedThroughput"]["ReadCapacityUnits"].as_u64().unwrap_or(0) == 0;
    let limit = |name| table["OnDemandThroughput"][name].as_u64().filter(|units| *units > 0 && is_on_demand);
    Definition {
        keys: keys(table),
        local: indexes("LocalSecondaryIndexes"),
        global: indexes("GlobalSecondaryIndexes"),
        ttl: if_on("TimeToLiveSpecification", "Enabled", "AttributeName").map(text),
        stream: if_on("StreamSpecification", "StreamEnabled", "StreamViewType").map(text),
        recovery_days: recovery.and_then(Value::as_u64),
        limits: ["MaxReadRequestUnits", "MaxWriteRequestUnits"].map(limit),
        // Without its tag, a copy into the table would stop.
        tags: list(&table["Tags"])
            .filter(|tag| tag["Key"] != dynamo_wire::COPY_TAG)
            .map(|tag| (text(&tag["Key"]), text(&tag["Value"])))
            .collect(),
        protected: table["DeletionProtectionEnabled"] == true,
        replicas: table["Replicas"].as_array().map(|all| all.iter().map(|value| text(&value["RegionName"])).collect()),
    }
}

pub(super) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
