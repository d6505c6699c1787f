//! Serves the clients' port and the peers' port.

use std::{sync::Arc, time::Duration};

use dynamo_process::metrics::Metrics;
use dynamo_wire::v1::{
    admin_server::AdminServer, bucket_sync_server::BucketSyncServer, buckets_server::BucketsServer,
    compaction_turns_server::CompactionTurnsServer, dynamo_db_admin_server::DynamoDbAdminServer,
    gossip_server::GossipServer, insight_peer_server::InsightPeerServer, insight_server::InsightServer,
    kv_server::KvServer, losses_server::LossesServer, ring_admin_server::RingAdminServer, tables_server::TablesServer,
    tasks_server::TasksServer, types_server::TypesServer,
};
use tokio::net::TcpListener;
use tonic::{service::Routes, transport::Server};
use tonic_health::pb::health_server::{Health, HealthServer};

use crate::{
    cluster::membership::Membership,
    config::LimitsConfig,
    dynamodb::DynamoDbAdminService,
    http_api::HttpApi,
    insight::InsightService,
    local_node::LocalNode,
    losses::LossesService,
    memory,
    net::{connections::incoming, graceful_close::GracefulClose, link::PEER_MESSAGE_BYTES, places::PEER_PORT},
    records::{self, NodeRecords},
    service::{
        admin::AdminService, buckets::BucketsService, cluster_check, compaction::CompactionService,
        gossip::GossipService, kv::KvService, replica::ReplicaService, ring::RingService, session::SessionService,
        tables::TablesService, tasks::TasksService, types::TypesService,
    },
    system::files_open::FilesOpen,
    tls::{Acceptor, NodeTls, gated},
};

/// The bytes that a gRPC call may send before they are read.
pub const STREAM_WINDOW: u32 = 8 << 20;
/// The same for all calls of a connection.
pub const CONNECTION_WINDOW: u32 = 16 << 20;

/// The parts of the node that serve clients.
pub struct Clients {
    /// Limits for requests.
    pub limits: LimitsConfig,
    /// The file handles that the DynamoDB API leaves.
    pub files: FilesOpen,
    /// Handles their requests.
    pub node: Arc<LocalNode>,
    /// Knows the other nodes.
    pub membership: Arc<Membership>,
    /// Serves ring changes.
    pub ring: RingService,
    /// Lists the background work.
    pub tasks: TasksService,
    /// Manages the tables of the DynamoDB API.
    pub dynamodb: DynamoDbAdminService,
    /// Scans and stores.
    pub records: Arc<NodeRecords>,
    /// Finds hot keys, and explains requests.
    pub insight: Arc<InsightService>,
    /// Their open sessions.
    pub sessions: GracefulClose,
    /// The time for a body or an answer of the HTTP API.
    pub http_transfer: Duration,
    /// With TLS: what checks callers, and the metrics, which are then served on this port.
    pub tls: Option<(Arc<NodeTls>, Metrics)>,
}

/// Serves clients. Returns only if that fails.
pub async fn serve_clients(
    listener: TcpListener,
    clients: Clients,
    health: HealthServer<impl Health>,
) -> Result<(), tonic::transport::Error> {
    let Clients {
        limits,
        files,
        node,
        membership,
        ring,
        tasks,
        dynamodb,
        records,
        insight,
        sessions,
        http_transfer,
        tls,
    } = clients;
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(dynamo_wire::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()
        .expect("the descriptors were generated with the code");
    let kv = KvServer::new(KvService::new(node.clone(), membership.clone()))
        .max_decoding_message_size(limits.message_bytes)
        .max_encoding_message_size(PEER_MESSAGE_BYTES);
    let tables = TablesServer::new(TablesService::new(node.clone(), membership.clone()))
        .max_decoding_message_size(limits.message_bytes);
    let types = TypesServer::new(TypesService { node: node.clone(), membership: membership.clone() })
        .max_decoding_message_size(limits.message_bytes);
    let routes = records::routes(records.clone())
        .add_service(health)
        .add_service(reflection)
        .add_service(kv)
        .add_service(tables)
        .add_service(types)
        .add_service(InsightServer::from_arc(insight).max_decoding_message_size(limits.message_bytes))
        .add_service(BucketsServer::new(BucketsService::new(node.clone(), membership.clone())))
        .add_service(AdminServer::new(AdminService::new(node.clone(), membership)))
        .add_service(LossesServer::new(LossesService(node.clone())))
        .add_service(TasksServer::new(tasks))
        .add_service(DynamoDbAdminServer::new(dynamodb))
        .add_service(RingAdminServer::new(ring));
    let routes = memory::grpc::for_clients(routes, node.memory.clone(), http_transfer);
    let cluster = node.cluster.name.clone();
    let (secured, message_bytes) = (tls.as_ref().map(|(tls, _)| tls.clone()), limits.message_bytes);
    let http = HttpApi::new(node.clone(), records, secured.clone(), sessions.clone(), http_transfer);
    let frames = SessionService::new(node, sessions, secured, message_bytes);
    let (routes, acceptor) = match tls {
        None => (routes, None),
        Some((tls, metrics)) => (gated(routes, &tls, metrics), Some(tls.for_clients())),
    };
    let places = files.for_clients(limits.connections);
    let incoming = incoming(listener, "client", places, acceptor, frames, Some(http.clone().http1()));
    server()
        .max_concurrent_streams(limits.session_inflight as u32)
        .add_routes(http.beside(cluster_check::checked(routes, &cluster)))
        .serve_with_incoming(incoming)
        .await
}

/// Serves peers. Returns only if that fails.
pub async fn serve_peers(
    listener: TcpListener,
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
    records: Arc<NodeRecords>,
    insight: Arc<InsightService>,
    links: GracefulClose,
    tls: Option<Acceptor>,
) -> Result<(), tonic::transport::Error> {
    let frames = ReplicaService::new(node.clone(), links);
    let scans = Routes::new(records::peer_service(records));
    server()
        .add_routes(memory::grpc::for_peers(scans, node.memory.clone(), records::ANSWER_TIME))
        .add_service(BucketSyncServer::new(GossipService::new(node.cluster.name.clone(), membership.clone())))
        .add_service(GossipServer::new(GossipService::new(node.cluster.name.clone(), membership)))
        .add_service(CompactionTurnsServer::new(CompactionService(node)))
        .add_service(InsightPeerServer::from_arc(insight))
        .serve_with_incoming(incoming(listener, PEER_PORT, FilesOpen::here().from_peers, tls, frames, None))
        .await
}

fn server() -> Server {
    Server::builder()
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keepalive_interval(Some(Duration::from_secs(20)))
        .http2_keepalive_timeout(Some(Duration::from_secs(20)))
}
