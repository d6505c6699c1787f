//! Calls of the DynamoDB API over HTTP/1.1, with Signature Version 4 and connections that stay open.
//!
//! An SDK would take much of the CPU that the load shares with the nodes. This client repeats no call.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use aws_lc_rs::{digest, hmac};
use parking_lot::Mutex;
use time::OffsetDateTime;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

const KEY_ID: &str = "bench";
const SECRET: &str = "only-for-nodes-on-loopback";
const SCOPE: &str = "us-east-1/dynamodb/aws4_request";
const SIGNED: &str = "content-type;host;x-amz-date;x-amz-target";
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

type Connection = BufReader<TcpStream>;

/// The file that gives the nodes this client's access key.
pub fn key_file() -> String {
    format!("aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\nread = *\nwrite = *\nmanage = *\n")
}

/// The port of one node.
pub struct Endpoint {
    address: String,
    idle: Mutex<Vec<Connection>>,
    /// The day of the last call, and its signing key.
    day_key: Mutex<Option<(String, hmac::Key)>>,
}

impl Endpoint {
    /// Connects only when a call needs it.
    pub fn new(address: String) -> Self {
        Self { address, idle: Mutex::default(), day_key: Mutex::default() }
    }

    /// Makes a call, and returns the body of its answer.
    ///
    /// # Errors
    /// The node refuses, or does not answer in time.
    pub async fn call(&self, operation: &str, body: &str) -> Result<Vec<u8>> {
        let request = self.signed(operation, body, &date()?);
        let answer = async { timeout(ANSWER_WITHIN, self.exchange(&request)).await? };
        answer.await.with_context(|| format!("{operation} failed at {}", self.address))
    }

    async fn exchange(&self, request: &str) -> Result<Vec<u8>> {
        let idle = self.idle.lock().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => {
                let stream = TcpStream::connect(&self.address).await?;
                stream.set_nodelay(true)?;
                BufReader::new(stream)
            }
        };
        connection.write_all(request.as_bytes()).await?;
        let body = read_answer(&mut connection).await?;
        self.idle.lock().push(connection);
        Ok(body)
    }

    fn signed(&self, operation: &str, body: &str, date: &str) -> String {
        let (day, host, length) = (&date[..8], &self.address, body.len());
        let headers = format!(
            "content-type:application/x-amz-json-1.0\nhost:{host}\nx-amz-date:{date}\n\
             x-amz-target:DynamoDB_20120810.{operation}\n"
        );
        let digest = sha256(&format!("POST\n/\n\n{headers}\n{SIGNED}\n{}", sha256(body)));
        let signature = self.sign(day, &format!("AWS4-HMAC-SHA256\n{date}\n{day}/{SCOPE}\n{digest}"));
        format!(
            "POST / HTTP/1.1\r\n{}content-length:{length}\r\nauthorization:AWS4-HMAC-SHA256 \
             Credential={KEY_ID}/{day}/{SCOPE}, SignedHeaders={SIGNED}, Signature={signature}\r\n\r\n{body}",
            headers.replace('\n', "\r\n")
        )
    }

    fn sign(&self, day: &str, text: &str) -> String {
        let mut day_key = self.day_key.lock();
        day_key.take_if(|(known, _)| known != day);
        let (_, key) = day_key.get_or_insert_with(|| (day.to_owned(), signing_key(day)));
        hex(hmac::sign(key, text.as_bytes()).as_ref())
    }
}

/// A node always sends the length, and writes the names of headers in lower case.
async fn read_answer(connection: &mut Connection) -> Result<Vec<u8>> {
    let mut head = String::with_capacity(256);
    while !head.ends_with("\r\n\r\n") {
        ensure!(connection.read_line(&mut head).await? > 0, "the node has closed the connection");
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.context("the answer has no length")?.parse()?];
    connection.read_exact(&mut body).await?;
    let status = head.split(' ').nth(1).unwrap_or_default();
    ensure!(status == "200", "status {status}: {}", String::from_utf8_lossy(&body));
    Ok(body)
}

fn signing_key(day: &str) -> hmac::Key {
    let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
    let parts = [day].into_iter().chain(SCOPE.split('/'));
    parts.fold(key(format!("AWS4{SECRET}").as_bytes()), |last, part| key(hmac::sign(&last, part.as_bytes()).as_ref()))
}

/// The present time, as in `20261225T060000Z`.
fn date() -> Result<String> {
    let now = OffsetDateTime::UNIX_EPOCH + UNIX_EPOCH.elapsed()?;
    let ((year, month, day), (hour, minute, second)) = (now.to_calendar_date(), now.to_hms());
    Ok(format!("{year}{:02}{day:02}T{hour:02}{minute:02}{second:02}Z", u8::from(month)))
}

fn sha256(text: &str) -> String {
    hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])).collect()
}
