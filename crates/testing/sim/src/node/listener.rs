//! Runs [`FairQueue`] for the calls of clients, as `node/src/front/queue.rs` does in a real node.
//!
//! Only a flood's calls take processor time. Everything else waits behind them, in the order of its arrival.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_admission::{Caller, Claim, Cost, FairQueue, Intent, Kind, Pressure, Rights, Seat, TICK_US};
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
const TICKS_IN_A_ROUND: u64 = 10;
const ASKED_US: u64 = 1_000_000;
const REPORT_US: u64 = 2_000_000;
/// A listener that several flows share keeps the delay below this.
const SLOW_US: u64 = 5_000;

/// A call at the listener.
pub enum Visit {
    Request(ClientRequest),
    Api { number: usize, operation: Operation, body: Bytes, arrived_ms: u64 },
    Flood(u64),
}

/// Names a call that has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guest {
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
    /// A peer's report. It is answered if it `asks`.
    Report {
        from: u8,
        report: Pressure,
        asks: bool,
    },
}

pub struct Listener {
    /// Each call that waits, and whether it shares the flood's flow.
    queue: FairQueue<(Visit, bool)>,
    seats: BTreeMap<Guest, Seat>,
    /// Counts the ticks while there are any.
    ticks: Option<u64>,
    /// When the next tick comes, unless the node is paused.
    tick_due: u64,
    /// Until then, a call whose time runs out has spent a part of it in a pause of the node.
    pause_counts_until_us: u64,
    asked_until_us: u64,
    /// For the coverage: each peer's last report.
    heard: BTreeMap<u8, HeardDelay>,
}

struct HeardDelay {
    at_us: u64,
    delay_us: u64,
}

impl Listener {
    pub fn new() -> Self {
        Self {
            queue: FairQueue::new(TIMEOUT_US, WAITING_MAX),
            seats: BTreeMap::new(),
            ticks: None,
            tick_due: 0,
            pause_counts_until_us: 0,
            asked_until_us: 0,
            heard: BTreeMap::new(),
        }
    }

    /// Whether one of so many peers is silent, and another one is far slower than all other nodes.
    fn has_slow_beside_silent(&self, peers: usize, now_us: u64) -> bool {
        let recent = self.heard.values().filter(|heard| now_us < heard.at_us + REPORT_US);
        let mut delays_us = Vec::from_iter(recent.map(|heard| heard.delay_us));
        delays_us.sort_unstable();
        let has_silent = delays_us.len() < peers;
        let Some(slowest_us) = delays_us.pop().filter(|_| has_silent) else { return false };
        let others_us = delays_us.pop().unwrap_or(0).max(self.queue.report().delay_us);
        slowest_us > SLOW_US.max(2 * others_us)
    }
}

impl Visit {
    fn guest(&self) -> Guest {
        match *self {
            Self::Request(ClientRequest { client, attempt, .. }) => Guest::Client { client, attempt },
            Self::Api { number, .. } => Guest::Api(number),
            Self::Flood(number) => Guest::Flood(number),
        }
    }
}

impl Node {
    /// A call arrives. During a flood, some calls of clients share its flow, so the checkers see refused writes.
    pub fn knock(&mut self, visit: Visit, kernel: &mut Kernel) {
        let (intent, client) = match &visit {
            Visit::Request(ClientRequest { client, request, .. }) => {
                let kind = if request.written_bytes().is_some() { Kind::Write } else { Kind::Read };
                (Intent::new("request", kind, request.bucket()).with_turn(0), usize::from(*client))
            }
            Visit::Api { number, operation, body, .. } => (operation.intent(body), number % 4),
            Visit::Flood(_) => (Intent::new("flood", Kind::Range, "").with_turn(0), 0),
        };
        if intent.cost == Cost::NONE || kernel.known_bad == Some(KnownBad::NoTurns) {
            return self.enter(visit, None, kernel);
        }
        let floods = client == 0 && kernel.load.is_flooded();
        let intent = if floods { Intent { dataset: "", ..intent } } else { intent };
        let caller = Caller::new(format!("client-{client}"), Arc::new(Rights::default()));
        let now_us = kernel.clock_us();
        let mut claim = Claim::new(&caller, &intent, usize::MAX);
        match self.listener.queue.try_begin(now_us, &mut claim) {
            Some(seat) => self.enter(visit, Some(seat), kernel),
            None => {
                cover!("door.waited");
                if let Visit::Api { number, .. } = visit {
                    kernel.api_goes_on(number);
                }
                if let Err(waiter) = self.listener.queue.wait(now_us, claim, (visit, floods)) {
                    self.turn_away(waiter, kernel);
                }
            }
        }
        self.keep_ticking(kernel);
    }

    fn enter(&mut self, visit: Visit, seat: Option<Seat>, kernel: &mut Kernel) {
        self.listener.seats.extend(seat.map(|seat| (visit.guest(), seat)));
        match visit {
            Visit::Request(request) => self.on_client(request, kernel),
            Visit::Api { number, operation, body, arrived_ms } => {
                self.run_call(number, operation, body, arrived_ms, kernel)
            }
            Visit::Flood(number) => {
                let after_us = kernel.work_for_flood(self.me);
                self.at_listener(after_us, ListenerEvent::FloodCallEnds(number), kernel);
            }
        }
    }

