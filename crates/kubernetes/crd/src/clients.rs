//! How clients reach the nodes.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules;

/// The Service for clients, and the addresses that nodes advertise.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Clients {
    /// Whether clients without credentials may read, write and delete all keys of all buckets. Default false. Plaintext
    /// needs true. Changing it restarts the nodes. The DynamoDB API always needs an access key. A cluster of release
    /// 0.5 stays as open as it was, and on its image, until you set this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anonymous: Option<bool>,
    /// The type of the Service: `ClusterIP` (the default), `NodePort` or `LoadBalancer`. The last two are refused with
    /// anonymous clients.
    #[serde(default)]
    pub service_type: ServiceType,
    /// Annotations of the Service, for a load balancer's controller for instance.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub service_annotations: BTreeMap<String, String>,
    /// Whether the Services lead an application to the nodes in its own zone, while one of them is ready. Default true.
    /// Switch it off if most applications run in one zone. It needs Kubernetes 1.31.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefer_zone: Option<bool>,
    /// The address that each node advertises to clients for direct requests, as host:port. {pod} stands for the name of
    /// the node's pod and {zone} for its zone, as in {pod}.dynamo.example.com:7400. The default address works only
    /// inside this Kubernetes cluster. Clients outside then use the Service, which costs one more hop. Changing it
    /// restarts the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::ADVERTISED_NAMES_POD)]
    pub advertise: Option<String>,
    /// Who may reach the clients' port and the HTTP port, as a NetworkPolicy's `from`. The operator and the cluster's
    /// own pods always may, so an empty list admits only those. Add Prometheus and other regions. Default: the pods of
    /// this namespace, and with serviceMonitor those of Prometheus, unless it could then read keys as an anonymous
    /// client. With a serviceType other than `ClusterIP`, the default for the clients' port is all.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub allow_from: Option<Vec<NetworkPolicyPeer>>,
}

/// A type of Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    /// Within the Kubernetes cluster.
    #[default]
    ClusterIP,
    /// At a port of each Kubernetes node.
    NodePort,
    /// Behind a load balancer.
    LoadBalancer,
}

impl Clients {
    /// The address that the node in this pod advertises. `None` means the pod's own address.
    pub fn advertised(&self, pod: &str, zone: &str) -> Option<String> {
        self.advertise.as_ref().map(|pattern| pattern.replace("{pod}", pod).replace("{zone}", zone))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_advertised_address_names_the_pod_and_its_zone() {
        let clients = Clients { advertise: Some("{pod}.{zone}.example:7400".into()), ..Clients::default() };
        assert_eq!(clients.advertised("shop-a-0", "a").as_deref(), Some("shop-a-0.a.example:7400"));
        assert_eq!(Clients::default().advertised("shop-a-0", "a"), None);
    }
}
