//! The resource's settings for the DynamoDB API.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ServiceType, declared::Grant, rules};

const ORIGIN: &str = r"^(\*|[A-Za-z0-9+.-]+://[A-Za-z0-9.:_\[\]-]+)$";

/// The access keys, the certificate and the other settings of the DynamoDB API.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::PREFIXES_DIFFER)]
pub struct DynamoDb {
    /// The ids of the access keys that the operator generates: none, one, or two during a rotation. An id has 1 to 63
    /// letters and digits. Default: `[key1]`. These keys have all rights to all tables. The first one is in the Secret
    /// CLUSTER-admin-key. Removing an id revokes its key. Changing the list restarts no node.
    #[serde(default = "default_generated_keys")]
    #[schemars(length(max = 2), inner(length(min = 1, max = 63), regex(pattern = "^[A-Za-z0-9]+$")))]
    pub generated_keys: Vec<String>,
    /// A Secret in this namespace with your own access keys, and the tables that each may use. Each entry is a key file
    /// as in docs/using/DYNAMODB.md. Nodes load changes of the Secret without a restart. Changing the name restarts
    /// them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub keys_secret_name: Option<String>,
    /// A Secret in this namespace with a `tls.crt` and a `tls.key` for this port. Default: the node's certificate, or
    /// no TLS with tls.mode `Plaintext`. Nodes load changes of the Secret without a restart. Changing the name restarts
    /// them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub certificate_secret_name: Option<String>,
    /// The origins of the web pages that may call the API from a browser, such as `https://shop.example`, or `*` for
    /// all. The pages still need an access key. Default: none. Changing the list restarts the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(max = 300), regex(pattern = ORIGIN)))]
    pub allowed_origins: Option<Vec<String>>,
    /// The 12 digits of the account in the cluster's ARNs, as a string. A call with the ARN of another account is
    /// refused. Default: `000000000000`. Changing it restarts the nodes. It needs release 0.6.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 12), regex(pattern = "^[0-9]{12}$"))]
    pub account: Option<String>,
    /// Declares that the storage class encrypts the volumes. Only then can a table ask for server-side encryption. The
    /// nodes themselves encrypt nothing. Default: false. Changing it restarts them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volumes_encrypted: Option<bool>,
    /// Which throughput in a table's definition limits the table: `OnDemand` for its OnDemandThroughput, `All` for its
    /// ProvisionedThroughput too, or `Ignore` for none. Default: `OnDemand`, but `Ignore` for nodes of release 0.5.
    /// Changing it restarts the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table_limits: Option<TableLimits>,
    /// A further Service, CLUSTER-dynamodb, with only the port of this API. Use it to reach the API from outside
    /// without exposing the gRPC port. Changing it restarts no node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<DynamoDbService>,
    /// Who may reach the port of this API, as a NetworkPolicy's `from`. The cluster's triggers and the granted
    /// namespaces always may. Default: the pods of this namespace, or all if a Service of type `NodePort` or
    /// `LoadBalancer` has this port.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub allow_from: Option<Vec<NetworkPolicyPeer>>,
    /// The other namespaces that may declare tables, roles, keys and triggers for this cluster. Removing a grant ends
    /// their access, and deletes no table. Changing the list restarts no node. It needs release 0.6.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["namespace".into()]))]
    pub grants: Vec<Grant>,
}

/// Which throughput limits a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TableLimits {
    /// None.
    Ignore,
    /// The OnDemandThroughput of a table that pays per request.
    OnDemand,
    /// That, and the ProvisionedThroughput of all other tables.
    All,
}

/// The Service that has only the port of the DynamoDB API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::NODE_PORT_NEEDS_ITS_TYPE, validation = rules::RANGES_NEED_A_LOAD_BALANCER)]
pub struct DynamoDbService {
    /// The type of the Service: `ClusterIP` (the default), `NodePort` or `LoadBalancer`.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// Annotations of the Service, for a load balancer's controller for instance.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
    /// The port on each Kubernetes node. Default: Kubernetes chooses one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub node_port: Option<u16>,
    /// With type `LoadBalancer`: the networks that may connect, such as 203.0.113.0/24. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 49), regex(pattern = "^[0-9a-f.:]+/[0-9]{1,3}$")))]
    pub load_balancer_source_ranges: Vec<String>,
}

impl DynamoDb {
    /// The allowed origins, if there are any.
    pub fn origins(&self) -> Option<&[String]> {
        self.allowed_origins.as_deref().filter(|origins| !origins.is_empty())
    }

    /// `Some(true)` if the volumes are declared as encrypted, and otherwise `None`.
    pub fn encryption(&self) -> Option<bool> {
        self.volumes_encrypted.filter(|encrypted| *encrypted)
    }
}

fn default_generated_keys() -> Vec<String> {
    vec!["key1".to_owned()]
}
