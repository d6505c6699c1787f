//! The HTTP port. It serves `/metrics` for Prometheus, `/healthz` (the process answers) and `/readyz` (the node takes
//! requests).
//!
//! The port is always in plaintext and without authentication, because kubelet has no credentials to show. With TLS,
//! the metrics move to the clients' port, and only the two probes remain here.
//!
//! `POST /prestop` drains the node before a stop. Only callers on this machine may use it, and no web pages.
//!
//! Readiness never depends on a quorum. If nodes waited for one before they are ready, there would never be one. A
//! demoted node is not ready, but a node is demoted only while the others serve without it. `/readyz?exclude=demotion`
//! leaves that out, for callers that wait for a node's start.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    extract::{ConnectInfo, RawQuery, connect_info::Connected},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
    routing::{get, post},
    serve::IncomingStream,
};
use dynamo_gossip::Phase;
use dynamo_process::metrics::CONTENT_TYPE;
use dynamo_wire::v1::{
    admin_server::AdminServer, kv_server::KvServer, ring_admin_server::RingAdminServer, tables_server,
};
use tokio::{
    net::TcpListener,
    sync::{Mutex, watch},
};
use tonic::server::NamedService;
use tonic_health::{
    ServingStatus,
    pb::health_server::{Health, HealthServer},
    server::HealthReporter,
};

use crate::{
    front::grpc::ring::RingService,
    lifecycle::drain::{ConnectionEnds, StoppingNode, TIMEOUT_MAX_S},
    service::NodeService,
    telemetry::exposition::Metrics,
};

/// The services on the clients' port with a gRPC health status. The name "" stands for the whole node, and load
/// balancers ask for that. All services have the status of the node.
const SERVICES: [&str; 5] = [
    "",
    KvServer::<NodeService>::NAME,
    AdminServer::<NodeService>::NAME,
    RingAdminServer::<RingService>::NAME,
    tables_server::SERVICE_NAME,
];

/// Whether the node takes requests. `/readyz` and the gRPC health service report it.
#[derive(Debug)]
pub struct Readiness {
    state: Mutex<State>,
    health: HealthReporter,
}

#[derive(Debug, Clone, Copy)]
struct State {
    phase: Phase,
    is_demoted: bool,
}

impl State {
    fn http_response(self) -> (StatusCode, &'static str) {
        match self.phase {
            Phase::Starting => (StatusCode::SERVICE_UNAVAILABLE, "starting\n"),
            Phase::Serving if self.is_demoted => (StatusCode::SERVICE_UNAVAILABLE, "demoted\n"),
            Phase::Serving => (StatusCode::OK, "ready\n"),
            Phase::Draining => (StatusCode::SERVICE_UNAVAILABLE, "draining\n"),
        }
    }
}

impl Readiness {
    /// The state of a node that starts, and the gRPC health service that reports it.
    pub async fn starting() -> (Self, HealthServer<impl Health>) {
        let (health, service) = tonic_health::server::health_reporter();
        let state = State { phase: Phase::Starting, is_demoted: false };
        let readiness = Self { state: Mutex::new(state), health };
        readiness.set_health(state).await;
        (readiness, service)
    }

    /// Reports from now on that the node takes requests, unless it was told to drain while it started.
    pub async fn ready(&self) {
        let mut state = self.state.lock().await;
        if state.phase == Phase::Starting {
            state.phase = Phase::Serving;
            self.set_health(*state).await;
        }
    }

    /// Whether the node is still starting and was not told to drain.
    pub async fn is_starting(&self) -> bool {
        self.state.lock().await.phase == Phase::Starting
    }

    /// Reports from now on that the node takes no new requests.
    pub async fn draining(&self) {
        let mut state = self.state.lock().await;
        state.phase = Phase::Draining;
        self.set_health(*state).await;
    }

    /// Reports that the node is not ready for as long as it is demoted.
    pub async fn set_demoted(&self, is_demoted: bool) {
        let mut state = self.state.lock().await;
        if state.is_demoted != is_demoted {
            state.is_demoted = is_demoted;
            self.set_health(*state).await;
        }
    }

    async fn set_health(&self, state: State) {
        let is_ready = state.http_response().0.is_success();
        let status = if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing };
        for service in SERVICES {
            self.health.set_service_status(service, status).await;
        }
    }

    async fn http_response(&self, query: Option<&str>) -> (StatusCode, &'static str) {
        let mut state = *self.state.lock().await;
        if query == Some("exclude=demotion") {
            state.is_demoted = false;
        }
        state.http_response()
    }
}

const METRICS_ELSEWHERE: &str = "with TLS, metrics are on the clients' port, for those who may see them\n";

impl Connected<IncomingStream<'_, TcpListener>> for ConnectionEnds {
    fn connect_info(stream: IncomingStream<'_, TcpListener>) -> Self {
        Self { from: *stream.remote_addr(), at: stream.io().local_addr().ok() }
    }
}

/// Drains the node, if the caller is on this machine.
async fn prestop(
    stopping: Arc<StoppingNode>,
    ends: ConnectionEnds,
    query: Option<String>,
    headers: HeaderMap,
) -> (StatusCode, String) {
    // A browser on this machine would send the request for any page.
    if headers.contains_key(header::ORIGIN) {
        return (StatusCode::FORBIDDEN, "a web page may not ask for this: nothing was done\n".to_owned());
    }
    match drain_time_limit(ends, query.as_deref()) {
        Ok(time_limit) => (StatusCode::OK, stopping.drain(time_limit).await),
        Err(refused) => refused,
    }
}

