//! Many connections of HTTP/2, each with as many small calls as it may have. A client library would need gigabytes to
//! hold these calls, so the frames are written once, by hand.

use std::time::Duration;

use dynamo_wire::v1::PutRequest;
use prost::Message;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::requests::noise;

const CONNECTIONS: usize = 900;
const CALLS: u32 = 1000;
/// How long a connection may take to send its calls.
const SENDING: Duration = Duration::from_secs(20);

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// The calls of one connection.
fn calls() -> Vec<u8> {
    let data = 0;
    let headers = 1;
    let end_stream = 1;
    let end_headers = 4;
    let literal = |(name, value): (&str, &str)| {
        [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
    };
    let head = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/dynamo.v1.Kv/Put"),
        ("content-type", "application/grpc"),
    ];
    let head = head.map(literal).concat();
    let put =
        PutRequest { bucket: "last".into(), key: "small".into(), value: noise(0).slice(..1500), ..Default::default() };
    let message = [&[0][..], &(put.encoded_len() as u32).to_be_bytes(), &put.encode_to_vec()].concat();
    let call = |stream| [frame(headers, end_headers, stream, &head), frame(data, end_stream, stream, &message)];
    (0..CALLS).flat_map(|number| call(2 * number + 1)).flatten().collect()
}

/// Returns when the node has sent its settings. Its window is too small before that.
async fn open(address: &str) -> TcpStream {
    let mut socket = TcpStream::connect(address).await.unwrap();
    let settings = 4;
    socket.write_all(&[&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(settings, 0, 0, &[])].concat()).await.unwrap();
    socket.read_u8().await.unwrap();
    socket
}

/// Sends all calls, and reads no response. The node may close any connection.
pub async fn send(address: &str) {
    let calls = calls();
    let mut sockets = Vec::new();
    for _ in 0..CONNECTIONS {
        sockets.push(open(address).await);
    }
    futures_util::future::join_all(sockets.iter_mut().map(|socket| timeout(SENDING, socket.write_all(&calls)))).await;
    // The node reads what is still in the buffers.
    tokio::time::sleep(super::listeners::STALL).await;
}
