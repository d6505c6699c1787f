//! Checks each gRPC call before its message is read: the cluster that it is meant for, and its caller's right.

use std::{future::ready, sync::Arc};

use axum::{
    extract::{Request, State},
    http::StatusCode,
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::get,
};
use dynamo_process::metrics::CONTENT_TYPE;
use tonic::{Code, Status, service::Routes};

use super::calls::{METRICS, intent_of, is_of_dynamodb_tables};
use crate::{
    front::{self, ListenerKind, Refusal, cluster_check},
    local_node::LocalNode,
    requests::reply::{status, status_with_code},
    telemetry::exposition::Metrics,
    tls::TlsPeer,
};

/// Adds the check to these calls, and serves the metrics if there are any.
pub fn gated(routes: Routes, node: Arc<LocalNode>, metrics: Option<Metrics>) -> Routes {
    let mut router = routes.into_axum_router();
    if let Some(metrics) = metrics {
        router = router.route(METRICS, get(move || ready(([("content-type", CONTENT_TYPE)], metrics.render()))));
    }
    router.layer(from_fn_with_state(node, check_call)).into()
}

async fn check_call(State(node): State<Arc<LocalNode>>, mut request: Request, next: Next) -> Response {
    if let Err(refused) = cluster_check::check(&node.cluster.name, request.headers()) {
        return status(refused).into_http();
    }
    let tls_peer = request.extensions_mut().remove::<TlsPeer>().unwrap_or_default();
    let principal = node.front.identify(ListenerKind::Grpc, &tls_peer, request.headers());
    let intent = intent_of(request.uri().path());
    assert!(intent.needs.is_some(), "no gRPC call is served before the node knows which right it needs");
    if is_of_dynamodb_tables(&intent)
        && let Err(refused) = node.front.check_tables()
    {
        node.front.audit.denied(node.clock.now_us(), &principal, &intent, "PermissionDenied");
        return status(refused).into_http();
    }

    // A call about data may have many keys. Its service asks for a permit for each of them.
    if intent.kind.is_data() {
        if let Err(refusal) = front::check(&node, &principal, &intent) {
            return refuse(refusal, &request);
        }
        request.extensions_mut().insert(principal);
        return next.run(request).await;
    }

    let permit = match front::admit(&node, &principal, intent).await {
        Ok(permit) => permit,
        Err(refusal) => return refuse(refusal, &request),
    };
    request.extensions_mut().insert(permit.clone());
    let response = next.run(request).await;
    // A call that fails has its status in the headers, and any other behind its response.
    let failure = Status::from_header_map(response.headers()).filter(|status| status.code() != Code::Ok);
    permit.note_result(failure.map_or("ok".to_owned(), |status| format!("{:?}", status.code())));
    response
}

fn refuse(refusal: Refusal, request: &Request) -> Response {
    let status = Status::from(refusal);
    if request.uri().path() != METRICS {
        return status.into_http();
    }
    // Prometheus speaks plain HTTP, and would not see a gRPC status.
    let http_status = match status.code() {
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        _ => StatusCode::UNAUTHORIZED,
    };
    (http_status, [("www-authenticate", "Bearer")], format!("{}\n", status.message())).into_response()
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        if refusal.lacks_credentials() {
            status_with_code(Code::Unauthenticated, refusal.into())
        } else {
            status(refusal.into())
        }
    }
}
