//! What a pod needs to reach the location of its backups: flags, mounted Secrets, and a label.

use dynamo_crd::backup::Location;
use k8s_openapi::api::core::v1::{KeyToPath, PersistentVolumeClaimVolumeSource, Volume};

use super::{job::flags, pod::secret};

/// The entry of a Secret with the key of a Google service account.
pub const GCS_KEY: &str = "key.json";
const S3_KEYS_DIR: &str = "/etc/dynamo/s3";
const S3_CA_DIR: &str = "/etc/dynamo/s3-ca";
const AZURE_KEYS_DIR: &str = "/etc/dynamo/azure";
const GCS_KEYS_DIR: &str = "/etc/dynamo/gcs";
const VOLUME_DIR: &str = "/backups";

/// The location as the pod sees it.
pub(super) fn url(location: &Location) -> String {
    let path = location.volume.as_ref().and_then(|volume| volume.path.as_deref()).unwrap_or_default();
    location.in_store().map_or_else(|| format!("file://{VOLUME_DIR}/{path}"), |(url, _)| url.to_owned())
}

pub(super) fn arguments(location: &Location) -> Vec<String> {
    let mut args = Vec::new();
    if let Some(s3) = &location.s3 {
        if s3.credentials_secret().is_some() {
            args.push(format!("--s3-credentials={S3_KEYS_DIR}"));
        }
        args.extend(flags("s3-endpoint", &s3.endpoint));
        args.extend(flags("s3-region", &s3.region));
        if s3.is_virtual_hosted() {
            args.push("--s3-addressing=virtual-hosted".to_owned());
        }
        args.extend(flags("s3-kms-key", &s3.kms_key));
        if s3.ca_secret_name.is_some() {
            args.push(format!("--s3-ca={S3_CA_DIR}/ca.crt"));
        }
    }
    if let Some(azure) = &location.azure {
        if azure.credentials_secret_name.is_some() {
            args.push(format!("--azure-credentials={AZURE_KEYS_DIR}"));
        }
        args.extend(flags("azure-endpoint", &azure.endpoint));
    }
    if let Some(gcs) = &location.gcs {
        args.push(match gcs.credentials_secret_name {
            Some(_) => format!("--gcs-credentials={GCS_KEYS_DIR}/{GCS_KEY}"),
            None => "--gcs-metadata".to_owned(),
        });
        args.extend(flags("gcs-endpoint", &gcs.endpoint));
    }
    args
}

/// The folders that the pod mounts, with their volumes.
pub(super) fn folders(location: &Location) -> Vec<(&'static str, Volume)> {
    let mut folders = Vec::new();
    if let Some(s3) = &location.s3 {
        folders.extend(s3.credentials_secret().map(|name| (S3_KEYS_DIR, secret("s3", Some(name.to_owned())))));
        folders.extend(s3.ca_secret_name.as_ref().map(|name| (S3_CA_DIR, authority("s3-ca", name))));
    }
    let azure = location.azure.as_ref().and_then(|azure| azure.credentials_secret_name.clone());
    folders.extend(azure.map(|name| (AZURE_KEYS_DIR, secret("azure", Some(name)))));
    let gcs = location.gcs.as_ref().and_then(|gcs| gcs.credentials_secret_name.clone());
    folders.extend(gcs.map(|name| (GCS_KEYS_DIR, secret("gcs", Some(name)))));
    if let Some(volume) = &location.volume {
        let claim = PersistentVolumeClaimVolumeSource { claim_name: volume.claim_name.clone(), read_only: None };
        let name = "backups".to_owned();
        folders.push((VOLUME_DIR, Volume { name, persistent_volume_claim: Some(claim), ..Volume::default() }));
    }
    folders
}

/// The label without which Azure's webhook gives a pod no identity.
pub(super) fn identity_label(location: &Location) -> Option<(String, String)> {
    let has_no_secret = location.azure.as_ref()?.credentials_secret_name.is_none();
    has_no_secret.then(|| ("azure.workload.identity/use".to_owned(), true.to_string()))
}

/// A volume with only the `ca.crt` of a Secret, which may also hold a private key.
pub(super) fn authority(name: &str, secret_name: &str) -> Volume {
    let mut volume = secret(name, Some(secret_name.to_owned()));
    let only = KeyToPath { key: "ca.crt".to_owned(), path: "ca.crt".to_owned(), mode: None };
    volume.secret.get_or_insert_default().items = Some(vec![only]);
    volume
}
