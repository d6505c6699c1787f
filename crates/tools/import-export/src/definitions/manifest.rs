//! Reads and writes the resource `DynamoTable`. Its fields have the names of DynamoDB's API, with a small first letter.

use serde_json::{Value, json};

use super::{TableDefinition, list, members};

/// The fields that are about the resource, and not about its table.
const OWN_FIELDS: [&str; 3] = ["Cluster", "DeletionPolicy", "Adopt"];

/// The input of `CreateTable`, with the resource's defaults.
pub fn read(resource: &Value) -> Value {
    let mut settings = renamed(&resource["spec"], char::to_ascii_uppercase);
    let Some(fields) = settings.as_object_mut() else { return json!({ "TableName": resource["metadata"]["name"] }) };
    fields.retain(|name, _| !OWN_FIELDS.contains(&name.as_str()));
    fields.entry("TableName").or_insert(resource["metadata"]["name"].clone());
    for (section, field, default) in [
        ("StreamSpecification", "StreamViewType", json!("NEW_AND_OLD_IMAGES")),
        ("PointInTimeRecoverySpecification", "PointInTimeRecoveryEnabled", json!(true)),
    ] {
        if let Some(Value::Object(section)) = fields.get_mut(section) {
            section.entry(field).or_insert(default);
        }
    }
    settings
}

/// The resource has no provisioned throughput and no class, and its indexes have no limits.
pub fn write(table: &TableDefinition, cluster: &str) -> String {
    let mut spec = json!({ "Cluster": cluster });
    let is_field = |name: &str| !["BillingMode", "ProvisionedThroughput", "TableClass"].contains(&name);
    for (name, value) in members(&table.settings).filter(|(name, _)| is_field(name)) {
        spec[name] = value.clone();
    }
    let indexes = spec.get_mut("GlobalSecondaryIndexes").and_then(Value::as_array_mut).into_iter().flatten();
    for index in indexes.filter_map(Value::as_object_mut) {
        index.retain(|name, _| !name.ends_with("Throughput"));
    }
    let name = table.name.to_lowercase().replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
    let resource = json!({
        "apiVersion": "dynamo-k8s.io/v1alpha1",
        "kind": "DynamoTable",
        "metadata": { "name": format!("{name:.253}").trim_matches('-') },
        "spec": renamed(&spec, char::to_ascii_lowercase),
    });
    block(&resource).join("\n") + "\n"
}

/// Changes the first letter of each member's name, at all levels.
fn renamed(value: &Value, first: fn(&char) -> char) -> Value {
    let name =
        |name: &str| String::from_iter(name.chars().take(1).map(|letter| first(&letter)).chain(name.chars().skip(1)));
    match value {
        Value::Object(members) => members.iter().map(|(key, value)| (name(key), renamed(value, first))).collect(),
        Value::Array(elements) => elements.iter().map(|value| renamed(value, first)).collect(),
        scalar => scalar.clone(),
    }
}

/// The lines of an object. serde_yaml would leave `N` without quotes, and kubectl reads that as false.
fn block(object: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, value) in members(object) {
        let element = |other: &Value| match flow(other) {
            Some(line) => vec![format!("- {line}")],
            None => (0..)
                .zip(block(other))
                .map(|(at, line)| format!("{} {line}", if at == 0 { '-' } else { ' ' }))
                .collect(),
        };
        let (own, below) = match flow(value) {
            Some(line) if name != "metadata" => (format!(" {line}"), Vec::new()),
            _ if value.is_array() => (String::new(), list(value).flat_map(element).collect()),
            _ => (String::new(), block(value)),
        };
        lines.push(format!("{name}:{own}"));
        lines.extend(below.into_iter().map(|line| format!("  {line}")));
    }
    lines
}

/// A value on one line, unless it has a list of objects.
fn flow(value: &Value) -> Option<String> {
    const NO_TEXTS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    let is_bare = |text: &str| {
        text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-./".contains(letter))
            && !NO_TEXTS.contains(&text.to_lowercase().as_str())
    };
    Some(match value {
        Value::String(text) if is_bare(text) => text.clone(),
        Value::Array(elements) if elements.iter().any(Value::is_object) => return None,
        Value::Array(elements) => format!("[{}]", elements.iter().map(flow).collect::<Option<Vec<_>>>()?.join(", ")),
        Value::Object(members) => {
            let members = members.iter().map(|(name, value)| Some(format!("{name}: {}", flow(value)?)));
            format!("{{{}}}", members.collect::<Option<Vec<_>>>()?.join(", "))
        }
        scalar => scalar.to_string(),
    })
}
