//! Gives the request path this node's clock, ring, links and store.

use std::{
    cell::{Cell, OnceCell},
    sync::{Arc, atomic::Ordering},
};

use arc_swap::Guard;
use dynamo_bucket_requests::{
    Availability, ClientResult, Host, NodeContext, Notice, Observation, PeerStatus, Phase, Refused, Request,
    RequestEvent, RequestId, Settings, Waiter,
    buckets::BucketSettings,
    memory::{BUFFERED_BYTES, Lease},
};
use dynamo_node_drivers::{
    links::ServerHost,
    maintenance::{Event, PeerRequest},
};
use dynamo_peer_link::{Class, Unsent};
use dynamo_ring::{NodeId, Partition, ring_config::RingConfig};
use dynamo_store::{Op, OpOutcome, Read, RecordKey, StoreError};
use dynamo_version::ContextCodec;
use dynamo_wire::v1::{
    ReplicaRefusal, ReplicaReply, ReplicaRequest, TableMessage, TimelineEvent, replica_refusal::Reason,
    replica_reply::Reply,
};
use tokio::sync::mpsc::OwnedPermit;

use super::{
    observe::observe,
    reply::{Destination, ReplyTo},
};
use crate::{cluster::View, front::Permit, local_node::LocalNode, store::Done, system::clock::Clock, tables};

/// The node during one call into the request path. It loads the view at most once, so make a new one for each call.
pub struct NodeHost<'a> {
    node: &'a Arc<LocalNode>,
    view: OnceCell<Guard<Arc<View>>>,
    /// The bucket of the request that begins, which saves its first step a second lookup.
    bucket: Cell<Option<Arc<BucketSettings>>>,
    /// The permit of the request that this step has answered. The step reports only afterwards that it was slow.
    answered: Option<Permit>,
}

impl<'a> NodeHost<'a> {
    /// A host for one call.
    pub fn new(node: &'a Arc<LocalNode>) -> Self {
        Self::with_bucket(node, None)
    }

    pub(super) fn with_bucket(node: &'a Arc<LocalNode>, bucket: Option<Arc<BucketSettings>>) -> Self {
        Self { node, view: OnceCell::new(), bucket: Cell::new(bucket), answered: None }
    }

    fn view(&self) -> &View {
        self.view.get_or_init(|| self.node.cluster.view())
    }
}

impl NodeContext for NodeHost<'_> {
    fn me(&self) -> NodeId {
        self.node.cluster.me
    }

    fn settings(&self) -> &Settings {
        &self.node.requests.settings
    }

    fn contexts(&self) -> &ContextCodec {
        &self.node.contexts
    }

    fn phase(&self) -> Phase {
        let requests = &self.node.requests;
        if requests.stopping.load(Ordering::Relaxed) {
            Phase::Stopping
        } else if requests.starting.load(Ordering::Relaxed) {
            Phase::Starting
        } else {
            Phase::Serving
        }
    }

    fn in_flight(&self) -> usize {
        self.node.requests.in_flight()
    }

    fn now_us(&self) -> u64 {
        self.node.clock.now_us()
    }

    fn wall_ms(&self) -> u64 {
        Clock::wall_ms()
    }

    fn ring_config(&self) -> &RingConfig {
        &self.view().config
    }

    fn member(&self, index: usize) -> PeerStatus {
        let peer = self.view().member(index);
        PeerStatus { availability: peer.availability(), latency_us: peer.latency_us() }
    }

    fn is_connected(&self, peer: NodeId, class: Class) -> bool {
        self.view().link(peer, class).is_some_and(|link| link.is_open())
    }

    fn last_break_us(&self) -> Option<u64> {
        Some(self.node.requests.last_break_us.load(Ordering::Relaxed)).filter(|us| *us != 0)
    }

    fn get_p95_us(&self) -> Option<u64> {
        Some(self.node.requests.get_p95_us.load(Ordering::Relaxed)).filter(|us| *us != 0)
    }

    fn grace_us(&self) -> u64 {
        self.node.requests.grace_us.load(Ordering::Relaxed)
    }

    fn bucket(&self, name: &str) -> Result<Arc<BucketSettings>, Refused> {
        match self.bucket.take() {
            Some(bucket) => Ok(bucket),
            None => self.node.buckets.get(name),
        }
    }

    fn is_complete(&self, partition: Partition) -> bool {
        self.node.cluster.is_complete(partition)
    }

    fn is_quarantined(&self) -> bool {
        self.node.cluster.is_quarantined()
    }
}

