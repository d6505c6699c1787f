//! Sends the questions of scans to other nodes, over connections that carry nothing else (`scan_peer.proto`). A node
//! of an earlier release does not know the service, and so reads none of them.

use std::{collections::HashMap, sync::Arc, time::Duration};

use dynamo_gossip::Message;
use dynamo_item::codec::Codec;
use dynamo_ring::NodeId;
use dynamo_scan::{Answer, Question};
use dynamo_wire::v1::{KnownBucketsRequest, ScanMessage, scan_peer_client::ScanPeerClient};
use parking_lot::Mutex;
use tokio::time::timeout;
use tonic::{Extensions, Request, Response, Status, metadata::MetadataMap, transport::Channel};

use crate::{
    cluster::membership::{self, Membership},
    net::link::{PEER_MESSAGE_BYTES, StreamIdentity},
    service::ports::{CONNECTION_WINDOW, STREAM_WINDOW},
};

/// A peer does not wait for the background rate. But its disk may be slow, and a key may have 100 MiB of siblings.
const ANSWER_TIME: Duration = Duration::from_secs(15);
/// A peer has its table of buckets in memory.
const BUCKETS_TIME: Duration = Duration::from_secs(3);

pub(super) struct Peers {
    identity: StreamIdentity,
    membership: Arc<Membership>,
    /// Each with the address that it leads to. A failed call removes its channel.
    channels: Mutex<HashMap<NodeId, (String, Channel)>>,
}

impl Peers {
    pub fn new(identity: StreamIdentity, membership: Arc<Membership>) -> Self {
        Self { identity, membership, channels: Mutex::default() }
    }

    pub async fn ask(&self, to: NodeId, question: Question) -> Option<Answer> {
        let question = ScanMessage { body: question.encode() };
        let call = async { self.client(to)?.ask(self.request(to, question)?).await };
        Answer::decode(self.wait(to, ANSWER_TIME, call).await?.body)
    }

    /// The peer's table of buckets, as a message for gossip.
    pub async fn buckets(&self, of: NodeId) -> Option<Message> {
        let call = async { self.client(of)?.known_buckets(self.request(of, KnownBucketsRequest {})?).await };
        membership::message_of(self.wait(of, BUCKETS_TIME, call).await)
    }

    async fn wait<T>(
        &self,
        peer: NodeId,
        time: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Option<T> {
        let answer = timeout(time, call).await.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")));
        if let Err(status) = &answer {
            tracing::debug!(target: "dynamo_node::records", %peer, %status, "a peer does not answer a scan");
            self.channels.lock().remove(&peer);
        }
        answer.ok().map(Response::into_inner)
    }

    fn request<T>(&self, to: NodeId, message: T) -> Result<Request<T>, Status> {
        let headers = MetadataMap::from_headers(self.identity.call(to)?.headers);
        Ok(Request::from_parts(headers, Extensions::default(), message))
    }

    fn client(&self, to: NodeId) -> Result<ScanPeerClient<Channel>, Status> {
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
        Ok(ScanPeerClient::new(channels[&to].1.clone()).max_decoding_message_size(PEER_MESSAGE_BYTES))
    }
}
