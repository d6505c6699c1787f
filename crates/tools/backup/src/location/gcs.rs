//! A location in Google Cloud Storage. Its credentials are the key of a service account, an
//! [external account](super::federation), or the identity that a metadata server gives. That server is asked only on
//! request.

use std::{path::PathBuf, sync::Arc, time::Duration};

use async_trait::async_trait;
use object_store::{
    CredentialProvider,
    gcp::{GcpCredential, GcpCredentialProvider, GoogleCloudStorageBuilder},
    path::Path,
    prefix::PrefixStore,
};
use reqwest::{StatusCode, redirect::Policy};
use serde_json::Value;
use tokio::sync::Mutex;

use super::{
    Error, Location, Options,
    cloud::Cloud,
    credentials::{check_is_path, read_text},
    failure::{Kind, root_cause},
    federation::ExternalAccount,
    s3::checked_endpoint,
    tokens::{Issuer, Renewing, Token},
    transport::{Connector, client_options, no_retries},
    variable,
};

const KEY_FILE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
const RIGHTS: &str = "Grant the role roles/storage.objectUser on the bucket";
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);

/// How to reach Google Cloud Storage.
#[derive(Clone, Default)]
pub struct GcsOptions {
    /// The URL of another server than Google's public one.
    pub endpoint: Option<String>,
    /// The JSON file of a service account or an external account.
    pub credentials: Option<PathBuf>,
    /// Whether to ask the metadata server for a token, if there is no key.
    pub asks_metadata: bool,
}

pub(super) fn open(bucket: &str, prefix: Path, options: &Options) -> Result<Location, Error> {
    let name = format!("gs://{bucket}/{prefix}");
    let name = name.trim_end_matches('/');
    let endpoint = options.gcs.endpoint.as_deref().unwrap_or("https://storage.googleapis.com");
    let endpoint = checked_endpoint(endpoint, "the endpoint of Google Cloud Storage")?;
    let (credentials, key_origin) = credentials(&options.gcs, options.timeout)?;
    let builder = GoogleCloudStorageBuilder::new()
        // Without credentials, the builder would ask a metadata address.
        .with_credentials(credentials)
        .with_bucket_name(bucket)
        .with_base_url(endpoint.trim_end_matches('/'))
        .with_client_options(client_options(endpoint.starts_with("http://")))
        .with_http_connector(Connector::new(options.timeout, Some(Cloud { key_origin, denial_advice: RIGHTS })))
        .with_retry(no_retries());
    let store = builder.build().map_err(|error| Error::of_store(&error, None).during("open", name))?;
    Ok(Location::of_store(Arc::new(PrefixStore::new(store, prefix)), name))
}

/// Finds the credentials. Also returns their origin, for messages.
fn credentials(options: &GcsOptions, timeout: Duration) -> Result<(GcpCredentialProvider, String), Error> {
    match options.credentials.clone().or_else(|| variable(KEY_FILE).map(PathBuf::from)) {
        Some(path) => {
            check_is_path(&path)?;
            let origin = path.display().to_string();
            let connector = Connector::new(timeout, Some(Cloud { key_origin: origin.clone(), denial_advice: RIGHTS }));
            Ok((Arc::new(KeyFile { path, connector, loaded: Mutex::default() }), origin))
        }
        None if options.asks_metadata => Ok((Renewing::new(Metadata::new()?), "the metadata server".to_owned())),
        None => Err(Error::refused(format!(
            "there are no credentials for Google Cloud Storage. Name the key of a service account with \
             --gcs-credentials or {KEY_FILE}. For the identity of a pod or a machine in Google's cloud, add \
             --gcs-metadata"
        ))),
    }
}

/// A key with which the process signs its own tokens, or an external account. Each request reads the file, so it can be
/// replaced. The last content stays in use while the file is half written.
struct KeyFile {
    path: PathBuf,
    connector: Connector,
    loaded: Mutex<Option<LoadedKey>>,
}

