//! The smallest host: a cluster in one thread, with stores in memory and one queue for messages and disk operations.
//! Messages are encoded and decoded. The tests use it, and so do the instruction counts of `bench-micro`.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use dynamo_bucket_requests::{
    Availability, ClientRequest, ClientResult, Host, NodeContext, Notice, Observation, PeerStatus, Phase, Progress,
    Refused, Request, RequestEvent, RequestId, Settings, Waiter,
    buckets::{BucketSettings, BucketTable},
    coordinator, forwarded_reply,
    memory::Lease,
    replica,
};
use dynamo_engine::MemoryEngine;
use dynamo_peer_link::{Class, Unsent};
use dynamo_ring::{NodeId, Partition, Ring, ring_config::RingConfig};
use dynamo_store::{Core, CoreSettings, Identity, LEAF_NOTES, Op, OpOutcome, OpenFacts, Read, StoreError};
use dynamo_version::ContextCodec;
use dynamo_wire::v1::{ReplicaReply, ReplicaRequest, TimelineEvent};
use prost::Message;

/// All nodes, of which one runs at a time. A node is named by its index in the ring.
pub struct Cluster {
    pub nodes: Vec<Node>,
    /// The node that runs.
    pub at: usize,
    pub ring_config: RingConfig,
    pub settings: Settings,
    pub now_us: u64,
    /// Whether the stores answer reads at once.
    pub cached: bool,
    /// What has yet to happen, and on which node.
    pub queue: VecDeque<(usize, Work)>,
    /// The requests in flight, each with its id and its coordinator's index.
    pub requests: Vec<(RequestId, usize, Box<Request<Caller>>)>,
    pub responses: Vec<ClientResult>,
    /// The timeline of the last request that has asked for one.
    pub timeline: Vec<TimelineEvent>,
    /// The replicas that slow requests have waited for.
    pub late: Vec<NodeId>,
    pub notices: Vec<(usize, Notice)>,
    /// The memory that requests may reserve, and their reservations.
    pub memory_bytes: usize,
    reserved: Vec<Arc<usize>>,
    buckets: BucketTable,
    contexts: ContextCodec,
    last_id: u64,
}

pub struct Node {
    pub store: Core,
    pub phase: Phase,
    /// What all nodes believe about it, and whether their streams to it are open.
    pub availability: Availability,
    pub connected: bool,
}

pub enum Work {
    Request { from: usize, encoded: Bytes },
    Reply { from: usize, encoded: Bytes },
    Op(Vec<Op>, Waiter<usize>),
    Read(Box<Read>, Waiter<usize>),
}

pub enum Caller {
    Client,
    /// A client that has asked for a timeline.
    Explained,
    /// The node that has forwarded the request, and its id for it.
    Peer(usize, u64),
}

impl Cluster {
    pub fn new(ring: Ring, buckets: BucketTable) -> Self {
        let node = |id: NodeId| {
            let settings = CoreSettings {
                identity: Identity { node: id.0, incarnation: 1 },
                hints_bytes_max: 1 << 20,
                siblings_max: 100,
                tree_shape: Default::default(),
                leaf_notes: LEAF_NOTES,
            };
            let (store, _) = Core::open(Arc::new(MemoryEngine::new()), settings, OpenFacts::NoFile).unwrap();
            Node { store, phase: Phase::Serving, availability: Availability::Up, connected: true }
        };
        Self {
            nodes: ring.members().iter().map(|member| node(member.id)).collect(),
            at: 0,
            ring_config: RingConfig::first(ring),
            settings: Settings::default(),
            now_us: 0,
            cached: true,
            queue: VecDeque::new(),
            requests: Vec::new(),
            responses: Vec::new(),
            timeline: Vec::new(),
            late: Vec::new(),
            notices: Vec::new(),
            memory_bytes: usize::MAX,
            reserved: Vec::new(),
            buckets,
            contexts: ContextCodec::new(b"a key for a test", "test"),
            last_id: 0,
        }
    }

    pub fn id(&self, node: usize) -> NodeId {
        self.ring().members()[node].id
    }

    fn index(&self, id: NodeId) -> usize {
        self.ring().members().iter().position(|member| member.id == id).unwrap()
    }

    /// The memory of the leases that requests still hold.
    pub fn reserved_bytes(&mut self) -> usize {
        self.reserved.retain(|lease| Arc::strong_count(lease) > 1);
        self.reserved.iter().map(|lease| **lease).sum()
    }

    pub fn begin(&mut self, node: usize, request: ClientRequest) {
        self.at = node;
        coordinator::begin(request, Caller::Client, self);
    }

    /// Works until the queue is empty. Returns the client's response, if there is one by then.
    pub fn run(&mut self) -> Option<ClientResult> {
        while self.work() {}
        self.responses.pop()
    }

