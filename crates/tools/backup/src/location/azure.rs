//! A location in Azure Blob Storage. Its credentials are an account key, a SAS token, or a workload identity. No
//! metadata address is ever asked.

use std::{path::PathBuf, sync::Arc};

use async_trait::async_trait;
use object_store::{
    CredentialProvider,
    azure::{
        AzureAccessKey, AzureAuthorizer, AzureCredential, AzureCredentialProvider, MicrosoftAzureBuilder, split_sas,
    },
    client::{HttpClient, HttpConnector, HttpRequestBody},
    path::Path,
    prefix::PrefixStore,
    signer::Url,
};
use parking_lot::Mutex;

use super::{
    Error, Location, Options,
    cloud::Cloud,
    credentials::{check_is_path, read_text, read_text_if_exists},
    s3::checked_endpoint,
    tokens::{self, Issuer, Renewing, Token},
    transport::{Connector, client_options, no_retries},
    variable,
};

const KEY: &str = "AZURE_STORAGE_KEY";
const SAS: &str = "AZURE_STORAGE_SAS_TOKEN";
/// The webhook of Azure's workload identity sets these.
const IDENTITY: [&str; 3] = ["AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_ID", "AZURE_TENANT_ID"];
const RIGHTS: &str = "Grant the role Storage Blob Data Contributor, or give the SAS token the rights rwdl. Check the \
                      account's firewall, too";

/// How to reach Azure.
#[derive(Clone, Default)]
pub struct AzureOptions {
    /// Replaces the host of the location's URL.
    pub endpoint: Option<String>,
    /// A folder with a file for the key or the SAS token.
    pub credentials: Option<PathBuf>,
}

pub(super) fn open(host: &str, container: &str, prefix: Path, options: &Options) -> Result<Location, Error> {
    let name = format!("https://{host}/{container}/{prefix}");
    let name = name.trim_end_matches('/');
    let account = host.split('.').next().unwrap_or_default();
    // The read-only copy in the second region has a host of its own, but signatures name the account.
    let account = account.strip_suffix("-secondary").unwrap_or(account);
    let endpoint = options.azure.endpoint.clone().unwrap_or_else(|| format!("https://{host}"));
    let endpoint = checked_endpoint(&endpoint, "the endpoint of Azure")?;
    let endpoint = endpoint.trim_end_matches('/');

    let (credentials, origin) = credentials(options)?;
    let connector = Connector::new(options.timeout, Some(Cloud { key_origin: origin, denial_advice: RIGHTS }));
    let client_options = client_options(endpoint.starts_with("http://"));
    let builder = MicrosoftAzureBuilder::new()
        // Without credentials, the builder would ask a metadata address.
        .with_credentials(credentials)
        .with_account(account)
        .with_container_name(container)
        .with_endpoint(endpoint.to_owned())
        .with_client_options(client_options.clone())
        .with_http_connector(connector.clone())
        .with_retry(no_retries());
    let unusable = |error| Error::of_store(&error, None).during("open", name);
    let store = builder.build().map_err(unusable)?;

    let deleter = Deleter {
        folder: format!("{endpoint}/{container}").parse().expect("both parts were checked"),
        account: account.to_owned(),
        credentials: store.credentials().clone(),
        client: connector.connect(&client_options).map_err(unusable)?,
    };
    let azure = Some(deleter.below(&prefix));
    let location = Location::of_store(Arc::new(PrefixStore::new(store, prefix)), name);
    Ok(Location { azure, versioned: connector.versioned, ..location })
}

/// Finds the credentials. Also returns their origin, for messages.
fn credentials(options: &Options) -> Result<(AzureCredentialProvider, String), Error> {
    let folder = options.azure.credentials.clone();
    if folder.is_some() || variable(KEY).or_else(|| variable(SAS)).is_some() {
        if let Some(folder) = &folder {
            check_is_path(folder)?;
        }
        let source = KeySource { folder };
        let origin = source.origin();
        let last = Mutex::new(Arc::new(source.read()?));
        return Ok((Arc::new(Keys { source, last }), origin));
    }

    let [Some(file), Some(client_id), Some(tenant)] = IDENTITY.map(variable) else {
        return Err(Error::refused(format!(
            "there are no credentials for Azure. Set {KEY} or {SAS}, name a folder with --azure-credentials, or use a \
             workload identity"
        )));
    };
    // A missing file is reported now, and not as a failure of the first request.
    read_text(file.as_ref())?;
    let host = variable("AZURE_AUTHORITY_HOST").unwrap_or_else(|| "https://login.microsoftonline.com".to_owned());
    let host = checked_endpoint(&host, "AZURE_AUTHORITY_HOST")?;
    let origin = "the workload identity".to_owned();
    let identity = WorkloadIdentity {
        url: format!("{}/{tenant}/oauth2/v2.0/token", host.trim_end_matches('/')),
        client_id,
        token_file: file.into(),
        connector: Connector::new(options.timeout, Some(Cloud { key_origin: origin.clone(), denial_advice: RIGHTS })),
    };
    Ok((Renewing::new(identity), origin))
}

