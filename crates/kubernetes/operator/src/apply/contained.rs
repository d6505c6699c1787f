//! Compares an object in Kubernetes with what the operator rendered. Fields that the API server fills in, or that
//! others add, do not count as differences.

use serde_json::Value;

use crate::render::Kind;

/// How a list or a map is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// Others may add entries.
    Subset,
    /// The API server treats it as one value, so an added entry is a change.
    Whole,
    /// A list whose entries are identified by these keys.
    ByKeys(&'static [&'static str]),
}

/// The rule for a path in an object, as in the API server's schema.
fn rule(kind: Kind, path: &str) -> Rule {
    match (kind, path) {
        (_, "metadata.ownerReferences") => Rule::ByKeys(&["uid"]),
        (Kind::Service, "spec.ports") => Rule::ByKeys(&["port", "protocol"]),
        (Kind::Service, "spec.selector") => Rule::Whole,
        // Network rules are compared whole: an additional entry admits more callers.
        (Kind::NetworkPolicy, "spec.podSelector" | "spec.ingress" | "spec.egress" | "spec.policyTypes") => Rule::Whole,
        (Kind::ServiceMonitor, "spec.selector") => Rule::Whole,
        _ => Rule::Subset,
    }
}

/// Whether the object in Kubernetes has everything that was rendered.
pub fn contained(kind: Kind, rendered: &Value, found: &Value) -> bool {
    difference(kind, rendered, found).is_none()
}

/// The first path where the object in Kubernetes lacks something that was rendered.
pub fn difference(kind: Kind, rendered: &Value, found: &Value) -> Option<String> {
    difference_at(kind, "", rendered, found)
}

fn difference_at(kind: Kind, path: &str, rendered: &Value, found: &Value) -> Option<String> {
    // If nothing was rendered here, the value belongs to others. And the API server does not repeat kind and version
    // in the entries of a list.
    if is_empty(rendered) || ["apiVersion", "kind"].contains(&path) {
        return None;
    }
    let here = || Some(path.to_owned());
    let entry_path = format!("{path}[]");
    match (rendered, found, rule(kind, path)) {
        (rendered, found, Rule::Whole) if is_same(rendered, found) => None,
        (_, _, Rule::Whole) => here(),
        (Value::Object(rendered), Value::Object(found), _) => rendered.iter().find_map(|(key, value)| {
            let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
            difference_at(kind, &path, value, found.get(key).unwrap_or(&Value::Null))
        }),
        (Value::Array(rendered), Value::Array(found), Rule::ByKeys(keys)) => rendered.iter().find_map(|entry| {
            let has_same_keys = |other: &&Value| keys.iter().all(|key| entry.get(key) == other.get(key));
            match found.iter().find(has_same_keys) {
                Some(other) => difference_at(kind, &entry_path, entry, other),
                None => here(),
            }
        }),
        // The entries of any other list are compared by their position.
        (Value::Array(rendered), Value::Array(found), Rule::Subset) if rendered.len() == found.len() => {
            rendered.iter().zip(found).find_map(|(entry, other)| difference_at(kind, &entry_path, entry, other))
        }
        (rendered, found, _) if rendered == found => None,
        _ => here(),
    }
}

