//! Gives the request path a simulated node's clock, ring, streams and store.

use std::{rc::Rc, sync::Arc};

use dynamo_bucket_requests::{
    ClientResponse, ClientResult, Host, NodeContext, Notice, Observation, PeerStatus, Phase, Progress, Refused,
    Request, RequestEvent, RequestId, Settings, Waiter, buckets::BucketSettings, forwarded_reply,
};
use dynamo_node_drivers::{links::ServerHost, maintenance};
use dynamo_peer_link::{Class, Unsent};
use dynamo_ring::{NodeId, Partition, ring_config::RingConfig};
use dynamo_store::{Core, Op, OpOutcome, Read, StoreError};
use dynamo_version::ContextCodec;
use dynamo_wire::v1::{ErrorCode, ReplicaReply, ReplicaRequest, TableMessage, replica_request};

use super::{OpenRequest, observe::Notes};
use crate::{
    coverage::cover,
    known_bad::KnownBad,
    message::{self, About, PeerRequest, ReplyStream},
    node::{Done, Node},
    world::{Kernel, NodeEvent, View, index_of, say},
};

/// The share of reads that find their record in memory.
const CACHED_PERMILLE: u32 = 500;

/// Where a response goes.
pub enum Caller {
    Client { client: u8, attempt: u32 },
    Peer { stream: ReplyStream, id: u64 },
}

/// A node during one call into the request path.
pub struct SimHost<'a> {
    pub(super) node: &'a mut Node,
    pub(super) kernel: &'a mut Kernel,
    pub(super) view: Rc<View>,
    /// The notes of the request that makes a step now.
    pub(super) notes: Notes,
}

impl<'a> SimHost<'a> {
    pub fn new(node: &'a mut Node, kernel: &'a mut Kernel) -> Self {
        Self { view: node.view.clone(), node, kernel, notes: Notes::default() }
    }

    pub fn core(&self) -> &Core {
        self.node.store.core()
    }

    /// Runs a step of a request that is not in the table, and puts it there unless it has ended.
    fn run(
        &mut self,
        id: RequestId,
        mut entry: Box<OpenRequest>,
        step: impl FnOnce(&mut Request<Caller>, &mut Self) -> Progress,
    ) {
        let OpenRequest { request, notes } = &mut *entry;
        self.notes = std::mem::take(notes);
        let progress = step(request, self);
        if progress != Progress::Pending || request.next_time() > self.kernel.clock_us() {
            self.count_late_sync();
        }
        if progress == Progress::Pending {
            *notes = std::mem::take(&mut self.notes);
            self.node.plan_tick(request.next_time(), self.kernel);
            self.node.requests.table.insert(id, entry);
        }
    }
}

impl NodeContext for SimHost<'_> {
    fn me(&self) -> NodeId {
        self.node.id()
    }

    fn settings(&self) -> &Settings {
        &self.node.requests.settings
    }

    fn contexts(&self) -> &ContextCodec {
        &self.node.contexts
    }

    fn phase(&self) -> Phase {
        self.node.lifecycle.phase
    }

    fn in_flight(&self) -> usize {
        self.node.requests.len()
    }

    fn now_us(&self) -> u64 {
        self.kernel.clock_us()
    }

    fn wall_ms(&self) -> u64 {
        self.kernel.wall_ms(self.node.me)
    }

    fn ring_config(&self) -> &RingConfig {
        &self.view.ring_config
    }

    fn member(&self, index: usize) -> PeerStatus {
        self.node.peers[usize::from(index_of(self.ring().members()[index].id))]
    }

    fn is_connected(&self, peer: NodeId, class: Class) -> bool {
        self.node.is_open(index_of(peer), class)
    }

    fn last_break_us(&self) -> Option<u64> {
        self.node.requests.broke_us
    }

    fn get_p95_us(&self) -> Option<u64> {
        self.node.requests.get_p95_us
    }

    fn grace_us(&self) -> u64 {
        self.node.requests.grace_us
    }

    fn bucket(&self, name: &str) -> Result<Arc<BucketSettings>, Refused> {
        self.node.buckets.get(name, self.node.are_buckets_complete && !self.node.is_behind)
    }

    fn is_complete(&self, partition: Partition) -> bool {
        self.node.is_complete(partition)
    }

    fn knows_baselines(&self) -> bool {
        true
    }

    fn is_quarantined(&self) -> bool {
        self.node.is_quarantined()
    }
}

impl ServerHost for SimHost<'_> {
    fn table_request(&mut self, from: NodeId, request: TableMessage, stream: ReplyStream) {
        self.node.on_table_request(from, request, stream, self.kernel);
    }

    fn maintenance_request(&mut self, request: maintenance::PeerRequest<ReplyStream>) {
        self.node.notify_maintenance(maintenance::Event::Request(request), self.kernel);
    }

    fn disk_us(&self) -> u64 {
        self.node.syncs.present_us(self.kernel.clock_us())
    }

    fn are_flushes_late(&self) -> bool {
        self.node.store.disk().are_flushes_late()
    }

    /// A simulated node computes in no time. The variant claims a whole core.
    fn processor_us(&self) -> u64 {
        if self.kernel.known_bad == Some(KnownBad::StarvedPassesForBusy) { self.kernel.clock_us() } else { 0 }
    }
}

