//! Carries the HTTP API over both versions of HTTP, and bounds the memory and the time of bodies and answers.
//!
//! HTTP/1.1 reaches only this API. With TLS, many clients choose HTTP/2, so the gRPC server routes to it too.

use std::{convert::Infallible, sync::Arc, time::Duration};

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

use super::{HttpApi, REQUESTS, calls::Content, guard::Line, problem::Problem};
use crate::{
    front::RequestIds,
    net::{
        body::{self, SMALL_BYTES},
        budget::{Overrun, Reservation},
        connections::{Connection, Http1},
        expiring::{self, ClientTimeout, pieces_of},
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
    pub fn beside(self: Arc<Self>, routes: Routes) -> Routes {
        let serve = move |mut request: Request<Body>| async move {
            let tls_peer = request.extensions_mut().remove().unwrap_or_default();
            // A browser speaks HTTP/2 only with TLS.
            self.exchange(request, &Line { tls_peer, is_plain_loopback: false }).await
        };
        routes.into_axum_router().route("/v1/{*rest}", any(serve)).into()
    }

    /// Serves the connections of HTTP/1.1.
    pub fn http1(self: Arc<Self>) -> Http1 {
        Box::new(move |connection| self.clone().serve(connection).boxed())
    }

    async fn serve(self: Arc<Self>, connection: Connection) {
        let from = Line { tls_peer: connection.connect_info(), is_plain_loopback: connection.is_plain_loopback() };
        let service = service_fn(|request: Request<Incoming>| {
            self.exchange(request.map(Body::new), &from).map(Ok::<_, Infallible>)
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

    async fn exchange(&self, request: Request<Body>, from: &Line) -> Response<Body> {
        let (head, incoming) = request.into_parts();
        let mut upload = Upload { incoming, bytes_max: 0, deadline: Instant::now() + self.transfer };
        let ids = RequestIds::new(rand::random::<u64>().into(), &head.headers);
        let served = match self.call(&head, from, &mut upload, &ids).await {
            Ok((status, content)) => self.text_of(content, &head).await.map(|text| (status, text, None)),
            Err(why) => Err(why),
        };
        let is_unread = served.is_err() && !upload.incoming.is_end_stream();
        let (status, (length, text), methods) = served.unwrap_or_else(|why| {
            let text = line(&why.document());
            (why.status, (text.len(), text.into()), why.methods)
        });
        match status {
            StatusCode::OK => self.succeeded.increment(1),
            _ => counter!(REQUESTS, "status" => status.as_str().to_owned()).increment(1),
        }
        if is_unread {
            tokio::spawn(upload.discard());
        }
        let mut response = Response::new(text);
        *response.status_mut() = status;
        let closes = head.version != Version::HTTP_2 && (is_unread || !self.node.tables.is_serving());
        let headers = [
            (header::CONTENT_TYPE, Some("application/json")),
            (header::CACHE_CONTROL, Some("no-store")),
            (header::X_CONTENT_TYPE_OPTIONS, Some("nosniff")),
            (header::ALLOW, methods),
            (header::WWW_AUTHENTICATE, (status == StatusCode::UNAUTHORIZED).then_some("Bearer")),
            (header::CONNECTION, closes.then_some("close")),
        ];
        let given = headers.into_iter().filter_map(|(name, value)| Some((name, HeaderValue::from_static(value?))));
        let id = (const { HeaderName::from_static("dynamo-request-id") }, ids.request);
        response.headers_mut().extend(given.chain([(header::CONTENT_LENGTH, length.into()), id]));
        response
    }

    pub(super) async fn receive(&self, body: &mut Upload, bytes_max: usize) -> Result<(Bytes, Reservation), Problem> {
        body.bytes_max = bytes_max;
        body.check_length().map_err(|overrun| self.refusal(overrun, bytes_max))?;
        body.read(&self.budget.bodies).await.map_err(|overrun| self.refusal(overrun, bytes_max))
    }

    /// The text of a response, and its length.
    async fn text_of(&self, content: Content, head: &Parts) -> Result<(usize, Body), Problem> {
        let calls = &self.budget.calls;
        let timeout = ClientTimeout::InAll(self.transfer);
        match content {
            Content::Values { key, bucket, found } => {
                let reserved = calls.reserve(found.values.iter().map(Bytes::len).sum()).await;
                let reservation = reserved.map_err(|overrun| self.refusal(overrun, 0))?;
                let (length, pieces) = dynamo_json::found_in_pieces(&key, &bucket, found.values, &found.context);
                // The context holds the memory that the get has reserved.
                Ok((length, expiring::body(pieces, (reservation, found.context), timeout)))
            }
            Content::Document(document) => {
                let text = line(&document);
                let length = text.len();
                // The response to a write is small. It must not fail, because the write has happened.
                if length <= SMALL_BYTES || !head.method.is_safe() {
                    return Ok((length, text.into()));
                }
                let reservation = calls.try_reserve(length).ok_or_else(|| self.refusal(Overrun::Memory, 0))?;
                Ok(match head.version {
                    Version::HTTP_2 => (length, expiring::body(pieces_of(text), reservation, timeout)),
                    _ => (length, reservation.attach(text).into()),
                })
            }
        }
    }

    fn refusal(&self, overrun: Overrun, bytes_max: usize) -> Problem {
        match overrun {
            Overrun::Size => {
                let what = format!("the body has more than the {bytes_max} bytes that limits.value_bytes allows");
                Problem::invalid(what, "use several keys").with(StatusCode::PAYLOAD_TOO_LARGE)
            }
            Overrun::Time => {
                let what = "the body did not arrive in time (timeouts.http_transfer_ms)";
                Problem::invalid(what, "send it again").with(StatusCode::REQUEST_TIMEOUT)
            }
            Overrun::Framing => Problem::invalid("the body is cut off, or is not valid HTTP", "send it again"),
            Overrun::Memory => {
                self.node.metrics.refused(ErrorCode::Overloaded);
                let what = "the node's memory for HTTP is in use (limits.http_memory_mib)";
                Problem::new(ErrorCode::Overloaded, what, "try again later")
            }
        }
    }
}

fn line(document: &Value) -> Bytes {
    let mut line = serde_json::to_vec(document).expect("a vector takes any JSON");
    line.push(b'\n');
    line.shrink_to_fit();
    line.into()
}
