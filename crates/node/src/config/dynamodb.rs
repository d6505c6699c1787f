//! The section `dynamodb`: the port of the DynamoDB API, its credentials and its limits (docs/using/DYNAMODB.md).

use std::path::PathBuf;

use dynamo_dynamodb_server::{DEFAULT_ACCOUNT, Declarations, TableLimits};
use dynamo_table_layer::streams::StreamLimits;
use serde::{Deserialize, Serialize};

use super::check::Problems;

/// How clients of the DynamoDB API authenticate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DynamoDbAuth {
    /// They sign each request with an access key from `keys_dir`.
    Keys,
    /// They do not. Any access key has all rights.
    None,
}

/// The DynamoDB API. The section names files and holds no secret itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct DynamoDbConfig {
    /// Where the node serves it, host:port. Without an address the API is off.
    pub listen: Option<String>,
    /// How clients authenticate.
    pub auth: DynamoDbAuth,
    /// Files of access keys.
    pub keys_dir: Option<PathBuf>,
    /// In plaintext with access keys: gives the tables to each caller of the clients' port, such as a backup.
    pub open_client_port: bool,
    /// PEM: a certificate and its chain for this port, in place of the node's.
    pub certificate_file: Option<PathBuf>,
    /// PEM: its key.
    pub key_file: Option<PathBuf>,
    /// MiB for requests and their responses. 0 derives it from the memory limit.
    pub memory_mib: u64,
    /// Connections; one more is closed at once. 0 derives it from the memory limit.
    pub connections: usize,
    /// Milliseconds that a connection may take to send the headers of its next request.
    pub idle_ms: u64,
    /// Milliseconds that a client may take to send a request's body, and again to read the response.
    pub transfer_ms: u64,
    /// Milliseconds after which a connection ends with its next response. Each gets between half and all of them.
    pub max_age_ms: u64,
    /// Milliseconds without a call after which `prestop` takes it that load balancers have turned away.
    pub quiet_ms: u64,
    /// The origins of the web pages that may call the API from a browser.
    pub allowed_origins: Vec<String>,
    /// The 12 digits of the account in ARNs. Calls with the ARN of another account are refused.
    pub account: String,
    /// Declares that the volumes are encrypted. Otherwise a table that asks for encryption is refused.
    pub volumes_encrypted: bool,
    /// Makes tables accept and show a `KMSMasterKeyId`, which encrypts nothing. For a cluster that stands in for AWS.
    pub accept_kms_keys: bool,
    /// Milliseconds after which a stream's shard with records is closed.
    pub stream_shard_ms: u64,
    /// Milliseconds for which streams keep their records.
    pub stream_retention_ms: u64,
    /// Milliseconds for which they keep them at least. Below the retention, deletions on full disks cost records.
    pub stream_retention_min_ms: u64,
    /// Makes global indexes and streams show each acknowledged write at once. Each read of them asks all partitions.
    pub deliver_before_reads: bool,
    /// Makes `CreateTable` drop the definitions of attributes that are no key. AWS refuses them.
    pub allow_unused_attributes: bool,
    /// Without access keys: the folders in S3 that any client may export to and import from.
    pub open_s3_folders: Vec<String>,
    /// Which throughput in a table's definition limits the table.
    pub table_limits: TableLimits,
    /// Milliseconds for which an unused limit of a key or a table saves up its units.
    pub burst_ms: u64,
}

impl Default for DynamoDbConfig {
    fn default() -> Self {
        Self {
            listen: None,
            auth: DynamoDbAuth::Keys,
            keys_dir: None,
            open_client_port: false,
            certificate_file: None,
            key_file: None,
            memory_mib: 0,
            connections: 0,
            idle_ms: 120_000,
            transfer_ms: 30_000,
            max_age_ms: 60_000,
            quiet_ms: 5000,
            allowed_origins: Vec::new(),
            account: DEFAULT_ACCOUNT.to_owned(),
            volumes_encrypted: false,
            accept_kms_keys: false,
            stream_shard_ms: StreamLimits::default().shard_ms,
            stream_retention_ms: StreamLimits::default().retention_ms,
            stream_retention_min_ms: StreamLimits::default().retention_min_ms,
            deliver_before_reads: false,
            allow_unused_attributes: false,
            open_s3_folders: Vec::new(),
            table_limits: TableLimits::default(),
            burst_ms: 1000,
        }
    }
}

impl DynamoDbConfig {
    /// The limits of streams. They apply also to a node without the port.
    pub fn stream_limits(&self) -> StreamLimits {
        StreamLimits {
            shard_ms: self.stream_shard_ms,
            retention_ms: self.stream_retention_ms,
            retention_min_ms: self.stream_retention_min_ms,
            ..Default::default()
        }
    }

