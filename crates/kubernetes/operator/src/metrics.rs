//! The operator's metrics, and the port for metrics and health.
//!
//! Numbers that change often are metrics, and not part of a cluster's status. A gauge that is not set for some
//! minutes is no longer shown, so an operator that has lost the Lease shows no old values for long.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use axum::{
    Router,
    extract::State,
    http::{Request, StatusCode, header},
    response::IntoResponse,
    routing::get,
};
use dynamo_crd::DynamoCluster;
use dynamo_operator_planner::{Observed, Plan, PodId, Why};
use dynamo_process::metrics::{CONTENT_TYPE, Metrics};
use kube::ResourceExt;
use metrics::{counter, describe_counter, describe_gauge, describe_histogram, histogram};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder};
use metrics_util::MetricKindMask;
use tokio::sync::watch;
use tower::{Layer, Service};

use crate::{
    gauges::{Samples, without_withdrawn},
    status::planned_conditions,
};

/// How long a gauge is shown after it was last set. This is longer than the time between two reconciles of a settled
/// cluster.
const GAUGE_IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// How often the exporter drains its histograms.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);
const HISTOGRAM_BUCKETS_S: [f64; 10] = [0.005, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0];

/// Installs the metrics. Call it once in a process.
///
/// # Errors
/// Another recorder is already installed.
pub fn install() -> anyhow::Result<Metrics> {
    let handle = builder().install_recorder()?;
    describe();
    Ok(Metrics::new(handle))
}

/// The settings of the operator's recorder.
pub fn builder() -> PrometheusBuilder {
    PrometheusBuilder::new()
        .idle_timeout(MetricKindMask::GAUGE, Some(GAUGE_IDLE_TIMEOUT))
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &HISTOGRAM_BUCKETS_S)
        .expect("there are buckets")
}

fn describe() {
    describe_counter!("dynamo_operator_reconciles_total", "Reconciliations of a cluster, by outcome");
    describe_histogram!("dynamo_operator_reconcile_seconds", "Duration of a reconciliation");
    describe_counter!("dynamo_operator_errors_total", "What failed, by kind");
    describe_counter!(
        "dynamo_operator_api_writes_total",
        "Writes that were sent to the API server, by verb and resource"
    );
    describe_counter!("dynamo_operator_signed_total", "Requests to the signer, by outcome");
    describe_gauge!("dynamo_cluster_waits", "1 where something of the cluster waits for this reason");
    describe_gauge!("dynamo_cluster_nodes", "Nodes of the cluster: wanted, pods, members, up");
    describe_gauge!("dynamo_cluster_ring_epoch", "The epoch of the cluster's ring");
    describe_gauge!("dynamo_cluster_condition", "1 where the condition holds");
    describe_gauge!("dynamo_node_hints_held", "Hints that a node holds for others");
    describe_gauge!("dynamo_node_refilling_partitions", "Partitions that are incomplete on a node");
    describe_gauge!(
        "dynamo_resource_blocked",
        "1 if a DynamoTable, a DynamoAccessKey, a DynamoRole or a DynamoTrigger needs a person"
    );
    describe_gauge!(
        "dynamo_trigger_oldest_record_age_seconds",
        "The age of the oldest record that waits for a handler"
    );
    describe_gauge!("dynamo_trigger_dead_letters", "Records that a trigger has discarded");
    describe_gauge!("dynamo_trigger_missed_records", "1 until a gap in a trigger's records is accepted");
    crate::backups::gauges::describe();
}

/// How a reconcile of a cluster ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// There was nothing to do.
    Settled,
    /// Something was written.
    Acted,
    /// Something is being waited for.
    Waits,
    /// It failed.
    Failed,
}

/// Counts a finished reconcile of a cluster.
pub fn reconciled(ended: Ended, took: Duration) {
    let outcome = match ended {
        Ended::Settled => "settled",
        Ended::Acted => "acted",
        Ended::Waits => "waits",
        Ended::Failed => "failed",
    };
    counter!("dynamo_operator_reconciles_total", "outcome" => outcome).increment(1);
    histogram!("dynamo_operator_reconcile_seconds").record(took.as_secs_f64());
}

/// Counts a failure.
pub fn failed(kind: &'static str) {
    counter!("dynamo_operator_errors_total", "kind" => kind).increment(1);
}