/// The file's last valid text, and what signs with it.
struct LoadedKey {
    text: String,
    signer: GcpCredentialProvider,
}

impl KeyFile {
    async fn signer(&self) -> Result<GcpCredentialProvider, Error> {
        let mut loaded = self.loaded.lock().await;
        match self.load_if_changed(loaded.as_ref()) {
            Ok(Some(newer)) => *loaded = Some(newer),
            Err(error) if loaded.is_none() => return Err(error),
            Ok(None) | Err(_) => {}
        }
        Ok(loaded.as_ref().expect("the first load succeeds or returns its error").signer.clone())
    }

    /// `None` if the `current` key is still the right one.
    fn load_if_changed(&self, current: Option<&LoadedKey>) -> Result<Option<LoadedKey>, Error> {
        // A pipe can be read only once.
        if current.is_some() && !self.path.is_file() {
            return Ok(None);
        }
        let text = read_text(&self.path)?;
        if current.is_some_and(|current| current.text == text) {
            return Ok(None);
        }
        Ok(Some(LoadedKey { signer: self.parse(&text)?, text }))
    }

    /// The errors of the libraries could show a part of a key.
    fn parse(&self, text: &str) -> Result<GcpCredentialProvider, Error> {
        let origin = self.path.display().to_string();
        let file: Value = serde_json::from_str(text).unwrap_or_default();
        if file["type"] == "external_account" {
            return Ok(Renewing::new(ExternalAccount::new(file, &origin, self.connector.clone())?));
        }
        // Only a store gives its signer away. This one sends no request.
        let builder = GoogleCloudStorageBuilder::new().with_bucket_name("none").with_service_account_key(text);
        let store = builder.with_client_options(client_options(true)).build().map_err(|_| {
            Error::refused(format!(
                "{origin} is no key of a service account, and no external account. Give one in JSON"
            ))
        })?;
        Ok(store.credentials().clone())
    }
}

#[async_trait]
impl CredentialProvider for KeyFile {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        self.signer().await.map_err(Error::into_store)?.get_credential().await
    }
}

/// The metadata server. `object_store` would ask it through a proxy, and try a second address.
struct Metadata {
    url: String,
    client: reqwest::Client,
}

impl Metadata {
    fn new() -> Result<Self, Error> {
        let host = variable("GCE_METADATA_HOST").unwrap_or_else(|| "metadata.google.internal".to_owned());
        let url = format!("http://{host}/computeMetadata/v1/instance/service-accounts/default/token");
        // Neither a proxy nor the target of a redirect may see the token.
        let builder = reqwest::Client::builder().tls_certs_only([]).no_proxy().redirect(Policy::none());
        let client = builder.timeout(METADATA_TIMEOUT).build().map_err(|error| Error::refused(root_cause(&error)))?;
        Ok(Self { url: checked_endpoint(&url, "GCE_METADATA_HOST")?, client })
    }
}

#[async_trait]
impl Issuer for Metadata {
    type Credential = GcpCredential;

    async fn issue(&self) -> Result<Token, Error> {
        let advice = "Check the workload identity of the pod's ServiceAccount, and its network policy";
        let failed = |kind, why: &str| Error::new(kind, format!("the metadata server gives no token: {why}"), advice);
        // In GKE it may not answer in the first seconds of a pod.
        let unanswered = |error: reqwest::Error| failed(Kind::Transient, &root_cause(&error));
        let response =
            self.client.get(&self.url).header("metadata-flavor", "Google").send().await.map_err(unanswered)?;
        let status = response.status();
        if !status.is_success() {
            let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
            return Err(failed(
                if is_transient { Kind::Transient } else { Kind::Refused },
                &format!("it answers {status}"),
            ));
        }
        Token::parse(&response.bytes().await.map_err(unanswered)?, "the metadata server")
    }

    fn credential(bearer: String) -> GcpCredential {
        GcpCredential { bearer }
    }
}

impl std::fmt::Debug for KeyFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the key in {}", self.path.display())
    }
}
