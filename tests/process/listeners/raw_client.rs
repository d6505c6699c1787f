//! Sends one put through any of the four listeners, without a client that would repeat it.

use std::{
    task::{Context, Poll},
    time::{Duration, UNIX_EPOCH},
};

use dynamo_dynamodb_server::signature::Secret;
use dynamo_frames::{Call, Exchange, Incoming, Limits};
use dynamo_test_cluster::{cluster::TIMEOUT, nodes::Nodes, pki::Pki};
use dynamo_tls::{Caller, Connector};
use dynamo_wire::{
    CLUSTER_METADATA, CODE_METADATA, SESSION_PATH,
    v1::{PutRequest, SessionRequest, SessionResponse, kv_client::KvClient, session_request, session_response},
};
use futures_util::{StreamExt, stream};
use http::HeaderMap;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tonic::{Extensions, Request, Status, metadata::MetadataMap, transport::Endpoint};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listener {
    Grpc,
    Frames,
    Http,
    DynamoDb,
}

pub const LISTENERS: [Listener; 4] = [Listener::Grpc, Listener::Frames, Listener::Http, Listener::DynamoDb];

/// A put. `who` stands for a token, and for an access key.
#[derive(Clone, Copy)]
pub struct Put<'a> {
    pub who: Option<&'a str>,
    pub cluster: Option<&'a str>,
    pub dataset: &'a str,
    pub key: &'a str,
    pub bytes: usize,
}

pub fn secret(who: &str) -> String {
    format!("{who}-secret-0123456789")
}

/// Calls the listeners of node-1.
pub struct RawClient {
    connector: Connector,
    http: reqwest::Client,
    clients: String,
    dynamodb: String,
}

impl RawClient {
    pub fn new(nodes: &Nodes, pki: &Pki) -> Self {
        let trust = reqwest::Certificate::from_pem(&std::fs::read(pki.path("trust")).unwrap()).unwrap();
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([trust]).danger_accept_invalid_hostnames(true);
        Self {
            connector: Caller::open(pki.bearer(None)).unwrap().connector(),
            http: http.timeout(TIMEOUT).build().unwrap(),
            clients: nodes.endpoint("node-1"),
            dynamodb: nodes.dynamodb_address("node-1"),
        }
    }

    /// Returns "ok", or the listener's name for the refusal, and its message.
    pub async fn put(&self, listener: Listener, put: Put<'_>) -> (String, String) {
        let mut headers = HeaderMap::new();
        headers.extend(
            put.who.map(|who| (http::header::AUTHORIZATION, format!("Bearer {}", secret(who)).parse().unwrap())),
        );
        headers
            .extend(put.cluster.map(|name| (http::HeaderName::from_static(CLUSTER_METADATA), name.parse().unwrap())));
        let bucket = put.dataset.to_owned();
        let key = put.key.to_owned();
        let value = "v".repeat(put.bytes);
        let message = PutRequest { bucket, key: key.into(), value: value.clone().into(), ..PutRequest::default() };
        let refusal = match listener {
            Listener::Grpc => self.grpc(headers, message).await.err().map(named),
            Listener::Frames => self.frames(headers, message).await.unwrap_or_else(|status| Some(named(status))),
            Listener::Http => {
                let url = format!("https://{}/v1/buckets/{}/keys/{}", self.clients, put.dataset, put.key);
                refusal_of(self.http.put(url).headers(headers).body(value), "code").await
            }
            Listener::DynamoDb => {
                let item = json!({ "TableName": put.dataset, "Item": { "k": { "S": put.key }, "v": { "S": value } } });
                refusal_of(self.signed(put.who, "PutItem", &item), "__type").await
            }
        };
        refusal.unwrap_or(("ok".to_owned(), String::new()))
    }

    /// Any call of the DynamoDB API. Returns its response, or its error.
    pub async fn call(&self, who: &str, operation: &str, parameters: &Value) -> Value {
        let response = self.signed(Some(who), operation, parameters).send().await.unwrap();
        serde_json::from_slice(&response.bytes().await.unwrap()).unwrap()
    }

    fn signed(&self, who: Option<&str>, operation: &str, parameters: &Value) -> reqwest::RequestBuilder {
        let body = parameters.to_string();
        let target = format!("DynamoDB_20120810.{operation}");
        let id = who.unwrap_or_default();
        let now = UNIX_EPOCH.elapsed().unwrap();
        let headers = Secret::new(secret(id)).sign(id, &self.dynamodb, &target, body.as_bytes(), now);
        let headers = headers.into_iter().filter(|(name, _)| who.is_some() || *name != "authorization");
        let request = self.http.post(format!("https://{}/", self.dynamodb)).body(body);
        headers.fold(request, |request, (name, value)| request.header(name, value))
    }

    async fn grpc(&self, headers: HeaderMap, put: PutRequest) -> Result<(), Status> {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.clients)).unwrap();
        let mut client = KvClient::new(endpoint.connect_with_connector(self.connector.clone()).await.unwrap());
        client.put(Request::from_parts(MetadataMap::from_headers(headers), Extensions::default(), put)).await.map(drop)
    }

    async fn frames(&self, headers: HeaderMap, put: PutRequest) -> Result<Option<(String, String)>, Status> {
        let (host, port) = self.clients.split_once(':').unwrap();
        let socket = self.connector.connect(host, port.parse().unwrap()).await.unwrap();
        let (opened, _) = dynamo_frames::open(socket, &Call { path: SESSION_PATH.to_owned(), headers }).await?;
        let request = SessionRequest { id: 1, request: Some(session_request::Request::Put(put)) };
        let (responses, mut answered) = mpsc::unbounded_channel();
        let limits = Limits { message_bytes: 1 << 20, idle_timeout: Duration::from_secs(60) };
        tokio::spawn(Exchange::new(
            opened,
            limits,
            Responses(responses),
            stream::iter([request]).chain(stream::pending()),
        ));
        Ok(match answered.recv().await.unwrap().response {
            Some(session_response::Response::Failure(failure)) => {
                Some((short(failure.code().as_str_name()), failure.message))
            }
            _ => None,
        })
    }
}

struct Responses(mpsc::UnboundedSender<SessionResponse>);

impl Incoming for Responses {
    type Message = SessionResponse;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }

    fn on_message(&mut self, response: SessionResponse) {
        let _ = self.0.send(response);
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        Ok(())
    }
}

fn short(name: &str) -> String {
    name.rsplit('#').next().unwrap().trim_start_matches("ERROR_CODE_").to_owned()
}

fn named(status: Status) -> (String, String) {
    let ours = status.metadata().get(CODE_METADATA).map(|name| short(name.to_str().unwrap()));
    let name = [Some(format!("{:?}", status.code())), ours].into_iter().flatten();
    (Vec::from_iter(name).join(" "), status.message().to_owned())
}

async fn refusal_of(request: reqwest::RequestBuilder, name: &str) -> Option<(String, String)> {
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    let error: Value = serde_json::from_slice(&response.bytes().await.unwrap()).unwrap();
    Some((format!("{status} {}", short(error[name].as_str()?)), error["message"].as_str()?.to_owned()))
}
