//! The gossip service for peers. It passes a message to the state machine and returns a receipt. The state machine
//! answers with messages of its own.

use dynamo_gossip::Message;
use dynamo_ring::NodeId;
use dynamo_wire::v1::{
    GossipEnvelope, GossipReceipt, SyncBucketsResponse, bucket_sync_server::BucketSync, gossip_server::Gossip,
};
use tonic::{Extensions, Request, Response, Status};

use crate::{
    cluster::{gossip_wire, membership, protocol_version::Versions},
    service::NodeService,
    tls::TlsPeer,
};

impl NodeService {
    /// Checks the sender, and returns its id and its message.
    async fn open_envelope(&self, request: Request<GossipEnvelope>) -> Result<(NodeId, Option<Message>), Status> {
        let (_, extensions, envelope) = request.into_parts();
        let from = check_sender(&self.node.cluster.name, &extensions, &envelope.cluster, &envelope.from)?;
        let versions = Versions::announced(envelope.protocol_lowest, envelope.protocol);
        versions.common().map_err(Status::failed_precondition)?;
        self.membership.check_duplicate_name(from, &envelope.from_address).await?;
        Ok((from, membership::message_of(envelope.message)))
    }
}

/// The id of a caller that names its `cluster` and its `id`. It must be of `own_cluster`, and with TLS be that node.
pub fn check_sender(own_cluster: &str, extensions: &Extensions, cluster: &str, id: &[u8]) -> Result<NodeId, Status> {
    if cluster != own_cluster {
        return Err(Status::failed_precondition(format!(
            "this node belongs to cluster {own_cluster:?}, the caller to {cluster:?}: nothing was taken; check the \
             addresses"
        )));
    }
    let from = gossip_wire::id_from_wire(id).ok_or_else(|| Status::invalid_argument("the envelope names no sender"))?;
    if let Some(tls_peer) = extensions.get::<TlsPeer>() {
        tls_peer.check(own_cluster, from)?;
    }
    Ok(from)
}

#[tonic::async_trait]
impl Gossip for NodeService {
    async fn tell(&self, request: Request<GossipEnvelope>) -> Result<Response<GossipReceipt>, Status> {
        if let (from, Some(message)) = self.open_envelope(request).await? {
            self.membership.on_message(from, message);
        }
        Ok(Response::new(self.membership.receipt()))
    }
}

#[tonic::async_trait]
impl BucketSync for NodeService {
    async fn sync_buckets(&self, request: Request<GossipEnvelope>) -> Result<Response<SyncBucketsResponse>, Status> {
        let (_, Some(Message::Buckets(entries))) = self.open_envelope(request).await? else {
            return Err(Status::invalid_argument("the envelope has no table of buckets"));
        };
        let table =
            self.membership.confirm_buckets(entries).await.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(SyncBucketsResponse {
            from: gossip_wire::id_to_wire(self.membership.me()),
            table: Some(table),
        }))
    }
}
