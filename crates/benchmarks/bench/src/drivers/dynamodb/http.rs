//! HTTP/1.1 with connections that stay open. Calls of the DynamoDB API have Signature Version 4.
//!
//! An SDK would take much of the CPU that the load shares with the nodes. This client repeats no call.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant, UNIX_EPOCH},
};

use anyhow::{Context, Result};
use bytes::Bytes;
use dynamo_dynamodb_server::{
    attempt::{ATTEMPT_HEADER, INVOCATION_HEADER},
    signature::{LOCAL_REGION, Secret, Sender},
};
use http_body_util::{BodyExt, Full};
use hyper::{
    Request, StatusCode,
    client::conn::http1::{self, SendRequest},
    header::{self, HeaderValue},
};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::{net::TcpStream, time::timeout};

/// The access key of all nodes.
pub const KEY_ID: &str = "bench";
/// The secret of that key. It guards nothing, because the nodes listen on loopback or in a network of their own.
pub const SECRET: &str = "only-for-nodes-on-loopback";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A node closes a connection after two idle minutes.
const IDLE_MAX: Duration = Duration::from_secs(60);

static NEXT_CALL: AtomicU64 = AtomicU64::new(0);

/// A request that is ready to be sent. Its clones can be sent any number of times.
pub type Call = Request<Full<Bytes>>;

struct IdleConnection {
    sender: SendRequest<Full<Bytes>>,
    since: Instant,
}

/// A response whose status is not 200.
#[derive(Debug, thiserror::Error)]
#[error("status {}: {}", status.as_u16(), String::from_utf8_lossy(body))]
pub struct Refusal {
    status: StatusCode,
    body: Bytes,
}

impl Refusal {
    /// The status and the name of the error, such as `400 ThrottlingException`.
    pub fn code(&self) -> String {
        let body: serde_json::Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let name = body["__type"].as_str().and_then(|name| name.rsplit('#').next());
        format!("{} {}", self.status.as_u16(), name.unwrap_or("Other"))
    }
}

/// The file that gives the nodes this client's access key.
pub fn key_file() -> String {
    format!("aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\nread = *\nwrite = *\nmanage = *\n")
}

/// The port of one node.
pub struct Endpoint {
    address: String,
    idle: Mutex<Vec<IdleConnection>>,
    secret: Secret,
    /// The key's id and the token, if it signs as a session.
    session: Option<(String, String)>,
}

impl Endpoint {
    /// Connects only when a call needs it.
    pub fn new(address: String) -> Self {
        Self { address, idle: Mutex::default(), secret: Secret::new(SECRET.to_owned()), session: None }
    }

    /// A client of the same port that signs as a session.
    pub fn in_session(&self, key_id: &str, secret: &str, token: &str) -> Self {
        let session = Some((key_id.to_owned(), token.to_owned()));
        Self { secret: Secret::new(secret.to_owned()), session, ..Self::new(self.address.clone()) }
    }

    /// Makes a call, and returns the body of its response.
    ///
    /// # Errors
    /// The node refuses, or does not answer in time.
    pub async fn call(&self, operation: &str, body: &str) -> Result<Bytes> {
        let request = self.signed(operation, body)?;
        self.send(request).await.with_context(|| format!("{operation} failed at {}", self.address))
    }

    /// The same for a GET.
    pub async fn get(&self, path: &str) -> Result<Bytes> {
        self.send(Request::get(path).header(header::HOST, &self.address).body(Full::default())?).await
    }

    /// The same for a prepared request. Each sending is a new call, which no node takes for the retry of another.
    pub async fn send(&self, mut request: Call) -> Result<Bytes> {
        // With these, as with an SDK's first attempt, the nodes keep a write's response for a retry. The id has the
        // process in it, because another process of the benchmark may call the same cluster.
        let invocation = format!("{:016}{:020}", std::process::id(), NEXT_CALL.fetch_add(1, Ordering::Relaxed));
        let headers = request.headers_mut();
        headers.insert(header::USER_AGENT, HeaderValue::from_static("aws-sdk-go-v2/1"));
        headers.insert(&INVOCATION_HEADER, invocation.try_into()?);
        headers.insert(&ATTEMPT_HEADER, HeaderValue::from_static("attempt=1"));
        timeout(RESPONSE_TIMEOUT, self.exchange(request)).await?
    }

    async fn exchange(&self, request: Call) -> Result<Bytes> {
        let mut sender = self.connection().await?;
        let response = sender.send_request(request).await?;
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        self.idle.lock().push(IdleConnection { sender, since: Instant::now() });
        if status == StatusCode::OK { Ok(body) } else { Err(Refusal { status, body }.into()) }
    }

    /// The connection that was used last, or a new one. A task of the calling runtime does its I/O.
    async fn connection(&self) -> Result<SendRequest<Full<Bytes>>> {
        let idle = self.idle.lock().pop();
        // A node ends each connection after a minute. It is then not ready for another request.
        if let Some(mut idle) = idle
            && idle.since.elapsed() < IDLE_MAX
            && idle.sender.ready().await.is_ok()
        {
            return Ok(idle.sender);
        }

        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }

    /// Prepares a call. Each node accepts it for 15 minutes. An operation of another service has its whole target.
    pub fn signed(&self, operation: &str, body: &str) -> Result<Call> {
        let target =
            if operation.contains('.') { operation.to_owned() } else { format!("DynamoDB_20120810.{operation}") };
        let mut request = Request::post("/");
        let (key_id, token) = self.session.as_ref().map_or((KEY_ID, None), |(id, token)| (id, Some(token.as_str())));
        let sender = Sender { key_id, region: LOCAL_REGION, token };
        for (name, value) in
            self.secret.sign_as(sender, &self.address, "/", &target, body.as_bytes(), UNIX_EPOCH.elapsed()?)
        {
            request = request.header(name, value);
        }
        Ok(request.body(Full::from(body.to_owned()))?)
    }
}
