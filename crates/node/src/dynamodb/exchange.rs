//! Answers one HTTP request: checks its caller, reserves its memory, and runs its call.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_dynamodb::{ApiError, Call, Operation, Outcome, Rights, signature::Signed};
use http::{
    HeaderName, HeaderValue, Method, Request, Response, StatusCode,
    header::{CONNECTION, CONTENT_TYPE},
    request::Parts,
};
use http_body_util::Full;
use hyper::body::Incoming;
use tokio::time::Instant;

use super::{body::Body, budget::Reservation, port::Port};
use crate::system::clock::Clock;

const JSON: &str = "application/x-amz-json-1.0";
const TEXT: &str = "text/plain; charset=utf-8";

type Answer = Response<Full<Bytes>>;

/// A whole request of a known caller.
struct Admitted {
    operation: Operation,
    region: String,
    rights: Arc<Rights>,
    body: Bytes,
    reservation: Reservation,
}

impl Port {
    pub(super) async fn exchange(&self, request: Request<Incoming>) -> Answer {
        let (head, incoming) = request.into_parts();
        let mut body = Body { incoming, deadline: Instant::now() + self.transfer };
        let mut answer = match (&head.method, head.uri.path()) {
            (&Method::POST, "/") => self.post(&head, &mut body).await,
            (&Method::GET | &Method::HEAD, "/") => self.health(),
            _ => answer(404, TEXT, "<UnknownOperationException/>\n".into()),
        };
        let is_too_large = answer.status() == StatusCode::PAYLOAD_TOO_LARGE;
        // While the node hands over, a client's next connection should go to another node.
        if is_too_large || !self.api.is_serving() || Instant::now() >= body.deadline {
            answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if is_too_large {
            tokio::spawn(body.discard());
        } else {
            body.discard().await;
        }
        answer
    }

    fn health(&self) -> Answer {
        match self.api.is_serving() {
            true => answer(200, TEXT, "healthy: dynamodb\n".into()),
            false => answer(503, TEXT, "the node is starting or stopping\n".into()),
        }
    }

    async fn post(&self, head: &Parts, body: &mut Body) -> Answer {
        let began = Instant::now();
        let operation = Operation::from_target(header(head, "x-amz-target"));
        let name = operation.as_ref().ok().map(|operation| operation.name());
        let (outcome, reservation) = match self.admit(head, operation, body).await {
            Ok(admitted) => self.run(admitted, header(head, "host")).await,
            Err(error) => (Outcome { result: Err(error), tables: Vec::new() }, Reservation::default()),
        };
        self.api.metrics.answered(name, &outcome, began.elapsed());
        match outcome.result {
            Ok(json) => answer(200, JSON, reservation.attach(json)),
            Err(error) => answer(error.status(), JSON, reservation.attach(error.to_json())),
        }
    }

    async fn admit(
        &self,
        head: &Parts,
        operation: Result<Operation, ApiError>,
        body: &mut Body,
    ) -> Result<Admitted, ApiError> {
        self.check_open()?;
        body.check_length()?;
        let operation = operation?;
        let signed = Signed::parse(head)?;
        let claim = self.credentials.claim(signed.key_id())?;
        let (body, reservation) = body.read(&self.budget.bodies).await?;
        let rights = claim.prove(|secret| signed.verify(head, &body, secret, Clock::wall_ms()))?;
        Ok(Admitted { operation, region: signed.region().to_owned(), rights, body, reservation })
    }

    async fn run(&self, admitted: Admitted, host: &str) -> (Outcome, Reservation) {
        let Admitted { operation, region, rights, body, reservation: for_body } = admitted;
        match self.budget.calls.reserve(operation.memory_bytes(body.len())).await {
            Ok(reservation) => {
                drop(for_body);
                let call = Call { operation, body, rights: &rights, region: &region, host, volumes_encrypted: false };
                (self.api.call(call).await, reservation)
            }
            Err(error) => {
                let tables = self.api.metrics.known_tables_in(&body);
                (Outcome { result: Err(error), tables }, Reservation::default())
            }
        }
    }
}

fn header<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn answer(status: u16, content_type: &'static str, body: Bytes) -> Answer {
    Response::builder()
        .status(status)
        .header(CONTENT_TYPE, HeaderValue::from_static(content_type))
        .header(const { HeaderName::from_static("x-amzn-requestid") }, &request_id()[..])
        .header(const { HeaderName::from_static("x-amz-crc32") }, crc32fast::hash(&body))
        .body(Full::new(body))
        .expect("the status and the headers are valid")
}

/// 52 digits and capitals, as DynamoDB's.
fn request_id() -> [u8; 52] {
    let mut random = [0u8; 52];
    rand::fill(&mut random);
    random.map(|byte| b"0123456789ABCDEFGHIJKLMNOPQRSTUV"[usize::from(byte % 32)])
}
