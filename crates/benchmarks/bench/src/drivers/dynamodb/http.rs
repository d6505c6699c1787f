//! HTTP/1.1 with connections that stay open. Calls of the DynamoDB API have Signature Version 4.
//!
//! An SDK would take much of the CPU that the load shares with the nodes. This client repeats no call.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant, UNIX_EPOCH},
};

use anyhow::{Context, Result, ensure};
use dynamo_dynamodb_server::{
    attempt::{ATTEMPT_HEADER, INVOCATION_HEADER},
    signature::Secret,
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

/// The access key of all nodes.
pub const KEY_ID: &str = "bench";
/// Its secret.
pub const SECRET: &str = "only-for-nodes-on-loopback";
const RESPONSE_WITHIN: Duration = Duration::from_secs(30);
/// A node closes a connection after two idle minutes.
const REUSE_WITHIN: Duration = Duration::from_secs(60);

static NEXT_CALL: AtomicU64 = AtomicU64::new(0);

type Connection = BufReader<TcpStream>;

/// The file that gives the nodes this client's access key.
pub fn key_file() -> String {
    format!("aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\nread = *\nwrite = *\nmanage = *\n")
}

/// A request without a signature.
pub fn request(method: &str, path: &str, body: &str) -> String {
    format!("{method} {path} HTTP/1.1\r\nhost:localhost\r\ncontent-length:{}\r\n\r\n{body}", body.len())
}

/// The port of one node.
pub struct Endpoint {
    address: String,
    idle: Mutex<Vec<(Connection, Instant)>>,
    secret: Secret,
}

impl Endpoint {
    /// Connects only when a call needs it.
    pub fn new(address: String) -> Self {
        Self { address, idle: Mutex::default(), secret: Secret::new(SECRET.to_owned()) }
    }

    /// Makes a call, and returns the body of its response.
    ///
    /// # Errors
    /// The node refuses, or does not answer in time.
    pub async fn call(&self, operation: &str, body: &str) -> Result<Vec<u8>> {
        let request = self.signed(operation, body)?;
        self.send(&request).await.with_context(|| format!("{operation} failed at {}", self.address))
    }

    /// The same for a GET.
    pub async fn get(&self, path: &str) -> Result<Vec<u8>> {
        self.send(&request("GET", path, "")).await
    }

    /// The same for a prepared request.
    pub async fn send(&self, request: &str) -> Result<Vec<u8>> {
        timeout(RESPONSE_WITHIN, self.exchange(request)).await?
    }

    async fn exchange(&self, request: &str) -> Result<Vec<u8>> {
        let idle = self.idle.lock().pop();
        let mut connection = match idle {
            Some((connection, since)) if since.elapsed() < REUSE_WITHIN => connection,
            _ => {
                let stream = TcpStream::connect(&self.address).await?;
                stream.set_nodelay(true)?;
                BufReader::new(stream)
            }
        };
        connection.write_all(request.as_bytes()).await?;
        let (head, body) = read_answer(&mut connection).await?;
        // A node ends each connection after a minute.
        if !head.contains("\r\nconnection: close\r\n") {
            self.idle.lock().push((connection, Instant::now()));
        }
        let status = head.split(' ').nth(1).unwrap_or_default();
        ensure!(status == "200", "status {status}: {}", String::from_utf8_lossy(&body));
        Ok(body)
    }

    /// Prepares a call. Each node accepts it for 15 minutes.
    pub fn signed(&self, operation: &str, body: &str) -> Result<String> {
        let of_streams = matches!(operation, "DescribeStream" | "GetShardIterator" | "GetRecords");
        let target = format!("DynamoDB{}_20120810.{operation}", if of_streams { "Streams" } else { "" });
        let headers = self.secret.sign(KEY_ID, &self.address, &target, body.as_bytes(), UNIX_EPOCH.elapsed()?);
        let headers = String::from_iter(headers.iter().flat_map(|(name, value)| [name, ":", value, "\r\n"]));
        // With these, as with an SDK's first attempt, the nodes keep a write's response for a retry.
        let id = NEXT_CALL.fetch_add(1, Ordering::Relaxed);
        // Another process of the benchmark may call the same cluster.
        let process = std::process::id();
        let attempt = format!(
            "user-agent:aws-sdk-go-v2/1\r\n{INVOCATION_HEADER}:{process:016}{id:020}\r\n{ATTEMPT_HEADER}:attempt=1\r\n"
        );
        Ok(format!("POST / HTTP/1.1\r\n{headers}{attempt}content-length:{}\r\n\r\n{body}", body.len()))
    }
}

/// A node always sends the length, and writes the names of headers in lower case. Returns the head and the body.
async fn read_answer(connection: &mut Connection) -> Result<(String, Vec<u8>)> {
    let mut head = String::with_capacity(256);
    while !head.ends_with("\r\n\r\n") {
        ensure!(connection.read_line(&mut head).await? > 0, "the node has closed the connection");
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.context("the answer has no length")?.parse()?];
    connection.read_exact(&mut body).await?;
    Ok((head, body))
}