    /// Does the first work in the queue. Returns false if there is none.
    pub fn work(&mut self) -> bool {
        let Some((node, work)) = self.queue.pop_front() else { return false };
        self.at = node;
        match work {
            Work::Request { from, encoded } => {
                replica::serve(self.id(from), ReplicaRequest::decode(encoded).unwrap(), from, self);
            }
            Work::Reply { from, encoded } => {
                coordinator::on_reply(self.id(from), ReplicaReply::decode(encoded).unwrap(), self);
            }
            Work::Op(op, waiter) => {
                let result = self.nodes[node].store.apply(op).pop().unwrap();
                if let Ok(OpOutcome::Applied(applied)) = &result {
                    waiter.applied(applied, self);
                }
                waiter.done(result, self);
            }
            Work::Read(read, waiter) => waiter.done(self.nodes[node].store.read(&read), self),
        }
        true
    }
}

impl NodeContext for Cluster {
    fn me(&self) -> NodeId {
        self.id(self.at)
    }

    fn settings(&self) -> &Settings {
        &self.settings
    }

    fn contexts(&self) -> &ContextCodec {
        &self.contexts
    }

    fn phase(&self) -> Phase {
        self.nodes[self.at].phase
    }

    fn in_flight(&self) -> usize {
        self.requests.len()
    }

    fn now_us(&self) -> u64 {
        self.now_us
    }

    fn wall_ms(&self) -> u64 {
        self.now_us / 1000
    }

    fn ring_config(&self) -> &RingConfig {
        &self.ring_config
    }

    fn member(&self, index: usize) -> PeerStatus {
        PeerStatus { availability: self.nodes[index].availability, latency_us: 100 }
    }

    fn is_connected(&self, peer: NodeId, _: Class) -> bool {
        self.nodes[self.index(peer)].connected
    }

    fn last_break_us(&self) -> Option<u64> {
        None
    }

    fn get_p95_us(&self) -> Option<u64> {
        None
    }

    fn grace_us(&self) -> u64 {
        0
    }

    fn bucket(&self, name: &str) -> Result<Arc<BucketSettings>, Refused> {
        self.buckets.get(name, true)
    }

    fn is_complete(&self, _: Partition) -> bool {
        true
    }

    fn is_quarantined(&self) -> bool {
        false
    }
}

impl Host for Cluster {
    type Caller = Caller;
    type ReplyPermit = usize;

    fn start(&mut self, request: Request<Caller>) {
        self.last_id += 1;
        let id = RequestId(self.last_id);
        let mut request = Box::new(request);
        if request.start(id, self) == Progress::Pending {
            self.requests.push((id, self.at, request));
        }
    }

    fn step(&mut self, id: RequestId, event: RequestEvent<'_>) {
        let Some(index) = self.requests.iter().position(|(known, ..)| *known == id) else { return };
        let (_, node, mut request) = self.requests.swap_remove(index);
        self.at = node;
        if request.step(event, self) == Progress::Pending {
            self.requests.push((id, node, request));
        }
    }

    fn respond(&mut self, caller: Caller, response: ClientResult) {
        match caller {
            Caller::Client | Caller::Explained => self.responses.push(response),
            Caller::Peer(peer, id) => self.reply(peer, forwarded_reply(id, response)),
        }
    }

    fn wants_timeline(caller: &Caller) -> bool {
        matches!(caller, Caller::Explained)
    }

    fn explain(&mut self, caller: Caller, response: ClientResult, timeline: Vec<TimelineEvent>) {
        self.timeline = timeline;
        self.respond(caller, response);
    }

    fn send(&mut self, to: NodeId, _: Class, request: ReplicaRequest) -> Result<(), Unsent> {
        let to = self.index(to);
        if !self.nodes[to].connected {
            return Err(Unsent);
        }
        self.queue.push_back((to, Work::Request { from: self.at, encoded: request.encode_to_vec().into() }));
        Ok(())
    }

    fn reply(&mut self, peer: usize, reply: ReplicaReply) {
        self.queue.push_back((peer, Work::Reply { from: self.at, encoded: reply.encode_to_vec().into() }));
    }

    fn forwarded_by(peer: usize, id: u64) -> Caller {
        Caller::Peer(peer, id)
    }

    fn submit(&mut self, op: Op, waiter: Waiter<usize>) {
        self.queue.push_back((self.at, Work::Op(vec![op], waiter)));
    }

    fn read(&mut self, read: Read, waiter: Waiter<usize>) {
        self.queue.push_back((self.at, Work::Read(Box::new(read), waiter)));
    }

    fn read_cached(&mut self, read: &Read) -> Option<Result<OpOutcome, StoreError>> {
        self.cached.then(|| self.nodes[self.at].store.read(read))
    }

    fn reserve(&mut self, bytes: usize) -> Option<Lease> {
        if self.reserved_bytes() + bytes > self.memory_bytes {
            return None;
        }
        let lease = Arc::new(bytes);
        self.reserved.push(lease.clone());
        Some(lease)
    }

    fn random(&mut self) -> u64 {
        self.now_us
    }

    fn notify(&mut self, notice: Notice) {
        if !matches!(notice, Notice::Latency(..)) {
            self.notices.push((self.at, notice));
        }
    }

    fn observe(&mut self, observation: Observation<'_>) {
        if let Observation::Slow { late, .. } = observation {
            self.late.extend(late);
        }
    }
}
