//! The resource itself.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Bucket, BucketSettings, Clients, DynamoClusterStatus, DynamoDb, Maintenance, PodOverrides, Region, Replication,
    Storage, Tls, Zone,
    backup::Bootstrap,
    quantity::{self, QuantityError},
    rules,
};

/// The desired state of the cluster. Every key has a default. An empty spec gives three nodes, spread over the existing
/// zones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "dynamo-k8s.io",
    version = "v1alpha1",
    kind = "DynamoCluster",
    plural = "dynamoclusters",
    singular = "dynamocluster",
    shortname = "dc",
    category = "dynamo",
    namespaced,
    doc = "A Dynamo: a key-value store that is always writable, on nodes that the operator tends.",
    derive = "PartialEq",
    status = "DynamoClusterStatus",
    validation = rules::CLUSTER_NAME,
    validation = rules::CLUSTER_NAME_OF_NODES,
    validation = rules::VOLUMES_DO_NOT_SHRINK,
    validation = rules::ZONE_VOLUMES_DO_NOT_SHRINK,
    validation = rules::BOOTSTRAP_IS_FOR_NEW_CLUSTERS,
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Nodes",
        type_ = "integer",
        json_path = ".spec.replicas",
        description = "How many nodes are wanted"
    ),
    printcolumn(
        name = "Ready",
        type_ = "integer",
        json_path = ".status.readyReplicas",
        description = "How many of them serve"
    ),
    printcolumn(
        name = "Available",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Available")].status"#,
        description = "Whether every key can be read and written"
    ),
    printcolumn(
        name = "Safe",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="DataSafe")].status"#,
        description = "Whether every key is on all its replicas"
    ),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.reason",
        description = "What goes on, in a word; `kubectl dynamo why` has the sentence"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Version",
        type_ = "string",
        json_path = ".status.version",
        description = "The release that all nodes run",
        priority = 1
    ),
    printcolumn(
        name = "Epoch",
        type_ = "integer",
        json_path = ".status.ring.epoch",
        description = "The epoch of the ring",
        priority = 1
    ),
    printcolumn(
        name = "Balance",
        type_ = "string",
        json_path = ".status.balance",
        description = "The load of the most loaded node, in parts of the mean",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = rules::N_NEEDS_REPLICAS,
    validation = rules::REPLICAS_NEED_PARTITIONS,
    validation = rules::ZONES_NEED_REPLICAS,
    validation = rules::ZONES_DIFFER,
    validation = rules::ZONE_STAYS_WHERE_IT_IS,
    validation = rules::N_IS_FIXED,
    validation = rules::PARTITIONS_ARE_A_POWER_OF_TWO,
    validation = rules::PARTITIONS_ARE_FIXED,
    validation = rules::IMAGE_OR_VERSION,
    validation = rules::ACCOUNT_NEEDS_ITS_RELEASE,
    validation = rules::CONFIG_OF_OTHERS
)]
#[x_kube(
    validation = rules::SIZES_WITHIN_MAX,
    validation = rules::PLAINTEXT_IS_FIXED,
    validation = rules::ANONYMOUS_IS_ASKED_FOR,
    validation = rules::CLOSING_IS_ASKED_FOR,
    validation = rules::ANONYMOUS_STAYS_INSIDE,
    validation = rules::PLAINTEXT_STAYS_INSIDE,
    validation = rules::BUCKET_R_WITHIN_N,
    validation = rules::BUCKET_W_WITHIN_N,
    validation = rules::BUCKETS_ARE_FIXED
)]
pub struct DynamoClusterSpec {
    /// Only for volumes that have outlived their namespace: the last part of the name that their cluster had in
    /// status.clusterName. The nodes then go on with these volumes, and `bootstrap` restores nothing. Leave it out for
    /// a new cluster, because empty volumes count as a loss. It takes effect when the resource is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8), regex(pattern = "^[0-9a-f]{8}$"))]
    pub identity: Option<String>,
    /// The number of nodes in the whole cluster, spread evenly over the zones. 1 to 1000 and at least
    /// replication.factor. If you raise it, the new nodes join once they run. If you lower it, nodes hand over their
    /// data before they are removed. `kubectl scale` and autoscalers change it. If you leave it out or remove it, the
    /// operator fills in the cluster's present size, or 3 for a new cluster.
    // A default in the schema would shrink a cluster whose manifest loses this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub replicas: Option<u32>,
    /// The zones that the nodes are spread over, up to 16. Default: the values of the label topology.kubernetes.io/zone
    /// on the Kubernetes nodes when the cluster is created. If you remove a zone, its nodes hand over their data and
    /// are then removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub zones: Vec<Zone>,
    /// How many nodes keep each key, and how many of them a read and a write wait for.
    #[serde(default)]
    pub replication: Replication,
    /// The number of partitions of the key space: a power of two up to 65536, default 256. The cluster can never have
    /// more nodes than partitions. Use 1024 if it will grow past 64 nodes. Fixed when the cluster is created.
    #[serde(default = "default_partitions")]
    #[schemars(range(min = 1, max = 65536))]
    pub partitions: u32,
    /// How durable a write is when it is acknowledged. `fsync` (the default): w replicas have it on stable storage.
    /// `one-fsync`: one replica has it on stable storage, and the others in the operating system's buffers. A node's
    /// crash loses nothing, but a power failure of all replicas together with the loss of one disk may. `interval`: the
    /// replicas have it in buffers, which they sync ten times a second. A power failure may lose the latest writes.
    /// Changing it restarts the nodes, and takes full effect once all have restarted.
    #[serde(default)]
    pub durability: Durability,
    /// The volume that each node keeps its data on.
    #[serde(default)]
    pub storage: Storage,
    /// The image of the nodes. Default: the image of the release in `version`. Changing it starts a rolling restart,
    /// which stops at the first node that does not come back.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,
    /// The release that the nodes run, 0.5.0 or later. Default: the operator's release when the cluster is created.
    /// Upgrading the operator does not upgrade the nodes. Changing it starts a rolling restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128), regex(pattern = "^[A-Za-z0-9_][A-Za-z0-9_.-]*$"))]
    pub version: Option<String>,
    /// The CPU and memory of each node's container. Default: no requests and no limits. A node fits its threads and
    /// caches to its limits. Changing it starts a rolling restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// Encryption and authentication.
    #[serde(default)]
    pub tls: Tls,
    /// Maintenance requests to the operator, such as a pause or a restart.
    #[serde(default)]
    pub maintenance: Maintenance,
    /// How many seconds the operator waits before it gives up a volume whose machine is gone for good. The node is then
    /// filled again on another machine. A machine is gone for good if its Kubernetes node is deleted or tainted as out
    /// of service. 0 to 604800 (a week), default 600. The operator never gives up a machine that is only not ready.
    #[serde(default = "default_replace_after_seconds")]
    #[schemars(range(min = 0, max = 604_800))]
    pub replace_after_seconds: u32,
    /// The latency target for client requests. Background work slows down to meet it.
    #[serde(default)]
    pub slo: Slo,
    /// How clients reach the nodes.
    #[serde(default)]
    pub clients: Clients,
    /// The DynamoDB API, on port 8000 of the Service for clients. It is off by default. `dynamodb: {}` turns it on with
    /// a generated access key. Turning it on or off restarts the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dynamodb: Option<DynamoDb>,
    /// Makes the cluster a region of global tables. The operator then runs the replicator, which sends their writes to
    /// the other regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<Region>,
    /// Whether a NetworkPolicy limits the peer port to the cluster's own nodes, and the other ports to
    /// clients.allowFrom and dynamodb.allowFrom. Default true.
    #[serde(default = "default_network_policies")]
    pub network_policies: bool,
    /// Whether a ServiceMonitor tells the Prometheus operator to collect the nodes' metrics. Default false. It has no
    /// effect if the Prometheus operator is not installed. Prometheus shows the certificate in the Secret
    /// CLUSTER-metrics, which the operator issues with tls.mode `OperatorCA`. With tls.clientAuth `Token` it shows the
    /// token `metrics` instead, which must have no line end.
    #[serde(default)]
    pub service_monitor: bool,
    /// The labels of the ServiceMonitor by which your Prometheus selects it, such as `release: prometheus`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub service_monitor_labels: BTreeMap<String, String>,
    /// Additions to the nodes' pods.
    #[serde(default)]
    pub pod_template: PodOverrides,
    /// Up to 64 other keys of the nodes' configuration, such as limits.value_bytes: "4194304".
    /// docs/reference/CONFIGURATION.md lists them all. Changing one starts a rolling restart, which stops at the first
    /// node that does not come back.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub config: BTreeMap<String, String>,
    /// Buckets that the operator creates once the cluster runs, up to 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub buckets: Vec<Bucket>,
    /// Fills a new cluster from a backup, once. Until that is done the cluster is not Available, and its Service leads
    /// to no node. It has no effect on a cluster that reuses retained volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,
}