/// Exchanges the pod's token for one of Microsoft Entra. `object_store` can do that too, but trusts the response.
struct WorkloadIdentity {
    url: String,
    client_id: String,
    token_file: PathBuf,
    connector: Connector,
}

#[async_trait]
impl Issuer for WorkloadIdentity {
    type Credential = AzureCredential;

    async fn issue(&self) -> Result<Token, Error> {
        let assertion = read_text(&self.token_file)?;
        let form = [
            ("grant_type", "client_credentials"),
            ("scope", "https://storage.azure.com/.default"),
            ("client_id", &self.client_id),
            ("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"),
            ("client_assertion", assertion.trim()),
        ];
        tokens::exchange(&self.connector, &self.url, &form).await
    }

    fn credential(token: String) -> AzureCredential {
        AzureCredential::BearerToken(token)
    }
}

/// The key or the SAS token in a folder, or else in the environment.
struct KeySource {
    folder: Option<PathBuf>,
}

impl KeySource {
    fn origin(&self) -> String {
        match &self.folder {
            Some(folder) => format!("the folder {}", folder.display()),
            None => "the environment".to_owned(),
        }
    }

    /// The key comes before the SAS token.
    fn read(&self) -> Result<AzureCredential, Error> {
        // The library's errors would show a part of the secret.
        let invalid = |name| Error::refused(format!("{name} of {} is not valid. Give only the value", self.origin()));
        match (self.value_of(KEY)?, self.value_of(SAS)?) {
            (Some(key), _) => AzureAccessKey::try_new(&key).map(AzureCredential::AccessKey).map_err(|_| invalid(KEY)),
            (None, Some(token)) => parse_sas(&token).ok_or_else(|| invalid(SAS)),
            (None, None) => Err(Error::refused(format!("{} has neither {KEY} nor {SAS}. Add one", self.origin()))),
        }
    }

    /// An empty file or variable counts as missing.
    fn value_of(&self, name: &str) -> Result<Option<String>, Error> {
        let text = match &self.folder {
            Some(folder) => read_text_if_exists(&folder.join(name))?,
            None => variable(name),
        };
        Ok(text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty()))
    }
}

/// `None` for a token without a signature, or for a whole URL.
fn parse_sas(token: &str) -> Option<AzureCredential> {
    let parameters = split_sas(token).ok()?;
    let is_signed = parameters.iter().any(|(name, _)| name == "sig");
    if is_signed && !token.contains("://") { Some(AzureCredential::SASToken(parameters)) } else { None }
}

/// Each request reads the source, so a key can be replaced. The last one stays in use while its file is half written.
struct Keys {
    source: KeySource,
    last: Mutex<Arc<AzureCredential>>,
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the credentials from {}", self.source.origin())
    }
}

#[async_trait]
impl CredentialProvider for Keys {
    type Credential = AzureCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AzureCredential>> {
        let mut last = self.last.lock();
        if let Ok(credential) = self.source.read() {
            *last = Arc::new(credential);
        }
        Ok(last.clone())
    }
}

/// Deletes single blobs. `object_store` would send a batch, and take any 404 in it for a blob that is gone.
#[derive(Clone)]
pub(super) struct Deleter {
    folder: Url,
    account: String,
    credentials: AzureCredentialProvider,
    client: HttpClient,
}

impl Deleter {
    /// A deleter for the names below this path.
    pub fn below(&self, path: &Path) -> Self {
        let mut folder = self.folder.clone();
        folder.path_segments_mut().expect("an HTTP URL has a path").extend(path.parts());
        Self { folder, ..self.clone() }
    }

    pub async fn delete(&self, path: &Path) -> object_store::Result<()> {
        let failed = |source| object_store::Error::Generic { store: "Azure", source };
        let request = http::Request::delete(self.below(path).folder.as_str()).body(HttpRequestBody::empty());
        let mut request = request.map_err(|error| failed(error.into()))?;
        let credential = self.credentials.get_credential().await?;
        AzureAuthorizer::new(&credential, &self.account).try_authorize(&mut request)?;
        self.client.execute(request).await.map_err(|error| failed(error.into()))?;
        Ok(())
    }
}
