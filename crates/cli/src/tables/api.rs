//! A client of the DynamoDB API. It signs each call with the user's access key, and goes on with another node when one
//! is lost.

use std::{
    env, fs,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant, UNIX_EPOCH},
};

use dynamo_client::CallerFiles;
use dynamo_dynamodb::{Operation, signature::Secret};
use reqwest::{Certificate, Client, Url, redirect::Policy};
use serde_json::Value;

use crate::{
    called,
    failure::{Exit, Failure},
    tables::cells::inert,
};

/// How long a call is repeated while the cluster is busy or elects new leaders.
pub const PATIENCE: Duration = Duration::from_secs(30);
const THROTTLED: [&str; 3] = ["ThrottlingException", "ProvisionedThroughputExceededException", "RequestLimitExceeded"];
const UNAVAILABLE: [&str; 2] = ["InternalServerError", "ServiceUnavailable"];

/// The nodes of one cluster.
pub struct Api {
    /// As they were given, and as they are called.
    urls: Vec<(Url, Url)>,
    /// The one that has answered last.
    preferred: AtomicUsize,
    client: Client,
    key_id: String,
    secret: Secret,
}

/// Why a call has failed.
#[derive(Debug)]
pub enum CallError {
    /// The API has answered with an error.
    Refused { name: String, message: String },
    /// No answer has come.
    Lost(Failure),
}

impl CallError {
    /// Whether it is this error of the API.
    pub fn is(&self, error: &str) -> bool {
        matches!(self, Self::Refused { name, .. } if name == error)
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        let (name, message) = match error {
            CallError::Lost(failure) => return failure,
            CallError::Refused { name, message } => (name, inert(message.trim_end_matches('.')).into_owned()),
        };
        match name.as_str() {
            "ConditionalCheckFailedException" | "DuplicateItemException" => {
                Self::Told(Exit::ConditionFailed, format!("{message}. Nothing was changed"))
            }
            "ResourceNotFoundException" => {
                Self::usage(format!("{message}. `{} table list` shows the tables", called::program()))
            }
            "UnrecognizedClientException" | "InvalidSignatureException" => Self::usage(format!(
                "{message}. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to an access key of this cluster"
            )),
            name if THROTTLED.contains(&name) || UNAVAILABLE.contains(&name) => Self::unavailable(message),
            _ => Self::usage(message),
        }
    }
}

/// Whether a call changes nothing.
pub fn only_reads(operation: Operation, parameters: &Value) -> bool {
    let verb = parameters["Statement"].as_str().and_then(|text| text.trim_ascii_start().get(..6));
    match operation {
        Operation::ExecuteStatement => verb.is_some_and(|verb| verb.eq_ignore_ascii_case("SELECT")),
        _ => ["Describe", "List", "Get", "Query", "Scan"].iter().any(|verb| operation.name().starts_with(verb)),
    }
}

