//! Decides which call begins next while the [window](crate::window) is full, and which calls are refused.
//!
//! Callers get equal shares of the work, and a caller's [flows](crate::flow) get equal parts of its share. Within a
//! flow, calls begin in the order of their arrival. A call that has waited for too long is refused before it has done
//! anything.
//!
//! The small calls of a flow with little work under way *bypass* a full window, so they wait for no large call. A flow
//! is *light* if it asks for much less than the busiest one. The window keeps the node's queues short for its sake.
//!
//! While the disks can't take more, writes are *held*. They wait in a flow of their own, so reads go on. The writes
//! of a tiny flow are not held, because they can't fill the buffers.

use std::collections::{BTreeMap, VecDeque};

use crate::{
    Claim, Cost, FlowId, Kind, Pressure,
    flow::{Backlog, Flow, QueuedCall},
    scheduler::{Scheduler, Share},
    window::{Activity, Delays, SIZE_MIN, TICK_US, Target, Window},
};

/// A flow may bypass a full window while it has no more than this cost under way.
const BYPASS_COST_MAX: u64 = 8;
/// Work leaves the window after so many ticks. It waits for something else then, such as a silent node.
const EXPIRY_TICKS: usize = 32;
/// The demand of flows is counted in intervals of this length. The last two count.
const DEMAND_INTERVAL_US: u64 = 1_000_000;
/// The busiest flow has more than this many times the demand of a light one. Work under way would be a bad measure: a
/// quiet flow has much under way as soon as its calls are slow.
const LIGHT_FLOW_RATIO: u64 = 4;
/// The same for a *tiny* flow. Its writes pass a hold while it has no more than `TINY_FLOW_COST_MAX` under way.
const TINY_FLOW_RATIO: u64 = 32;
const TINY_FLOW_COST_MAX: u64 = 128;
/// The window is adapted for this long after it was last needed.
const PRESSED_US: u64 = 1_000_000;
/// A flow that has just had a call refused asks for more than it can get. For `OVERLOAD_US`, its timeout is divided by
/// `OVERLOAD_TIMEOUT_DIVISOR`.
const OVERLOAD_US: u64 = 1_000_000;
const OVERLOAD_TIMEOUT_DIVISOR: u64 = 4;
/// Further flows share one flow of their caller, and further callers share one caller.
const FLOWS_MAX: usize = 4096;
/// The dataset of the flow in which a caller's held writes wait.
const HELD_WRITES: u64 = 1;
/// How many of its quietest flows a node reports to its peers.
const REPORTED_FLOWS: usize = 4;

/// The permit of an admitted call: its part of the window. Give it back with [`FairQueue::finish`].
#[derive(Debug)]
pub struct QueuePermit {
    flow: FlowId,
    kind: Kind,
    estimate: u64,
    /// The tick in which the call began.
    tick: u64,
    lane: Lane,
}

/// How a call was admitted.
#[derive(Debug, Clone, Copy)]
enum Lane {
    Window,
    Bypass,
}

/// The calls at the listeners of one node. `W` is what the node keeps of a call that waits.
pub struct FairQueue<W> {
    timeout_us: u64,
    waiting_max: usize,
    window: Window,
    /// Chooses among the callers. Each caller has another scheduler for its flows.
    scheduler: Scheduler,
    callers: BTreeMap<u64, CallerState>,
    flows: BTreeMap<FlowId, Flow<W>>,
    backlog: Backlog,
    in_window: RunningWork,
    in_bypass: RunningWork,
    /// What has run since the window was last adapted.
    activity: Activity,
    pressed_until_us: u64,
    holds_writes: bool,
    /// The present time, in units of [`TICK_US`] and of [`DEMAND_INTERVAL_US`].
    tick: u64,
    demand_interval: u64,
}

#[derive(Default)]
struct CallerState {
    share: Share,
    /// Chooses among the caller's flows.
    scheduler: Scheduler,
}

