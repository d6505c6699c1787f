//! The port's access keys and its own certificate. They are loaded from files, and loaded again when these change.
//!
//! A change of the keys applies to the next request, and a new certificate to the next connection.

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::{anyhow, ensure};
use arc_swap::ArcSwap;
use dynamo_admission::{Caller, Kind, Rights};
use dynamo_dynamodb_server::{ApiError, signature::Secret};
use dynamo_tls::{Files, Material, ServerConfig, server};
use metrics::{describe_gauge, gauge};

use super::{
    access_keys::AccessKeys,
    key_file::{AccessKey, caller_of},
};
use crate::{
    config::DynamoDbConfig,
    front::Permit,
    local_node::LocalNode,
    tls::{Acceptor, now_s, validity_problem},
};

pub(super) struct Credentials {
    access: Access,
    certificate: Option<Arc<Certificate>>,
}

enum Access {
    /// Any key has these rights.
    Open(Arc<Rights>),
    Keys(PathBuf, ArcSwap<AccessKeys>),
}

/// What a request's key id stands for, before its signature is checked.
pub(super) enum Claim {
    Open(Caller),
    Keys(Arc<Vec<AccessKey>>),
}

impl Claim {
    /// The caller with the first key whose secret `verify` accepts.
    pub fn prove(self, verify: impl Fn(&Secret) -> Result<(), ApiError>) -> Result<Caller, ApiError> {
        let keys = match self {
            Self::Open(caller) => return Ok(caller),
            Self::Keys(keys) => keys,
        };
        let mut refusal = None;
        for key in keys.iter() {
            match verify(&key.secret) {
                Ok(()) => return Ok(key.caller.clone()),
                Err(error) => refusal = Some(error),
            }
        }
        Err(refusal.unwrap_or_else(ApiError::unknown_key))
    }
}

impl Credentials {
    /// Fails if any file can't be used.
    pub fn load(config: &DynamoDbConfig) -> anyhow::Result<Arc<Self>> {
        let access = match &config.keys_dir {
            Some(dir) => Access::Keys(dir.clone(), ArcSwap::default()),
            None => {
                tracing::warn!(
                    target: "dynamo_node::dynamodb",
                    "the DynamoDB API accepts any access key: any client that reaches its port can read, write and \
                     delete all tables (dynamodb.auth)"
                );
                let folders = &config.open_s3_folders;
                ensure!(
                    folders.iter().all(|folder| dynamo_admission::is_s3_folder(folder)),
                    "dynamodb.open_s3_folders: write each as s3://BUCKET/FOLDER"
                );
                Access::Open(Arc::new(Rights {
                    export_to: folders.clone(),
                    import_from: folders.clone(),
                    ..Rights::all()
                }))
            }
        };

        let certificate = match (&config.certificate_file, &config.key_file) {
            (Some(certificate), Some(key)) => {
                let loaded = Certificate::load(certificate.clone(), key.clone());
                Some(loaded.map_err(|why| anyhow!("dynamodb.certificate_file: {why}"))?)
            }
            _ => None,
        };

        let credentials = Self { access, certificate };
        let problems = credentials.reload_keys();
        ensure!(problems.is_empty(), "{}", problems.join("; "));
        Ok(Arc::new(credentials))
    }

    /// Looks up a key id. The signature is checked later, by [`Claim::prove`], because that needs the body.
    pub fn claim(&self, key_id: &str) -> Result<Claim, ApiError> {
        match &self.access {
            Access::Open(rights) => Ok(Claim::Open(caller_of(key_id, rights.clone()))),
            Access::Keys(_, keys) => keys.load().with_id(key_id).map(Claim::Keys).ok_or_else(ApiError::unknown_key),
        }
    }

    /// The name of a caller that was turned away. An unknown id is cut, because it may be a secret in the wrong place.
    pub fn name_for_audit(&self, key_id: &str) -> String {
        match self.claim(key_id) {
            Ok(Claim::Open(caller)) => caller.name().to_string(),
            Ok(Claim::Keys(keys)) => keys[0].caller.name().to_string(),
            Err(_) => format!("key:{key_id:.4}..."),
        }
    }

    /// The access keys that are loaded.
    pub fn keys(&self) -> Vec<AccessKey> {
        match &self.access {
            Access::Open(_) => Vec::new(),
            Access::Keys(_, keys) => keys.load().all(),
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

            let before = self.keys();
            let credentials = self.clone();
            let Ok(problems) = tokio::task::spawn_blocking(move || credentials.reload()).await else { continue };
            audit_changes(&before, &self.keys(), &node);
            for why in problems.iter().filter(|why| !logged.contains(*why)) {
                tracing::error!(target: "dynamo_node::dynamodb", "{why}; what was loaded from there before stays");
            }
            logged = problems;
        }
    }

    /// Loads the keys and the certificate again. Returns a message for each file that can't be used.
    fn reload(&self) -> Vec<String> {
        let mut problems = self.reload_keys();
        if let Some(Err(why)) = self.certificate.as_deref().map(Certificate::reload) {
            problems.push(format!("dynamodb.certificate_file: {why}"));
        }
        problems
    }

    fn reload_keys(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if let Access::Keys(dir, keys) = &self.access {
            keys.store(Arc::new(keys.load().reread(dir, &mut problems)));
        }
        problems
    }
}

/// A key with another secret, other rights or other limits counts as removed and added.
fn audit_changes(before: &[AccessKey], after: &[AccessKey], node: &Arc<LocalNode>) {
    for (operation, keys, others) in [("RemoveAccessKey", before, after), ("AddAccessKey", after, before)] {
        for key in keys.iter().filter(|key| !others.iter().any(|other| other.is_same_as(key))) {
            let permit = Permit::of_node(node, operation, Kind::Change, "");
            permit.note_change(key.summary());
            permit.note_result("ok");
        }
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
        tracing::info!(target: "dynamo_node::dynamodb", certificate, until_s, "loaded the port's certificate");
        Ok(Self { material, config })
    }
}