impl ServerHost for NodeHost<'_> {
    fn table_request(&mut self, from: NodeId, request: TableMessage, permit: Self::ReplyPermit) {
        tables::on_request(self.node, from, request, permit);
    }

    fn maintenance_request(&mut self, request: PeerRequest<Self::ReplyPermit>) {
        self.node.maintenance.report(Event::Request(request));
    }

    fn disk_us(&self) -> u64 {
        self.node.store.disk_us()
    }

    fn are_flushes_late(&self) -> bool {
        self.node.store.are_flushes_late()
    }

    fn processor_us(&self) -> u64 {
        Clock::processor_us()
    }
}

impl Host for NodeHost<'_> {
    type Caller = ReplyTo;
    type ReplyPermit = OwnedPermit<ReplicaReply>;

    // A step has a host of its own, which loads the view under the lock. So the ring never goes backwards for
    // the request, on whichever threads its steps run.
    fn start(&mut self, request: Request<ReplyTo>) {
        let bucket = self.bucket.take();
        self.node
            .requests
            .table
            .insert(request, |id, request| request.start(id, &mut Self::with_bucket(self.node, bucket)));
        self.node.requests.arrived.notify_one();
    }

    fn step(&mut self, id: RequestId, event: RequestEvent<'_>) {
        self.node.requests.table.step(id, |request| request.step(event, &mut Self::new(self.node)));
    }

    fn respond(&mut self, caller: ReplyTo, response: ClientResult) {
        self.explain(caller, response, Vec::new());
    }

    fn wants_timeline(caller: &ReplyTo) -> bool {
        matches!(caller, ReplyTo::Client(_, Destination::Explained(_)))
    }

    fn explain(&mut self, caller: ReplyTo, response: ClientResult, timeline: Vec<TimelineEvent>) {
        if let Err(refused) = &response {
            self.node.metrics.record_refusal(refused.code);
        }
        self.answered = caller.give(response, || timeline);
    }

    fn send(&mut self, to: NodeId, class: Class, request: ReplicaRequest) -> Result<(), Unsent> {
        self.view().link(to, class).ok_or(Unsent)?.send(request)
    }

    fn reply(&mut self, permit: Self::ReplyPermit, mut reply: ReplicaReply) {
        // A reply with a record holds memory until it is sent. Without that memory, the peer gets a refusal instead.
        if let Some(Reply::State(state)) = &mut reply.reply
            && !self.node.memory.hold_reply(&mut state.set)
        {
            let reason = Reason::Overloaded.into();
            let message = Refused::no_memory().message;
            reply.reply = Some(Reply::Refusal(ReplicaRefusal { reason, message, epoch: 0 }));
        }
        permit.send(reply);
    }

    fn forwarded_by(permit: Self::ReplyPermit, id: u64) -> ReplyTo {
        ReplyTo::Peer { id, permit }
    }

    fn submit(&mut self, op: Op, waiter: Waiter<Self::ReplyPermit>) {
        if let Op::Merge { key, set, .. } = &op
            && set.len() > BUFFERED_BYTES
        {
            self.note_size(key, set.len());
        }
        if let Err((done, busy)) = self.node.store.submit(op, Done::Request(self.node.clone(), waiter)) {
            done.reject(busy);
        }
    }

    fn read(&mut self, read: Read, waiter: Waiter<Self::ReplyPermit>) {
        if let Err((done, busy)) = self.node.store.read(read, Done::Request(self.node.clone(), waiter)) {
            done.reject(busy);
        }
    }

    fn read_cached(&mut self, read: &Read) -> Option<Result<OpOutcome, StoreError>> {
        self.node.store.read_from_memory(read)
    }

    fn reserve(&mut self, bytes: usize) -> Option<Lease> {
        Some(Arc::new(self.node.memory.for_request(bytes)?))
    }

    fn timeout_us(caller: &ReplyTo) -> u64 {
        caller.timeout_us()
    }

    fn known_size(&self, record: &RecordKey) -> usize {
        self.node.memory.known.of(record.as_bytes())
    }

    fn note_size(&mut self, record: &RecordKey, bytes: usize) {
        self.node.memory.known.note(record.as_bytes(), bytes);
    }

    fn random(&mut self) -> u64 {
        rand::random()
    }

    fn notify(&mut self, notice: Notice) {
        let maintenance = &self.node.maintenance;
        match notice {
            Notice::NewerRing(peer) => maintenance.report(Event::NewerRing(peer)),
            Notice::OlderRing(peer) => maintenance.report(Event::OlderRing(peer)),
            Notice::Damaged(record) => maintenance.report(Event::Damaged(record.as_bytes().clone())),
            Notice::ReadOnly => self.view().me().set_availability(Availability::ReadOnly),
            Notice::Latency(peer, us) => {
                if let Some(peer) = self.view().peer(peer) {
                    peer.record_latency(us);
                }
            }
            Notice::Handoff(event) => self.node.handoff.send(event),
        }
    }

    fn observe(&mut self, observation: Observation<'_>) {
        observe(observation, self.node, self.answered.as_ref());
    }
}
