//! The member "b", which this test plays. It records what the node sends, and answers as the test tells it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use dynamo_frames::{Exchange, Incoming, Limits, Pending, Queue, read_preface};
use dynamo_maintenance::MaintenanceResponse;
use dynamo_ring::NodeId;
use dynamo_wire::{
    EXCHANGE_PATH, PROTOCOL_LOWEST_METADATA, PROTOCOL_METADATA,
    v1::{
        ErrorCode, ForwardedResult, GossipEnvelope, GossipReceipt, KeepAnswer, ReplicaAck, ReplicaEnd, ReplicaRefusal,
        ReplicaReply, ReplicaRequest, ReplicaWrite,
        gossip_server::{Gossip, GossipServer},
        replica_refusal::Reason,
        replica_reply::Reply,
        replica_request,
    },
};
use futures_util::{StreamExt, stream};
use http::{HeaderMap, HeaderName};
use parking_lot::Mutex;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Notify, mpsc, watch},
};
use tonic::{Request, Response, Status, transport::Server};

/// Limits for the connections of this test.
pub const LIMITS: Limits = Limits { message_bytes: 1 << 20, idle_timeout: Duration::from_secs(60) };

/// Accepts writes once the test allows it, and records their epochs. Answers writes that it has to coordinate once the
/// test allows that.
#[derive(Clone)]
pub struct Other {
    pub id: NodeId,
    address: String,
    pub takes: Arc<AtomicBool>,
    pub refused: Arc<AtomicBool>,
    pub taken: Arc<Mutex<Vec<(u64, ReplicaWrite)>>>,
    /// While this is true, it does not acknowledge writes.
    pub holds: Arc<watch::Sender<bool>>,
    /// For this many writes, it breaks the connection instead of answering.
    pub breaks: Arc<AtomicU32>,
    /// The number of writes that it was asked to coordinate, and whether it answers them.
    pub coordinates: Arc<AtomicU32>,
    pub coordinated: Arc<watch::Sender<bool>>,
    /// It refuses to coordinate because its disk is full.
    pub full: Arc<AtomicBool>,
    /// For this many writes that it should coordinate, it ends the stream in order instead.
    pub leaves: Arc<AtomicU32>,
    /// The protocol version with which it answers connections.
    pub responses: Arc<AtomicU32>,
    /// The protocol versions that callers named: the oldest and the newest.
    pub opened: Arc<Mutex<Vec<[u32; 2]>>>,
}

impl Other {
    /// Starts to answer at this address.
    pub async fn start(id: NodeId, address: String) -> Other {
        let listener = TcpListener::bind(&address).await.unwrap();
        let other = Other {
            id,
            address,
            takes: Arc::default(),
            refused: Arc::default(),
            taken: Arc::default(),
            holds: Arc::default(),
            breaks: Arc::default(),
            coordinates: Arc::default(),
            coordinated: Arc::default(),
            full: Arc::default(),
            leaves: Arc::default(),
            responses: Arc::new(dynamo_wire::PEER_PROTOCOL.into()),
            opened: Arc::default(),
        };
        let (to_grpc, calls) = mpsc::channel(16);
        let calls = Queue::new(calls).map(Ok::<_, std::io::Error>);
        tokio::spawn(Server::builder().add_service(GossipServer::new(other.clone())).serve_with_incoming(calls));
        let accepts = other.clone();
        tokio::spawn(async move {
            while let Ok((connection, _)) = listener.accept().await {
                tokio::spawn(accepts.clone().accept(connection, to_grpc.clone()));
            }
        });
        other
    }

    async fn accept(self, mut connection: TcpStream, to_grpc: mpsc::Sender<TcpStream>) {
        let mut first = [0];
        // HTTP/2 begins with another letter.
        if connection.peek(&mut first).await.is_ok() && first != *b"D" {
            return drop(to_grpc.send(connection).await);
        }
        if let Ok((true, _)) = read_preface(&mut connection).await {
            // The node notices how the connection ends.
            let _ = self.exchange(connection).await;
        }
    }

