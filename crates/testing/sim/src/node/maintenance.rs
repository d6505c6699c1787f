//! Drives maintenance (`Maintenance`, §4.7, 4.9), as `node/src/maintenance/` does in a real node. `maintenance_store`
//! does what it asks of the store.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_bucket_requests::Class;
pub use dynamo_maintenance::driver::MARK;
use dynamo_maintenance::{
    DriverContext, Effect, Effects, Limits, Maintenance, MaintenanceRequest, MaintenanceResponse, Settings, Trees,
    driver::{self, OnDisk, OpenCalls, Sampler, Start, Verdict},
    loss::PossibleLoss,
    store::Task,
};
use dynamo_merkle::Tree;
use dynamo_ring::{
    NodeId, Partition,
    register::{self, PaxosRequest, RegisterRequest},
    ring_config::RingConfig,
};
use dynamo_wire::v1::{KeepAnswer, KeepQuestion, ReplicaReply, ReplicaRequest, replica_reply::Reply, replica_request};

use super::{Node, Outlived, losses::ACCEPT_REQUEST, store::Store, tables::SWITCH_REQUEST};
use crate::{
    coverage::cover,
    known_bad::KnownBad,
    message::{About, PeerRequest, ReplyStream},
    operator::{MARK as MARK_OF_OPERATORS, News},
    world::{Kernel, NodeEvent, Shape, id_of, index_of, say},
};

/// The maintenance machine, and everything that is under way for it.
pub struct MaintenanceTask {
    pub(super) machine: Maintenance,
    /// Peers' requests that are not answered yet: the stream, its generation, and the request's number.
    places: BTreeMap<u64, (ReplyStream, u64)>,
    next_place: u64,
    calls: OpenCalls,
    /// Only for a known-bad variant: what counts as the response to a request if none comes.
    silence: BTreeMap<u64, MaintenanceResponse>,
    pub(super) tasks: BTreeMap<u64, Task>,
    /// The newest epoch for which a fence was requested.
    pub(super) fenced: u64,
    /// The last version under which the node was seen to seal.
    pub(super) sealed_version: Option<u64>,
    sampler: Sampler,
    pub(super) start: Start,
    /// The loss that the checker has last seen here.
    pub(super) shown: Option<Arc<PossibleLoss>>,
    /// Set if the disk turned out to be old.
    pub(super) outlived: Option<Outlived>,
}

/// The store's hash trees.
struct LocalTrees<'a> {
    store: &'a Store,
    known_bad: Option<KnownBad>,
}

impl Trees for LocalTrees<'_> {
    fn with(&self, partition: u16, read: &mut dyn FnMut(&Tree)) {
        if self.known_bad == Some(KnownBad::TreesMissKeys) {
            return read(&self.store.tree_without_some(Partition(partition)));
        }
        self.store.with_tree(Partition(partition), read);
    }
}

impl MaintenanceTask {
    /// Creates the machine from what the disk has.
    pub fn open(
        me: u8,
        start: Start,
        shape: &Shape,
        store: &Store,
        time: (u64, u64),
        known_bad: Option<KnownBad>,
    ) -> Result<Self, dynamo_store::StoreError> {
        let first = RingConfig::first(shape.ring.clone());
        let disk = OnDisk::read(&first, |read| store.read(read), |partition| store.fence(partition))?;
        let collect_every_us = u64::from(shape.plan.cluster.collect_every_ms) * 1000;
        let settings = Settings::new(store.with_tree(Partition(0), Tree::shape), Limits::default(), collect_every_us);
        let opened = if known_bad == Some(KnownBad::IdentityReused) {
            // In this variant a node does not notice that its disk was emptied, so it tells no other node.
            Maintenance::new(id_of(me), start.started.incarnation, &first, disk.kept(), settings, time)
        } else {
            disk.open(id_of(me), &first, &start, settings, time)
        };
        let machine = opened.unwrap_or_else(|error| panic!("a simulated disk holds what no node wrote: {error}"));
        Ok(Self {
            machine,
            places: BTreeMap::new(),
            next_place: 0,
            calls: OpenCalls::default(),
            silence: BTreeMap::new(),
            tasks: BTreeMap::new(),
            fenced: 0,
            sealed_version: None,
            sampler: Sampler::default(),
            start,
            shown: None,
            outlived: None,
        })
    }
}

