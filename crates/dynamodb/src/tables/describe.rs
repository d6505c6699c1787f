//! The answers that describe a table.

use dynamo_database::{
    backend::{CONCURRENCY, ResponseExt, eventual, send_all},
    definition::{Definition, Encryption, IndexDefinition},
};
use dynamo_item::{Action, Count};
use futures_util::StreamExt;
use serde_json::{Value as Json, json};

use crate::{Backend, Call, definition::Table};

const ACCOUNT: &str = "000000000000";

/// Sums the partitions' counts. It stops at the first failure, so partitions that are down cost one deadline in all.
pub(super) async fn count(backend: &dyn Backend, table: &Table) -> Count {
    let requests = backend.partitions().iter().map(|each| eventual(each.0, table.id, Action::Count)).collect();
    let (mut responses, mut sum) = (send_all(backend, requests, CONCURRENCY), Count::default());
    while let Some((_, response)) = responses.next().await {
        let Ok(count) = response.count() else { break };
        sum = Count { items: sum.items + count.items, bytes: sum.bytes + count.bytes };
    }
    sum
}

pub(super) fn table(table: &Table, count: Count, call: &Call<'_>) -> Json {
    let (definition, id, region) = (&table.definition, table.id.0, call.region);
    let arn = format!("arn:aws:dynamodb:{region}:{ACCOUNT}:table/{}", table.name);
    let mut description = json!({
        "TableName": *table.name,
        "TableArn": arn,
        "TableId": format!("{:08x}-0000-4000-8000-{:012x}", id >> 32, id as u32),
        "TableStatus": if definition.deleting { "DELETING" } else { "ACTIVE" },
        "CreationDateTime": definition.created_ms as f64 / 1000.0,
        "AttributeDefinitions": attributes(definition),
        "KeySchema": key_schema(definition, definition.sort_key.as_deref()),
        "ItemCount": count.items,
        "TableSizeBytes": count.bytes,
        "DeletionProtectionEnabled": definition.deletion_protection,
    });
    if !definition.indexes.is_empty() {
        description["LocalSecondaryIndexes"] = definition.indexes.iter().map(|its| index(table, its, &arn)).collect();
    }
    if let Some(wanted) = definition.billing.encryption.as_ref().filter(|_| call.volumes_encrypted) {
        description["SSEDescription"] = encryption(wanted, region);
    }
    add_billing(definition, &mut description);
    description
}

fn encryption(wanted: &Encryption, region: &str) -> Json {
    let mut description = json!({ "Status": "ENABLED", "SSEType": "KMS" });
    if let Some(key) = &wanted.kms_key {
        let kind = if key.starts_with("alias/") { "" } else { "key/" };
        let arn =
            if key.starts_with("arn:") { key.clone() } else { format!("arn:aws:kms:{region}:{ACCOUNT}:{kind}{key}") };
        description["KMSMasterKeyArn"] = arn.into();
    }
    description
}

pub(super) fn attributes(definition: &Definition) -> Json {
    definition.attributes.iter().map(|(name, kind)| json!({ "AttributeName": name, "AttributeType": kind })).collect()
}

pub(super) fn key_schema(definition: &Definition, sort_key: Option<&str>) -> Json {
    let names = [&definition.partition_key[..]].into_iter().chain(sort_key);
    names.zip(["HASH", "RANGE"]).map(|(name, kind)| json!({ "AttributeName": name, "KeyType": kind })).collect()
}

pub(super) fn projection(index: &IndexDefinition) -> Json {
    match index.projected.as_deref() {
        None => json!({ "ProjectionType": "ALL" }),
        Some([]) => json!({ "ProjectionType": "KEYS_ONLY" }),
        Some(names) => json!({ "ProjectionType": "INCLUDE", "NonKeyAttributes": names }),
    }
}

fn index(table: &Table, index: &IndexDefinition, table_arn: &str) -> Json {
    json!({
        "IndexName": index.name,
        "IndexArn": format!("{table_arn}/index/{}", index.name),
        "KeySchema": key_schema(&table.definition, Some(&index.sort_key)),
        "Projection": projection(index),
        // The store does not count the entries of an index.
        "ItemCount": 0,
        "IndexSizeBytes": 0,
    })
}

fn add_billing(Definition { billing, created_ms, .. }: &Definition, description: &mut Json) {
    let [read, write] = billing.provisioned.unwrap_or_default();
    description["ProvisionedThroughput"] =
        json!({ "NumberOfDecreasesToday": 0, "ReadCapacityUnits": read, "WriteCapacityUnits": write });
    if billing.provisioned.is_none() {
        let since = billing.on_demand_since_ms.unwrap_or(*created_ms) as f64 / 1000.0;
        description["BillingModeSummary"] =
            json!({ "BillingMode": "PAY_PER_REQUEST", "LastUpdateToPayPerRequestDateTime": since });
    }
    // Always there, because Terraform waits for this status. The defaults are DynamoDB's.
    let [read, write] = billing.provisioned.unwrap_or([12_000, 4_000]);
    description["WarmThroughput"] = json!({
        "ReadUnitsPerSecond": billing.warm[0].unwrap_or(read),
        "WriteUnitsPerSecond": billing.warm[1].unwrap_or(write),
        "Status": "ACTIVE",
    });
    for (name, units) in ["MaxReadRequestUnits", "MaxWriteRequestUnits"].into_iter().zip(billing.on_demand) {
        if let Some(units) = units {
            description["OnDemandThroughput"][name] = units.into();
        }
    }
    if let Some(class) = &billing.class {
        description["TableClassSummary"] = json!({ "TableClass": class });
    }
}

pub(super) fn time_to_live(table: &Table) -> Json {
    let description = match &table.definition.ttl_attribute {
        Some(name) => json!({ "TimeToLiveStatus": "ENABLED", "AttributeName": name }),
        None => json!({ "TimeToLiveStatus": "DISABLED" }),
    };
    json!({ "TimeToLiveDescription": description })
}

pub(super) fn tags(table: &Table) -> Json {
    let tags: Json = table.definition.tags.iter().map(|(key, value)| json!({ "Key": key, "Value": value })).collect();
    json!({ "Tags": tags })
}

pub(super) fn backups() -> Json {
    json!({ "ContinuousBackupsDescription": {
        "ContinuousBackupsStatus": "DISABLED",
        "PointInTimeRecoveryDescription": { "PointInTimeRecoveryStatus": "DISABLED" },
    } })
}

/// DynamoDB's default quotas. The store enforces none of them.
pub(super) fn limits() -> Json {
    json!({
        "AccountMaxReadCapacityUnits": 80_000,
        "AccountMaxWriteCapacityUnits": 80_000,
        "TableMaxReadCapacityUnits": 40_000,
        "TableMaxWriteCapacityUnits": 40_000,
    })
}
