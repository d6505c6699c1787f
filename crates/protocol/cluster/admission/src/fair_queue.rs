//! Gives turns to calls while the [window](crate::window) is full.
//!
//! A *flow* is the calls of one caller to one table or bucket. Callers get equal shares of the work, and a caller's
//! flows get equal parts of its share. Within a flow, calls begin in the order of their arrival. A call that has waited
//! for too long is refused before it has done anything.
//!
//! The small calls of a flow with little work under way pass a full window, so they wait for no large call. A flow is
//! *light* if it asks for much less than the busiest one. The window keeps the queues short for its sake.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{
    Caller, Cost, Intent, Kind, Pressure,
    window::{FLOOR, TICK_US, Target, Window},
};

/// A flow may have this much work under way past a full window.
const PASSING: u64 = 8;
/// What a flow's first read of a range is expected to cost.
const FIRST_RANGE: u32 = 16;
/// Work leaves the window after so many ticks. It waits for something else then, such as a silent node.
const PERIODS: usize = 32;
/// What flows ask for is counted in spans of this length. The last two count.
const SPAN_US: u64 = 1_000_000;
/// The busiest flow asks for more than this many times as much as a light one. That goes by work in a second, and not
/// by work under way: a quiet flow has much under way as soon as its calls are slow.
const LIGHT_TIMES: u64 = 4;
/// The window is adapted for this long after it was last needed.
const PRESSED_US: u64 = 1_000_000;
/// A flow that has just had a call refused asks for more than it can get. Its calls wait only this part of the time.
const HOPELESS_PARTS: u64 = 4;
/// Further flows share one flow of their caller, and further callers share one caller.
const FLOWS_MAX: usize = 4096;
const REPORTED_FLOWS: usize = 4;

/// Names a flow on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlowId {
    /// The hash of the caller's name.
    pub caller: u64,
    /// The hash of the table's or the bucket's name.
    pub dataset: u64,
}

/// A call that asks for its turn.
#[derive(Debug, Clone, Copy)]
pub struct Claim {
    flow: FlowId,
    kind: Kind,
    cost: Cost,
    bytes: usize,
    room_bytes: usize,
}

impl Claim {
    /// `room_bytes` is the memory in which the calls of its listener wait.
    pub fn new(caller: &Caller, intent: &Intent<'_>, room_bytes: usize) -> Self {
        // A request about a table does not wait behind its data.
        let dataset = xxh3_64_with_seed(intent.dataset.as_bytes(), u64::from(intent.kind == Kind::Look));
        let &Intent { kind, cost, bytes, .. } = intent;
        Self { flow: FlowId { caller: caller.id(), dataset }, kind, cost, bytes, room_bytes }
    }
}

/// A call's part of the window. Give it back with [`FairQueue::finish`].
#[derive(Debug)]
pub struct Seat {
    flow: FlowId,
    kind: Kind,
    cost: u64,
    period: u64,
    has_passed: bool,
}

/// The calls at the listeners of one node. `W` is what the node keeps of a call that waits.
pub struct FairQueue<W> {
    timeout_us: u64,
    waiting_max: usize,
    window: Window,
    callers: BTreeMap<u64, Party>,
    flows: BTreeMap<FlowId, Flow<W>>,
    rota: Rota,
    period: u64,
    /// The work within the window, and past it.
    running: [Running; 2],
    /// The most work within the window since the last tick.
    used: u64,
    /// The work that has left the window since then.
    done: u64,
    waiting: Waiting,
    pressed_until_us: u64,
    span: u64,
}

#[derive(Default)]
struct Waiting {
    calls: usize,
    bytes: usize,
    flows: usize,
}

/// Unfinished work, by the tick in which it began.
#[derive(Default)]
struct Running {
    all: u64,
    by_period: [u64; PERIODS],
}

/// A caller.
#[derive(Default)]
struct Party {
    share: Share,
    rota: Rota,
}

struct Flow<W> {
    share: Share,
    queue: VecDeque<(u64, Claim, W)>,
    queued_bytes: usize,
    running: u64,
    /// What its reads, writes and ranges have cost lately, in sixteenths.
    usual: [u32; 3],
    /// The work on data that has arrived in this span, and in the last one.
    asked: [u64; 2],
    /// The [`slot`] of its last call.
    last: usize,
    /// Until then its calls get less timeout.
    hopeless_until_us: u64,
}

/// The work that a caller or a flow has got, on the clock of its [`Rota`].
#[derive(Default)]
struct Share {
    served: u64,
    is_in_line: bool,
}

