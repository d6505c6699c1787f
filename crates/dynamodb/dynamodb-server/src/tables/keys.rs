//! Checks the keys and indexes of a new table.
//!
//! As in DynamoDB, that has two stages. The `check_` functions look at each member by itself, and return all results,
//! so that one error can list several faults. [`define`] then stops at the first fault in how the members fit together.

use dynamo_table_layer::definition::{Definition, INDEXES_MAX, IndexDefinition, TypedAttribute};

use super::{
    global,
    input::{Attribute, IndexInput, IndexProjection, Input},
    settings::check_throughput,
};
use crate::{
    error::{INVALID, Result, ensure, refuse},
    parameters::{check_list, check_name, check_text, duplicate, one_of, required},
};

/// The most elements in the `KeySchema` of a table or a local index.
const KEYS_MAX: i64 = 2;
/// The most `NonKeyAttributes` of one index.
const NON_KEY_ATTRIBUTES_MAX: i64 = 20;

/// Checks each member of the table's keys, attributes and indexes by itself.
pub(super) fn check_members(input: &Input) -> Vec<Result<()>> {
    let mut checks = check_key_schema(input.key_schema.as_deref(), "keySchema", KEYS_MAX);
    checks.push(required(input.attribute_definitions.as_deref(), "attributeDefinitions").map(drop));
    checks.extend(check_definitions(input));
    for (number, index) in (1..).zip(input.local_secondary_indexes.as_deref().unwrap_or_default()) {
        checks.extend(check_local_index(index, &format!("localSecondaryIndexes.{number}.member")));
    }
    for (number, index) in (1..).zip(input.global_secondary_indexes.as_deref().unwrap_or_default()) {
        checks.extend(check_global_index(index, &format!("globalSecondaryIndexes.{number}.member")));
    }
    checks
}

/// Checks each element of `AttributeDefinitions`.
pub(super) fn check_definitions(input: &Input) -> Vec<Result<()>> {
    let mut checks = Vec::new();
    for (number, attribute) in (1..).zip(input.attribute_definitions.as_deref().unwrap_or_default()) {
        let path = format!("attributeDefinitions.{number}.member");
        checks.push(check_attribute_name(attribute, &path));
        checks.push(check_choice(
            attribute.attribute_type.as_deref(),
            &format!("{path}.attributeType"),
            &["B", "N", "S"],
        ));
    }
    checks
}

/// A local index has no throughput, and ignores one.
fn check_local_index(index: &IndexInput, path: &str) -> Vec<Result<()>> {
    let mut checks = check_key_schema(index.key_schema.as_deref(), &format!("{path}.keySchema"), KEYS_MAX);
    checks.push(check_projection(index, &format!("{path}.projection")));
    checks.push(check_index_name(index, &format!("{path}.indexName")));
    checks
}

pub(super) fn check_global_index(index: &IndexInput, path: &str) -> Vec<Result<()>> {
    let mut checks = check_key_schema(index.key_schema.as_deref(), &format!("{path}.keySchema"), global::KEYS_MAX);
    checks.push(check_projection(index, &format!("{path}.projection")));
    checks.extend(check_name_and_throughput(index, path));
    checks
}

pub(super) fn check_name_and_throughput(index: &IndexInput, path: &str) -> Vec<Result<()>> {
    let mut checks = vec![check_index_name(index, &format!("{path}.indexName"))];
    checks.extend(check_throughput(index.provisioned_throughput.as_ref(), &format!("{path}.provisionedThroughput")));
    checks
}

fn check_index_name(index: &IndexInput, path: &str) -> Result<()> {
    check_name(required(index.index_name.as_deref(), path)?, path)
}

fn check_projection(index: &IndexInput, path: &str) -> Result<()> {
    let projection = required(index.projection.as_ref(), path)?;
    one_of(projection.projection_type.as_deref(), &format!("{path}.projectionType"), &["ALL", "INCLUDE", "KEYS_ONLY"])?;
    let Some(names) = projection.non_key_attributes.as_deref() else { return Ok(()) };
    check_list(names, &format!("{path}.nonKeyAttributes"), 1..=NON_KEY_ATTRIBUTES_MAX)?;
    for name in names {
        check_text(name, &format!("{path}.nonKeyAttributes.member"), 1..=255)?;
    }
    Ok(())
}

