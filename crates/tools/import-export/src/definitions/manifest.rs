//! Reads and writes the resource `DynamoTable`. Its fields have the names of DynamoDB's API, with a small first letter.

use serde_json::{Value, json};

use super::{TableDefinition, list, members};

/// The fields that are about the resource, and not about its table.
const OWN_FIELDS: [&str; 4] = ["Cluster", "ClusterNamespace", "DeletionPolicy", "Adopt"];

/// The longest name of a resource in Kubernetes.
const NAME_CHARS_MAX: usize = 253;
/// The words that YAML 1.1 reads as a boolean or as null, unless they have quotes.
const YAML_KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];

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

/// The resource for a table, in YAML. It has no provisioned throughput and no class, and its indexes have no
/// limits.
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
        "metadata": { "name": format!("{name:.NAME_CHARS_MAX$}").trim_matches('-') },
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

/// The lines of an object in YAML's block style. serde_yaml would leave `N` without quotes, and kubectl reads that as
/// false.
fn block(object: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, value) in members(object) {
        // `metadata` would fit on one line, but manifests have it as a block by custom.
        if name != "metadata"
            && let Some(line) = flow(value)
        {
            lines.push(format!("{name}: {line}"));
            continue;
        }
        let nested = if value.is_array() { list(value).flat_map(list_element).collect() } else { block(value) };
        lines.push(format!("{name}:"));
        lines.extend(nested.into_iter().map(|line| format!("  {line}")));
    }
    lines
}

/// The lines of a list's element, with a dash before the first.
fn list_element(element: &Value) -> Vec<String> {
    let lines = flow(element).map_or_else(|| block(element), |line| vec![line]);
    lines.iter().enumerate().map(|(at, line)| format!("{} {line}", if at == 0 { '-' } else { ' ' })).collect()
}

/// A value on one line, in YAML's flow style. `None` if it has a list of objects.
fn flow(value: &Value) -> Option<String> {
    let needs_no_quotes = |text: &str| {
        text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-./".contains(letter))
            && !YAML_KEYWORDS.contains(&text.to_lowercase().as_str())
    };
    Some(match value {
        Value::String(text) if needs_no_quotes(text) => text.clone(),
        Value::Array(elements) if elements.iter().any(Value::is_object) => return None,
        Value::Array(elements) => format!("[{}]", elements.iter().map(flow).collect::<Option<Vec<_>>>()?.join(", ")),
        Value::Object(members) => {
            let members = members.iter().map(|(name, value)| Some(format!("{name}: {}", flow(value)?)));
            format!("{{{}}}", members.collect::<Option<Vec<_>>>()?.join(", "))
        }
        scalar => scalar.to_string(),
    })
}
