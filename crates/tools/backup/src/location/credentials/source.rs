//! The sources of credentials, and the call that gets keys from each. AWS's libraries speak the protocols.
//!
//! This module caches nothing: each call asks the source.

use std::{
    error::Error as StdError,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use aws_config::{
    Region, credential_process::CredentialProcessProvider, ecs::EcsCredentialsProvider,
    imds::credentials::ImdsCredentialsProvider, provider_config::ProviderConfig, retry::RetryConfig,
    sso::SsoCredentialsProvider,
};
use aws_credential_types::{Credentials as SdkCredentials, provider::ProvideCredentials};
use futures_util::{FutureExt, future::BoxFuture};

use super::{Error, KEY, Keys, Lease, SECRET, checked_keys, files::KeyFile, http_client::HttpClient, read_text};
use crate::location::failure::{Kind, causes};

/// How long before their expiry keys are renewed. Keys that name no expiry are renewed after this time.
const RENEWAL_MARGIN: Duration = Duration::from_secs(300);

const PROGRAM: Issuer = Issuer { name: "the credential_process", advice: "Check it in the profile" };
const AWS_CLI: Issuer = Issuer {
    name: "`aws configure export-credentials`",
    advice: "mfa_serial and login_session need version 2 of the AWS CLI, and a valid login",
};
const SSO: Issuer = Issuer { name: "SSO", advice: "It needs a valid login: run `aws sso login`" };
const STS_FOR_ROLE: Issuer = Issuer {
    name: "STS",
    advice: "Check role_arn and the role's trust policy, and outside of AWS also AWS_ENDPOINT_URL_STS and \
             AWS_CA_BUNDLE",
};
const STS_FOR_WEB_IDENTITY: Issuer = Issuer {
    name: "STS",
    advice: "Check AWS_ROLE_ARN and the role's trust policy, and outside of AWS also AWS_ENDPOINT_URL_STS and \
             AWS_CA_BUNDLE",
};
const CONTAINER: Issuer = Issuer {
    name: "the container's agent",
    advice: "Check the role of the task or pod, the variables AWS_CONTAINER_*, and the token's file that they name",
};
const INSTANCE: Issuer =
    Issuer { name: "the instance metadata", advice: "Check the instance's role, and the profile's credential_source" };

/// Where keys come from.
pub(super) enum Source {
    /// Keys that can't be read again: those in variables or in a pipe.
    Fixed(Keys),
    /// Keys that the user can replace while a command runs.
    File { file: KeyFile, initial_keys: Keys },
    /// A profile's `credential_process`.
    Program { command_line: String },
    /// The AWS CLI gets the keys of a profile that needs a code for MFA, or a session of `aws login`.
    AwsCli { profile: String },
    /// A role that the keys of `caller` may assume.
    Role { role: Role, external_id: Option<String>, caller: Box<Source> },
    /// A role that the token in a file may assume.
    WebIdentity { role: Role, token_file: PathBuf },
    /// A role that the session of `aws sso login` may assume.
    Sso(Sso),
    /// The agent of ECS or EKS Pod Identity, whose address is in a variable.
    Container(HttpClient),
    /// The metadata server of an EC2 instance.
    Instance(HttpClient),
}

/// A role, and the server that issues its keys.
pub(super) struct Role {
    pub sts: Sts,
    pub arn: String,
    pub session_name: String,
    pub duration_s: Option<i32>,
}

/// How to reach STS.
pub(super) struct Sts {
    pub http_client: HttpClient,
    pub region: String,
    /// `None` for AWS's own.
    pub endpoint: Option<String>,
    pub is_fips: bool,
    pub is_dual_stack: bool,
}

/// The `sso_*` settings of a profile and of its session.
pub(super) struct Sso {
    pub http_client: HttpClient,
    pub start_url: String,
    pub region: String,
    pub account_id: String,
    pub role_name: String,
    pub session_name: Option<String>,
}

impl Source {
    /// The keys that the lookup has read already.
    pub fn initial_keys(&self) -> Option<Keys> {
        match self {
            Self::Fixed(keys) | Self::File { initial_keys: keys, .. } => Some(keys.clone()),
            _ => None,
        }
    }

    /// The future is boxed, because a role calls this function for its caller.
    pub fn fetch(&self) -> BoxFuture<'_, Result<Lease, Error>> {
        async move {
            match self {
                Self::Fixed(keys) => Ok(Lease::due(keys.clone())),
                Self::File { file, .. } => file.read().map(Lease::due),
                Self::Program { command_line } => {
                    PROGRAM.ask(CredentialProcessProvider::new(command_line.clone())).await
                }
                Self::AwsCli { profile } => AWS_CLI.ask(CredentialProcessProvider::new(export_command(profile))).await,
                Self::Role { role, external_id, caller } => {
                    role.assume(&caller.fetch().await?.keys, external_id.clone()).await
                }
                Self::WebIdentity { role, token_file } => role.assume_with_web_identity(token_file).await,
                Self::Sso(sso) => SSO.ask(sso.provider()).await,
                Self::Container(client) => {
                    CONTAINER.ask(EcsCredentialsProvider::builder().configure(&provider_config(client)).build()).await
                }
                Self::Instance(client) => {
                    INSTANCE.ask(ImdsCredentialsProvider::builder().configure(&provider_config(client)).build()).await
                }
            }
        }
        .boxed()
    }
}

