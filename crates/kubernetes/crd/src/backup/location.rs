//! Where backups are stored.

use std::fmt;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::rules;

/// A place for the backups of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::ONE_LOCATION)]
pub struct Location {
    /// A path in a bucket of S3 or of a compatible store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Location>,
    /// A path in a container of Azure Blob Storage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureLocation>,
    /// A path in a bucket of Google Cloud Storage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsLocation>,
    /// A folder on a volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeLocation>,
}

/// A path in an S3 bucket.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct S3Location {
    /// The bucket and the path, such as `s3://backups/shop`. The bucket must exist.
    #[schemars(length(max = 512), regex(pattern = "^s3://[A-Za-z0-9._-]+(/[^?#]*)?$"))]
    pub url: String,
    /// The address of a store other than AWS, such as `https://s3.example.com:9000`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = "^https?://[^@ ]+$"))]
    pub endpoint: Option<String>,
    /// The bucket's region, such as eu-west-1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub region: Option<String>,
    /// A Secret in this namespace with the keys `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and optionally
    /// `AWS_SESSION_TOKEN`. A running Job reads changes of the Secret. Without it, the Job needs a web identity through
    /// job.serviceAccountName, or keys in job.env or job.envFrom.
    #[serde(default)]
    #[schemars(length(max = 253), regex(pattern = "^([a-z0-9][-a-z0-9.]*)?$"))]
    pub credentials_secret_name: String,
    /// A Secret in this namespace whose `ca.crt` has the authority of the store's certificate. Default: the public
    /// authorities.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub ca_secret_name: Option<String>,
    /// Where requests name the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub addressing: Option<S3Addressing>,
    /// The id, alias or ARN of the KMS key with which the store encrypts new objects (SSE-KMS). Default: the
    /// bucket's own setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048), regex(pattern = "^[!-~]+$"))]
    pub kms_key: Option<String>,
}

/// Where requests name the bucket. `Path`, the default: in the path. `VirtualHosted`: in the host name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum S3Addressing {
    /// In the path.
    Path,
    /// In the host name.
    VirtualHosted,
}

impl S3Location {
    /// Whether requests name the bucket in the host name.
    pub fn is_virtual_hosted(&self) -> bool {
        self.addressing == Some(S3Addressing::VirtualHosted)
    }

    /// The Secret with the keys. `None`: the Job has its identity from elsewhere.
    pub fn credentials_secret(&self) -> Option<&str> {
        Some(self.credentials_secret_name.as_str()).filter(|name| !name.is_empty())
    }
}

/// A path in a container of Azure Blob Storage.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AzureLocation {
    /// Such as `https://ACCOUNT.blob.core.windows.net/backups/shop`. The container must exist.
    #[schemars(length(max = 512), regex(pattern = r"^https://[a-z0-9]+\.blob\.[a-z0-9.-]+/[a-z0-9-]+(/[^?#]*)?$"))]
    pub url: String,
    /// Where the requests go. Default: the host in `url`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = "^https?://[^@ ]+$"))]
    pub endpoint: Option<String>,
    /// A Secret in this namespace with the key `AZURE_STORAGE_KEY` or `AZURE_STORAGE_SAS_TOKEN`. A running Job reads
    /// its changes. Without it, the Job uses the workload identity of job.serviceAccountName.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub credentials_secret_name: Option<String>,
}

/// A path in a bucket of Google Cloud Storage.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GcsLocation {
    /// The bucket and the path, such as `gs://backups/shop`. The bucket must exist.
    #[schemars(length(max = 512), regex(pattern = r"^gs://[a-z0-9._-]+(/[^?#]*)?$"))]
    pub url: String,
    /// The address of a server other than Google's public one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = "^https?://[^@ ]+$"))]
    pub endpoint: Option<String>,
    /// A Secret in this namespace whose `key.json` is the key of a service account. A running Job reads its changes.
    /// Without it, the Job asks the metadata server for the identity of job.serviceAccountName.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub credentials_secret_name: Option<String>,
}

/// A folder on a volume.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeLocation {
    /// A PersistentVolumeClaim in this namespace. You create it, and the operator never deletes it.
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub claim_name: String,
    /// A relative path on the volume, such as prod/shop. Default: the volume's root.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = "^([A-Za-z0-9_][A-Za-z0-9_.-]*/?)+$"))]
    pub path: Option<String>,
}

impl Location {
    /// The URL and the endpoint, unless the place is a volume.
    pub fn in_store(&self) -> Option<(&str, Option<&str>)> {
        let s3 = self.s3.as_ref().map(|store| (&store.url, &store.endpoint));
        let azure = self.azure.as_ref().map(|store| (&store.url, &store.endpoint));
        let gcs = self.gcs.as_ref().map(|store| (&store.url, &store.endpoint));
        s3.or(azure).or(gcs).map(|(url, endpoint)| (url.as_str(), endpoint.as_deref()))
    }
}

/// The place without its credentials. Two locations of a namespace with the same text are the same place. Clusters
/// store this text, so it must not change.
impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((url, endpoint)) = self.in_store() {
            f.write_str(url.trim_end_matches('/'))?;
            if let Some(endpoint) = endpoint {
                write!(f, " at {}", endpoint.trim_end_matches('/'))?;
            }
        }
        if let Some(volume) = &self.volume {
            write!(f, "volume {}", volume.claim_name)?;
            if let Some(path) = &volume.path {
                write!(f, "/{}", path.trim_end_matches('/'))?;
            }
        }
        Ok(())
    }
}
