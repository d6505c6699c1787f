//! Runs the request path, [`dynamo_bucket_requests`], under virtual time. Nothing is decided here.
//!
//! This file keeps the requests and their timers. `host` gives them a network and a disk, and `observe` tells the
//! checkers, the trace and the coverage what they do.

mod host;
mod observe;

use std::collections::{BTreeMap, VecDeque};

use dynamo_bucket_requests::{
    Durability, Handoff, Host as _, Notice, Request, RequestEvent, RequestId, Settings, Waiter, coordinator,
    hinted_handoff,
};
use dynamo_node_drivers::{links, maintenance};
use dynamo_peer_link::Lost;
use dynamo_store::Applied;

pub use self::host::SimHost;
use self::{host::Caller, observe::Notes};
use super::Node;
use crate::{
    coverage::cover,
    history::WriteId,
    known_bad::KnownBad,
    message::{ClientRequest, PeerRequest, ReplyStream},
    plan::DurabilityPlan,
    world::{Kernel, NodeEvent, id_of, index_of},
};

/// The real node visits its requests this often. The simulator skips the visits at which nothing is due.
const TICK_US: u64 = 1_000;
/// The number of recent gets whose durations decide when a read is hedged.
const GETS_KEPT: usize = 64;
/// The defaults of a real node.
const HANDOFF_WINDOW: usize = 64;
const HANDOFF_BYTES_PER_S: u64 = 16 << 20;

/// A request in flight, and what the simulator notes about it.
struct OpenRequest {
    request: Request<Caller>,
    notes: Notes,
}

/// The requests in flight, and hinted handoff.
#[derive(Default)]
pub struct Requests {
    pub settings: Settings,
    /// A request is taken out during its step. An id is never used twice.
    table: BTreeMap<RequestId, Box<OpenRequest>>,
    last_id: u64,
    /// When the next visit is scheduled.
    tick_at: Option<u64>,
    /// When a foreground stream last broke.
    broke_us: Option<u64>,
    recent_gets_us: VecDeque<u64>,
    get_p95_us: Option<u64>,
    /// From the advice on the cluster's health.
    pub grace_us: u64,
    /// Taken out during its step.
    handoff: Option<Handoff>,
    is_handoff_tick_scheduled: bool,
}

impl Requests {
    pub fn new(durability: DurabilityPlan) -> Self {
        let durability = match durability {
            DurabilityPlan::Fsync => Durability::AllDurable,
            DurabilityPlan::OneFsync => Durability::OneDurable,
            DurabilityPlan::Interval => Durability::Buffered,
        };
        Self {
            settings: Settings { durability, entries_max: crate::type_client::ENTRIES_MAX, ..Settings::default() },
            ..Self::default()
        }
    }

    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn hints_sent(&self) -> usize {
        self.handoff.as_ref().map_or(0, Handoff::unconfirmed)
    }

    fn record_get_latency(&mut self, took_us: u64) {
        self.recent_gets_us.push_front(took_us);
        self.recent_gets_us.truncate(GETS_KEPT);
    }

    /// Updates the latency from which on reads are hedged.
    pub fn adapt_hedging(&mut self) {
        let mut sorted = Vec::from(self.recent_gets_us.clone());
        sorted.sort_unstable();
        self.get_p95_us = sorted.get(sorted.len() * 95 / 100).copied();
    }
}

impl Node {
    /// Takes a client's request.
    pub fn on_client(&mut self, ClientRequest { client, attempt, about, request }: ClientRequest, kernel: &mut Kernel) {
        let host = &mut SimHost::new(self, kernel);
        host.notes.about = about;
        coordinator::begin(request, Caller::Client { client, attempt }, host);
    }

    /// Takes a peer's request.
    pub fn serve(&mut self, reply_to: ReplyStream, PeerRequest { about, request }: PeerRequest, kernel: &mut Kernel) {
        let (from, ..) = kernel.network.ends(reply_to.stream);
        let host = &mut SimHost::new(self, kernel);
        host.notes.about = about;
        // In this variant an old replica goes on serving under the old ring.
        if host.kernel.known_bad == Some(KnownBad::TurnWithoutSeals)
            && about.write.is_none()
            && request.epoch < host.view.epoch()
            && let Some(old) = host.kernel.view_of_epoch(request.epoch)
        {
            host.view = old;
        }
        links::on_request(id_of(from), request, reply_to, host);
    }

