//! Checks the keys and local indexes of a new table.

use dynamo_database::definition::{Definition, INDEXES_MAX, IndexDefinition};

use super::input::{Attribute, IndexProjection, Input, LocalIndex};
use crate::{
    error::{INVALID, Result, ensure, refuse},
    parameters::{all, check_list, check_name, check_text, one_of, required},
};

/// Checks each member of the table's keys and attributes by itself.
pub(super) fn check_members(input: &Input) -> Vec<Result<()>> {
    let mut checks = check_key_schema(input.key_schema.as_deref());
    checks.push(required(input.attribute_definitions.as_deref(), "attributeDefinitions").map(drop));
    for (number, attribute) in (1..).zip(input.attribute_definitions.as_deref().unwrap_or_default()) {
        let at = format!("attributeDefinitions.{number}.member");
        checks.extend(check_element(attribute, &at, ("attributeType", &attribute.attribute_type), &["B", "N", "S"]));
    }
    checks
}

fn check_key_schema(elements: Option<&[Attribute]>) -> Vec<Result<()>> {
    let Some(elements) = elements else { return vec![required(None, "keySchema")] };
    let shown = elements.iter().map(|Attribute { attribute_name, key_type, .. }| {
        let [name, kind] = [attribute_name, key_type].map(|text| text.as_deref().unwrap_or_default());
        format!("KeySchemaElement(attributeName={name:.255}, keyType={kind:.255})")
    });
    let mut checks = vec![check_list(&Vec::from_iter(shown), "keySchema", 1..=2)];
    for (number, element) in (1..).zip(elements) {
        let at = format!("keySchema.{number}.member");
        checks.extend(check_element(element, &at, ("keyType", &element.key_type), &["HASH", "RANGE"]));
    }
    checks
}

fn check_element(element: &Attribute, at: &str, kind: (&str, &Option<String>), kinds: &[&str]) -> [Result<()>; 2] {
    let (name_at, kind_at, kind) = (&format!("{at}.attributeName"), &format!("{at}.{}", kind.0), kind.1.as_deref());
    [
        required(element.attribute_name.as_deref(), name_at).and_then(|name| check_text(name, name_at, 1..=255)),
        required(kind, kind_at).and(one_of(kind, kind_at, kinds)).map(drop),
    ]
}

/// A definition that has only the keys and indexes. The input has passed [`check_members`].
pub(super) fn define(input: &Input) -> Result<Definition> {
    let (partition_key, sort_key) = key_schema(input.key_schema.as_deref())?;
    let mut definition = Definition { partition_key, sort_key, ..Definition::default() };
    for attribute in input.attribute_definitions.as_deref().unwrap_or_default() {
        definition.attributes.push((name_of(attribute), attribute.attribute_type.clone().unwrap_or_default()));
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
    check_attributes(&definition).map(|()| definition)
}

fn name_of(attribute: &Attribute) -> String {
    attribute.attribute_name.clone().unwrap_or_default()
}

/// The names of the partition key and the sort key.
fn key_schema(elements: Option<&[Attribute]>) -> Result<(String, Option<String>)> {
    all(check_key_schema(elements))?;
    let elements = elements.unwrap_or_default();
    for (element, (position, kind)) in elements.iter().zip([("first", "HASH"), ("second", "RANGE")]) {
        let fits = element.key_type.as_deref() == Some(kind);
        ensure!(fits, "Invalid KeySchema: The {position} KeySchemaElement is not a {kind} key type");
    }
    let (partition_key, sort_key) = (name_of(&elements[0]), elements.get(1).map(name_of));
    ensure!(
        sort_key.as_ref() != Some(&partition_key),
        "Both the Hash Key and the Range Key element in the KeySchema have the same name"
    );
    Ok((partition_key, sort_key))
}

fn local_index(index: &LocalIndex, table: &Definition) -> Result<IndexDefinition> {
    let name = required(index.index_name.clone(), "indexName")?;
    check_name(&name, "indexName")?;
    ensure!(table.indexes.iter().all(|other| other.name != name), "{INVALID} Duplicate index name: {name}");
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
    Ok(IndexDefinition { name, sort_key, projected: projected(required(index.projection.as_ref(), "projection")?)? })
}

fn projected(projection: &IndexProjection) -> Result<Option<Vec<String>>> {
    let kind = one_of(projection.projection_type.as_deref(), "projectionType", &["ALL", "INCLUDE", "KEYS_ONLY"])?;
    match (kind, projection.non_key_attributes.as_deref()) {
        (None, _) => refuse!("{INVALID} Unknown ProjectionType: null"),
        (Some("ALL"), None) => Ok(None),
        (Some("KEYS_ONLY"), None) => Ok(Some(Vec::new())),
        (Some("INCLUDE"), Some(names)) => {
            check_list(names, "nonKeyAttributes", 1..=20)?;
            names.iter().try_for_each(|name| check_text(name, "nonKeyAttributes.member", 1..=255))?;
            Ok(Some(names.to_vec()))
        }
        (Some(kind), None) => refuse!("{INVALID} ProjectionType is {kind}, but NonKeyAttributes is not specified"),
        (Some(kind), Some(_)) => refuse!("{INVALID} ProjectionType is {kind}, but NonKeyAttributes is specified"),
    }
}

/// Each key attribute must be defined once, and no other attribute.
fn check_attributes(table: &Definition) -> Result<()> {
    let defined: Vec<&str> = table.attributes.iter().map(|(name, _)| &name[..]).collect();
    let mut keys = vec![&table.partition_key[..]];
    for key in table.sort_key.iter().chain(table.indexes.iter().map(|index| &index.sort_key)) {
        keys.extend((!keys.contains(&&key[..])).then_some(&key[..]));
    }
    ensure!(
        keys.iter().all(|key| defined.contains(key)),
        "{INVALID} Some index key attributes are not defined in AttributeDefinitions. Keys: [{}], \
         AttributeDefinitions: [{}]",
        keys.join(", "),
        defined.join(", ")
    );
    ensure!(
        keys.len() == defined.len(),
        "{INVALID} Number of attributes in KeySchema does not exactly match number of attributes defined in \
         AttributeDefinitions"
    );
    Ok(())
}
