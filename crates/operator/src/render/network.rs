//! The NetworkPolicy: who may reach which port, if the cluster's network enforces it.
//!
//! Only the cluster's own pods reach the port for nodes. The clients' ports are open, because the node checks the
//! rights of each call there. The HTTP port is open, because a policy can't name the kubelet.
//! docs/operating/SECURITY.md says what that port reveals.

use dynamo_crd::names;
use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
    },
    apimachinery::pkg::{apis::meta::v1::LabelSelector, util::intstr::IntOrString},
};

use super::{Basis, CLIENT_PORT, HTTP_PORT, PEER_PORT};

pub(super) fn policy(basis: &Basis<'_>) -> NetworkPolicy {
    let cluster = basis.resource();
    let pods = || LabelSelector { match_labels: Some(names::selector(&cluster)), ..LabelSelector::default() };
    let open = [CLIENT_PORT, HTTP_PORT].into_iter().chain(basis.dynamodb_port());
    let open = NetworkPolicyIngressRule { from: None, ports: Some(open.map(port).collect()) };
    let own = NetworkPolicyIngressRule {
        from: Some(vec![NetworkPolicyPeer { pod_selector: Some(pods()), ..NetworkPolicyPeer::default() }]),
        ports: Some(vec![port(PEER_PORT)]),
    };
    NetworkPolicy {
        metadata: basis.metadata(cluster.clone()),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(pods()),
            ingress: Some(vec![open, own]),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ..NetworkPolicySpec::default()
        }),
    }
}

fn port(number: i32) -> NetworkPolicyPort {
    NetworkPolicyPort {
        port: Some(IntOrString::Int(number)),
        protocol: Some("TCP".to_owned()),
        ..NetworkPolicyPort::default()
    }
}
