//! The names and labels of a cluster's objects. The operator, its planner and the command line share them.
//!
//! A cluster `shop` with the zones `a` and `b` has the StatefulSets `shop-a` and `shop-b`, the pods (and nodes)
//! `shop-a-0`, `shop-b-0` and so on, the Services `shop` for clients and `shop-nodes` for the nodes among themselves.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The field manager for server-side apply.
pub const FIELD_MANAGER: &str = "dynamo-operator";
/// The label that names the cluster.
pub const LABEL_CLUSTER: &str = "dynamo-k8s.io/cluster";
/// The label that names the zone.
pub const LABEL_ZONE: &str = "dynamo-k8s.io/zone";
/// The label of Kubernetes nodes that says in which zone they are.
pub const LABEL_NODE_ZONE: &str = "topology.kubernetes.io/zone";
/// The client whose certificate a first application can use. It reads and writes.
pub const DEFAULT_CLIENT: &str = "default";
/// The client whose certificate `kubectl dynamo` uses. It is an administrator.
pub const PLUGIN_CLIENT: &str = "kubectl";
/// The longest name of a cluster, which [`rules::CLUSTER_NAME`](crate::rules::CLUSTER_NAME) keeps to.
pub const CLUSTER_MAX: usize = 28;
/// The longest name of a zone in the name of a StatefulSet.
pub const ZONE_MAX: usize = 23;
/// The longest cluster name that nodes accept.
pub const INNER_MAX: usize = 64;

/// The StatefulSet of a zone.
pub fn stateful_set(cluster: &str, zone: &str) -> String {
    format!("{cluster}-{}", dns_safe(zone))
}

/// A pod, which is also the name of its node.
pub fn pod(cluster: &str, zone: &str, ordinal: u32) -> String {
    format!("{}-{ordinal}", stateful_set(cluster, zone))
}

/// The volume claim of a pod.
pub fn volume_claim(pod: &str) -> String {
    format!("data-{pod}")
}

/// The headless Service under which nodes find each other.
pub fn nodes_service(cluster: &str) -> String {
    format!("{cluster}-nodes")
}

/// The Service for clients.
pub fn client_service(cluster: &str) -> String {
    cluster.to_owned()
}

/// The Service that has only the port of the DynamoDB API.
pub fn dynamodb_service(cluster: &str) -> String {
    format!("{cluster}-dynamodb")
}

/// The PodDisruptionBudget over all pods of the cluster.
pub fn disruption_budget(cluster: &str) -> String {
    cluster.to_owned()
}

/// The ConfigMap with the nodes' configuration.
pub fn config(cluster: &str) -> String {
    format!("{cluster}-config")
}

/// The ConfigMap with the decisions made when the cluster was founded. They can't be computed again.
pub fn founders(cluster: &str) -> String {
    format!("{cluster}-founders")
}

/// The ConfigMap that tells new nodes where they find others.
pub fn seeds(cluster: &str) -> String {
    format!("{cluster}-seeds")
}

/// The ConfigMap that tells nodes when their cluster was founded.
pub fn founded(cluster: &str) -> String {
    format!("{cluster}-founded")
}

/// The Secret with the certificate authority's key. Only the operator reads it, and no pod mounts it.
pub fn authority(cluster: &str) -> String {
    format!("{cluster}-ca")
}

/// The ConfigMap with the certificates that nodes trust.
pub fn trust(cluster: &str) -> String {
    format!("{cluster}-trust")
}

/// The Secret with the key that seals contexts.
pub fn context_key(cluster: &str) -> String {
    format!("{cluster}-secret")
}

/// The Secret with the access keys that the operator generates for the DynamoDB API.
pub fn generated_keys(cluster: &str) -> String {
    format!("{cluster}-generated-keys")
}

/// The Secret with the endpoint and the authorities of the nodes, for applications.
pub fn connection(cluster: &str) -> String {
    format!("{cluster}-connection")
}

/// The Secret with the first generated access key, which has all rights to all tables.
pub fn admin_key(cluster: &str) -> String {
    format!("{cluster}-admin-key")
}

