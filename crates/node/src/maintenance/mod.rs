//! Drives the node's maintenance, the state machine [`Maintenance`]. It votes on the ring, changes it step by step, and
//! fills, compares and surrenders partitions (§4.7, 4.9).
//!
//! One task owns it. Requests of peers, their responses over the background links, results of the engine and requests
//! of administrators come to this task. It sends, reads and writes what maintenance asks for, and switches requests to
//! a newer ring.

mod admin;
mod store;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use admin::QuorumReadSender;
pub use admin::{AdminRequest, MaintenanceStatus, QuorumReadResult, name};
use anyhow::Context;
use arc_swap::ArcSwap;
use bytes::Bytes;
use dynamo_bucket_requests::{Class, hinted_handoff};
use dynamo_maintenance::{
    BucketResult, ChangeError, DriverContext, Effect, Effects, Limits, Maintenance, MaintenanceRequest,
    MaintenanceResponse, Settings, StoreDone,
    driver::{self, MARK, OnDisk, OpenCalls, Sampler, Start, Verdict},
};
use dynamo_ring::{NodeId, register::Value, ring_config::RingConfig};
use dynamo_wire::v1::{KeepAnswer, KeepQuestion, ReplicaReply, ReplicaRequest, replica_reply::Reply, replica_request};
pub use store::Pending;
use tokio::sync::{mpsc, mpsc::OwnedPermit, oneshot, watch};

use crate::{
    cluster::{View, membership::Membership},
    config::Config,
    lifecycle::startup_peers::FIRST_VERSION,
    local_node::LocalNode,
    maintenance::store::LocalTrees,
    net::peers::Network,
    tables,
    telemetry::latency::Fared,
};

/// An event for the task.
pub enum MaintenanceEvent {
    /// A peer has sent a request.
    Request {
        /// The peer.
        from: NodeId,
        /// The peer's number for it.
        id: u64,
        /// The request.
        request: Bytes,
        /// The reserved place for the response in the stream.
        permit: OwnedPermit<ReplicaReply>,
    },
    /// A peer has answered.
    Reply(ReplicaReply),
    /// This peer will not answer anything that was asked so far.
    Lost(NodeId),
    /// The engine has finished an operation.
    Stored(u64, StoreDone),
    /// An administrator has sent a request.
    Asked(AdminRequest),
    /// This peer has a newer ring than this node.
    Newer(NodeId),
    /// This peer has an older ring.
    Behind(NodeId),
    /// Gossip reports which version of the ring configuration a node has.
    Version(NodeId, u64),
    /// A request has found a damaged record.
    Damaged(Bytes),
}

/// Sends events to the task. The queue needs no bound of its own. Requests of peers are bounded by the places in
/// their streams, results of the engine by maintenance's own requests, and news of gossip by the number of members.
#[derive(Clone)]
pub struct MaintenanceQueue(mpsc::UnboundedSender<MaintenanceEvent>);

impl MaintenanceQueue {
    /// Reports an event. It is dropped if the task has ended.
    pub fn send(&self, news: MaintenanceEvent) {
        let _ = self.0.send(news);
    }

    /// Whether a reply answers one of maintenance's requests.
    pub fn is_own(reply: &ReplicaReply) -> bool {
        reply.id & MARK != 0
    }
}

/// Both ends of the task's queue.
pub fn channel() -> (MaintenanceQueue, mpsc::UnboundedReceiver<MaintenanceEvent>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (MaintenanceQueue(sender), receiver)
}

/// The task.
pub struct MaintenanceTask {
    maintenance: Maintenance,
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
    network: Arc<Network>,
    events: MaintenanceQueue,
    inbox: mpsc::UnboundedReceiver<MaintenanceEvent>,
    status: Arc<ArcSwap<MaintenanceStatus>>,
    verdict: watch::Sender<Verdict>,
    start: Start,
    /// Requests of peers that are not answered yet.
    places: HashMap<u64, (u64, OwnedPermit<ReplicaReply>)>,
    next_place: u64,
    calls: OpenCalls,
    changes: HashMap<u64, oneshot::Sender<Result<u64, ChangeError>>>,
    bucket_changes: HashMap<u64, oneshot::Sender<BucketResult>>,
    quorum_reads: HashMap<u64, QuorumReadSender>,
    next_change: u64,
    sampler: Sampler,
    /// When maintenance last got the time.
    told_us: u64,
}