    async fn exchange(self, connection: TcpStream) -> Result<(), Status> {
        let (call, pending) = Pending::read(connection).await?;
        assert_eq!(call.path, EXCHANGE_PATH);
        let said = |key| call.headers.get(key).unwrap().to_str().unwrap().parse().unwrap();
        self.opened.lock().push([said(PROTOCOL_LOWEST_METADATA), said(PROTOCOL_METADATA)]);
        let mut headers = HeaderMap::new();
        headers.insert(HeaderName::from_static(PROTOCOL_METADATA), self.responses.load(Ordering::Relaxed).into());
        let opened = pending.accept(&headers).await?;
        let (replies, queue) = mpsc::channel(1000);
        let broke = Arc::new(Notify::new());
        let requests = Requests { other: self, broke: broke.clone(), replies: Some(replies) };
        let end = ReplicaReply { id: 0, reply: Some(Reply::End(ReplicaEnd {})) };
        tokio::select! {
            ended = Exchange::new(opened, LIMITS, requests, Queue::new(queue).chain(stream::iter([end]))) => ended,
            () = broke.notified() => Ok(()),
        }
    }

    async fn reply(&self, ReplicaRequest { id, epoch, request }: ReplicaRequest) -> ReplicaReply {
        let reply = match request {
            Some(replica_request::Request::Keep(_)) => {
                Reply::Keep(KeepAnswer { answer: MaintenanceResponse::Unable.encode().into() })
            }
            Some(replica_request::Request::Write(write)) if self.takes.load(Ordering::Relaxed) => {
                self.taken.lock().push((epoch, write));
                self.holds.subscribe().wait_for(|holds| !*holds).await.unwrap();
                Reply::Ack(ReplicaAck { durable: true })
            }
            Some(replica_request::Request::Put(_)) => {
                self.coordinates.fetch_add(1, Ordering::Relaxed);
                if self.full.load(Ordering::Relaxed) {
                    let error = ErrorCode::DiskFull as u32;
                    return ReplicaReply {
                        id,
                        reply: Some(Reply::Put(ForwardedResult { error, ..ForwardedResult::default() })),
                    };
                }
                self.coordinated.subscribe().wait_for(|coordinated| *coordinated).await.unwrap();
                Reply::Put(ForwardedResult { siblings: 1, ..ForwardedResult::default() })
            }
            _ => {
                self.refused.store(true, Ordering::Relaxed);
                Reply::Refusal(ReplicaRefusal { reason: Reason::Overloaded as i32, ..ReplicaRefusal::default() })
            }
        };
        ReplicaReply { id, reply: Some(reply) }
    }
}

/// Counts down. Returns whether the count was above 0.
fn is_one_of(many: &AtomicU32) -> bool {
    many.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
}

/// Receives the messages of one connection.
struct Requests {
    other: Other,
    broke: Arc<Notify>,
    /// `None` once it has ended the stream.
    replies: Option<mpsc::Sender<ReplicaReply>>,
}

impl Incoming for Requests {
    type Message = ReplicaRequest;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }

    fn on_message(&mut self, request: ReplicaRequest) {
        use replica_request::Request;
        let breaks = match request.request {
            Some(Request::Write(_)) => self.other.takes.load(Ordering::Relaxed) && is_one_of(&self.other.breaks),
            Some(Request::Put(_)) if is_one_of(&self.other.leaves) => return self.replies = None,
            _ => false,
        };
        if breaks {
            return self.broke.notify_one();
        }
        let Some(replies) = self.replies.clone() else { return };
        let other = self.other.clone();
        tokio::spawn(async move { drop(replies.send(other.reply(request).await).await) });
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        self.replies = None;
        Ok(())
    }
}

/// A node that gives no receipts counts as down, and gets no hints.
#[tonic::async_trait]
impl Gossip for Other {
    async fn tell(&self, _: Request<GossipEnvelope>) -> Result<Response<GossipReceipt>, Status> {
        let from = Bytes::copy_from_slice(&self.id.0.to_be_bytes());
        Ok(Response::new(GossipReceipt { from, address: self.address.clone() }))
    }
}
