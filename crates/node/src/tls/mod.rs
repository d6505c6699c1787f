//! The node's TLS credentials. They are loaded from files, and loaded again when the files change
//! (docs/operating/SECURITY.md).
//!
//! An open connection keeps the credentials with which it was opened. New connections, in both directions, use those
//! that were loaded last. So no restart is needed for a new certificate, authority or token. If changed files can't be
//! used, the node reports that and keeps what it has.

mod callers;
mod signer;
mod stream;
mod tls_peer;
mod watch;

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, anyhow};
use arc_swap::ArcSwap;
use dynamo_admission::Right;
use dynamo_ring::NodeId;
use dynamo_tls::{ClientConfig, Connector, Dial, Files, Material, Name, Role, ServerConfig, Tokens, client, server};
use parking_lot::Mutex;
pub use signer::Signer;
pub use stream::Socket;
pub use tls_peer::{AcceptError, Acceptor, TlsPeer};
use tokio::sync::watch::Receiver;
pub use watch::watch;

use crate::{
    config::{Config, TlsConfig, TlsMode},
    system::clock::Clock,
};

/// Gossip spreads the text of a problem, so it is kept short.
const PROBLEM_CHARS_MAX: usize = 300;

/// The loaded credentials, and the files that they come from.
pub struct NodeTls {
    cluster: String,
    node_name: String,
    files: Files,
    settings: TlsConfig,
    loaded: ArcSwap<Loaded>,
    tokens: ArcSwap<AcceptedTokens>,
    /// The messages for each [`TlsError`]. An empty one means no error.
    errors: Mutex<[String; 3]>,
}

/// What was loaded from the files.
struct Loaded {
    material: Material,
    /// The configurations for the ports of clients and peers.
    certificate_optional: Arc<ServerConfig>,
    certificate_required: Arc<ServerConfig>,
    dynamodb: Arc<ServerConfig>,
    /// For the connections that this node opens to its peers.
    links: Arc<ClientConfig>,
}

/// The accepted tokens.
#[derive(Default)]
struct AcceptedTokens {
    files: Vec<TokenFile>,
    /// Rises with each change.
    generation: u64,
}

/// The tokens of one file, and the right that they give.
struct TokenFile {
    name: String,
    right: Right,
    tokens: Tokens,
}

/// A problem that may last. The node's status shows it until it is solved.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TlsError {
    /// Certificate, key or trusted authorities have changed, and can't be used.
    Files,
    /// The tokens have changed, and can't be used.
    Tokens,
    /// The certificate can't be renewed.
    Renewal,
}

/// The state of the credentials. During a rotation, the operator waits for it before each next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Fingerprint of the node's certificate.
    pub certificate: String,
    /// When that expires, in seconds since the Unix epoch.
    pub until_s: u64,
    /// Fingerprint of the authority that signed it. Empty if no trusted authority did.
    pub signed_by: String,
    /// Fingerprints of the trusted authorities.
    pub trusted: Vec<String>,
    /// What is wrong with the certificate, or with its replacement. Empty if nothing is.
    pub problem: String,
}

/// Loads the credentials at the start. Returns `None` if the node runs in plaintext. If the certificate has to be
/// signed first, this waits for it, because no peer or client would talk to a node without one.
///
/// # Errors
/// The files can't be used, or the node was told to stop.
pub async fn open(
    config: &Config,
    stop: &mut Receiver<bool>,
) -> anyhow::Result<Option<(Arc<NodeTls>, Option<Signer>)>> {
    if config.tls.mode != Some(TlsMode::Tls) {
        tracing::warn!("TLS is off: any client that reaches this node's ports can read and write all data (tls.mode)");
        return Ok(None);
    }
    let signer = Signer::of(config)?;
    let files = match &signer {
        None => configured_files(&config.tls),
        Some(signer) => {
            tokio::select! {
                signed = signer.until_signed() => signed?,
                _ = stop.wait_for(|stop| *stop) => return Err(anyhow!("told to stop before the certificate was \
                    signed")),
            }
            signer.files()
        }
    };
    let config = config.clone();
    let opened = tokio::task::spawn_blocking(move || NodeTls::open(&config, files));
    Ok(Some((opened.await.context("loading certificates")??, signer)))
}