/// The estimated cost of the calls under way, unless they began [`EXPIRY_TICKS`] or more ago.
#[derive(Default)]
struct RunningWork {
    total: u64,
    /// A ring buffer, by the tick in which the calls began.
    by_tick: [u64; EXPIRY_TICKS],
}

impl RunningWork {
    fn add(&mut self, tick: u64, cost: u64) {
        self.by_tick[tick as usize % EXPIRY_TICKS] += cost;
        self.total += cost;
    }

    fn remove(&mut self, tick: u64, cost: u64) {
        self.by_tick[tick as usize % EXPIRY_TICKS] -= cost;
        self.total -= cost;
    }

    /// Drops the work whose entry the new tick takes over.
    fn begin_tick(&mut self, tick: u64) {
        self.total -= std::mem::take(&mut self.by_tick[tick as usize % EXPIRY_TICKS]);
    }
}

impl<W> FairQueue<W> {
    /// A call waits for `timeout_us` at most. Beyond `waiting_max` calls, only those of the shorter queues may wait.
    pub fn new(timeout_us: u64, waiting_max: usize) -> Self {
        Self {
            timeout_us,
            waiting_max,
            window: Window::new(),
            scheduler: Scheduler::default(),
            callers: BTreeMap::new(),
            flows: BTreeMap::new(),
            backlog: Backlog::default(),
            in_window: RunningWork::default(),
            in_bypass: RunningWork::default(),
            activity: Activity::default(),
            pressed_until_us: 0,
            holds_writes: false,
            tick: 0,
            demand_interval: 0,
        }
    }

    /// Admits a call that has just arrived, if it need not wait. Otherwise pass it to [`FairQueue::wait`] at once.
    pub fn try_begin(&mut self, now_us: u64, claim: &mut Claim) -> Option<QueuePermit> {
        self.advance_clock(now_us);
        if self.flows.len() >= FLOWS_MAX && !self.flows.contains_key(&claim.flow) {
            let caller = if self.callers.contains_key(&claim.flow.caller) { claim.flow.caller } else { 0 };
            claim.flow = FlowId { caller, dataset: 0 };
        }

        let flow = self.flow_of(claim.flow);
        let estimate = flow.estimate(claim);
        flow.record_arrival(claim.kind, estimate);
        let may_bypass = flow.queue.is_empty() && flow.running + estimate <= BYPASS_COST_MAX;

        // Below its smallest size the window can't be full, so the node need not measure anything.
        if self.in_window.total >= SIZE_MIN {
            self.note_pressure(now_us, claim.flow);
        }

        let is_next = self.backlog.calls == 0 || self.scheduler.is_empty();
        if self.holds_writes && claim.is_write() && !self.passes_hold(now_us, claim.flow, estimate) {
            // The call's demand counts for its own flow, so a hold makes no flow light.
            claim.flow.dataset = HELD_WRITES;
            self.flow_of(claim.flow);
            None
        } else if self.in_window.total < self.window.size && is_next {
            Some(self.admit(claim, Lane::Window))
        } else if may_bypass && self.in_bypass.total < self.window.size {
            Some(self.admit(claim, Lane::Bypass))
        } else {
            None
        }
    }

    /// Whether a write may begin although writes are held, because its flow brings next to nothing of the load.
    fn passes_hold(&self, now_us: u64, id: FlowId, estimate: u64) -> bool {
        let flow = &self.flows[&id];
        flow.running + estimate <= TINY_FLOW_COST_MAX
            && flow.queue.is_empty()
            && self.cluster_demands(now_us).any(|(_, demand)| demand > flow.demand() * TINY_FLOW_RATIO)
    }

    fn flow_of(&mut self, id: FlowId) -> &mut Flow<W> {
        self.flows.entry(id).or_insert_with(|| {
            self.callers.entry(id.caller).or_default();
            Flow::new()
        })
    }

