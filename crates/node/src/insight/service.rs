//! Serves `dynamo.v1.Insight` to clients, and `dynamo.v1.InsightPeer` to the node that a client has asked.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_admission::Right;
use dynamo_bucket_requests::{Availability, ClientRequest, ClientResponse, Refused};
use dynamo_item::partition_of;
use dynamo_ring::{NodeId, Partition, Ring};
use dynamo_wire::v1::{
    ErrorCode, Explanation, FetchRequest, GetRequest, HotKeysRequest, HotKeysResponse, LoadRequest, LoadResponse,
    MissingNode, NodeLoad, NodeSample, PutRequest, PutResponse, UpdateRequest, explanation,
    insight_peer_client::InsightPeerClient, insight_peer_server::InsightPeer, insight_server::Insight,
};
use futures_util::future::join_all;
use tokio::sync::oneshot;
use tonic::{Code, Request, Response, Status, transport::Channel};

use super::{
    sampler::{MEASURES, sample},
    sketch::{KEYS, merge},
};
use crate::{
    front::{
        self,
        grpc::{admitted, identified},
    },
    local_node::LocalNode,
    maintenance,
    net::{
        calls::{PeerCalls, admit_peer},
        link::PEER_MESSAGE_BYTES,
    },
    requests::{
        self,
        reply::{Destination, ReplyTo, failure, status},
    },
    system::clock::Clock,
};

/// How long a peer may take to send what it has in memory.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(1500);

/// Serves the calls of clients and of peers.
pub struct InsightService {
    /// The node.
    pub node: Arc<LocalNode>,
    /// Reaches the other nodes.
    pub peers: PeerCalls,
}

impl InsightService {
    fn name(&self, id: NodeId) -> String {
        maintenance::name(&self.node.cluster.view().config, id)
    }

    /// The members, and those that join or leave, because clients may reach them too.
    fn nodes(&self) -> Vec<(NodeId, Availability)> {
        self.node.cluster.view().peers().iter().map(|peer| (peer.id, peer.availability())).collect()
    }

    fn peer(&self, id: NodeId) -> Result<InsightPeerClient<Channel>, Status> {
        Ok(InsightPeerClient::new(self.peers.channel(id)?).max_decoding_message_size(PEER_MESSAGE_BYTES))
    }

    async fn sample_of(&self, id: NodeId, request: &HotKeysRequest) -> Result<NodeSample, Status> {
        let duration = checked_duration(request)?;
        if id == self.node.cluster.me {
            return sample(&self.node, duration, &request.table).await.map_err(status);
        }
        let call = async { self.peer(id)?.sample(self.peers.request(id, request.clone())?).await };
        // A longer sample also waits longer, for nodes that are overloaded.
        self.peers.wait(id, duration + RESPONSE_TIMEOUT.max(duration / 5), call).await
    }

    async fn load_of(&self, id: NodeId) -> Result<NodeLoad, Status> {
        let node = &self.node;
        if id == node.cluster.me {
            let requests = node.metrics.requests();
            let hints = node.store.counters().hints();
            let clock_ms = node.clock.now_us() / 1000;
            let traffic = Some(node.metrics.traffic.report());
            return Ok(NodeLoad { name: self.name(id), requests, clock_ms, hints, traffic });
        }
        let call = async { self.peer(id)?.own_load(self.peers.request(id, LoadRequest {})?).await };
        self.peers.wait(id, RESPONSE_TIMEOUT, call).await
    }

    /// Runs a request as any other, and returns its result with its timeline.
    async fn explain<T>(&self, request: Request<T>, wrap: fn(T) -> ClientRequest) -> Response<Explanation> {
        let (principal, message) = identified(request);
        let request = wrap(message);
        let view = Arc::clone(&self.node.cluster.view());
        let partition = partition_of(view.ring().partitions(), request.key()).into();
        let (caller, explained) = oneshot::channel();
        match front::admit_request(&self.node, &principal, &request).await {
            Ok(permit) => requests::begin(&self.node, request, ReplyTo::Client(permit, Destination::Explained(caller))),
            Err(refused) => drop(caller.send((Err(refused), Vec::new()))),
        }
        let (response, events) = explained.await.unwrap_or_else(|_| (Err(Refused::lost()), Vec::new()));
        let result = Some(match response {
            Ok(ClientResponse::Get(found)) => explanation::Result::Get(found),
            Ok(ClientResponse::Fetched(fetched)) => explanation::Result::Fetch(fetched.into_response()),
            Ok(ClientResponse::Written { context, siblings }) => {
                explanation::Result::Put(PutResponse { context, siblings })
            }
            Err(refused) => explanation::Result::Failure(failure(refused)),
        });
        let node = self.name(self.node.cluster.me);
        let replicas = replica_nodes(view.ring(), partition);
        Response::new(Explanation { result, node, partition, homes: replicas, events })
    }
}

