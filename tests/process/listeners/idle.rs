//! A full port closes idle connections of each kind to take new ones, and none that has a call under way.

use dynamo_client::{Client, Config, Put, Routing};
use dynamo_test_cluster::{cluster::TIMEOUT, http, nodes::Nodes};
use dynamo_tls::{Caller, Connector};
use futures_util::FutureExt;
use serde_json::json;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tonic::transport::Endpoint;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use super::{
    Fixture, GOOD,
    raw_client::{LISTENERS, RawClient, secret},
};

const LIMIT: usize = 16;
const LIMITS: [&str; 2] = ["--set=limits.connections=16", "--set=dynamodb.connections=16"];
/// What clients have sent before they froze: nothing, a part of each protocol's opening, and whole openings and calls.
const BEGINNINGS: [&[u8]; 7] = [
    b"",
    b"P",
    b"GET / HTTP/1.1\r\nHo",
    b"GET /v1/buckets HTTP/1.1\r\nHost: localhost\r\n\r\n",
    b"PRI * HT",
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0",
    b"DYNA",
];
/// The DynamoDB API speaks only HTTP/1.1.
const HTTP1_BEGINNINGS: usize = 4;

trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Socket for T {}

async fn connect(address: &str, tls: Option<&Connector>, sent: &[u8]) -> Box<dyn Socket> {
    let (host, port) = address.split_once(':').unwrap();
    let mut socket: Box<dyn Socket> = match tls {
        Some(tls) => Box::new(tls.connect(host, port.parse().unwrap()).await.unwrap()),
        None => Box::new(TcpStream::connect(address).await.unwrap()),
    };
    socket.write_all(sent).await.unwrap();
    socket.flush().await.unwrap();
    socket
}

/// Reads until this text has come.
async fn expect(socket: &mut Box<dyn Socket>, text: &str) {
    let mut received = Vec::new();
    while !received.ends_with(text.as_bytes()) {
        let byte = timeout(TIMEOUT, socket.read_u8()).await.unwrap();
        received.push(byte.unwrap_or_else(|_| panic!("{text:?} is not in {:?}", String::from_utf8_lossy(&received))));
    }
}

/// Overfills a port, and checks that it closes the frozen connections but finishes an upload. `head` begins that
/// upload, and `status` is its result. Returns the connections that now fill the port.
async fn overfill(
    address: &str,
    tls: Option<&Connector>,
    beginnings: &[&[u8]],
    head: &str,
    status: u16,
) -> Vec<Box<dyn Socket>> {
    // It is the oldest connection. The interim response shows that its call has begun.
    let head = format!("{head}\r\nHost: localhost\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n");
    let mut upload = connect(address, tls, head.as_bytes()).await;
    expect(&mut upload, "100 Continue").await;

    let mut frozen = Vec::new();
    for sent in beginnings {
        frozen.push(connect(address, tls, sent).await);
    }
    if tls.is_some() {
        // These stop before and within the handshake.
        frozen.extend([connect(address, None, b"").await, connect(address, None, b"\x16\x03\x01").await]);
    }

    // Twice the limit, because a frozen connection's call may end after the first of these have come.
    let mut crowd = Vec::new();
    for _ in 0..2 * LIMIT {
        crowd.push(connect(address, tls, b"").await);
    }
    for mut socket in frozen {
        let _ = timeout(TIMEOUT, socket.read_to_end(&mut Vec::new())).await.expect("it is closed");
    }
    upload.write_all(b"{}").await.unwrap();
    upload.flush().await.unwrap();
    expect(&mut upload, &format!("HTTP/1.1 {status}")).await;
    crowd
}

/// The head of a call for a node that takes any signature of the right form.
fn list_tables() -> String {
    format!(
        "POST / HTTP/1.1\r\nX-Amz-Target: DynamoDB_20120810.ListTables\r\nX-Amz-Date: 20260101T000000Z\r\n\
         Authorization: AWS4-HMAC-SHA256 Credential=local/20260101/us-east-1/dynamodb/aws4_request, \
         SignedHeaders=host;x-amz-date;x-amz-target, Signature={:064}",
        0
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn in_plaintext_frozen_connections_make_room_and_calls_under_way_go_on() {
    let nodes = Nodes::start_with(3, &json!({ "dynamodb": { "listen": "$DYNAMODB", "auth": "none" } }));
    nodes.kill("node-1");
    nodes.restart_with("node-1", &LIMITS);
    let clients = nodes.endpoint("node-1");
    let dynamodb = nodes.dynamodb_address("node-1");

    let config = Config::new(vec![clients.clone()]);
    let library = Client::connect(Config { routing: Routing::Server, ..config }).await.unwrap();
    library.get("default", "k", None).await.unwrap();
    let channel = Endpoint::from_shared(format!("http://{clients}")).unwrap().connect().await.unwrap();
    let mut watch = HealthClient::new(channel).watch(HealthCheckRequest::default()).await.unwrap().into_inner();
    watch.message().await.unwrap().unwrap();

    let list_tables = list_tables();
    let _crowds = tokio::join!(
        overfill(&clients, None, &BEGINNINGS, "PUT /v1/buckets/default/keys/k HTTP/1.1", 200),
        overfill(&dynamodb, None, &BEGINNINGS[..HTTP1_BEGINNINGS], &list_tables, 200),
    );
    assert!(watch.message().now_or_never().is_none(), "a stream of gRPC is a call under way");
    // Its session was closed in order, so the library sends even a write again.
    library.put(Put::new("default", "other", "v")).await.unwrap();
    assert_eq!(http::get(&dynamodb, "/").unwrap().status, 200);

    let metrics = nodes.http_address("node-1");
    for port in ["client", "dynamodb"] {
        let count = |what: &str| http::gauge(&metrics, &format!(r#"dynamo_connections_{what}_total{{port="{port}"}}"#));
        assert!(count("evicted") > 0 && count("refused") == 0, "{port}");
    }
    assert!(nodes.log("node-1").contains("new ones replace those that have been idle longest"));
}

#[tokio::test(flavor = "multi_thread")]
async fn with_tls_each_listener_serves_a_new_client_of_a_full_port() {
    let Fixture { nodes, _pki: pki, .. } = Fixture::new(&json!({})).await;
    nodes.kill("node-1");
    nodes.restart_with("node-1", &LIMITS);
    let clients = nodes.endpoint("node-1");
    let dynamodb = nodes.dynamodb_address("node-1");

    let tls = Caller::open(pki.bearer(None)).unwrap().connector();
    let put = format!("PUT /v1/buckets/things/keys/k HTTP/1.1\r\nAuthorization: Bearer {}", secret("writer"));
    let mut crowd = overfill(&clients, Some(&tls), &BEGINNINGS, &put, 200).await;
    for _ in 0..2 * LIMIT {
        crowd.push(connect(&dynamodb, None, b"\x16\x03\x01").await);
    }
    for listener in LISTENERS {
        assert_eq!(RawClient::new(&nodes, &pki).put(listener, GOOD).await.0, "ok", "{listener:?}");
    }
}
