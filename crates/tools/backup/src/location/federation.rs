//! Google's workload identity federation: a file of the type `external_account` says where another provider's token is,
//! and which server exchanges it for one of Google's. Tokens that come from a program or from AWS are not supported.

use std::{collections::BTreeMap, path::PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use http::{
    Request,
    header::{AUTHORIZATION, CONTENT_TYPE},
};
use jiff::Timestamp;
use object_store::gcp::GcpCredential;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Error,
    credentials::read_text,
    tokens::{self, Issuer, Token},
    transport::Connector,
};

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";

/// The members of the file that we need.
#[derive(Deserialize)]
struct Account {
    audience: String,
    subject_token_type: String,
    token_url: String,
    service_account_impersonation_url: Option<String>,
    workforce_pool_user_project: Option<String>,
    credential_source: Source,
}

/// Where the other provider's token is.
#[derive(Deserialize)]
struct Source {
    file: Option<PathBuf>,
    url: Option<String>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    format: Option<Format>,
    /// Set for AWS, whose `url` gives keys and no token.
    environment_id: Option<String>,
}

/// Whether the source gives the bare token, or JSON with it.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Format {
    Text,
    Json { subject_token_field_name: String },
}

/// Issues Google's tokens in exchange for those of the other provider.
pub struct ExternalAccount {
    account: Account,
    connector: Connector,
}

impl ExternalAccount {
    /// `origin` names the file in messages.
    pub fn new(file: Value, origin: &str, connector: Connector) -> Result<Self, Error> {
        let account = Account::deserialize(file)
            .map_err(|error| Error::refused(format!("{origin} is no valid external account: {error}")))?;
        let source = &account.credential_source;
        if source.environment_id.is_some() || (source.file.is_none() && source.url.is_none()) {
            return Err(Error::refused(format!(
                "{origin} takes its token from AWS, a program or a certificate, which is not supported. Give its \
                 credential_source the `file` or the `url` of a token"
            )));
        }
        Ok(Self { account, connector })
    }

    /// Reads the other provider's token. Each exchange does so, because the provider replaces the token.
    async fn subject_token(&self) -> Result<String, Error> {
        let source = &self.account.credential_source;
        let text = match (&source.file, &source.url) {
            (Some(file), _) => read_text(file)?,
            (None, url) => {
                let mut request = Request::get(url.as_ref().expect("`new` has checked it"));
                for (name, value) in &source.headers {
                    request = request.header(name, value);
                }
                String::from_utf8_lossy(&tokens::call(&self.connector, request.body(Bytes::new())).await?).into_owned()
            }
        };
        let Some(Format::Json { subject_token_field_name: member }) = &source.format else {
            return Ok(text.trim().to_owned());
        };
        let document: Value = serde_json::from_str(&text).unwrap_or_default();
        let missing = || Error::refused(format!("the credential_source gives no JSON with the text `{member}`"));
        document[member].as_str().map(str::to_owned).ok_or_else(missing)
    }

    /// Exchanges the federated token for one of a service account.
    async fn impersonate(&self, url: &str, federated: &Token) -> Result<Token, Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Generated {
            access_token: String,
            expire_time: Timestamp,
        }
        let request = Request::post(url)
            .header(AUTHORIZATION, format!("Bearer {}", federated.access_token))
            .header(CONTENT_TYPE, "application/json")
            .body(json!({ "scope": [SCOPE] }).to_string().into());
        let response = tokens::call(&self.connector, request).await?;
        let generated: Generated = serde_json::from_slice(&response).map_err(|_| tokens::unreadable(url))?;
        let seconds = generated.expire_time.duration_since(Timestamp::now()).as_secs();
        let expires_in = seconds.clamp(0, u32::MAX.into()) as u32;
        Token { access_token: generated.access_token, expires_in }.checked(url)
    }
}

#[async_trait]
impl Issuer for ExternalAccount {
    type Credential = GcpCredential;

    async fn issue(&self) -> Result<Token, Error> {
        let account = &self.account;
        let subject_token = self.subject_token().await?;
        let project = account.workforce_pool_user_project.as_ref();
        let options = project.map(|project| json!({ "userProject": project }).to_string());
        let mut form = vec![
            ("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange"),
            ("audience", &account.audience),
            ("scope", SCOPE),
            ("requested_token_type", "urn:ietf:params:oauth:token-type:access_token"),
            ("subject_token_type", &account.subject_token_type),
            ("subject_token", &subject_token),
        ];
        if let Some(options) = &options {
            form.push(("options", options));
        }

        let federated = tokens::exchange(&self.connector, &account.token_url, &form).await?;
        match &account.service_account_impersonation_url {
            Some(url) => self.impersonate(url, &federated).await,
            None => Ok(federated),
        }
    }

    fn credential(bearer: String) -> GcpCredential {
        GcpCredential { bearer }
    }
}
