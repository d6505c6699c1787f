//! Answers one HTTP request: identifies its caller, has it admitted, reserves its memory, and runs its call.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use dynamo_admission::{Caller, Intent, Kind};
use dynamo_dynamodb_server::{
    ApiError, CallEnvironment, CallOutcome, Operation,
    attempt::CallAttempt,
    is_whole_json,
    regions::NO_RELAY_HEADER,
    signature::{Service, Signed},
};
use http::{
    HeaderName, HeaderValue, Method, Request, Response, StatusCode,
    header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE},
    request::Parts,
};
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use tokio::time::Instant;

use super::{compression::Compression, limits::BYTES_MAX, origins, packed::Packed, port::Port, sts};
use crate::{
    front::{self, ListenerKind, Permit, Principal, RequestIds},
    net::{
        body::{Body, SMALL_BYTES},
        budget::Reservation,
    },
    system::clock::Clock,
    telemetry::latency::CallErrorKind,
};

const JSON: &str = "application/x-amz-json-1.0";
const REQUEST_ID: &str = "x-amzn-requestid";
const CHECKSUM: &str = "x-amz-crc32";
const TEXT: &str = "text/plain; charset=utf-8";

pub(super) type HttpResponse = Response<Either<Full<Bytes>, axum::body::Body>>;

/// A whole request of a known caller.
struct Received {
    operation: Operation,
    region: String,
    may_relay: bool,
    attempt: Option<CallAttempt>,
    caller: Caller,
    body: Bytes,
    reservation: Reservation,
}

