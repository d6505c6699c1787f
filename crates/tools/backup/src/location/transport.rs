//! The HTTP client below `object_store`. It times out on silence, so that a slow transfer can finish, and adds a
//! checksum to uploads. It also keeps the server's error, which `object_store` would hand on only inside a text.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::TryStreamExt;
use http::{HeaderMap, Method, StatusCode};
use http_body_util::BodyExt;
use md5::{Digest, Md5};
use object_store::{
    ClientOptions, RetryConfig,
    aws::{AwsAuthorizer, AwsCredentialProvider},
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
    },
};
use tokio::time::timeout;

use super::cloud::Cloud;
use crate::tasks::compute;

const TOKEN_HEADER: &str = "x-amz-security-token";
/// The fields in which AWS, Azure and Google take an identity.
const TOKEN_FIELDS: [&str; 3] = ["WebIdentityToken", "client_assertion", "subject_token"];
/// A longer message of a server is cut. One of AWS that names a role and a key has about 400.
const MESSAGE_CHARS_MAX: usize = 600;
/// An upload shows no progress, so it gets the time that it needs at this speed.
const UPLOAD_BYTES_PER_S: u64 = 64 << 10;
/// The bounds of [`Connector::silence`].
const SILENCE_MIN: Duration = Duration::from_secs(10);
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// How much of a body is searched for the tags that show what it is.
const INSPECTED_BYTES: usize = 4096;
/// No error code or region is longer.
const WORD_CHARS_MAX: usize = 64;

/// A failed request. It travels through `object_store` as the source of its error.
#[derive(Debug, thiserror::Error)]
#[error("a request to {server} failed")]
pub struct RequestFailure {
    /// Its scheme, host and port.
    pub server: String,
    pub cause: Cause,
    /// `None` for S3.
    pub cloud: Option<Arc<Cloud>>,
}

/// What went wrong with a request.
#[derive(Debug)]
pub enum Cause {
    /// The connection could not be opened, or broke.
    Connection(HttpError),
    /// The server sent nothing for this long.
    Timeout(Duration),
    /// The server answered with an error, or with something that no store sends.
    Response(ErrorResponse),
}

/// An error as a store reports it. A part that the server left out is empty.
#[derive(Debug)]
pub struct ErrorResponse {
    pub status: StatusCode,
    pub code: String,
    pub region: String,
    /// Without the request's tokens.
    pub message: String,
    /// The server has listed its buckets, and not the objects of one.
    pub lists_buckets: bool,
}

/// The settings from which `object_store` makes its HTTP clients.
#[derive(Debug, Clone)]
pub struct Connector {
    /// How long the server may send nothing.
    pub silence: Duration,
    /// Replaces the client that `object_store` would build.
    pub own_client: Option<reqwest::Client>,
    /// Only a client of S3 has one.
    pub signer: Option<Signer>,
    /// Is set when a response shows that the bucket keeps versions.
    pub versioned: Arc<AtomicBool>,
    /// `None` for S3.
    pub cloud: Option<Arc<Cloud>>,
}

impl Connector {
    /// `timeout` is how long the location repeats a call.
    pub fn new(timeout: Duration, cloud: Option<Cloud>) -> Self {
        let silence = timeout.clamp(SILENCE_MIN, SILENCE_MAX);
        Self { silence, own_client: None, signer: None, versioned: Arc::default(), cloud: cloud.map(Arc::new) }
    }
}

/// `is_plain`: the endpoint has no TLS.
pub fn client_options(is_plain: bool) -> ClientOptions {
    ClientOptions::new()
        .with_timeout_disabled()
        .with_allow_http(is_plain)
        // Otherwise the client can't be built on a system without certificates.
        .with_no_system_certificates(is_plain)
}

/// The location repeats a call itself.
pub fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = match self.own_client.clone() {
            Some(client) => HttpClient::new(client),
            None => ReqwestConnector::default().connect(options)?,
        };
        Ok(HttpClient::new(Service { client, settings: self.clone() }))
    }
}

/// Signs a request again after a header was added.
#[derive(Debug, Clone)]
pub struct Signer {
    pub credentials: AwsCredentialProvider,
    pub region: String,
}

impl Signer {
    /// A bucket with Object Lock demands a checksum. `object_store` offers only `x-amz-checksum-*`, which some servers
    /// refuse and others ignore. `Content-MD5` is as old as S3.
    pub async fn add_checksum(&self, request: HttpRequest) -> Result<HttpRequest, HttpError> {
        let failed = |error| HttpError::new(HttpErrorKind::Unknown, error);
        let (mut head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let credential = self.credentials.get_credential().await.map_err(failed)?;
        let region = self.region.clone();
        let signed = compute(move || {
            let checksum = STANDARD.encode(Md5::digest(&body));
            head.headers.insert("content-md5", checksum.try_into().expect("base64 fits a header"));
            // The keys may have been replaced by some without a token.
            head.headers.remove(TOKEN_HEADER);
            let mut request = HttpRequest::from_parts(head, body.into());
            AwsAuthorizer::new(&credential, "s3", &region).try_authorize(&mut request, None).map(|()| request)
        });
        signed.await.map_err(failed)
    }
}

/// One HTTP client, with the settings from which it was made.
#[derive(Debug)]
struct Service {
    client: HttpClient,
    settings: Connector,
}

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri();
        let host = uri.authority().map_or("", |host| host.as_str());
        let server = format!("{}://{host}", uri.scheme_str().unwrap_or_default());
        let request = match &self.settings.signer {
            Some(signer) if request.method() == Method::PUT => signer.add_checksum(request).await?,
            _ => request,
        };
        let failed = |cause| RequestFailure { server, cause, cloud: self.settings.cloud.clone() };
        self.exchange(request).await.map_err(|cause| HttpError::new(HttpErrorKind::Unknown, failed(cause)))
    }
}

