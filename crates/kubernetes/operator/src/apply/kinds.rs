//! The kinds of objects that the operator applies, as the API server names them, and the hash of what it applies.

use std::{collections::BTreeMap, fmt};

use kube::{api::ApiResource, core::GroupVersionKind};
use serde_json::Value;

use crate::render::Kind;

/// A request to the API server. It also names the right that the request needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// `get`, `patch`, `delete` or `list`.
    pub verb: &'static str,
    /// `services`, `configmaps` and so on.
    pub resource: &'static str,
    /// The object's namespace.
    pub namespace: String,
    /// The object's name. Empty if the request is about several.
    pub name: String,
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = if self.name.is_empty() { String::new() } else { format!(" {}", self.name) };
        write!(f, "{} {}{name} in namespace {}", self.verb, self.resource, self.namespace)
    }
}

impl Kind {
    /// The resource's name in the API, in plural.
    pub fn plural(self) -> &'static str {
        match self {
            Kind::ConfigMap => "configmaps",
            Kind::ServiceAccount => "serviceaccounts",
            Kind::Service => "services",
            Kind::NetworkPolicy => "networkpolicies",
            Kind::ServiceMonitor => "servicemonitors",
        }
    }

    /// How the API server names this kind.
    pub fn resource(self) -> ApiResource {
        let (group, version, kind) = match self {
            Kind::ConfigMap => ("", "v1", "ConfigMap"),
            Kind::ServiceAccount => ("", "v1", "ServiceAccount"),
            Kind::Service => ("", "v1", "Service"),
            Kind::NetworkPolicy => ("networking.k8s.io", "v1", "NetworkPolicy"),
            Kind::ServiceMonitor => ("monitoring.coreos.com", "v1", "ServiceMonitor"),
        };
        ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), self.plural())
    }
}

/// A hash of a document. It does not depend on the order of keys. Objects store it, so it must never change.
pub(crate) fn hash(document: &Value) -> String {
    let mut text = String::new();
    write_canonical(document, &mut text);
    format!("{:016x}", fnv1a(text.as_bytes()))
}

fn write_canonical(value: &Value, text: &mut String) {
    match value {
        Value::Object(map) => {
            let sorted: BTreeMap<_, _> = map.iter().collect();
            for (key, value) in sorted {
                *text += &format!("{{{key:?}");
                write_canonical(value, text);
            }
            text.push('}');
        }
        Value::Array(values) => {
            for value in values {
                text.push('[');
                write_canonical(value, text);
            }
            text.push(']');
        }
        scalar => *text += &scalar.to_string(),
    }
}

/// The FNV-1a hash. It only has to tell a value from the one before, and a collision gains an attacker nothing.
pub(crate) fn fnv1a(bytes: &[u8]) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_hash_tells_documents_apart_and_not_the_order_of_their_keys() {
        let text = |text: &str| hash(&serde_json::from_str(text).unwrap());
        assert_eq!(text(r#"{"a": 1, "b": [2]}"#), text(r#"{"b": [2], "a": 1}"#));
        let different =
            [json!({"a": 1}), json!({"a": "1"}), json!([1, 2]), json!([[1], 2]), json!({"a": {"b": 1}}), json!({})];
        let hashes: std::collections::BTreeSet<_> = different.iter().map(hash).collect();
        assert_eq!(hashes.len(), different.len());
    }
}
