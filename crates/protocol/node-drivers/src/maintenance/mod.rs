//! The driver of [`Maintenance`], which votes on the ring, changes it step by step, and fills, compares and hands off
//! partitions (§4.7, 4.9).
//!
//! The host queues [`Event`]s, and passes them to [`Driver::on_event`] one at a time. It calls [`Driver::on_time`] at
//! [`Driver::next_tick_us`], even while events wait. The driver has the host carry out the machine's effects, and keeps
//! requests, tables, gossip and hinted handoff up to date with the ring.
//!
//! The driver does not translate requests into operations of the store. `dynamo_maintenance::store` does.

mod calls;
mod host;
mod wire;

use std::{collections::BTreeMap, sync::Arc};

use dynamo_bucket_requests::hinted_handoff;
use dynamo_gossip::Gossip;
use dynamo_maintenance::{
    DriverContext, Effect, Effects, Maintenance, MaintenanceRequest, MaintenanceResponse, VoterSupport,
    start::{Start, Verdict},
};
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_wire::PEER_PROTOCOL_NON_VOTERS;

use self::calls::OpenCalls;
pub(crate) use self::wire::call_of;
pub use self::{
    host::{
        AdminRequest, AdminResponse, DiskStatus, Event, ForegroundLatency, Host, Observation, PeerRequest, StoreStatus,
    },
    wire::{request_to_wire, response_to_wire},
};
use crate::membership::Upkeep;

/// The version of the ring configuration that `cluster.members` makes.
pub const FIRST_VERSION: u64 = 1;
/// How often maintenance is told the time.
const TICK_US: u64 = 100_000;
/// The same while it is busy.
const TICK_BUSY_US: u64 = 20_000;
/// How often it is told the latency of clients' requests.
const SAMPLE_US: u64 = 100_000;
/// How long a node keeps polling a ring change after an administrator has watched it.
const WATCH_US: u64 = 5_000_000;

/// A node's [`Maintenance`], and the calls that are open between it and its peers.
pub struct Driver<ReplyPermit> {
    machine: Maintenance,
    start: Start,
    calls: OpenCalls,
    /// The requests of peers that have no response yet, by this driver's number for each.
    peer_requests: BTreeMap<u64, OpenPeerRequest<ReplyPermit>>,
    last_peer_request: u64,
    /// When the last tick ended. 0 before the first one.
    ticked_us: u64,
    next_sample_us: u64,
}

struct OpenPeerRequest<ReplyPermit> {
    /// The peer's number for the request.
    id: u64,
    permit: ReplyPermit,
}

impl<ReplyPermit> Driver<ReplyPermit> {
    /// The driver of a machine that was opened with this `start`. Call [`Driver::start`] before anything else.
    pub fn new(machine: Maintenance, start: Start) -> Self {
        Self {
            machine,
            start,
            calls: OpenCalls::default(),
            peer_requests: BTreeMap::new(),
            last_peer_request: 0,
            ticked_us: 0,
            next_sample_us: 0,
        }
    }

    /// The machine, to read its state.
    pub fn machine(&self) -> &Maintenance {
        &self.machine
    }

    /// Tells the other parts of the node what the disk has: the ring, and which partitions are complete.
    pub fn start(&mut self, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        set_view(self.machine.version(), self.machine.ring_config(), host);
        host.set_complete(Arc::new(self.machine.complete().to_vec()));
        self.publish_disk_status(host);
        host.observe(Observation::Started, &self.machine);
        self.publish_upkeep(host);
    }

    /// When [`Driver::on_time`] is due. An event may bring that time forward.
    pub fn next_tick_us(&self) -> u64 {
        self.ticked_us + if self.machine.is_busy() { TICK_BUSY_US } else { TICK_US }
    }

    /// Time has passed.
    pub fn on_time(&mut self, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        let now = host.now_us();
        for call in self.calls.late(now) {
            host.observe(Observation::CallTimedOut, &self.machine);
            self.end_call(call, None, host);
        }

        let reachable = host.reachable();
        let demoted = host.demoted();
        let replicas_needed = host.replicas_needed();
        let durable = host.store_status().durable;
        let support = host.with_gossip(|gossip| voter_support(gossip, self.machine.ring_config()));
        self.step(host, |machine, context, effects| {
            machine.on_voter_support(support);
            machine.on_durable(durable);
            machine.on_reachable(reachable, &demoted, replicas_needed, context, effects);
            machine.on_time(context, effects);
        });

        host.pace_hints_and_scans(&mut self.machine, now);
        if now >= self.next_sample_us {
            self.next_sample_us = now + SAMPLE_US;
            self.sample_foreground(now, host);
        }
        host.observe(Observation::Ticked, &self.machine);
        self.publish_upkeep(host);
        self.ticked_us = host.now_us();
    }

