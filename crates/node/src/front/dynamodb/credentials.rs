//! The port's access keys and roles, and its own certificate. They are loaded from files, and loaded again when these
//! change.
//!
//! A change of a key or a role applies to the next request, and a new certificate to the next connection.

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::{anyhow, ensure};
use arc_swap::ArcSwap;
use dynamo_admission::{Kind, Rights};
use dynamo_credentials::{Claim, Directory, Folder, FolderChange};
use dynamo_dynamodb_server::{ApiError, signature::Signed};
use dynamo_policy::Policy;
use dynamo_tls::{Files, Material, ServerConfig, server};
use http::request::Parts;
use metrics::{describe_gauge, gauge};
use parking_lot::Mutex;

use crate::{
    config::DynamoDbConfig,
    front::Permit,
    local_node::LocalNode,
    system::clock::Clock,
    tls::{Acceptor, now_s, validity_problem},
};

const TARGET: &str = "dynamo_node::dynamodb";

pub(super) struct Credentials {
    access: Access,
    /// What the folder has held when it was last read. The clients' port shares it, for the tokens of web identities.
    pub directory: Arc<ArcSwap<Directory>>,
    certificate: Option<Arc<Certificate>>,
}

enum Access {
    /// Any key has these rights.
    Open(Arc<Rights>),
    Keys(Mutex<Folder>),
}

impl Credentials {
    /// Fails if any file can't be used.
    pub fn load(config: &DynamoDbConfig) -> anyhow::Result<Arc<Self>> {
        let access = match &config.keys_dir {
            Some(dir) => Access::Keys(Folder::new(dir.clone(), &config.account).into()),
            None => {
                tracing::warn!(
                    target: TARGET,
                    "the DynamoDB API accepts any access key: any client that reaches its port can read, write and \
                     delete all tables (dynamodb.auth)"
                );
                let folders = &config.open_s3_folders;
                ensure!(
                    folders.iter().all(|folder| dynamo_admission::is_s3_folder(folder)),
                    "dynamodb.open_s3_folders: write each as s3://BUCKET/FOLDER"
                );
                // No administrator, so that the policies of tables apply.
                let rights = Rights::of_policy("user/anyone", Policy::allowing_all());
                Access::Open(Arc::new(Rights { export_to: folders.clone(), import_from: folders.clone(), ..rights }))
            }
        };

        let certificate = match (&config.certificate_file, &config.key_file) {
            (Some(certificate), Some(key)) => {
                let loaded = Certificate::load(certificate.clone(), key.clone());
                Some(loaded.map_err(|why| anyhow!("dynamodb.certificate_file: {why}"))?)
            }
            _ => None,
        };

        let credentials = Self { access, directory: Arc::default(), certificate };
        let problems = credentials.reload_folder().problems;
        ensure!(problems.is_empty(), "{}", problems.join("; "));
        Ok(Arc::new(credentials))
    }

    /// Whether the port accepts any access key.
    pub fn are_open(&self) -> bool {
        matches!(self.access, Access::Open(_))
    }

    /// Looks up the key of a request, and its session. The signature is checked later, because that needs the body.
    pub fn claim(&self, head: &Parts, signed: &Signed) -> Result<Claim, ApiError> {
        if let Access::Open(rights) = &self.access {
            return Ok(Claim::open(signed.key_id(), rights.clone()));
        }
        let token = head.headers.get("x-amz-security-token").filter(|token| !token.is_empty());
        let token =
            token.map(|token| token.to_str().map_err(|_| ApiError::invalid_token("it is no text"))).transpose()?;
        self.directory.load().claim(signed.key_id(), token, Clock::wall_ms() / 1000)
    }

    /// The name of a caller that was turned away. An unknown id is cut, because it may be a secret in the wrong place.
    pub fn name_for_audit(&self, head: &Parts, signed: &Signed) -> String {
        match self.claim(head, signed) {
            Ok(claim) => claim.name().to_owned(),
            Err(_) => format!("key:{:.4}...", signed.key_id()),
        }
    }

