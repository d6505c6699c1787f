//! Reads a data model of NoSQL Workbench: its tables, and the items of each table and of its facets.

use std::{collections::BTreeMap, io::Write};

use dynamo_dynamodb_client::definition::Setting;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::{Definitions, list, members};
use crate::plain;

/// A model has only keys, global indexes, and perhaps a billing mode.
const LACKING: [Setting; 10] = [
    Setting::LocalIndexes,
    Setting::Provisioning,
    Setting::Limits,
    Setting::IndexThroughput,
    Setting::Stream,
    Setting::Ttl,
    Setting::Recovery,
    Setting::DeletionProtection,
    Setting::Class,
    Setting::Tags,
];

pub fn add(found: &mut Definitions, model: &Value) -> Result<(), String> {
    list(&model["DataModel"]).try_for_each(|table| add_table(found, table))
}

/// The attributes of a table's or an index's key, each with its role.
fn keys(keyed: &Value) -> impl Iterator<Item = (&Value, &str)> {
    [("PartitionKey", "HASH"), ("SortKey", "RANGE")].into_iter().flat_map(|(part, role)| {
        let part = &keyed["KeyAttributes"][part];
        let attributes = part.as_array().map_or(std::slice::from_ref(part), Vec::as_slice).iter();
        attributes
            .filter(|value| value["AttributeName"].as_str().is_some_and(|name| !name.is_empty()))
            .map(move |value| (value, role))
    })
}

fn key_schema(keyed: &Value) -> Value {
    keys(keyed).map(|(value, role)| json!({ "AttributeName": value["AttributeName"], "KeyType": role })).collect()
}

fn add_table(found: &mut Definitions, given: &Value) -> Result<(), String> {
    let indexes = || list(&given["GlobalSecondaryIndexes"]);
    let mut attributes: Vec<&Value> = Vec::new();
    for (attribute, _) in [given].into_iter().chain(indexes()).flat_map(keys) {
        if attributes.iter().all(|other| other["AttributeName"] != attribute["AttributeName"]) {
            attributes.push(attribute);
        }
    }
    let index = |value: &Value| {
        let projection = value.get("Projection").cloned().unwrap_or(json!({ "ProjectionType": "ALL" }));
        json!({ "IndexName": value["IndexName"], "KeySchema": key_schema(value), "Projection": projection })
    };
    let settings = json!({
        "TableName": given["TableName"],
        "AttributeDefinitions": attributes,
        "KeySchema": key_schema(given),
        "GlobalSecondaryIndexes": Vec::from_iter(indexes().map(index)),
        "BillingMode": given["BillingMode"],
        "ProvisionedThroughput": given["ProvisionedCapacitySettings"]["ProvisionedThroughput"],
    });
    let table = found.add_table(&settings, None, &LACKING)?;
    let format = table.format()?;
    let key_names = Vec::from_iter(attributes.iter().filter_map(|attribute| attribute["AttributeName"].as_str()));

    // By key, because a later item replaces an earlier one.
    let mut lines = BTreeMap::new();
    let mut replaced = 0;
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
