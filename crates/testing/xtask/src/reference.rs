//! Generates the reference pages from the custom resource definitions: every key of their specs.

use std::fmt::Write;

use serde_json::Value;

const HEAD: &str = "\
<!-- Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this. -->

# DynamoCluster

`dynamo-k8s.io/v1alpha1`, short `dc`. Every key has a default: `spec: {}` is three nodes over the existing zones. The
name has up to 28 characters. Complete examples are in [manifests/examples](../../manifests/examples).
";

const BACKUP_HEAD: &str = "\
<!-- Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this. -->

# DynamoBackup and DynamoBackupSchedule

`dynamo-k8s.io/v1alpha1`, short `dbk` and `dbs`. Both need `cluster` and `destination`, and a schedule also needs
`schedule`. [Backups in Kubernetes](../operating/BACKUP.md#schedules) shows how to use them.
";

const DECLARED_HEAD: &str = "\
<!-- Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this. -->

# DynamoTable, DynamoAccessKey, DynamoRole and DynamoTrigger

`dynamo-k8s.io/v1alpha1`, short `dt`, `dak`, `dr` and `dtr`. All need `cluster`. A table also needs
`attributeDefinitions` and `keySchema`, and a trigger `table` and `url`. [CONNECT.md](../using/CONNECT.md),
[ROLES.md](../using/ROLES.md) and [TRIGGERS.md](../using/TRIGGERS.md) show how to use them. Attributes, keys, indexes
and tags have the members of `CreateTable`, with a small first letter.
";

const SEE_ALSO: &str = "
`kubectl explain KIND` has the types and the status, and [Conditions](CONDITIONS.md) the reasons. The API server refuses
a value out of bounds, and keys that do not fit together. It then changes nothing, and says why.
";

/// The types of Kubernetes, and those of DynamoDB's `CreateTable`. The page names them, but does not list their keys.
const FOREIGN_TYPES: [&str; 22] = [
    "attributeDefinitions[]",
    "keySchema[]",
    "globalSecondaryIndexes[]",
    "localSecondaryIndexes[]",
    "tags[]",
    "job.env[]",
    "job.envFrom[]",
    "job.resources",
    "drill.resources",
    "resources",
    "podTemplate.affinity",
    "podTemplate.topologySpreadConstraints[]",
    "podTemplate.securityContext",
    "podTemplate.containerSecurityContext",
    "podTemplate.env[]",
    "clients.allowFrom[]",
    "dynamodb.allowFrom[]",
    "podTemplate.containers[]",
    "podTemplate.volumes[]",
    "podTemplate.volumeMounts[]",
    "podTemplate.tolerations[]",
    "podTemplate.imagePullSecrets[]",
];

/// The keys of other kinds that have the type of a key of `DynamoBackup`, each with that key.
const AS_IN_BACKUP: [(&str, &str); 6] = [
    ("bootstrap.restoreFrom.job", "job"),
    ("bootstrap.restoreFrom.source", "destination"),
    ("region.replicator", "job"),
    ("job", "job"),
    ("destination", "destination"),
    ("retention", "retention"),
];

/// The page of `DynamoCluster`.
pub fn page(definition: &Value) -> String {
    page_of_kinds(HEAD, &[definition])
}

/// The page of the resources for backups.
pub fn backup_page(definitions: &[&Value]) -> String {
    page_of_kinds(BACKUP_HEAD, definitions)
}

/// The page of the resources for tables, access keys, roles and triggers.
pub fn declared_page(definitions: &[&Value]) -> String {
    page_of_kinds(DECLARED_HEAD, definitions)
}

fn page_of_kinds(head: &str, definitions: &[&Value]) -> String {
    let mut page = format!("{head}{SEE_ALSO}");
    for definition in definitions {
        let kind = definition["spec"]["names"]["kind"].as_str().expect("a kind");
        let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let linked = if kind == "DynamoBackup" { &[] } else { &AS_IN_BACKUP[..] };
        writeln!(page, "\n## {kind}: `spec`\n\n| key | meaning |\n| --- | --- |").unwrap();
        rows("", &schema["properties"]["spec"], linked, &mut page);
    }
    page
}

/// Writes a row for each key of a schema, followed by the keys below it.
fn rows(path: &str, schema: &Value, linked: &[(&str, &str)], page: &mut String) {
    if FOREIGN_TYPES.contains(&path) {
        return;
    }
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        let meaning = cell(property["description"].as_str().unwrap_or_default());
        write!(page, "| `{path}` | {meaning}{}{}", choices(property, &meaning), default(property, &meaning)).unwrap();
        if let Some((_, key)) = linked.iter().find(|(linked_path, _)| *linked_path == path) {
            writeln!(page, " It has the keys of [a backup's `{key}`](DYNAMOBACKUP.md#dynamobackup-spec). |").unwrap();
        } else {
            *page += " |\n";
            rows(&path, property, linked, page);
            rows(&format!("{path}[]"), &property["items"], linked, page);
        }
    }
}

/// A sentence with the words that a key takes, unless its meaning names them all.
fn choices(schema: &Value, meaning: &str) -> String {
    let words = schema["enum"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let quoted: Vec<_> = words.map(|word| format!("`{word}`")).collect();
    if quoted.iter().all(|word| meaning.contains(word)) {
        return String::new();
    }
    format!(" One of {}.", quoted.join(", "))
}

/// A sentence with a default that is a single value, unless the key's meaning speaks of it.
fn default(schema: &Value, meaning: &str) -> String {
    match &schema["default"] {
        _ if meaning.to_lowercase().contains("default") => String::new(),
        Value::Null | Value::Object(_) | Value::Array(_) => String::new(),
        Value::String(text) if text.is_empty() => String::new(),
        Value::String(text) => format!(" Default: `{text}`."),
        other => format!(" Default: `{other}`."),
    }
}

/// A text in the form of a table cell.
fn cell(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_has_its_row() {
        let page = page(&dynamo_crd::definition_yaml_value());
        for row in ["| `zones[].weight` |", "opens. Default: `false`. |", "One of `Ignore`, `OnDemand`, `All`. |"] {
            assert!(page.contains(row), "{row}");
        }
        assert!(!page.contains("nodeAffinity") && !page.contains("valueFrom"), "types of Kubernetes are listed");
    }

    #[test]
    fn a_key_that_links_to_a_backups_has_the_same_keys_below_it() {
        let [backup, schedule] = dynamo_crd::backup_definitions();
        let cluster = dynamo_crd::definition_yaml_value();
        let below = |definition: &Value, path: &str, key: &str| {
            let spec = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
            let mut table = String::new();
            rows(key, path.split('.').fold(spec, |schema, name| &schema["properties"][name]), &[], &mut table);
            table
        };
        for (path, key) in AS_IN_BACKUP {
            let linked_path = below(if path == key { &schedule } else { &cluster }, path, key);
            assert!(!linked_path.is_empty() && linked_path == below(&backup, key, key), "{path}");
        }
    }
}