impl Port {
    /// A response after `expires` is the last of its connection.
    pub(super) async fn exchange(
        &self,
        request: Request<Incoming>,
        from: Option<SocketAddr>,
        opened: Instant,
        expires: Instant,
    ) -> HttpResponse {
        let (head, incoming) = request.into_parts();
        let mut body = Body { incoming, bytes_max: BYTES_MAX, deadline: Instant::now() + self.transfer };
        let origin = self.origins.check(&head);
        let id = request_id();

        let mut response = match (&origin, &head.method, head.uri.path()) {
            (Err(error), ..) => {
                self.note_denial(&head, from, None, error.name());
                self.refuse(error)
            }
            (_, &Method::POST, _) if sts::is_call(&head) => self.post_sts(&head, &mut body, from, &id).await,
            (_, &Method::POST, _) => self.post(&head, &mut body, from, &id).await,
            (_, &Method::GET | &Method::HEAD, "/") => self.health(from),
            // The preflight of an allowed web page. `origins::allow` adds its headers below.
            (Ok(Some(_)), &Method::OPTIONS, _) => http_response(200, TEXT, Bytes::new()),
            _ => http_response(404, TEXT, "<UnknownOperationException/>\n".into()),
        };
        response.headers_mut().insert(const { HeaderName::from_static(REQUEST_ID) }, id);
        if let Ok(Some(origin)) = origin {
            origins::allow(origin, &head, response.headers_mut());
        }

        let demotion = &self.api.node.demotion;
        if demotion.is_demoted() {
            response.headers_mut().insert(dynamo_wire::DEMOTED_HEADER, HeaderValue::from_static("true"));
        }

        let is_too_large = response.status() == StatusCode::PAYLOAD_TOO_LARGE;
        // A response is the only way to end a connection at which no request can be on its way. The client's next
        // connection may go to another node.
        let sends_away = !self.api.is_serving() || demotion.ends_connection(opened);
        if is_too_large || sends_away || Instant::now() >= body.deadline.min(expires) {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        // The client may read the response only after it has sent its whole body. A body that is too large must not
        // hold up its refusal.
        if is_too_large {
            tokio::spawn(body.discard());
        } else {
            body.discard().await;
        }
        response
    }

    fn refuse(&self, error: &ApiError) -> HttpResponse {
        self.api.metrics.record_call(None, &CallOutcome::refused(error.clone()), Duration::ZERO);
        http_response(error.status(), JSON, error.to_json())
    }

    fn health(&self, from: Option<SocketAddr>) -> HttpResponse {
        let mut response = if !self.api.is_serving() {
            http_response(503, TEXT, "the node is starting or stopping\n".into())
        } else if self.api.node.demotion.is_demoted() {
            http_response(503, TEXT, "the node is sick and demoted: it answers calls, but others are quicker\n".into())
        } else {
            http_response(200, TEXT, "healthy: dynamodb\n".into())
        };
        // So the command `dynamo` finds a sandbox or a local cluster by the only port that its user knows.
        let is_local = from.is_some_and(|from| from.ip().to_canonical().is_loopback());
        if is_local && let Some(address) = self.client_port_on_loopback {
            let address = address.to_string().try_into().expect("an address is ASCII");
            response.headers_mut().insert(dynamo_wire::ENDPOINT_HEADER, address);
        }
        response
    }

    /// Receives, admits and runs a call, and counts it in the metrics.
    async fn post(&self, head: &Parts, body: &mut Body, from: Option<SocketAddr>, id: &HeaderValue) -> HttpResponse {
        let began = Instant::now();
        let began_us = self.api.node.clock.now_us();
        self.note_call(began);
        let operation = Operation::from_target(header_text(head, "x-amz-target"));
        let name = operation.as_ref().ok().map(|operation| operation.name());
        let (outcome, reservation) = match self.receive(head, operation, body).await {
            Ok(received) => match self.admit(&received, from).await {
                Ok(permit) => {
                    permit.note_arrival(began_us, RequestIds::new(id.clone(), &head.headers));
                    self.run(&permit, received, header_text(head, "host"), began_us).await
                }
                Err(error) => (self.not_begun(received.operation, &received.body, error), Reservation::default()),
            },
            Err(error) => {
                if error.is_denial() {
                    self.note_denial(head, from, name, error.name());
                }
                (CallOutcome::refused(error), Reservation::default())
            }
        };

        self.api.metrics.record_call(name, &outcome, began.elapsed());
        if let Some(error_kind) = outcome.result.as_ref().err().and_then(error_kind_of) {
            self.api.node.metrics.traffic.note(error_kind);
        }
        match outcome.result {
            Ok(json) => self.reserved_response(200, json, reservation),
            Err(error) => self.reserved_response(error.status(), error.to_json(), reservation),
        }
    }

    /// A response that keeps its memory reserved until it is sent.
    fn reserved_response(&self, status: u16, json: Bytes, mut reservation: Reservation) -> HttpResponse {
        let calls = &self.budget.calls;
        if json.len() <= SMALL_BYTES || (is_whole_json(&json) && calls.grow(&mut reservation, json.len()).is_ok()) {
            return http_response(status, JSON, reservation.attach(json));
        }

        // The text is not written out yet, or the pool lacks the memory for it. So it waits in compressed form.
        let packed = Packed::new(json);
        let mut response = http_response(status, JSON, Bytes::new());
        response.headers_mut().insert(CONTENT_LENGTH, packed.length.into());
        response.headers_mut().insert(CHECKSUM, packed.checksum.clone().finalize().into());
        response.map(|_| Either::Right(packed.into_body(reservation, calls, self.transfer)))
    }

    /// Reads the request and checks its signature. All checks that need no body come before it is read.
    async fn receive(
        &self,
        head: &Parts,
        operation: Result<Operation, ApiError>,
        body: &mut Body,
    ) -> Result<Received, ApiError> {
        self.check_open()?;
        body.check_length()?;
        let operation = operation?;
        let signed = Signed::parse(head)?;
        let claim = self.credentials.claim(head, &signed)?;
        let (body, reservation) = body.read(&self.budget.bodies).await?;
        let caller = claim.prove(|secret| signed.verify(Service::DynamoDb, head, &body, secret, Clock::wall_ms()))?;
        // Only now: the signature covers the compressed body, and unpacking is work that no unknown caller may cause.
        let (body, reservation) = match Compression::of(header_text(head, "content-encoding"), &body) {
            Some(compression) => compression.unpack(body, reservation, self.budget.bodies.clone()).await?,
            None => (body, reservation),
        };
        let may_relay = !head.headers.contains_key(NO_RELAY_HEADER);
        let attempt = CallAttempt::of(operation, &head.headers, &signed, caller.name(), &body);
        Ok(Received { operation, attempt, region: signed.region().to_owned(), may_relay, caller, body, reservation })
    }

    async fn admit(&self, received: &Received, from: Option<SocketAddr>) -> Result<Permit, ApiError> {
        let Received { operation, caller, body, .. } = received;
        let intent = operation.intent(body);
        Ok(front::admit(&self.api.node, &Principal::new(caller.clone(), from, ListenerKind::DynamoDb), intent).await?)
    }

    async fn run(
        &self,
        permit: &Permit,
        received: Received,
        host: &str,
        arrived_us: u64,
    ) -> (CallOutcome, Reservation) {
        let Received { operation, region, attempt, may_relay, body, reservation: body_reservation, .. } = received;
        let reservation = match self.reserve_for_call(operation.memory_bytes(&body)).await {
            Ok(reservation) => reservation,
            Err(error) => {
                permit.note_result(error.name());
                return (self.not_begun(operation, &body, error), Reservation::default());
            }
        };
        // From here on, the call's reservation covers its body.
        drop(body_reservation);

        let setting = CallEnvironment {
            region: &region,
            may_relay,
            host,
            allow_unused_attributes: self.allow_unused_attributes,
            attempt,
            arrived_ms: Some(arrived_us / 1000),
        };
        (self.api.call(permit, operation, body, &setting).await, reservation)
    }

    /// Reserves the memory of an admitted call. This is the last step that can refuse the call before it runs.
    async fn reserve_for_call(&self, bytes: usize) -> Result<Reservation, ApiError> {
        let node = &self.api.node;
        let reservation = match self.budget.calls.try_reserve(bytes) {
            Some(reservation) => reservation,
            None => {
                let began_us = node.clock.now_us();
                let reserved = self.budget.calls.reserve(bytes).await;
                node.front.queue.note_memory_wait(node.clock.now_us() - began_us);
                reserved?
            }
        };
        // Only here, because the upload and the waits for a turn and for memory may take long.
        if self.is_suspended() {
            return Err(ApiError::unavailable("the cluster is about to hibernate: nothing was changed"));
        }
        Ok(reservation)
    }

    /// The outcome of a call that was refused before it ran. It names the table, so that the metrics count it there.
    fn not_begun(&self, operation: Operation, body: &[u8], error: ApiError) -> CallOutcome {
        CallOutcome { tables: self.api.metrics.known(operation.preview(body).1), ..CallOutcome::refused(error) }
    }

    /// Puts a caller that is turned away for its credentials into the audit log.
    pub(super) fn note_denial(
        &self,
        head: &Parts,
        from: Option<SocketAddr>,
        operation: Option<&'static str>,
        error: &str,
    ) {
        let name = match Signed::parse(head) {
            Ok(signed) => self.credentials.name_for_audit(head, &signed),
            Err(_) => Caller::ANONYMOUS.to_owned(),
        };
        let principal = Principal::unauthenticated(&name, from, ListenerKind::DynamoDb);
        let intent = Intent::new(operation.unwrap_or_default(), Kind::Describe, "");
        let node = &self.api.node;
        node.front.audit.denied(node.clock.now_us(), &principal, &intent, error);
    }
}

/// `None` for a condition that does not hold, which applications expect.
fn error_kind_of(error: &ApiError) -> Option<CallErrorKind> {
    match error.name() {
        "ConditionalCheckFailedException" | "TransactionCanceledException" => None,
        _ if error.status() >= 500 => Some(CallErrorKind::Failed),
        _ if error.is_retryable() => Some(CallErrorKind::Throttled),
        _ => Some(CallErrorKind::Rejected),
    }
}

pub(super) fn header_text<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

pub(super) fn http_response(status: u16, content_type: &'static str, body: Bytes) -> HttpResponse {
    Response::builder()
        .status(status)
        .header(CONTENT_TYPE, HeaderValue::from_static(content_type))
        .header(const { HeaderName::from_static(CHECKSUM) }, crc32fast::hash(&body))
        .body(Either::Left(Full::new(body)))
        .expect("the status and the headers are valid")
}

/// 52 digits and capitals, as DynamoDB's.
fn request_id() -> HeaderValue {
    let mut random = [0u8; 52];
    rand::fill(&mut random);
    let text = random.map(|byte| b"0123456789ABCDEFGHIJKLMNOPQRSTUV"[usize::from(byte % 32)]);
    HeaderValue::from_bytes(&text).expect("it has only digits and letters")
}
