//! Carries the HTTP API over both versions of HTTP, and bounds the memory and the time of bodies and answers.
//!
//! HTTP/1.1 reaches only this API. With TLS, many clients choose HTTP/2, so the gRPC server routes to it too.

use std::{sync::Arc, time::Duration};

use axum::{body::Body, routing::any};
use bytes::Bytes;
use dynamo_wire::v1::ErrorCode;
use futures_util::FutureExt;
use http::{HeaderName, HeaderValue, Request, Response, StatusCode, Version, header, request::Parts};
use hyper::{
    body::{Body as _, Incoming},
    service::service_fn,
};
use metrics::counter;
use serde_json::Value;
use tokio::time::Instant;
use tonic::{service::Routes, transport::server::Connected};

use super::{HttpApi, REQUESTS, calls::Content, guard::ConnectionInfo, problem::Problem};
use crate::{
    front::RequestIds,
    net::{
        body::{self, SMALL_BYTES},
        budget::{Overrun, Reservation},
        connections::{Connection, Http1},
        expiring::{self, ClientTimeout, chunks_of},
        http1::{self, Http1Limits},
    },
};

/// A connection ends after this time without the head of a request. Load balancers mostly wait a minute.
const IDLE: Duration = Duration::from_secs(120);
/// Room for a request's head beside its key.
const HEAD_BYTES: usize = 24 << 10;

pub(super) type Upload = body::Body<Body>;

impl HttpApi {
    /// Adds the API to the calls of gRPC. It checks its callers itself, so add it after their checks.
    pub fn added_to(self: Arc<Self>, routes: Routes) -> Routes {
        let serve = move |mut request: Request<Body>| async move {
            let tls_peer = request.extensions_mut().remove().unwrap_or_default();
            // A browser speaks HTTP/2 only with TLS.
            self.exchange(request, &ConnectionInfo { tls_peer, is_plain_loopback: false }).await
        };
        routes.into_axum_router().route("/v1/{*rest}", any(serve)).into()
    }

    /// Serves the connections of HTTP/1.1.
    pub fn http1(self: Arc<Self>) -> Http1 {
        Box::new(move |connection| self.clone().serve(connection).boxed())
    }

    async fn serve(self: Arc<Self>, connection: Connection) {
        let connection_info =
            ConnectionInfo { tls_peer: connection.connect_info(), is_plain_loopback: connection.is_plain_loopback() };
        let opened = Instant::now();
        let service = service_fn(|request: Request<Incoming>| {
            self.exchange(request.map(Body::new), &connection_info).map(|mut response| {
                if self.node.demotion.ends_connection(opened) {
                    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
                }
                Ok::<_, !>(response)
            })
        });
        let buffer_bytes = HEAD_BYTES + 3 * self.node.limits.key_bytes;
        let mut open = self.closing.admit();
        let closing = async {
            match &mut open {
                Ok(open) => open.until_ending().await,
                // The node is stopping, which its first response says.
                Err(_) => std::future::pending().await,
            }
        };
        http1::serve(connection, Http1Limits { idle: IDLE, transfer: self.transfer, buffer_bytes }, service, closing)
            .await;
    }