/// Whether two values mean the same. An empty value counts like a missing one, except that an empty selector of
/// namespaces selects them all.
fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            if one.contains_key("namespaceSelector") != other.contains_key("namespaceSelector") {
                return false;
            }
            let mut keys = one.keys().chain(other.keys());
            keys.all(|key| is_same(one.get(key).unwrap_or(&Value::Null), other.get(key).unwrap_or(&Value::Null)))
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_same(one, other))
        }
        (one, other) => one == other || (is_empty(one) && is_empty(other)),
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Object(map) => map.values().all(is_empty),
        Value::Array(values) => values.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn service() -> Value {
        json!({
            "metadata": {"labels": {"a": "b"}, "ownerReferences": [{"uid": "1", "controller": true}]},
            "spec": {"selector": {"app": "x"}, "ports": [{"name": "client", "port": 7400, "protocol": "TCP"}]},
        })
    }

    #[test]
    fn a_rule_that_was_widened_to_all_namespaces_differs() {
        let from = |peer: Value| json!({"spec": {"ingress": [{"from": [peer]}]}});
        let own = from(json!({"podSelector": {}}));
        let all = from(json!({"podSelector": {}, "namespaceSelector": {}}));
        assert!(contained(Kind::NetworkPolicy, &own, &own) && !contained(Kind::NetworkPolicy, &own, &all));
    }

    /// The same object as the API server stores it.
    fn kept() -> Value {
        json!({
            "metadata": {
                "labels": {"a": "b"}, "ownerReferences": [{"uid": "1", "controller": true}],
                "resourceVersion": "7", "managedFields": [],
            },
            "spec": {
                "selector": {"app": "x"}, "clusterIP": "10.0.0.1", "sessionAffinity": "None",
                "ports": [{"name": "client", "port": 7400, "protocol": "TCP", "nodePort": 30_000}],
            },
            "status": {},
        })
    }

    #[test]
    fn what_the_api_server_fills_in_is_no_difference() {
        assert!(contained(Kind::Service, &service(), &kept()));
    }

    #[test]
    fn an_entry_of_a_list_does_not_say_what_it_is() {
        let mut rendered = service();
        rendered["apiVersion"] = json!("v1");
        rendered["kind"] = json!("Service");
        assert!(contained(Kind::Service, &rendered, &kept()));
    }

    #[test]
    fn what_others_set_beside_is_no_difference() {
        let mut found = kept();
        found["metadata"]["labels"]["theirs"] = json!("yes");
        found["metadata"]["ownerReferences"].as_array_mut().unwrap().insert(0, json!({"uid": "2"}));
        found["spec"]["ports"].as_array_mut().unwrap().insert(0, json!({"port": 1, "protocol": "TCP"}));
        assert!(contained(Kind::Service, &service(), &found));
    }

    #[test]
    fn what_was_changed_or_taken_out_is_a_difference() {
        for (path, value) in [
            ("/metadata/labels/a", json!("c")),
            ("/metadata/labels", Value::Null),
            ("/metadata/ownerReferences", json!([])),
            ("/metadata/ownerReferences/0/controller", json!(false)),
            ("/spec/selector/app", json!("y")),
            ("/spec/ports/0/port", json!(1)),
            ("/spec/ports/0/name", json!("other")),
            ("/spec/ports", json!([])),
            ("/spec", Value::Null),
        ] {
            let mut found = kept();
            *found.pointer_mut(path).unwrap() = value;
            assert!(!contained(Kind::Service, &service(), &found), "{path}");
        }
    }

    #[test]
    fn a_selector_that_somebody_narrowed_is_a_difference() {
        let mut found = kept();
        found["spec"]["selector"]["only"] = json!("some");
        assert!(!contained(Kind::Service, &service(), &found));
    }

    #[test]
    fn a_policy_that_lets_somebody_else_in_is_a_difference() {
        let policy = json!({"spec": {
            "podSelector": {"matchLabels": {"app": "x"}},
            "ingress": [{
                "ports": [{"port": 8400, "protocol": "TCP"}],
                "from": [{"podSelector": {"matchLabels": {"app": "x"}}}]
            }],
            "policyTypes": ["Ingress"],
        }});
        assert!(contained(Kind::NetworkPolicy, &policy, &policy));
        for (path, value) in [
            ("/spec/ingress", json!([policy["spec"]["ingress"][0], {}])),
            ("/spec/ingress/0/from", json!([{"podSelector": {}}])),
            ("/spec/ingress/0/from", Value::Null),
            ("/spec/ingress/0/ports/0", json!({"port": 1, "endPort": 65535, "protocol": "TCP"})),
            ("/spec/ingress/0/ports/0", json!({"port": 8400, "endPort": 65535, "protocol": "TCP"})),
            ("/spec/podSelector/matchLabels", json!({"app": "x", "only": "some"})),
            ("/spec/policyTypes", json!(["Egress"])),
        ] {
            let mut found = policy.clone();
            *found.pointer_mut(path).unwrap() = value;
            assert!(!contained(Kind::NetworkPolicy, &policy, &found), "{path}");
        }
    }

    #[test]
    fn what_was_rendered_empty_is_asked_of_nobody() {
        assert!(contained(Kind::ConfigMap, &json!({"data": {}, "x": null}), &json!({"data": {"a": "b"}})));
        assert!(contained(Kind::ConfigMap, &json!({"metadata": {"annotations": {}}}), &json!({"metadata": {}})));
    }
}
