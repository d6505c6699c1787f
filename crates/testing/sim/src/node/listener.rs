//! Runs [`FairQueue`] for the calls of clients, as `node/src/front/queue.rs` does in a real node.
//!
//! Only a flood's calls take processor time. Everything else waits behind them, in the order of its arrival.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_admission::{Caller, Claim, Cost, Delays, FairQueue, Intent, Kind, Pressure, QueuePermit, Rights, TICK_US};
use dynamo_bucket_requests::Refused;
use dynamo_dynamodb_server::{ApiError, Operation};
use dynamo_wire::v1::ErrorCode;

use super::Node;
use crate::{
    coverage::cover,
    known_bad::KnownBad,
    message::{ClientReply, ClientRequest},
    world::{Kernel, NodeEvent, id_of},
};

/// The defaults of a real node.
const TIMEOUT_US: u64 = 4_000_000;
const WAITING_MAX: usize = 2048;
/// A listener under pressure asks its peers for their reports once in so many ticks.
const TICKS_IN_A_ROUND: u64 = 10;
/// After a peer has asked for a report, the listener goes on measuring for this long.
const MEASURE_US: u64 = 1_000_000;
/// A peer counts as silent if its last report is older.
const REPORT_US: u64 = 2_000_000;
/// A listener that several flows share keeps the delay below this.
const SLOW_US: u64 = 5_000;

/// What a call of a flood is charged, compared with 1 for any other call.
const FLOOD_CALL_COST: Cost = Cost(16);

/// A call at the listener.
pub enum IncomingCall {
    Request(ClientRequest),
    Api { number: usize, operation: Operation, body: Bytes, arrived_ms: u64 },
    Flood(u64),
}

/// Names a call that has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallId {
    Client { client: u8, attempt: u32 },
    Api(usize),
    Flood(u64),
}

/// What happens at a listener.
pub enum ListenerEvent {
    Tick,
    /// A call has ended, so others may begin.
    Next,
    FloodCallEnds(u64),
    /// A peer's report. The node answers with its own if `wants_reply` is set.
    Report {
        from: u8,
        report: Pressure,
        wants_reply: bool,
    },
}

pub struct Listener {
    queue: FairQueue<Waiting>,
    /// The permits of the calls that have begun.
    queue_permits: BTreeMap<CallId, QueuePermit>,
    /// Counts the ticks while there are any.
    ticks: Option<u64>,
    /// When the next tick comes, unless the node is paused.
    tick_due: u64,
    /// Until then, a call whose time runs out has spent a part of it in a pause of the node.
    pause_counts_until_us: u64,
    measures_until_us: u64,
    /// For the coverage: each peer's last report.
    peer_delays: BTreeMap<u8, PeerDelay>,
    holds_writes: bool,
}

/// A call in the queue.
struct Waiting {
    call: IncomingCall,
    /// Only a call that shares the flood's flow may be refused, and a write that is held.
    may_be_refused: bool,
}

struct PeerDelay {
    at_us: u64,
    delay_us: u64,
}

impl Listener {
    pub fn new() -> Self {
        Self {
            queue: FairQueue::new(TIMEOUT_US, WAITING_MAX),
            queue_permits: BTreeMap::new(),
            ticks: None,
            tick_due: 0,
            pause_counts_until_us: 0,
            measures_until_us: 0,
            peer_delays: BTreeMap::new(),
            holds_writes: false,
        }
    }

    /// Says whether clients' writes have to wait, because the disks can't take more.
    pub fn hold_writes(&mut self, holds_writes: bool) {
        self.holds_writes = holds_writes;
        self.queue.hold_writes(holds_writes);
    }

    /// Whether one of so many peers is silent, and another one is far slower than all other nodes.
    fn has_slow_beside_silent(&self, peers: usize, now_us: u64) -> bool {
        let recent = self.peer_delays.values().filter(|peer| now_us < peer.at_us + REPORT_US);
        let mut delays_us = Vec::from_iter(recent.map(|peer| peer.delay_us));
        delays_us.sort_unstable();
        let has_silent_peer = delays_us.len() < peers;
        if !has_silent_peer {
            return false;
        }
        let Some(slowest_us) = delays_us.pop() else { return false };
        let others_us = delays_us.pop().unwrap_or(0).max(self.queue.report().delay_us);
        slowest_us > SLOW_US.max(2 * others_us)
    }
}

