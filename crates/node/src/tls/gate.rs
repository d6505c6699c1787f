//! Checks each call on the clients' port: who the caller is, and whether it may make the call.

use std::{future::ready, sync::Arc};

use axum::{
    extract::{Request, State},
    http::{HeaderMap, StatusCode, header::AUTHORIZATION},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::get,
};
use dynamo_process::metrics::{CONTENT_TYPE, Metrics};
use dynamo_request::Refused;
use dynamo_tls::{Token, bearer};
use dynamo_wire::v1::ErrorCode;
use metrics::{counter, describe_counter};
use tonic::{Code, Status, service::Routes};

use super::{
    Grant, NodeTls, Right, Speaker,
    rights::{HOT_KEYS, Rights},
};
use crate::requests::reply::named;

const METRICS: &str = "/metrics";

/// Adds the check to these calls, and serves the metrics. With TLS, they are served nowhere else.
pub fn gated(routes: Routes, tls: &Arc<NodeTls>, metrics: Metrics) -> Routes {
    describe_counter!("dynamo_calls_not_allowed_total", "Calls refused as unauthenticated or unauthorized");
    let figures = move || ready(([("content-type", CONTENT_TYPE)], metrics.render()));
    let router = routes.into_axum_router().route(METRICS, get(figures));
    router.layer(from_fn_with_state(tls.clone(), check)).into()
}

async fn check(State(tls): State<Arc<NodeTls>>, mut request: Request, next: Next) -> Response {
    let (path, nobody) = (request.uri().path(), Speaker::default());
    let speaker = request.extensions().get::<Speaker>().unwrap_or(&nobody);
    match allowed(&tls, Right::needed(path), speaker, request.headers()) {
        Ok(grant) => {
            // A listing is a stream, which checks its credentials again for each page.
            if grant.needed == Right::List || path == HOT_KEYS {
                request.extensions_mut().insert(grant);
            }
            next.run(request).await
        }
        Err(why) if path == METRICS => {
            let status = match why.code() {
                Code::PermissionDenied => StatusCode::FORBIDDEN,
                _ => StatusCode::UNAUTHORIZED,
            };
            (status, [("www-authenticate", "Bearer")], format!("{}\n", why.message())).into_response()
        }
        Err(why) => why.into_http(),
    }
}

/// Checks a call over gRPC, frames or HTTP. Returns what the caller may do.
///
/// # Errors
/// The caller may not make this call. The message says which credentials are needed.
pub fn allowed(tls: &Arc<NodeTls>, needed: Right, speaker: &Speaker, headers: &HeaderMap) -> Result<Grant, Status> {
    let names = speaker.names.clone().unwrap_or_default();
    let header = headers.get(AUTHORIZATION).and_then(|header| bearer(header.as_bytes()));
    let token = header.map(Token::of);
    let number = tls.tokens_number();
    let held = tls.rights_of(&names, token.as_ref());
    match held.filter(|held| held.have(needed)) {
        Some(held) => Ok(Grant { tls: tls.clone(), names, token, needed, held, number }),
        None => Err(refusal(held, needed, !names.is_empty() || token.is_some())),
    }
}

fn refusal(held: Option<Rights>, needed: Right, shown: bool) -> Status {
    counter!("dynamo_calls_not_allowed_total").increment(1);
    let (code, why) = match (held, shown) {
        (Some(_), _) => (Code::PermissionDenied, "your credentials are not enough for this"),
        (None, true) => (Code::Unauthenticated, "your credentials are not known here"),
        (None, false) => (Code::Unauthenticated, "you have not shown who you are"),
    };
    let what = match needed {
        Right::Metrics => "a token for metrics",
        Right::Read => "a token that reads, or a certificate of a client",
        Right::Write => "a token or a certificate of a client",
        Right::List => "a token of role `list`, or a token or a certificate of role `backup`, `restore` or `admin`",
        Right::Backup => "a token or a certificate of role `backup`, `restore` or `admin`",
        Right::Restore => "a token or a certificate of role `restore` or `admin`",
        Right::Admin => "a token or a certificate of an administrator",
    };
    let message = format!("{why}: nothing was read or written; give {what} of this cluster");
    named(code, Refused::new(ErrorCode::NotAllowed, message))
}
