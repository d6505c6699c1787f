//! The resource's settings for the DynamoDB API.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

const ORIGIN: &str = r"^(\*|[A-Za-z0-9+.-]+://[A-Za-z0-9.:_\[\]-]+)$";

/// The access keys, the certificate and the other settings of the DynamoDB API.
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
    /// The origins of the web pages that may call the API from a browser, such as `https://shop.example`, or `*` for
    /// all. The pages still need an access key. Default: none. Changing the list restarts the nodes. It needs release
    /// 0.3.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(max = 300), regex(pattern = ORIGIN)))]
    pub allowed_origins: Option<Vec<String>>,
    /// Declares that the storage class encrypts the volumes. Only then does DescribeTable show the server-side
    /// encryption that a table was given. The nodes themselves encrypt nothing. Default: false. Changing it restarts
    /// them. It needs release 0.3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volumes_encrypted: Option<bool>,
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

fn one_key() -> Vec<String> {
    vec!["key1".to_owned()]
}