    /// Lets background work yield to clients' requests (§6.5).
    fn sample_foreground(&mut self, now: u64, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        self.machine.on_distance(host.distance_us());
        match host.foreground_latency(self.machine.foreground_watch(), now) {
            ForegroundLatency::Undecided => {}
            ForegroundLatency::Idle => self.machine.on_foreground(None, now),
            ForegroundLatency::P99(us) => self.machine.on_foreground(Some(us), now),
        }
        host.observe(Observation::Sampled, &self.machine);
    }

    /// Handles one event, with all its effects.
    pub fn on_event(&mut self, event: Event<ReplyPermit>, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        match event {
            Event::Request(request) => self.on_request(request, host),
            Event::Reply { call, reply } => {
                let response = wire::response_from_wire(reply);
                if let Some(response) = &response {
                    host.observe(Observation::Response(response), &self.machine);
                }
                self.end_call(call, response, host);
            }
            Event::StreamEnded(peer) => {
                for call in self.calls.to(peer) {
                    self.end_call(call, None, host);
                }
            }
            Event::Stored(io_id, done) => {
                self.step(host, |machine, context, effects| machine.on_stored(io_id, done, context, effects));
            }
            Event::Admin(number, request) => self.on_admin_request(number, request, host),
            Event::Watched => self.machine.watch(host.now_us() + WATCH_US),
            Event::NewerRing(peer) => self.step(host, |machine, _, effects| machine.pull_from(peer, effects)),
            Event::OlderRing(peer) => self.step(host, |machine, _, effects| machine.send_ring_to(peer, effects)),
            Event::Version(node, version) => self.on_version(node, version, host),
            Event::Damaged(key) => {
                host.observe(Observation::Damaged(&key), &self.machine);
                self.step(host, |machine, _, effects| machine.damaged(key, effects));
            }
        }
    }

    fn on_request(&mut self, request: PeerRequest<ReplyPermit>, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        let PeerRequest { from, id, body, permit } = request;
        let request = match MaintenanceRequest::decode(&body) {
            Ok(request) => request,
            Err(error) => {
                host.observe(Observation::BadRequest { from, error: &error }, &self.machine);
                return host.respond(permit, id, &MaintenanceResponse::Unable);
            }
        };

        // Two peers may use the same id, so the machine gets a number of this driver.
        self.last_peer_request += 1;
        let number = self.last_peer_request;
        self.peer_requests.insert(number, OpenPeerRequest { id, permit });
        self.step(host, |machine, context, effects| machine.on_request(from, number, request, context, effects));
    }

    fn on_admin_request(
        &mut self,
        number: u64,
        request: AdminRequest,
        host: &mut impl Host<ReplyPermit = ReplyPermit>,
    ) {
        self.step(host, |machine, context, effects| match request {
            AdminRequest::Change { expected, ring_config } => {
                machine.change(number, expected, *ring_config, context, effects);
            }
            AdminRequest::ChangeBuckets(change) => machine.change_buckets(number, change, context, effects),
            AdminRequest::QuorumRead => machine.quorum_read(number, context, effects),
            AdminRequest::AcceptLoss(id) => machine.accept_loss(number, &id, effects),
        });
    }

    fn on_version(&mut self, node: NodeId, version: u64, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        self.machine.on_version(node, version);
        // The node needs a link to fetch the newer ring, and no member of its own ring may be left to tell it.
        if version > self.machine.version() && !host.is_in_view(node) {
            set_view(self.machine.version(), self.machine.ring_config(), host);
        }
    }

    /// Gives the machine the result of a call, unless the call has had one. A reply may come after its timeout.
    fn end_call(
        &mut self,
        call: u64,
        response: Option<MaintenanceResponse>,
        host: &mut impl Host<ReplyPermit = ReplyPermit>,
    ) {
        if self.calls.close(call) {
            self.step(host, |machine, context, effects| machine.on_response(call, response, context, effects));
        }
    }