impl Api {
    /// It connects only when it is called. `tls` has further authorities to trust.
    pub fn new(urls: &[Url], tls: Option<&CallerFiles>) -> Result<Self, Failure> {
        let is_plain = urls.iter().all(|url| url.scheme() == "http");
        let trusted = if is_plain { Vec::new() } else { authorities(tls)? };
        let mut builder = Client::builder().http1_only().no_proxy().redirect(Policy::none());
        builder = builder.connect_timeout(Duration::from_secs(10)).timeout(Duration::from_secs(30));
        if is_plain || !trusted.is_empty() {
            builder = builder.tls_certs_only(trusted);
        }
        // For a forwarded port, the URL gets the name that the certificate has.
        let name = variable("DYNAMO_DYNAMODB_SERVER_NAME").or_else(|| tls?.server_name.clone()).filter(|_| !is_plain);
        let (mut urls, mut addresses) = (Vec::from_iter(urls.iter().map(|url| (url.clone(), url.clone()))), Vec::new());
        for (_, url) in urls.iter_mut().filter(|_| name.is_some()) {
            let address = url.host_str().and_then(|host| host.parse::<IpAddr>().ok());
            addresses
                .extend(address.filter(|_| url.set_host(name.as_deref()).is_ok()).map(|ip| SocketAddr::new(ip, 0)));
        }
        if let Some(name) = name.filter(|_| !addresses.is_empty()) {
            builder = builder.resolve_to_addrs(&name, &addresses);
        }
        let no_tls = |error| Failure::usage(format!("can't use TLS: {}. Set AWS_CA_BUNDLE", cause(&error)));
        let [key_id, secret] =
            ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| variable(name).unwrap_or("local".into()));
        let (client, secret) = (builder.build().map_err(no_tls)?, Secret::new(secret));
        Ok(Self { urls, preferred: AtomicUsize::new(0), client, key_id, secret })
    }

    /// Its URLs, as they were given.
    pub fn urls(&self) -> impl Iterator<Item = &Url> {
        self.urls.iter().map(|(given, _)| given)
    }

    /// Makes a call, and repeats it while that is safe and may help.
    pub async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value, CallError> {
        let (began, mut pause) = (Instant::now(), Duration::from_millis(20));
        let may_pass = |error: &CallError| {
            let is_one_of = |names: &[&str]| names.iter().any(|name| error.is(name));
            is_one_of(&THROTTLED) || is_one_of(&UNAVAILABLE) && is_repeatable(operation, parameters)
        };
        loop {
            match self.call_once(None, operation, parameters).await {
                Err(error) if may_pass(&error) && began.elapsed() < PATIENCE => tokio::time::sleep(pause).await,
                ended => return ended,
            }
            pause = (2 * pause).min(Duration::from_secs(1));
        }
    }

    /// Makes a call once. It tries the node with this number first.
    pub async fn call_once(
        &self,
        node: Option<usize>,
        operation: Operation,
        parameters: &Value,
    ) -> Result<Value, CallError> {
        let answer = self.send(node, operation, parameters).await.map_err(CallError::Lost)?;
        let Some(kind) = answer["__type"].as_str() else { return Ok(answer) };
        let name = kind.rsplit('#').next().unwrap_or(kind).to_owned();
        let message = answer["message"].as_str().or(answer["Message"].as_str()).unwrap_or(&name).to_owned();
        Err(CallError::Refused { name, message })
    }

    /// Returns the API's answer, which may be one of its errors.
    pub async fn send(&self, node: Option<usize>, operation: Operation, parameters: &Value) -> Result<Value, Failure> {
        let (target, body) = (format!("{}_20120810.{}", operation.service(), operation.name()), parameters.to_string());
        let first = node.unwrap_or(self.preferred.load(Ordering::Relaxed));
        let mut failure = Failure::usage(super::find::UNKNOWN);
        for at in (0..self.urls.len()).map(|step| (first + step) % self.urls.len()) {
            let ((given, url), now) = (&self.urls[at], UNIX_EPOCH.elapsed().unwrap_or_default());
            let headers = self.secret.sign(&self.key_id, url.authority(), &target, body.as_bytes(), now);
            let request =
                headers.into_iter().fold(self.client.post(url.clone()), |its, (name, value)| its.header(name, value));
            match async { request.body(body.clone()).send().await?.bytes().await }.await {
                Ok(answer) => {
                    self.preferred.store(at, Ordering::Relaxed);
                    let strange = || Failure::usage(format!("{given} is no DynamoDB API: check --dynamodb-endpoint"));
                    let is_ours = |answer: &Value| answer.is_object() && answer.get("error").is_none();
                    return serde_json::from_slice(&answer).ok().filter(is_ours).ok_or_else(strange);
                }
                Err(error) if error.is_connect() || only_reads(operation, parameters) => {
                    let advice = "nothing was written; check that the nodes run, and for TLS set AWS_CA_BUNDLE";
                    failure = Failure::unavailable(format!("{given} does not answer ({}): {advice}", cause(&error)));
                }
                Err(error) => {
                    let advice = "the change may or may not have been made; read it again";
                    failure = Failure::unavailable(format!("{given} was lost ({}): {advice}", cause(&error)));
                    if !is_repeatable(operation, parameters) {
                        self.preferred.store(at + 1, Ordering::Relaxed);
                        break;
                    }
                }
            }
        }
        Err(failure)
    }
}

/// The commands use batches only to fill a new table.
fn is_repeatable(operation: Operation, parameters: &Value) -> bool {
    only_reads(operation, parameters) || operation == Operation::BatchWriteItem
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

fn authorities(tls: Option<&CallerFiles>) -> Result<Vec<Certificate>, Failure> {
    let mut trusted = Vec::new();
    for path in variable("AWS_CA_BUNDLE").map(PathBuf::from).into_iter().chain(tls.map(|files| files.trust.clone())) {
        let cannot = format!("can't read the authorities in {}", path.display());
        let pem = fs::read(&path).map_err(|error| Failure::file(&cannot, &error))?;
        let pem = dynamo_text::decode(pem).map_err(|error| Failure::usage(format!("{cannot}: {error}")))?;
        let found = Certificate::from_pem_bundle(pem.as_bytes());
        trusted.extend(found.map_err(|error| Failure::usage(format!("{cannot}: {}", cause(&error))))?);
    }
    Ok(trusted)
}