fn configured_files(tls: &TlsConfig) -> Files {
    let path = |path: &Option<PathBuf>| path.clone().unwrap_or_default();
    Files { certificate: path(&tls.certificate_file), key: path(&tls.key_file), trust: path(&tls.trust_file) }
}

impl NodeTls {
    fn open(config: &Config, files: Files) -> anyhow::Result<Arc<Self>> {
        let cluster = config.cluster.name.clone();
        let node_name = config.node.name.clone();
        let loaded = load(&files, &cluster, &node_name).map_err(|why| anyhow!("TLS can't be set up: {why}"))?;
        let tokens = read_tokens(&config.tls).map_err(|why| anyhow!("tokens can't be read: {why}"))?;
        let tls = Self {
            cluster,
            node_name,
            files,
            settings: config.tls.clone(),
            loaded: ArcSwap::from_pointee(loaded),
            tokens: ArcSwap::from_pointee(tokens),
            errors: Mutex::default(),
        };
        tls.log_loaded();
        Ok(Arc::new(tls))
    }

    /// Loads certificate, key and trusted authorities again. Returns whether they have changed.
    ///
    /// # Errors
    /// They can't be used. The old ones stay.
    fn reload_files(&self) -> Result<bool, String> {
        let newer = Material::load(&self.files).map_err(|error| error.to_string())?;
        let loaded = self.loaded.load();
        if newer.is_same_as(&loaded.material) {
            return Ok(false);
        }
        // A valid certificate is not replaced by one that no peer would accept.
        let is_loaded_valid = validity_problem(&loaded.material, now_s()).is_none();
        if is_loaded_valid && let Some(why) = validity_problem(&newer, now_s()) {
            return Err(format!("{}: {why}", self.files.certificate.display()));
        }
        self.loaded.store(Arc::new(build_configs(newer, &self.cluster, &self.node_name)?));
        self.log_loaded();
        Ok(true)
    }

    /// Loads the tokens again. Returns whether they have changed.
    fn reload_tokens(&self) -> Result<bool, String> {
        let newer = read_tokens(&self.settings)?;
        let old = self.tokens.load();
        let is_same =
            |(one, other): (&TokenFile, &TokenFile)| one.name == other.name && one.tokens.is_same_as(&other.tokens);
        if newer.files.len() == old.files.len() && newer.files.iter().zip(&old.files).all(is_same) {
            return Ok(false);
        }
        self.tokens.store(Arc::new(AcceptedTokens { generation: old.generation + 1, ..newer }));
        Ok(true)
    }

    fn log_loaded(&self) {
        let report = self.report();
        tracing::info!(
            certificate = report.certificate,
            until_s = report.until_s,
            signed_by = report.signed_by,
            trusted = ?report.trusted,
            "loaded this node's certificate and its trusted authorities"
        );
    }

    /// The state of the loaded credentials.
    pub fn report(&self) -> Report {
        let loaded = self.loaded.load();
        Report {
            certificate: loaded.material.fingerprint.clone(),
            until_s: u64::try_from(loaded.material.not_after_s).unwrap_or_default(),
            signed_by: loaded.material.signed_by.clone(),
            trusted: loaded.material.trust.fingerprints.clone(),
            problem: self.problem(validity_problem(&loaded.material, now_s())),
        }
    }

    /// Reports a problem, or with an empty text that it is solved.
    fn set_error(&self, error: TlsError, what: &str) {
        let mut errors = self.errors.lock();
        errors[error as usize] = what.chars().take(PROBLEM_CHARS_MAX).collect();
    }

    /// All current problems as one text.
    fn problem(&self, certificate: Option<&str>) -> String {
        let errors = self.errors.lock();
        let all = certificate.into_iter().chain(errors.iter().map(String::as_str));
        all.filter(|what| !what.is_empty()).collect::<Vec<_>>().join("; ")
    }

