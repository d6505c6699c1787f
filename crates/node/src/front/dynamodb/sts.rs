//! Answers the calls of STS. They come to the port of the DynamoDB API, as forms.

use std::net::SocketAddr;

use dynamo_admission::{Caller, Intent, Kind};
use dynamo_credentials::sts::{FORM_BYTES_MAX, Request, Response, Sts, StsError};
use dynamo_dynamodb_server::{
    ApiError,
    signature::{Service, Signed},
};
use http::{HeaderValue, request::Parts};
use metrics::{counter, describe_counter};

use super::{
    exchange::{HttpResponse, header_text, http_response},
    port::Port,
};
use crate::{
    front::{self, ListenerKind, Principal, RequestIds},
    net::body::Body,
    system::clock::Clock,
};

const CALLS: &str = "dynamo_sts_calls_total";

pub(super) fn describe_metrics() {
    describe_counter!(CALLS, "Calls for sessions and for the caller's identity, by operation and result");
}

pub(super) fn is_call(head: &Parts) -> bool {
    !head.headers.contains_key("x-amz-target")
        && header_text(head, "content-type").starts_with("application/x-www-form-urlencoded")
}

impl Port {
    /// Receives and runs a call, and counts it in the metrics.
    pub(super) async fn post_sts(
        &self,
        head: &Parts,
        body: &mut Body,
        from: Option<SocketAddr>,
        id: &HeaderValue,
    ) -> HttpResponse {
        let (operation, result) = match self.receive_form(body).await {
            Ok((request, form)) => (request.operation(), self.run_sts(head, &request, &form, from, id).await),
            Err(error) => ("(unknown)", Err(error)),
        };
        let code = result.as_ref().map_or_else(|error| error.code, |_| "ok");
        counter!(CALLS, "operation" => operation, "result" => code).increment(1);

        let id = id.to_str().expect("an id is ASCII");
        match result {
            Ok(response) => http_response(200, "text/xml", response.to_xml(id).into()),
            Err(error) => http_response(error.status, "text/xml", error.to_xml(id).into()),
        }
    }

    async fn receive_form(&self, body: &mut Body) -> Result<(Request, bytes::Bytes), StsError> {
        self.check_open()?;
        body.bytes_max = FORM_BYTES_MAX;
        body.check_length().map_err(ApiError::from)?;
        let (form, reservation) = body.read(&self.budget.bodies).await.map_err(ApiError::from)?;
        Ok((Request::parse(&form)?, reservation.attach(form)))
    }

    fn signer(&self, head: &Parts, form: &[u8]) -> Result<Caller, ApiError> {
        let signed = Signed::parse(head)?;
        let claim = self.credentials.claim(head, &signed)?;
        claim.prove(|secret| signed.verify(Service::Sts, head, form, secret, Clock::wall_ms()))
    }

    async fn run_sts(
        &self,
        head: &Parts,
        request: &Request,
        form: &[u8],
        from: Option<SocketAddr>,
        id: &HeaderValue,
    ) -> Result<Response, StsError> {
        let operation = request.operation();
        let deny = |error: StsError| {
            if error.is_denial() {
                self.note_denial(head, from, Some(operation), error.code);
            }
            error
        };
        let signer =
            request.is_signed().then(|| self.signer(head, form)).transpose().map_err(|error| deny(error.into()))?;

        let directory = self.credentials.directory.load_full();
        let sts = Sts {
            directory: (!self.credentials.are_open()).then_some(&*directory),
            account: &self.api.api().declared.account,
            now_s: Clock::wall_ms() / 1000,
        };
        let outcome = sts.answer(request, signer);
        let Some(caller) = outcome.caller else { return outcome.result.map_err(deny) };

        // Only now is a web identity known. The call waits in no queue: without a session, no other call could be made.
        let node = &self.api.node;
        let principal = Principal::new(caller, from, ListenerKind::DynamoDb);
        let intent = Intent::new(operation, Kind::Describe, "");
        let permit = front::admit(node, &principal, intent).await.map_err(ApiError::from)?;
        permit.note_arrival(node.clock.now_us(), RequestIds::new(id.clone(), &head.headers));
        match &outcome.result {
            Ok(_) if outcome.detail.is_empty() => {}
            Ok(_) => permit.note_session(outcome.detail),
            Err(error) => permit.note_denial(outcome.detail, error.code),
        }
        outcome.result
    }
}
