//! Serves the peers' port. Its services translate messages and decide nothing. They do not pass the
//! [front end](crate::front): the work of a peer was admitted there, or keeps the cluster running.

mod compaction;
mod gossip;
pub mod replica;

use std::sync::Arc;

use dynamo_wire::v1::{
    bucket_sync_server::BucketSyncServer, compaction_turns_server::CompactionTurnsServer,
    door_peer_server::DoorPeerServer, gossip_server::GossipServer, insight_peer_server::InsightPeerServer,
};
use tokio::net::TcpListener;
use tonic::service::Routes;

use self::replica::ReplicaService;
use crate::{
    cluster::membership::Membership,
    insight::InsightService,
    local_node::LocalNode,
    memory,
    net::{connection_limit::PEER_PORT, connections::incoming, graceful_close::GracefulClose, grpc::server},
    records::{self, NodeRecords},
    service::NodeService,
    system::files_open::FilesOpen,
    tls::Acceptor,
};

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
    let service = NodeService { node: node.clone(), membership };
    server()
        .add_routes(memory::grpc::for_peers(scans, node.memory.clone(), records::RESPONSE_TIME))
        .add_service(BucketSyncServer::new(service.clone()))
        .add_service(GossipServer::new(service.clone()))
        .add_service(CompactionTurnsServer::new(service.clone()))
        .add_service(DoorPeerServer::new(service))
        .add_service(InsightPeerServer::from_arc(insight))
        .serve_with_incoming(incoming(listener, PEER_PORT, FilesOpen::here().from_peers, tls, frames, None))
        .await
}
