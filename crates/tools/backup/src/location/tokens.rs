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
const RENEWAL_MARGIN: Duration = Duration::from_secs(240);
/// So a revoked token does not stay in use for its whole life, which can be a day.
const RENEWAL_INTERVAL_MAX: Duration = Duration::from_secs(600);

/// A token as a server has issued it. It has no `Debug`, so it can't get into a log.
#[derive(Deserialize)]
pub struct Token {
    pub access_token: String,
    /// In seconds.
    pub expires_in: u32,
}

impl Token {
    /// Reads the response of OAuth 2.0.
    pub fn parse(response: &[u8], server: &str) -> Result<Self, Error> {
        serde_json::from_slice::<Self>(response).map_err(|_| unreadable(server))?.checked(server)
    }

    /// `object_store` panics for a token that does not fit into a header.
    pub fn checked(self, server: &str) -> Result<Self, Error> {
        let fits_header = !self.access_token.is_empty() && self.access_token.chars().all(|c| c.is_ascii_graphic());
        if fits_header { Ok(self) } else { Err(unreadable(server)) }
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
    let unanswered =
        |error| failed(object_store::Error::Generic { store: "the token server", source: Box::new(error) });
    let client = connector.connect(&client_options(request.uri().scheme_str() == Some("http"))).map_err(failed)?;
    let response = client.execute(request.map(Into::into)).await.map_err(unanswered)?;
    response.into_body().bytes().await.map_err(unanswered)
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
    /// Is locked during a renewal, so that concurrent calls share one.
    lease: Mutex<Option<Lease<I::Credential>>>,
}

/// The last token, and when to renew it.
struct Lease<C> {
    credential: Arc<C>,
    renew_at: Instant,
}

impl<I: Issuer> Renewing<I> {
    pub fn new(issuer: I) -> Arc<Self> {
        Arc::new(Self { issuer, lease: Mutex::default() })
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
        let mut lease = self.lease.lock().await;
        if let Some(lease) = lease.as_ref()
            && Instant::now() < lease.renew_at
        {
            return Ok(lease.credential.clone());
        }

        let token = self.issuer.issue().await.map_err(Error::into_store)?;
        let lifetime = Duration::from_secs(token.expires_in.into());
        let renew_at = Instant::now() + lifetime.saturating_sub(RENEWAL_MARGIN).min(RENEWAL_INTERVAL_MAX);
        let credential = Arc::new(I::credential(token.access_token));
        *lease = Some(Lease { credential: credential.clone(), renew_at });
        Ok(credential)
    }
}
