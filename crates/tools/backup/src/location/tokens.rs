//! Bearer tokens from an OAuth server, for Azure and Google: the call, the check of its response, and the renewal.

use std::{fmt::Debug, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, header::CONTENT_TYPE};
use object_store::{CredentialProvider, client::HttpConnector};
use serde::Deserialize;
use tokio::{sync::Mutex, time::Instant};

use super::{
    Error,
    transport::{Connector, client_options},
};

/// Google's metadata server hands out the same token until five minutes before its end.
const MARGIN: Duration = Duration::from_secs(240);
/// So a revoked token does not stay in use for its whole life, which can be a day.
const KEPT_MAX: Duration = Duration::from_secs(600);

/// A token as a server has issued it. It has no `Debug`, so it can't get into a log.
#[derive(Deserialize)]
pub struct Token {
    pub access_token: String,
    pub expires_in: u32,
}

impl Token {
    /// Reads the response of OAuth 2.0.
    pub fn parse(response: &[u8], server: &str) -> Result<Self, Error> {
        serde_json::from_slice::<Self>(response).map_err(|_| unreadable(server))?.checked(server)
    }

    /// `object_store` panics for a token that does not fit into a header.
    pub fn checked(self, server: &str) -> Result<Self, Error> {
        let fits = !self.access_token.is_empty() && self.access_token.chars().all(|c| c.is_ascii_graphic());
        if fits { Ok(self) } else { Err(unreadable(server)) }
    }
}

/// The parser's own error could show a token.
pub fn unreadable(server: &str) -> Error {
    Error::refused(format!("{server} gives no token: its answer can't be read. Check that it is the token server"))
}

/// Sends a request to a token server, and returns the body of its success.
pub async fn call(connector: &Connector, request: http::Result<Request<Bytes>>) -> Result<Bytes, Error> {
    let request = request.map_err(|error| Error::refused(format!("a request for a token is not valid: {error}")))?;
    let failed = |error| Error::of_store(&error, None);
    let lost = |error| failed(object_store::Error::Generic { store: "the token server", source: Box::new(error) });
    let client = connector.connect(&client_options(request.uri().scheme_str() == Some("http"))).map_err(failed)?;
    let response = client.execute(request.map(Into::into)).await.map_err(lost)?;
    response.into_body().bytes().await.map_err(lost)
}

/// Posts a form to an OAuth server.
pub async fn exchange(connector: &Connector, url: &str, form: &[(&str, &str)]) -> Result<Token, Error> {
    let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
    let request = Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(body.into());
    Token::parse(&call(connector, request).await?, url)
}

/// What gets a new token.
#[async_trait]
pub trait Issuer: Send + Sync {
    /// How the store takes the token.
    type Credential: Send + Sync;

    async fn issue(&self) -> Result<Token, Error>;

    fn credential(token: String) -> Self::Credential;
}

/// Keeps an issuer's token until shortly before its end.
pub struct Renewing<I: Issuer> {
    issuer: I,
    /// The last token, and when to renew it.
    last: Mutex<Option<(Arc<I::Credential>, Instant)>>,
}

impl<I: Issuer> Renewing<I> {
    pub fn new(issuer: I) -> Arc<Self> {
        Arc::new(Self { issuer, last: Mutex::default() })
    }
}

impl<I: Issuer> Debug for Renewing<I> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a bearer token")
    }
}

#[async_trait]
impl<I: Issuer> CredentialProvider for Renewing<I> {
    type Credential = I::Credential;

    async fn get_credential(&self) -> object_store::Result<Arc<I::Credential>> {
        let mut last = self.last.lock().await;
        if let Some((credential, _)) = last.as_ref().filter(|(_, renew_at)| Instant::now() < *renew_at) {
            return Ok(credential.clone());
        }
        let token = self.issuer.issue().await.map_err(Error::into_store)?;
        let kept = Duration::from_secs(token.expires_in.into()).saturating_sub(MARGIN).min(KEPT_MAX);
        let credential = Arc::new(I::credential(token.access_token));
        *last = Some((credential.clone(), Instant::now() + kept));
        Ok(credential)
    }
}
