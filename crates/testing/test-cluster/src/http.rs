//! Calls the nodes' plaintext HTTP ports from tests that are not asynchronous. Each call has its own connection.

use std::time::Duration;

use reqwest::{Client, RequestBuilder, header::CONTENT_TYPE};

use crate::cluster::TIMEOUT;

/// Tests poll with GETs, also at nodes that stand still.
const GET_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub struct Response {
    pub status: u16,
    /// Empty if the response names none.
    pub content_type: String,
    pub body: String,
}

pub fn get(address: &str, path: &str) -> reqwest::Result<Response> {
    send(client().get(format!("http://{address}{path}")).timeout(GET_TIMEOUT))
}

/// Posts to the path `/`.
pub fn post(address: &str, headers: Vec<(&str, String)>, body: String) -> reqwest::Result<Response> {
    let mut request = client().post(format!("http://{address}/")).timeout(TIMEOUT).body(body);
    for (name, value) in headers {
        request = request.header(name, value);
    }
    send(request)
}

/// A gauge of a node. 0 if the node does not have it yet, or does not answer.
pub fn gauge(address: &str, name: &str) -> u64 {
    let metrics = get(address, "/metrics").unwrap_or_default().body;
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.map_or(0, |number| number.trim().parse::<f64>().unwrap() as u64)
}

fn client() -> Client {
    // Loading the system's authorities would take longer than the call.
    Client::builder().no_proxy().tls_certs_only([]).build().unwrap()
}

fn send(request: RequestBuilder) -> reqwest::Result<Response> {
    crate::block_on(async {
        let response = request.send().await?;
        let status = response.status().as_u16();
        let content_type = response.headers().get(CONTENT_TYPE).map_or("", |value| value.to_str().unwrap()).to_owned();
        Ok(Response { status, content_type, body: response.text().await? })
    })
}
