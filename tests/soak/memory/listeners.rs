//! Clients for the four listeners of a node. They keep little of a response, and can stall before they read it.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use dynamo_frames::{Call, Exchange, Incoming, Limits};
use dynamo_test_cluster::{api, cluster::TIMEOUT};
use dynamo_wire::{
    SESSION_PATH,
    v1::{ErrorCode, Failure, SessionRequest, SessionResponse, session_request, session_response::Response},
};
use futures_util::stream;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Sleep, sleep, timeout},
};
use tonic::{
    Status,
    transport::{Channel, Endpoint},
};

/// How long a slow client reads nothing.
pub const STALL: Duration = Duration::from_secs(4);
/// What a client keeps of a response over HTTP.
const KEPT_BYTES: usize = 64 << 10;
/// The errors of a busy cluster, and of a key that has reached its size. Any other one fails the test.
const PASSING: [&str; 9] = [
    "OVERLOADED",
    "TOO_MANY_SIBLINGS",
    "NOT_ENOUGH_REPLICAS",
    "NOT_READY",
    "MAY_BE_WRITTEN",
    "COORDINATOR_LOST",
    "ThrottlingException",
    "ServiceUnavailable",
    "InternalServerError",
];

/// The start of the response, or the name of an error of a busy cluster.
pub type Reply = Result<String, &'static str>;

fn passing(error: &str) -> &'static str {
    PASSING.into_iter().find(|name| error.contains(name)).unwrap_or_else(|| panic!("a valid request got: {error:.600}"))
}

pub fn failed(failure: &Failure) -> &'static str {
    passing(&format!("{} {}", ErrorCode::as_str_name(&failure.code()), failure.message))
}

/// One client of one node.
#[derive(Clone)]
pub struct Listeners {
    pub address: String,
    pub dynamodb_address: String,
    pub stalls: bool,
}

impl Listeners {
    async fn exchange(&self, address: &str, line: &str, headers: &str, body: &[u8]) -> Reply {
        let mut socket = TcpStream::connect(address).await.map_err(|_| "broken")?;
        let head = format!(
            "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {}\r\n{headers}\r\n",
            body.len()
        );
        // A node may refuse a request before it has the body.
        let _ = socket.write_all(head.as_bytes()).await.and(socket.write_all(body).await);
        if self.stalls {
            sleep(STALL).await;
        }
        let mut kept = Vec::new();
        let _ = (&mut socket).take(KEPT_BYTES as u64).read_to_end(&mut kept).await;
        let rest = tokio::io::copy(&mut socket, &mut tokio::io::sink()).await.unwrap_or(0) as usize;
        let text = String::from_utf8_lossy(&kept);
        let (head, response) = text.split_once("\r\n\r\n").ok_or("broken")?;
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        if length != Some(&(kept.len() + rest - head.len() - 4).to_string()) {
            return Err("broken");
        }
        let is_served = head.starts_with("HTTP/1.1 200") || response.contains("TransactionCanceledException");
        if is_served { Ok(response.to_owned()) } else { Err(passing(response)) }
    }

    pub async fn http(&self, method: &str, bucket: &str, key: &str, body: &[u8]) -> Reply {
        self.exchange(&self.address, &format!("{method} /v1/buckets/{bucket}/keys/{key}"), "", body).await
    }

    pub async fn dynamodb(&self, operation: &str, body: &str) -> Reply {
        self.exchange(&self.dynamodb_address, "POST /", &header_lines(operation), body.as_bytes()).await
    }

    pub async fn streams(&self, operation: &str, body: &str) -> Reply {
        let headers = header_lines(operation);
        self.exchange(&self.dynamodb_address, "POST /", &headers, body.as_bytes()).await
    }

    /// Makes a gRPC call. A client that stalls gives the response no window, and leaves after a while.
    pub async fn grpc<T, F: Future<Output = Result<tonic::Response<T>, Status>>>(
        &self,
        call: impl FnOnce(Channel) -> F,
    ) -> Result<T, &'static str> {
        let endpoint = Endpoint::new(format!("http://{}", self.address)).unwrap();
        let channel = endpoint.initial_stream_window_size(self.stalls.then_some(0)).connect_lazy();
        let response = timeout(if self.stalls { STALL } else { TIMEOUT }, call(channel)).await.map_err(|_| "left")?;
        response.map(tonic::Response::into_inner).map_err(|status| {
            status.metadata().get(dynamo_wire::CODE_METADATA).map_or("broken", |_| passing(&format!("{status:?}")))
        })
    }

    /// Sends all requests over one session. It is served if one of them is.
    pub async fn session(&self, requests: impl Iterator<Item = session_request::Request>) -> Reply {
        let socket = TcpStream::connect(&self.address).await.map_err(|_| "broken")?;
        let call = Call { path: SESSION_PATH.to_owned(), ..Call::default() };
        let (opened, _) = dynamo_frames::open(socket, &call).await.map_err(|_| "broken")?;
        let requests = (1..).zip(requests).map(|(id, request)| SessionRequest { id, request: Some(request) });
        let responses = Responses { stall: Box::pin(sleep(STALL * self.stalls.into())), reply: Err("broken") };
        let limits = Limits { message_bytes: usize::MAX, idle_timeout: TIMEOUT };
        let mut exchange = Exchange::new(opened, limits, responses, stream::iter(Vec::from_iter(requests)));
        let _ = (&mut exchange).await;
        exchange.incoming().reply.clone()
    }
}

struct Responses {
    stall: Pin<Box<Sleep>>,
    reply: Reply,
}

impl Incoming for Responses {
    type Message = SessionResponse;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.stall.as_mut().poll(cx)
    }

    fn on_message(&mut self, response: SessionResponse) {
        self.reply = match response.response {
            Some(Response::End(_)) => return,
            Some(Response::Failure(failure)) => self.reply.clone().or(Err(failed(&failure))),
            _ => Ok(String::new()),
        };
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        Ok(())
    }
}

fn header_lines(operation: &str) -> String {
    api::headers(operation).into_iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect()
}