/// Creates maintenance from the state on the disk.
///
/// # Errors
/// The state can't be used.
pub fn open(node: &LocalNode, config: &Config, first: &RingConfig, start: &Start) -> anyhow::Result<Maintenance> {
    let store = &node.store;
    let background = &config.background;
    let disk = OnDisk::read(first, |read| store.read_now(read), |partition| store.fence(partition))
        .context("the ring configuration on this disk can't be read")?;
    let limits = Limits {
        rate_min_bytes_per_s: background.rate_min_bytes_per_s,
        rate_max_bytes_per_s: background.rate_max_bytes_per_s,
        p99_target_ms: background.p99_target_ms,
        p99_bearable_percent: background.p99_bearable_percent as u32,
        compare_ms: background.compare_ms,
    };
    let shape = store.with_tree(dynamo_ring::Partition(0), dynamo_merkle::Tree::shape);
    let settings = Settings::new(shape, limits, config.tombstones.collect_every_s * 1_000_000);
    let time = (node.clock.now_us(), rand::random());
    disk.open(node.cluster.me, first, start, settings, time).map_err(anyhow::Error::msg)
}

impl MaintenanceTask {
    /// The task around maintenance.
    pub fn new(
        mut maintenance: Maintenance,
        node: Arc<LocalNode>,
        membership: Arc<Membership>,
        network: Arc<Network>,
        (events, inbox): (MaintenanceQueue, mpsc::UnboundedReceiver<MaintenanceEvent>),
        start: Start,
    ) -> Self {
        let status = Arc::new(ArcSwap::from_pointee(MaintenanceStatus::of(&maintenance)));
        node.cluster.set_complete(Arc::new(maintenance.complete().to_vec()));
        node.cluster.set_quarantined(maintenance.is_quarantined());
        node.losses.update(&maintenance, &membership);
        publish_upkeep(&node, &membership, &mut maintenance);
        Self {
            maintenance,
            node,
            membership,
            network,
            events,
            inbox,
            status,
            verdict: watch::Sender::new(Verdict::Pending),
            start,
            places: HashMap::new(),
            next_place: 0,
            calls: OpenCalls::default(),
            changes: HashMap::new(),
            bucket_changes: HashMap::new(),
            quorum_reads: HashMap::new(),
            next_change: 0,
            sampler: Sampler::default(),
            told_us: 0,
        }
    }

    /// The status for administrators, as of the last step.
    pub fn status(&self) -> Arc<ArcSwap<MaintenanceStatus>> {
        self.status.clone()
    }

    /// What rollback detection has found about this node's disk.
    pub fn verdict(&self) -> watch::Receiver<Verdict> {
        self.verdict.subscribe()
    }

