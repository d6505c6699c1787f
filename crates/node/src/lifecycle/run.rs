//! Starts a node from its parts, and stops it in order.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, anyhow};
use dynamo_gossip::{Gossip, Settings as GossipSettings};
use dynamo_maintenance::{
    admin::unheard::Unheard,
    compaction::CompactionTurn,
    start::{Departure, Start, Verdict},
};
use dynamo_node_drivers::{
    membership::{Driver as MembershipDriver, Settings as MembershipSettings},
    startup::{self, Startup},
};
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_table_replication::Tables;
use dynamo_version::ContextCodec;
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

use super::{
    disk::{has_new_disk, is_born, note_new_store, open_store, started},
    link_events::Events,
    settings::{configured_address, configured_info, my_info, others, request_settings, secret, table_settings},
};
use crate::{
    cluster::{
        Cluster, View,
        buckets::Buckets,
        membership::{self, Membership},
        ring_mark::RingMark,
    },
    config::{Config, EngineKind, MemberConfig},
    dynamodb::NodeApi,
    front::{
        self, Front,
        dynamodb::{self, DynamoDbAdminService},
        grpc::{ring::RingService, tasks::TasksService},
        port::{Clients, serve_clients},
    },
    handoff::{self, HandoffInbox},
    insight::{InsightService, Sampler},
    lifecycle::{
        drain::Drain,
        identity::{self, Identity},
        probes::{self, Readiness},
        startup_peers::StartingNode,
    },
    local_node::{LocalNode, Parts},
    losses::{self, NodeLosses},
    maintenance::{self, MaintenanceTask},
    memory::NodeMemory,
    net::{
        calls::PeerCalls,
        graceful_close::GracefulClose,
        link::{LinkEvents, StreamIdentity},
        listen::listen,
        peers::Network,
    },
    peers::serve_peers,
    records::{NodeRecords, Throttle},
    requests::{self, Requests},
    store::LocalStore,
    system::{clock::Clock, files_open::FilesOpen},
    tables::{self, NodeTables},
    telemetry::exposition::Metrics,
    telemetry::metrics::NodeMetrics,
    tls::{self, NodeTls, Signer},
};

/// Why a node has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// It was told to stop.
    Stopped,
    /// Its disk was an old copy, older than the last collection of tombstones, or forgotten. The disk has a new
    /// incarnation now, and the node has to be run again.
    AsAnOldCopy,
}

/// Runs a node until `stop` turns true, and then stops it in order: it accepts no new requests, finishes those in
/// flight, and closes the engine. A node whose disk turns out to be an old copy stops in the same way.
///
/// # Errors
/// The node could not start, for example because a port is in use or the data directory belongs to another node. Or
/// the engine could not be closed.
pub async fn run(config: Config, stop: watch::Receiver<bool>) -> anyhow::Result<Ended> {
    let sockets = Sockets::bind(&config).await?;
    run_on(config, sockets, stop).await
}