/// Only for a known-bad variant: a missing vote counts as agreement.
fn consent(request: &MaintenanceRequest) -> Option<MaintenanceResponse> {
    let MaintenanceRequest::Vote(RegisterRequest { to, ballot, body }) = request else { return None };
    let response = match body {
        PaxosRequest::Prepare => register::PaxosResponse::Promised { accepted: None },
        PaxosRequest::Accept(_) => register::PaxosResponse::Accepted,
        PaxosRequest::QuorumRead { .. } => return None,
    };
    Some(MaintenanceResponse::Vote(register::RegisterResponse { from: *to, ballot: *ballot, body: response }))
}

impl Node {
    /// Lets maintenance know the time.
    pub(super) fn maintenance_time(&mut self, kernel: &mut Kernel) {
        let now = kernel.clock_us();
        for call in self.maintenance.calls.late(now) {
            cover!("maintenance.answer_late");
            self.maintenance_answered(call, None, kernel);
        }
        let reachable = self.background_open(kernel);
        let needed = self.needed();
        let durable = self.store.durable();
        self.drive_maintenance(kernel, |maintenance, at, effects| {
            maintenance.on_durable(durable);
            maintenance.on_reachable(reachable, needed, at, effects);
            maintenance.on_time(at, effects);
        });
        if self.maintenance.sampler.take(now) {
            self.maintenance.machine.on_foreground(None, now);
        }
        self.exchange_with_tables(kernel);
        let (handed_off, refilling) = self.upkeep();
        self.gossip.set_self(|info| (info.handed_off, info.refilling) = (handed_off as u32, refilling as u32));
        let after = driver::tick_us(&self.maintenance.machine);
        kernel.node_after(after, self.me, self.boot, NodeEvent::MaintenanceTick);
    }

    /// max(R, N - R + 1) for the bucket that needs most.
    pub(super) fn needed(&self) -> usize {
        self.buckets.replicas_needed(self.view.ring().n(), self.gossip.knows_buckets())
    }

    /// Takes a request from a peer.
    pub(super) fn maintenance_asked(
        &mut self,
        from: u8,
        place: (ReplyStream, u64),
        request: &Bytes,
        kernel: &mut Kernel,
    ) {
        let peer_request = MaintenanceRequest::decode(request).expect("a node has encoded it");
        self.maintenance.next_place += 1;
        let call = self.maintenance.next_place;
        self.maintenance.places.insert(call, place);
        self.drive_maintenance(kernel, |maintenance, at, effects| {
            maintenance.on_request(id_of(from), call, peer_request, at, effects)
        });
    }

    /// Takes a peer's response.
    pub(super) fn maintenance_replied(&mut self, reply: ReplicaReply, kernel: &mut Kernel) {
        let response = match reply.reply {
            Some(Reply::Keep(keep)) => Some(MaintenanceResponse::decode(&keep.answer).expect("a node has encoded it")),
            _ => None,
        };
        if let Some(MaintenanceResponse::Disk(report)) = &response {
            self.count_missed_join(report, kernel);
        }
        self.maintenance_answered(reply.id & !MARK, response, kernel);
    }

    /// This peer will not answer anything that was asked so far.
    pub(super) fn maintenance_lost(&mut self, peer: u8, kernel: &mut Kernel) {
        for call in self.maintenance.calls.to(id_of(peer)) {
            self.maintenance_answered(call, None, kernel);
        }
    }

    fn maintenance_answered(&mut self, call: u64, response: Option<MaintenanceResponse>, kernel: &mut Kernel) {
        if self.maintenance.calls.close(call) {
            let reply = response.or(self.maintenance.silence.remove(&call));
            self.drive_maintenance(kernel, |maintenance, at, effects| {
                maintenance.on_response(call, reply, at, effects)
            });
        }
    }

