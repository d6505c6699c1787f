//! Decides which edits of the resource restart its nodes.
//!
//! A template's name is a hash of parts of the spec. It does not depend on what is rendered from them, so an operator
//! that renders differently restarts no node. A part counts only if it differs from its default, so a key that a
//! later release adds does not change the name either.
//!
//! Values that Kubernetes treats as equal, such as `500m` and `0.5`, give the same name.

use std::collections::BTreeMap;

use dynamo_crd::{
    ClientAuth, Clients, DynamoClusterSpec, DynamoDb, Maintenance, PodOverrides, TableLimits, Tls, quantity,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::RenderInputs;
use crate::{apply::fnv1a, status::tag_of, undecided::is_release_0_5};

const TABLE_LIMITS: &str = "dynamodb.tableLimits";
/// The length of a template's name. It is a part of other names, and people type it. Forty bits are enough for the
/// templates of one cluster.
const NAME_BITS: u32 = 40;

/// The name of the template for the cluster's pods.
pub fn template(inputs: &RenderInputs<'_>) -> String {
    template_in(&inputs.cluster.spec, is_release_0_5(&inputs.release.version))
}

/// The name of the template for the pods of a cluster with this spec, which was founded with release 0.5.
pub fn template_of(spec: &DynamoClusterSpec) -> String {
    template_in(spec, true)
}

/// A hash of what the spec asks of the pods' machines. `None`: nothing.
pub fn placement(pods: &PodOverrides) -> Option<String> {
    let affinity = pods.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
    let parts = json!({"nodeSelector": pods.node_selector, "affinity": affinity, "tolerations": pods.tolerations});
    let parts = normalize("podTemplate", parts);
    if parts.is_null() {
        return None;
    }
    let mut text = String::new();
    canonical(&parts, &mut text);
    Some(short_hash(&text))
}

fn template_in(spec: &DynamoClusterSpec, is_founded_with_0_5: bool) -> String {
    let mut parts = parts(spec);
    // A tag of the user's own tells no release.
    let tag = spec.version.clone().or_else(|| spec.image.as_deref().and_then(tag_of));
    let release = tag.filter(|tag| tag.trim_start_matches('v').starts_with("0."));
    let runs_0_5 = release.map_or(is_founded_with_0_5, |release| is_release_0_5(&release));
    // `Ignore` is the default of those nodes, so the names of their templates do not have it.
    if runs_0_5 && parts[TABLE_LIMITS] == value(TableLimits::Ignore) {
        parts.insert(TABLE_LIMITS, Value::Null);
    }
    hash_name(&parts.into_iter().map(|(part, value)| (part, normalize(part, value))).collect())
}

/// Hashes the parts that differ from their defaults.
fn hash_name(spec: &BTreeMap<&'static str, Value>) -> String {
    let mut default = parts(&DynamoClusterSpec::default());
    // The default of release 0.5. With today's, the template of each stored cluster would get another name.
    default.insert("tls.clientAuth", value(ClientAuth::None));
    let differs = |(part, value): &(&&str, &Value)| default.get(**part) != Some(*value);
    let changed: Vec<_> = spec.iter().filter(differs).collect();
    let mut text = String::new();
    for (part, value) in changed {
        text += part;
        canonical(value, &mut text);
    }
    short_hash(&text)
}

fn short_hash(text: &str) -> String {
    format!("{:010x}", fnv1a(text.as_bytes()) >> (u64::BITS - NAME_BITS))
}

/// The parts of the spec that restart nodes. Every key of the spec is named here, so that a new key can't be
/// forgotten.
fn parts(spec: &DynamoClusterSpec) -> BTreeMap<&'static str, Value> {
    let DynamoClusterSpec {
        durability,
        image,
        version,
        resources,
        tls,
        maintenance,
        slo,
        clients,
        dynamodb,
        pod_template,
        config,
        // These can't change after the cluster was created.
        replication: _,
        partitions: _,
        identity: _,
        // These say which nodes there are and on which disks. Ring changes and volumes take care of that.
        replicas: _,
        zones: _,
        storage: _,
        // These concern only the operator.
        replace_after_seconds: _,
        network_policies: _,
        service_monitor: _,
        service_monitor_labels: _,
        buckets: _,
        bootstrap: _,
        region: _,
    } = spec;
    let Tls {
        mode,
        secret_name,
        tokens_secret_name,
        // This and `clients.anonymous` count by what they demand together.
        client_auth: _,
        certificate_days: _,
        ca_days: _,
        clients: _,
        extra_names: _,
    } = tls;
    let Maintenance {
        restart_requested_at,
        plan_only: _,
        pause: _,
        hibernate: _,
        certificates_requested_at: _,
        ca_requested_at: _,
        sealing_key_requested_at: _,
        restart_anyway: _,
        accept_loss: _,
        replace: _,
        moves: _,
    } = maintenance;
    let Clients { advertise, anonymous: _, service_type: _, service_annotations: _, prefer_zone: _, allow_from: _ } =
        clients;
    let secrets = dynamodb.as_ref().map(|dynamodb| {
        let DynamoDb {
            keys_secret_name,
            certificate_secret_name,
            generated_keys: _,
            service: _,
            allow_from: _,
            grants: _,
            // These are parts of their own, so that a template without them keeps its name.
            allowed_origins: _,
            volumes_encrypted: _,
            table_limits: _,
            account: _,
        } = dynamodb;
        [keys_secret_name, certificate_secret_name]
    });
    BTreeMap::from([
        ("durability", value(durability)),
        ("image", value(image)),
        ("version", value(version)),
        ("resources", value(resources)),
        ("tls.mode", value(mode)),
        ("tls.secretName", value(secret_name)),
        ("tls.clientAuth", value(spec.required_auth())),
        ("tls.tokensSecretName", value(tokens_secret_name)),
        ("maintenance.restartRequestedAt", value(restart_requested_at)),
        ("slo", value(slo)),
        ("clients.advertise", value(advertise)),
        ("dynamodb", value(secrets)),
        ("dynamodb.allowedOrigins", value(dynamodb.as_ref().and_then(DynamoDb::origins))),
        ("dynamodb.volumesEncrypted", value(dynamodb.as_ref().and_then(DynamoDb::encryption))),
        (TABLE_LIMITS, value(dynamodb.as_ref().and_then(|dynamodb| dynamodb.table_limits))),
        ("dynamodb.account", value(dynamodb.as_ref().and_then(|dynamodb| dynamodb.account.as_ref()))),
        ("podTemplate", value(pod_template)),
        ("config", value(config)),
    ])
}