    /// Does handshakes with the port's own certificate, if it has one.
    pub fn acceptor(&self) -> Option<Acceptor> {
        let certificate = self.certificate.clone()?;
        Some(Acceptor::new(move || certificate.loaded.load().config.clone()))
    }

    /// Loads changed files, for ever. A lasting problem is logged once.
    pub async fn watch(self: Arc<Self>, every: Duration, node: Arc<LocalNode>) {
        describe_gauge!("dynamo_dynamodb_unusable_files", "Files of access keys or certificates that can't be used");
        let mut logged = Vec::new();
        loop {
            gauge!("dynamo_dynamodb_unusable_files").set(logged.len() as f64);
            tokio::time::sleep(every).await;

            let credentials = self.clone();
            let Ok(change) = tokio::task::spawn_blocking(move || credentials.reload()).await else { continue };
            audit(&change, &node);
            for why in change.problems.iter().filter(|why| !logged.contains(*why)) {
                tracing::error!(target: TARGET, "{why}; what was loaded from there before stays");
            }
            logged = change.problems;
        }
    }

    /// Loads the folder and the certificate again.
    fn reload(&self) -> FolderChange {
        let mut change = self.reload_folder();
        if let Some(Err(why)) = self.certificate.as_deref().map(Certificate::reload) {
            change.problems.push(format!("dynamodb.certificate_file: {why}"));
        }
        change
    }

    fn reload_folder(&self) -> FolderChange {
        let Access::Keys(folder) = &self.access else { return FolderChange::default() };
        let mut folder = folder.lock();
        let mut change = folder.reread();
        self.directory.store(folder.directory().clone());
        for (file, keys) in &change.loaded {
            tracing::info!(target: TARGET, file = %file.display(), keys, "loaded access keys");
        }
        for file in &change.gone {
            tracing::info!(target: TARGET, file = %file.display(), "removed a file's access keys");
        }
        for problem in &mut change.problems {
            problem.insert_str(0, "dynamodb.keys_dir: ");
        }
        change
    }
}

fn audit(change: &FolderChange, node: &Arc<LocalNode>) {
    let removed = change.removed.iter().map(|entry| (entry, entry.operations()[1]));
    for (entry, operation) in removed.chain(change.added.iter().map(|entry| (entry, entry.operations()[0]))) {
        let permit = Permit::of_node(node, operation, Kind::Change, "");
        permit.note_change(entry.summary.clone());
        permit.note_result("ok");
    }
}

struct Certificate {
    files: Files,
    loaded: ArcSwap<Loaded>,
}

struct Loaded {
    material: Material,
    config: Arc<ServerConfig>,
}

impl Certificate {
    fn load(certificate: PathBuf, key: PathBuf) -> Result<Arc<Self>, String> {
        // This port asks for no client certificates, so it never uses `trust`.
        let files = Files { trust: certificate.clone(), certificate, key };
        let material = Material::load(&files).map_err(|error| error.to_string())?;
        Ok(Arc::new(Self { loaded: ArcSwap::from_pointee(Loaded::new(material)?), files }))
    }

    fn reload(&self) -> Result<(), String> {
        let newer = Material::load(&self.files).map_err(|error| error.to_string())?;
        if let Some(why) = validity_problem(&newer, now_s()) {
            return Err(format!("{}: {why}", self.files.certificate.display()));
        }
        if !newer.is_same_as(&self.loaded.load().material) {
            self.loaded.store(Arc::new(Loaded::new(newer)?));
        }
        Ok(())
    }
}

impl Loaded {
    fn new(material: Material) -> Result<Self, String> {
        let config = Arc::new(server::http1_config(&material)?);
        let certificate = &material.fingerprint;
        let until_s = material.not_after_s;
        tracing::info!(target: TARGET, certificate, until_s, "loaded the port's certificate");
        Ok(Self { material, config })
    }
}
