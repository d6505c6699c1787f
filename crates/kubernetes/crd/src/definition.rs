//! The custom resource definition, as it is installed.
//!
//! The schema that `kube` derives needs a few corrections for the API server. This module makes them, so always get the
//! definition here. [`DynamoCluster::crd`](kube::CustomResourceExt::crd) returns it uncorrected.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use serde_json::{Map, Value, json};

use crate::{
    DynamoAccessKey, DynamoBackup, DynamoBackupSchedule, DynamoCluster, DynamoClusterSpec, DynamoRole, DynamoTable,
    DynamoTrigger, status::readiness::UNOBSERVED,
};

/// Integer formats that Kubernetes does not know and warns about. The schema's bounds already express them.
const UNKNOWN_FORMATS: [&str; 9] = ["uint8", "uint16", "uint32", "uint64", "uint", "int8", "int16", "int", "double"];

/// Large Kubernetes types whose descriptions are left out. With them the definition would not fit the annotation in
/// which `kubectl apply` stores it. `kubectl explain pod.spec` shows them.
const UNDESCRIBED: [&str; 8] = [
    "allowFrom",
    "containers",
    "volumes",
    "volumeMounts",
    "env",
    "envFrom",
    "securityContext",
    "containerSecurityContext",
];

/// The CRD of `DynamoCluster`, as it is installed.
pub fn definition() -> CustomResourceDefinition {
    serde_json::from_value(definition_yaml_value()).expect("a definition is still valid after its corrections")
}

/// The definition as a document. Its keys are sorted, so that every build generates the file that is in the repository.
pub fn definition_yaml_value() -> Value {
    let mut document = serde_json::to_value(DynamoCluster::crd()).expect("a definition can be written");
    for version in document["spec"]["versions"].as_array_mut().expect("versions") {
        let schema = &mut version["schema"]["openAPIV3Schema"];
        correct(schema);
        let properties = schema["properties"].as_object_mut().expect("properties");

        // A missing spec is as valid as an empty one. The default is written out in full, because the API server checks
        // it against the rules before it fills in missing keys.
        properties["spec"]["default"] = json!(DynamoClusterSpec::default());
        if let Some(required) = schema.get_mut("required").and_then(Value::as_array_mut) {
            required.retain(|name| name != "spec");
        }
        drop_empty(schema, "required");

        let spec = &mut schema["properties"]["spec"]["properties"];
        for part in ["podTemplate", "clients", "dynamodb"] {
            drop_nested_descriptions(&mut spec[part]);
        }
        drop_nested_descriptions(&mut spec["bootstrap"]["properties"]["restoreFrom"]["properties"]["job"]);
    }
    finish(document)
}

/// The definitions of `DynamoBackup` and `DynamoBackupSchedule`, as documents.
pub fn backup_definitions() -> [Value; 2] {
    [DynamoBackup::crd(), DynamoBackupSchedule::crd()].map(document)
}

/// The definitions of `DynamoTable`, `DynamoAccessKey`, `DynamoRole` and `DynamoTrigger`, as documents.
pub fn declared_definitions() -> [Value; 4] {
    [DynamoTable::crd(), DynamoAccessKey::crd(), DynamoRole::crd(), DynamoTrigger::crd()].map(document)
}

