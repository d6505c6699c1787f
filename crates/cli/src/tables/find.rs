//! Finds a cluster's DynamoDB API by its clients' port, and the other way round. So `--endpoint` takes either.

use std::{sync::Once, time::Duration};

use clap::Args;
use dynamo_client::{Client, Config};
use dynamo_dynamodb_http::{Api, parse_url};
use futures_util::future::join_all;
use reqwest::{Url, redirect::Policy};
use tokio::time::timeout;

use crate::{args, failure::Failure};

/// For [`note_unused_key`], if the command can use one.
pub const TO_USE_THE_KEY: &str = "To use the key, give the URL of the DynamoDB API as --endpoint";
/// A command knows this many nodes, so that it gets past a lost one.
pub const NODES: usize = 3;
/// How long to wait for a response without which the command can go on.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Which cluster to ask, for a command that may use the DynamoDB API.
#[derive(Debug, Clone, Args)]
pub struct ApiEndpoint {
    /// The URL of the DynamoDB API [default: the one that the cluster names]
    #[arg(long, env = "DYNAMO_DYNAMODB_ENDPOINT", value_name = "URL", hide_env_values = true, value_parser = parse_url)]
    pub dynamodb_endpoint: Option<Url>,
    #[command(flatten)]
    pub cluster: args::Endpoint,
}

impl ApiEndpoint {
    /// A client of the API.
    pub async fn api(&self) -> Result<Api, Failure> {
        self.api_of(NODES).await
    }

    /// The same with up to so many nodes.
    pub async fn api_of(&self, nodes: usize) -> Result<Api, Failure> {
        if let Some(api) = self.api_behind_path()? {
            return Ok(api);
        }
        let config = self.cluster.config()?;
        let given = match &self.dynamodb_endpoint {
            None if self.cluster.is_given() => api_port(&config).await.map(|port| port.url),
            given => given.clone(),
        };
        let urls = match given {
            Some(url) => vec![url],
            None => self.urls_with(&self.cluster.connect().await?, nodes).await?,
        };
        Api::new(&urls, config.tls.as_ref())
    }

    /// The API, if the user has named it instead of the clients' port. A script may have set the variable for its
    /// other commands, so that gives way to an endpoint.
    pub async fn named_api(&self) -> Result<Option<Api>, Failure> {
        if let Some(api) = self.api_behind_path()? {
            return Ok(Some(api));
        }
        let config = self.cluster.config()?;
        let url = match &self.dynamodb_endpoint {
            Some(url) if is_flag() || !self.cluster.is_given() => Some(url.clone()),
            _ if self.cluster.is_given() => api_port(&config).await.map(|port| port.url),
            _ => None,
        };
        url.map(|url| Api::new(&[url], config.tls.as_ref())).transpose()
    }

    /// The clients' port has no path, so an endpoint with one is the API.
    fn api_behind_path(&self) -> Result<Option<Api>, Failure> {
        let given = self.cluster.endpoint.as_deref().filter(|list| !list.contains(','));
        let Some(url) = given.and_then(|text| parse_url(text).ok()).filter(|url| url.path() != "/") else {
            return Ok(None);
        };
        let mut cluster = self.cluster.clone();
        cluster.endpoint = url.host_str().zip(url.port_or_known_default()).map(|(host, port)| format!("{host}:{port}"));
        let url = self.flag().cloned().unwrap_or(url);
        Api::new(&[url], cluster.config()?.tls.as_ref()).map(Some)
    }

    /// Whether the user has named only the API's URL. A local cluster would be another one.
    pub fn is_only_api(&self) -> bool {
        self.flag().is_some() && !self.cluster.is_given()
    }

    /// The URL, if the flag has given it and not the variable.
    fn flag(&self) -> Option<&Url> {
        if is_flag() { self.dynamodb_endpoint.as_ref() } else { None }
    }

