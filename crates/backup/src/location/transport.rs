//! The HTTP client below `object_store`. It times out on silence, so that a slow transfer can finish. It also keeps
//! the server's error code, which `object_store` would hand on only inside a text.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use http::{Method, StatusCode};
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
    },
};
use tokio::time::timeout;

/// An upload shows no progress, so it gets the time that it needs at this speed.
const UPLOAD_BYTES_PER_S: u64 = 64 << 10;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[error("a request to {server} failed")]
pub struct Failed {
    /// Its scheme, host and port.
    pub server: String,
    pub how: How,
}

#[derive(Debug)]
pub enum How {
    Connection(HttpError),
    Silent(Duration),
    Answered(Answer),
}

/// An error as S3 reports it. A part that the server left out is empty.
#[derive(Debug)]
pub struct Answer {
    pub status: StatusCode,
    pub code: String,
    pub region: String,
}

#[derive(Debug)]
pub struct Connector {
    /// How long the server may send nothing.
    pub silence: Duration,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Service { client: ReqwestConnector::default().connect(options)?, silence: self.silence }))
    }
}

#[derive(Debug)]
struct Service {
    client: HttpClient,
    silence: Duration,
}

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri();
        let host = uri.authority().map_or("", |host| host.as_str());
        let server = format!("{}://{host}", uri.scheme_str().unwrap_or_default());
        self.exchange(request).await.map_err(|how| HttpError::new(HttpErrorKind::Unknown, Failed { server, how }))
    }
}

impl Service {
    async fn exchange(&self, request: HttpRequest) -> Result<HttpResponse, How> {
        let is_listing =
            request.method() == Method::GET && request.uri().query().is_some_and(|query| query.contains("list-type"));
        let upload = Duration::from_secs(request.body().content_length() as u64 / UPLOAD_BYTES_PER_S);
        let (head, body) = within(self.silence + upload, self.client.execute(request)).await?.into_parts();
        let (mut chunks, mut body) = (body.bytes_stream(), Vec::new());
        while let Some(chunk) = within(self.silence, chunks.try_next()).await? {
            body.extend_from_slice(&chunk);
        }
        let start = String::from_utf8_lossy(&body[..body.len().min(4096)]);
        // A web page would be parsed as an empty listing.
        if head.status.is_success() && (!is_listing || start.contains("<List")) {
            return Ok(HttpResponse::from_parts(head, body.into()));
        }
        let region = head.headers.get("x-amz-bucket-region").and_then(|region| region.to_str().ok());
        let region = region.map_or_else(|| word(&start, "<Region>"), str::to_owned);
        Err(How::Answered(Answer { status: head.status, code: word(&start, "<Code>"), region }))
    }
}

async fn within<T>(limit: Duration, step: impl Future<Output = Result<T, HttpError>>) -> Result<T, How> {
    timeout(limit, step).await.map_err(|_| How::Silent(limit))?.map_err(How::Connection)
}

/// The word behind a tag. The rest of an answer is never shown, because servers repeat tokens in it.
fn word(xml: &str, tag: &str) -> String {
    let (_, rest) = xml.split_once(tag).unwrap_or_default();
    rest.chars().take_while(|c| c.is_ascii_alphanumeric() || "-._".contains(*c)).take(64).collect()
}
