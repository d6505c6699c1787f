//! Reads a data model of NoSQL Workbench: its tables, and the items of each table and of its facets.

use std::{collections::BTreeMap, io::Write};

use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::{Definitions, format::Format, list, members, one_or_many};
use crate::plain;

/// Adds the tables of a model, each with a temporary file of its items.
pub fn add(found: &mut Definitions, model: &Value) -> Result<(), String> {
    list(&model["DataModel"]).try_for_each(|table| add_table(found, table))
}

/// An attribute of a table's or an index's key.
struct KeyPart<'a> {
    /// It has an `AttributeName` and an `AttributeType`.
    attribute: &'a Value,
    /// `HASH` or `RANGE`.
    key_type: &'static str,
}

/// The key of a table or an index. An attribute without a name does not count.
fn key_parts(table_or_index: &Value) -> Vec<KeyPart<'_>> {
    let mut parts = Vec::new();
    for (member, key_type) in [("PartitionKey", "HASH"), ("SortKey", "RANGE")] {
        for attribute in one_or_many(&table_or_index["KeyAttributes"][member]) {
            if attribute["AttributeName"].as_str().is_some_and(|name| !name.is_empty()) {
                parts.push(KeyPart { attribute, key_type });
            }
        }
    }
    parts
}

fn key_schema(table_or_index: &Value) -> Value {
    let element = |part: KeyPart| json!({ "AttributeName": part.attribute["AttributeName"], "KeyType": part.key_type });
    key_parts(table_or_index).into_iter().map(element).collect()
}

/// The attributes in the keys of a table and of its indexes, each once.
fn key_attributes(table: &Value) -> Vec<&Value> {
    let mut parts = key_parts(table);
    parts.extend(list(&table["GlobalSecondaryIndexes"]).flat_map(key_parts));

    let mut attributes: Vec<&Value> = Vec::new();
    for KeyPart { attribute, .. } in parts {
        if attributes.iter().all(|other| other["AttributeName"] != attribute["AttributeName"]) {
            attributes.push(attribute);
        }
    }
    attributes
}

/// The input of `CreateTable` for a table of the model.
fn settings_of(table: &Value, key_attributes: &[&Value]) -> Value {
    let index_settings = |index: &Value| {
        let projection = index.get("Projection").cloned().unwrap_or(json!({ "ProjectionType": "ALL" }));
        json!({ "IndexName": index["IndexName"], "KeySchema": key_schema(index), "Projection": projection })
    };
    json!({
        "TableName": table["TableName"],
        "AttributeDefinitions": key_attributes,
        "KeySchema": key_schema(table),
        "GlobalSecondaryIndexes": Vec::from_iter(list(&table["GlobalSecondaryIndexes"]).map(index_settings)),
        "BillingMode": table["BillingMode"],
        "ProvisionedThroughput": table["ProvisionedCapacitySettings"]["ProvisionedThroughput"],
    })
}

fn add_table(found: &mut Definitions, given: &Value) -> Result<(), String> {
    let attributes = key_attributes(given);
    let table = found.add_table(&settings_of(given, &attributes), None, Format::Workbench)?;
    let format = table.format()?;
    let key_names = Vec::from_iter(attributes.iter().filter_map(|attribute| attribute["AttributeName"].as_str()));

    // By key, because a later item replaces an earlier one.
    let mut lines = BTreeMap::new();
    let mut replaced = 0;
    // A facet is a view of the table with items of its own. It has them in the same member as the table.
    for facet in [given].into_iter().chain(list(&given["TableFacets"])) {
        for (number, item) in (1..).zip(list(&facet["TableData"])) {
            let line = json!({ "Item": repaired(item, &key_names) }).to_string();
            let checked = format.from_json(line.as_bytes()).and_then(|(key, stored)| match format.misfit(&stored) {
                Some(error) => Err(error),
                None => Ok(key),
            });
            let key = match checked {
                Ok(key) => key,
                Err(error) => {
                    let facet = facet["FacetName"].as_str().map(|name| format!("the facet {name} of "));
                    let owner = format!("{}the table {}", facet.unwrap_or_default(), table.name);
                    table.bad_item = Some(format!("item {number} of {owner}: {}", error.message()));
                    return Ok(());
                }
            };
            let earlier = lines.insert((key.partition_key, key.sort_key), line.clone() + "\n");
            if earlier.is_some_and(|earlier| earlier.trim_end() != line) {
                replaced += 1;
            }
        }
    }
    if lines.is_empty() {
        return Ok(());
    }

    // An import reads only files.
    let text = String::from_iter(lines.into_values());
    let file = NamedTempFile::new().and_then(|mut file| file.write_all(text.as_bytes()).map(|()| file));
    let file = file.map_err(|error| format!("can't write a temporary file: {error}. Set TMPDIR"))?;
    table.items.push(file.path().to_owned());
    if replaced > 0 {
        let note = format!("{replaced} of the items of {} have the key of an earlier one, and replace it", table.name);
        found.notes.push(note);
    }
    found.spilled.push(file);
    Ok(())
}

/// An item without the oddities that Workbench saves.
fn repaired(item: &Value, key_names: &[&str]) -> Value {
    // Workbench saves an empty cell as an empty text, which no key and no number may be.
    let is_empty = |name: &str, value: &Value| {
        value["N"] == "" || key_names.contains(&name) && (value["S"] == "" || value["NULL"] == true)
    };
    // It also saves a map that was typed with its type as a map within a map.
    let unwrapped = |value: &Value| match value["M"].get("M") {
        Some(inner) if plain::is_typed(&value["M"]) && !plain::is_typed(inner) => value["M"].clone(),
        _ => value.clone(),
    };
    members(item).filter(|(name, value)| !is_empty(name, value)).map(|(name, value)| (name, unwrapped(value))).collect()
}