    /// The given URL, or else those of up to so many nodes of the client's cluster.
    pub async fn urls_with(&self, client: &Client, nodes: usize) -> Result<Vec<Url>, Failure> {
        match &self.dynamodb_endpoint {
            // The nodes' own addresses may belong to another cluster where a port is forwarded.
            None if !self.cluster.via_endpoint => urls_of(client, nodes).await,
            given => Ok(given.iter().cloned().collect()),
        }
    }

    /// As [`args::Endpoint::command`].
    pub fn command(&self, command: &str) -> String {
        let flag = self.flag().map(|url| format!(" --dynamodb-endpoint {url}"));
        self.cluster.command(command) + &flag.unwrap_or_default()
    }
}

/// Whether a URL of the API comes from the flag, and not from the variable.
fn is_flag() -> bool {
    std::env::var_os("DYNAMO_DYNAMODB_ENDPOINT").is_none_or(|value| value.is_empty())
}

/// Prints once that the command ignores `AWS_ACCESS_KEY_ID`, if that is set. The clients' port checks no key.
pub fn note_unused_key(advice: &str) {
    static NOTED: Once = Once::new();
    if std::env::var_os("AWS_ACCESS_KEY_ID").is_some_and(|id| !id.is_empty()) {
        NOTED
            .call_once(|| dynamo_output::errln!("note: this uses the clients' port, and not the access key. {advice}"));
    }
}

/// The API's URLs of up to so many nodes that are up. A node's status names only its own URL.
async fn urls_of(client: &Client, nodes: usize) -> Result<Vec<Url>, Failure> {
    let status = client.status().await?;
    let others = status.nodes.iter().filter(|node| node.state == "up" && node.name != status.asked).take(nodes - 1);
    let responses = join_all(others.map(|node| timeout(PROBE_TIMEOUT, client.status_at(&node.client_address)))).await;

    let mut urls = vec![status.dynamodb_url.clone()];
    // A node that fails or is slow is left out.
    urls.extend(responses.into_iter().filter_map(|response| Some(response.ok()?.ok()?.dynamodb_url)));
    Ok(urls.iter().filter_map(|url| parse_url(url).ok()).collect())
}

/// A port of the DynamoDB API.
pub struct ApiPort {
    /// Its URL.
    pub url: Url,
    /// The clients' port of its node. Only a node on loopback names it.
    pub endpoint: Option<String>,
}

/// What answers at the only endpoint, if that is a DynamoDB API. An `https://` endpoint is taken for one, because the
/// clients' port needs `--tls-ca`.
pub async fn api_port(config: &Config) -> Option<ApiPort> {
    let [address] = &config.endpoints[..] else { return None };
    if let Some(tls) = &config.tls {
        // Only the clients' port takes certificates and tokens.
        if !config.wants_tls || tls.certificate.is_some() || tls.token.is_some() {
            return None;
        }
        let url = parse_url(&format!("https://{address}")).ok()?;
        let is_api = Api::new(std::slice::from_ref(&url), Some(tls)).ok()?.is_there().await;
        return is_api.then_some(ApiPort { url, endpoint: None });
    }
    if config.wants_tls {
        return Some(ApiPort { url: parse_url(&format!("https://{address}")).ok()?, endpoint: None });
    }
    probe_plaintext(address).await
}

/// Sends a request without credentials, and recognises the API by the header with the id of the request.
async fn probe_plaintext(address: &str) -> Option<ApiPort> {
    let builder =
        reqwest::Client::builder().no_proxy().redirect(Policy::none()).tls_certs_only([]).timeout(PROBE_TIMEOUT);
    let url = parse_url(address).ok()?;
    let response = builder.build().ok()?.get(url.clone()).send().await.ok()?;

    // A server elsewhere must not send the command to a port of this machine.
    let is_on_loopback = response.remote_addr().is_some_and(|node| node.ip().is_loopback());
    let named = response.headers().get(dynamo_wire::ENDPOINT_HEADER).and_then(|address| address.to_str().ok());
    let endpoint = named.filter(|address| is_on_loopback && address.starts_with("127.0.0.1:")).map(str::to_owned);
    response.headers().contains_key("x-amzn-requestid").then_some(ApiPort { url, endpoint })
}
