//! A table's definition as backups and exports hold it: the parameters of `CreateTable` without the name, and the
//! `TimeToLiveSpecification` of `UpdateTimeToLive`. Reading it applies all checks of these operations.

use dynamo_table_layer::definition::{Definition, Extensions, GlobalIndexDefinition, IndexDefinition, Units};
use serde_json::{Map, Value as Json, json};

use super::{define, describe, input::Input};
use crate::{
    error::{Result, refuse},
    parameters::parse,
};

/// All that [`write()`] can write. Any other member is refused, so that an earlier release does not create half of a
/// later one's table.
pub(crate) const MEMBERS: [&str; 13] = [
    "AttributeDefinitions",
    "KeySchema",
    "LocalSecondaryIndexes",
    "GlobalSecondaryIndexes",
    "TimeToLiveSpecification",
    "DeletionProtectionEnabled",
    "Tags",
    "ResourcePolicy",
    "BillingMode",
    "ProvisionedThroughput",
    "OnDemandThroughput",
    "WarmThroughput",
    "TableClass",
];

/// The definition that a template describes. It has no ids yet.
pub(crate) fn read(template: &str) -> Result<Definition> {
    let input: Input = parse(template.as_bytes())?;
    let mut definition = define(&input, false)?;
    let settings: Map<String, Json> = parse(template.as_bytes())?;
    if let Some(name) = settings.keys().find(|name| !MEMBERS.contains(&name.as_str())) {
        refuse!("this release does not know the table setting {name}: use the release that wrote it");
    }
    if input.time_to_live_specification.is_some() {
        let (enabled, attribute) = input.time_to_live()?;
        definition.ttl_attribute = enabled.then(|| attribute.to_owned());
    }
    Ok(definition)
}

/// The template of a definition.
pub(crate) fn write(definition: &Definition) -> String {
    // Without `..`, so that the compiler asks for each new setting.
    let Definition {
        id: _,
        created_ms: _,
        deleting: _,
        attributes: _,
        partition_key: _,
        sort_key,
        indexes,
        ttl_attribute,
        deletion_protection_enabled,
        tags,
        extensions,
        global_indexes,
        retired: _,
        // As on AWS, a copy has no stream. Its consumers would take each restored item for a new change.
        streams: _,
        former_stream_ms: _,
        recovery_days: _,
        restore: _,
        // A copy has no write timestamps, so it is a table of one region.
        global: _,
        policy,
    } = definition;
    let mut template = json!({
        "AttributeDefinitions": describe::attributes(definition),
        "KeySchema": describe::key_schema(definition, sort_key.as_deref()),
    });
    if !indexes.is_empty() {
        template["LocalSecondaryIndexes"] = indexes.iter().map(|index| local_index(definition, index)).collect();
    }
    if !global_indexes.is_empty() {
        template["GlobalSecondaryIndexes"] = global_indexes.iter().map(global_index).collect();
    }
    if let Some(name) = ttl_attribute {
        template["TimeToLiveSpecification"] = json!({ "Enabled": true, "AttributeName": name });
    }
    if *deletion_protection_enabled {
        template["DeletionProtectionEnabled"] = true.into();
    }
    if !tags.is_empty() {
        template["Tags"] = tags.iter().map(|(key, value)| json!({ "Key": key, "Value": value })).collect();
    }
    if let Some(policy) = policy {
        template["ResourcePolicy"] = policy.text.as_str().into();
    }
    add_billing(extensions, &mut template);
    // Equal definitions have equal texts, whichever features of serde_json a program is built with.
    template.sort_all_objects();
    template.to_string()
}

fn local_index(table: &Definition, index: &IndexDefinition) -> Json {
    let keys = describe::key_schema(table, Some(&index.sort_key));
    let projection = describe::projection(index.projected.as_deref());
    json!({ "IndexName": index.name, "KeySchema": keys, "Projection": projection })
}

/// A copy holds no entries. Its index is filled as its items are written.
fn global_index(index: &GlobalIndexDefinition) -> Json {
    let keys = describe::global_key_schema(index);
    let projection = describe::projection(index.projected.as_deref());
    let mut template = json!({ "IndexName": index.name, "KeySchema": keys, "Projection": projection });
    add_throughput(&index.extensions, &mut template);
    template
}

fn add_billing(extensions: &Extensions, template: &mut Json) {
    template["BillingMode"] = if extensions.provisioned.is_some() { "PROVISIONED" } else { "PAY_PER_REQUEST" }.into();
    if let Some(class) = &extensions.class {
        template["TableClass"] = class.as_str().into();
    }
    add_throughput(extensions, template);
}

fn add_throughput(extensions: &Extensions, template: &mut Json) {
    // A copy has its own history, and lies on other volumes.
    let Extensions {
        provisioned,
        on_demand,
        warm,
        class: _,
        on_demand_since_ms: _,
        encryption: _,
        has_ignored_policy: _,
        setting_times: _,
        replica: _,
    } = extensions;
    let provisioned = provisioned.map_or(Units::default(), |units| units.map(Some));
    for (setting, names, units) in [
        ("ProvisionedThroughput", ["ReadCapacityUnits", "WriteCapacityUnits"], provisioned),
        ("OnDemandThroughput", ["MaxReadRequestUnits", "MaxWriteRequestUnits"], *on_demand),
        ("WarmThroughput", ["ReadUnitsPerSecond", "WriteUnitsPerSecond"], *warm),
    ] {
        for (name, units) in names.into_iter().zip([units.read, units.write]).filter(|(_, units)| units.is_some()) {
            template[setting][name] = units.into();
        }
    }
}
