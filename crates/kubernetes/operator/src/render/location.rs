//! What a pod needs to reach the place of its backups: flags, mounted Secrets, and a label.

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

pub(super) fn url(location: &Location) -> String {
    let path = location.volume.as_ref().and_then(|volume| volume.path.as_deref()).unwrap_or_default();
    location.in_store().map_or_else(|| format!("file://{VOLUME_DIR}/{path}"), |(url, _)| url.to_owned())
}

pub(super) fn arguments(location: &Location) -> Vec<String> {
    let mut words = Vec::new();
    if let Some(s3) = &location.s3 {
        words.extend(flags("s3-credentials", s3.credentials_secret().map(|_| S3_KEYS_DIR)));
        words.extend(flags("s3-endpoint", &s3.endpoint));
        words.extend(flags("s3-region", &s3.region));
        words.extend(flags("s3-addressing", s3.is_virtual_hosted().then_some("virtual-hosted")));
        words.extend(flags("s3-kms-key", &s3.kms_key));
        words.extend(s3.ca_secret_name.as_ref().map(|_| format!("--s3-ca={S3_CA_DIR}/ca.crt")));
    }
    if let Some(azure) = &location.azure {
        words.extend(flags("azure-credentials", azure.credentials_secret_name.as_ref().map(|_| AZURE_KEYS_DIR)));
        words.extend(flags("azure-endpoint", &azure.endpoint));
    }
    if let Some(gcs) = &location.gcs {
        words.push(match gcs.credentials_secret_name {
            Some(_) => format!("--gcs-credentials={GCS_KEYS_DIR}/{GCS_KEY}"),
            None => "--gcs-metadata".to_owned(),
        });
        words.extend(flags("gcs-endpoint", &gcs.endpoint));
    }
    words
}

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
pub(super) fn authority(name: &str, of: &str) -> Volume {
    let mut volume = secret(name, Some(of.to_owned()));
    let only = KeyToPath { key: "ca.crt".to_owned(), path: "ca.crt".to_owned(), mode: None };
    volume.secret.get_or_insert_default().items = Some(vec![only]);
    volume
}
