//! The section `dynamodb`: the port of the DynamoDB API, its credentials and its limits (docs/using/DYNAMODB.md).

use std::path::PathBuf;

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
    /// PEM: a certificate and its chain for this port, in place of the node's.
    pub certificate_file: Option<PathBuf>,
    /// PEM: its key.
    pub key_file: Option<PathBuf>,
    /// MiB for requests and their answers. 0 derives it from the memory limit.
    pub memory_mib: u64,
    /// Connections; one more is closed at once. 0 derives it from the memory limit.
    pub connections: usize,
    /// Milliseconds that a connection may take to send the headers of its next request.
    pub idle_ms: u64,
    /// Milliseconds that a client may take to send a request's body, and again to read the answer.
    pub transfer_ms: u64,
}

impl Default for DynamoDbConfig {
    fn default() -> Self {
        Self {
            listen: None,
            auth: DynamoDbAuth::Keys,
            keys_dir: None,
            certificate_file: None,
            key_file: None,
            memory_mib: 0,
            connections: 0,
            idle_ms: 120_000,
            transfer_ms: 30_000,
        }
    }
}

impl DynamoDbConfig {
    pub(super) fn check(&self, found: &mut Problems) {
        let Some(listen) = &self.listen else { return };
        found.demand_address("dynamodb.listen", listen, "[::]:8000 or 127.0.0.1:8000");
        match self.auth {
            DynamoDbAuth::Keys => found.demand(
                self.keys_dir.is_some(),
                "dynamodb.keys_dir",
                "say where the files of access keys are. Or set dynamodb.auth to none: then any client that reaches \
                 the port can read, write and delete all tables",
            ),
            DynamoDbAuth::None => found.demand(
                self.keys_dir.is_none(),
                "dynamodb.auth",
                "none checks no access keys, but dynamodb.keys_dir is given: say keys here, or leave that out",
            ),
        }
        let (certificate, key) = (self.certificate_file.is_some(), self.key_file.is_some());
        found.demand(key || !certificate, "dynamodb.key_file", "give the key of dynamodb.certificate_file");
        found.demand(certificate || !key, "dynamodb.certificate_file", "give the certificate of dynamodb.key_file");
    }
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
            ("listen: 8000, auth: none", Some("listen")),
        ] {
            let problems = config(section).problems();
            assert_eq!(problems.iter().find_map(|problem| problem.key.strip_prefix("dynamodb.")), wrong, "{section}");
        }
    }

    #[test]
    fn the_section_is_sized_and_printed_only_if_it_is_used() {
        for (section, sizes) in [("", (0, 0)), ("listen: 'a:1'", (128, 1024))] {
            let mut config = config(section);
            config.fit(&Machine { memory: Some(512 << 20), ..Machine::default() });
            assert_eq!((config.dynamodb.memory_mib, config.dynamodb.connections), sizes);
            assert_eq!(config.to_yaml().contains("dynamodb"), !section.is_empty());
        }
    }
}