    /// Runs until `stop` turns true.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        loop {
            let pause = Duration::from_micros(driver::tick_us(&self.maintenance));
            // The pause counts from the last time that maintenance got the time, not from the last event. Under a
            // steady stream of events, time has to pass as well.
            let passed = self.node.clock.now_us().saturating_sub(self.told_us);
            let left = pause.saturating_sub(Duration::from_micros(passed));
            if left.is_zero() {
                self.on_time();
                self.told_us = self.node.clock.now_us();
                continue;
            }
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return,
                Some(news) = self.inbox.recv() => self.take(news),
                () = tokio::time::sleep(left) => {}
            }
        }
    }

    fn on_time(&mut self) {
        let now = self.node.clock.now_us();
        for id in self.calls.late(now) {
            self.answered(id, None);
        }
        let reachable = self.reachable();
        let needed = self.node.buckets.replicas_needed(self.node.cluster.view().ring().n());
        let durable = self.node.store.counters().synced();
        self.drive(|maintenance, at, effects| {
            maintenance.on_durable(durable);
            maintenance.on_reachable(reachable, needed, at, effects);
            maintenance.on_time(at, effects);
        });
        self.node.handoff.pace.set(|moved| self.maintenance.hints_moved(moved, now));
        self.node.scans.update(self.node.metrics.requests(), |moved| self.maintenance.scans_moved(moved, now));
        if self.sampler.take(now) {
            self.maintenance.on_distance(self.node.cluster.view().distance_us());
            match self.node.metrics.foreground(self.maintenance.foreground_watch(), now) {
                Fared::NotKnown => {}
                Fared::Silent => self.maintenance.on_foreground(None, now),
                Fared::P99(us) => self.maintenance.on_foreground(Some(us), now),
            }
            let slices = self.maintenance.slices(now);
            let stalest = self.maintenance.stalest_us(now);
            self.node.metrics.background(&slices, stalest, self.maintenance.scrubbing());
        }
        let status = self.publish();
        publish_upkeep(&self.node, &self.membership, &mut self.maintenance);
        self.node.metrics.maintenance(&status);
    }

    /// The peers whose background stream is open.
    fn reachable(&self) -> BTreeSet<NodeId> {
        let view = self.node.cluster.view();
        let open =
            view.peers().iter().filter(|peer| peer.links.as_ref().is_some_and(|links| links.background.is_open()));
        open.map(|peer| peer.id).collect()
    }

    fn take(&mut self, news: MaintenanceEvent) {
        match news {
            MaintenanceEvent::Request { from, id, request, permit } => self.questioned(from, id, &request, permit),
            MaintenanceEvent::Reply(ReplicaReply { id, reply }) => {
                let response = match reply {
                    Some(Reply::Keep(KeepAnswer { answer: reply })) => MaintenanceResponse::decode(&reply).ok(),
                    _ => None,
                };
                self.answered(id & !MARK, response);
            }
            MaintenanceEvent::Lost(peer) => {
                for id in self.calls.to(peer) {
                    self.answered(id, None);
                }
            }
            MaintenanceEvent::Stored(io_id, done) => {
                self.drive(|maintenance, at, effects| maintenance.on_stored(io_id, done, at, effects));
            }
            MaintenanceEvent::Asked(asked) => self.administer(asked),
            MaintenanceEvent::Newer(from) => self.drive(|maintenance, _, effects| maintenance.pull_from(from, effects)),
            MaintenanceEvent::Behind(peer) => self.drive(|maintenance, _, effects| maintenance.tell_to(peer, effects)),
            MaintenanceEvent::Damaged(key) => {
                tracing::warn!(
                    target: "dynamo_node::keeping",
                    partition = key.first_chunk().map(|two| u16::from_be_bytes(*two)),
                    "a record is damaged: the node fetches it from the other homes"
                );
                self.drive(|maintenance, _, effects| maintenance.damaged(key, effects));
            }
            MaintenanceEvent::Version(of, version) => {
                self.maintenance.on_version(of, version);
                if version > self.maintenance.version() && self.node.cluster.view().peer(of).is_none() {
                    let version = self.maintenance.version();
                    let ring_config = self.maintenance.ring_config();
                    self.node.cluster.adopt(view(&self.network, &self.membership, version, ring_config));
                }
            }
        }
    }

    fn questioned(&mut self, from: NodeId, id: u64, request: &Bytes, permit: OwnedPermit<ReplicaReply>) {
        let peer_request = match MaintenanceRequest::decode(request) {
            Ok(request) => request,
            Err(error) => {
                tracing::warn!(target: "dynamo_node::keeping", %from, %error, "a peer's question can't be read");
                return answer(id, permit, &MaintenanceResponse::Unable);
            }
        };
        self.next_place += 1;
        let call = self.next_place;
        self.places.insert(call, (id, permit));
        self.drive(|maintenance, at, effects| maintenance.on_request(from, call, peer_request, at, effects));
    }

    fn answered(&mut self, call: u64, response: Option<MaintenanceResponse>) {
        if self.calls.close(call) {
            self.drive(|maintenance, at, effects| maintenance.on_response(call, response, at, effects));
        }
    }

    fn drive(&mut self, step: impl FnOnce(&mut Maintenance, &DriverContext<'_>, &mut Effects)) {
        let node = self.node.clone();
        let trees = LocalTrees(&node.store);
        let now = node.clock.now_us();
        if self.maintenance.version() == FIRST_VERSION {
            self.maintenance.on_founding(self.membership.founding());
        }
        let mut effects = Effects::new();
        step(&mut self.maintenance, &DriverContext { now, random: rand::random(), trees: &trees }, &mut effects);
        self.carry_out(effects);
        // Requests that could not be sent count as unanswered. Maintenance may react to each with another request.
        while let Some(call) = self.calls.close_unsent() {
            let mut effects = Effects::new();
            let at = DriverContext { now, random: rand::random(), trees: &trees };
            self.maintenance.on_response(call, None, &at, &mut effects);
            self.carry_out(effects);
        }
        self.apply_verdict();
    }

    /// Passes what is known about the disk to the request path, the store and the lifecycle.
    fn apply_verdict(&self) {
        self.node.cluster.set_quarantined(self.maintenance.is_quarantined());
        self.node.store.set_incarnation(self.start.minting_incarnation(&self.maintenance));
        let now = Verdict::of(&self.maintenance);
        let changed = *self.verdict.borrow() != now;
        if changed {
            self.verdict.send_replace(now);
        }
    }

    fn carry_out(&mut self, effects: Effects) {
        for effect in effects {
            match effect {
                Effect::Request { to, call, request } => self.ask(to, call, request),
                Effect::Response { call, response: said } => {
                    if let Some((id, permit)) = self.places.remove(&call) {
                        answer(id, permit, &said);
                    }
                }
                Effect::Store { io_id, what } => Pending::begin(&self.node, &self.events, io_id, what),
                Effect::Adopt { version, ring_config } => self.adopt(version, &ring_config),
                Effect::Complete(complete) => self.node.cluster.set_complete(complete),
                Effect::BucketsChanged { request, result } => {
                    if let Some(waiting) = self.bucket_changes.remove(&request) {
                        let _ = waiting.send(result);
                    }
                }
                Effect::QuorumRead { request, result } => {
                    if let Some(waiting) = self.quorum_reads.remove(&request) {
                        let status = self.publish();
                        let _ = waiting.send((result, status));
                    }
                }
                Effect::Done { request, result } => {
                    if let Some(waiting) = self.changes.remove(&request) {
                        self.node.losses.update(&self.maintenance, &self.membership);
                        let _ = waiting.send(result);
                    }
                }
            }
        }
    }

    fn ask(&mut self, to: NodeId, call: u64, request: MaintenanceRequest) {
        self.calls.open(call, to, self.node.clock.now_us());
        let view = self.node.cluster.view();
        let keep = KeepQuestion { question: request.encode().into() };
        let request = Some(replica_request::Request::Keep(keep));
        let request = ReplicaRequest { id: call | MARK, epoch: view.ring().epoch(), request };
        let links = view.peer(to).and_then(|peer| peer.links.as_ref());
        if links.is_none_or(|links| links.of(Class::Background).send(request).is_err()) {
            self.calls.not_sent(call);
        }
    }

    /// Switches requests to another ring configuration.
    fn adopt(&mut self, version: u64, ring_config: &RingConfig) {
        let ring = ring_config.ring().clone();
        let settled = ring_config.change().is_none();
        tracing::info!(
            target: "dynamo_node::keeping",
            version,
            epoch = ring.epoch(),
            members = ring.members().len(),
            settled,
            "the ring has changed"
        );
        self.node.cluster.adopt(view(&self.network, &self.membership, version, ring_config));
        publish_upkeep(&self.node, &self.membership, &mut self.maintenance);
        self.membership.ring_changed(version, ring_config);
        self.node.handoff.send(hinted_handoff::Event::RingChanged);
        self.publish();
    }

    /// Updates the status for administrators.
    fn publish(&mut self) -> Arc<MaintenanceStatus> {
        self.node.losses.update(&self.maintenance, &self.membership);
        let status = Arc::new(MaintenanceStatus::of(&self.maintenance));
        self.status.store(status.clone());
        status
    }
}