fn document(definition: CustomResourceDefinition) -> Value {
    let mut document = serde_json::to_value(definition).expect("a definition can be written");
    let schema = &mut document["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    correct(schema);
    if let Some(job) = schema.pointer_mut("/properties/spec/properties/job") {
        drop_nested_descriptions(job);
    }
    finish(document)
}

/// Adds what all definitions have for tools that wait for resources, and prune them.
fn finish(mut document: Value) -> Value {
    // Without a status, such a tool takes a new resource for ready.
    let schema = &mut document["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    schema["properties"]["status"]["default"] = json!({"observedGeneration": UNOBSERVED});
    // A definition that is deleted takes all its resources with it.
    document["metadata"]["annotations"] = json!({
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    });
    sorted(document)
}

/// Removes the descriptions within those keys of a schema that are [`UNDESCRIBED`].
fn drop_nested_descriptions(schema: &mut Value) {
    for part in UNDESCRIBED {
        for inner in ["items", "properties"] {
            if let Some(described) = schema.pointer_mut(&format!("/properties/{part}/{inner}")) {
                drop_descriptions(described);
            }
        }
    }
}

/// Removes the keywords that Kubernetes does not know or would misread, everywhere in a schema.
fn correct(schema: &mut Value) {
    match schema {
        Value::Object(object) => {
            if is_schema(object) {
                // `null` then means that the key is not set, so the rules never see it as a value.
                object.remove("nullable");
                // A Rust type's name says nothing to a user.
                object.remove("title");
                if object.get("format").and_then(Value::as_str).is_some_and(|format| UNKNOWN_FORMATS.contains(&format))
                {
                    object.remove("format");
                }
            }
            object.values_mut().for_each(correct);
        }
        Value::Array(values) => values.iter_mut().for_each(correct),
        _ => {}
    }
}

/// Whether this is a schema, rather than a map of properties by their names (of which one may be `nullable`).
fn is_schema(object: &Map<String, Value>) -> bool {
    object.get("type").is_some_and(Value::is_string) || object.contains_key("x-kubernetes-int-or-string")
}

/// Removes the descriptions from a schema or a map of schemas. A property named `description` stays.
fn drop_descriptions(part: &mut Value) {
    match part {
        Value::Object(object) => {
            object.retain(|key, value| key != "description" || !value.is_string());
            object.values_mut().for_each(drop_descriptions);
        }
        Value::Array(values) => values.iter_mut().for_each(drop_descriptions),
        _ => {}
    }
}

fn drop_empty(schema: &mut Value, key: &str) {
    if schema.get(key).and_then(Value::as_array).is_some_and(Vec::is_empty) {
        schema.as_object_mut().expect("a schema").remove(key);
    }
}

/// Sorts the keys of all maps in a value, so that it is always written the same way.
pub fn sorted(value: Value) -> Value {
    match value {
        Value::Object(map) => {
            let mut entries: Vec<_> = map.into_iter().map(|(key, value)| (key, sorted(value))).collect();
            entries.sort_by(|(a, _), (b, _)| a.cmp(b));
            Value::Object(entries.into_iter().collect())
        }
        Value::Array(values) => values.into_iter().map(sorted).collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules;

    /// Each schema of the definition with its path.
    fn schemas() -> Vec<(String, Value)> {
        fn walk(path: &str, schema: &Value, found: &mut Vec<(String, Value)>) {
            found.push((path.to_owned(), schema.clone()));
            for (name, property) in schema["properties"].as_object().into_iter().flatten() {
                walk(&format!("{path}.{name}"), property, found);
            }
            for part in ["items", "additionalProperties"] {
                if schema[part].is_object() {
                    walk(&format!("{path}[]"), &schema[part], found);
                }
            }
        }
        let document = definition_yaml_value();
        let mut found = vec![];
        walk("", &document["spec"]["versions"][0]["schema"]["openAPIV3Schema"], &mut found);
        assert!(found.len() > 100, "the definition was not understood");
        found
    }

    /// Whether this is a part of ours, rather than a type of Kubernetes' own.
    fn is_ours(path: &str) -> bool {
        const THEIRS: [&str; 20] = [
            ".spec.clients.allowFrom[]",
            ".spec.dynamodb.allowFrom[]",
            ".spec.region.replicator.env[]",
            ".spec.region.replicator.envFrom[]",
            ".spec.region.replicator.resources.",
            ".spec.bootstrap.restoreFrom.job.env[]",
            ".spec.bootstrap.restoreFrom.job.envFrom[]",
            ".spec.bootstrap.restoreFrom.job.resources.",
            ".spec.resources.",
            ".spec.podTemplate.affinity.",
            ".spec.podTemplate.topologySpreadConstraints[]",
            ".spec.podTemplate.securityContext.",
            ".spec.podTemplate.containerSecurityContext.",
            ".spec.podTemplate.env[]",
            ".spec.podTemplate.containers[]",
            ".spec.podTemplate.volumes[]",
            ".spec.podTemplate.volumeMounts[]",
            ".spec.podTemplate.tolerations[]",
            ".spec.podTemplate.imagePullSecrets[]",
            ".status.conditions[]",
        ];
        !THEIRS.iter().any(|theirs| path.starts_with(theirs))
    }

    #[test]
    fn every_rule_stands_somewhere_in_the_definition() {
        let there = definition_yaml_value().to_string();
        for check in rules::ALL {
            let message = serde_json::to_string(check.message).unwrap();
            assert!(there.contains(&message), "{} is checked nowhere", check.name);
        }
        let count = there.matches("\"messageExpression\"").count() + there.matches("\"rule\":").count();
        // Some rules are used in several places.
        assert_eq!(count, rules::ALL.len() + 6, "a rule stands in the definition and not in rules::ALL");
    }

    #[test]
    fn everything_is_described_and_has_a_type() {
        for (path, schema) in schemas().into_iter().filter(|(path, _)| is_ours(path)) {
            let is_item = path.ends_with("[]");
            assert!(is_item || schema["description"].as_str().is_some_and(|text| text.len() > 8), "{path}");
            assert!(schema["type"].is_string(), "{path} has no type");
        }
    }

    #[test]
    fn nothing_stands_in_it_that_kubernetes_does_not_know() {
        for (path, schema) in schemas() {
            for unknown in ["nullable", "anyOf", "oneOf", "const", "$ref", "title", "uniqueItems"] {
                assert!(schema.get(unknown).is_none() || !is_ours(&path), "{path} has {unknown}");
            }
            let format = schema["format"].as_str().unwrap_or("int32");
            assert!(["int32", "int64", "date-time"].contains(&format), "{path} has the format {format}");
        }
    }

    #[test]
    fn nothing_is_called_what_yaml_reads_as_something_else() {
        // Kubernetes reads YAML 1.1, where these words are not strings unless quoted, even as keys.
        const TAKEN: [&str; 10] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null", "~"];
        for (path, schema) in schemas() {
            let keys = schema["properties"].as_object().into_iter().flatten().map(|(name, _)| name.as_str());
            let words = schema["enum"].as_array().into_iter().flatten().filter_map(Value::as_str);
            for name in keys.chain(words).filter(|_| is_ours(&path)) {
                assert!(!TAKEN.contains(&name.to_lowercase().as_str()), "{path}: {name}");
            }
        }
    }

    #[test]
    fn every_list_and_map_of_ours_and_every_text_of_the_spec_has_a_bound() {
        for (path, schema) in schemas().into_iter().filter(|(path, _)| is_ours(path)) {
            if schema["type"] == "array" {
                assert!(schema["maxItems"].is_u64(), "{path} has no bound");
            }
            if schema["additionalProperties"].is_object() {
                assert!(schema["maxProperties"].is_u64(), "{path} has no bound");
            }
            let is_text = schema["type"] == "string" && schema["enum"].is_null() && schema["format"].is_null();
            if is_text && path.starts_with(".spec.") && !path.ends_with("[]") {
                assert!(schema["maxLength"].is_u64(), "{path} has no bound");
            }
            if schema["type"] == "integer" && path.starts_with(".spec.") {
                assert!(schema["minimum"].is_number() && schema["maximum"].is_number(), "{path} has no bounds");
            }
        }
    }

    #[test]
    fn lists_of_objects_are_maps_by_a_name() {
        for (path, schema) in schemas().into_iter().filter(|(path, _)| is_ours(path)) {
            if schema["type"] != "array" || schema["items"]["type"] != "object" {
                continue;
            }
            // These lists are ordered and have a single writer, or are Kubernetes' own.
            let theirs = [".spec.podTemplate.", ".job.env", ".replicator.env", ".allowFrom"];
            let is_theirs = theirs.iter().any(|part| path.contains(part));
            if path == ".status.plan.steps" || is_theirs {
                continue;
            }
            assert_eq!(schema["x-kubernetes-list-type"], "map", "{path}");
            for key in schema["x-kubernetes-list-map-keys"].as_array().expect("keys") {
                let required = schema["items"]["required"].as_array().expect("required keys");
                assert!(required.contains(key), "{path}: {key} may be left out");
            }
        }
    }

    #[test]
    fn what_is_compared_with_before_is_always_there() {
        let defaults = serde_json::to_value(DynamoClusterSpec::default()).unwrap();
        for part in ["replication", "partitions", "durability", "storage", "tls"] {
            let path = format!(".spec.{part}");
            let (_, schema) = schemas().into_iter().find(|(found, _)| *found == path).unwrap();
            assert_eq!(schema["default"], defaults[part], "{path}");
        }
    }
}