/// The gauges of a cluster after a reconcile.
pub fn cluster_gauges(cluster: &DynamoCluster, observed: &Observed, plan: &Plan) -> Samples {
    let mut samples = Samples::default();
    if crate::backups::is_drill(cluster) {
        // A temporary cluster that starts and disappears must not fire the alerts of real ones.
        return samples;
    }

    let labels = [("namespace", cluster.namespace().unwrap_or_default()), ("cluster", cluster.name_any())];
    let reasons: BTreeSet<String> = plan.waits.iter().map(Why::name).collect();
    for reason in reasons {
        samples.set("dynamo_cluster_waits", &with_label(&labels, "reason", reason), 1.0);
    }
    // The other gauges would fire alerts for nodes that are meant to be away.
    if plan.hibernation().is_some() && !plan.waits.iter().any(Why::wants_a_person) {
        return samples;
    }

    for (kind, condition) in planned_conditions(observed, plan) {
        let labels = with_label(&labels, "condition", kind.as_str().to_owned());
        samples.set("dynamo_cluster_condition", &labels, if condition.holds { 1.0 } else { 0.0 });
    }

    let mut count = |what: &str, count: usize| {
        samples.set("dynamo_cluster_nodes", &with_label(&labels, "what", what.to_owned()), count as f64);
    };
    count("wanted", cluster.spec.nodes() as usize);
    count("pods", observed.pods.len());

    let Some(ring) = &observed.ring else { return samples };
    count("members", ring.members.len());
    count("up", ring.members.keys().filter(|pod| ring.nodes.get(*pod).is_some_and(|node| node.up)).count());
    samples.set("dynamo_cluster_ring_epoch", &labels, ring.epoch as f64);
    for (pod, node) in &ring.nodes {
        let labels = with_label(&labels, "node", PodId::to_string(pod));
        samples.set("dynamo_node_hints_held", &labels, node.hints as f64);
        samples.set("dynamo_node_refilling_partitions", &labels, f64::from(node.refilling));
    }
    samples
}

fn with_label(labels: &[(&'static str, String)], key: &'static str, value: String) -> Vec<(&'static str, String)> {
    labels.iter().cloned().chain([(key, value)]).collect()
}

/// Whether the operator is ready, for the probes.
#[derive(Debug, Clone, Default)]
pub struct Health {
    ready: Arc<AtomicBool>,
}

impl Health {
    /// Call it with `true` once the caches are filled and the signer has a certificate.
    pub fn set_ready(&self, ready: bool) {
        self.ready.store(ready, Ordering::Relaxed);
    }
}

/// Serves /metrics, /healthz and /readyz until `stop` turns true.
///
/// # Errors
/// The port can't be opened.
pub async fn serve(
    listen: SocketAddr,
    handle: Metrics,
    health: Health,
    mut stop: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let listener = crate::listen::listen(listen).await?;
    let upkeep = {
        let handle = handle.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(UPKEEP_INTERVAL).await;
                handle.run_upkeep();
            }
        })
    };
    let stopped = async move {
        let _ = stop.wait_for(|stop| *stop).await;
    };
    let served = axum::serve(listener, router(handle, health)).with_graceful_shutdown(stopped).await;
    upkeep.abort();
    Ok(served?)
}

