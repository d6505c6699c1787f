//! Takes a template apart into the settings that merge one by one, and puts them together again.
//!
//! | name | value |
//! | --- | --- |
//! | a member of the template | that member. `ProvisionedThroughput` also gives the billing mode |
//! | `index/NAME` | the keys of a global index with their types, and its projection |
//! | `index/NAME/MEMBER` | one of its throughputs |
//!
//! Regions store and exchange these names, so they never change.

use std::collections::BTreeMap;

use dynamo_table_layer::{definition::Definition, regions::SettingTimes};
use serde_json::{Value as Json, json};

use crate::{error::Result, parameters::parse, tables::template};

const ATTRIBUTES: &str = "AttributeDefinitions";
const INDEXES: &str = "GlobalSecondaryIndexes";
const PROVISIONED: &str = "ProvisionedThroughput";
/// The members of a global index that merge apart from its shape.
const OF_INDEX: [&str; 3] = [PROVISIONED, "OnDemandThroughput", "WarmThroughput"];
/// The members of a template that regions share, beside the indexes. A merge drops a setting that is missing here.
const OF_TABLE: [&str; 5] =
    [PROVISIONED, "OnDemandThroughput", "WarmThroughput", "TableClass", "TimeToLiveSpecification"];

/// The settings by name. One that is off has no entry.
pub(super) type Parts = BTreeMap<String, Json>;

fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

/// The settings of a template.
pub(super) fn split(template: &str) -> Result<Parts> {
    let table: Json = parse(template.as_bytes())?;
    let mut parts = Parts::from_iter(OF_TABLE.map(|member| (member.to_owned(), table[member].clone())));
    for index in list(&table[INDEXES]) {
        let name = format!("index/{}", index["IndexName"].as_str().unwrap_or_default());
        parts.extend(OF_INDEX.map(|member| (format!("{name}/{member}"), index[member].clone())));
        let attributes = attributes_of(index, &table);
        let shape =
            json!({ ATTRIBUTES: attributes, "KeySchema": index["KeySchema"], "Projection": index["Projection"] });
        parts.insert(name, shape);
    }
    parts.retain(|_, value| !value.is_null());
    Ok(parts)
}

/// The definitions of the key attributes of an index, or of the table itself.
fn attributes_of(keyed: &Json, table: &Json) -> Vec<Json> {
    let find =
        |key: &Json| list(&table[ATTRIBUTES]).iter().find(|value| value["AttributeName"] == key["AttributeName"]);
    list(&keyed["KeySchema"]).iter().filter_map(find).cloned().collect()
}

/// A valid table with these settings. Its keys, its local indexes and the order of its lists are those of `model`.
///
/// Settings from different regions may not fit together. An index is left out if it gives an attribute another type
/// than an older index does, or if it exceeds a limit of the table.
pub(super) fn join(parts: &Parts, times: &SettingTimes, model: &str) -> Result<Definition> {
    let model: Json = parse(model.as_bytes())?;
    let mut table = json!({
        ATTRIBUTES: attributes_of(&model, &model),
        "KeySchema": model["KeySchema"],
        "LocalSecondaryIndexes": model["LocalSecondaryIndexes"],
        "BillingMode": if parts.contains_key(PROVISIONED) { "PROVISIONED" } else { "PAY_PER_REQUEST" },
    });
    for index in list(&model["LocalSecondaryIndexes"]) {
        add_missing(&mut table[ATTRIBUTES], &attributes_of(index, &model));
    }
    for member in OF_TABLE {
        table[member] = parts.get(member).cloned().into();
    }

    let mut names = Vec::from_iter(parts.keys().filter_map(|name| name.strip_prefix("index/")));
    names.retain(|name| !name.contains('/'));
    // The oldest index first, so that it wins a conflict.
    names.sort_by_key(|name| times.of(&format!("index/{name}")));
    for name in names {
        let larger = with_index(&table, name, parts);
        if template::read(&larger.to_string()).is_ok() {
            table = larger;
        }
    }

    for (member, key) in [(ATTRIBUTES, "AttributeName"), (INDEXES, "IndexName")] {
        let position_in_model = |entry: &Json| list(&model[member]).iter().position(|value| value[key] == entry[key]);
        if let Some(entries) = table[member].as_array_mut() {
            entries.sort_by_key(|entry| position_in_model(entry).unwrap_or(usize::MAX));
        }
    }
    template::read(&table.to_string())
}

/// The template with one more global index.
fn with_index(table: &Json, name: &str, parts: &Parts) -> Json {
    let shape = &parts[&format!("index/{name}")];
    let mut index = json!({ "IndexName": name, "KeySchema": shape["KeySchema"], "Projection": shape["Projection"] });
    for member in OF_INDEX {
        index[member] = parts.get(&format!("index/{name}/{member}")).cloned().into();
    }
    // Another region may have changed the billing mode, and an index has that of its table.
    if index[PROVISIONED].is_null() != table[PROVISIONED].is_null() {
        index[PROVISIONED] = table[PROVISIONED].clone();
    }
    let mut table = table.clone();
    add_missing(&mut table[ATTRIBUTES], list(&shape[ATTRIBUTES]));
    add_missing(&mut table[INDEXES], &[index]);
    table
}

/// Appends those entries to a JSON list that it lacks.
fn add_missing(entries: &mut Json, further: &[Json]) {
    let present = list(entries);
    *entries = present.iter().chain(further.iter().filter(|entry| !present.contains(entry))).cloned().collect();
}
