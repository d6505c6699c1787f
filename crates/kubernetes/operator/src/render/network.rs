//! The NetworkPolicy: who may reach which port, if the cluster's network enforces it.
//!
//! Only the cluster's own pods reach the port for nodes. The other ports admit the cluster's namespace, unless the spec
//! lists the callers or asks for a Service that is reachable from outside. They also admit the granted namespaces. No
//! policy applies to a pod's own kubelet. docs/operating/SECURITY.md says what each port reveals.

use std::collections::BTreeMap;

use dynamo_crd::{Access, ClientAuth, ServiceType, TlsMode, names};
use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
    },
    apimachinery::pkg::{
        apis::meta::v1::{LabelSelector, LabelSelectorRequirement},
        util::intstr::IntOrString,
    },
};

use super::{CLIENT_PORT, DYNAMODB_PORT, HTTP_PORT, PEER_PORT, RenderInputs, job::LABEL_COMPONENT};

pub(super) fn policy(inputs: &RenderInputs<'_>) -> NetworkPolicy {
    let cluster = inputs.resource();
    let spec = &inputs.cluster.spec;
    // The ports that admit all callers, and the rules for those that do not.
    let mut open_ports = Vec::new();
    let mut restricted = Vec::new();
    // Applications in other namespaces may rely on the policy of release 0.5.
    let was_never_closed = matches!(inputs.cluster.access(), Access::Undecided | Access::Open);
    let clients_are_outside = spec.clients.service_type != ServiceType::ClusterIP;
    match &spec.clients.allow_from {
        None if was_never_closed => open_ports.extend([CLIENT_PORT, HTTP_PORT]),
        None => {
            if clients_are_outside {
                open_ports.push(CLIENT_PORT);
            }
            restricted.push(rule(&[CLIENT_PORT, HTTP_PORT], Some(vec![operator(inputs), own_namespace()])));
            restricted.extend(prometheus_rule(inputs));
        }
        Some(allowed) => {
            let own = ["node", "backup", "restore", "replicator"].map(|component| own_pods(&cluster, component));
            restricted.push(rule(&[CLIENT_PORT, HTTP_PORT], Some([&[operator(inputs)], &own[..], allowed].concat())));
        }
    }

    if let Some(api) = &spec.dynamodb {
        let api_is_outside = api.service.as_ref().is_some_and(|service| service.type_ != ServiceType::ClusterIP);
        match &api.allow_from {
            // The clients' Service has this port, too.
            None if was_never_closed || api_is_outside || clients_are_outside => open_ports.push(DYNAMODB_PORT),
            None => restricted.push(rule(&[DYNAMODB_PORT], Some(vec![own_namespace()]))),
            Some(allowed) => {
                restricted
                    .push(rule(&[DYNAMODB_PORT], Some([&[own_pods(&cluster, "trigger")], &allowed[..]].concat())));
            }
        }
        // Without a demand for credentials, the clients' port would give a team all buckets.
        let ports: &[_] =
            if spec.required_auth() == ClientAuth::None { &[DYNAMODB_PORT] } else { &[DYNAMODB_PORT, CLIENT_PORT] };
        let granted = Vec::from_iter(api.grants.iter().map(|grant| namespace(&grant.namespace)));
        // A rule with an empty list would admit all.
        if !granted.is_empty() {
            restricted.push(rule(ports, Some(granted)));
        }
    }

    let mut ingress = Vec::new();
    // A rule without ports would open all of them.
    if !open_ports.is_empty() {
        ingress.push(rule(&open_ports, None));
    }
    ingress.push(rule(&[PEER_PORT], Some(vec![own_pods(&cluster, "node")])));
    ingress.extend(restricted);
    NetworkPolicy {
        metadata: inputs.metadata(cluster.clone()),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(matching(names::selector(&cluster))),
            ingress: Some(ingress),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ..NetworkPolicySpec::default()
        }),
    }
}

