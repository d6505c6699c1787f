//! Answers the requests of scans from this node's store: those of peers (`dynamo.v1.ScanPeer`), and its own.

use std::sync::Arc;

use dynamo_bucket_requests::{Host, Notice, memory::when_sent};
use dynamo_gossip::Message;
use dynamo_item::codec::Codec;
use dynamo_scan::{NodeScanRequest, NodeScanResponse, Served, serve};
use dynamo_store::{OpOutcome, Read, StoreError};
use dynamo_wire::v1::{
    GossipMessage, KnownBucketsRequest, ScanMessage,
    scan_peer_server::{ScanPeer, ScanPeerServer},
};
use tokio::sync::{SemaphorePermit, oneshot};
use tonic::{Request, Response, Status};

use super::{NodeRecords, RESPONSE_TIME};
use crate::{
    cluster::gossip_wire,
    net::calls::admit_peer,
    requests::{NodeHost, reply::status},
    store::Done,
};

/// The largest request names all keys of a range of a few MiB.
const REQUEST_BYTES: usize = 16 << 20;

/// The service for the peers' port.
pub fn peer_service(records: Arc<NodeRecords>) -> ScanPeerServer<NodeRecords> {
    ScanPeerServer::from_arc(records).max_decoding_message_size(REQUEST_BYTES)
}

impl NodeRecords {
    /// Also returns the permit for a reading thread. Keep it until the response's memory is reserved.
    pub(super) async fn serve_locally(
        &self,
        request: NodeScanRequest,
    ) -> (NodeScanResponse, Option<SemaphorePermit<'_>>) {
        let served = serve(request, &NodeHost::new(&self.node), &*self.node.store);
        let (read, reading) = match served {
            Served::Response(response) => return (response, None),
            Served::Read(read, reading) => (read, reading),
        };
        let reader_permit = self.reads.acquire().await.ok();
        let result = self.read(read).await;
        let mut host = NodeHost::new(&self.node);
        let (response, damaged) = reading.finish(result, &host, &*self.node.store);
        for record in damaged {
            host.notify(Notice::Damaged(record));
        }
        (response, reader_permit)
    }

    async fn read(&self, read: Read) -> Result<OpOutcome, StoreError> {
        let (done, result) = oneshot::channel();
        if let Err((done, busy)) = self.node.store.read(read, Done::Task(done)) {
            done.reject(busy);
        }
        result.await.unwrap_or(Err(StoreError::Closed))
    }
}

#[tonic::async_trait]
impl ScanPeer for NodeRecords {
    async fn ask(&self, request: Request<ScanMessage>) -> Result<Response<ScanMessage>, Status> {
        let peer_request = NodeScanRequest::decode(admit_peer(&self.node, request)?.body);
        let request = peer_request.ok_or_else(|| Status::invalid_argument("the question can't be read"))?;
        let (response, _reader_permit) = self.serve_locally(request).await;
        let _memory =
            self.node.memory.wait_for_reply(when_sent(response.bytes(), 1), RESPONSE_TIME).await.map_err(status)?;
        Ok(Response::new(ScanMessage { body: response.encode() }))
    }

    async fn known_buckets(&self, request: Request<KnownBucketsRequest>) -> Result<Response<GossipMessage>, Status> {
        admit_peer(&self.node, request)?;
        if !self.node.buckets.are_complete() {
            return Err(Status::unavailable("the node has not heard yet which buckets there are"));
        }
        let buckets = self.membership.with_gossip(|gossip| gossip.buckets().entries().cloned().collect());
        Ok(Response::new(gossip_wire::to_wire(Message::Buckets(buckets))))
    }
}
