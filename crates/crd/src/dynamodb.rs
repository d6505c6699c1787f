//! The resource's settings for the DynamoDB API.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// The access keys and the certificate of the DynamoDB API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DynamoDb {
    /// The ids of the access keys that the operator generates: none, one, or two during a rotation. An id has 1 to 63
    /// letters and digits. Default: `[key1]`. These keys have all rights to all tables. The first one is in the Secret
    /// CLUSTER-connection. Removing an id revokes its key. Changing the list restarts no node.
    #[serde(default = "one_key")]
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
}

fn one_key() -> Vec<String> {
    vec!["key1".to_owned()]
}