/// The rule for the pods that the Prometheus operator runs, in any namespace. Any pod can have their label, so they
/// get no port at which a client without credentials reads keys.
fn prometheus_rule(inputs: &RenderInputs<'_>) -> Option<NetworkPolicyIngressRule> {
    let spec = &inputs.cluster.spec;
    let port = match (spec.tls.mode, spec.required_auth()) {
        _ if !spec.service_monitor => return None,
        (TlsMode::Plaintext, _) => HTTP_PORT,
        (_, ClientAuth::None) => return None,
        _ => CLIENT_PORT,
    };
    let is_prometheus = LabelSelectorRequirement {
        key: "app.kubernetes.io/name".to_owned(),
        operator: "In".to_owned(),
        values: Some(vec!["prometheus".to_owned(), "prometheus-agent".to_owned()]),
    };
    let prometheus = NetworkPolicyPeer {
        namespace_selector: Some(LabelSelector::default()),
        pod_selector: Some(LabelSelector { match_labels: None, match_expressions: Some(vec![is_prometheus]) }),
        ip_block: None,
    };
    Some(rule(&[port], Some(vec![prometheus])))
}

fn own_namespace() -> NetworkPolicyPeer {
    NetworkPolicyPeer { pod_selector: Some(LabelSelector::default()), ..NetworkPolicyPeer::default() }
}

fn own_pods(cluster: &str, component: &str) -> NetworkPolicyPeer {
    let mut labels = names::selector(cluster);
    labels.insert(LABEL_COMPONENT.to_owned(), component.to_owned());
    NetworkPolicyPeer { pod_selector: Some(matching(labels)), ..NetworkPolicyPeer::default() }
}

fn operator(inputs: &RenderInputs<'_>) -> NetworkPolicyPeer {
    let pods = matching([("app.kubernetes.io/name".to_owned(), "dynamo-operator".to_owned())].into());
    NetworkPolicyPeer { pod_selector: Some(pods), ..namespace(&inputs.release.namespace) }
}

fn namespace(name: &str) -> NetworkPolicyPeer {
    let named = matching([("kubernetes.io/metadata.name".to_owned(), name.to_owned())].into());
    NetworkPolicyPeer { namespace_selector: Some(named), ..NetworkPolicyPeer::default() }
}

fn matching(labels: BTreeMap<String, String>) -> LabelSelector {
    LabelSelector { match_labels: Some(labels), match_expressions: None }
}