fn check_key_schema(elements: Option<&[Attribute]>, path: &str, keys_max: i64) -> Vec<Result<()>> {
    let Some(elements) = elements else { return vec![required(None, path)] };
    let shown = elements.iter().map(|Attribute { attribute_name, key_type, .. }| {
        let [name, kind] = [attribute_name, key_type].map(|text| text.as_deref().unwrap_or_default());
        format!("KeySchemaElement(attributeName={name:.255}, keyType={kind:.255})")
    });
    let mut checks = vec![check_list(&Vec::from_iter(shown), path, 1..=keys_max)];
    for (number, element) in (1..).zip(elements) {
        let path = format!("{path}.{number}.member");
        checks.push(check_attribute_name(element, &path));
        checks.push(check_choice(element.key_type.as_deref(), &format!("{path}.keyType"), &["HASH", "RANGE"]));
    }
    checks
}

fn check_attribute_name(element: &Attribute, path: &str) -> Result<()> {
    let path = &format!("{path}.attributeName");
    check_text(required(element.attribute_name.as_deref(), path)?, path, 1..=255)
}

/// Checks a member that must be one of these words.
fn check_choice(value: Option<&str>, path: &str, choices: &[&str]) -> Result<()> {
    required(value, path)?;
    one_of(value, path, choices)?;
    Ok(())
}

/// A definition that has only the keys and indexes. The input has passed [`check_members`].
pub(super) fn define(input: &Input, allow_unused_attributes: bool) -> Result<Definition> {
    let (partition_key, sort_key) = key_schema(input.key_schema.as_deref())?;
    let mut definition = Definition { partition_key, sort_key, ..Definition::default() };
    for attribute in input.attribute_definitions.as_deref().unwrap_or_default() {
        let kind = attribute.attribute_type.clone().unwrap_or_default();
        definition.attributes.push(TypedAttribute { name: name_of(attribute), kind });
    }

    if let Some(indexes) = input.local_secondary_indexes.as_deref() {
        ensure!(!indexes.is_empty(), "{INVALID} List of LocalSecondaryIndexes is empty");
        ensure!(
            indexes.len() <= INDEXES_MAX,
            "{INVALID} Number of LocalSecondaryIndexes exceeds per-table limit of {INDEXES_MAX}"
        );
        for index in indexes {
            definition.indexes.push(local_index(index, &definition)?);
        }
    }
    if let Some(indexes) = input.global_secondary_indexes.as_deref() {
        ensure!(!indexes.is_empty(), "{INVALID} List of GlobalSecondaryIndexes is empty");
        for index in indexes {
            let name = index.index_name.as_deref().unwrap_or_default();
            ensure!(!global::is_taken(name, &definition), "{INVALID} Duplicate index name: {name}");
            definition.global_indexes.push(global::define(index, input)?);
        }
        global::check_limits(&definition)?;
    }

    if allow_unused_attributes {
        drop_unused_attributes(&mut definition);
    }
    check_attributes(&definition)?;
    Ok(definition)
}

pub(super) fn name_of(attribute: &Attribute) -> String {
    attribute.attribute_name.clone().unwrap_or_default()
}

/// The names of the partition key and the sort key.
fn key_schema(elements: Option<&[Attribute]>) -> Result<(String, Option<String>)> {
    let elements = elements.unwrap_or_default();
    for (element, (position, kind)) in elements.iter().zip([("first", "HASH"), ("second", "RANGE")]) {
        let fits = element.key_type.as_deref() == Some(kind);
        ensure!(fits, "Invalid KeySchema: The {position} KeySchemaElement is not a {kind} key type");
    }
    let partition_key = name_of(&elements[0]);
    let sort_key = elements.get(1).map(name_of);
    ensure!(
        sort_key.as_ref() != Some(&partition_key),
        "Both the Hash Key and the Range Key element in the KeySchema have the same name"
    );
    Ok((partition_key, sort_key))
}

