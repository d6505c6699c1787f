//! Answers the questions of scans from this node's store: those of peers (`dynamo.v1.ScanPeer`), and its own.

use std::sync::Arc;

use dynamo_gossip::Message;
use dynamo_item::codec::Codec;
use dynamo_request::{Host, Notice};
use dynamo_scan::{Answer, Question, Served, serve};
use dynamo_storage::{Outcome, Read, StoreError};
use dynamo_wire::v1::{
    GossipMessage, KnownBucketsRequest, ScanMessage,
    scan_peer_server::{ScanPeer, ScanPeerServer},
};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use super::NodeRecords;
use crate::{cluster::gossip_wire, net::calls::admit_peer, requests::NodeHost, store::Done};

/// The largest question names all keys of a range of a few MiB.
const QUESTION_BYTES: usize = 16 << 20;

/// The service for the peers' port.
pub fn peer_service(records: Arc<NodeRecords>) -> ScanPeerServer<NodeRecords> {
    ScanPeerServer::from_arc(records).max_decoding_message_size(QUESTION_BYTES)
}

impl NodeRecords {
    pub(super) async fn answer(&self, question: Question) -> Answer {
        let served = serve(question, &NodeHost::new(&self.node), &*self.node.store);
        let (read, reading) = match served {
            Served::Answer(answer) => return answer,
            Served::Read(read, reading) => (read, reading),
        };
        let result = self.read(read).await;
        let mut host = NodeHost::new(&self.node);
        let (answer, damaged) = reading.finish(result, &host, &*self.node.store);
        damaged.into_iter().for_each(|record| host.notify(Notice::Damaged(record)));
        answer
    }

    async fn read(&self, read: Read) -> Result<Outcome, StoreError> {
        let _thread = self.reads.acquire().await;
        let (done, result) = oneshot::channel();
        if let Err((done, busy)) = self.node.store.read(read, Done::Task(done)) {
            done.not_taken(busy);
        }
        result.await.unwrap_or(Err(StoreError::Closed))
    }
}

#[tonic::async_trait]
impl ScanPeer for NodeRecords {
    async fn ask(&self, request: Request<ScanMessage>) -> Result<Response<ScanMessage>, Status> {
        let question = Question::decode(admit_peer(&self.node, request)?.body);
        let question = question.ok_or_else(|| Status::invalid_argument("the question can't be read"))?;
        Ok(Response::new(ScanMessage { body: self.answer(question).await.encode() }))
    }

    async fn known_buckets(&self, request: Request<KnownBucketsRequest>) -> Result<Response<GossipMessage>, Status> {
        admit_peer(&self.node, request)?;
        if !self.node.buckets.are_complete() {
            return Err(Status::unavailable("the node has not heard yet which buckets there are"));
        }
        let buckets = self.membership.with(|gossip| gossip.buckets().entries().cloned().collect());
        Ok(Response::new(gossip_wire::to_wire(Message::Buckets(buckets))))
    }
}
