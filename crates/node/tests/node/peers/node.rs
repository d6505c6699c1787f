//! The node "a", and the requests that peers send to it.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Stdio},
    task::{Context, Poll},
};

use bytes::Bytes;
use dynamo_frames::{Call, Exchange, Incoming, Opened, Queue};
use dynamo_maintenance::{MaintenanceRequest, MaintenanceResponse};
use dynamo_node::config::{Config, Setting, load};
use dynamo_ring::{NodeId, register::Value, ring_config::RingConfig};
use dynamo_test_support::processes::{in_time, with_default_signals};
use dynamo_version::{Actor, Causality, Dot, Mode, Payload, SiblingSet, Timestamp};
use dynamo_wire::{
    CLUSTER_METADATA, EXCHANGE_PATH, NODE_METADATA, PEER_PROTOCOL, PROTOCOL_LOWEST_METADATA, PROTOCOL_METADATA,
    v1::{
        GossipEnvelope, KeepQuestion, ReplicaRead, ReplicaReply, ReplicaRequest, ReplicaWrite,
        gossip_client::GossipClient, replica_refusal::Reason, replica_reply::Reply, replica_request,
    },
};
use http::HeaderMap;
use rustix::process::{Pid, Signal, kill_process};
use tokio::{net::TcpStream, sync::mpsc};
use tonic::{
    Status,
    transport::{Channel, Endpoint},
};

use super::{other::LIMITS, until};

/// The running node "a". "b" is a member too, and this test plays it.
pub struct One {
    child: Child,
    _dir: tempfile::TempDir,
    config: Config,
    peer: String,
    pub client: String,
}

impl Drop for One {
    fn drop(&mut self) {
        // If the process has ended already, only its exit code is left to collect.
        let _ = self.signal(Signal::KILL);
        let _ = self.child.wait();
    }
}

pub fn free() -> String {
    dynamo_test_support::ports::reserve().to_string()
}

pub async fn channel(address: &str) -> Channel {
    Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
}

impl One {
    pub fn start() -> One {
        One::start_with("127.0.0.1:1")
    }

    /// Starts the node with "b" at this address.
    pub fn start_with(b: &str) -> One {
        One::start_with_replicas(b, 2)
    }

    /// The same, with this many replicas for each key.
    pub fn start_with_replicas(b: &str, replicas: usize) -> One {
        let replication = format!("cluster.replication={replicas}");
        let dir = tempfile::tempdir().unwrap();
        let peer = free();
        let client = free();
        let members = format!(
            "cluster.members=[{{name: a, zone: z, address: \"{peer}\"}}, {{name: b, zone: y, address: \"{b}\"}}]"
        );
        let data = format!("node.data_dir={}", dir.path().display());
        let peer_listen = format!("node.peer_listen={peer}");
        let client_listen = format!("node.client_listen={client}");
        let settings = [
            &members,
            &replication,
            "cluster.partitions=8",
            "storage.engine=memory",
            "tls.mode=plaintext",
            "node.name=a",
            &data,
            &peer_listen,
            &client_listen,
            "node.http_listen=127.0.0.1:0",
        ];
        let flags: Vec<Setting> = settings.iter().map(|setting| Setting::from_flag(setting).unwrap()).collect();
        let config = load(None, [], &flags).unwrap();
        let mut command = with_default_signals(env!("CARGO_BIN_EXE_dynamo-node"));
        command.env_clear().stderr(Stdio::piped()).args(settings.iter().flat_map(|setting| ["--set", setting]));
        let mut child = command.spawn().unwrap();
        let mut log = BufReader::new(child.stderr.take().unwrap());
        let mut line = String::new();
        while !line.contains(" ready ") {
            line.clear();
            assert!(in_time(child.id(), || log.read_line(&mut line).unwrap()) > 0, "it ended before it was ready");
        }
        // Reads the rest of the log, so that a full pipe does not block the node.
        std::thread::spawn(move || log.lines().count());
        One { child, _dir: dir, config, peer, client }
    }

    fn signal(&self, signal: Signal) -> rustix::io::Result<()> {
        kill_process(Pid::from_raw(self.child.id().cast_signed()).unwrap(), signal)
    }

    /// Tells the node to stop in order.
    pub fn stop(&self) {
        self.signal(Signal::TERM).unwrap();
    }

    pub fn id(&self, name: &str) -> NodeId {
        self.first().ring().members().iter().find(|member| member.name == name).unwrap().id
    }

    pub fn first(&self) -> RingConfig {
        RingConfig::first(self.config.first_ring().unwrap())
    }

    /// Opens a connection as the peer `from`, which knows these protocol versions. Returns the node's response.
    pub async fn link(
        &self,
        from: NodeId,
        (lowest, highest): (Option<u32>, Option<u32>),
    ) -> Result<(Opened<TcpStream>, HeaderMap), Status> {
        let mut headers = HeaderMap::new();
        headers.insert(CLUSTER_METADATA, self.config.cluster.name.parse().unwrap());
        headers.insert(NODE_METADATA, from.to_string().parse().unwrap());
        highest.into_iter().for_each(|highest| drop(headers.insert(PROTOCOL_METADATA, highest.into())));
        lowest.into_iter().for_each(|lowest| drop(headers.insert(PROTOCOL_LOWEST_METADATA, lowest.into())));
        let connection = TcpStream::connect(&self.peer).await.unwrap();
        dynamo_frames::open(connection, &Call { path: EXCHANGE_PATH.to_owned(), headers }).await
    }

