//! Sends the requests of scans to other nodes, over connections that carry nothing else (`scan_peer.proto`).

use std::time::Duration;

use dynamo_gossip::Message;
use dynamo_item::codec::Codec;
use dynamo_ring::NodeId;
use dynamo_scan::{NodeScanRequest, NodeScanResponse};
use dynamo_wire::v1::{KnownBucketsRequest, ScanMessage, scan_peer_client::ScanPeerClient};
use tonic::{Status, transport::Channel};

use crate::{
    cluster::membership,
    net::{calls::PeerCalls, link::PEER_MESSAGE_BYTES},
};

/// A peer does not wait for the background rate. But its disk may be slow, and a key may have 100 MiB of siblings.
pub const RESPONSE_TIME: Duration = Duration::from_secs(15);
/// A peer has its table of buckets in memory.
const BUCKETS_TIME: Duration = Duration::from_secs(3);

pub(super) struct Peers(pub PeerCalls);

impl Peers {
    pub async fn ask(&self, to: NodeId, request: NodeScanRequest) -> Option<NodeScanResponse> {
        let peer_request = ScanMessage { body: request.encode() };
        let call = async { self.client(to)?.ask(self.0.request(to, peer_request)?).await };
        NodeScanResponse::decode(self.0.wait(to, RESPONSE_TIME, call).await.ok()?.body)
    }

    /// The peer's table of buckets, as a message for gossip.
    pub async fn buckets(&self, of: NodeId) -> Option<Message> {
        let call = async { self.client(of)?.known_buckets(self.0.request(of, KnownBucketsRequest {})?).await };
        membership::message_of(self.0.wait(of, BUCKETS_TIME, call).await.ok())
    }

    fn client(&self, to: NodeId) -> Result<ScanPeerClient<Channel>, Status> {
        Ok(ScanPeerClient::new(self.0.channel(to)?).max_decoding_message_size(PEER_MESSAGE_BYTES))
    }
}