/// Start-time fair queueing: the next turn goes to the one that has got least. Idle time earns no credit.
#[derive(Default)]
struct Rota {
    clock: u64,
    line: BTreeSet<(u64, u64)>,
}

impl Rota {
    fn join(&mut self, id: u64, share: &mut Share) {
        if !std::mem::replace(&mut share.is_in_line, true) {
            share.served = share.served.max(self.clock);
            self.line.insert((share.served, id));
        }
    }

    fn next(&mut self) -> Option<u64> {
        let (served, id) = self.line.pop_first()?;
        self.clock = served;
        Some(id)
    }
}

fn slot(kind: Kind) -> usize {
    match kind {
        Kind::Write | Kind::Bulk | Kind::Change => 1,
        Kind::Range => 2,
        Kind::Read | Kind::Look => 0,
    }
}

impl<W> Flow<W> {
    fn new() -> Self {
        let share = Share::default();
        let queue = VecDeque::new();
        let usual = [0, 0, 16 * FIRST_RANGE];
        Self { share, queue, queued_bytes: 0, running: 0, usual, asked: [0; 2], last: 0, hopeless_until_us: 0 }
    }

    fn estimate(&self, claim: &Claim) -> u64 {
        claim.cost.0.max(self.usual[slot(claim.kind)] / 16).max(1).into()
    }

    fn asked(&self) -> u64 {
        self.asked[0] + self.asked[1]
    }

    fn reads_large_pages(&self) -> bool {
        self.last == slot(Kind::Range) && self.usual[self.last] > 16 * FIRST_RANGE
    }

    fn take(&mut self, waiting: &mut Waiting) -> Option<(Claim, W)> {
        let (_, claim, waiter) = self.queue.pop_front()?;
        self.queued_bytes -= claim.bytes;
        waiting.calls -= 1;
        waiting.bytes -= claim.bytes;
        waiting.flows -= usize::from(self.queue.is_empty());
        Some((claim, waiter))
    }
}

impl<W> FairQueue<W> {
    /// A call waits for `timeout_us` at most. Beyond `waiting_max` calls, only those of the shorter queues may wait.
    pub fn new(timeout_us: u64, waiting_max: usize) -> Self {
        let (callers, flows, rota, running, waiting) = Default::default();
        let window = Window::new();
        let [period, used, done, pressed_until_us, span] = [0; 5];
        Self {
            timeout_us,
            waiting_max,
            window,
            callers,
            flows,
            rota,
            period,
            running,
            used,
            done,
            waiting,
            pressed_until_us,
            span,
        }
    }

    /// A call arrives. Without a seat, pass it to [`FairQueue::wait`] at once.
    pub fn try_begin(&mut self, now_us: u64, claim: &mut Claim) -> Option<Seat> {
        self.advance(now_us);
        if self.flows.len() >= FLOWS_MAX && !self.flows.contains_key(&claim.flow) {
            let caller = if self.callers.contains_key(&claim.flow.caller) { claim.flow.caller } else { 0 };
            claim.flow = FlowId { caller, dataset: 0 };
        }
        let callers = &mut self.callers;
        let flow = self.flows.entry(claim.flow).or_insert_with(|| {
            callers.entry(claim.flow.caller).or_default();
            Flow::new()
        });
        let cost = flow.estimate(claim);
        flow.asked[0] += if claim.kind == Kind::Look { 0 } else { cost };
        flow.last = slot(claim.kind);
        let may_pass = flow.queue.is_empty() && flow.running + cost <= PASSING;
        let [within, past] = [self.running[0].all, self.running[1].all];
        if within >= FLOOR {
            if !self.is_pressed(now_us) {
                let has_others = self.active(now_us).any(|(id, _)| id != claim.flow);
                self.window.restart(has_others);
                self.used = within;
                self.done = 0;
            }
            self.pressed_until_us = now_us + PRESSED_US;
        }
        let has_room = within < self.window.size && self.waiting.calls == 0;
        (has_room || (may_pass && past < self.window.size)).then(|| self.seat(claim, !has_room))
    }

