//! Runs the tasks and the servers of a node that is built, and stops them in order.

use std::{sync::Arc, time::Duration};

use anyhow::anyhow;
use dynamo_maintenance::start::Verdict;
use dynamo_node_drivers::startup::Startup;
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

use super::{
    assembly::Assembly,
    drain::StoppingNode,
    link_events::LinkRouter,
    probes::{self, Readiness},
    settings::peer_addresses,
    startup_peers::StartingNode,
};
use crate::{
    cluster::membership::Membership,
    config::Config,
    dynamodb::NodeApi,
    front::{
        self,
        dynamodb::{self, DynamoDbAdminService},
        grpc::{
            ring::RingService,
            tasks::{TasksService, Trends},
        },
        port::{Clients, serve_clients},
    },
    handoff, health,
    insight::InsightService,
    local_node::LocalNode,
    losses,
    net::{calls::PeerCalls, graceful_close::GracefulClose, peers::Network},
    peers::serve_peers,
    records::NodeRecords,
    requests,
    system::files_open::FilesOpen,
    tables,
    telemetry::exposition::Metrics,
    tls::{self, NodeTls, Signer},
};

/// A client or peer that reads its responses closes its connection at once. Others are not waited for.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// A task that has not ended after this time is aborted.
const TASKS_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the gauges are brought up to date.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The ports of a node, which are bound and not served yet.
pub(super) struct Listeners {
    pub client: TcpListener,
    pub peer: TcpListener,
    pub http: TcpListener,
    pub dynamodb: Option<dynamodb::Listener>,
}

/// The servers of the clients' port and of the peers' port. They return only if they fail.
type Servers = JoinSet<Result<(), tonic::transport::Error>>;

/// The background tasks of a node. They have a signal of their own, because the requests that are in flight at a stop
/// still need them.
#[derive(Default)]
struct Tasks {
    running: JoinSet<()>,
    end: watch::Sender<bool>,
}

