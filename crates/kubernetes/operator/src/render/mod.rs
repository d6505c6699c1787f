//! Renders the objects of a cluster. It is pure: the result depends only on the resource, and on what was decided
//! when the cluster was founded.
//!
//! There is one file for each kind of object. `template` says which edits restart nodes. Objects that are only
//! referred to by name here (founders, authorities, trust, incarnations that left, the key of contexts) are written
//! by other modules.

mod accounts;
mod budget;
pub mod claim_metadata;
mod config;
pub mod deployment;
pub mod job;
pub mod location;
mod monitor;
mod network;
mod overrides;
mod pod;
pub mod retired;
pub mod seeds;
mod services;
mod stateful_set;
mod template;

#[cfg(test)]
mod promises;
#[cfg(test)]
pub(crate) mod samples;
#[cfg(test)]
mod snapshots;

use dynamo_crd::{DynamoCluster, GROUP, VERSION, names};
use dynamo_operator_planner::Founders;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::ResourceExt;
use serde::Serialize;
use serde_json::Value;

pub use budget::budget;
pub use config::config_map_name;
pub use pod::{config_in, image};
pub use stateful_set::{claim_of, size, stateful_set};
pub use template::{placement, template, template_of};

/// The label of StatefulSets and pods with the name of their template.
pub const LABEL_TEMPLATE: &str = "dynamo-k8s.io/template";
/// The annotation of pods with a hash of what the spec asked of their machines. It is missing if that was nothing.
pub const ANNOTATION_PLACEMENT: &str = "dynamo-k8s.io/placement";
/// The label that distinguishes the nodes' Service from the clients'.
pub const LABEL_SERVICE: &str = "dynamo-k8s.io/service";
/// The port for clients, which the operator uses, too.
pub const CLIENT_PORT: i32 = 7400;
/// The port for other nodes.
pub const PEER_PORT: i32 = 8400;
/// The HTTP port, for the kubelet and, without TLS, for Prometheus.
pub const HTTP_PORT: i32 = 9400;
/// The port of the DynamoDB API, if the spec turns it on.
pub const DYNAMODB_PORT: i32 = 8000;
/// The name of the node's container. A webhook may put other containers before it.
pub const CONTAINER: &str = "node";
/// The name of the claim template. Claims are called `data-POD`.
pub const DATA: &str = "data";
/// The entry of the Secret `<cluster>-secret` with the key that seals contexts.
pub const CONTEXT_KEY: &str = "secret";
/// The entry of the ConfigMap `<cluster>-trust` with the authorities of nodes and clients, the signing one first.
pub const TRUST_KEY: &str = "ca.crt";
/// The entry of the same ConfigMap with the authorities of the signer's port.
pub const SIGNER_TRUST_KEY: &str = "signer.crt";
/// The audience of the token that a node shows to the signer.
pub const AUDIENCE: &str = "dynamo-operator";

/// A zone, with everything that was decided about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedZone {
    /// Its name, as it appears in the names of objects.
    pub name: String,
    /// The value of its machines' zone label. `None`: its pods may run on any machine.
    pub label_value: Option<String>,
    /// Whether its pods run only on these machines. They do not as long as one of them has a volume outside of the
    /// zone.
    pub is_tied: bool,
    /// The weight of each of its nodes.
    pub weight: u32,
    /// The size of each volume.
    pub storage_bytes: u64,
    /// The storage class of its volumes. `None`: the default class.
    pub storage_class: Option<String>,
    /// The number of the pod through which new nodes find the cluster.
    pub seed: u32,
}

/// The release that an operator deploys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// The repository of the nodes' images, without a tag.
    pub image_repository: String,
    /// The release of nodes whose spec names none. This is the operator's release at the time when the cluster was
    /// founded, not that of the present operator.
    pub version: String,
    /// The `https://` address of the signer.
    pub signer_url: String,
    /// The namespace of the operator's pods.
    pub namespace: String,
}

impl Release {
    /// The nodes' image for a spec.
    pub fn image(&self, spec: &dynamo_crd::DynamoClusterSpec) -> String {
        let version = spec.version.as_ref().unwrap_or(&self.version);
        spec.image.clone().unwrap_or_else(|| format!("{}:{version}", self.image_repository))
    }
}