/// Like [`run`], on ports that are bound already. So the system can choose them.
///
/// # Errors
/// As [`run`].
pub async fn run_on(config: Config, sockets: Sockets, mut stop: watch::Receiver<bool>) -> anyhow::Result<Ended> {
    let me = config.this_node();
    let Sockets { client, peer, http, dynamodb } = sockets;
    let dynamodb = dynamodb.map(|socket| dynamodb::Listener::new(&config, socket)).transpose()?;
    let listeners = Listeners { client, peer, http, dynamodb };
    let id = config.cluster.node_id(&me.name);
    // Locks the data directory until the node has stopped.
    let mut directory =
        identity::open(&config.node.data_dir, config.cluster.founding_name(), &me.name, id, Clock::wall_ms())?;
    for folder in [directory.store(), config.node.data_dir.join(crate::losses::GIVEN_UP_FOLDER)] {
        // A volume may belong to another user, or have no permissions. The node works there all the same.
        if let Err(error) = dynamo_process::privacy::close_folder(&folder) {
            tracing::warn!(folder = %folder.display(), %error, "other users can read this folder: close it with chmod");
        }
    }
    if config.storage.engine == EngineKind::Memory {
        directory.identity = directory.identity.after_amnesia();
    }
    let secured = tls::open(&config, &mut stop).await?;
    // The temporary incarnation of this start. The top bit is set, which no incarnation of a disk has.
    let temporary_incarnation = rand::random::<u64>() | 1 << 63;
    let left = directory.retire(config.retired(), Clock::wall_ms()).context("emptying a disk that left its cluster")?;
    directory.remove_discarded().context("removing what is left of a store that was discarded")?;
    note_new_store(&config.node.data_dir, &directory.store())?;
    let (store, found) = open_store(&config, directory.store(), id, temporary_incarnation).await?;
    let store = Arc::new(store);
    let born = left.is_some() || is_born(&config, &mut directory, &store, &found)?;
    let start = started(&config, &directory.identity, &found);
    let metrics = Metrics::install();
    let tls = secured.as_ref().map(|(tls, _)| tls.clone());
    let founded_ms = config.cluster.founded_ms;
    let wall_ms = Clock::wall_ms();
    let replaces = founded_ms != 0 && start.incarnation > founded_ms;
    let start = Start { started: start, temporary_incarnation, born, empty: found.new, replaces, wall_ms };
    let mut node = Assembly::assemble(&config, &me, (id, &directory.identity), store.clone(), start, tls)?;
    node.signer = secured.and_then(|(_, signer)| signer);
    let outcome = node.serve(&config, listeners, metrics, stop).await;
    tokio::task::spawn_blocking(move || store.close()).await.context("closing the store")?;
    match outcome? {
        Verdict::Superseded(superseded) => {
            directory.begin_incarnation(Clock::wall_ms(), (superseded.newest_incarnation, superseded.mark.boot))?;
            tracing::error!(
                target: "dynamo_node::server",
                node = me.name,
                life = directory.identity.incarnation,
                "{superseded}: it may have forgotten what it acknowledged and promised, so it goes on as a new disk in \
                 place of the old one; what it lacks is fetched from the replicas, and strict reads are refused here \
                 until then; if another process runs on the newer copy, stop one of them"
            );
            Ok(Ended::AsAnOldCopy)
        }
        Verdict::Outlived => {
            directory.begin_incarnation(Clock::wall_ms(), (0, 0))?;
            directory.discard_store().context("emptying a disk that is older than the last tombstone collection")?;
            tracing::error!(
                target: "dynamo_node::server",
                node = me.name,
                life = directory.identity.incarnation,
                "tombstones were collected since this disk was written, so it could bring back deleted keys: it was \
                 emptied, and goes on as a new disk in place of the old one; all that it had, and more, is fetched \
                 from the replicas, and strict reads are refused here until then"
            );
            Ok(Ended::AsAnOldCopy)
        }
        Verdict::Forgotten => {
            let kept = directory.set_store_aside().context("setting aside the store of a forgotten ring change")?;
            directory.begin_incarnation(Clock::wall_ms(), (0, 0))?;
            tracing::error!(
                target: "dynamo_node::server",
                node = me.name,
                life = directory.identity.incarnation,
                "the members have lost most of their disks, and went on without this node: it starts empty, and can \
                 join again; `dynamo status` shows whether writes may be lost; its old store stays in {} until you \
                 delete it",
                kept.display()
            );
            Ok(Ended::AsAnOldCopy)
        }
        Verdict::Pending | Verdict::Verified => {
            tracing::info!(target: "dynamo_node::server", node = me.name, "stopped");
            Ok(Ended::Stopped)
        }
    }
}

struct Listeners {
    client: TcpListener,
    peer: TcpListener,
    http: TcpListener,
    dynamodb: Option<dynamodb::Listener>,
}

/// The ports of a node.
pub struct Sockets {
    /// For clients.
    pub client: TcpListener,
    /// For peers.
    pub peer: TcpListener,
    /// For metrics and probes.
    pub http: TcpListener,
    /// For the DynamoDB API, if it is on.
    pub dynamodb: Option<TcpListener>,
}

