//! Checks the keys and indexes of a new table.

use dynamo_table_layer::definition::{Definition, INDEXES_MAX, IndexDefinition};

use super::{
    global,
    input::{Attribute, IndexInput, IndexProjection, Input},
    settings::check_throughput,
};
use crate::{
    error::{INVALID, Result, ensure, refuse},
    parameters::{check_list, check_name, check_text, duplicate, one_of, required},
};

/// Checks each member of the table's keys, attributes and indexes by itself.
pub(super) fn check_members(input: &Input) -> Vec<Result<()>> {
    let mut checks = check_key_schema(input.key_schema.as_deref(), "keySchema", 2);
    checks.push(required(input.attribute_definitions.as_deref(), "attributeDefinitions").map(drop));
    checks.extend(check_definitions(input));
    let local = ("localSecondaryIndexes", &input.local_secondary_indexes, 2);
    for (at, indexes, keys_max) in
        [local, ("globalSecondaryIndexes", &input.global_secondary_indexes, global::KEYS_MAX)]
    {
        for (number, index) in (1..).zip(indexes.as_deref().unwrap_or_default()) {
            checks.extend(check_index(index, &format!("{at}.{number}.member"), keys_max));
        }
    }
    checks
}

pub(super) fn check_definitions(input: &Input) -> Vec<Result<()>> {
    let attributes = (1..).zip(input.attribute_definitions.as_deref().unwrap_or_default());
    let check = |(number, attribute): (u32, &Attribute)| {
        let at = format!("attributeDefinitions.{number}.member");
        check_element(attribute, &at, ("attributeType", &attribute.attribute_type), &["B", "N", "S"])
    };
    attributes.flat_map(check).collect()
}

pub(super) fn check_index(index: &IndexInput, at: &str, keys_max: i64) -> Vec<Result<()>> {
    let mut checks = check_key_schema(index.key_schema.as_deref(), &format!("{at}.keySchema"), keys_max);
    checks.push(required(index.projection.as_ref(), &format!("{at}.projection")).and_then(|projection| {
        let kind = projection.projection_type.as_deref();
        let at = format!("{at}.projection");
        one_of(kind, &format!("{at}.projectionType"), &["ALL", "INCLUDE", "KEYS_ONLY"])?;
        let Some(names) = projection.non_key_attributes.as_deref() else { return Ok(()) };
        check_list(names, &format!("{at}.nonKeyAttributes"), 1..=20)?;
        names.iter().try_for_each(|name| check_text(name, &format!("{at}.nonKeyAttributes.member"), 1..=255))
    }));
    // A local index has no throughput, and ignores one.
    checks.extend(check_name_and_throughput(index, at).into_iter().take(if keys_max > 2 { usize::MAX } else { 1 }));
    checks
}

pub(super) fn check_name_and_throughput(index: &IndexInput, at: &str) -> Vec<Result<()>> {
    let name_at = &format!("{at}.indexName");
    let mut checks = vec![required(index.index_name.as_deref(), name_at).and_then(|name| check_name(name, name_at))];
    checks.extend(check_throughput(index.provisioned_throughput.as_ref(), &format!("{at}.provisionedThroughput")));
    checks
}

fn check_key_schema(elements: Option<&[Attribute]>, at: &str, keys_max: i64) -> Vec<Result<()>> {
    let Some(elements) = elements else { return vec![required(None, at)] };
    let shown = elements.iter().map(|Attribute { attribute_name, key_type, .. }| {
        let [name, kind] = [attribute_name, key_type].map(|text| text.as_deref().unwrap_or_default());
        format!("KeySchemaElement(attributeName={name:.255}, keyType={kind:.255})")
    });
    let mut checks = vec![check_list(&Vec::from_iter(shown), at, 1..=keys_max)];
    for (number, element) in (1..).zip(elements) {
        let at = format!("{at}.{number}.member");
        checks.extend(check_element(element, &at, ("keyType", &element.key_type), &["HASH", "RANGE"]));
    }
    checks
}

fn check_element(element: &Attribute, at: &str, kind: (&str, &Option<String>), kinds: &[&str]) -> [Result<()>; 2] {
    let name_at = &format!("{at}.attributeName");
    let kind_at = &format!("{at}.{}", kind.0);
    let kind = kind.1.as_deref();
    [
        required(element.attribute_name.as_deref(), name_at).and_then(|name| check_text(name, name_at, 1..=255)),
        required(kind, kind_at).and(one_of(kind, kind_at, kinds)).map(drop),
    ]
}

/// A definition that has only the keys and indexes. The input has passed [`check_members`].
pub(super) fn define(input: &Input, allow_unused_attributes: bool) -> Result<Definition> {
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
        let used = Vec::from_iter(in_use(&definition).into_iter().map(str::to_owned));
        definition.attributes.retain(|(name, _)| used.contains(name));
    }
    check_attributes(&definition).map(|()| definition)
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
pub(super) fn in_use(table: &Definition) -> Vec<&str> {
    let global = table.global_indexes.iter().flat_map(|index| index.partition_key.iter().chain(&index.sort_key));
    let mut keys = vec![&table.partition_key[..]];
    for key in table.sort_key.iter().chain(table.indexes.iter().map(|index| &index.sort_key)).chain(global) {
        keys.extend((!keys.contains(&&key[..])).then_some(&key[..]));
    }
    keys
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
    let defined = Vec::from_iter(table.attributes.iter().map(|(name, _)| &name[..]));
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