    /// The store has created the version of a write.
    pub(super) fn minted(
        &mut self,
        waiter: &Waiter<ReplyStream>,
        write: WriteId,
        applied: &Applied,
        kernel: &mut Kernel,
    ) {
        let host = &mut SimHost::new(self, kernel);
        host.note_minted(write, applied);
        waiter.applied(applied, host);
    }

    /// The foreground stream to `peer` has ended.
    pub(super) fn peer_lost(&mut self, peer: u8, lost: Lost, kernel: &mut Kernel) {
        if lost == Lost::Broke {
            self.requests.broke_us = Some(kernel.clock_us());
        }
        for id in self.requests.table.keys().copied().collect::<Vec<_>>() {
            SimHost::new(self, kernel).step(id, RequestEvent::peer_lost(id_of(peer), lost));
        }
    }

    /// Visits the requests.
    pub(super) fn tick(&mut self, kernel: &mut Kernel) {
        if self.requests.tick_at.take_if(|at| *at <= kernel.clock_us()).is_some() {
            for id in self.requests.table.keys().copied().collect::<Vec<_>>() {
                SimHost::new(self, kernel).step(id, RequestEvent::time());
            }
        }
    }

    fn plan_tick(&mut self, next: u64, kernel: &mut Kernel) {
        let at = next.max(kernel.clock_us()).next_multiple_of(TICK_US);
        if self.requests.tick_at.is_none_or(|planned| planned > at) {
            self.requests.tick_at = Some(at);
            kernel.node_after(at - kernel.clock_us(), self.me, self.boot, NodeEvent::Tick);
        }
    }

    /// Acts on a notice of the request path.
    pub(super) fn on_notice(&mut self, notice: Notice, kernel: &mut Kernel) {
        match notice {
            Notice::NewerRing(peer) => {
                cover!("ring.heard_of_newer");
                self.notify_maintenance(maintenance::Event::NewerRing(peer), kernel);
            }
            Notice::OlderRing(peer) => {
                cover!("ring.told_who_is_behind");
                self.notify_maintenance(maintenance::Event::OlderRing(peer), kernel);
            }
            Notice::Damaged(record) => {
                self.notify_maintenance(maintenance::Event::Damaged(record.as_bytes().clone()), kernel);
            }
            Notice::ReadOnly => {
                self.peers[usize::from(self.me)].availability = dynamo_bucket_requests::Availability::ReadOnly
            }
            Notice::Latency(peer, us) => {
                let peer = &mut self.peers[usize::from(index_of(peer))];
                peer.latency_us = dynamo_bucket_requests::average_latency_us(peer.latency_us, us);
            }
            Notice::Handoff(event) => self.notify_handoff(event, kernel),
        }
    }

    pub(super) fn start_handoff(&mut self, kernel: &mut Kernel) {
        let targets = self.store.hints_by_target();
        let host = SimHost::new(self, kernel);
        let handoff = Handoff::new(targets.keys().copied(), HANDOFF_WINDOW, HANDOFF_BYTES_PER_S, &host);
        self.requests.handoff = Some(handoff);
    }

    pub(super) fn notify_handoff(&mut self, event: hinted_handoff::Event, kernel: &mut Kernel) {
        self.drive_handoff(kernel, |handoff, host| handoff.on_event(event, host));
    }

    pub(super) fn handoff_time(&mut self, kernel: &mut Kernel) {
        self.requests.is_handoff_tick_scheduled = false;
        self.drive_handoff(kernel, |handoff, host| handoff.on_time(host));
    }

    fn drive_handoff(&mut self, kernel: &mut Kernel, step: impl FnOnce(&mut Handoff, &mut SimHost<'_>)) {
        let mut handoff = self.requests.handoff.take().expect("handoff has started, and is in no other step");
        step(&mut handoff, &mut SimHost::new(self, kernel));
        if !self.requests.is_handoff_tick_scheduled
            && let Some(next) = handoff.next_time()
        {
            self.requests.is_handoff_tick_scheduled = true;
            let after = next.saturating_sub(kernel.clock_us()).clamp(TICK_US, hinted_handoff::TICK_US);
            kernel.node_after(after, self.me, self.boot, NodeEvent::HandoffTick);
        }
        self.requests.handoff = Some(handoff);
    }
}