    fn turn_away(&mut self, (visit, is_fair): (Visit, bool), kernel: &mut Kernel) {
        if !is_fair {
            kernel.broken("overload", format!("node-{} refuses {:?}, which floods nothing", self.me, visit.guest()));
        }
        match visit {
            Visit::Request(ClientRequest { client, attempt, .. }) => {
                cover!("door.request_refused");
                let response = Err(Refused::new(ErrorCode::Overloaded, "overloaded"));
                self.answer_client(client, attempt, ClientReply { response, covered: Default::default() }, kernel);
            }
            Visit::Api { number, .. } => {
                cover!("door.call_refused");
                kernel.api_answer(number, &Err(ApiError::throttling("overloaded")));
            }
            Visit::Flood(_) => {}
        }
    }

    /// A call has ended. That may be within the step of a request, which must not begin another one.
    pub(super) fn leave(&mut self, guest: Guest, kernel: &mut Kernel) {
        let Some(seat) = self.listener.seats.remove(&guest) else { return };
        let cost = if matches!(guest, Guest::Flood(_)) { 16 } else { 1 };
        self.listener.queue.finish(kernel.clock_us(), seat, Cost(cost));
        if self.listener.queue.waiting() > 0 {
            self.at_listener(0, ListenerEvent::Next, kernel);
        }
    }

    pub(super) fn on_listener(&mut self, event: ListenerEvent, kernel: &mut Kernel) {
        let now_us = kernel.clock_us();
        match event {
            ListenerEvent::Tick => self.listener_tick(kernel),
            ListenerEvent::Next => {}
            ListenerEvent::FloodCallEnds(number) => self.leave(Guest::Flood(number), kernel),
            ListenerEvent::Report { from, report, asks } => {
                self.listener.heard.insert(from, HeardDelay { at_us: now_us, delay_us: report.delay_us });
                self.listener.queue.on_report(now_us, id_of(from).0, report);
                if asks {
                    self.listener.asked_until_us = now_us + ASKED_US;
                    self.report_to(from, false, kernel);
                    self.keep_ticking(kernel);
                }
            }
        }
        while let Some(((visit, _), seat)) = self.listener.queue.next_turn() {
            self.enter(visit, Some(seat), kernel);
        }
    }

    fn needs_ticks(&self, now_us: u64) -> bool {
        self.listener.queue.is_pressed(now_us) || now_us < self.listener.asked_until_us
    }

    fn keep_ticking(&mut self, kernel: &mut Kernel) {
        if self.listener.ticks.is_none() && self.needs_ticks(kernel.clock_us()) {
            self.listener.ticks = Some(0);
            self.listener.tick_due = kernel.now + TICK_US;
            self.at_listener(TICK_US, ListenerEvent::Tick, kernel);
        }
    }

    fn listener_tick(&mut self, kernel: &mut Kernel) {
        let now_us = kernel.clock_us();
        let ticks = self.listener.ticks.take().expect("it ticks");
        // A call's time also runs out while its node is paused.
        if kernel.now > std::mem::replace(&mut self.listener.tick_due, kernel.now + TICK_US) {
            self.listener.pause_counts_until_us = now_us + TIMEOUT_US;
        }
        let was_paused = now_us < self.listener.pause_counts_until_us;
        for (visit, floods) in self.listener.queue.tick(now_us, kernel.backlog_us(self.me)) {
            if was_paused && !floods {
                cover!("door.refused_after_pause");
            }
            self.turn_away((visit, floods || was_paused), kernel);
        }
        if ticks.is_multiple_of(TICKS_IN_A_ROUND) && self.listener.queue.is_pressed(now_us) {
            let peers = usize::from(self.shape.nodes()) - 1;
            if self.listener.has_slow_beside_silent(peers, now_us) {
                cover!("door.slow_beside_silent");
            }
            self.listener.queue.on_asked(peers);
            for peer in (0..self.shape.nodes()).filter(|peer| *peer != self.me) {
                self.report_to(peer, true, kernel);
            }
        }
        if !self.needs_ticks(now_us) {
            return self.listener.queue.rest();
        }
        self.listener.ticks = Some(ticks + 1);
        self.at_listener(TICK_US, ListenerEvent::Tick, kernel);
    }

    /// It takes no random number, so that a run without a flood does not depend on reports.
    fn report_to(&self, peer: u8, asks: bool, kernel: &mut Kernel) {
        if kernel.network.connected(self.me, peer) {
            let report = ListenerEvent::Report { from: self.me, report: self.listener.queue.report(), asks };
            let after_us = self.shape.plan.network.latency_us.into();
            let boot = kernel.boots[usize::from(peer)];
            kernel.node_after(after_us, peer, boot, NodeEvent::Listener(Box::new(report)));
        }
    }

    fn at_listener(&self, after_us: u64, event: ListenerEvent, kernel: &mut Kernel) {
        kernel.node_after(after_us, self.me, self.boot, NodeEvent::Listener(Box::new(event)));
    }

    /// The number of calls that wait for their turn.
    pub fn calls_waiting(&self) -> usize {
        self.listener.queue.waiting()
    }
}