    /// Keeps the window adapting. After a quiet time it starts afresh, because its size was found for another load.
    fn note_pressure(&mut self, now_us: u64, flow: FlowId) {
        if !self.is_pressed(now_us) {
            let has_other_flows = self.cluster_demands(now_us).any(|(id, _)| id != flow);
            self.window.restart(has_other_flows);
            self.activity = Activity { peak: self.in_window.total, completed: 0 };
        }
        self.pressed_until_us = now_us + PRESSED_US;
    }

    /// Queues a call that [`FairQueue::try_begin`] has not admitted.
    ///
    /// # Errors
    /// The room for waiting calls is full, and the call's flow has its part of it already. The call is refused.
    pub fn wait(&mut self, now_us: u64, claim: Claim, waiter: W) -> Result<(), W> {
        let flow = self.flows.get_mut(&claim.flow).expect("`try_begin` has created the flow");
        let backlog = &mut self.backlog;
        let is_over_its_part =
            |own: usize, total: usize, max: usize| total > max && own > 0 && own >= total / (backlog.flows + 1);
        // The soft limits leave room for the flows with less than their part.
        let soft_bytes_max = claim.room_bytes / 4 * 3;
        if backlog.calls >= 2 * self.waiting_max
            || is_over_its_part(flow.queue.len(), backlog.calls + 1, self.waiting_max)
            || is_over_its_part(flow.queued_bytes, backlog.bytes + claim.bytes, soft_bytes_max)
        {
            return Err(waiter);
        }

        flow.push(QueuedCall { arrived_us: now_us, claim, waiter }, backlog);
        if !(self.holds_writes && claim.flow.dataset == HELD_WRITES) {
            self.schedule(claim.flow);
        }
        Ok(())
    }

    /// Lets a flow with waiting calls compete for the window.
    fn schedule(&mut self, id: FlowId) {
        let flow = self.flows.get_mut(&id).expect("a flow stays while its calls wait");
        let caller = self.callers.get_mut(&id.caller).expect("each flow has its caller");
        caller.scheduler.schedule(id.dataset, &mut flow.share);
        self.scheduler.schedule(id.caller, &mut caller.share);
    }

    /// Says whether the writes that arrive from now on have to wait. They begin at the first tick after the hold.
    pub fn hold_writes(&mut self, holds_writes: bool) {
        self.holds_writes = holds_writes;
        if holds_writes {
            return;
        }
        let held = self.flows.iter().filter(|(id, flow)| id.dataset == HELD_WRITES && !flow.queue.is_empty());
        for id in Vec::from_iter(held.map(|(id, _)| *id)) {
            self.schedule(id);
        }
    }

    /// A call has ended. `cost` is what it has really cost, if the node knows that. Call [`FairQueue::admit_next`]
    /// afterwards.
    pub fn finish(&mut self, now_us: u64, queue_permit: QueuePermit, cost: Cost) {
        self.advance_clock(now_us);
        let has_expired = self.tick >= queue_permit.tick + EXPIRY_TICKS as u64;
        if !has_expired {
            self.running_in(queue_permit.lane).remove(queue_permit.tick, queue_permit.estimate);
            self.activity.completed += queue_permit.estimate;
        }

        let flow = self.flows.get_mut(&queue_permit.flow).expect("a flow stays while its calls run");
        flow.running -= queue_permit.estimate;
        if cost == Cost::NONE {
            return;
        }
        flow.record_cost(queue_permit.kind, cost);

        // Shares only matter while the flow competes with others.
        if !flow.queue.is_empty() {
            let caller = self.callers.get_mut(&queue_permit.flow.caller).expect("each flow has its caller");
            flow.share.correct(queue_permit.estimate, cost.0.into());
            caller.share.correct(queue_permit.estimate, cost.0.into());
        }
    }