/// Checks the caller, and reads the time limit from the query.
fn drain_time_limit(ends: ConnectionEnds, query: Option<&str>) -> Result<Duration, (StatusCode, String)> {
    if !ends.is_local() {
        let why = "only a process of the node's own machine may ask for this: nothing was done\n";
        return Err((StatusCode::FORBIDDEN, why.to_owned()));
    }
    let seconds = query.and_then(|query| query.strip_prefix("seconds=")?.parse::<u64>().ok());
    let seconds = seconds.filter(|seconds| *seconds <= TIMEOUT_MAX_S);
    let missing_limit = || {
        let why = format!("say for how long at most, ?seconds=0 to {TIMEOUT_MAX_S}: nothing was done\n");
        (StatusCode::BAD_REQUEST, why)
    };
    seconds.map(Duration::from_secs).ok_or_else(missing_limit)
}

/// Serves until `stop` turns true. Without `metrics`, these are served elsewhere.
pub async fn serve(
    listener: TcpListener,
    metrics: Option<Metrics>,
    stopping: StoppingNode,
    mut stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let readiness = stopping.readiness.clone();
    let stopping = Arc::new(stopping);
    let on_prestop = move |ConnectInfo(ends), RawQuery(query), headers| prestop(stopping, ends, query, headers);
    let app = Router::new()
        .route("/metrics", get(move || std::future::ready(metrics_page(metrics.as_ref()))))
        .route("/healthz", get(|| std::future::ready("ok\n")))
        .route("/readyz", get(async move |RawQuery(query)| readiness.http_response(query.as_deref()).await))
        .route("/prestop", post(on_prestop))
        .fallback((StatusCode::NOT_FOUND, "here are /metrics, /healthz and /readyz\n"));
    let app = app.into_make_service_with_connect_info::<ConnectionEnds>();
    let stopped = async move {
        let _ = stop.wait_for(|stop| *stop).await;
    };
    axum::serve(listener, app).with_graceful_shutdown(stopped).await
}

fn metrics_page(metrics: Option<&Metrics>) -> Response {
    match metrics {
        Some(metrics) => ([(header::CONTENT_TYPE, CONTENT_TYPE)], metrics.render()).into_response(),
        None => (StatusCode::FORBIDDEN, METRICS_ELSEWHERE).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use tonic::Request;
    use tonic_health::{pb::HealthCheckRequest, server::HealthService};

    use super::*;

    /// The response of `/readyz`, and that of the health service, which is the same for each name.
    async fn reported(readiness: &Readiness) -> (&'static str, i32) {
        let service = HealthService::from_health_reporter(readiness.health.clone());
        let mut responses = Vec::new();
        for service_name in SERVICES {
            let request = HealthCheckRequest { service: service_name.to_owned() };
            responses.push(service.check(Request::new(request)).await.unwrap().into_inner().status);
        }
        assert!(responses.iter().all(|response| *response == responses[0]), "{responses:?}");
        (readiness.http_response(None).await.1, responses[0])
    }

    #[tokio::test]
    async fn balancers_that_ask_over_grpc_and_over_http_are_told_the_same() {
        let serving = ServingStatus::Serving as i32;
        let not = ServingStatus::NotServing as i32;
        let (readiness, _) = Readiness::starting().await;
        assert_eq!((readiness.is_starting().await, reported(&readiness).await), (true, ("starting\n", not)));
        readiness.ready().await;
        assert_eq!((readiness.is_starting().await, reported(&readiness).await), (false, ("ready\n", serving)));
        readiness.draining().await;
        assert_eq!(reported(&readiness).await, ("draining\n", not));
    }

    #[tokio::test]
    async fn a_node_is_not_ready_while_it_is_demoted_and_its_recovery_ends_no_drain() {
        let not = ServingStatus::NotServing as i32;
        let (readiness, _) = Readiness::starting().await;
        readiness.set_demoted(true).await;
        assert_eq!(readiness.http_response(Some("exclude=demotion")).await.1, "starting\n");
        readiness.ready().await;
        assert_eq!(reported(&readiness).await, ("demoted\n", not));
        assert_eq!(readiness.http_response(Some("exclude=demotion")).await.0, StatusCode::OK);
        readiness.set_demoted(false).await;
        assert_eq!(reported(&readiness).await, ("ready\n", ServingStatus::Serving as i32));
        readiness.set_demoted(true).await;
        readiness.draining().await;
        readiness.set_demoted(false).await;
        assert_eq!(reported(&readiness).await, ("draining\n", not));
    }

    #[tokio::test]
    async fn a_node_that_was_told_to_hand_over_while_it_started_does_not_get_ready() {
        let (readiness, _) = Readiness::starting().await;
        readiness.draining().await;
        readiness.ready().await;
        assert_eq!(reported(&readiness).await, ("draining\n", ServingStatus::NotServing as i32));
    }

    #[test]
    fn prestop_needs_a_local_caller_and_a_time_limit() {
        let ends =
            |from: &str| ConnectionEnds { from: from.parse().unwrap(), at: Some("10.0.0.7:9400".parse().unwrap()) };
        let code = |from: &str, query| drain_time_limit(ends(from), query).map_err(|(code, _)| code);
        assert_eq!(code("10.0.0.8:4000", Some("seconds=1")), Err(StatusCode::FORBIDDEN));
        assert_eq!(code("10.0.0.7:4000", Some("seconds=1")), Ok(Duration::from_secs(1)));
        for query in [None, Some(""), Some("seconds"), Some("seconds=-1"), Some("seconds=3601"), Some("minutes=1")] {
            assert_eq!(code("127.0.0.1:4000", query), Err(StatusCode::BAD_REQUEST), "{query:?}");
        }
    }
}