    /// Lets a call wait for its turn.
    ///
    /// # Errors
    /// Its flow has its part of the room for waiting calls already. The call is refused.
    pub fn wait(&mut self, now_us: u64, claim: Claim, waiter: W) -> Result<(), W> {
        let flow = self.flows.get_mut(&claim.flow).expect("it has just arrived");
        let waiting = &mut self.waiting;
        let has_its_part =
            |own: usize, all: usize, max: usize| all > max && own > 0 && own >= all / (waiting.flows + 1);
        if waiting.calls >= 2 * self.waiting_max
            || has_its_part(flow.queue.len(), waiting.calls + 1, self.waiting_max)
            || has_its_part(flow.queued_bytes, waiting.bytes + claim.bytes, claim.room_bytes / 4 * 3)
        {
            return Err(waiter);
        }
        waiting.flows += usize::from(flow.queue.is_empty());
        waiting.calls += 1;
        waiting.bytes += claim.bytes;
        flow.queued_bytes += claim.bytes;
        flow.queue.push_back((now_us, claim, waiter));
        let party = self.callers.get_mut(&claim.flow.caller).expect("each flow has its caller");
        party.rota.join(claim.flow.dataset, &mut flow.share);
        self.rota.join(claim.flow.caller, &mut party.share);
        Ok(())
    }

    /// A call has ended. `cost` is what it has really cost, if the node knows that. Call [`FairQueue::next_turn`]
    /// afterwards.
    pub fn finish(&mut self, now_us: u64, seat: Seat, cost: Cost) {
        self.advance(now_us);
        if self.period < seat.period + PERIODS as u64 {
            let running = &mut self.running[usize::from(seat.has_passed)];
            running.by_period[seat.period as usize % PERIODS] -= seat.cost;
            running.all -= seat.cost;
            self.done += seat.cost;
        }
        let flow = self.flows.get_mut(&seat.flow).expect("a flow stays while its calls run");
        flow.running -= seat.cost;
        if cost == Cost::NONE {
            return;
        }
        let usual = &mut flow.usual[slot(seat.kind)];
        *usual = *usual - *usual / 4 + 4 * cost.0;
        if !flow.queue.is_empty() {
            let party = self.callers.get_mut(&seat.flow.caller).expect("each flow has its caller");
            for share in [&mut flow.share, &mut party.share] {
                share.served = (share.served + u64::from(cost.0)).saturating_sub(seat.cost);
            }
        }
    }

    /// A waiting call that may begin now. Repeat this until there is none.
    pub fn next_turn(&mut self) -> Option<(W, Seat)> {
        while self.waiting.calls > 0 && self.running[0].all < self.window.size {
            let caller = self.rota.next().expect("the caller of each waiting call is in line");
            let party = self.callers.get_mut(&caller).expect("a caller stays while it is in line");
            let dataset = party.rota.next().expect("a caller is in line only with a flow");
            let flow = self.flows.get_mut(&FlowId { caller, dataset }).expect("a flow stays while it is in line");
            // Its calls may have been refused meanwhile.
            let taken = flow.take(&mut self.waiting);
            let cost = taken.as_ref().map_or(0, |(claim, _)| flow.estimate(claim));
            for share in [&mut flow.share, &mut party.share] {
                *share = Share { served: share.served + cost, is_in_line: false };
            }
            if !flow.queue.is_empty() {
                party.rota.join(dataset, &mut flow.share);
            }
            if !party.rota.line.is_empty() {
                self.rota.join(caller, &mut party.share);
            }
            if let Some((claim, waiter)) = taken {
                return Some((waiter, self.seat(&claim, false)));
            }
        }
        None
    }

    /// Adapts the window to the delay that the node has just measured in its queues. Returns the calls that have waited
    /// for too long. Call [`FairQueue::next_turn`] afterwards.
    pub fn tick(&mut self, now_us: u64, delay_us: u64) -> Vec<W> {
        self.advance(now_us);
        let used = std::mem::replace(&mut self.used, self.running[0].all);
        // Work that never ends leaves the window, too.
        let done = std::mem::take(&mut self.done).max(used / PERIODS as u64);
        self.window.adapt(now_us, delay_us, (used, done), self.target(now_us));
        self.refuse(now_us)
    }

    /// Returns all waiting calls. The node stops.
    pub fn close(&mut self) -> Vec<W> {
        self.refuse(u64::MAX)
    }

    /// Whether the node has to call [`FairQueue::tick`], and to exchange [`Pressure`] with its peers.
    pub fn is_pressed(&self, now_us: u64) -> bool {
        self.waiting.calls > 0 || now_us < self.pressed_until_us
    }

    /// What the node tells its peers.
    pub fn report(&self) -> Pressure {
        let mut flows = Vec::from_iter(self.own_flows());
        flows.sort_unstable_by_key(|(_, asked)| *asked);
        flows.truncate(REPORTED_FLOWS);
        Pressure { delay_us: self.window.delay_us, flows }
    }

