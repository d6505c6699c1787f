//! The resource's settings for encryption and authentication.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules;

/// A host name, which may begin with a wildcard, or an IP address.
const HOST: &str = r"^((\*\.)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*|[0-9a-f]*:[0-9a-f:]+)$";

/// TLS settings. Nodes authenticate each other with certificates, and present them to clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = rules::SECRET_IS_NAMED,
    validation = rules::SECRET_IS_FOR_MODE_SECRET,
    validation = rules::TOKENS_NEED_TLS,
    validation = rules::TOKENS_ARE_NAMED,
    validation = rules::TOKENS_ARE_FOR_MODE_TOKEN,
    validation = rules::CA_OUTLIVES_CERTIFICATES,
    validation = rules::CLIENTS_NEED_THE_OPERATORS_CA,
    validation = rules::NAMES_NEED_THE_OPERATORS_CA
)]
pub struct Tls {
    /// Where certificates come from. `OperatorCA` (the default): the operator runs a certificate authority for this
    /// cluster, and issues and renews a certificate for each node. `Secret`: from a Secret that you manage, for example
    /// with cert-manager. `Plaintext`: there is no TLS and there are no credentials, so it needs clients.anonymous. A
    /// cluster cannot change between plaintext and the other modes.
    #[serde(default)]
    pub mode: TlsMode,
    /// With mode `Secret`: the Secret in this namespace with the `tls.crt`, `tls.key` and `ca.crt` that all nodes
    /// share. The certificate needs the URI of status.tls.nodesUri among its names, and must allow server and client
    /// authentication. Nodes load changes of the Secret without a restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,
    /// How clients authenticate. `Certificate` (the default): with a certificate from the authority that the nodes
    /// trust. `Token`: with a token from tokensSecretName, or with a certificate. `None`, the default of release 0.5,
    /// needs clients.anonymous. Changing it restarts the nodes.
    #[serde(default)]
    pub client_auth: ClientAuth,
    /// With clientAuth `Token`: the Secret in this namespace that holds the tokens, one a line. Its keys name the
    /// rights, and each is optional: `read`, `client` (read and write), `list` (read and list keys), `backup` (also
    /// export and back up), `restore` (also write and restore), `admin` (everything), `link` (another region) and
    /// `metrics` (read metrics only). A key may also name the tokens' owner, as in `client.shop`. You can add and
    /// remove tokens without a restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub tokens_secret_name: Option<String>,
    /// With mode `OperatorCA`: how many days a node's certificate is valid. It is renewed after two thirds of that
    /// time, without a restart. 2 to 3650, default 90. With the default, nodes can still restart after the operator has
    /// been down for 30 days.
    #[serde(default = "default_certificate_days")]
    #[schemars(range(min = 2, max = 3650))]
    pub certificate_days: u32,
    /// With mode `OperatorCA`: how many days the certificate authority is valid. The operator replaces it after two
    /// thirds of that time, in steps and without a restart. 4 to 36500, at least twice certificateDays, default 3650.
    #[serde(default = "default_ca_days")]
    #[schemars(range(min = 4, max = 36500))]
    pub ca_days: u32,
    /// With mode `OperatorCA`: clients that get a certificate, up to 64. The operator writes the certificate, its key,
    /// the nodes' authorities and the endpoint into the Secret CLUSTER-client-NAME. It renews the certificate after two
    /// thirds of certificateDays. If you remove a client, the operator deletes its Secret. Copies of the certificate
    /// stay valid until they expire. Two clients need no entry: `default` with the role `client`, and `kubectl` with
    /// the role `admin`, for the plugin.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub clients: Vec<TlsClient>,
    /// With mode `OperatorCA`: further host names and IP addresses for the nodes' certificates, up to 32, such as those
    /// of a load balancer. Nodes get new certificates within three minutes, without a restart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253), regex(pattern = HOST)))]
    pub extra_names: Vec<String>,
}

/// A client that gets a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TlsClient {
    /// Its name, which is part of its Secret's: 1 to 63 characters a-z, 0-9 and -, no - at either end.
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// What it may do. `client` (the default): read and write. `admin`: make buckets and change the ring, too.
    /// `backup`: read, list keys, export and back up. `restore`: that, and also write, import and restore. `link`:
    /// speak for another region, about the tables that are replicated. `metrics`: read metrics only.
    #[serde(default)]
    pub role: ClientRole,
}

/// What a client may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ClientRole {
    /// Read and write.
    #[default]
    Client,
    /// Make buckets and change the ring, too.
    Admin,
    /// Read, list keys, export and back up.
    Backup,
    /// Write, import and restore, too.
    Restore,
    /// Speak for another region.
    Link,
    /// Read metrics only.
    Metrics,
}

impl ClientRole {
    /// The role's name in certificates and token files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Admin => "admin",
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::Link => "link",
            Self::Metrics => "metrics",
        }
    }
}

/// Where certificates come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub enum TlsMode {
    /// From an authority of the operator's, one for each cluster.
    #[default]
    OperatorCA,
    /// From a Secret that the user manages.
    Secret,
    /// There are none. (Not called `Off`: YAML reads that as false.)
    Plaintext,
}

/// How clients authenticate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub enum ClientAuth {
    /// They do not.
    None,
    /// A certificate.
    #[default]
    Certificate,
    /// A token, or a certificate.
    Token,
}

fn default_certificate_days() -> u32 {
    90
}

fn default_ca_days() -> u32 {
    3650
}

impl Default for Tls {
    fn default() -> Self {
        Self {
            mode: TlsMode::OperatorCA,
            secret_name: None,
            client_auth: ClientAuth::Certificate,
            tokens_secret_name: None,
            certificate_days: default_certificate_days(),
            ca_days: default_ca_days(),
            clients: vec![],
            extra_names: vec![],
        }
    }
}
