//! The section `tls`: the mode, the files, and client authentication (docs/operating/SECURITY.md).

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{Config, check::Problems};

/// Whether the node uses TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TlsMode {
    /// No TLS. Any client that reaches the ports can read and write.
    Plaintext,
    /// TLS for peers and clients. The node refuses plaintext.
    Tls,
}

/// How a client authenticates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientAuth {
    /// It does not. Any client can read and write.
    None,
    /// By a certificate for a client, an administrator or a node of this cluster.
    Certificate,
    /// By a bearer token, or by a certificate.
    Token,
}

/// TLS.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct TlsConfig {
    /// Whether the node uses TLS. Plaintext has to be chosen explicitly.
    pub mode: Option<TlsMode>,
    /// PEM: this node's certificate and its chain.
    pub certificate_file: Option<PathBuf>,
    /// PEM: its key.
    pub key_file: Option<PathBuf>,
    /// PEM: the authorities that are trusted, for peers and clients.
    pub trust_file: Option<PathBuf>,
    /// How clients authenticate.
    pub client_auth: ClientAuth,
    /// Files of tokens, one a line; each file's name begins with what they may do.
    pub tokens_dir: Option<PathBuf>,
    /// Where the node has its certificate signed, in place of the two files.
    pub signer_url: Option<String>,
    /// PEM: the authorities that the signer's certificate is verified against.
    pub signer_trust_file: Option<PathBuf>,
    /// The token with which this node authenticates to the signer.
    pub signer_token_file: Option<PathBuf>,
    /// Milliseconds between checks for changed files.
    pub reload_ms: u64,
}

impl Default for TlsConfig {
    fn default() -> Self {
        Self {
            mode: None,
            certificate_file: None,
            key_file: None,
            trust_file: None,
            client_auth: ClientAuth::Certificate,
            tokens_dir: None,
            signer_url: None,
            signer_trust_file: None,
            signer_token_file: None,
            reload_ms: 5000,
        }
    }
}

impl TlsConfig {
    /// The keys that name a path or URL, and whether each is set.
    fn given(&self) -> [(&'static str, bool); 7] {
        [
            ("tls.certificate_file", self.certificate_file.is_some()),
            ("tls.key_file", self.key_file.is_some()),
            ("tls.trust_file", self.trust_file.is_some()),
            ("tls.tokens_dir", self.tokens_dir.is_some()),
            ("tls.signer_url", self.signer_url.is_some()),
            ("tls.signer_trust_file", self.signer_trust_file.is_some()),
            ("tls.signer_token_file", self.signer_token_file.is_some()),
        ]
    }
}

impl Config {
    pub(super) fn check_tls(&self, problems: &mut Problems) {
        let tls = &self.tls;
        let mode =
            "say tls or plaintext. With plaintext, any client that reaches the ports can read and write all data";
        problems.require(tls.mode.is_some(), "tls.mode", mode);
        let Some(mode) = tls.mode else { return };
        if mode == TlsMode::Plaintext {
            // A user who names TLS files expects protection.
            if let Some((key, _)) = tls.given().into_iter().find(|(_, given)| *given) {
                let text = format!("is plaintext, and {key} is given: say tls here, or leave that out");
                problems.add("tls.mode", text);
            }
            return;
        }
        problems.require(tls.trust_file.is_some(), "tls.trust_file", "say whose certificates are trusted");
        // A peer's id is checked by the names in its certificate, and is made of the founding name.
        let renamed = "not with tls.mode: tls, where no node would take another's certificate: leave it out";
        problems.require(self.cluster.founding_name() == self.cluster.name, "cluster.founded_as", renamed);
        match &tls.signer_url {
            None => {
                let text = "give this node's certificate, or the address of a signer (tls.signer_url)";
                problems.require(tls.certificate_file.is_some(), "tls.certificate_file", text);
                problems.require(
                    tls.key_file.is_some(),
                    "tls.key_file",
                    "say where the key of this node's certificate is",
                );
            }
            Some(url) => {
                let own = "the node makes its key and certificate itself, with tls.signer_url: leave the key out";
                problems.require(tls.certificate_file.is_none(), "tls.certificate_file", own);
                problems.require(tls.key_file.is_none(), "tls.key_file", own);
                let text = format!("{url:?} is no address like https://signer.example:8443/sign");
                problems.require(url.starts_with("https://"), "tls.signer_url", text);
                let trust = "give the authorities that issue the signer's certificate";
                problems.require(tls.signer_trust_file.is_some(), "tls.signer_trust_file", trust);
                let token = "give the file of the token that identifies this node to the signer";
                problems.require(tls.signer_token_file.is_some(), "tls.signer_token_file", token);
            }
        }
        let tokens = "with tls.client_auth: token, say where the files of tokens are";
        let has_tokens = tls.client_auth != ClientAuth::Token || tls.tokens_dir.is_some();
        problems.require(has_tokens, "tls.tokens_dir", tokens);
        let unused = "certificate accepts no tokens, but tls.tokens_dir is given: say token here, which also accepts \
            certificates, or remove tls.tokens_dir";
        let has_use = tls.client_auth != ClientAuth::Certificate || tls.tokens_dir.is_none();
        problems.require(has_use, "tls.client_auth", unused);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(change: impl FnOnce(&mut TlsConfig)) -> Vec<&'static str> {
        let mut config =
            Config { tls: TlsConfig { mode: Some(TlsMode::Tls), ..TlsConfig::default() }, ..Config::default() };
        change(&mut config.tls);
        let all = config.problems();
        all.iter().map(|problem| problem.key).filter(|key| key.starts_with("tls.")).collect()
    }