    /// This peer has a newer ring than this node.
    pub(super) fn pull_ring_from(&mut self, from: u8, kernel: &mut Kernel) {
        cover!("ring.heard_of_newer");
        self.drive_maintenance(kernel, |maintenance, _, effects| maintenance.pull_from(id_of(from), effects));
    }

    /// This peer has an older ring than this node.
    pub(super) fn tell_ring_to(&mut self, peer: u8, kernel: &mut Kernel) {
        cover!("ring.told_who_is_behind");
        self.drive_maintenance(kernel, |maintenance, _, effects| maintenance.tell_to(id_of(peer), effects));
    }

    pub(super) fn drive_maintenance(
        &mut self,
        kernel: &mut Kernel,
        step: impl FnOnce(&mut Maintenance, &DriverContext<'_>, &mut Effects),
    ) {
        let mut effects = Effects::new();
        self.step_maintenance(kernel, &mut effects, step);
        self.carry_out_maintenance(effects, kernel);
        // Answers the requests for which there was no link. Each response may lead to another request.
        while let Some(call) = self.maintenance.calls.close_unsent() {
            let silence = self.maintenance.silence.remove(&call);
            let mut effects = Effects::new();
            self.step_maintenance(kernel, &mut effects, |maintenance, at, effects| {
                maintenance.on_response(call, silence, at, effects);
            });
            self.carry_out_maintenance(effects, kernel);
        }
        self.apply_verdict(kernel);
    }

    /// Passes what is known about the disk to the store and the host.
    pub(super) fn apply_verdict(&mut self, kernel: &mut Kernel) {
        self.show_losses(kernel);
        let maintenance = &self.maintenance.machine;
        self.store.set_incarnation(self.maintenance.start.minting_incarnation(maintenance));
        let outlived = match Verdict::of(maintenance) {
            Verdict::Superseded(superseded) => Outlived::Copy(superseded),
            Verdict::Outlived => Outlived::Collected,
            Verdict::Forgotten => Outlived::Forgotten,
            Verdict::Pending | Verdict::Verified => return,
        };
        if self.maintenance.outlived.replace(outlived).is_none() {
            kernel.node_after(0, self.me, self.boot, NodeEvent::Outlived);
        }
    }

    /// Notes that the disk is free of suspicion.
    pub(super) fn note_clear(&self, kernel: &mut Kernel) {
        if !self.maintenance.start.empty {
            cover!("quarantine.over");
            say!(kernel, "node-{}'s disk is out of quarantine", self.me);
        }
    }

    fn step_maintenance(
        &mut self,
        kernel: &Kernel,
        effects: &mut Effects,
        step: impl FnOnce(&mut Maintenance, &DriverContext<'_>, &mut Effects),
    ) {
        let trees = LocalTrees { store: &self.store, known_bad: kernel.known_bad };
        let at = DriverContext { now: kernel.clock_us(), random: self.chance.next(), trees: &trees };
        step(&mut self.maintenance.machine, &at, effects);
        if self.maintenance.machine.is_sealing() {
            self.maintenance.sealed_version = Some(self.maintenance.machine.version());
        }
    }

    fn carry_out_maintenance(&mut self, effects: Effects, kernel: &mut Kernel) {
        for effect in effects {
            match effect {
                Effect::Request { to, call, request } => self.ask_maintenance(to, call, request, kernel),
                Effect::Response { call, response } => {
                    if matches!(&response, MaintenanceResponse::Report(report) if !report.lacking.is_empty()) {
                        cover!("ring.waits_for_whole");
                    }
                    if let Some((place, id)) = self.maintenance.places.remove(&call) {
                        let reply = ReplicaReply {
                            id,
                            reply: Some(Reply::Keep(KeepAnswer { answer: response.encode().into() })),
                        };
                        kernel.send_reply(place, reply);
                    }
                }
                Effect::Store { io_id, what } => self.maintenance_stores(io_id, what, kernel),
                Effect::Adopt { version, ring_config } => self.adopt(version, ring_config, kernel),
                Effect::Complete(complete) => {
                    if complete.iter().zip(&*self.complete).any(|(now, before)| *now && !*before) {
                        cover!("maintenance.whole");
                        if self.emptied {
                            cover!("maintenance.refilled");
                        }
                    }
                    self.complete = complete;
                }
                Effect::BucketsChanged { request, result } => self.buckets_changed(request, &result, kernel),
                Effect::QuorumRead { request, result } if request & MARK_OF_OPERATORS != 0 => {
                    self.tell_operator(request, result.is_ok(), kernel);
                }
                Effect::QuorumRead { request, result } => kernel.looked(request, self.me, result),
                Effect::Done { request, result } if request & MARK_OF_OPERATORS != 0 => {
                    say!(kernel, "node-{} tells an operator what came of a change: {result:?}", self.me);
                    kernel.news.push(News::Changed { request, made: result.is_ok() });
                }
                Effect::Done { request: SWITCH_REQUEST, result } => {
                    say!(kernel, "node-{} has tried to switch tables on: {result:?}", self.me);
                }
                Effect::Done { request: ACCEPT_REQUEST, result } => {
                    say!(kernel, "node-{} has tried to accept a loss: {result:?}", self.me);
                }
                Effect::Done { request, result } => kernel.edit_done(request, self.me, result),
            }
        }
    }

    fn ask_maintenance(&mut self, to: NodeId, call: u64, peer_request: MaintenanceRequest, kernel: &mut Kernel) {
        let peer = index_of(to);
        self.note_request(peer, &peer_request, kernel);
        if kernel.known_bad == Some(KnownBad::TwoRegisters) {
            self.maintenance.silence.extend(consent(&peer_request).map(|response| (call, response)));
        }
        self.maintenance.calls.open(call, to, kernel.clock_us());
        let request = ReplicaRequest {
            id: call | MARK,
            epoch: self.view.epoch(),
            request: Some(replica_request::Request::Keep(KeepQuestion { question: peer_request.encode().into() })),
        };
        let request = PeerRequest { about: About::default(), request };
        if !self.linked(kernel).contains(&to) || self.send(peer, Class::Background, request, kernel).is_err() {
            self.maintenance.calls.not_sent(call);
        }
    }

    fn note_request(&self, peer: u8, request: &MaintenanceRequest, kernel: &mut Kernel) {
        match request {
            MaintenanceRequest::Seal { .. } => {
                cover!("ring.seal_asked");
                self.count_own_seal(kernel);
                say!(kernel, "node-{} asks node-{peer} to seal", self.me);
            }
            MaintenanceRequest::Compare(request) => {
                cover!("maintenance.compared");
                say!(kernel, "node-{} compares partition {} with node-{peer}", self.me, request.call.partition);
            }
            MaintenanceRequest::Vote(_) => say!(kernel, "node-{} asks node-{peer} for its vote", self.me),
            _ => {}
        }
    }

    /// From now on, requests use another ring configuration.
    fn adopt(&mut self, version: u64, ring_config: Arc<RingConfig>, kernel: &mut Kernel) {
        let before = self.view.clone();
        self.view = kernel.view_of(version, &ring_config);
        let epoch = self.view.epoch();
        say!(kernel, "node-{} goes by version {version} of the ring's register, epoch {epoch}", self.me);
        if !before.is_member(self.me) && self.view.is_member(self.me) {
            cover!("ring.joined");
        }
        if before.is_member(self.me) && !self.view.is_member(self.me) {
            cover!("ring.left");
        }
        self.count_moved_loss(&before);
        self.exchange_with_tables(kernel);
        self.ring_changed(epoch, version, kernel);
    }

    /// Whether this node is complete for a partition, and so can answer strict reads.
    pub(super) fn is_complete(&self, partition: Partition) -> bool {
        self.complete.get(usize::from(partition.0)).copied().unwrap_or(false)
    }
}
