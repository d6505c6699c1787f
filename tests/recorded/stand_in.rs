//! Plays a node of release 0.1.0 towards clients, without its program.

use std::{
    convert::Infallible,
    io::{self, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    thread,
};

use dynamo_test_cluster::released::peer::channel;
use dynamo_wire::{
    CLUSTER_METADATA,
    v1::{SessionRequest, session_request::Request},
};
use prost::Message;
use tokio::runtime::Runtime;
use tonic::{
    Status,
    body::Body,
    codegen::{BoxFuture, Context, Poll, Service},
    transport::{Server, server::TcpIncoming},
};

/// The fields and calls of 0.1.0.
const KNOWN: &str = include_str!("../../crates/wire/tests/released-0.1.0.txt");

/// A listener on a free port, and its address.
pub fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// An address that leads to a node of this build, and hides from it what 0.1.0 does not know: later calls, later
/// requests in a session, and the name of the cluster that a call expects.
pub fn before(runtime: &Runtime, node: &str) -> String {
    let incoming = runtime.block_on(async { TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap() });
    let (calls, node) = (incoming.local_addr().unwrap(), node.to_owned());
    runtime.spawn(Server::builder().serve_with_incoming(OldCalls { node: node.clone() }, incoming));
    let (listener, address) = listen();
    thread::spawn(move || {
        for mut near in listener.incoming().flatten() {
            let mut preface = [0; 8];
            if near.read_exact(&mut preface).is_err() {
                continue;
            }
            let is_session = preface.starts_with(b"DYNAMO");
            let mut far = if is_session { TcpStream::connect(&node) } else { TcpStream::connect(calls) }.unwrap();
            far.write_all(&preface).unwrap();
            let (near_too, far_too) = (near.try_clone().unwrap(), far.try_clone().unwrap());
            thread::spawn(move || if is_session { carry_old_requests(near, far) } else { carry(near, far) });
            thread::spawn(move || carry(far_too, near_too));
        }
    });
    address
}

/// Copies one direction of a connection.
pub fn carry(mut from: TcpStream, mut to: TcpStream) {
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
}

fn carry_old_requests(mut from: TcpStream, mut to: TcpStream) {
    let opening = next_frame(&mut from);
    let requests = std::iter::from_fn(|| next_frame(&mut from)).map(|bytes| {
        let mut request = SessionRequest::decode(&bytes[..]).unwrap();
        request.request.take_if(|its| !matches!(its, Request::Get(_) | Request::Put(_) | Request::Delete(_)));
        request.encode_to_vec()
    });
    let _ = opening.into_iter().chain(requests).try_for_each(|message| to.write_all(&frame(&message)));
    let _ = to.shutdown(Shutdown::Write);
}

/// A message with its length before it.
pub fn frame(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u32 + 1).to_le_bytes(), message].concat()
}

/// The next message of a session, without pings and pongs. `None` at its end.
pub fn next_frame(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut length = [0; 4];
    while [0, u32::MAX].contains(&u32::from_le_bytes(length)) {
        stream.read_exact(&mut length).ok()?;
    }
    let mut message = vec![0; u32::from_le_bytes(length) as usize - 1];
    stream.read_exact(&mut message).ok().map(|()| message)
}

/// Passes the gRPC calls that 0.1.0 has on to a node.
#[derive(Clone)]
struct OldCalls {
    node: String,
}

impl Service<http::Request<Body>> for OldCalls {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let mut channel = channel(&self.node);
        let call = format!("{}(", request.uri().path()[1..].replace('/', " "));
        request.headers_mut().remove(CLUSTER_METADATA);
        Box::pin(async move {
            if !KNOWN.lines().any(|line| line.starts_with(&call)) {
                return Ok(Status::unimplemented("").into_http());
            }
            std::future::poll_fn(|context| channel.poll_ready(context)).await.unwrap();
            Ok(channel.call(request).await.unwrap())
        })
    }
}
