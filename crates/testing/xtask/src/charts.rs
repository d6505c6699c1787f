//! Generates the charts' files that come from the custom resource definition: the definition as a template, so that
//! `helm upgrade` upgrades it, and the schema for the values of `dynamo-cluster`, which are the resource's own keys.

use dynamo_crd::sorted;
use serde_json::{Map, Value, json};

const HEAD: &str =
    "{{- /* Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this. */ -}}\n";

/// The definitions as a template of `charts/dynamo-operator`. Helm installs what is in a chart's `crds/` folder once,
/// and never upgrades it. A template is upgraded, but also deleted with the release, together with all resources. So
/// it is marked to be kept.
pub fn definition_template(definitions: &[&Value]) -> String {
    let to_kept_yaml = |definition: &&Value| {
        let mut definition = Value::clone(definition);
        definition["metadata"]["annotations"]["helm.sh/resource-policy"] = json!("keep");
        serde_yaml::to_string(&definition).expect("plain data can be written")
    };
    let text = definitions.iter().map(to_kept_yaml).collect::<Vec<_>>().join("---\n");
    // Two braces would begin an expression of the template.
    let text = text.replace("{{", "{{ \"{{\" }}");
    format!("{HEAD}{{{{- if .Values.crds.install }}}}\n{text}{{{{- end }}}}\n")
}

/// The `values.schema.json` of `charts/dynamo-cluster`: the keys of the resource's spec, and those of the chart.
pub fn cluster_values(definition: &Value) -> String {
    let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let mut values = to_json_schema(&schema["properties"]["spec"]);
    let string_map = json!({"type": "object", "additionalProperties": {"type": "string"}});
    let chart_keys = [
        ("global", json!({"type": "object"})),
        ("nameOverride", json!({"type": "string", "maxLength": 28, "pattern": "^([a-z]([-a-z0-9]*[a-z0-9])?)?$"})),
        ("labels", string_map.clone()),
        ("annotations", string_map),
    ];
    for (key, schema) in chart_keys {
        let replaced = values["properties"].as_object_mut().expect("properties").insert(key.to_owned(), schema);
        assert!(replaced.is_none(), "{key} is a key of the chart and of the spec");
    }
    values["$schema"] = json!("https://json-schema.org/draft-07/schema#");
    values["title"] = json!("Values of dynamo-cluster");
    let text = serde_json::to_string_pretty(&sorted(values)).expect("plain data can be written");
    format!("{text}\n")
}

/// Turns a Kubernetes schema into plain JSON Schema. It refuses unknown keys, which the API server would silently
/// drop.
fn to_json_schema(schema: &Value) -> Value {
    let mut converted = Map::new();
    for key in [
        "type",
        "description",
        "enum",
        "minimum",
        "maximum",
        "minLength",
        "maxLength",
        "pattern",
        "minItems",
        "maxItems",
    ] {
        if let Some(value) = schema.get(key) {
            converted.insert(key.to_owned(), value.clone());
        }
    }
    if schema["x-kubernetes-int-or-string"] == true {
        converted.remove("type");
        converted.insert("type".to_owned(), json!(["integer", "string"]));
    }
    if let Some(properties) = schema["properties"].as_object() {
        let properties: Map<_, _> =
            properties.iter().map(|(key, value)| (key.clone(), to_json_schema(value))).collect();
        converted.insert("properties".to_owned(), Value::Object(properties));
        converted.insert("additionalProperties".to_owned(), json!(false));
    } else if schema["additionalProperties"].is_object() {
        converted.insert("additionalProperties".to_owned(), to_json_schema(&schema["additionalProperties"]));
    }
    for key in ["required", "maxProperties"] {
        if let Some(value) = schema.get(key) {
            converted.insert(key.to_owned(), value.clone());
        }
    }
    if schema["items"].is_object() {
        converted.insert("items".to_owned(), to_json_schema(&schema["items"]));
    }
    Value::Object(converted)
}

#[cfg(test)]
mod tests {
    use dynamo_crd::GROUP;

    use super::*;

    #[test]
    fn the_definition_stays_when_its_chart_goes() {
        let template = definition_template(&[&dynamo_crd::definition_yaml_value()]);
        assert!(template.contains("helm.sh/resource-policy: keep"));
        assert!(template.contains(&format!("name: dynamoclusters.{GROUP}")));
        let body: Vec<&str> = template.lines().filter(|line| !line.starts_with("{{-")).collect();
        assert!(
            body.iter().all(|line| !line.contains("{{")),
            "a rule has two braces: see that helm leaves them as they are"
        );
        let read: serde_yaml::Value = serde_yaml::from_str(&body.join("\n")).unwrap();
        assert_eq!(read["kind"], "CustomResourceDefinition");
    }

    #[test]
    fn values_are_the_keys_of_the_spec_and_no_others() {
        let schema: Value = serde_json::from_str(&cluster_values(&dynamo_crd::definition_yaml_value())).unwrap();
        let properties = schema["properties"].as_object().unwrap();
        for key in ["replicas", "zones", "storage", "podTemplate", "nameOverride"] {
            assert!(properties.contains_key(key), "{key}");
        }
        assert_eq!(schema["additionalProperties"], false);
        assert_eq!(schema["properties"]["storage"]["additionalProperties"], false);
        assert_eq!(schema["properties"]["replicas"]["maximum"], 1000.0);
        let quantity = &schema["properties"]["resources"]["properties"]["limits"]["additionalProperties"];
        assert_eq!(quantity["type"], json!(["integer", "string"]));
    }
}