fn value(part: impl Serialize) -> Value {
    serde_json::to_value(part).expect("a part of the spec can be written")
}

/// A part of the spec in the form that the API server would store.
fn normalize(part: &str, mut value: Value) -> Value {
    match part {
        "resources" => {
            for kind in ["limits", "requests"] {
                for (_, amount) in value.get_mut(kind).and_then(Value::as_object_mut).into_iter().flatten() {
                    *amount = amount.as_str().map(quantity::normal).into();
                }
            }
            // Without a request, Kubernetes uses the limit.
            let limits = value.get("limits").cloned().unwrap_or_default();
            if let Some(requests) = value.get_mut("requests").and_then(Value::as_object_mut) {
                requests.retain(|resource, amount| limits.get(resource) != Some(amount));
            }
        }
        "podTemplate" => {
            let tolerations = value.get_mut("tolerations").and_then(Value::as_array_mut).into_iter().flatten();
            for toleration in tolerations.filter_map(Value::as_object_mut) {
                toleration.retain(|key, value| value != "" && !(key == "operator" && value == "Equal"));
            }
        }
        _ => return value,
    }
    let value = without_empty(value);
    if is_empty(&value) { Value::Null } else { value }
}

/// Removes empty lists and maps. For the API server they mean the same as missing ones.
fn without_empty(value: Value) -> Value {
    // Selectors are an exception: an empty one selects everything, and a missing one selects nothing.
    let selects = |key: &str, value: &Value| value.is_object() && ["labelSelector", "namespaceSelector"].contains(&key);
    match value {
        Value::Object(map) => {
            let cleared = map.into_iter().map(|(key, value)| (key, without_empty(value)));
            Value::Object(cleared.filter(|(key, value)| !is_empty(value) || selects(key, value)).collect())
        }
        Value::Array(values) => Value::Array(values.into_iter().map(without_empty).collect()),
        scalar => scalar,
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(values) => values.is_empty(),
        Value::Object(map) => map.is_empty(),
        _ => false,
    }
}

