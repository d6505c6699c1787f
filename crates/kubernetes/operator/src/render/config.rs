//! The nodes' configuration: `node.yaml` in a ConfigMap that is named after the pod template.
//!
//! A pod that restarts before a rollout reaches it uses the StatefulSet's earlier revision, which refers to the earlier
//! ConfigMap. So each ConfigMap is immutable. The operator deletes it once no revision and no pod refers to it.

use std::collections::BTreeMap;

use dynamo_crd::{ClientAuth, Durability, TlsMode, names};
use k8s_openapi::api::core::v1::ConfigMap;
use serde::Serialize;

use super::{CLIENT_PORT, DYNAMODB_PORT, PEER_PORT, RenderInputs, SIGNER_TRUST_KEY, TRUST_KEY, pod, template};

/// The file's key in the ConfigMap.
pub(super) const FILE: &str = "node.yaml";

/// The name of a template's ConfigMap.
pub fn config_map_name(cluster: &str, template: &str) -> String {
    format!("{}-{template}", names::config(cluster))
}

pub(super) fn config_map(inputs: &RenderInputs<'_>) -> ConfigMap {
    let text = serde_yaml::to_string(&node(inputs)).expect("plain data can be written");
    ConfigMap {
        metadata: inputs.metadata(config_map_name(&inputs.resource(), &template(inputs))),
        data: Some(BTreeMap::from([(FILE.to_owned(), text)])),
        immutable: Some(true),
        ..ConfigMap::default()
    }
}

/// The configuration that all nodes share, in the order of docs/reference/CONFIGURATION.md. What differs from node to
/// node is in the pods' environment, and so is the key that seals contexts.
#[derive(Debug, Serialize)]
struct Node {
    cluster: Cluster,
    storage: Storage,
    tls: Tls,
    background: Background,
    log: Log,
    #[serde(skip_serializing_if = "Option::is_none")]
    dynamodb: Option<DynamoDb>,
}

#[derive(Debug, Serialize)]
struct Cluster {
    name: String,
    replication: u8,
    partitions: u32,
    members: Vec<Member>,
}

#[derive(Debug, Serialize)]
struct Member {
    name: String,
    zone: String,
    address: String,
    client_address: String,
}

#[derive(Debug, Serialize)]
struct Storage {
    durability: &'static str,
}

#[derive(Debug, Default, Serialize)]
struct Tls {
    mode: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trust_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_auth: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tokens_dir: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signer_url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signer_trust_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signer_token_file: Option<String>,
}

#[derive(Debug, Serialize)]
struct Background {
    p99_target_ms: u32,
}

#[derive(Debug, Serialize)]
struct Log {
    format: &'static str,
}

#[derive(Debug, Serialize)]
struct DynamoDb {
    listen: String,
    keys_dir: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    allowed_origins: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    volumes_encrypted: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    table_limits: Option<&'static str>,
    /// Nodes of release 0.5 refuse it.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
}

fn node(inputs: &RenderInputs<'_>) -> Node {
    let spec = &inputs.cluster.spec;
    Node {
        cluster: Cluster {
            name: inputs.name.to_owned(),
            replication: spec.replication.n,
            partitions: spec.partitions,
            members: founders(inputs),
        },
        storage: Storage { durability: durability(spec.durability) },
        tls: tls(inputs),
        background: Background { p99_target_ms: spec.slo.p99_ms },
        log: Log { format: "json" },
        dynamodb: spec.dynamodb.as_ref().map(dynamodb),
    }
}

/// The members of the first ring. All have the same weight there. The spec's weights may be edited, but the first
/// ring must not change, so other weights are applied by a ring change right after the founding.
fn founders(inputs: &RenderInputs<'_>) -> Vec<Member> {
    let mut members = Vec::new();
    for (zone, count) in &inputs.founders.zones {
        for ordinal in 0..*count {
            let pod = names::pod(&inputs.resource(), zone, ordinal);
            members.push(Member {
                address: inputs.address(&pod, PEER_PORT),
                client_address: inputs.address(&pod, CLIENT_PORT),
                name: pod,
                zone: zone.clone(),
            });
        }
    }
    members
}

fn tls(inputs: &RenderInputs<'_>) -> Tls {
    let tls = &inputs.cluster.spec.tls;
    let file = |folder: &str, name: &str| Some(format!("{folder}/{name}"));
    let own = match tls.mode {
        TlsMode::Plaintext => return Tls { mode: "plaintext", ..Tls::default() },
        TlsMode::OperatorCA => Tls {
            trust_file: file(pod::TRUST_DIR, TRUST_KEY),
            signer_url: Some(inputs.release.signer_url.clone()),
            signer_trust_file: file(pod::TRUST_DIR, SIGNER_TRUST_KEY),
            signer_token_file: file(pod::SIGNER_DIR, pod::TOKEN_FILE),
            ..Tls::default()
        },
        TlsMode::Secret => Tls {
            certificate_file: file(pod::CERTIFICATE_DIR, "tls.crt"),
            key_file: file(pod::CERTIFICATE_DIR, "tls.key"),
            trust_file: file(pod::CERTIFICATE_DIR, "ca.crt"),
            ..Tls::default()
        },
    };
    let client_auth = match inputs.cluster.spec.required_auth() {
        ClientAuth::None => "none",
        ClientAuth::Certificate => "certificate",
        ClientAuth::Token => "token",
    };
    let tokens_dir = tls.tokens_secret_name.as_ref().map(|_| pod::TOKENS_DIR.to_owned());
    Tls { mode: "tls", client_auth: Some(client_auth), tokens_dir, ..own }
}

fn dynamodb(wanted: &dynamo_crd::DynamoDb) -> DynamoDb {
    let folder = wanted.certificate_secret_name.as_ref().map(|_| pod::DYNAMODB_CERTIFICATE_DIR);
    DynamoDb {
        listen: format!("[::]:{DYNAMODB_PORT}"),
        keys_dir: pod::DYNAMODB_KEYS_DIR,
        certificate_file: folder.map(|folder| format!("{folder}/tls.crt")),
        key_file: folder.map(|folder| format!("{folder}/tls.key")),
        allowed_origins: wanted.origins().map(<[_]>::to_vec),
        volumes_encrypted: wanted.encryption(),
        table_limits: wanted.table_limits.map(|limits| match limits {
            dynamo_crd::TableLimits::Ignore => "ignore",
            dynamo_crd::TableLimits::OnDemand => "on-demand",
            dynamo_crd::TableLimits::All => "all",
        }),
        account: wanted.account.clone(),
    }
}

fn durability(durability: Durability) -> &'static str {
    match durability {
        Durability::Fsync => "fsync",
        Durability::OneFsync => "one-fsync",
        Durability::Interval => "interval",
    }
}

impl RenderInputs<'_> {
    /// The stable address of a pod, with its port.
    pub(super) fn address(&self, pod: &str, port: i32) -> String {
        format!("{}:{port}", names::host(&self.resource(), &self.namespace(), pod))
    }
}
