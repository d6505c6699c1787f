//! Answers one HTTP request: identifies its caller, has it admitted, reserves its memory, and runs its call.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use dynamo_admission::Caller;
use dynamo_dynamodb_server::{
    ApiError, CallOutcome, Operation, Setting, attempt::CallAttempt, is_whole_json, regions::NO_RELAY_HEADER,
    signature::Signed,
};
use http::{
    HeaderName, HeaderValue, Method, Request, Response, StatusCode,
    header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE},
    request::Parts,
};
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use tokio::time::Instant;

use super::{compression::Compression, limits::BYTES_MAX, origins, packed::Packed, port::Port};
use crate::{
    front::{self, ListenerKind, Permit, Principal, RequestIds},
    net::{
        body::{Body, SMALL_BYTES},
        budget::{Overrun, Reservation},
    },
    system::clock::Clock,
    telemetry::latency::CallErrorKind,
};

const JSON: &str = "application/x-amz-json-1.0";
const REQUEST_ID: &str = "x-amzn-requestid";
const CHECKSUM: &str = "x-amz-crc32";
const TEXT: &str = "text/plain; charset=utf-8";

type HttpResponse = Response<Either<Full<Bytes>, axum::body::Body>>;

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
        expires: Instant,
    ) -> HttpResponse {
        let (head, incoming) = request.into_parts();
        let mut body = Body { incoming, bytes_max: BYTES_MAX, deadline: Instant::now() + self.transfer };
        let origin = self.origins.check(&head);
        let id = request_id();
        let mut response = match (&origin, &head.method, head.uri.path()) {
            (Err(error), ..) => {
                self.note_denial(&head, from, None, error);
                self.refuse(error)
            }
            (_, &Method::POST, _) => self.post(&head, &mut body, from, &id).await,
            (_, &Method::GET | &Method::HEAD, "/") => self.health(from),
            (Ok(Some(_)), &Method::OPTIONS, _) => answer(200, TEXT, Bytes::new()),
            _ => answer(404, TEXT, "<UnknownOperationException/>\n".into()),
        };
        response.headers_mut().insert(const { HeaderName::from_static(REQUEST_ID) }, id);
        if let Ok(Some(origin)) = origin {
            origins::allow(origin, &head, response.headers_mut());
        }
        let is_too_large = response.status() == StatusCode::PAYLOAD_TOO_LARGE;
        // A response is the only way to end a connection at which no request can be on its way. The client's next
        // connection may go to another node.
        if is_too_large || !self.api.is_serving() || Instant::now() >= body.deadline.min(expires) {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if is_too_large {
            tokio::spawn(body.discard());
        } else {
            body.discard().await;
        }
        response
    }

    fn refuse(&self, error: &ApiError) -> HttpResponse {
        self.api.metrics.answered(None, &CallOutcome::refused(error.clone()), Duration::ZERO);
        answer(error.status(), JSON, error.to_json())
    }

    fn health(&self, from: Option<SocketAddr>) -> HttpResponse {
        let mut response = match self.api.is_serving() {
            true => answer(200, TEXT, "healthy: dynamodb\n".into()),
            false => answer(503, TEXT, "the node is starting or stopping\n".into()),
        };
        // So the command `dynamo` finds a sandbox or a local cluster by the only port that its user knows.
        let is_near = from.is_some_and(|from| from.ip().to_canonical().is_loopback());
        if let Some(address) = self.client_port_on_loopback.filter(|_| is_near) {
            let address = address.to_string().try_into().expect("an address is ASCII");
            response.headers_mut().insert(dynamo_wire::ENDPOINT_HEADER, address);
        }
        response
    }

    async fn post(&self, head: &Parts, body: &mut Body, from: Option<SocketAddr>, id: &HeaderValue) -> HttpResponse {
        let began = Instant::now();
        let began_us = self.api.node.clock.now_us();
        self.note_call(began);
        let operation = Operation::from_target(header(head, "x-amz-target"));
        let name = operation.as_ref().ok().map(|operation| operation.name());
        let (outcome, reservation) = match self.receive(head, operation, body).await {
            Ok(received) => match self.admit(&received, from).await {
                Ok(permit) => {
                    permit.note_arrival(began_us, RequestIds::new(id.clone(), &head.headers));
                    self.run(&permit, received, header(head, "host"), began_us).await
                }
                Err(error) => (self.not_begun(received.operation, &received.body, error), Reservation::default()),
            },
            Err(error) => {
                self.note_denial(head, from, name, &error);
                (CallOutcome::refused(error), Reservation::default())
            }
        };
        self.api.metrics.answered(name, &outcome, began.elapsed());
        if let Some(error_kind) = outcome.result.as_ref().err().and_then(error_kind_of) {
            self.api.node.metrics.traffic.note(error_kind);
        }
        match outcome.result {
            Ok(json) => self.counted(200, json, reservation),
            Err(error) => self.counted(error.status(), error.to_json(), reservation),
        }
    }

    /// A response that keeps its memory reserved until it is sent.
    fn counted(&self, status: u16, json: Bytes, mut reservation: Reservation) -> HttpResponse {
        let calls = &self.budget.calls;
        if json.len() <= SMALL_BYTES || (is_whole_json(&json) && calls.grow(&mut reservation, json.len()).is_ok()) {
            return answer(status, JSON, reservation.attach(json));
        }
        let packed = Packed::new(json);
        let mut response = answer(status, JSON, Bytes::new());
        response.headers_mut().insert(CONTENT_LENGTH, packed.length.into());
        response.headers_mut().insert(CHECKSUM, packed.checksum.clone().finalize().into());
        response.map(|_| Either::Right(packed.into_body(reservation, calls, self.transfer)))
    }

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
        let claim = self.credentials.claim(signed.key_id())?;
        let (body, reservation) = body.read(&self.budget.bodies).await?;
        let caller = claim.prove(|secret| signed.verify(head, &body, secret, Clock::wall_ms()))?;
        let (body, reservation) = match Compression::of(header(head, "content-encoding"), &body) {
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
        let Received { operation, region, attempt, may_relay, body, reservation: for_body, .. } = received;
        let node = &self.api.node;
        let bytes = operation.memory_bytes(&body);
        let mut reserved = self.budget.calls.try_reserve(bytes).ok_or(Overrun::Memory);
        if reserved.is_err() {
            let began_us = node.clock.now_us();
            reserved = self.budget.calls.reserve(bytes).await;
            node.front.queue.note_memory_wait(node.clock.now_us() - began_us);
        }
        let error = match reserved {
            // Only here, because the upload and the waits for a turn and for memory may take long.
            Ok(_) if self.is_suspended() => {
                ApiError::unavailable("the cluster is about to hibernate: nothing was changed")
            }
            Ok(reservation) => {
                drop(for_body);
                let setting = Setting {
                    region: &region,
                    may_relay,
                    host,
                    allow_unused_attributes: self.allow_unused_attributes,
                    attempt,
                    arrived_ms: Some(arrived_us / 1000),
                };
                return (self.api.call(permit, operation, body, &setting).await, reservation);
            }
            Err(overrun) => overrun.into(),
        };
        permit.note_result(error.name());
        (self.not_begun(operation, &body, error), Reservation::default())
    }

    fn not_begun(&self, operation: Operation, body: &[u8], error: ApiError) -> CallOutcome {
        CallOutcome { tables: self.api.metrics.known(operation.preview(body).1), ..CallOutcome::refused(error) }
    }

    fn note_denial(&self, head: &Parts, from: Option<SocketAddr>, operation: Option<&'static str>, error: &ApiError) {
        if error.is_denial() {
            let node = &self.api.node;
            let signed = Signed::parse(head).ok();
            let name =
                signed.map_or(Caller::ANONYMOUS.to_owned(), |signed| self.credentials.name_for_audit(signed.key_id()));
            node.front.note_unauthenticated_caller(
                node.clock.now_us(),
                &name,
                from,
                ListenerKind::DynamoDb,
                (operation.unwrap_or_default(), error.name()),
            );
        }
    }
}

/// `None` for a condition that does not hold, which applications expect.
fn error_kind_of(error: &ApiError) -> Option<CallErrorKind> {
    match error.name() {
        "ConditionalCheckFailedException" | "TransactionCanceledException" => None,
        _ if error.status() >= 500 => Some(CallErrorKind::Failed),
        _ if error.may_pass() => Some(CallErrorKind::Throttled),
        _ => Some(CallErrorKind::Rejected),
    }
}

fn header<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn answer(status: u16, content_type: &'static str, body: Bytes) -> HttpResponse {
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
