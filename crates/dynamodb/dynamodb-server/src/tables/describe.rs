//! The responses that describe a table.

use std::collections::BTreeMap;

use dynamo_item::{Action, Count, TableId};
use dynamo_table_layer::{
    backend::{CONCURRENCY, ResponseExt, eventual, send_all},
    definition::{Definition, Extensions, GlobalIndexDefinition, IndexDefinition, TypedAttribute, Units},
    streams::Phase,
};
use futures_util::StreamExt;
use serde_json::{Value as Json, json};

use super::{encryption, input::Throughput, settings};
use crate::{
    Backend,
    api::Context,
    definition::Table,
    recovery,
    streams::names,
    table_status::{ACTIVE, CREATING, DELETING, UPDATING},
};

const LIMIT_NAMES: [&str; 2] = ["MaxReadRequestUnits", "MaxWriteRequestUnits"];
/// DynamoDB's `WarmThroughput` of a new table that pays per request.
const WARM_UNITS: Units<i64> = Units { read: 12_000, write: 4_000 };

/// The sizes of a table and of its global indexes.
#[derive(Default)]
pub(crate) struct Counts {
    by_id: BTreeMap<u64, Count>,
    /// A partition has not answered, so the sizes are too small.
    is_partial: bool,
}

/// The table whose size stands for the index's.
fn counted_table(index: &GlobalIndexDefinition) -> Option<u64> {
    index.serving.or(index.filling)
}

/// Sums the partitions' counts. It stops at the first failure, so partitions that are down cost one deadline in all.
pub(super) async fn count(backend: &dyn Backend, table: &Table) -> Counts {
    let ids = Vec::from_iter(table.definition.global_indexes.iter().filter_map(counted_table).chain([table.id.0]));
    let in_partition = |partition: u16| ids.iter().map(move |id| eventual(partition, TableId(*id), Action::Count));
    let requests = backend.partitions().iter().flat_map(|partition| in_partition(partition.0)).collect();
    let mut responses = send_all(backend, requests, CONCURRENCY);
    let mut counts = Counts::default();
    while let Some((position, response)) = responses.next().await {
        let Ok(count) = response.count() else { return Counts { is_partial: true, ..counts } };
        // The requests have all ids for one partition after the other.
        let sum = counts.by_id.entry(ids[position % ids.len()]).or_default();
        *sum = Count { items: sum.items + count.items, bytes: sum.bytes + count.bytes };
    }
    counts
}

/// The `TableDescription`.
pub(crate) fn table(table: &Table, counts: &Counts, context: &Context<'_>) -> Json {
    let definition = &table.definition;
    // Without `..`, so that the compiler asks for each new setting.
    let Definition {
        created_ms,
        deleting,
        sort_key,
        indexes,
        deletion_protection_enabled,
        extensions,
        global_indexes,
        streams,
        // The functions that this one calls show these.
        id: _,
        attributes: _,
        partition_key: _,
        former_stream_ms: _,
        restore: _,
        global: _,
        // Other operations describe these.
        ttl_attribute: _,
        tags: _,
        recovery_days: _,
        policy: _,
        // Clients never see this.
        retired: _,
    } = definition;
    let id = table.id.0;
    let scope = context.arn_scope();
    let count = counts.by_id.get(&id).copied().unwrap_or_default();
    let arn = scope.table_arn(&table.name);
    let status = if *deleting {
        DELETING
    } else if streams.iter().all(|stream| stream.phase == Phase::Enabled) {
        ACTIVE
    } else {
        UPDATING
    };
    let mut description = json!({
        "TableName": *table.name,
        "TableArn": arn,
        "TableId": uuid(id),
        "TableStatus": status,
        "CreationDateTime": *created_ms as f64 / 1000.0,
        "AttributeDefinitions": attributes(definition),
        "KeySchema": key_schema(definition, sort_key.as_deref()),
        "ItemCount": count.items,
        "TableSizeBytes": count.bytes,
        "DeletionProtectionEnabled": deletion_protection_enabled,
    });
    if counts.is_partial {
        // DynamoDB has no such member, and SDKs ignore it.
        description["CountsAreIncomplete"] = true.into();
    }
    if extensions.has_ignored_policy {
        description["ResourcePolicyIsIgnored"] = true.into();
    }

    if !indexes.is_empty() {
        description["LocalSecondaryIndexes"] = indexes.iter().map(|index| local_index(table, index, &arn)).collect();
    }
    if !global_indexes.is_empty() {
        let describe = |index| global_index(index, counts, &arn, *deleting);
        description["GlobalSecondaryIndexes"] = global_indexes.iter().map(describe).collect();
    }
    if let Some(shown) = encryption::describe(extensions.encryption.as_ref(), context) {
        description["SSEDescription"] = shown;
    }
    if let Some(stream) = definition.stream() {
        let view = names::view_name(stream.view);
        description["StreamSpecification"] = json!({ "StreamEnabled": true, "StreamViewType": view });
    }
    if let Some(created_ms) = definition.latest_stream_ms() {
        description["LatestStreamArn"] = names::arn(scope, &table.name, created_ms).into();
        description["LatestStreamLabel"] = names::label(created_ms).into();
    }

    // A restore and the regions may replace the status.
    recovery::describe_restore(table, scope, &mut description);
    crate::regions::replicas::describe(table, context, &mut description);
    add_billing(definition, &mut description);
    description
}

/// A table's id in the form of DynamoDB's `TableId`.
pub(crate) fn uuid(table_id: u64) -> String {
    format!("{:08x}-0000-4000-8000-{:012x}", table_id >> 32, table_id as u32)
}