fn local_index(index: &IndexInput, table: &Definition) -> Result<IndexDefinition> {
    let name = index.index_name.clone().unwrap_or_default();
    ensure!(!global::is_taken(&name, table), "{INVALID} Duplicate index name: {name}");
    ensure!(
        table.sort_key.is_some(),
        "{INVALID} Table KeySchema does not have a range key, which is required when specifying a LocalSecondaryIndex"
    );
    let (partition_key, Some(sort_key)) = key_schema(index.key_schema.as_deref())? else {
        refuse!("{INVALID} Index KeySchema does not have a range key for index: {name}");
    };
    ensure!(
        partition_key == table.partition_key,
        "{INVALID} Index KeySchema does not have the same leading hash key as table KeySchema for index: {name}. index \
         hash key: {partition_key}, table hash key: {}",
        table.partition_key
    );
    Ok(IndexDefinition { name, sort_key, projected: projected(index)? })
}

/// The attributes that an index shows besides the keys. `None` if it shows all.
pub(super) fn projected(index: &IndexInput) -> Result<Option<Vec<String>>> {
    let IndexProjection { projection_type, non_key_attributes } = required(index.projection.as_ref(), "projection")?;
    match (projection_type.as_deref(), non_key_attributes.as_deref()) {
        (None, _) => refuse!("{INVALID} Unknown ProjectionType: null"),
        (Some("ALL"), None) => Ok(None),
        (Some("KEYS_ONLY"), None) => Ok(Some(Vec::new())),
        (Some("INCLUDE"), Some(names)) => Ok(Some(names.to_vec())),
        (Some(kind), None) => refuse!("{INVALID} ProjectionType is {kind}, but NonKeyAttributes is not specified"),
        (Some(kind), Some(_)) => refuse!("{INVALID} ProjectionType is {kind}, but NonKeyAttributes is specified"),
    }
}

/// The attributes that are a key of the table or of an index, each once.
fn in_use(table: &Definition) -> Vec<&str> {
    let local = table.indexes.iter().map(|index| &index.sort_key);
    let global = table.global_indexes.iter().flat_map(|index| index.partition_key.iter().chain(&index.sort_key));
    let mut keys = vec![&table.partition_key[..]];
    for key in table.sort_key.iter().chain(local).chain(global) {
        if !keys.contains(&key.as_str()) {
            keys.push(key);
        }
    }
    keys
}

/// Drops the definitions of the attributes that are no key.
pub(super) fn drop_unused_attributes(table: &mut Definition) {
    let used = Vec::from_iter(in_use(table).into_iter().map(str::to_owned));
    table.attributes.retain(|attribute| used.contains(&attribute.name));
}

pub(super) fn check_defined(keys: &[&str], defined: &[&str]) -> Result<()> {
    ensure!(
        keys.iter().all(|key| defined.contains(key)),
        "{INVALID} Some index key attributes are not defined in AttributeDefinitions. Keys: [{}], \
         AttributeDefinitions: [{}]",
        keys.join(", "),
        defined.join(", ")
    );
    Ok(())
}

/// Each key attribute must be defined once, and no other attribute.
fn check_attributes(table: &Definition) -> Result<()> {
    let keys = in_use(table);
    let defined = Vec::from_iter(table.attributes.iter().map(|attribute| attribute.name.as_str()));
    if let Some(name) = duplicate(&defined) {
        refuse!("{INVALID} Duplicate AttributeName in AttributeDefinitions: {name}");
    }
    check_defined(&keys, &defined)?;
    ensure!(
        keys.len() == defined.len() || table.global_indexes.is_empty(),
        "{INVALID} Some AttributeDefinitions are not used. AttributeDefinitions: [{}], keys used: [{}]",
        defined.join(", "),
        keys.join(", ")
    );
    ensure!(
        keys.len() == defined.len(),
        "{INVALID} Number of attributes in KeySchema does not exactly match number of attributes defined in \
         AttributeDefinitions"
    );
    Ok(())
}