impl IncomingCall {
    fn id(&self) -> CallId {
        match *self {
            Self::Request(ClientRequest { client, attempt, .. }) => CallId::Client { client, attempt },
            Self::Api { number, .. } => CallId::Api(number),
            Self::Flood(number) => CallId::Flood(number),
        }
    }
}

impl Node {
    /// A call arrives. During a flood, some calls of clients share its flow, so the checkers see refused writes.
    pub fn on_call(&mut self, call: IncomingCall, kernel: &mut Kernel) {
        // Each client is a caller of its own. The calls of the API share four callers, and the flood is caller 0.
        let (intent, client) = match &call {
            IncomingCall::Request(ClientRequest { client, request, .. }) => {
                let kind = if request.written_bytes().is_some() { Kind::Write } else { Kind::Read };
                (Intent::new("request", kind, request.bucket()).queued(0), usize::from(*client))
            }
            IncomingCall::Api { number, operation, body, .. } => (operation.intent(body), number % 4),
            IncomingCall::Flood(_) => (Intent::new("flood", Kind::Range, "").queued(0), 0),
        };
        if intent.cost == Cost::NONE || kernel.known_bad == Some(KnownBad::NoTurns) {
            return self.admit_call(call, None, kernel);
        }

        let floods = client == 0 && kernel.load.is_flooded();
        let is_held = self.listener.holds_writes && intent.kind == Kind::Write;
        let intent = if floods { Intent { dataset: "", ..intent } } else { intent };
        let caller = Caller::new(format!("client-{client}"), Arc::new(Rights::default()));
        let now_us = kernel.clock_us();
        let mut claim = Claim::new(&caller, &intent, usize::MAX);

        match self.listener.queue.try_begin(now_us, &mut claim) {
            Some(queue_permit) => self.admit_call(call, Some(queue_permit), kernel),
            None => {
                cover!("door.waited");
                if let IncomingCall::Api { number, .. } = call {
                    kernel.api_goes_on(number);
                }
                if is_held {
                    cover!("door.write_held");
                }
                let waiting = Waiting { call, may_be_refused: floods || is_held };
                if let Err(waiter) = self.listener.queue.wait(now_us, claim, waiting) {
                    self.refuse_call(waiter.call, waiter.may_be_refused, kernel);
                }
            }
        }
        self.keep_ticking(kernel);
    }

    /// Begins a call. It holds its permit, if it has one, until [`Node::end_call`].
    fn admit_call(&mut self, call: IncomingCall, queue_permit: Option<QueuePermit>, kernel: &mut Kernel) {
        if let Some(queue_permit) = queue_permit {
            self.listener.queue_permits.insert(call.id(), queue_permit);
        }
        match call {
            IncomingCall::Request(request) => self.on_client(request, kernel),
            IncomingCall::Api { number, operation, body, arrived_ms } => {
                self.run_call(number, operation, body, arrived_ms, kernel)
            }
            IncomingCall::Flood(number) => {
                let after_us = kernel.work_for_flood(self.me);
                self.schedule_at_listener(after_us, ListenerEvent::FloodCallEnds(number), kernel);
            }
        }
    }

    /// Refuses a call as overloaded. That is a violation unless `is_allowed` is set.
    fn refuse_call(&mut self, call: IncomingCall, is_allowed: bool, kernel: &mut Kernel) {
        if !is_allowed {
            kernel.report_violation(
                "overload",
                format!("node-{} refuses {:?}, which floods nothing", self.me, call.id()),
            );
        }
        match call {
            IncomingCall::Request(ClientRequest { client, attempt, .. }) => {
                cover!("door.request_refused");
                let response = Err(Refused::new(ErrorCode::Overloaded, "overloaded"));
                self.respond_to_client(client, attempt, ClientReply { response, covered: Default::default() }, kernel);
            }
            IncomingCall::Api { number, .. } => {
                cover!("door.call_refused");
                kernel.api_response(number, &Err(ApiError::throttling("overloaded")));
            }
            IncomingCall::Flood(_) => {}
        }
    }

    /// Returns the permit of a call that has ended. The next call begins in an event of its own, because this may run
    /// within the step of a request.
    pub(super) fn end_call(&mut self, call_id: CallId, kernel: &mut Kernel) {
        let Some(queue_permit) = self.listener.queue_permits.remove(&call_id) else { return };
        let cost = if matches!(call_id, CallId::Flood(_)) { FLOOD_CALL_COST } else { Cost(1) };
        self.listener.queue.finish(kernel.clock_us(), queue_permit, cost);
        if self.listener.queue.waiting() > 0 {
            self.schedule_at_listener(0, ListenerEvent::Next, kernel);
        }
    }