    async fn exchange(&self, request: Request<Body>, connection_info: &ConnectionInfo) -> Response<Body> {
        let (head, incoming) = request.into_parts();
        let mut upload = Upload { incoming, bytes_max: 0, deadline: Instant::now() + self.transfer };
        let ids = RequestIds::new(rand::random::<u64>().into(), &head.headers);
        let served = match self.call(&head, connection_info, &mut upload, &ids).await {
            Ok((status, content)) => self.respond(status, content, &head).await,
            Err(problem) => Err(problem),
        };
        let is_body_unread = served.is_err() && !upload.incoming.is_end_stream();
        let mut response = served.unwrap_or_else(|problem| error_response(&problem));

        match response.status() {
            StatusCode::OK => self.succeeded.increment(1),
            status => counter!(REQUESTS, "status" => status.as_str().to_owned()).increment(1),
        }
        if is_body_unread {
            tokio::spawn(upload.discard());
        }

        // HTTP/2 forbids this header. Over HTTP/1.1 it makes the client take another connection for its next request.
        let headers = response.headers_mut();
        if head.version != Version::HTTP_2 && (is_body_unread || !self.node.tables.is_serving()) {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        headers.insert(const { HeaderName::from_static("dynamo-request-id") }, ids.request);
        response
    }

    pub(super) async fn receive(&self, body: &mut Upload, bytes_max: usize) -> Result<(Bytes, Reservation), Problem> {
        body.bytes_max = bytes_max;
        body.check_length().map_err(|overrun| self.refusal(overrun, bytes_max))?;
        body.read(&self.budget.bodies).await.map_err(|overrun| self.refusal(overrun, bytes_max))
    }

    /// The response to a call that has succeeded. A large one keeps its memory reserved until it is sent.
    async fn respond(&self, status: StatusCode, content: Content, head: &Parts) -> Result<Response<Body>, Problem> {
        let calls = &self.budget.calls;
        let timeout = ClientTimeout::Total(self.transfer);
        match content {
            Content::Values { key, bucket, found } => {
                let reserved = calls.reserve(found.values.iter().map(Bytes::len).sum()).await;
                let reservation = reserved.map_err(|overrun| self.refusal(overrun, 0))?;
                let (length, chunks) = dynamo_json::found_in_chunks(&key, &bucket, found.values, &found.context);
                // The context holds the memory that the get has reserved.
                Ok(json_response(status, length, expiring::body(chunks, (reservation, found.context), timeout)))
            }
            Content::Document(document) => {
                let text = json_line(&document);
                let length = text.len();
                // The response to a write is small. It must not fail, because the write has happened.
                if length <= SMALL_BYTES || !head.method.is_safe() {
                    return Ok(json_response(status, length, text.into()));
                }
                let reservation = calls.try_reserve(length).ok_or_else(|| self.refusal(Overrun::Memory, 0))?;
                // HTTP/1.1 needs no timer here, because its connection has a deadline for writes.
                let body = match head.version {
                    Version::HTTP_2 => expiring::body(chunks_of(text), reservation, timeout),
                    _ => reservation.attach(text).into(),
                };
                Ok(json_response(status, length, body))
            }
        }
    }

    fn refusal(&self, overrun: Overrun, bytes_max: usize) -> Problem {
        match overrun {
            Overrun::Size => {
                let what = format!("the body has more than the {bytes_max} bytes that limits.value_bytes allows");
                Problem::invalid(what, "use several keys").with_status(StatusCode::PAYLOAD_TOO_LARGE)
            }
            Overrun::Time => {
                let what = "the body did not arrive in time (timeouts.http_transfer_ms)";
                Problem::invalid(what, "send it again").with_status(StatusCode::REQUEST_TIMEOUT)
            }
            Overrun::Framing => Problem::invalid("the body is cut off, or is not valid HTTP", "send it again"),
            Overrun::Memory => {
                self.node.metrics.record_refusal(ErrorCode::Overloaded);
                let what = "the node's memory for HTTP is in use (limits.http_memory_mib)";
                Problem::new(ErrorCode::Overloaded, what, "try again later")
            }
        }
    }
}

fn error_response(problem: &Problem) -> Response<Body> {
    let text = json_line(&problem.document());
    let mut response = json_response(problem.status, text.len(), text.into());
    if let Some(methods) = problem.methods {
        response.headers_mut().insert(header::ALLOW, HeaderValue::from_static(methods));
    }
    if problem.status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

fn json_response(status: StatusCode, length: usize, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::CONTENT_LENGTH, length.into());
    response
}

fn json_line(document: &Value) -> Bytes {
    let mut line = serde_json::to_vec(document).expect("a vector takes any JSON");
    line.push(b'\n');
    line.shrink_to_fit();
    line.into()
}