/// How durable a write is when it is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Durability {
    /// W replicas have it on stable storage.
    #[default]
    Fsync,
    /// One replica has it on stable storage, and the others in the operating system's buffers (§6.1).
    OneFsync,
    /// The replicas have it in buffers, which they sync at an interval.
    Interval,
}

/// The latency target for client requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Slo {
    /// The target for the 99th percentile of request latency, in milliseconds. 1 to 60000, default 50. Transfers and
    /// comparisons slow down while latency is above it. Changing it restarts the nodes.
    #[serde(default = "default_p99_ms")]
    #[schemars(range(min = 1, max = 60000))]
    pub p99_ms: u32,
}

fn default_partitions() -> u32 {
    256
}

fn default_replace_after_seconds() -> u32 {
    600
}

fn default_network_policies() -> bool {
    true
}

fn default_p99_ms() -> u32 {
    50
}

impl Default for Slo {
    fn default() -> Self {
        Self { p99_ms: default_p99_ms() }
    }
}

impl Default for DynamoClusterSpec {
    fn default() -> Self {
        Self {
            identity: None,
            replicas: None,
            zones: vec![],
            replication: Replication::default(),
            partitions: default_partitions(),
            durability: Durability::default(),
            storage: Storage::default(),
            image: None,
            version: None,
            resources: None,
            tls: Tls::default(),
            maintenance: Maintenance::default(),
            replace_after_seconds: default_replace_after_seconds(),
            slo: Slo::default(),
            clients: Clients::default(),
            dynamodb: None,
            region: None,
            network_policies: default_network_policies(),
            service_monitor: false,
            service_monitor_labels: BTreeMap::new(),
            pod_template: PodOverrides::default(),
            config: BTreeMap::new(),
            buckets: vec![],
            bootstrap: None,
        }
    }
}