    /// Admits the next waiting call, if the window has room. Repeat this until it returns `None`.
    pub fn admit_next(&mut self) -> Option<(W, QueuePermit)> {
        while self.backlog.calls > 0 && self.in_window.total < self.window.size {
            let caller_id = self.scheduler.pop()?;
            let caller = self.callers.get_mut(&caller_id).expect("a caller stays while it is scheduled");
            let dataset = caller.scheduler.pop().expect("a caller is scheduled only with a flow");
            let flow_id = FlowId { caller: caller_id, dataset };
            let flow = self.flows.get_mut(&flow_id).expect("a flow stays while it is scheduled");

            // The queue is empty if its calls were refused since the flow was scheduled.
            let call = flow.pop(&mut self.backlog);
            let estimate = call.as_ref().map_or(0, |call| flow.estimate(&call.claim));
            flow.share.unschedule(estimate);
            caller.share.unschedule(estimate);

            if !flow.queue.is_empty() && !(self.holds_writes && dataset == HELD_WRITES) {
                caller.scheduler.schedule(dataset, &mut flow.share);
            }
            if !caller.scheduler.is_empty() {
                self.scheduler.schedule(caller_id, &mut caller.share);
            }
            if let Some(call) = call {
                return Some((call.waiter, self.admit(&call.claim, Lane::Window)));
            }
        }
        None
    }

    /// Adapts the window to what the node has just measured. Returns the calls that have waited for too long.
    /// Call [`FairQueue::admit_next`] afterwards.
    pub fn tick(&mut self, now_us: u64, delays: Delays) -> Vec<W> {
        self.advance_clock(now_us);
        let mut activity = std::mem::replace(&mut self.activity, Activity { peak: self.in_window.total, completed: 0 });
        // Work that never ends leaves the window too, when it expires.
        activity.completed = activity.completed.max(activity.peak / EXPIRY_TICKS as u64);
        self.window.adapt(now_us, delays, activity, self.target(now_us));
        self.refuse_timed_out(now_us)
    }

    /// Returns all waiting calls. The node stops.
    pub fn close(&mut self) -> Vec<W> {
        self.refuse_timed_out(u64::MAX)
    }

    /// Whether the node has to call [`FairQueue::tick`], and to exchange [`Pressure`] with its peers.
    pub fn is_pressed(&self, now_us: u64) -> bool {
        self.backlog.calls > 0 || now_us < self.pressed_until_us
    }

    /// What the node reports to its peers.
    pub fn report(&self) -> Pressure {
        let mut flows = Vec::from_iter(self.local_demands());
        flows.sort_unstable_by_key(|(_, demand)| *demand);
        flows.truncate(REPORTED_FLOWS);
        Pressure { delay_us: self.window.delay_us, flows }
    }

    /// The node has asked so many peers for their reports.
    pub fn expect_reports(&mut self, peers: usize) {
        self.window.reports_expected = peers;
    }

    /// Takes a peer's report.
    pub fn on_report(&mut self, now_us: u64, from: u128, report: Pressure) {
        self.window.on_report(now_us, from, report);
    }

    /// The node has stopped measuring its delay.
    pub fn reset_delay(&mut self) {
        self.window.delay_us = 0;
    }

    /// The node's delay, smoothed.
    pub fn delay_us(&self) -> u64 {
        self.window.delay_us
    }

    /// The number of waiting calls.
    pub fn waiting(&self) -> usize {
        self.backlog.calls
    }

    /// The active flows at this node, each with its demand.
    fn local_demands(&self) -> impl Iterator<Item = (FlowId, u64)> {
        self.flows.iter().map(|(id, flow)| (*id, flow.demand())).filter(|(_, demand)| *demand > 0)
    }

    /// The same, followed by the flows that peers have reported, each with its demand there.
    fn cluster_demands(&self, now_us: u64) -> impl Iterator<Item = (FlowId, u64)> {
        let reported = self.window.reports(now_us).flat_map(|report| report.flows.iter().copied());
        self.local_demands().chain(reported)
    }