impl Sockets {
    async fn bind(config: &Config) -> anyhow::Result<Self> {
        let node = &config.node;
        Ok(Self {
            client: listen("node.client_listen", &node.client_listen).await?,
            peer: listen("node.peer_listen", &node.peer_listen).await?,
            http: listen("node.http_listen", &node.http_listen).await?,
            dynamodb: match &config.dynamodb.listen {
                Some(address) => Some(listen("dynamodb.listen", address).await?),
                None => None,
            },
        })
    }
}

struct Assembly {
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
    handoff: HandoffInbox,
    maintenance: MaintenanceTask,
    network: Arc<Network>,
    tls: Option<Arc<NodeTls>>,
    signer: Option<Signer>,
    /// Whether the node knows only the ring of its configuration, and has no data of that ring.
    lacks_ring: bool,
}

impl Assembly {
    fn assemble(
        config: &Config,
        me: &MemberConfig,
        (id, identity): (NodeId, &Identity),
        store: Arc<LocalStore>,
        start: Start,
        tls: Option<Arc<NodeTls>>,
    ) -> anyhow::Result<Self> {
        let clock = Clock::new();
        let connect_timeout = Duration::from_millis(config.timeouts.connect_ms);
        let first = RingConfig::first(config.first_ring()?);
        let name = config.cluster.name.clone();
        let mark = Arc::new(RingMark::default());
        let cluster = name.clone();
        let ring = mark.clone();
        let zone_delay = Duration::from_millis(config.runtime.zone_delay_ms);
        let stream = StreamIdentity { cluster, node: id, ring, connect_timeout, zone_delay, tls: tls.clone() };
        let memory = Arc::new(NodeMemory::new(&config.limits));
        let network = Network::new(id, stream, clock, memory.clone(), tokio::runtime::Handle::current());
        let ids: Vec<NodeId> = first.ring().members().iter().map(|member| member.id).collect();
        let peers = network.set(ids, |id| configured_address(config, id));
        let cluster = Cluster::new(name, id, View::new(first.clone(), peers, id), mark);
        let (handoff_events, handoff) = handoff::channel();
        let (maintenance_events, maintenance_inbox) = maintenance::channel();
        let node = LocalNode::new(Parts {
            cluster: Arc::new(cluster),
            buckets: Buckets::default(),
            contexts: ContextCodec::new(&secret(config), &config.cluster.name),
            store: store.clone(),
            compaction_turn: CompactionTurn::new(id).into(),
            handoff: handoff_events,
            maintenance: maintenance_events,
            losses: NodeLosses::new(&config.node.data_dir),
            limits: config.limits.clone(),
            front: Front::new(config, tls.clone(), &memory),
            memory,
            scans: Throttle::new(&config.background),
            sampler: Sampler::default(),
            requests: Requests::new(request_settings(config)),
            tables: NodeTables::new(
                Tables::new(table_settings(config, id, &start), store.table_states(), clock.now_us()),
                clock,
            ),
            clock,
            metrics: NodeMetrics::new(),
            runtime: tokio::runtime::Handle::current(),
        });
        let maintenance = maintenance::open(&node, config, &first, &start)?;
        let version = maintenance.version();
        let ring_config = maintenance.ring_config().clone();
        let depends_on_config = !start.empty && ring_config.ring() == first.ring();
        super::first_ring::check(&config.node.data_dir, &config.cluster, depends_on_config)?;
        let departure = Departure::of(&ring_config, id, identity.incarnation);
        if departure == Some(Departure::Final) {
            return Err(anyhow!(
                "this node left its cluster, or was removed, with the data that {} holds, and the members no longer \
                 accept that data: nothing was changed; to let it join as a new node give it an empty node.data_dir, \
                 or set node.retired to {}, the life of that disk: then it is emptied at the start",
                config.node.data_dir.display(),
                identity.incarnation
            ));
        }
        if departure == Some(Departure::HandingOver) {
            // Hints that this node keeps for others may be the only copies.
            tracing::warn!(target: "dynamo_node::server", "this node left its cluster, and is still handing over its \
                data: wait for its receipt");
        }
        let mut info = my_info(me, id, identity, ring_config.ring().epoch(), version);
        info.has_new_disk = has_new_disk(&config.node.data_dir);
        let address = info.peer_addr.clone();
        let settings = GossipSettings { down_after_us: config.gossip.down_after_ms * 1000 };
        let known = config.cluster.members.iter().filter(|member| member.name != me.name);
        let known = known.map(|member| configured_info(config, member)).collect();
        let gossip = Gossip::new(info, identity.boot, config.cluster.seeds.clone(), known, settings);
        let intervals = MembershipSettings {
            round_us: config.gossip.interval_ms * 1000,
            silence_us: node.requests.settings.replica_us,
        };
        let driver = MembershipDriver::new(gossip, membership::stored_buckets(&store), &ring_config, intervals);
        let unheard = Unheard::new(settings.down_after_us);
        let membership = Membership::new(driver, unheard, node.clone(), address, connect_timeout, tls.clone());
        let maintenance = MaintenanceTask::new(
            maintenance,
            node.clone(),
            membership.clone(),
            network.clone(),
            maintenance_inbox,
            start,
        );
        let lacks_ring = startup::lacks_ring(version, &start, config.me().is_some());
        Ok(Self { node, membership, handoff, maintenance, network, tls, signer: None, lacks_ring })
    }

