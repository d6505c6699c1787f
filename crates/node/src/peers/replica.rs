//! The service for peers. It reads a peer's requests from its connection, and sends each reply when the engine is
//! done.

use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use dynamo_frames::{Exchange, Incoming, Limits, Opened, Queue};
use dynamo_node_drivers::links;
use dynamo_ring::NodeId;
use dynamo_wire::{
    CLUSTER_METADATA, EXCHANGE_PATH, NODE_METADATA, PROTOCOL_LOWEST_METADATA, PROTOCOL_METADATA, RING_METADATA,
    TARGET_METADATA,
    v1::{ReplicaEnd, ReplicaReply, ReplicaRequest, replica_reply::Reply},
};
use futures_util::{StreamExt, stream};
use http::{HeaderMap, HeaderName, HeaderValue};
use tokio::sync::mpsc;
use tonic::Status;

use crate::{
    cluster::{Cluster, protocol_version::Versions},
    local_node::LocalNode,
    memory::Inflow,
    net::{
        connections::{Connection, Framed},
        graceful_close::{GracefulClose, Open},
        link::PEER_MESSAGE_BYTES,
    },
    requests::NodeHost,
    tls::TlsPeer,
};

/// The number of replies that a slow peer may leave unread. After that, its requests are no longer read.
const UNREAD_REPLIES_MAX: usize = 16 * 1024;
/// The peer pings sooner, because its requests wait for this node.
const LIMITS: Limits = Limits { message_bytes: PEER_MESSAGE_BYTES, idle_timeout: Duration::from_secs(20) };

/// Serves the links of peers.
pub struct ReplicaService {
    node: Arc<LocalNode>,
    closing: GracefulClose,
}

impl ReplicaService {
    /// The service of a node of this cluster.
    pub fn new(node: Arc<LocalNode>, closing: GracefulClose) -> Self {
        Self { node, closing }
    }
}

/// Checks the headers of a caller. Returns its id and the common protocol version.
pub fn check_peer(ours: &Cluster, headers: &HeaderMap) -> Result<(NodeId, u32), Status> {
    let text = |key: &str| headers.get(key).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let cluster = text(CLUSTER_METADATA);
    if cluster != ours.name {
        return Err(Status::failed_precondition(format!(
            "this node belongs to cluster {:?}, the caller to {cluster:?}: nothing was exchanged; check the \
             addresses",
            ours.name
        )));
    }

    let version = |key| text(key).parse().unwrap_or_default();
    let theirs = Versions::announced(version(PROTOCOL_LOWEST_METADATA), version(PROTOCOL_METADATA));
    let common = theirs.common().map_err(Status::failed_precondition)?;

    // Addresses move between nodes. A request for another node must not be acknowledged in its name.
    if headers.contains_key(TARGET_METADATA) && text(TARGET_METADATA).parse() != Ok(ours.me) {
        return Err(Status::failed_precondition(format!(
            "this node is {}, the caller looks for {}: nothing was exchanged; gossip tells where that one is now",
            ours.me,
            text(TARGET_METADATA)
        )));
    }

    if let Some(epoch) = ours.mark.contradicted_by(text(RING_METADATA)) {
        return Err(Status::failed_precondition(format!(
            "this node and the caller have different rings of epoch {epoch}: nothing was exchanged; their \
             cluster.members, cluster.replication or cluster.partitions differ, or they are of two clusters with \
             the name {cluster:?}"
        )));
    }

    let from = text(NODE_METADATA).parse();
    let from = from.map_err(|_| Status::invalid_argument("the headers name no node id"))?;
    Ok((from, common))
}

/// A peer that has opened a stream.
pub struct PeerStream {
    from: NodeId,
    open: Open,
}

impl Framed for ReplicaService {
    const PATH: &'static str = EXCHANGE_PATH;
    type Caller = PeerStream;

    fn admit(&self, tls_peer: &TlsPeer, headers: &HeaderMap) -> Result<(Self::Caller, HeaderMap), Status> {
        let (from, common) = check_peer(&self.node.cluster, headers)?;
        tls_peer.check(&self.node.cluster.name, from)?;
        let open = self.closing.admit()?;
        let version_header = (HeaderName::from_static(PROTOCOL_METADATA), HeaderValue::from(common));
        Ok((PeerStream { from, open }, HeaderMap::from_iter([version_header])))
    }

    async fn serve(&self, PeerStream { from, open }: PeerStream, opened: Opened<Connection>) -> Result<(), Status> {
        let (replies, queue) = mpsc::channel(UNREAD_REPLIES_MAX);
        let inflow = Inflow::of_peer(&self.node.memory);
        let requests = Requests { node: self.node.clone(), from, inflow, replies: Some(replies) };
        // The queue ends once each reserved permit was used. So the last message follows all replies.
        let end = ReplicaReply { id: 0, reply: Some(Reply::End(ReplicaEnd {})) };
        open.run(Exchange::new(opened, LIMITS, requests, Queue::new(queue).chain(stream::iter([end])))).await
    }
}

/// Receives a peer's requests.
struct Requests {
    node: Arc<LocalNode>,
    from: NodeId,
    inflow: Inflow,
    /// Where replies go. `None` once the peer has closed its half, or this node stops. Requests that still arrive then
    /// are not begun.
    replies: Option<mpsc::Sender<ReplicaReply>>,
}

impl Incoming for Requests {
    type Message = ReplicaRequest;

    /// A request is taken only if the queue has room for its reply. Only this type reserves room there.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        match &self.replies {
            Some(replies) if replies.capacity() == 0 => Poll::Pending,
            _ => Poll::Ready(()),
        }
    }

    fn poll_memory(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<()> {
        self.inflow.poll_room(cx, bytes)
    }

    fn on_message(&mut self, request: ReplicaRequest) {
        // From here on the store's queue counts it.
        let _arrived = self.inflow.take();
        let Some(replies) = self.replies.clone() else { return };
        let permit = replies.try_reserve_owned().expect("`poll_ready` has seen room in the queue");
        links::on_request(self.from, request, permit, &mut NodeHost::new(&self.node));
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        self.replies = None;
        Ok(())
    }
}