    /// Opens connections to one node, or to any node of the cluster.
    pub fn connector(self: &Arc<Self>, peer: Option<NodeId>) -> Connector {
        let tls = self.clone();
        let cluster = self.cluster.clone();
        let is_peer = move |name: &str| peer.is_none_or(|peer| NodeId::initial(&cluster, name) == peer);
        let cluster = self.cluster.clone();
        let check = move |names: &[Name]| {
            if names.iter().any(|name| name.is_node(&cluster, &is_peer)) {
                return Ok(());
            }
            let names: Vec<String> = names.iter().map(Name::to_string).collect();
            let wanted = peer.map_or_else(|| "a node".to_owned(), |peer| format!("node {peer}"));
            Err(format!(
                "the peer at this address shows a certificate for {names:?}, not one for {wanted} of cluster \
                 {cluster:?}: nothing was exchanged; check whether another node has taken the address, or the peer has \
                 the wrong certificate"
            ))
        };
        Connector::new(move || Ok(tls.loaded.load().links.clone()), Dial::Node(Arc::new(check)))
    }
}

fn load(files: &Files, cluster: &str, node_name: &str) -> Result<Loaded, String> {
    build_configs(Material::load(files).map_err(|error| error.to_string())?, cluster, node_name)
}

/// Checks that the certificate is this node's, and builds the configurations of rustls from it.
fn build_configs(material: Material, cluster: &str, node_name: &str) -> Result<Loaded, String> {
    if !material.names.iter().any(|name| name.is_node(cluster, |name| name == node_name)) {
        let names: Vec<String> = material.names.iter().map(Name::to_string).collect();
        return Err(format!(
            "the certificate is for {names:?}, and this is node {node_name:?} of cluster {cluster:?}: it needs the \
             URI {} among its names",
            Name::new(cluster, Role::Node, node_name)
        ));
    }
    Ok(Loaded {
        certificate_optional: Arc::new(server::config(&material, server::Certificates::Optional)?),
        certificate_required: Arc::new(server::config(&material, server::Certificates::Required)?),
        dynamodb: Arc::new(server::http1_config(&material)?),
        links: Arc::new(client::of_node(&material)?),
        material,
    })
}

/// Why a certificate would be refused at that time.
pub fn validity_problem(material: &Material, now_s: i64) -> Option<&'static str> {
    if now_s > material.not_after_s {
        Some("the certificate has expired, and nobody takes it: replace it")
    } else if now_s < material.not_before_s {
        Some("the certificate is not valid yet, or this machine's clock is slow")
    } else {
        None
    }
}

/// Seconds since the Unix epoch.
pub fn now_s() -> i64 {
    i64::try_from(Clock::wall_ms() / 1000).unwrap_or(i64::MAX)
}

/// Reads all files of the folder. Names that begin with a dot are skipped: kubelet uses them when it replaces a
/// Secret.
fn read_tokens(settings: &TlsConfig) -> Result<AcceptedTokens, String> {
    let Some(dir) = &settings.tokens_dir else { return Ok(AcceptedTokens::default()) };
    let failed = |path: &Path, error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| failed(dir, &error))? {
        let path = entry.map_err(|error| failed(dir, &error))?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name.starts_with('.') {
            continue;
        }
        let right = callers::right_of_file(&name).ok_or_else(|| failed(&path, &NO_RIGHT))?;
        let bytes = fs::read(&path).map_err(|error| failed(&path, &error))?;
        let text = dynamo_text::decode(bytes).map_err(|error| failed(&path, &error))?;
        let tokens = Tokens::parse(&text).map_err(|error| failed(&path, &error))?;
        files.push(TokenFile { name, right, tokens });
    }
    files.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(AcceptedTokens { files, generation: 0 })
}

const NO_RIGHT: &str = "its name says no right: call it metrics, read, client, list, backup, restore or admin, \
                        optionally followed by a dot and the tokens' owner";