impl Service {
    /// Reads the whole body, so that a connection that breaks in the middle fails this call and not a later read.
    async fn exchange(&self, request: HttpRequest) -> Result<HttpResponse, Cause> {
        let is_read = request.method() == Method::GET;
        let is_listing = is_read && request.uri().query().is_some_and(asks_for_listing);
        let token = token_of(&request);

        let silence = self.settings.silence;
        let upload_time = Duration::from_secs(request.body().content_length() as u64 / UPLOAD_BYTES_PER_S);
        let (head, body) = within(silence + upload_time, self.client.execute(request)).await?.into_parts();
        let mut chunks = body.bytes_stream();
        let mut body = Vec::new();
        while let Some(chunk) = within(silence, chunks.try_next()).await? {
            body.extend_from_slice(&chunk);
        }

        // `object_store` would parse a web page, or a list of buckets, as an empty listing.
        let start = String::from_utf8_lossy(&body[..body.len().min(INSPECTED_BYTES)]);
        let lists_buckets = is_listing && start.contains("<ListAllMyBuckets");
        let lists_objects = (start.contains("<List") && !lists_buckets) || start.contains("<EnumerationResults");
        if head.status.is_success() && (!is_listing || lists_objects) {
            self.settings.versioned.fetch_or(shows_versions(&head.headers, is_read), Relaxed);
            return Ok(HttpResponse::from_parts(head, body.into()));
        }

        let region_header = head.headers.get("x-amz-bucket-region").and_then(|region| region.to_str().ok());
        Err(Cause::Response(ErrorResponse {
            status: head.status,
            code: word_behind(&start, "<Code>"),
            region: region_header.map_or_else(|| word_behind(&start, "<Region>"), str::to_owned),
            message: server_message(&String::from_utf8_lossy(&body), token.as_deref()),
            lists_buckets,
        }))
    }
}

/// S3 and Google take the first parameter, and Azure the second.
fn asks_for_listing(query: &str) -> bool {
    query.contains("list-type") || query.contains("comp=list")
}

async fn within<T>(limit: Duration, step: impl Future<Output = Result<T, HttpError>>) -> Result<T, Cause> {
    timeout(limit, step).await.map_err(|_| Cause::Timeout(limit))?.map_err(Cause::Connection)
}

/// Some servers without versions name one when they store an object, so only reads and deletions count.
fn shows_versions(headers: &HeaderMap, is_read: bool) -> bool {
    let version = headers.get("x-amz-version-id").or_else(|| headers.get("x-ms-version-id"));
    let has_version = version.is_some_and(|version| version != "null");
    has_version && (is_read || headers.get("x-amz-delete-marker").is_some_and(|marker| marker == "true"))
}

/// The secret that a request sends: a session token, an authorization, or an identity to exchange for a token.
fn token_of(request: &HttpRequest) -> Option<String> {
    let header = |name| request.headers().get(name)?.to_str().ok();
    let token = match [TOKEN_HEADER, "x-amz-sso_bearer_token", "authorization"].into_iter().find_map(header) {
        Some(value) => value.trim_start_matches("Bearer ").to_owned(),
        None if header("content-type") == Some("application/x-www-form-urlencoded") => {
            let mut fields = form_urlencoded::parse(request.body().as_bytes()?);
            let (_, token) = fields.find(|(name, _)| TOKEN_FIELDS.contains(&name.as_ref()))?;
            token.into_owned()
        }
        None => return None,
    };
    if token.is_empty() { None } else { Some(token) }
}

/// The server's own words as one line: its `Message`, or all of a plain text. Servers repeat tokens in their responses.
fn server_message(response: &str, token: Option<&str>) -> String {
    let text = match response.split_once("<Message>") {
        Some((_, rest)) => rest.split('<').next().unwrap_or_default(),
        // A web page or binary data would only clutter the error.
        None if response.contains(['<', char::REPLACEMENT_CHARACTER]) => "",
        None => response,
    };
    // Azure adds lines that differ for each request.
    let text = text.split("\nRequestId:").next().unwrap_or_default();
    let entities = [
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ];
    let mut text = text.to_owned();
    for (entity, character) in entities {
        text = text.replace(entity, character);
    }
    if let Some(token) = token {
        text = text.replace(token, "[token]");
    }
    text.replace(char::is_control, " ").trim().trim_end_matches('.').chars().take(MESSAGE_CHARS_MAX).collect()
}

/// The word behind a tag, or an empty text. The body may be cut, so it is not parsed as XML.
fn word_behind(xml: &str, tag: &str) -> String {
    let (_, rest) = xml.split_once(tag).unwrap_or_default();
    rest.chars().take_while(|c| c.is_ascii_alphanumeric() || "-._:".contains(*c)).take(WORD_CHARS_MAX).collect()
}

impl std::fmt::Display for ErrorResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let label = format!("{} {}", self.status.as_u16(), self.code);
        let colon = if self.message.is_empty() { "" } else { ": " };
        write!(f, "{}{colon}{}", label.trim_end(), self.message)
    }
}