/// The number of nodes if `spec.replicas` is not set. The rules repeat it.
const DEFAULT_REPLICAS: u32 = 3;

impl DynamoClusterSpec {
    /// The number of nodes. Without `replicas` it is that of a new cluster.
    pub fn nodes(&self) -> u32 {
        self.replicas.unwrap_or(DEFAULT_REPLICAS)
    }

    /// Bytes of the volumes in a zone.
    ///
    /// # Errors
    /// The size is invalid. Only a resource that was stored before the API server checked sizes can have one.
    pub fn volume_bytes(&self, zone: &Zone) -> Result<u64, QuantityError> {
        let of_zone = zone.storage.as_ref().and_then(|storage| storage.size.as_deref());
        quantity::bytes(of_zone.unwrap_or(&self.storage.size))
    }

    /// The storage class of the volumes in a zone. `None` means the default class.
    pub fn storage_class<'a>(&'a self, zone: &'a Zone) -> Option<&'a str> {
        let of_zone = zone.storage.as_ref().and_then(|storage| storage.storage_class_name.as_deref());
        of_zone.or(self.storage.storage_class_name.as_deref())
    }

    /// The settings of a bucket. Missing ones come from the cluster's replication.
    pub fn bucket_settings(&self, bucket: &Bucket) -> BucketSettings {
        bucket.settings(&self.replication)
    }

    /// How many nodes each zone gets, in the order of the zones. The first zones get one more if the split is uneven.
    pub fn nodes_by_zone(&self, zones: usize) -> Vec<u32> {
        let zones = u32::try_from(zones).expect("at most 16 zones");
        (0..zones).map(|zone| self.nodes() / zones + u32::from(zone < self.nodes() % zones)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ZoneStorage;

    #[test]
    fn an_empty_spec_is_the_default_one() {
        let empty: DynamoClusterSpec = serde_json::from_str("{}").unwrap();
        assert_eq!(empty, DynamoClusterSpec::default());
        let written = serde_json::to_value(&empty).unwrap();
        assert_eq!(serde_json::from_value::<DynamoClusterSpec>(written).unwrap(), empty);
    }

    #[test]
    fn empty_parts_of_the_spec_have_the_same_defaults_as_absent_ones() {
        let parts = ["replication", "storage", "tls", "maintenance", "slo", "clients", "podTemplate"];
        let parts = parts.map(|part| format!("{part:?}: {{}}"));
        let spec: DynamoClusterSpec = serde_json::from_str(&format!("{{{}}}", parts.join(", "))).unwrap();
        assert_eq!(spec, DynamoClusterSpec::default());
    }

    #[test]
    fn nothing_unset_is_written_as_null() {
        let written = serde_json::to_string(&DynamoClusterSpec::default()).unwrap();
        assert!(!written.contains("null"), "{written}");
    }

    #[test]
    fn zones_share_the_nodes_evenly() {
        let of =
            |replicas, zones| DynamoClusterSpec { replicas: Some(replicas), ..Default::default() }.nodes_by_zone(zones);
        assert_eq!(of(3, 3), [1, 1, 1]);
        assert_eq!(of(5, 3), [2, 2, 1]);
        assert_eq!(of(1, 2), [1, 0]);
        assert!(of(4, 0).is_empty());
    }

    #[test]
    fn a_zone_s_volumes_are_the_cluster_s_unless_it_says_otherwise() {
        let mut spec = DynamoClusterSpec::default();
        let mut zone = Zone::named("a");
        assert_eq!((spec.volume_bytes(&zone), spec.storage_class(&zone)), (Ok(10 << 30), None));
        spec.storage.storage_class_name = Some("slow".into());
        assert_eq!(spec.storage_class(&zone), Some("slow"));
        zone.storage = Some(ZoneStorage { size: Some("1Ti".into()), storage_class_name: Some("fast".into()) });
        assert_eq!((spec.volume_bytes(&zone), spec.storage_class(&zone)), (Ok(1 << 40), Some("fast")));
    }
}