/// Writes a value as text that does not depend on the order of keys.
fn canonical(value: &Value, text: &mut String) {
    match value {
        Value::Object(map) => {
            let sorted: BTreeMap<_, _> = map.iter().collect();
            for (key, value) in sorted {
                *text += "{";
                *text += &Value::String(key.clone()).to_string();
                canonical(value, text);
            }
            *text += "}";
        }
        Value::Array(values) => {
            for value in values {
                *text += "[";
                canonical(value, text);
            }
            *text += "]";
        }
        scalar => *text += &scalar.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::samples::Sample;

    /// The template's name for this spec.
    fn of(spec: Value) -> String {
        template(&Sample::of(spec).inputs())
    }

    #[test]
    fn an_edit_of_what_pods_are_made_of_is_another_template_and_back_again_the_former() {
        let restarts = [
            json!({"durability": "interval"}),
            json!({"image": "registry.example/dynamo:1"}),
            json!({"version": "9.9.9"}),
            json!({"resources": {"limits": {"memory": "2Gi"}}}),
            json!({"resources": {"requests": {"memory": "2Gi"}}}),
            json!({"tls": {"mode": "Plaintext"}}),
            json!({"tls": {"mode": "Secret", "secretName": "theirs"}}),
            json!({"tls": {"mode": "Secret", "secretName": "another"}}),
            json!({"clients": {"anonymous": true}}),
            json!({"tls": {"clientAuth": "Token", "tokensSecretName": "tokens"}}),
            json!({"tls": {"clientAuth": "Token", "tokensSecretName": "others"}}),
            json!({"maintenance": {"restartRequestedAt": "2026-01-31T12:00:00Z"}}),
            json!({"maintenance": {"restartRequestedAt": "2026-01-31T12:00:01Z"}}),
            json!({"slo": {"p99Ms": 20}}),
            json!({"dynamodb": {}}),
            json!({"dynamodb": {"keysSecretName": "theirs"}}),
            json!({"dynamodb": {"certificateSecretName": "theirs"}}),
            json!({"dynamodb": {"allowedOrigins": ["*"]}}),
            json!({"dynamodb": {"volumesEncrypted": true}}),
            json!({"dynamodb": {"tableLimits": "OnDemand"}}),
            json!({"dynamodb": {"account": "123456789012"}}),
            json!({"clients": {"advertise": "{pod}.example:7400"}}),
            json!({"podTemplate": {"labels": {"team": "shop"}}}),
            json!({"podTemplate": {"annotations": {"team": "shop"}}}),
            json!({"podTemplate": {"nodeSelector": {"disk": "fast"}}}),
            json!({"podTemplate": {"tolerations": [{"key": "storage"}]}}),
            json!({"podTemplate": {"priorityClassName": "high"}}),
            json!({"podTemplate": {"imagePullSecrets": [{"name": "registry"}]}}),
            json!({"podTemplate": {"terminationGracePeriodSeconds": 61}}),
            json!({"config": {"storage.cache_mib": "128"}}),
            json!({"config": {"storage.cache_mib": "256"}}),
        ];
        let names: BTreeMap<String, &Value> = restarts.iter().map(|spec| (of(spec.clone()), spec)).collect();
        assert_eq!(names.len(), restarts.len(), "two of them have one name");
        assert!(!names.contains_key(&of(json!({}))), "an edit that restarts has the name of none");
        assert_eq!(of(restarts[0].clone()), of(restarts[0].clone()));
    }

    #[test]
    fn what_needs_no_restart_leaves_the_template_as_it_is() {
        let before = of(json!({}));
        for spec in [
            json!({"replicas": 9}),
            json!({"zones": [{"name": "a", "weight": 3}, {"name": "b", "nodeLabelValue": ""}]}),
            json!({"storage": {"size": "99Gi", "reclaim": {"onDelete": "Delete", "onScaleDown": "Retain"}}}),
            json!({"replication": {"r": 1, "w": 3, "sloppy": false}}),
            json!({"tls": {"certificateDays": 30, "caDays": 100}}),
            json!({"tls": {"clients": [{"name": "web"}]}}),
            json!({"maintenance": {"planOnly": true, "pause": true, "restartAnyway": "x"}}),
            json!({"maintenance": {
                "caRequestedAt": "2026-01-31T12:00:00Z",
                "certificatesRequestedAt": "2026-01-31T12:00:00Z"
            }}),
            json!({"maintenance": {"replace": [{"node": "shop-a-0", "claimUid": "x"}]}}),
            json!({"maintenance": {"move": [{"node": "shop-a-0", "claimUid": "x"}]}}),
            json!({"storage": {"maxSize": "1Ti", "storageClassName": "fast"}}),
            json!({"replaceAfterSeconds": 1, "maintenance": {"hibernate": true}}),
            json!({"tls": {"extraNames": ["db.example.com"]}, "storage": {"labels": {"team": "shop"}}}),
            json!({"clients": {"serviceType": "LoadBalancer", "serviceAnnotations": {"a": "b"}}}),
            json!({"clients": {"anonymous": false}}),
            json!({"networkPolicies": false}),
            json!({"serviceMonitor": true}),
            json!({"buckets": [{"name": "carts"}]}),
            // Settings that are equal to their defaults.
            json!({"durability": "fsync", "tls": {"mode": "OperatorCA"}, "slo": {"p99Ms": 50}, "config": {}}),
        ] {
            assert_eq!(of(spec.clone()), before, "{spec}");
        }
    }

    #[test]
    fn what_this_operator_brings_restarts_nobody() {
        let mut sample = Sample::of(json!({}));
        let before = template(&sample.inputs());
        sample.release.version = "99.0.0".to_owned();
        sample.release.image_repository = "elsewhere.example/node".to_owned();
        sample.release.signer_url = "https://elsewhere:1/sign".to_owned();
        assert_eq!(template(&sample.inputs()), before);
    }

    #[test]
    fn values_that_kubernetes_takes_for_equal_restart_nobody() {
        let affinity = |of: Value| json!({"podTemplate": {"affinity": of}});
        let anti = |term: Value| {
            affinity(json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}))
        };
        for (one, other) in [
            (json!({"resources": {"requests": {"cpu": "500m"}}}), json!({"resources": {"requests": {"cpu": "0.5"}}})),
            (json!({"resources": {"limits": {"cpu": 2}}}), json!({"resources": {"limits": {"cpu": "2000m"}}})),
            (
                json!({"resources": {"limits": {"memory": "1Gi"}}}),
                json!({"resources": {"limits": {"memory": "1024Mi"}}}),
            ),
            (
                json!({"resources": {"limits": {"memory": "1Gi"}}}),
                json!({"resources": {"limits": {"memory": "1Gi"}, "requests": {"memory": "1024Mi"}, "claims": []}}),
            ),
            (json!({}), json!({"resources": {}})),
            (json!({}), json!({"resources": {"limits": {}, "requests": {}}})),
            (json!({}), json!({"podTemplate": {"tolerations": [], "labels": {}}})),
            (json!({}), affinity(json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}}))),
            (
                json!({"podTemplate": {"tolerations": [{"key": "disk", "value": "fast"}]}}),
                json!({"podTemplate": {"tolerations": [
                    {"key": "disk", "operator": "Equal", "value": "fast", "effect": ""},
                ]}}),
            ),
            (
                anti(json!({"topologyKey": "host", "labelSelector": {}})),
                anti(json!({"topologyKey": "host", "labelSelector": {"matchLabels": {}}, "namespaces": []})),
            ),
        ] {
            assert_eq!(of(one.clone()), of(other.clone()), "{one} and {other}");
        }
        let all = json!({"topologyKey": "host", "labelSelector": {}});
        let none = json!({"topologyKey": "host"});
        assert_ne!(of(anti(all)), of(anti(none)), "an empty selector selects all pods, and none selects none");
        assert_ne!(of(json!({"podTemplate": {"labels": {"team": ""}}})), of(json!({})));
    }

    #[test]
    fn names_are_the_same_in_the_next_release() {
        // As the API server has stored them for release 0.5.
        let open = json!({"clientAuth": "None"});
        assert_eq!(of(json!({"tls": open})), "cbf29ce484");
        let resources = json!({"limits": {"memory": "2Gi", "cpu": "1"}});
        assert_eq!(of(json!({"tls": open, "durability": "interval", "resources": resources})), "3363d1b792");
        let closed = json!({"mode": "Secret", "secretName": "shop-tls", "clientAuth": "Certificate"});
        assert_eq!(of(json!({"tls": closed})), "ba04e7ec1d");
    }

    #[test]
    fn asking_for_the_anonymous_access_that_a_cluster_has_restarts_no_node() {
        let before = of(json!({"tls": {"clientAuth": "None"}}));
        for auth in ["None", "Certificate"] {
            assert_eq!(of(json!({"tls": {"clientAuth": auth}, "clients": {"anonymous": true}})), before);
        }
    }
}