// These calls go to the client for STS, because the providers of `aws-config` take its endpoint only from their own
// reading of the variables and files.
impl Role {
    async fn assume(&self, caller: &Keys, external_id: Option<String>) -> Result<Lease, Error> {
        let caller = SdkCredentials::new(&caller.key_id, &caller.secret_key, caller.token.clone(), None, "caller");
        let client = aws_sdk_sts::Client::from_conf(self.sts.config().credentials_provider(caller).build());
        let request = client
            .assume_role()
            .role_arn(&self.arn)
            .role_session_name(&self.session_name)
            .set_duration_seconds(self.duration_s)
            .set_external_id(external_id);
        let response = request.send().await.map_err(|error| STS_FOR_ROLE.failure(&error))?;
        STS_FOR_ROLE.lease_from_sts(response.credentials)
    }

    async fn assume_with_web_identity(&self, token_file: &Path) -> Result<Lease, Error> {
        // Kubernetes replaces the file before its token expires.
        let token = read_text(token_file)?;
        let request = aws_sdk_sts::Client::from_conf(self.sts.config().build())
            .assume_role_with_web_identity()
            .role_arn(&self.arn)
            .role_session_name(&self.session_name)
            .web_identity_token(token.trim());
        let response = request.send().await.map_err(|error| STS_FOR_WEB_IDENTITY.failure(&error))?;
        STS_FOR_WEB_IDENTITY.lease_from_sts(response.credentials)
    }
}

impl Sts {
    fn config(&self) -> aws_sdk_sts::config::Builder {
        let config = aws_sdk_sts::Config::builder()
            .behavior_version_latest()
            .http_client(self.http_client.clone())
            .retry_config(RetryConfig::standard())
            .region(Region::new(self.region.clone()));
        // The client refuses a variant together with an endpoint.
        match &self.endpoint {
            Some(url) => config.endpoint_url(url),
            None => config.use_fips(self.is_fips).use_dual_stack(self.is_dual_stack),
        }
    }
}

impl Sso {
    fn provider(&self) -> SsoCredentialsProvider {
        let mut builder = SsoCredentialsProvider::builder()
            .configure(&provider_config(&self.http_client))
            .start_url(&self.start_url)
            .region(Region::new(self.region.clone()))
            .account_id(&self.account_id)
            .role_name(&self.role_name);
        builder.set_session_name(self.session_name.clone());
        builder.build()
    }
}

/// It has no region, because `aws-config` would ask the instance metadata for one.
fn provider_config(http_client: &HttpClient) -> ProviderConfig {
    ProviderConfig::without_region().with_http_client(http_client.clone())
}

/// A line for `sh`.
fn export_command(profile: &str) -> String {
    format!("aws configure export-credentials --format=process --profile='{}'", profile.replace('\'', r"'\''"))
}

/// What issues keys, as messages call it.
struct Issuer {
    name: &'static str,
    advice: &'static str,
}

impl Issuer {
    async fn ask(&self, provider: impl ProvideCredentials) -> Result<Lease, Error> {
        let credentials = provider.provide_credentials().await.map_err(|error| self.failure(&error))?;
        self.lease(&credentials)
    }

    fn lease_from_sts(&self, issued: Option<aws_sdk_sts::types::Credentials>) -> Result<Lease, Error> {
        let issued = issued.ok_or_else(|| self.error(Kind::Refused, "its answer has no keys"))?;
        let expiry = SystemTime::try_from(issued.expiration).ok();
        let token = Some(issued.session_token);
        self.lease(&SdkCredentials::new(issued.access_key_id, issued.secret_access_key, token, expiry, self.name))
    }

    fn lease(&self, credentials: &SdkCredentials) -> Result<Lease, Error> {
        let keys = checked_keys(self.name, |name| {
            let value = match name {
                KEY => Some(credentials.access_key_id()),
                SECRET => Some(credentials.secret_access_key()),
                _ => credentials.session_token(),
            };
            Ok(value.map(str::to_owned))
        })?;
        let renew_at = credentials.expiry().and_then(|expiry| expiry.checked_sub(RENEWAL_MARGIN));
        Ok(Lease { keys, renew_at: renew_at.unwrap_or_else(|| SystemTime::now() + RENEWAL_MARGIN) })
    }

    fn failure(&self, error: &(dyn StdError + 'static)) -> Error {
        // Our HTTP client has described a failed request already, and knows whether waiting can help.
        if let Some(failed) = causes(error).find_map(|cause| cause.downcast_ref::<Error>()) {
            return self.error(failed.kind, failed.what());
        }
        // The outermost error only names a category, such as "an error occurred while loading credentials".
        let details = Vec::from_iter(causes(error).skip(1).map(ToString::to_string));
        let why = if details.is_empty() { error.to_string() } else { details.join(": ") };
        self.error(Kind::Refused, why.replace(char::is_control, " ").trim_end_matches([' ', '.']))
    }

    fn error(&self, kind: Kind, why: &str) -> Error {
        Error::new(kind, format!("{} gives no credentials: {why}", self.name), self.advice)
    }
}