    /// The protocol version with which the node answers a peer that knows these.
    pub async fn opens(&self, speaks: (Option<u32>, Option<u32>)) -> Result<String, Status> {
        let (_, headers) = self.link(self.id("b"), speaks).await?;
        Ok(headers[PROTOCOL_METADATA].to_str().unwrap().to_owned())
    }

    /// The same with a gossip message.
    pub async fn tells(&self, (lowest, highest): (Option<u32>, Option<u32>)) -> Result<(), Status> {
        let envelope = GossipEnvelope {
            cluster: self.config.cluster.name.clone(),
            from: Bytes::copy_from_slice(&self.id("b").0.to_be_bytes()),
            protocol_lowest: lowest.unwrap_or_default(),
            protocol: highest.unwrap_or_default(),
            ..GossipEnvelope::default()
        };
        GossipClient::new(channel(&self.peer).await).tell(envelope).await.map(drop)
    }

    /// Sends the queued requests as a peer, and passes on the replies, until the node closes the connection. Returns
    /// why it ended.
    pub async fn exchange(
        &self,
        from: NodeId,
        requests: mpsc::Receiver<ReplicaRequest>,
        replies: mpsc::UnboundedSender<ReplicaReply>,
    ) -> Status {
        let (opened, _) = self.link(from, (None, Some(PEER_PROTOCOL))).await.unwrap();
        Exchange::new(opened, LIMITS, Replies(replies), Queue::new(requests)).await.unwrap_err()
    }

    /// Sends one request as a peer, and returns the reply.
    async fn ask(&self, from: NodeId, epoch: u64, request: replica_request::Request) -> Reply {
        // The queue stays open until the reply has arrived.
        let (send, requests) = mpsc::channel(1);
        let (tell, mut replies) = mpsc::unbounded_channel();
        send.send(ReplicaRequest { id: 5, epoch, request: Some(request) }).await.unwrap();
        tokio::select! {
            ended = self.exchange(from, requests, tell) => panic!("{ended:?}"),
            reply = replies.recv() => match reply {
                Some(ReplicaReply { id: 5, reply: Some(reply) }) => reply,
                other => panic!("{other:?}"),
            },
        }
    }

    async fn request(&self, request: &MaintenanceRequest) -> MaintenanceResponse {
        let peer_request = Bytes::from(request.encode());
        let ask = replica_request::Request::Keep(KeepQuestion { question: peer_request });
        match self.ask(self.id("b"), 1, ask).await {
            Reply::Keep(keep) => MaintenanceResponse::decode(&keep.answer).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    /// Tells the node that these ring configurations were chosen, one after the other. Waits until it uses the last
    /// one.
    pub async fn learns(&self, ring_configs: &[RingConfig]) -> u64 {
        let first = self.first();
        let mut value = Value::first(first.member_disks(), first.encode()).unwrap();
        for ring_config in ring_configs {
            value = value.next(ring_config.member_disks(), ring_config.encode()).unwrap();
        }
        let epoch = ring_configs.last().unwrap().ring().epoch();
        self.request(&MaintenanceRequest::Announce(value)).await;
        // The node shows that it has the new ring when it no longer refuses a member's write of that epoch as too new.
        until(async || {
            (self.write(self.id("b"), epoch).await.map_err(|why| why.0) != Err(Reason::Behind)).then_some(())
        })
        .await;
        epoch
    }

    /// Sends a write to the node as a replica. If the node refuses, returns the reason, the message and the epoch.
    pub async fn write(&self, from: NodeId, epoch: u64) -> Result<(), (Reason, String, u64)> {
        let mut set = SiblingSet::new();
        let dot = Dot { actor: Actor { node: from.0, incarnation: 1, key_epoch: 1 }, counter: 1 };
        set.write(&Causality::new(), dot, Timestamp(1), Payload::Value(Bytes::from("v")), Mode::Siblings);
        let set = set.encode();
        let bucket = "default".to_owned();
        let key = Bytes::from("key");
        let digest = SiblingSet::digest(&set);
        let write = ReplicaWrite { bucket, key, set, digest, ..ReplicaWrite::default() };
        answer(self.ask(from, epoch, replica_request::Request::Write(write)).await).map(drop)
    }

    pub async fn read(
        &self,
        from: NodeId,
        epoch: u64,
        key: &'static str,
    ) -> Result<Option<u64>, (Reason, String, u64)> {
        let bucket = "default".to_owned();
        let key = Bytes::from(key);
        let read = ReplicaRead { bucket, key, ..ReplicaRead::default() };
        answer(self.ask(from, epoch, replica_request::Request::Read(read)).await)
    }
}

/// Passes on each reply.
struct Replies(mpsc::UnboundedSender<ReplicaReply>);

impl Incoming for Replies {
    type Message = ReplicaReply;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }

    fn on_message(&mut self, reply: ReplicaReply) {
        // The test may no longer wait for it.
        let _ = self.0.send(reply);
    }

    /// Fails as in a real node: no more requests can be sent.
    fn on_closed(&mut self) -> Result<(), Status> {
        Err(Status::unavailable("closed"))
    }
}

fn answer(reply: Reply) -> Result<Option<u64>, (Reason, String, u64)> {
    match reply {
        Reply::Ack(_) => Ok(None),
        Reply::State(state) => Ok(Some(state.digest)),
        Reply::Refusal(refusal) => Err((refusal.reason(), refusal.message, refusal.epoch)),
        other => panic!("{other:?}"),
    }
}