    pub(super) fn on_listener(&mut self, event: ListenerEvent, kernel: &mut Kernel) {
        let now_us = kernel.clock_us();
        match event {
            ListenerEvent::Tick => self.listener_tick(kernel),
            ListenerEvent::Next => {}
            ListenerEvent::FloodCallEnds(number) => self.end_call(CallId::Flood(number), kernel),
            ListenerEvent::Report { from, report, wants_reply } => {
                self.listener.peer_delays.insert(from, PeerDelay { at_us: now_us, delay_us: report.delay_us });
                self.listener.queue.on_report(now_us, id_of(from).0, report);
                if wants_reply {
                    self.listener.measures_until_us = now_us + MEASURE_US;
                    self.report_to(from, false, kernel);
                    self.keep_ticking(kernel);
                }
            }
        }
        while let Some((Waiting { call, .. }, queue_permit)) = self.listener.queue.admit_next() {
            self.admit_call(call, Some(queue_permit), kernel);
        }
    }

    fn needs_ticks(&self, now_us: u64) -> bool {
        self.listener.queue.is_pressed(now_us) || now_us < self.listener.measures_until_us
    }

    /// Starts the ticks if they are needed. An idle listener has none, which saves events.
    fn keep_ticking(&mut self, kernel: &mut Kernel) {
        if self.listener.ticks.is_none() && self.needs_ticks(kernel.clock_us()) {
            self.listener.ticks = Some(0);
            self.listener.tick_due = kernel.now + TICK_US;
            self.schedule_at_listener(TICK_US, ListenerEvent::Tick, kernel);
        }
    }

    /// Refuses the calls that have waited too long, and exchanges reports with the peers.
    fn listener_tick(&mut self, kernel: &mut Kernel) {
        let now_us = kernel.clock_us();
        let ticks = self.listener.ticks.take().expect("it ticks");
        // A call's time also runs out while its node is paused.
        if kernel.now > std::mem::replace(&mut self.listener.tick_due, kernel.now + TICK_US) {
            self.listener.pause_counts_until_us = now_us + TIMEOUT_US;
        }
        let was_paused = now_us < self.listener.pause_counts_until_us;
        let delays = Delays { queues_us: kernel.backlog_us(self.me), disk_us: self.syncs.present_us(now_us) };
        for Waiting { call, may_be_refused } in self.listener.queue.tick(now_us, delays) {
            if was_paused && !may_be_refused {
                cover!("door.refused_after_pause");
            }
            self.refuse_call(call, may_be_refused || was_paused, kernel);
        }

        if ticks.is_multiple_of(TICKS_IN_A_ROUND) && self.listener.queue.is_pressed(now_us) {
            let peers = usize::from(self.shape.nodes()) - 1;
            if self.listener.has_slow_beside_silent(peers, now_us) {
                cover!("door.slow_beside_silent");
            }
            self.listener.queue.expect_reports(peers);
            for peer in (0..self.shape.nodes()).filter(|peer| *peer != self.me) {
                self.report_to(peer, true, kernel);
            }
        }

        if !self.needs_ticks(now_us) {
            return self.listener.queue.reset_delay();
        }
        self.listener.ticks = Some(ticks + 1);
        self.schedule_at_listener(TICK_US, ListenerEvent::Tick, kernel);
    }

    /// Sends a pressure report to a peer. It draws no random number, so reports change no run without a flood.
    fn report_to(&self, peer: u8, wants_reply: bool, kernel: &mut Kernel) {
        if kernel.network.connected(self.me, peer) {
            let report = ListenerEvent::Report { from: self.me, report: self.listener.queue.report(), wants_reply };
            let after_us = self.shape.plan.network.latency_us.into();
            let boot = kernel.boots[usize::from(peer)];
            kernel.node_after(after_us, peer, boot, NodeEvent::Listener(Box::new(report)));
        }
    }

    fn schedule_at_listener(&self, after_us: u64, event: ListenerEvent, kernel: &mut Kernel) {
        kernel.node_after(after_us, self.me, self.boot, NodeEvent::Listener(Box::new(event)));
    }

    /// Whether the listener would hold a write now.
    pub fn holds_writes(&self) -> bool {
        self.listener.holds_writes
    }

    /// The number of calls that wait for admission.
    pub fn calls_waiting(&self) -> usize {
        self.listener.queue.waiting()
    }
}
