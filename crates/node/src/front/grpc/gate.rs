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
    requests::reply::{named, status},
    telemetry::exposition::Metrics,
    tls::TlsPeer,
};

/// Adds the check to these calls, and serves the metrics if there are any.
pub fn gated(routes: Routes, node: Arc<LocalNode>, metrics: Option<Metrics>) -> Routes {
    let mut router = routes.into_axum_router();
    if let Some(metrics) = metrics {
        router = router.route(METRICS, get(move || ready(([("content-type", CONTENT_TYPE)], metrics.render()))));
    }
    router.layer(from_fn_with_state(node, pass)).into()
}

async fn pass(State(node): State<Arc<LocalNode>>, mut request: Request, next: Next) -> Response {
    if let Err(refused) = cluster_check::check(&node.cluster.name, request.headers()) {
        return status(refused).into_http();
    }
    let tls_peer = request.extensions_mut().remove::<TlsPeer>().unwrap_or_default();
    let principal = node.front.identify(ListenerKind::Grpc, &tls_peer, request.headers());
    let intent = intent_of(request.uri().path());
    if is_of_dynamodb_tables(&intent)
        && let Err(refused) = node.front.check_tables()
    {
        node.front.audit.denied(node.clock.now_us(), &principal, &intent, "PermissionDenied");
        return status(refused).into_http();
    }
    let admitted = match intent.kind.is_data() {
        true => front::check(&node, &principal, &intent).map(|()| None),
        false => front::admit(&node, &principal, intent).await.map(Some),
    };
    match admitted.map_err(Status::from) {
        Ok(None) => {
            request.extensions_mut().insert(principal);
            next.run(request).await
        }
        Ok(Some(permit)) => {
            request.extensions_mut().insert(permit.clone());
            let response = next.run(request).await;
            // A call that fails has its status in the headers, and any other behind its response.
            let failure = Status::from_header_map(response.headers()).filter(|status| status.code() != Code::Ok);
            permit.note_result(failure.map_or("ok".to_owned(), |status| format!("{:?}", status.code())));
            response
        }
        Err(why) if request.uri().path() == METRICS => {
            let status = match why.code() {
                Code::PermissionDenied => StatusCode::FORBIDDEN,
                _ => StatusCode::UNAUTHORIZED,
            };
            (status, [("www-authenticate", "Bearer")], format!("{}\n", why.message())).into_response()
        }
        Err(why) => why.into_http(),
    }
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        if refusal.lacks_credentials() { named(Code::Unauthenticated, refusal.into()) } else { status(refusal.into()) }
    }
}