    /// The node has asked so many peers for their reports.
    pub fn on_asked(&mut self, peers: usize) {
        self.window.asked = peers;
    }

    /// What a peer has told.
    pub fn on_report(&mut self, now_us: u64, from: u128, report: Pressure) {
        self.window.on_report(now_us, from, report);
    }

    /// The node has stopped measuring its delay.
    pub fn rest(&mut self) {
        self.window.delay_us = 0;
    }

    /// The node's delay, smoothed.
    pub fn delay_us(&self) -> u64 {
        self.window.delay_us
    }

    /// The number of waiting calls.
    pub fn waiting(&self) -> usize {
        self.waiting.calls
    }

    fn own_flows(&self) -> impl Iterator<Item = (FlowId, u64)> {
        self.flows.iter().map(|(id, flow)| (*id, flow.asked())).filter(|(_, asked)| *asked > 0)
    }

    /// The flows at this listener and some at others, each with what it has lately asked for there.
    fn active(&self, now_us: u64) -> impl Iterator<Item = (FlowId, u64)> {
        self.own_flows().chain(self.window.reports(now_us).flat_map(|report| report.flows.iter().copied()))
    }

    /// It is short if any node has a light flow. A busy flow that sends a few calls to another node does not count.
    fn target(&self, now_us: u64) -> Target {
        let Some(busiest) = self.flows.values().max_by_key(|flow| flow.asked()) else { return Target::Alone };
        let here = |id| self.flows.get(&id).map_or(0, Flow::asked);
        match self.active(now_us).any(|(id, asked)| asked.max(here(id)) < busiest.asked() / LIGHT_TIMES) {
            true if busiest.last == slot(Kind::Write) => Target::BesideWrites,
            true => Target::BesideReads,
            false if busiest.reads_large_pages() => Target::LargeReads,
            false => Target::Alone,
        }
    }

    fn refuse(&mut self, now_us: u64) -> Vec<W> {
        let mut refused = Vec::new();
        for flow in self.flows.values_mut() {
            let timeout_us = self.timeout_us / if now_us < flow.hopeless_until_us { HOPELESS_PARTS } else { 1 };
            while flow.queue.front().is_some_and(|(arrived_us, ..)| now_us >= arrived_us + timeout_us) {
                flow.hopeless_until_us = now_us.saturating_add(SPAN_US);
                refused.extend(flow.take(&mut self.waiting).map(|(_, waiter)| waiter));
            }
        }
        refused
    }

    fn seat(&mut self, claim: &Claim, has_passed: bool) -> Seat {
        let flow = self.flows.get_mut(&claim.flow).expect("it has arrived");
        let cost = flow.estimate(claim);
        flow.running += cost;
        let running = &mut self.running[usize::from(has_passed)];
        running.by_period[self.period as usize % PERIODS] += cost;
        running.all += cost;
        self.used = self.used.max(self.running[0].all);
        Seat { flow: claim.flow, kind: claim.kind, cost, period: self.period, has_passed }
    }

    /// Threads read the clock before they get here, so `now_us` may lie a little in the past.
    fn advance(&mut self, now_us: u64) {
        if now_us < (self.period + 1) * TICK_US {
            return;
        }
        for period in (self.period + 1..=now_us / TICK_US).take(PERIODS) {
            for running in &mut self.running {
                running.all -= std::mem::take(&mut running.by_period[period as usize % PERIODS]);
            }
        }
        self.period = now_us / TICK_US;
        if now_us / SPAN_US > self.span {
            let follows = std::mem::replace(&mut self.span, now_us / SPAN_US) + 1 == self.span;
            self.flows.values_mut().for_each(|flow| flow.asked = [0, if follows { flow.asked[0] } else { 0 }]);
            self.sweep();
        }
    }

    /// Forgets idle flows.
    fn sweep(&mut self) {
        if self.waiting.calls == 0 {
            self.rota.line.clear();
            for party in self.callers.values_mut() {
                party.share.is_in_line = false;
                party.rota.line.clear();
            }
            for flow in self.flows.values_mut() {
                flow.share.is_in_line = false;
                flow.queue = VecDeque::new();
            }
        }
        self.flows.retain(|_, flow| flow.share.is_in_line || flow.running > 0 || flow.asked() > 0);
        let first = |caller: u64| self.flows.range(FlowId { caller, dataset: 0 }..).next();
        self.callers.retain(|caller, _| first(*caller).is_some_and(|(id, _)| id.caller == *caller));
    }
}