fn router(handle: Metrics, health: Health) -> Router {
    let text = [(header::CONTENT_TYPE, CONTENT_TYPE)];
    let readyz = async |State(health): State<Health>| {
        if health.ready.load(Ordering::Relaxed) {
            (StatusCode::OK, "ready\n")
        } else {
            (StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
        }
    };
    Router::new()
        .route("/metrics", get(async move || (text, without_withdrawn(&handle.render())).into_response()))
        .route("/healthz", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .fallback((StatusCode::NOT_FOUND, "here are /metrics, /healthz and /readyz\n"))
        .with_state(health)
}

/// Counts the writes that are sent to the API server.
#[derive(Debug, Clone, Copy, Default)]
pub struct CountWrites;

/// The service that [`CountWrites`] adds.
#[derive(Debug, Clone)]
pub struct Counting<S>(S);

impl<S> Layer<S> for CountWrites {
    type Service = Counting<S>;

    fn layer(&self, inner: S) -> Counting<S> {
        Counting(inner)
    }
}

impl<S: Service<Request<B>>, B> Service<Request<B>> for Counting<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> S::Future {
        if let Some((verb, resource)) = classify_write(request.method().as_str(), request.uri().path()) {
            counter!("dynamo_operator_api_writes_total", "verb" => verb, "resource" => resource).increment(1);
        }
        self.0.call(request)
    }
}

/// The verb and the resource of a request that writes. `None`: the request writes nothing.
fn classify_write(method: &str, path: &str) -> Option<(&'static str, String)> {
    let verb = match method {
        "POST" => "create",
        "PUT" => "update",
        "PATCH" => "patch",
        "DELETE" => "delete",
        _ => return None,
    };

    // A path is `/api/VERSION` or `/apis/GROUP/VERSION`, and then `[/namespaces/NAME]/RESOURCE[/NAME[/SUBRESOURCE]]`.
    let mut segments = path.trim_matches('/').split('/');
    let version_segments = if segments.next()? == "api" { 1 } else { 2 };
    let mut rest: Vec<&str> = segments.skip(version_segments).collect();
    if rest.first() == Some(&"namespaces") && rest.len() > 2 {
        rest.drain(..2);
    }

    let resource = *rest.first()?;
    // Reviews of tokens and permissions are sent like writes, but write nothing.
    if resource.ends_with("reviews") {
        return None;
    }
    let subresource = rest.get(2).map(|name| format!("/{name}")).unwrap_or_default();
    Some((verb, format!("{resource}{subresource}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_told_by_verb_and_resource_and_questions_are_none() {
        let of = |method: &str, path: &str| {
            let (verb, resource) = classify_write(method, path)?;
            Some(format!("{verb} {resource}"))
        };
        let clusters = "/apis/dynamo-k8s.io/v1alpha1/namespaces/prod/dynamoclusters";
        assert_eq!(of("PATCH", &format!("{clusters}/shop/status")).unwrap(), "patch dynamoclusters/status");
        assert_eq!(of("POST", "/api/v1/namespaces/prod/configmaps").unwrap(), "create configmaps");
        assert_eq!(of("DELETE", "/api/v1/namespaces/prod/pods/shop-a-0").unwrap(), "delete pods");
        assert_eq!(of("PUT", "/api/v1/namespaces/prod/secrets/shop-ca").unwrap(), "update secrets");
        assert_eq!(of("GET", clusters), None);
        assert_eq!(of("POST", "/apis/authentication.k8s.io/v1/tokenreviews"), None);
    }

    #[test]
    fn a_reason_is_shown_while_it_is_set() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let mut cluster = DynamoCluster::new("shop", dynamo_crd::DynamoClusterSpec::default());
        cluster.metadata.namespace = Some("prod".to_owned());
        let plan = Plan { waits: vec![Why::NoNodeAnswers], ..Plan::default() };
        metrics::with_local_recorder(&recorder, || cluster_gauges(&cluster, &Observed::default(), &plan).export());
        let shown = recorder.handle().render();
        let waits = r#"dynamo_cluster_waits{namespace="prod",cluster="shop",reason="NoNodeAnswers"} 1"#;
        assert!(shown.contains(waits), "{shown}");
        assert!(shown.contains(r#"condition="Available"} 0"#), "{shown}");
    }

    #[test]
    fn a_hibernated_cluster_has_no_gauge_that_fires_an_alert() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let cluster = DynamoCluster::new("shop", dynamo_crd::DynamoClusterSpec::default());
        let plan = Plan { waits: vec![Why::Hibernated], ..Plan::default() };
        metrics::with_local_recorder(&recorder, || cluster_gauges(&cluster, &Observed::default(), &plan).export());
        let shown = recorder.handle().render();
        assert!(shown.contains(r#"reason="Hibernated"} 1"#) && !shown.contains("condition"), "{shown}");
    }

    /// Checks the rules of `promtool check metrics` that our metrics could break.
    #[test]
    fn each_metric_has_its_meaning_and_counters_end_in_total() {
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            describe();
            reconciled(Ended::Settled, Duration::from_secs(1));
            failed("kind");
            let plan = Plan { waits: vec![Why::NoNodeAnswers], ..Plan::default() };
            cluster_gauges(
                &DynamoCluster::new("shop", dynamo_crd::DynamoClusterSpec::default()),
                &Observed::default(),
                &plan,
            )
            .export();
        });
        let shown = recorder.handle().render();
        let kinds: Vec<_> = shown.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
        assert!(kinds.len() > 5, "{shown}");
        for (name, kind) in kinds {
            assert!(shown.contains(&format!("# HELP {name} ")), "{name} has no help text");
            assert_eq!(kind == "counter", name.ends_with("_total"), "{name} is a {kind}");
        }
    }
}