/// Admits callers to these ports. `None` admits all.
fn rule(ports: &[i32], from: Option<Vec<NetworkPolicyPeer>>) -> NetworkPolicyIngressRule {
    let port = |number: &i32| NetworkPolicyPort {
        port: Some(IntOrString::Int(*number)),
        protocol: Some("TCP".to_owned()),
        ..NetworkPolicyPort::default()
    };
    NetworkPolicyIngressRule { from, ports: Some(ports.iter().map(port).collect()) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::render::samples::Sample;

    /// Who may reach a port: `all`, `namespace`, or pods by their component or application.
    fn admitted_by(sample: &Sample, port: i32) -> Vec<String> {
        let name = |peer: &Value| {
            if *peer == json!({"podSelector": {}}) {
                return "namespace".to_owned();
            }
            let labels = &peer["podSelector"]["matchLabels"];
            let one_of = &peer["podSelector"]["matchExpressions"][0]["values"][0];
            let namespace = &peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"];
            let names = [&labels[LABEL_COMPONENT], &labels["app.kubernetes.io/name"], one_of, namespace];
            names.into_iter().find_map(Value::as_str).unwrap().to_owned()
        };
        let mut admitted = Vec::new();
        for rule in json!(policy(&sample.inputs()))["spec"]["ingress"].as_array().unwrap() {
            if rule["ports"].as_array().unwrap().iter().any(|value| value["port"] == port) {
                let Some(peers) = rule["from"].as_array() else { return vec!["all".to_owned()] };
                admitted.extend(peers.iter().map(name));
            }
        }
        admitted
    }

    fn admitted(spec: &Value, port: i32) -> Vec<String> {
        admitted_by(&Sample::of(spec.clone()), port)
    }

    const INSIDE: [&str; 2] = ["dynamo-operator", "namespace"];

    #[test]
    fn a_new_cluster_admits_only_its_namespace_and_the_operator() {
        for spec in [json!({"dynamodb": {}}), json!({"dynamodb": {"service": {}}, "clients": {"anonymous": true}})] {
            assert_eq!(admitted(&spec, CLIENT_PORT), INSIDE);
            assert_eq!(admitted(&spec, HTTP_PORT), INSIDE);
            assert_eq!(admitted(&spec, DYNAMODB_PORT), ["namespace"]);
            assert_eq!(admitted(&spec, PEER_PORT), ["node"]);
        }
    }

    #[test]
    fn each_list_replaces_the_default_of_its_own_ports() {
        let web = json!([{"podSelector": {"matchLabels": {"app.kubernetes.io/name": "web"}}}]);
        let listed = json!({"clients": {"allowFrom": [], "serviceType": "NodePort"}, "dynamodb": {"allowFrom": web}});
        for port in [CLIENT_PORT, HTTP_PORT] {
            assert_eq!(admitted(&listed, port), ["dynamo-operator", "node", "backup", "restore", "replicator"]);
            assert_eq!(admitted(&json!({"dynamodb": {"allowFrom": []}}), port), INSIDE);
        }
        assert_eq!(admitted(&listed, DYNAMODB_PORT), ["trigger", "web"]);
        assert_eq!(admitted(&json!({"clients": {"allowFrom": []}, "dynamodb": {}}), DYNAMODB_PORT), ["namespace"]);
    }

    #[test]
    fn a_granted_namespace_reaches_only_the_ports_that_ask_for_credentials() {
        let reaches = |mut spec: Value| {
            spec["dynamodb"]["grants"] = json!([{"namespace": "team", "prefix": "team-"}]);
            [DYNAMODB_PORT, CLIENT_PORT, HTTP_PORT].map(|port| admitted(&spec, port).contains(&"team".to_owned()))
        };
        assert_eq!(reaches(json!({})), [true, true, false]);
        assert_eq!(reaches(json!({"dynamodb": {"allowFrom": []}, "clients": {"allowFrom": []}})), [true, true, false]);
        assert_eq!(reaches(json!({"clients": {"anonymous": true}})), [true, false, false]);
    }

    #[test]
    fn a_service_for_the_outside_opens_only_the_ports_that_it_has() {
        let open_ports =
            |spec: Value| [CLIENT_PORT, DYNAMODB_PORT, HTTP_PORT].map(|port| admitted(&spec, port) == ["all"]);
        assert_eq!(open_ports(json!({"dynamodb": {"service": {"type": "LoadBalancer"}}})), [false, true, false]);
        assert_eq!(open_ports(json!({"dynamodb": {}, "clients": {"serviceType": "NodePort"}})), [true, true, false]);
    }

    #[test]
    fn prometheus_reaches_the_metrics_but_no_keys() {
        let reaches = |mut spec: Value| {
            spec["serviceMonitor"] = json!(true);
            [CLIENT_PORT, HTTP_PORT].map(|port| admitted(&spec, port).contains(&"prometheus".to_owned()))
        };
        assert_eq!(reaches(json!({})), [true, false]);
        assert_eq!(reaches(json!({"clients": {"anonymous": true}})), [false, false]);
        assert_eq!(reaches(json!({"clients": {"anonymous": true}, "tls": {"mode": "Plaintext"}})), [false, true]);
    }

    #[test]
    fn the_policy_of_a_stored_cluster_narrows_only_when_it_is_closed() {
        for (spec, is_open) in [
            (json!({"tls": {"clientAuth": "None"}}), true),
            (json!({"tls": {"clientAuth": "Certificate"}}), true),
            (json!({"tls": {"clientAuth": "None"}, "clients": {"anonymous": true}}), true),
            (json!({"tls": {"clientAuth": "Certificate"}, "clients": {"anonymous": false}}), false),
        ] {
            let mut sample = Sample::of(spec.clone());
            sample.cluster.spec.dynamodb = serde_json::from_value(json!({})).unwrap();
            sample.cluster.status = serde_json::from_value(json!({"clusterName": "prod/shop/1a2b3c4d"})).unwrap();
            for port in [CLIENT_PORT, HTTP_PORT, DYNAMODB_PORT] {
                assert_eq!(admitted_by(&sample, port) == ["all"], is_open, "{spec}: {port}");
            }
        }
    }
}