    /// Gives the machine an event, and carries out everything that follows from it.
    fn step(
        &mut self,
        host: &mut impl Host<ReplyPermit = ReplyPermit>,
        event: impl FnOnce(&mut Maintenance, &DriverContext<'_>, &mut Effects),
    ) {
        let now = host.now_us();
        if self.machine.version() == FIRST_VERSION {
            let founding = host.with_gossip(|gossip| gossip.founding(self.machine.ring_config().ring()));
            self.machine.on_founding(founding);
        }
        self.run(now, host, event);

        // A request that could not be sent counts as unanswered. The machine may react to each with another request.
        while let Some(call) = self.calls.close_unsent() {
            self.run(now, host, |machine, context, effects| machine.on_response(call, None, context, effects));
        }
        self.publish_disk_status(host);
    }

    fn run(
        &mut self,
        now: u64,
        host: &mut impl Host<ReplyPermit = ReplyPermit>,
        event: impl FnOnce(&mut Maintenance, &DriverContext<'_>, &mut Effects),
    ) {
        let mut effects = Effects::new();
        let random = host.random();
        event(&mut self.machine, &DriverContext { now, random, trees: &host.trees() }, &mut effects);
        for effect in effects {
            self.carry_out(effect, host);
        }
    }

    fn carry_out(&mut self, effect: Effect, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        match effect {
            Effect::Request { to, call, request } => {
                self.calls.open(call, to, host.now_us());
                if host.send(to, call, &request).is_err() {
                    self.calls.not_sent(call);
                }
            }
            Effect::Response { call, response } => {
                if let Some(OpenPeerRequest { id, permit }) = self.peer_requests.remove(&call) {
                    host.respond(permit, id, &response);
                }
            }
            Effect::Store { io_id, what } => host.store(io_id, what),
            Effect::Adopt { version, ring_config } => self.adopt(version, &ring_config, host),
            Effect::Complete(complete) => host.set_complete(complete),
            Effect::Done { request, result } => {
                host.respond_to_admin(request, AdminResponse::Changed(result), &self.machine);
            }
            Effect::BucketsChanged { request, result } => {
                host.respond_to_admin(request, AdminResponse::BucketsChanged(result), &self.machine);
            }
            Effect::QuorumRead { request, result } => {
                host.respond_to_admin(request, AdminResponse::QuorumRead(result), &self.machine);
            }
        }
    }

    /// Switches the node to a ring configuration that is durable here.
    fn adopt(&mut self, version: u64, ring_config: &Arc<RingConfig>, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        set_view(version, ring_config, host);
        // Gossip gets the upkeep before it names the ring. Otherwise a refill that has not begun would look done.
        self.publish_upkeep(host);
        host.notify_membership(version, ring_config);
        host.notify_handoff(hinted_handoff::Event::RingChanged);
        host.observe(Observation::Adopted { version, ring_config }, &self.machine);
    }

    fn publish_disk_status(&self, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        host.set_disk_status(DiskStatus {
            verdict: Verdict::of(&self.machine),
            is_quarantined: self.machine.is_quarantined(),
            minting_incarnation: self.start.minting_incarnation(&self.machine),
        });
    }

    /// Tells the tables the ring, and gossip what is left to fill and to delete.
    fn publish_upkeep(&mut self, host: &mut impl Host<ReplyPermit = ReplyPermit>) {
        let now = host.now_us();
        let store = host.store_status();
        let fullest_bytes = host.with_gossip(|gossip| gossip.members().map(|(info, _)| info.load.bytes).max());
        // The tables' scrubber chooses where it begins by the store's size, so the size comes before the first ring.
        self.machine.on_stored_bytes(store.bytes, fullest_bytes.unwrap_or(0), now);
        self.machine.on_merges(store.are_merges_late, now);

        let tables = host.exchange_with_tables(&mut self.machine);
        host.set_upkeep(Upkeep {
            handed_off: self.machine.handed_off() as u32,
            // The operator restarts the next node only when no replica is behind, in buckets or in tables.
            refilling: self.machine.refilling().max(tables.lagging) as u32,
            is_strained: tables.is_store_slow || store.are_merges_late,
        });
    }
}

/// Switches requests to a ring configuration. The node also keeps links to the nodes that know a newer one.
fn set_view(version: u64, ring_config: &Arc<RingConfig>, host: &mut impl Host) {
    let peers = host.with_gossip(|gossip| gossip.peers_for(version, ring_config).collect());
    host.set_view(version, ring_config, peers);
}

/// What gossip says about the members' releases. A member that was not heard of has protocol version 0.
fn voter_support(gossip: &Gossip, ring_config: &RingConfig) -> VoterSupport {
    let mut support = VoterSupport::Complete;
    for member in ring_config.ring().members() {
        match gossip.info(member.id).map_or(0, |info| info.protocol) {
            0 => support = VoterSupport::Unknown,
            1..PEER_PROTOCOL_NON_VOTERS => return VoterSupport::Lacking,
            PEER_PROTOCOL_NON_VOTERS.. => {}
        }
    }
    support
}