fn checked_duration(request: &HotKeysRequest) -> Result<Duration, Status> {
    if (100..=60_000).contains(&request.duration_ms) && (1..=KEYS).contains(&(request.top as usize)) {
        return Ok(Duration::from_millis(request.duration_ms.into()));
    }
    let why = format!("a sample takes 0.1 to 60 seconds, and names 1 to {KEYS} keys: nothing was counted");
    Err(status(Refused::new(ErrorCode::InvalidArgument, why)))
}

/// The names of a partition's replicas. Empty if the ring has no such partition: the number may come from a peer.
fn replica_nodes(ring: &Ring, partition: u32) -> Vec<String> {
    let Ok(partition) = u16::try_from(partition).map(Partition) else { return Vec::new() };
    if !ring.partitions().contains(partition) {
        return Vec::new();
    }
    ring.walk(partition).take(ring.replicas()).map(|replica| replica.name.clone()).collect()
}

fn why_missing(status: &Status) -> String {
    match status.code() {
        Code::ResourceExhausted => status.message().to_owned(),
        _ => "no answer came in time".to_owned(),
    }
}

#[tonic::async_trait]
impl Insight for InsightService {
    async fn hot_keys(&self, request: Request<HotKeysRequest>) -> Result<Response<HotKeysResponse>, Status> {
        let (permit, request) = admitted(request);
        checked_duration(&request)?;
        let mut report =
            HotKeysResponse { began_ms: Clock::wall_ms(), duration_ms: request.duration_ms, ..Default::default() };

        let mut nodes = Vec::from_iter(self.nodes().into_iter().map(|(id, _)| (self.name(id), id)));
        nodes.sort();
        let samples = join_all(nodes.iter().map(|(_, id)| self.sample_of(*id, &request))).await;
        let mut rankings = Vec::new();
        for ((name, id), sample) in nodes.into_iter().zip(samples) {
            match sample {
                Ok(sample) => {
                    rankings.extend(sample.rankings);
                    report.counted.push(name);
                }
                Err(status) if id == self.node.cluster.me => return Err(status),
                // A node that has left, or has not joined yet, is not missed.
                Err(_) if self.node.cluster.view().ring().member(id).is_none() => {}
                Err(status) => report.missing.push(MissingNode { name, why: why_missing(&status) }),
            }
        }

        let merged = |measure| {
            merge(measure, rankings.iter().filter(|ranking| ranking.measure == measure), request.top as usize)
        };
        report.rankings = MEASURES.map(merged).into();

        // A key is data. Only a caller that could list or scan its dataset gets it.
        let view = self.node.cluster.view();
        let rights = &permit.principal().caller.rights;
        let reads_tables = rights.have(Right::Backup) && self.node.front.check_tables().is_ok();
        for key in report.rankings.iter_mut().flat_map(|ranking| &mut ranking.keys) {
            key.homes = replica_nodes(view.ring(), key.partition);
            let may_see = if key.dynamodb { reads_tables } else { rights.have(Right::List) };
            if !may_see {
                key.key = Bytes::new();
            }
        }
        Ok(Response::new(report))
    }

    async fn load(&self, _: Request<LoadRequest>) -> Result<Response<LoadResponse>, Status> {
        let running = self.nodes().into_iter().filter(|(_, availability)| *availability != Availability::Down);
        let loads = join_all(running.map(|(id, _)| self.load_of(id))).await;
        Ok(Response::new(LoadResponse { nodes: loads.into_iter().flatten().collect() }))
    }

    async fn explain_get(&self, request: Request<GetRequest>) -> Result<Response<Explanation>, Status> {
        Ok(self.explain(request, ClientRequest::Get).await)
    }

    async fn explain_put(&self, request: Request<PutRequest>) -> Result<Response<Explanation>, Status> {
        Ok(self.explain(request, ClientRequest::Put).await)
    }

    async fn explain_fetch(&self, request: Request<FetchRequest>) -> Result<Response<Explanation>, Status> {
        Ok(self.explain(request, ClientRequest::Fetch).await)
    }

    async fn explain_update(&self, request: Request<UpdateRequest>) -> Result<Response<Explanation>, Status> {
        Ok(self.explain(request.map(Box::new), ClientRequest::Update).await)
    }
}

#[tonic::async_trait]
impl InsightPeer for InsightService {
    async fn sample(&self, request: Request<HotKeysRequest>) -> Result<Response<NodeSample>, Status> {
        self.sample_of(self.node.cluster.me, &admit_peer(&self.node, request)?).await.map(Response::new)
    }

    async fn own_load(&self, request: Request<LoadRequest>) -> Result<Response<NodeLoad>, Status> {
        admit_peer(&self.node, request)?;
        self.load_of(self.node.cluster.me).await.map(Response::new)
    }
}
