//! A client of the DynamoDB API that goes on while nodes restart.

use std::{fs, sync::Arc, thread, time::Duration};

use reqwest::{Certificate, Client};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

use crate::{
    cluster::{Cluster, TIMEOUT},
    nodes::Nodes,
};

/// The DynamoDB API of a cluster's nodes. They must take any signature.
#[derive(Clone)]
pub struct Api {
    urls: Vec<String>,
    client: Client,
    runtime: Arc<Runtime>,
}

impl Api {
    pub fn of_nodes(nodes: &Nodes) -> Self {
        Self::new(nodes.running().iter().map(|name| format!("http://{}", nodes.dynamodb_address(name))).collect(), None)
    }

    pub fn of_cluster(cluster: &Cluster) -> Self {
        let url = |node: &Value| node["dynamodb"].as_str().expect("each node has the API").to_owned();
        let trust = fs::read(cluster.dir().join("tls/ca.pem")).ok().map(|pem| Certificate::from_pem(&pem).unwrap());
        Self::new(cluster.described()["nodes"].as_array().unwrap().iter().map(url).collect(), trust)
    }

    fn new(urls: Vec<String>, trust: Option<Certificate>) -> Self {
        let client = Client::builder().no_proxy().tls_certs_only(trust).pool_max_idle_per_host(0).timeout(TIMEOUT);
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        Self { urls, client: client.build().unwrap(), runtime: runtime.into() }
    }

    /// Sends a request to the node with this number, from 0. As an SDK behind a load balancer does, it tries the next
    /// node after a broken connection or a server's error, up to ten times.
    #[track_caller]
    pub fn call(&self, node: usize, operation: &str, request: &Value) -> Value {
        self.try_call(node, operation, request).unwrap_or_else(|body| panic!("{operation} {request}: {body}"))
    }

    /// The same, but it returns the body of a refusal.
    pub fn try_call(&self, node: usize, operation: &str, request: &Value) -> Result<Value, String> {
        let mut failures = Vec::new();
        for attempt in 0..10 {
            match self.send(node + attempt, operation, request) {
                Ok((200, body)) => return Ok(body.parse().unwrap()),
                Ok((400..500, body)) => return Err(body),
                failure => failures.push(failure),
            }
            thread::sleep(Duration::from_millis(25 << attempt));
        }
        panic!("{operation} {request}: {failures:#?}");
    }

    /// Makes one attempt. Returns the status and the body.
    pub fn send(&self, node: usize, operation: &str, request: &Value) -> reqwest::Result<(u16, String)> {
        let mut post = self.client.post(&self.urls[node % self.urls.len()]).body(request.to_string());
        for (name, value) in crate::api::headers(operation) {
            post = post.header(name, value);
        }

        // An SDK's first attempt has these headers, with an id that no other call has.
        let id = format!("{:?}", (thread::current().id(), std::time::Instant::now()));
        let id = format!("{:032x}", xxhash_rust::xxh3::xxh3_128(id.as_bytes()));
        post = post.header("amz-sdk-invocation-id", id).header("amz-sdk-request", "attempt=1");
        post = post.header("user-agent", "aws-sdk-go-v2/1");
        self.runtime.block_on(async {
            let response = post.send().await?;
            Ok((response.status().as_u16(), response.text().await?))
        })
    }
}
