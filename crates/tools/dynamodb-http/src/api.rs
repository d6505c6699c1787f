//! A client of the DynamoDB API. It signs each call with the user's access key, and goes on with another node when one
//! is lost or demoted.

use std::{
    env, fs,
    net::SocketAddr,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use dynamo_client::CallerFiles;
use dynamo_dynamodb_client::{
    DynamoDb, Error,
    host::HttpResponse,
    response,
    retry::{self, RetryContext, RetryMode},
};
use dynamo_dynamodb_server::Operation;
use dynamo_terminal::failure::Failure;
use reqwest::{Certificate, Client, ClientBuilder, Url, redirect::Policy};
use serde_json::Value;

use crate::{
    error::{CallError, root_cause, unsent},
    process::now_ms,
    signer::Signer,
    urls::{address_in, is_loopback},
};

/// How long a call is repeated while the cluster is busy or elects new leaders.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// What to tell a user whose cluster shows no API.
const NO_API_KNOWN: &str = "no DynamoDB API of this cluster is known: nothing was read or written. Give its URL with \
    --dynamodb-endpoint. In Kubernetes, the cluster needs spec.dynamodb";

/// The nodes of one cluster. Clones share their connections.
#[derive(Clone)]
pub struct Api {
    nodes: Vec<NodeUrl>,
    /// The number of the node that has answered last, or of the next one if that node is demoted.
    preferred: Arc<AtomicUsize>,
    client: Client,
    signer: Arc<Signer>,
    /// Whether it is an end of a copy, which may be any server.
    is_any_server: bool,
}

#[derive(Clone)]
struct NodeUrl {
    /// For messages.
    given: Url,
    /// It may have the name in the node's certificate in the place of an address.
    called: Url,
}

impl NodeUrl {
    fn new(url: &Url) -> Self {
        Self { given: url.clone(), called: url.clone() }
    }
}

const MAY_BE_MADE: &str = "the change may or may not have been made; read it again";

/// Whether a call changes nothing.
pub fn only_reads(operation: Operation, parameters: &Value) -> bool {
    match operation {
        Operation::ExecuteStatement => parameters["Statement"].as_str().is_some_and(dynamo_dynamodb_server::is_select),
        _ => ["Describe", "List", "Get", "Query", "Scan"].iter().any(|verb| operation.name().starts_with(verb)),
    }
}

impl DynamoDb for Api {
    type Error = CallError;

    /// Repeats the call only while that is safe, and a node answers.
    async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value, CallError> {
        let mode = RetryMode::Interactive { only_reads: only_reads(operation, parameters) };
        self.repeat(self, mode, operation, parameters).await
    }
}

impl RetryContext for Api {
    fn now_ms(&self) -> u64 {
        now_ms()
    }

    async fn sleep(&self, ms: u64) {
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn timeout_ms(&self) -> u64 {
        TIMEOUT.as_millis() as u64
    }

    /// A single call waits in silence.
    fn on_wait(&self, _: &str) {}
}

impl Api {
    /// It connects only when it is called. `tls` has further authorities to trust.
    pub fn new(urls: &[Url], tls: Option<&CallerFiles>) -> Result<Self, Failure> {
        let is_plain = urls.iter().all(|url| url.scheme() == "http");
        let trusted = if is_plain { Vec::new() } else { authorities(tls.map(|files| files.trust.clone()))? };
        let mut builder = builder().no_proxy();
        if is_plain || !trusted.is_empty() {
            builder = builder.tls_certs_only(trusted);
        }

        // For a forwarded port, the URL gets the name that the certificate has, and that name resolves to the address.
        let mut nodes = Vec::from_iter(urls.iter().map(NodeUrl::new));
        let server_name = variable("DYNAMO_DYNAMODB_SERVER_NAME").or_else(|| tls?.server_name.clone());
        if let Some(name) = server_name
            && !is_plain
        {
            let mut addresses = Vec::new();
            for node in &mut nodes {
                if let Some(address) = address_in(&node.given)
                    && node.called.set_host(Some(&name)).is_ok()
                {
                    addresses.push(SocketAddr::new(address, 0));
                }
            }
            if !addresses.is_empty() {
                builder = builder.resolve_to_addrs(&name, &addresses);
            }
        }

        let certificate =
            tls.and_then(|files| files.certificate.as_ref()).map(|(certificate, _)| certificate.as_path());
        Self::with(nodes, builder, Arc::new(Signer::for_cluster(certificate)))
    }

    /// A client of any server, which signs as AWS's tools do. It trusts `ca` beside the system's authorities.
    pub(crate) fn of_any(urls: &[Url], ca: Option<PathBuf>, signer: Arc<Signer>) -> Result<Self, Failure> {
        let is_plain = urls.iter().all(|url| url.scheme() == "http");
        let builder = if is_plain { builder().tls_certs_only([]) } else { builder().tls_certs_merge(authorities(ca)?) };
        let builder = if urls.iter().any(is_loopback) { builder.no_proxy() } else { builder };
        let nodes = urls.iter().map(NodeUrl::new).collect();
        Ok(Self { is_any_server: true, ..Self::with(nodes, builder, signer)? })
    }

    fn with(nodes: Vec<NodeUrl>, builder: ClientBuilder, signer: Arc<Signer>) -> Result<Self, Failure> {
        let no_tls = |error| Failure::usage(format!("can't use TLS: {}. Set AWS_CA_BUNDLE", root_cause(&error)));
        let client = builder.build().map_err(no_tls)?;
        Ok(Self { nodes, preferred: Arc::default(), client, signer, is_any_server: false })
    }

    /// Its URLs, as they were given.
    pub fn urls(&self) -> impl Iterator<Item = &Url> {
        self.nodes.iter().map(|node| &node.given)
    }

    /// Whether a DynamoDB API answers at the first URL. The request has no credentials.
    pub async fn is_there(&self) -> bool {
        let response = self.client.get(self.nodes[0].called.clone()).send().await;
        response.is_ok_and(|response| response.headers().contains_key("x-amzn-requestid"))
    }

    /// Whether expired credentials may be replaced while the process runs.
    pub(crate) fn can_renew(&self) -> bool {
        self.signer.can_renew()
    }

    /// Makes a call once. It tries the node with this number first.
    pub async fn call_once(
        &self,
        node: Option<usize>,
        operation: Operation,
        parameters: &Value,
    ) -> Result<Value, CallError> {
        Ok(response::success(self.raw_response(node, operation, parameters).await?)?)
    }

    /// Returns the API's response, which may be one of its errors.
    pub async fn raw_response(
        &self,
        node: Option<usize>,
        operation: Operation,
        parameters: &Value,
    ) -> Result<Value, CallError> {
        let (url, response) = self.exchange(node, operation, parameters).await?;
        match response::parse(operation, &response, url.as_str()) {
            // A gateway may have passed the call on.
            Err(Error::Unavailable(why)) if !only_reads(operation, parameters) => {
                Err(Error::Unavailable(format!("{why}: {MAY_BE_MADE}")).into())
            }
            parsed => Ok(parsed?),
        }
    }

    /// Makes a call, and repeats it as far as the mode allows.
    pub async fn repeat(
        &self,
        context: &impl RetryContext,
        mode: RetryMode,
        operation: Operation,
        parameters: &Value,
    ) -> Result<Value, CallError> {
        let attempt = move || async move { self.call_once(None, operation, parameters).await.map_err(|error| error.0) };
        Ok(retry::repeat(context, mode, operation, attempt).await?)
    }

    /// Waits this long for a response. After a timeout or a node's failure, the next call goes to another node.
    pub(crate) async fn exchange_within(
        &self,
        limit: Duration,
        operation: Operation,
        parameters: &Value,
    ) -> Result<HttpResponse, Error> {
        let node = self.preferred.load(Ordering::Relaxed);
        let Ok(exchanged) = tokio::time::timeout(limit, self.exchange(None, operation, parameters)).await else {
            self.preferred.store(node + 1, Ordering::Relaxed);
            return Err(Error::Unavailable(format!(
                "{} does not answer in time",
                self.nodes[node % self.nodes.len()].given
            )));
        };
        let (_, response) = exchanged?;
        if response.status >= 500 {
            self.preferred.fetch_add(1, Ordering::Relaxed);
        }
        Ok(response)
    }

    /// Tries the nodes one after the other, while that is safe. Also returns the URL that has answered.
    async fn exchange(
        &self,
        node: Option<usize>,
        operation: Operation,
        parameters: &Value,
    ) -> Result<(&Url, HttpResponse), Error> {
        let target = format!("{}_20120810.{}", operation.service(), operation.name());
        let body = Bytes::from(serde_json::to_vec(parameters).expect("JSON can be written"));
        let first = node.unwrap_or(self.preferred.load(Ordering::Relaxed));
        let mut failure = Error::Usage(NO_API_KNOWN.to_owned());
        for at in (0..self.nodes.len()).map(|step| (first + step) % self.nodes.len()) {
            let NodeUrl { given, called: url } = &self.nodes[at];
            let request = self.signer.request(&self.client, url, &target, &body).await.map_err(unsent)?;
            let exchange = async {
                let response = request.send().await?;
                let is_demoted = response.headers().contains_key(dynamo_wire::DEMOTED_HEADER);
                let response = HttpResponse { status: response.status().as_u16(), body: response.bytes().await? };
                Ok::<_, reqwest::Error>((response, is_demoted))
            };
            match exchange.await {
                Ok((response, is_demoted)) => {
                    self.preferred.store(if is_demoted { at + 1 } else { at }, Ordering::Relaxed);
                    return Ok((given, response));
                }
                // Its caller knows what that means for the data, and when to try again.
                Err(error) if self.is_any_server => {
                    failure = Error::Unavailable(format!("{given} does not answer ({})", root_cause(&error)));
                    if !error.is_connect() {
                        self.preferred.store(at + 1, Ordering::Relaxed);
                        break;
                    }
                }
                // The call has changed nothing, so the next node may get it.
                Err(error) if error.is_connect() || only_reads(operation, parameters) => {
                    let advice = "nothing was written; check that the nodes run, and for TLS set AWS_CA_BUNDLE";
                    failure = Error::Unavailable(format!("{given} does not answer ({}): {advice}", root_cause(&error)));
                }
                Err(error) => {
                    failure = Error::Unavailable(format!("{given} was lost ({}): {MAY_BE_MADE}", root_cause(&error)));
                    self.preferred.store(at + 1, Ordering::Relaxed);
                    break;
                }
            }
        }
        Err(failure)
    }
}

fn builder() -> ClientBuilder {
    let builder = Client::builder().http1_only().redirect(Policy::none());
    builder.connect_timeout(Duration::from_secs(10)).timeout(Duration::from_secs(30))
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn authorities(further: Option<PathBuf>) -> Result<Vec<Certificate>, Failure> {
    let mut trusted = Vec::new();
    for path in variable("AWS_CA_BUNDLE").map(PathBuf::from).into_iter().chain(further) {
        let cannot = format!("can't read the authorities in {}", path.display());
        let pem = fs::read(&path).map_err(|error| Failure::file(&cannot, &error))?;
        let pem = dynamo_text::decode(pem).map_err(|error| Failure::usage(format!("{cannot}: {error}")))?;
        let found = Certificate::from_pem_bundle(pem.as_bytes());
        trusted.extend(found.map_err(|error| Failure::usage(format!("{cannot}: {}", root_cause(&error))))?);
    }
    Ok(trusted)
}
