//! Sends the requests of AWS's libraries through the [transport](crate::location::transport) of a location.
//!
//! So they trust the same authorities as S3, time out in the same way, and their errors show no token.

use std::{path::PathBuf, time::Duration};

use aws_smithy_runtime_api::{
    client::{
        http::{self as sdk, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector},
        orchestrator::{HttpRequest, HttpResponse},
        result::ConnectorError,
        runtime_components::RuntimeComponents,
    },
    http::Response,
};
use bytes::Bytes;
use object_store::client::HttpConnector;
use reqwest::redirect::Policy;

use super::Error;
use crate::location::{
    failure::root_cause,
    transport::{Connector, client_options},
    trust,
};

/// How long a service such as STS may send nothing.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(20);
/// As in the AWS CLI.
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone)]
pub(super) struct HttpClient {
    /// A PEM file with authorities to trust beside the system's.
    authorities: Option<PathBuf>,
    /// Whether the server runs beside this process.
    is_agent: bool,
}

impl HttpClient {
    /// For STS and SSO.
    pub fn for_service(authorities: Option<PathBuf>) -> Self {
        Self { authorities, is_agent: false }
    }

    /// For a container's agent and the instance metadata.
    pub fn for_agent(authorities: Option<PathBuf>) -> Self {
        Self { authorities, is_agent: true }
    }

    /// A status other than success is an error. Each request has its own connection, because renewals are rare.
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Error> {
        let is_plain = request.uri().starts_with("http://");
        let connector = Connector { own_client: self.own_client(is_plain)?, ..Connector::new(SERVICE_TIMEOUT, None) };
        let client = connector.connect(&client_options(is_plain)).map_err(|error| Error::of_store(&error, None))?;

        let request = request.try_into_http1x().map_err(|error| Error::refused(root_cause(&error)))?;
        let request = request.map(|body| Bytes::copy_from_slice(body.bytes().unwrap_or_default()).into());
        let (head, body) = client.execute(request).await.map_err(|error| Error::of_issuer(&error))?.into_parts();
        let body = body.bytes().await.map_err(|error| Error::of_issuer(&error))?;

        let response = Response::<Bytes>::try_from(http::Response::from_parts(head, body));
        Ok(response.map_err(|error| Error::refused(root_cause(&error)))?.map(Into::into))
    }

    /// `None` if the client that `object_store` builds will do.
    fn own_client(&self, is_plain: bool) -> Result<Option<reqwest::Client>, Error> {
        if !self.is_agent {
            return self.authorities.as_deref().map(|path| trust::client(path, is_plain)).transpose();
        }
        let builder = match &self.authorities {
            // Otherwise the client can't be built on a system without certificates.
            _ if is_plain => reqwest::Client::builder().tls_certs_only([]),
            Some(path) => trust::builder(path)?,
            None => reqwest::Client::builder(),
        };
        // Neither a proxy nor the target of a redirect may see the token or the keys.
        let client = builder.no_proxy().redirect(Policy::none()).timeout(AGENT_TIMEOUT).build();
        client.map(Some).map_err(|error| Error::refused(root_cause(&error)))
    }
}

impl sdk::HttpClient for HttpClient {
    fn http_connector(&self, _: &HttpConnectorSettings, _: &RuntimeComponents) -> SharedHttpConnector {
        SharedHttpConnector::new(self.clone())
    }
}

impl sdk::HttpConnector for HttpClient {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let client = self.clone();
        HttpConnectorFuture::new(async move {
            // The libraries make up to three attempts after an error of the kind `io`, and one after any other.
            client.send(request).await.map_err(|error| {
                if error.is_refusal() {
                    ConnectorError::other(error.into(), None)
                } else {
                    ConnectorError::io(error.into())
                }
            })
        })
    }
}