    async fn serve(
        self,
        config: &Config,
        listeners: Listeners,
        metrics: Metrics,
        mut stop: watch::Receiver<bool>,
    ) -> anyhow::Result<Verdict> {
        let Self { node, membership, handoff, maintenance, network, tls, signer, lacks_ring } = self;
        // The tasks run until the requests in flight are done, which is after `stop` turns true.
        let (ended, end) = watch::channel(false);
        let mut tasks = JoinSet::new();
        let events: Arc<dyn LinkEvents> = Arc::new(Events { node: node.clone(), membership: membership.clone() });
        let ring_admin = RingService::new(
            node.clone(),
            membership.clone(),
            node.maintenance.clone(),
            maintenance.status(),
            (config.background.rate_min_bytes_per_s, config.background.rate_max_bytes_per_s),
            config.cluster.founding_name().to_owned(),
        );
        let mut verdict = maintenance.verdict();
        let status = maintenance.status();
        tasks.spawn(maintenance.run(end.clone()));
        tasks.spawn(requests::run_ticker(node.clone(), end.clone()));
        tasks.spawn(front::run_queue(node.clone(), end.clone()));
        tasks.spawn(front::reports::run(
            node.clone(),
            PeerCalls::new(network.identity(), membership.clone()),
            end.clone(),
        ));
        tasks.spawn(tables::run_ticker(node.clone(), end.clone()));
        tasks.spawn(handoff::run(node.clone(), handoff, config.handoff.clone(), end.clone()));
        tasks.spawn(membership.clone().run(end.clone()));
        tasks.spawn(membership.clone().run_compactions(end.clone()));
        tasks.spawn(membership.clone().import_for_counters(end.clone()));
        tasks.spawn(upkeep(metrics.clone(), node.clone(), end.clone()));
        if let Some(tls) = &tls {
            let every = Duration::from_millis(config.tls.reload_ms);
            tasks.spawn(tls::watch(tls.clone(), membership.clone(), every, end.clone()));
            if let Some(signer) = signer {
                tasks.spawn(signer.run(tls.clone(), end.clone()));
            }
        }

        let api = NodeApi::new(node.clone(), membership.clone(), config);
        tasks.spawn(api.clone().run_tasks(end.clone()));
        tasks.spawn(losses::save_given_up(node.clone(), api.clone(), end.clone()));
        let records = NodeRecords::new(node.clone(), membership.clone(), api.clone(), network.identity(), config);
        tasks.spawn(records.clone().finish_deletions(end.clone()));
        let peers = PeerCalls::new(network.identity(), membership.clone());
        let insight = Arc::new(InsightService { node: node.clone(), peers });
        let files = FilesOpen::here().without(listeners.dynamodb.as_ref().map_or(0, |port| port.connections));
        let dynamodb =
            listeners.dynamodb.map(|port| port.serve(config, api.clone(), tls.as_ref(), &mut tasks, end.clone()));

        let mut servers = JoinSet::new();
        let (readiness, health) = Readiness::starting().await;
        let readiness = Arc::new(readiness);
        let sessions = GracefulClose::default();
        let links = GracefulClose::default();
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
                maintenance: ring_admin.maintenance_status(),
                trends: Default::default(),
            },
            ring: ring_admin,
            records: records.clone(),
            insight: insight.clone(),
            sessions: sessions.clone(),
            http_transfer: Duration::from_millis(config.timeouts.http_transfer_ms),
            metrics: metrics.clone(),
        };
        tasks.spawn(clients.tasks.clone().watch(end.clone()));
        servers.spawn(serve_clients(listeners.client, clients, health));
        servers.spawn(serve_peers(
            listeners.peer,
            node.clone(),
            membership.clone(),
            records,
            insight,
            links.clone(),
            tls.as_ref().map(|tls| front::audited(&node, tls.for_peers())),
        ));
        // Served from the first moment, because kubelet checks at once whether the process answers.
        let metrics = tls.is_none().then_some(metrics);
        let drain = Drain {
            node: node.clone(),
            membership: membership.clone(),
            readiness: readiness.clone(),
            dynamodb: dynamodb.clone(),
        };
        let http = probes::serve(listeners.http, metrics, drain.clone(), end.clone());
        tasks.spawn(async move {
            http.await
                .unwrap_or_else(|error| tracing::error!(target: "dynamo_node::server", %error, "the HTTP port failed"))
        });
        // The other nodes are introducing themselves to this one as well.
        let answered = membership.introduce(others(config)).await?;
        network.start(events);
        let starting = StartingNode {
            node: &node,
            membership: &membership,
            readiness: &readiness,
            dynamodb: dynamodb.as_deref(),
            status: &status,
            verdict: &verdict,
            stop: &stop,
        };
        starting.run(Startup::new(answered, lacks_ring, config.timeouts.connect_ms * 1000, node.clock.now_us())).await;
        tracing::info!(
            target: "dynamo_node::server",
            node = config.node.name,
            client = config.node.client_listen,
            peer = config.node.peer_listen,
            http = config.node.http_listen,
            "ready"
        );

        let outcome = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => Ok(Verdict::Verified),
            Ok(verdict) = verdict.wait_for(Verdict::ends_incarnation) => Ok(*verdict),
            Some(ended) = servers.join_next() => match ended {
                Ok(Ok(())) => Err(anyhow!("a server ended by itself")),
                Ok(Err(error)) => Err(anyhow::Error::new(error).context("a server failed")),
                Err(error) => Err(anyhow::Error::new(error).context("a server failed")),
            },
        };
        tracing::info!(target: "dynamo_node::server", "stopping: finishing requests in flight");
        let close_sessions = async move { sessions.end(CLOSE_WAIT).await };
        drain.shut_down(Duration::from_millis(config.timeouts.drain_ms), close_sessions).await;
        // Only now: clients' requests may have needed peers, and the requests of peers are answered by now.
        links.end(CLOSE_WAIT).await;
        servers.shutdown().await;
        network.stop();
        let _ = ended.send(true);
        let _ =
            tokio::time::timeout(Duration::from_secs(2), async { while tasks.join_next().await.is_some() {} }).await;
        tasks.shutdown().await;
        outcome
    }
}

/// A client or peer that reads its responses closes its connection at once. Others are not waited for.
const CLOSE_WAIT: Duration = Duration::from_secs(1);

async fn upkeep(metrics: Metrics, node: Arc<LocalNode>, mut stop: watch::Receiver<bool>) {
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            () = tokio::time::sleep(Duration::from_secs(1)) => {}
        }
        metrics.run_upkeep();
        node.metrics.sample(node.in_flight(), node.memory.reserved_bytes(), &node.store);
    }
}
