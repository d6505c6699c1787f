//! A gRPC connection that adds headers to each call: the client's current token, and the name of its cluster.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use dynamo_tls::Caller;
use dynamo_wire::CLUSTER_METADATA;
use http::{HeaderValue, Request, header::AUTHORIZATION};
use tonic::{body::Body, transport::Channel};
use tower_service::Service;

use crate::one_connection::Connection;

/// A connection to a node.
#[derive(Clone)]
pub(crate) struct NodeChannel {
    channel: Channel,
    connection: Connection,
    caller: Option<Arc<Caller>>,
    cluster: Option<HeaderValue>,
}

impl NodeChannel {
    /// Adds headers to the calls over `channel`. Without a caller they have no token, and without a cluster no name.
    pub(crate) fn new(
        channel: Channel,
        connection: Connection,
        caller: Option<Arc<Caller>>,
        cluster: Option<HeaderValue>,
    ) -> Self {
        Self { channel, connection, caller, cluster }
    }

    /// Whether a call has found that the connection is closed. All later calls fail, too.
    pub(crate) fn has_ended(&self) -> bool {
        self.connection.has_ended()
    }
}

impl Service<Request<Body>> for NodeChannel {
    type Response = <Channel as Service<Request<Body>>>::Response;
    type Error = <Channel as Service<Request<Body>>>::Error;
    type Future = <Channel as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Service::<Request<Body>>::poll_ready(&mut self.channel, cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(token) = self.caller.as_ref().and_then(|caller| caller.authorization()) {
            request.headers_mut().insert(AUTHORIZATION, token);
        }
        if let Some(cluster) = &self.cluster {
            request.headers_mut().insert(CLUSTER_METADATA, cluster.clone());
        }
        self.channel.call(request)
    }
}