/// What a cluster's objects are rendered from.
#[derive(Debug, Clone, Copy)]
pub struct RenderInputs<'a> {
    /// The cluster whose spec is rendered.
    pub cluster: &'a DynamoCluster,
    /// The nodes' name for their cluster (`cluster.name`). It is on their disks and in their certificates, so it is
    /// decided at the founding and recorded with the founders. A resource that is created again for the same volumes
    /// has another uid, but keeps this name.
    pub name: &'a str,
    /// Each gets one StatefulSet.
    pub zones: &'a [PlacedZone],
    /// The members of the first ring.
    pub founders: &'a Founders,
    /// The release that this operator deploys.
    pub release: &'a Release,
    /// Whether the API server knows the Prometheus operator's ServiceMonitor.
    pub service_monitors: bool,
    /// Whether the API server knows a Service's `trafficDistribution`.
    pub traffic_distribution: bool,
    /// Whether the cluster is closed to clients until a backup is restored.
    pub restoring: bool,
}

/// A kind of object that needs no decision, and is deleted when it is not wanted any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The nodes' configuration, and their seeds.
    ConfigMap,
    /// The nodes' identity in Kubernetes.
    ServiceAccount,
    /// The addresses by which nodes and clients find nodes.
    Service,
    /// The rules for who may reach which port.
    NetworkPolicy,
    /// The target for the Prometheus operator.
    ServiceMonitor,
}

impl Kind {
    /// All kinds. Those that others refer to come first.
    pub const ALL: [Kind; 5] =
        [Kind::ConfigMap, Kind::ServiceAccount, Kind::Service, Kind::NetworkPolicy, Kind::ServiceMonitor];
}

/// An object as it should be.
#[derive(Debug, Clone, PartialEq)]
pub struct Rendered {
    /// Its kind in Kubernetes.
    pub kind: Kind,
    /// Its name, in the cluster's namespace.
    pub name: String,
    /// The whole object.
    pub object: Value,
}

impl Rendered {
    fn new(kind: Kind, object: impl Serialize) -> Rendered {
        let object = serde_json::to_value(object).expect("objects of Kubernetes can be written");
        let name = object["metadata"]["name"].as_str().expect("an object has a name").to_owned();
        Rendered { kind, name, object }
    }
}

/// All objects of a cluster except its StatefulSets and its disruption budget, which the planner decides on.
pub fn objects(inputs: &RenderInputs<'_>) -> Vec<Rendered> {
    let mut objects = vec![
        Rendered::new(Kind::ConfigMap, config::config_map(inputs)),
        Rendered::new(Kind::ConfigMap, seeds::config_map(inputs)),
        Rendered::new(Kind::ServiceAccount, accounts::nodes(inputs)),
        Rendered::new(Kind::Service, services::nodes(inputs)),
        Rendered::new(Kind::Service, services::clients(inputs)),
    ];
    objects.extend(services::dynamodb(inputs).map(|service| Rendered::new(Kind::Service, service)));
    if inputs.cluster.spec.network_policies {
        objects.push(Rendered::new(Kind::NetworkPolicy, network::policy(inputs)));
    }
    if inputs.cluster.spec.service_monitor && inputs.service_monitors {
        objects.push(Rendered {
            kind: Kind::ServiceMonitor,
            name: inputs.resource(),
            object: monitor::monitor(inputs),
        });
    }
    objects
}

impl RenderInputs<'_> {
    /// The resource's name.
    fn resource(&self) -> String {
        self.cluster.name_any()
    }

    fn namespace(&self) -> String {
        self.cluster.namespace().unwrap_or_default()
    }

    fn dynamodb_port(&self) -> Option<i32> {
        self.cluster.spec.dynamodb.as_ref().map(|_| DYNAMODB_PORT)
    }

    /// The metadata of an object that belongs to the cluster.
    fn metadata(&self, name: String) -> ObjectMeta {
        ObjectMeta {
            name: Some(name),
            namespace: self.cluster.namespace(),
            labels: Some(names::labels(&self.resource())),
            owner_references: Some(vec![owner(self.cluster)]),
            ..ObjectMeta::default()
        }
    }
}

/// The owner reference by which an object is deleted with its cluster. It does not block the deletion of the cluster,
/// which would need a right on the resource's finalizers.
pub fn owner(cluster: &DynamoCluster) -> OwnerReference {
    OwnerReference {
        api_version: format!("{GROUP}/{VERSION}"),
        kind: "DynamoCluster".to_owned(),
        name: cluster.name_any(),
        uid: cluster.uid().unwrap_or_default(),
        controller: Some(true),
        block_owner_deletion: None,
    }
}