/// The Secret with the certificate that the ServiceMonitor gives to Prometheus.
pub fn metrics(cluster: &str) -> String {
    format!("{cluster}-metrics")
}

/// The Secret with the certificate of a client.
pub fn client(cluster: &str, client: &str) -> String {
    format!("{cluster}-client-{client}")
}

/// The Job of a DynamoBackup.
pub fn backup_job(backup: &str) -> String {
    format!("{backup}-backup")
}

/// The Deployment of a schedule's archiver.
pub fn archiver(schedule: &str) -> String {
    format!("{schedule}-archiver")
}

/// The Deployment of a cluster's replicator.
pub fn replicator(cluster: &str) -> String {
    format!("{cluster}-replicator")
}

/// The Deployment of a trigger, its DynamoAccessKey, and the Secret of that.
pub fn trigger(trigger: &str) -> String {
    format!("{trigger}-trigger")
}

/// The Job that tells the cluster that a schedule's archive has ended.
pub fn archive_end_job(schedule: &str) -> String {
    format!("{schedule}-archive-end")
}

/// The Job that fills a new cluster from a backup.
pub fn restore_job(cluster: &str) -> String {
    format!("{cluster}-restore")
}

/// The ServiceAccount of the nodes.
pub fn node_account(cluster: &str) -> String {
    format!("{cluster}-node")
}

/// The audience of the tokens with which pods assume a cluster's roles. Only pods of the cluster's own namespace may
/// leave that out. So no cluster can show a token that it has got to another cluster of its name.
pub fn audience(cluster: &str, namespace: Option<&str>) -> String {
    namespace.map_or(format!("dynamo/{cluster}"), |namespace| format!("dynamo/{namespace}/{cluster}"))
}

/// The stable host name of a node.
pub fn host(cluster: &str, namespace: &str, pod: &str) -> String {
    format!("{pod}.{}.{namespace}.svc", nodes_service(cluster))
}

/// The cluster name that the nodes use. It keeps the nodes and disks of two clusters apart. It contains a part of the
/// resource's uid, because an earlier resource may have had the same name. A long namespace is shortened and gets a
/// digest.
///
/// Disks store this name, so the operator computes it only once, when it founds the cluster.
pub fn cluster_name(namespace: &str, cluster: &str, uid: &str) -> String {
    let identity: String = uid.chars().take(8).collect();
    let full_name = format!("{namespace}/{cluster}/{identity}");
    if full_name.len() <= INNER_MAX {
        return full_name;
    }
    // The namespace is shortened, and a hash keeps two such names apart.
    let suffix = format!("-{:08x}/{cluster}/{identity}", fnv1a(full_name.as_bytes()));
    let prefix: String = namespace.chars().take(INNER_MAX.saturating_sub(suffix.len())).collect();
    prefix + &suffix
}

/// An object: its kind and its name.
pub type Object = (&'static str, String);

/// The objects of a cluster whose names could clash with those of another cluster.
pub fn objects(cluster: &str, zones: &[&str]) -> BTreeSet<Object> {
    let sets = zones.iter().map(|zone| ("StatefulSet", stateful_set(cluster, zone)));
    let named = [
        ("Service", client_service(cluster)),
        ("Service", nodes_service(cluster)),
        ("PodDisruptionBudget", disruption_budget(cluster)),
        ("ConfigMap", config(cluster)),
        ("ConfigMap", founders(cluster)),
        ("ConfigMap", founded(cluster)),
        ("ConfigMap", seeds(cluster)),
        ("ConfigMap", trust(cluster)),
        ("Secret", authority(cluster)),
        ("Secret", context_key(cluster)),
        ("ServiceAccount", node_account(cluster)),
    ];
    sets.chain(named).collect()
}

/// An object that two clusters of a namespace both want. The one that has it keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clash {
    /// The object.
    pub object: Object,
    /// The other cluster.
    pub other: String,
}

impl fmt::Display for Clash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = &self.object;
        let other = &self.other;
        write!(
            f,
            "the {kind} {name} is that of the DynamoCluster {other}, too: name this cluster or its zone otherwise"
        )
    }
}