impl Host for SimHost<'_> {
    type Caller = Caller;
    type ReplyPermit = ReplyStream;

    fn start(&mut self, request: Request<Caller>) {
        self.node.requests.last_id += 1;
        let id = RequestId(self.node.requests.last_id);
        let notes = std::mem::take(&mut self.notes);
        self.run(id, Box::new(OpenRequest { request, notes }), |request, host| request.start(id, host));
    }

    fn step(&mut self, id: RequestId, event: RequestEvent<'_>) {
        if let Some(entry) = self.node.requests.table.remove(&id) {
            self.run(id, entry, |request, host| request.step(event, host));
        }
    }

    /// Sends a request's result to its client, or to the peer that has forwarded it. Known-bad variants falsify it.
    fn respond(&mut self, caller: Caller, mut response: ClientResult) {
        if response.is_err() && self.notes.is_resent {
            cover!("put.failed_after_resend");
        }
        match (&mut response, self.notes.too_wide_context.take()) {
            (Err(Refused { code: ErrorCode::CoordinatorLost, .. }), _) => cover!("put.coordinator_lost"),
            (Ok(ClientResponse::Written { context, .. }), Some(too_wide)) => *context = too_wide,
            _ => {}
        }
        if let (Ok(ClientResponse::Fetched(fetched)), Some(set)) = (&mut response, self.notes.found.take()) {
            self.node.tamper_with_fetched(fetched, &set, self.notes.about.key, self.kernel);
        }
        match caller {
            Caller::Peer { stream, id } => self.reply(stream, forwarded_reply(id, response)),
            Caller::Client { client, attempt } => {
                let reply = message::ClientReply { response, covered: std::mem::take(&mut self.notes.covered) };
                self.node.respond_to_client(client, attempt, reply, self.kernel);
            }
        }
    }

    fn send(&mut self, to: NodeId, class: Class, request: ReplicaRequest) -> Result<(), Unsent> {
        let me = self.node.me;
        let to = index_of(to);
        let mut about = About::default();
        match &request.request {
            Some(replica_request::Request::Put(_) | replica_request::Request::Update(_)) => {
                about = self.notes.about;
                say!(self.kernel, "node-{me} forwards {about} to node-{to}");
            }
            Some(replica_request::Request::Read(read)) => {
                let part = if read.digest { "'s digest" } else { "" };
                say!(self.kernel, "node-{me} asks node-{to} for key-{}{part}", self.notes.about.key);
            }
            _ => {}
        }
        self.node.send(to, class, PeerRequest { about, request }, self.kernel)
    }

    fn reply(&mut self, stream: ReplyStream, reply: ReplicaReply) {
        self.kernel.send_reply(stream, reply);
    }

    fn forwarded_by(stream: ReplyStream, id: u64) -> Caller {
        Caller::Peer { stream, id }
    }

    fn submit(&mut self, op: Op, waiter: Waiter<ReplyStream>) {
        if let Op::Merge { key, hint_for, .. } = &op {
            self.note_merge(key, *hint_for);
            let repair = matches!(waiter, Waiter::Repair | Waiter::Peer(_, 0, _));
            if repair && self.kernel.known_bad == Some(KnownBad::RepairOverwrites) {
                self.node.store.forget(key);
            }
        }
        let mints = if matches!(waiter, Waiter::Mint(..)) { self.notes.about.write } else { None };
        if let Some(write) = mints {
            self.count_dating(&op, write);
        }
        self.node.submit(op, Done::Request { waiter, mints }, self.kernel);
    }

    fn read(&mut self, read: Read, waiter: Waiter<ReplyStream>) {
        self.node.read(&read, Done::Request { waiter, mints: None }, self.kernel);
    }

    /// As in the real store, only a replica's existing records are ever in memory.
    fn read_cached(&mut self, read: &Read) -> Option<Result<OpOutcome, StoreError>> {
        let of_replica = matches!(read, Read::State { hints, .. } if hints.is_empty());
        if !of_replica || !self.node.disk_rng.permille(CACHED_PERMILLE) {
            return None;
        }
        let result = self.node.read_now(read);
        if matches!(result, Ok(OpOutcome::State(None))) {
            return None;
        }
        cover!("get.from_memory");
        Some(result)
    }

    fn random(&mut self) -> u64 {
        self.node.rng.next()
    }

    fn notify(&mut self, notice: Notice) {
        match notice {
            Notice::ReadOnly | Notice::Latency(..) => self.node.on_notice(notice, self.kernel),
            // In a real node these go through a queue to another task.
            _ => self.kernel.node_after(0, self.node.me, self.node.boot, NodeEvent::Notice(Box::new(notice))),
        }
    }

    fn observe(&mut self, observation: Observation<'_>) {
        self.note(observation);
    }
}