pub(super) fn attributes(definition: &Definition) -> Json {
    let element =
        |attribute: &TypedAttribute| json!({ "AttributeName": attribute.name, "AttributeType": attribute.kind });
    definition.attributes.iter().map(element).collect()
}

pub(crate) fn key_schema(definition: &Definition, sort_key: Option<&str>) -> Json {
    key_elements([&definition.partition_key[..]], sort_key)
}

pub(super) fn global_key_schema(index: &GlobalIndexDefinition) -> Json {
    key_elements(index.partition_key.iter().map(String::as_str), index.sort_key.iter().map(String::as_str))
}

fn key_elements<'a>(partition: impl IntoIterator<Item = &'a str>, sort: impl IntoIterator<Item = &'a str>) -> Json {
    let all = partition.into_iter().map(|name| (name, "HASH")).chain(sort.into_iter().map(|name| (name, "RANGE")));
    all.map(|(name, kind)| json!({ "AttributeName": name, "KeyType": kind })).collect()
}

pub(super) fn projection(projected: Option<&[String]>) -> Json {
    match projected {
        None => json!({ "ProjectionType": "ALL" }),
        Some([]) => json!({ "ProjectionType": "KEYS_ONLY" }),
        Some(names) => json!({ "ProjectionType": "INCLUDE", "NonKeyAttributes": names }),
    }
}

fn local_index(table: &Table, index: &IndexDefinition, table_arn: &str) -> Json {
    json!({
        "IndexName": index.name,
        "IndexArn": format!("{table_arn}/index/{}", index.name),
        "KeySchema": key_schema(&table.definition, Some(&index.sort_key)),
        "Projection": projection(index.projected.as_deref()),
        // The store does not count the entries of a local index.
        "ItemCount": 0,
        "IndexSizeBytes": 0,
    })
}

fn global_index(index: &GlobalIndexDefinition, counts: &Counts, table_arn: &str, is_deleted: bool) -> Json {
    let count = counted_table(index).and_then(|id| counts.by_id.get(&id).copied()).unwrap_or_default();
    let status = match (index.serving, index.filling) {
        _ if is_deleted => DELETING,
        (None, _) => CREATING,
        (Some(_), Some(_)) => UPDATING,
        (Some(_), None) => ACTIVE,
    };
    let mut description = json!({
        "IndexName": index.name,
        "IndexArn": format!("{table_arn}/index/{}", index.name),
        "IndexStatus": status,
        "KeySchema": global_key_schema(index),
        "Projection": projection(index.projected.as_deref()),
        "ItemCount": count.items,
        "IndexSizeBytes": count.bytes,
    });
    if index.filling.is_some() && !is_deleted {
        description["Backfilling"] = true.into();
    }
    add_throughput(&index.extensions, &mut description);
    description
}

/// Shows an index that the call has deleted, as DynamoDB does.
pub(super) fn add_deleted(index: &GlobalIndexDefinition, description: &mut Json) {
    let deleted = global_index(index, &Counts::default(), description["TableArn"].as_str().unwrap_or_default(), true);
    let others = description["GlobalSecondaryIndexes"].as_array().cloned().unwrap_or_default();
    description["GlobalSecondaryIndexes"] = others.into_iter().chain([deleted]).collect();
}

fn add_billing(Definition { extensions, created_ms, .. }: &Definition, description: &mut Json) {
    // Without `..`, so that the compiler asks for each new setting.
    let Extensions {
        provisioned,
        class,
        on_demand_since_ms,
        // Other functions show these.
        on_demand: _,
        warm: _,
        encryption: _,
        has_ignored_policy: _,
        replica: _,
        // Clients never see this.
        setting_times: _,
    } = extensions;
    if provisioned.is_none() {
        let since = on_demand_since_ms.unwrap_or(*created_ms) as f64 / 1000.0;
        description["BillingModeSummary"] =
            json!({ "BillingMode": "PAY_PER_REQUEST", "LastUpdateToPayPerRequestDateTime": since });
    }
    if let Some(class) = class {
        description["TableClassSummary"] = json!({ "TableClass": class });
    }
    add_throughput(extensions, description);
}

fn add_throughput(extensions: &Extensions, description: &mut Json) {
    let Units { read, write } = extensions.provisioned.unwrap_or_default();
    description["ProvisionedThroughput"] =
        json!({ "NumberOfDecreasesToday": 0, "ReadCapacityUnits": read, "WriteCapacityUnits": write });
    // Always there, because Terraform waits for this status.
    let Units { read, write } = extensions.provisioned.unwrap_or(WARM_UNITS);
    description["WarmThroughput"] = json!({
        "ReadUnitsPerSecond": extensions.warm.read.unwrap_or(read),
        "WriteUnitsPerSecond": extensions.warm.write.unwrap_or(write),
        "Status": "ACTIVE",
    });
    let limits = settings::limits_in_force(extensions);
    for (name, units) in LIMIT_NAMES.into_iter().zip([limits.read, limits.write]) {
        if let Some(units) = units {
            description["OnDemandThroughput"][name] = units.into();
        }
    }
}

/// Shows the -1 with which the call has removed a limit. DynamoDB does that only in the response to this call.
pub(super) fn add_removed_limits(given: &Throughput, description: &mut Json) {
    for (name, units) in LIMIT_NAMES.into_iter().zip([given.read, given.write]) {
        if units == Some(-1) {
            description["OnDemandThroughput"][name] = units.into();
        }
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

/// DynamoDB's default quotas. The store enforces none of them.
pub(super) fn limits() -> Json {
    json!({
        "AccountMaxReadCapacityUnits": 80_000,
        "AccountMaxWriteCapacityUnits": 80_000,
        "TableMaxReadCapacityUnits": 40_000,
        "TableMaxWriteCapacityUnits": 40_000,
    })
}