/// Finds an object name that two clusters of one namespace both need. For example, `a` with the zone `b-c` and `a-b`
/// with the zone `c` need the same StatefulSet. A validation rule can't find this, because it sees only one resource.
pub fn clash(cluster: &str, zones: &[&str], other: &str, other_zones: &[&str]) -> Option<Clash> {
    if cluster == other {
        return None;
    }
    let other_objects = objects(other, other_zones);
    let shared = objects(cluster, zones).into_iter().find(|object| other_objects.contains(object))?;
    Some(Clash { object: shared, other: other.to_owned() })
}

/// The label selector for the pods of a cluster, in all zones.
pub fn selector(cluster: &str) -> BTreeMap<String, String> {
    [
        ("app.kubernetes.io/name", "dynamo"),
        ("app.kubernetes.io/instance", cluster),
        ("app.kubernetes.io/component", "node"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .into()
}

/// The label selector as text, for the scale subresource.
pub fn selector_text(cluster: &str) -> String {
    let pairs: Vec<_> = selector(cluster).into_iter().map(|(key, value)| format!("{key}={value}")).collect();
    pairs.join(",")
}

/// The labels of an object of the cluster.
pub fn labels(cluster: &str) -> BTreeMap<String, String> {
    let mut labels = selector(cluster);
    labels.insert("app.kubernetes.io/managed-by".into(), FIELD_MANAGER.into());
    labels.insert(LABEL_CLUSTER.into(), cluster.to_owned());
    labels
}

/// The annotations of an object that outlives its cluster's resource. Argo CD takes an object without an owner for its
/// own if the label `app.kubernetes.io/instance` has an Application's name, and would prune it.
pub fn never_pruned() -> BTreeMap<String, String> {
    [
        ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
        ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .into()
}

/// The labels of an object of one zone.
pub fn zone_labels(cluster: &str, zone: &str) -> BTreeMap<String, String> {
    let mut labels = labels(cluster);
    labels.insert(LABEL_ZONE.into(), dns_safe(zone));
    labels
}

/// Turns a zone's label value (capitals, `_`, `.`, up to 63 characters) into a DNS label of at most [`ZONE_MAX`]
/// characters. A valid name stays as it is. A changed name ends with a digest of the original, so that different zones
/// keep different names.
pub fn dns_safe(zone: &str) -> String {
    let is_safe = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_label = (1..=ZONE_MAX).contains(&zone.len())
        && zone.bytes().all(|byte| is_safe(byte) || byte == b'-')
        && !zone.starts_with('-')
        && !zone.ends_with('-');
    if is_label {
        return zone.to_owned();
    }

    let digest = format!("{:08x}", fnv1a(zone.as_bytes()));
    let prefix =
        zone.bytes().map(|byte| byte.to_ascii_lowercase()).map(|byte| if is_safe(byte) { byte.into() } else { '-' });
    let prefix: String = prefix.take(ZONE_MAX - 1 - digest.len()).collect();
    match prefix.trim_matches('-') {
        "" => digest,
        prefix => format!("{prefix}-{digest}"),
    }
}

/// 32-bit FNV-1a. It only tells names apart, so it need not resist attacks.
fn fnv1a(bytes: &[u8]) -> u32 {
    const OFFSET_BASIS: u32 = 0x811c_9dc5;
    const PRIME: u32 = 0x0100_0193;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(PRIME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_that_the_documents_have() {
        assert_eq!(pod("shop", "a", 2), "shop-a-2");
        assert_eq!(host("shop", "prod", "shop-a-2"), "shop-a-2.shop-nodes.prod.svc");
        assert_eq!(
            selector_text("shop"),
            "app.kubernetes.io/component=node,app.kubernetes.io/instance=shop,app.kubernetes.io/name=dynamo"
        );
        assert_eq!(zone_labels("shop", "a")[LABEL_ZONE], "a");
    }

    #[test]
    fn what_a_zone_may_be_called_makes_names_that_kubernetes_takes() {
        let long = "z".repeat(63);
        let capitals = "Z".repeat(63);
        let zones = ["a", "eu-west-1a", "EU_West.1", "eu_west.1", "é", "-", "_", &long[..], &capitals[..], "0"];
        for zone in zones {
            let safe = dns_safe(zone);
            assert!((1..=ZONE_MAX).contains(&safe.len()), "{zone}: {safe}");
            assert!(
                safe.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-'),
                "{safe}"
            );
            assert!(!safe.starts_with('-') && !safe.ends_with('-'), "{safe}");
            assert_eq!(dns_safe(&safe), safe, "a name that is safe is left as it is");
            // 28 of the cluster's name, and 11 for the revision label of pods.
            assert!(stateful_set(&"c".repeat(CLUSTER_MAX), zone).len() + 11 <= 63);
        }
        assert_eq!((dns_safe("a"), dns_safe("eu-west-1a")), ("a".into(), "eu-west-1a".into()));
    }

    #[test]
    fn rules_and_bounds_keep_to_these_lengths() {
        assert!(crate::rules::CLUSTER_NAME.rule.contains(&format!("<= {CLUSTER_MAX} ")));
        let zone = serde_json::to_value(schemars::schema_for!(crate::Zone)).unwrap();
        assert_eq!(zone["properties"]["name"]["maxLength"], ZONE_MAX);
    }

    #[test]
    fn zones_that_look_alike_stay_apart() {
        assert_ne!(dns_safe("EU_West.1"), dns_safe("eu_west.1"));
        assert_ne!(dns_safe(&format!("{}a", "z".repeat(62))), dns_safe(&format!("{}b", "z".repeat(62))));
    }

    #[test]
    fn nodes_take_what_any_cluster_is_called_inside() {
        let uid = "0f6ac0de-7f3e-3c6b-9a43-6d1a9d3f2b10";
        assert_eq!(cluster_name("shop", "carts", uid), "shop/carts/0f6ac0de");
        // 26 letters are left to a namespace beside the longest name.
        let longest = "c".repeat(CLUSTER_MAX);
        assert_eq!(cluster_name(&"n".repeat(26), &longest, uid), format!("{}/{longest}/0f6ac0de", "n".repeat(26)));
        let namespaces = ["n".repeat(27), format!("{}a", "n".repeat(62)), format!("{}b", "n".repeat(62))];
        let names: BTreeSet<_> = namespaces.iter().map(|namespace| cluster_name(namespace, &longest, uid)).collect();
        assert_eq!(names.len(), 3, "{names:?}");
        for name in names {
            assert_eq!(name.len(), INNER_MAX);
            assert!(name.starts_with("nnnnnnnnnnnnnnnnn-") && name.ends_with("/0f6ac0de"), "{name}");
        }
    }

    #[test]
    fn two_clusters_share_a_stateful_set_or_nothing() {
        // Valid cluster names, and zones that begin or end like them.
        let clusters =
            ["a", "a-b", "a-b-c", "a-config", "a-ca", "a-node", "a-secret", "a-trust", "a-founders", "nodes-a"];
        let zones = ["b-c", "c", "b", "nodes", "ca", "0"];
        let mut shared = BTreeSet::new();
        for cluster in clusters {
            assert_eq!(clash(cluster, &zones, cluster, &zones), None, "with itself");
            for other in clusters {
                if let Some(found) = clash(cluster, &zones, other, &zones) {
                    assert_eq!(found.object.0, "StatefulSet", "{cluster} and {other}: {found}");
                    assert_eq!(clash(other, &zones, cluster, &zones).unwrap().object, found.object);
                    shared.insert((cluster, other));
                }
            }
        }
        assert!(shared.contains(&("a", "a-b")) && !shared.contains(&("a", "nodes-a")), "{shared:?}");
        let message = clash("a", &["b-c"], "a-b", &["c"]).unwrap().to_string();
        assert!(message.contains("StatefulSet a-b-c") && message.contains("DynamoCluster a-b,"), "{message}");
        // The rule against names that end with `-nodes` prevents this clash.
        assert_eq!(clash("a", &[], "a-nodes", &[]).unwrap().object, ("Service", "a-nodes".into()));
    }
}
