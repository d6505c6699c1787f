//! Makes and admits gRPC calls between nodes. Each [`PeerCalls`] has connections of its own, so that its calls delay
//! neither requests nor gossip.

use std::{collections::HashMap, sync::Arc, time::Duration};

use dynamo_bucket_requests::{NodeContext, Phase};
use dynamo_ring::NodeId;
use parking_lot::Mutex;
use tokio::time::timeout;
use tonic::{Extensions, Request, Response, Status, metadata::MetadataMap, transport::Channel};

use super::{
    grpc::{CONNECTION_WINDOW, STREAM_WINDOW},
    link::StreamIdentity,
};
use crate::{
    cluster::membership::{self, Membership},
    local_node::LocalNode,
    peers::replica::check_peer,
    requests::NodeHost,
    tls::TlsPeer,
};

/// The connections for one kind of calls.
pub struct PeerCalls {
    identity: StreamIdentity,
    membership: Arc<Membership>,
    /// Each with the address that it leads to. A failed call removes its channel.
    channels: Mutex<HashMap<NodeId, (String, Channel)>>,
}

impl PeerCalls {
    /// `identity` is what this node says about itself to its peers.
    pub fn new(identity: StreamIdentity, membership: Arc<Membership>) -> Self {
        Self { identity, membership, channels: Mutex::default() }
    }

    /// Waits for the response to a call.
    pub async fn wait<T>(
        &self,
        peer: NodeId,
        time: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Status> {
        let response =
            timeout(time, call).await.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")));
        if let Err(status) = &response {
            tracing::debug!(target: "dynamo_node::records", %peer, %status, "a peer does not answer a call");
            self.channels.lock().remove(&peer);
        }
        response.map(Response::into_inner)
    }

    /// Adds the headers that [`admit_peer`] checks.
    pub fn request<T>(&self, to: NodeId, message: T) -> Result<Request<T>, Status> {
        let headers = MetadataMap::from_headers(self.identity.call(to)?.headers);
        Ok(Request::from_parts(headers, Extensions::default(), message))
    }

    /// The connection to a peer at its present address. It connects with its first call.
    pub fn channel(&self, to: NodeId) -> Result<Channel, Status> {
        let address = self.membership.address(to);
        let mut channels = self.channels.lock();
        if channels.get(&to).is_none_or(|(known, _)| *known != address) {
            let endpoint = membership::endpoint(&address, self.identity.connect_timeout)?
                .initial_stream_window_size(STREAM_WINDOW)
                .initial_connection_window_size(CONNECTION_WINDOW);
            let channel = match &self.identity.tls {
                None => endpoint.connect_lazy(),
                Some(tls) => endpoint.connect_with_connector_lazy(tls.connector(Some(to))),
            };
            channels.insert(to, (address, channel));
        }
        Ok(channels[&to].1.clone())
    }
}

/// Checks the caller as for a replica stream.
pub fn identify_peer<T>(node: &LocalNode, request: Request<T>) -> Result<(NodeId, T), Status> {
    let (headers, extensions, message) = request.into_parts();
    let (from, _) = check_peer(&node.cluster, &headers.into_headers())?;
    if let Some(tls_peer) = extensions.get::<TlsPeer>() {
        tls_peer.check(&node.cluster.name, from)?;
    }
    Ok((from, message))
}

/// As [`identify_peer`], for a call that only a serving node takes.
pub fn admit_peer<T>(node: &Arc<LocalNode>, request: Request<T>) -> Result<T, Status> {
    let (_, message) = identify_peer(node, request)?;
    match NodeHost::new(node).phase() {
        Phase::Serving => Ok(message),
        Phase::Starting | Phase::Stopping => Err(Status::unavailable("the node is starting or stopping")),
    }
}
