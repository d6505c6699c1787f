//! Whom a certificate identifies: the URI that nodes check, and the host names that clients check. All of it comes
//! from what Kubernetes says of the pod, and nothing from the request.

use dynamo_crd::{DynamoCluster, TlsClient, names};
use kube::ResourceExt;

use super::ca::Leaf;

/// The operator's name as an administrator.
const OPERATOR: &str = "dynamo-operator";
/// How long the operator's own certificate is valid.
const OPERATOR_LIFETIME_S: u64 = 86_400;
const DAY_S: u64 = 86_400;

/// What a node's certificate says.
pub(super) fn node(cluster: &DynamoCluster, cluster_name: &str, pod: &str, zone: &str) -> Leaf {
    let name = cluster.name_any();
    let namespace = cluster.namespace().unwrap_or_default();
    let mut hosts = Vec::new();
    for base in [format!("{pod}.{}", names::nodes_service(&name)), names::client_service(&name)] {
        hosts.extend(dns_names(&base, &namespace));
    }
    hosts.extend(["localhost".to_owned(), "127.0.0.1".to_owned(), "::1".to_owned()]);
    hosts.extend(of_spec(cluster, pod, zone));
    let uri = Some(uri(cluster_name, "node", pod));
    let seconds = u64::from(cluster.spec.tls.certificate_days) * DAY_S;
    Leaf { uri, common_name: pod.to_owned(), hosts, seconds }
}

/// The hosts in a node's certificate that depend on the spec.
pub(super) fn of_spec(cluster: &DynamoCluster, pod: &str, zone: &str) -> Vec<String> {
    let mut hosts = cluster.spec.tls.extra_names.clone();
    if cluster.spec.dynamodb.as_ref().is_some_and(|api| api.service.is_some()) {
        hosts
            .extend(dns_names(&names::dynamodb_service(&cluster.name_any()), &cluster.namespace().unwrap_or_default()));
    }
    hosts.extend(cluster.spec.clients.advertised(pod, zone).as_deref().and_then(host_of));
    hosts
}

/// What the operator's own certificate says.
pub(super) fn operator(cluster_name: &str) -> Leaf {
    let uri = Some(uri(cluster_name, "admin", OPERATOR));
    Leaf { uri, common_name: OPERATOR.to_owned(), hosts: vec![], seconds: OPERATOR_LIFETIME_S }
}

/// What the certificate of a client in `spec.tls.clients` says.
pub(super) fn client(cluster_name: &str, client: &TlsClient, days: u32) -> Leaf {
    let uri = Some(uri(cluster_name, client.role.as_str(), &client.name));
    Leaf { uri, common_name: client.name.clone(), hosts: vec![], seconds: u64::from(days) * DAY_S }
}

/// The host names of a Service or a pod, from the same namespace and from others. `cluster.local` is the domain of
/// nearly all Kubernetes clusters. If yours has another, the name that ends in `.svc` still resolves.
fn dns_names(base: &str, namespace: &str) -> [String; 4] {
    [
        base.to_owned(),
        format!("{base}.{namespace}"),
        format!("{base}.{namespace}.svc"),
        format!("{base}.{namespace}.svc.cluster.local"),
    ]
}

fn host_of(address: &str) -> Option<String> {
    let (host, _) = address.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    (!host.is_empty()).then(|| host.to_owned())
}

/// Whether a node accepts this URI for this pod. A `*` stands for any node, or for the last part of a cluster's name.
pub(super) fn is_node(presented: &str, cluster: &str, pod: &str) -> bool {
    let any_of_its_name = cluster.rsplit_once('/').map(|(resource, _)| format!("{resource}/*"));
    let presented = presented.replace('*', &escape("*"));
    let mut clusters = [cluster].into_iter().chain(any_of_its_name.as_deref());
    // Each of the two names of the cluster may come with the pod's name, or with `*`.
    clusters.any(|cluster| [pod, "*"].iter().any(|name| presented == uri(cluster, "node", name)))
}

/// The URI `dynamo:/CLUSTER/ROLE/NAME`, as in docs/operating/SECURITY.md.
pub fn uri(cluster: &str, role: &str, name: &str) -> String {
    format!("dynamo:/{}/{role}/{}", escape(cluster), escape(name))
}

/// The URI of a certificate that all nodes share.
pub fn any_node(cluster: &str) -> String {
    format!("dynamo:/{}/node/*", escape(cluster))
}

/// Percent-encodes all but the unreserved characters of a URI.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            escaped.push(byte.into());
        } else {
            escaped.push_str(&format!("%{byte:02X}"));
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use dynamo_crd::DynamoClusterSpec;

    use super::*;

    fn shop() -> DynamoCluster {
        let mut cluster = DynamoCluster::new("shop", DynamoClusterSpec::default());
        cluster.metadata.namespace = Some("prod".to_owned());
        cluster
    }

    #[test]
    fn a_node_is_its_pod_in_its_own_cluster_and_reached_under_its_stable_names() {
        let leaf = node(&shop(), "prod/shop/1a2b3c4d", "shop-a-0", "a");
        assert_eq!(leaf.uri.as_deref(), Some("dynamo:/prod%2Fshop%2F1a2b3c4d/node/shop-a-0"));
        for host in ["shop-a-0.shop-nodes.prod.svc", "shop.prod.svc", "shop", "localhost"] {
            assert!(leaf.hosts.iter().any(|name| name == host), "{host} in {:?}", leaf.hosts);
        }
        assert_eq!(leaf.seconds, 90 * 86_400);
    }

    #[test]
    fn an_address_for_clients_outside_is_among_the_names() {
        let mut cluster = shop();
        cluster.spec.clients.advertise = Some("{pod}.{zone}.example.com:7400".to_owned());
        assert!(node(&cluster, "c", "shop-a-0", "a").hosts.contains(&"shop-a-0.a.example.com".to_owned()));
    }

    #[test]
    fn a_star_stands_for_any_node_and_for_the_last_part_of_the_cluster_s_name() {
        let accepts = |presented| is_node(&format!("dynamo:/prod%2F{presented}"), "prod/shop/1a2b3c4d", "shop-a-0");
        for presented in ["shop%2F1a2b3c4d/node/shop-a-0", "shop%2F1a2b3c4d/node/*", "shop%2F*/node/*"] {
            assert!(accepts(presented), "{presented}");
        }
        for presented in ["shop%2F*/node/shop-b-0", "shop%2F*/admin/*", "shops%2F*/node/*", "*/node/*"] {
            assert!(!accepts(presented), "{presented}");
        }
    }

    #[test]
    fn the_operator_is_an_administrator_and_of_no_host() {
        let leaf = operator("prod/shop/1a2b3c4d");
        assert_eq!(leaf.uri.as_deref(), Some("dynamo:/prod%2Fshop%2F1a2b3c4d/admin/dynamo-operator"));
        assert!(leaf.hosts.is_empty());
    }
}