impl Tasks {
    /// `task` gets the signal that turns true when it has to end.
    fn spawn<F>(&mut self, task: impl FnOnce(watch::Receiver<bool>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.running.spawn(task(self.end.subscribe()));
    }

    async fn stop(mut self) {
        self.end.send_replace(true);
        let all_ended = async { while self.running.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(TASKS_TIMEOUT, all_ended).await;
        self.running.shutdown().await;
    }
}

impl Assembly {
    /// Serves until `stop` turns true, a server fails, or a verdict ends the disk's incarnation.
    pub(super) async fn serve(
        self,
        config: &Config,
        listeners: Listeners,
        metrics: Metrics,
        mut stop: watch::Receiver<bool>,
    ) -> anyhow::Result<Verdict> {
        let Self { node, membership, handoff, maintenance, network, tls, signer, lacks_ring } = self;
        let mut verdict = maintenance.verdict();
        let status = maintenance.status();

        let mut tasks = Tasks::default();
        tasks.spawn(|end| maintenance.run(end));
        spawn_request_tasks(&mut tasks, &node, PeerCalls::new(network.identity(), membership.clone()));
        tasks.spawn(|end| handoff::run(node.clone(), handoff, config.handoff.clone(), end));
        spawn_membership_tasks(&mut tasks, &membership);
        tasks.spawn(|end| sample_metrics(metrics.clone(), node.clone(), end));
        if let Some(tls) = &tls {
            spawn_tls_tasks(&mut tasks, config, tls, signer, &membership);
        }

        // The layers above the requests: the DynamoDB API, scans and insight.
        let api = NodeApi::new(node.clone(), membership.clone(), config);
        tasks.spawn(|end| api.clone().run_tasks(end));
        tasks.spawn(|end| losses::save_given_up(node.clone(), api.clone(), end));
        let records = NodeRecords::new(node.clone(), membership.clone(), api.clone(), network.identity(), config);
        tasks.spawn(|end| records.clone().finish_deletions(end));
        let peers = PeerCalls::new(network.identity(), membership.clone());
        let insight = Arc::new(InsightService { node: node.clone(), peers });

        // The ports are served from here on. The node refuses requests until its start has ended.
        let files = FilesOpen::here().without(listeners.dynamodb.as_ref().map_or(0, |port| port.connections));
        let dynamodb = listeners
            .dynamodb
            .map(|port| port.serve(config, api.clone(), tls.as_ref(), &mut tasks.running, tasks.end.subscribe()));
        let (readiness, health_service) = Readiness::starting().await;
        let readiness = Arc::new(readiness);
        tasks.spawn(|end| health::run(node.clone(), membership.clone(), readiness.clone(), end));
        let sessions = GracefulClose::default();
        let clients = Clients {
            files,
            limits: config.limits.clone(),
            node: node.clone(),
            membership: membership.clone(),
            dynamodb: DynamoDbAdminService { api: api.clone(), port: dynamodb.clone() },
            tasks: TasksService {
                node: node.clone(),
                api,
                records: records.clone(),
                maintenance: status.clone(),
                trends: Trends::default(),
            },
            ring: RingService::new(node.clone(), membership.clone(), status.clone(), config),
            records: records.clone(),
            insight: insight.clone(),
            sessions: sessions.clone(),
            http_transfer: Duration::from_millis(config.timeouts.http_transfer_ms),
            metrics: metrics.clone(),
        };
        tasks.spawn(|end| clients.tasks.clone().watch(end));

        let mut servers = Servers::new();
        servers.spawn(serve_clients(listeners.client, clients, health_service));
        let links = GracefulClose::default();
        let acceptor = tls.as_ref().map(|tls| front::audited(&node, tls.for_peers()));
        servers.spawn(serve_peers(
            listeners.peer,
            node.clone(),
            membership.clone(),
            records,
            insight,
            links.clone(),
            acceptor,
        ));

        // The probes are served before the start, because kubelet checks at once whether the process answers. Their
        // port asks for no credentials, so with TLS it has no metrics.
        let public_metrics = if tls.is_none() { Some(metrics) } else { None };
        let stopping = StoppingNode {
            node: node.clone(),
            membership: membership.clone(),
            readiness: readiness.clone(),
            dynamodb: dynamodb.clone(),
        };
        tasks.spawn(|end| serve_probes(listeners.http, public_metrics, stopping.clone(), end));

        let starting = StartingNode {
            node: &node,
            membership: &membership,
            readiness: &readiness,
            dynamodb: dynamodb.as_deref(),
            status: &status,
            verdict: &verdict,
            stop: &stop,
        };
        start(config, &starting, &network, lacks_ring).await?;

        let outcome = wait_for_end(&mut stop, &mut verdict, &mut servers).await;

        tracing::info!(target: "dynamo_node::server", "stopping: finishing requests in flight");
        let close_sessions = async move { sessions.end(CLOSE_TIMEOUT).await };
        stopping.shut_down(Duration::from_millis(config.timeouts.drain_ms), close_sessions).await;
        // Only now: clients' requests may have needed peers, and the requests of peers are answered by now.
        links.end(CLOSE_TIMEOUT).await;
        servers.shutdown().await;
        network.stop();
        tasks.stop().await;
        outcome
    }
}

/// The tasks that admit calls, and that give requests their time.
fn spawn_request_tasks(tasks: &mut Tasks, node: &Arc<LocalNode>, peers: PeerCalls) {
    tasks.spawn(|end| requests::run_ticker(node.clone(), end));
    tasks.spawn(|end| front::run_queue(node.clone(), end));
    tasks.spawn(|end| front::reports::run(node.clone(), peers, end));
    tasks.spawn(|end| tables::run_ticker(node.clone(), end));
}

fn spawn_membership_tasks(tasks: &mut Tasks, membership: &Arc<Membership>) {
    tasks.spawn(|end| membership.clone().run(end));
    tasks.spawn(|end| membership.clone().run_compactions(end));
    tasks.spawn(|end| membership.clone().import_for_counters(end));
}

/// The tasks that load changed credentials, and that renew the node's certificate.
fn spawn_tls_tasks(
    tasks: &mut Tasks,
    config: &Config,
    node_tls: &Arc<NodeTls>,
    signer: Option<Signer>,
    membership: &Arc<Membership>,
) {
    let reload_interval = Duration::from_millis(config.tls.reload_ms);
    tasks.spawn(|end| tls::watch(node_tls.clone(), membership.clone(), reload_interval, end));
    if let Some(signer) = signer {
        tasks.spawn(|end| signer.run(node_tls.clone(), end));
    }
}

/// Introduces the node to its peers, opens its links, and returns when it takes requests.
async fn start(
    config: &Config,
    starting: &StartingNode<'_>,
    network: &Network,
    lacks_ring: bool,
) -> anyhow::Result<()> {
    let StartingNode { node, membership, .. } = *starting;
    // The other nodes are introducing themselves to this one as well. The links open only afterwards, so a node that
    // is refused for a duplicate name never opens one.
    let answered = membership.introduce(peer_addresses(config)).await?;
    network.start(Arc::new(LinkRouter { node: node.clone(), membership: membership.clone() }));

    starting.run(Startup::new(answered, lacks_ring, config.timeouts.connect_ms * 1000, node.clock.now_us())).await;
    tracing::info!(
        target: "dynamo_node::server",
        node = config.node.name,
        client = config.node.client_listen,
        peer = config.node.peer_listen,
        http = config.node.http_listen,
        "ready"
    );
    Ok(())
}

/// Waits for a reason to stop. A stop on request counts as [`Verdict::Verified`], which leaves the disk as it is.
async fn wait_for_end(
    stop: &mut watch::Receiver<bool>,
    verdict: &mut watch::Receiver<Verdict>,
    servers: &mut Servers,
) -> anyhow::Result<Verdict> {
    tokio::select! {
        _ = stop.wait_for(|stop| *stop) => Ok(Verdict::Verified),
        Ok(verdict) = verdict.wait_for(Verdict::ends_incarnation) => Ok(*verdict),
        Some(ended) = servers.join_next() => match ended {
            Ok(Ok(())) => Err(anyhow!("a server ended by itself")),
            Ok(Err(error)) => Err(anyhow::Error::new(error).context("a server failed")),
            Err(error) => Err(anyhow::Error::new(error).context("a server failed")),
        },
    }
}

async fn serve_probes(
    listener: TcpListener,
    metrics: Option<Metrics>,
    stopping: StoppingNode,
    end: watch::Receiver<bool>,
) {
    if let Err(error) = probes::serve(listener, metrics, stopping, end).await {
        tracing::error!(target: "dynamo_node::server", %error, "the HTTP port failed");
    }
}

async fn sample_metrics(metrics: Metrics, node: Arc<LocalNode>, mut end: watch::Receiver<bool>) {
    loop {
        tokio::select! {
            _ = end.wait_for(|end| *end) => return,
            () = tokio::time::sleep(SAMPLE_INTERVAL) => {}
        }
        metrics.run_upkeep();
        node.metrics.sample(node.in_flight(), node.memory.reserved_bytes(), &node.store);
    }
}