    /// What the API takes from the owner's word. It applies also to a node without the port.
    pub fn declarations(&self) -> Declarations {
        Declarations {
            account: self.account.clone(),
            volumes_encrypted: self.volumes_encrypted,
            accept_kms_keys: self.accept_kms_keys,
        }
    }

    pub(super) fn check(&self, problems: &mut Problems) {
        let is_account = self.account.len() == 12 && self.account.bytes().all(|byte| byte.is_ascii_digit());
        problems.require(
            is_account,
            "dynamodb.account",
            "write the account's 12 digits in quotes, such as \"123456789012\"",
        );
        let Some(listen) = &self.listen else { return };
        problems.require_address("dynamodb.listen", listen, "[::]:8000 or 127.0.0.1:8000");
        match self.auth {
            DynamoDbAuth::Keys => problems.require(
                self.keys_dir.is_some(),
                "dynamodb.keys_dir",
                "say where the files of access keys are. Or set dynamodb.auth to none: then any client that reaches \
                 the port can read, write and delete all tables",
            ),
            DynamoDbAuth::None => problems.require(
                self.keys_dir.is_none(),
                "dynamodb.auth",
                "none checks no access keys, but dynamodb.keys_dir is given: say keys here, or leave that out",
            ),
        }
        let certificate = self.certificate_file.is_some();
        let key = self.key_file.is_some();
        problems.require(key || !certificate, "dynamodb.key_file", "give the key of dynamodb.certificate_file");
        problems.require(certificate || !key, "dynamodb.certificate_file", "give the certificate of dynamodb.key_file");
        for origin in &self.allowed_origins {
            let (is_valid, advice) = match origin.as_str() {
                "*" => {
                    (self.auth == DynamoDbAuth::Keys, "needs access keys, or every web page could change all tables")
                }
                _ => (is_origin(origin), "is no origin: write it as http://localhost:3000, without a path"),
            };
            problems.require(is_valid, "dynamodb.allowed_origins", format!("{origin:?} {advice}"));
        }
    }
}

/// Whether the text has the form `scheme://host` or `scheme://host:port`.
fn is_origin(text: &str) -> bool {
    let is_made_of = |part: &str, signs: &str| {
        !part.is_empty() && part.chars().all(|letter| letter.is_ascii_alphanumeric() || signs.contains(letter))
    };
    text.split_once("://").is_some_and(|(scheme, host)| is_made_of(scheme, "+.-") && is_made_of(host, ".:_-[]"))
}

#[cfg(test)]
mod tests {
    use crate::{
        cgroup_limits::Machine,
        config::{Config, from_yaml},
    };

    fn config(section: &str) -> Config {
        from_yaml(&format!("dynamodb: {{{section}}}")).unwrap()
    }

    #[test]
    fn a_port_needs_keys_or_the_explicit_choice_to_have_none() {
        for (section, wrong) in [
            ("", None),
            ("listen: 'a:1'", Some("keys_dir")),
            ("listen: 'a:1', keys_dir: /k", None),
            ("listen: 'a:1', auth: none", None),
            ("listen: 'a:1', auth: none, keys_dir: /k", Some("auth")),
            ("listen: 'a:1', auth: none, certificate_file: /c", Some("key_file")),
            ("listen: 'a:1', auth: none, key_file: /c", Some("certificate_file")),
            ("listen: 'a:1', auth: none, allowed_origins: ['https://a.example', 'http://[::1]:3000']", None),
            ("listen: 'a:1', auth: none, allowed_origins: ['https://a.example/']", Some("allowed_origins")),
            ("listen: 'a:1', auth: none, allowed_origins: ['localhost:3000']", Some("allowed_origins")),
            ("listen: 'a:1', auth: none, allowed_origins: ['null']", Some("allowed_origins")),
            ("listen: 'a:1', auth: none, allowed_origins: ['*']", Some("allowed_origins")),
            ("listen: 'a:1', keys_dir: /k, allowed_origins: ['*']", None),
            ("account: '012345678901'", None),
            ("account: 123456789012", None),
            ("account: 1234-5678-9012", Some("account")),
            ("listen: 8000, auth: none", Some("listen")),
        ] {
            let problems = config(section).problems();
            assert_eq!(problems.iter().find_map(|problem| problem.key.strip_prefix("dynamodb.")), wrong, "{section}");
        }
    }

    #[test]
    fn the_section_is_sized_only_if_it_is_used() {
        for (section, sizes) in [("", (0, 0)), ("listen: 'a:1'", (128, 1024))] {
            let mut config = config(section);
            config.fit(&Machine { memory: Some(512 << 20), ..Machine::default() });
            assert_eq!((config.dynamodb.memory_mib, config.dynamodb.connections), sizes);
        }
    }
}