    #[test]
    fn a_cluster_that_has_another_name_now_speaks_no_tls() {
        let mut config = Config::default();
        config.cluster.founded_as = Some("its first name".into());
        for (mode, is_refused) in [(TlsMode::Plaintext, false), (TlsMode::Tls, true)] {
            config.tls.mode = Some(mode);
            let refused = config.problems().iter().any(|problem| problem.key == "cluster.founded_as");
            assert_eq!(refused, is_refused, "{mode:?}");
        }
    }

    fn with_files(tls: &mut TlsConfig) {
        tls.trust_file = Some("/t".into());
        tls.certificate_file = Some("/c".into());
        tls.key_file = Some("/k".into());
    }

    fn with_signer(tls: &mut TlsConfig) {
        tls.trust_file = Some("/t".into());
        tls.signer_url = Some("https://signer:1/sign".into());
        tls.signer_trust_file = Some("/s".into());
        tls.signer_token_file = Some("/n".into());
    }

    #[test]
    fn what_is_complete_is_taken_and_what_is_missing_is_named() {
        assert_eq!(problems(with_files), [""; 0]);
        assert_eq!(problems(with_signer), [""; 0]);
        assert_eq!(problems(|_| ()), ["tls.trust_file", "tls.certificate_file", "tls.key_file"]);
        let both = problems(|tls| {
            with_files(tls);
            with_signer(tls);
        });
        assert_eq!(both, ["tls.certificate_file", "tls.key_file"]);
        let plain_signer = problems(|tls| {
            with_signer(tls);
            tls.signer_url = Some("http://signer:1/sign".into());
        });
        assert_eq!(plain_signer, ["tls.signer_url"]);
        let no_tokens = problems(|tls| {
            with_files(tls);
            tls.client_auth = ClientAuth::Token;
        });
        assert_eq!(no_tokens, ["tls.tokens_dir"]);
        for (auth, wrong) in [
            (ClientAuth::Certificate, vec!["tls.client_auth"]),
            (ClientAuth::None, vec![]),
            (ClientAuth::Token, vec![]),
        ] {
            let with_tokens = problems(|tls| {
                with_files(tls);
                tls.client_auth = auth;
                tls.tokens_dir = Some("/tokens".into());
            });
            assert_eq!(with_tokens, wrong, "{auth:?}");
        }
    }

    #[test]
    fn nobody_gets_plaintext_by_saying_nothing() {
        assert_eq!(problems(|tls| tls.mode = None), ["tls.mode"]);
        assert_eq!(problems(|tls| tls.mode = Some(TlsMode::Plaintext)), [""; 0]);
    }

    #[test]
    fn who_names_files_and_says_plaintext_is_told_so() {
        for (key, _) in TlsConfig::default().given() {
            let (_, name) = key.split_once('.').unwrap();
            let config: Config = super::super::from_yaml(&format!("tls: {{mode: plaintext, {name}: /x}}")).unwrap();
            let found = config.problems().into_iter().find(|problem| problem.key == "tls.mode").unwrap();
            assert!(found.text.contains(key), "{found}");
        }
    }
}