/// Tells the tables the ring, and gossip what is left to fill. Call this before gossip names a ring, so that a refill
/// that has not begun does not look like one that is done.
fn publish_upkeep(node: &Arc<LocalNode>, membership: &Membership, maintenance: &mut Maintenance) {
    // The tables' scrubber chooses its first place by the size, so that comes before the first ring.
    let fullest = membership.with(|gossip| gossip.members().map(|(info, _)| info.load.bytes).max());
    maintenance.on_stored_bytes(node.store.counters().bytes(), fullest.unwrap_or(0), node.clock.now_us());
    maintenance.on_merges(node.store.are_merges_late(), node.clock.now_us());
    let tables = tables::exchange(node, maintenance);
    let is_strained = tables.is_store_slow || node.store.are_merges_late();
    membership.set_strained(is_strained);
    metrics::gauge!("dynamo_store_strained").set(u8::from(is_strained));
    // The operator restarts the next node only when no replica is behind.
    membership.set_upkeep(maintenance.handed_off() as u32, maintenance.refilling().max(tables.lagging) as u32);
}

/// The view for requests under a ring configuration. It also has links to the nodes that know a newer one, because no
/// member of this one may be left to tell it.
pub fn view(network: &Network, membership: &Membership, version: u64, ring_config: &RingConfig) -> View {
    let ids: Vec<NodeId> = membership.with(|gossip| gossip.peers_for(version, ring_config).collect());
    let peers = network.set(ids, |id| membership.address(id));
    View::new(ring_config.clone(), peers, network.me())
}

fn answer(id: u64, permit: OwnedPermit<ReplicaReply>, response: &MaintenanceResponse) {
    permit.send(ReplicaReply { id, reply: Some(Reply::Keep(KeepAnswer { answer: response.encode().into() })) });
}

/// The newest ring configuration that this node's disk knows to be chosen.
pub fn known(maintenance: &Maintenance) -> (u64, Arc<RingConfig>, Value) {
    (maintenance.version(), maintenance.ring_config().clone(), maintenance.known().clone())
}