    /// The delay to aim for. It is short if any node has a light flow.
    fn target(&self, now_us: u64) -> Target {
        let Some(busiest) = self.flows.values().max_by_key(|flow| flow.demand()) else { return Target::Alone };
        // A flow that is busy here, and sends a few calls to another node, is not light.
        let is_light = |(id, demand): (FlowId, u64)| {
            let demand_here = self.flows.get(&id).map_or(0, Flow::demand);
            demand.max(demand_here) < busiest.demand() / LIGHT_FLOW_RATIO
        };
        busiest.target(self.cluster_demands(now_us).any(is_light))
    }

    fn refuse_timed_out(&mut self, now_us: u64) -> Vec<W> {
        let mut refused = Vec::new();
        for (id, flow) in &mut self.flows {
            // A held write needs the rest of its client's time for the slow disks.
            let is_overloaded = now_us < flow.overloaded_until_us || id.dataset == HELD_WRITES;
            let timeout_us = if is_overloaded { self.timeout_us / OVERLOAD_TIMEOUT_DIVISOR } else { self.timeout_us };
            while flow.queue.front().is_some_and(|call| now_us >= call.arrived_us + timeout_us) {
                let call = flow.pop(&mut self.backlog).expect("the queue has a call");
                refused.push(call.waiter);
                flow.overloaded_until_us = now_us.saturating_add(OVERLOAD_US);
            }
        }
        refused
    }

    fn admit(&mut self, claim: &Claim, lane: Lane) -> QueuePermit {
        let flow = self.flows.get_mut(&claim.flow).expect("`try_begin` has created the flow");
        let estimate = flow.estimate(claim);
        flow.running += estimate;

        let tick = self.tick;
        self.running_in(lane).add(tick, estimate);
        self.activity.peak = self.activity.peak.max(self.in_window.total);
        QueuePermit { flow: claim.flow, kind: claim.kind, estimate, tick, lane }
    }

    fn running_in(&mut self, lane: Lane) -> &mut RunningWork {
        match lane {
            Lane::Window => &mut self.in_window,
            Lane::Bypass => &mut self.in_bypass,
        }
    }

    /// Lets old work and old demand expire. Threads read the clock before they get here, so `now_us` may lie a little
    /// in the past.
    fn advance_clock(&mut self, now_us: u64) {
        if now_us < (self.tick + 1) * TICK_US {
            return;
        }
        for tick in (self.tick + 1..=now_us / TICK_US).take(EXPIRY_TICKS) {
            self.in_window.begin_tick(tick);
            self.in_bypass.begin_tick(tick);
        }
        self.tick = now_us / TICK_US;

        let demand_interval = now_us / DEMAND_INTERVAL_US;
        if demand_interval > self.demand_interval {
            for flow in self.flows.values_mut() {
                flow.begin_demand_interval(demand_interval == self.demand_interval + 1);
            }
            self.demand_interval = demand_interval;
            self.forget_idle_flows();
        }
    }

    fn forget_idle_flows(&mut self) {
        if self.backlog.calls == 0 {
            assert!(self.backlog.flows == 0 && self.backlog.bytes == 0, "the backlog sums up the queues");
            // Flows whose calls were all refused are still scheduled, and would never be forgotten.
            self.scheduler.clear();
            for caller in self.callers.values_mut() {
                caller.share.unschedule(0);
                caller.scheduler.clear();
            }
            for flow in self.flows.values_mut() {
                flow.share.unschedule(0);
                // Frees the memory of a queue that was long.
                flow.queue = VecDeque::new();
            }
        }

        self.flows.retain(|_, flow| {
            flow.share.is_scheduled() || !flow.queue.is_empty() || flow.running > 0 || flow.demand() > 0
        });
        self.callers.retain(|&caller, _| {
            let mut flows_from_caller = self.flows.range(FlowId { caller, dataset: 0 }..);
            flows_from_caller.next().is_some_and(|(id, _)| id.caller == caller)
        });
    }
}
