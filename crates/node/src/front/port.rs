//! Serves the clients' port, which has the listeners for gRPC, frames and HTTP.

use std::{sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::Request,
    middleware::{Next, from_fn},
    response::Response,
};
use dynamo_wire::v1::{
    admin_server::AdminServer, buckets_server::BucketsServer, dynamo_db_admin_server::DynamoDbAdminServer,
    insight_server::InsightServer, kv_server::KvServer, losses_server::LossesServer, regions_server::RegionsServer,
    ring_admin_server::RingAdminServer, tables_server::TablesServer, tasks_server::TasksServer,
    types_server::TypesServer,
};
use tokio::net::TcpListener;
use tonic_health::pb::health_server::{Health, HealthServer};

use super::{
    dynamodb::DynamoDbAdminService,
    frames::SessionService,
    grpc::{
        gate::gated,
        regions::{self, RegionsService},
        ring::RingService,
        tasks::TasksService,
    },
    http::HttpApi,
};
use crate::{
    cluster::membership::Membership,
    config::LimitsConfig,
    insight::InsightService,
    local_node::LocalNode,
    memory,
    net::{
        connections::incoming, graceful_close::GracefulClose, grpc::server, idle::until_sent, link::PEER_MESSAGE_BYTES,
    },
    records::{self, NodeRecords},
    service::NodeService,
    system::files_open::FilesOpen,
    telemetry::exposition::Metrics,
    tls::TlsPeer,
};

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
    /// The time for a body or a response of the HTTP API.
    pub http_transfer: Duration,
    /// With TLS they are served on this port.
    pub metrics: Metrics,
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
        metrics,
    } = clients;
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(dynamo_wire::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()
        .expect("the descriptors were generated with the code");

    let service = NodeService { node: node.clone(), membership };
    let kv = KvServer::new(service.clone())
        .max_decoding_message_size(limits.message_bytes)
        .max_encoding_message_size(PEER_MESSAGE_BYTES);
    let tables = TablesServer::new(service.clone()).max_decoding_message_size(limits.message_bytes);
    let types = TypesServer::new(service.clone()).max_decoding_message_size(limits.message_bytes);
    let regions =
        RegionsServer::new(RegionsService(dynamodb.api.clone())).max_decoding_message_size(regions::MESSAGE_BYTES);
    let routes = records::routes(records.clone())
        .add_service(health)
        .add_service(reflection)
        .add_service(kv)
        .add_service(tables)
        .add_service(types)
        .add_service(regions)
        .add_service(InsightServer::from_arc(insight).max_decoding_message_size(limits.message_bytes))
        .add_service(BucketsServer::new(service.clone()))
        .add_service(AdminServer::new(service.clone()))
        .add_service(LossesServer::new(service))
        .add_service(TasksServer::new(tasks))
        .add_service(DynamoDbAdminServer::new(dynamodb))
        .add_service(RingAdminServer::new(ring));

    // The layer that is added last sees a call first. So the gate refuses a caller before its message takes memory.
    let routes = memory::grpc::for_clients(routes, node.memory.clone(), http_transfer);
    let directory = node.front.directory.clone();
    let takes_tokens = move || directory.load().opens_buckets();
    let acceptor = node.front.tls.as_ref().map(|tls| super::audited(&node, tls.for_clients(takes_tokens)));
    let routes = gated(routes, node.clone(), acceptor.is_some().then_some(metrics));

    let http = HttpApi::new(node.clone(), records, sessions.clone(), http_transfer);
    let frames = SessionService::new(node, sessions, limits.message_bytes);
    let connections_max = files.for_clients(limits.connections);
    let incoming = incoming(listener, "client", connections_max, acceptor, frames, Some(http.clone().http1()));
    server()
        .max_concurrent_streams(limits.session_inflight as u32)
        .add_routes(http.added_to(routes).into_axum_router().layer(from_fn(count_call)).into())
        .serve_with_incoming(incoming)
        .await
}

/// Keeps a connection of HTTP/2 from being closed as idle while this call is under way.
async fn count_call(request: Request, next: Next) -> Response {
    let call = request.extensions().get::<TlsPeer>().and_then(TlsPeer::begin_call);
    next.run(request).await.map(|body| Body::new(until_sent(body, call)))
}
