//! A *flow* is the calls of one caller to one table or bucket. It has a queue of waiting calls, and learns what its
//! calls cost. The [fair queue](crate::fair_queue) decides between flows.

use std::collections::VecDeque;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{Caller, Cost, Intent, Kind, scheduler::Share, window::Target};

/// Calls above this cost are large. A flow's first read of a range is expected to cost this much.
const LARGE_COST: u32 = 16;
/// Average costs are fixed-point numbers with this denominator.
const COST_SCALE: u32 = 16;

/// Names a flow on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlowId {
    /// The hash of the caller's name.
    pub caller: u64,
    /// The hash of the table's or the bucket's name.
    pub dataset: u64,
}

/// A call that asks to be admitted.
#[derive(Debug, Clone, Copy)]
pub struct Claim {
    pub(crate) flow: FlowId,
    pub(crate) kind: Kind,
    cost: Cost,
    pub(crate) bytes: usize,
    pub(crate) room_bytes: usize,
}

impl Claim {
    pub(crate) fn is_write(&self) -> bool {
        CostClass::of(self.kind) == CostClass::Write
    }

    /// `room_bytes` is the memory in which the calls of its listener wait.
    pub fn new(caller: &Caller, intent: &Intent<'_>, room_bytes: usize) -> Self {
        // Requests for a table's definition get a flow of their own, so they do not wait behind its data.
        let dataset = xxh3_64_with_seed(intent.dataset.as_bytes(), u64::from(intent.kind == Kind::Describe));
        let &Intent { kind, cost, bytes, .. } = intent;
        Self { flow: FlowId { caller: caller.id(), dataset }, kind, cost, bytes, room_bytes }
    }
}

/// The kinds of calls whose costs a flow learns separately.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CostClass {
    Read,
    Write,
    Range,
}

impl CostClass {
    fn of(kind: Kind) -> Self {
        match kind {
            Kind::Read | Kind::Describe => Self::Read,
            Kind::Write | Kind::Bulk | Kind::Change => Self::Write,
            Kind::Range => Self::Range,
        }
    }
}

/// A call in a flow's queue.
pub(crate) struct QueuedCall<W> {
    pub arrived_us: u64,
    pub claim: Claim,
    pub waiter: W,
}

/// The totals over the queues of all flows.
#[derive(Default)]
pub(crate) struct Backlog {
    pub calls: usize,
    pub bytes: usize,
    /// The flows whose queue is not empty.
    pub flows: usize,
}

pub(crate) struct Flow<W> {
    pub share: Share,
    pub queue: VecDeque<QueuedCall<W>>,
    pub queued_bytes: usize,
    /// The estimated cost of its calls under way.
    pub running: u64,
    /// Until then its calls get a shorter timeout, because one has just been refused.
    pub overloaded_until_us: u64,
    /// By [`CostClass`]: the moving average of the cost, times [`COST_SCALE`].
    average_cost: [u32; 3],
    /// The cost of the calls on data that have arrived in the present demand interval, and in the one before.
    demand_now: u64,
    demand_before: u64,
    last_class: CostClass,
}

impl<W> Flow<W> {
    pub fn new() -> Self {
        Self {
            share: Share::default(),
            queue: VecDeque::new(),
            queued_bytes: 0,
            running: 0,
            overloaded_until_us: 0,
            average_cost: [0, 0, LARGE_COST * COST_SCALE],
            demand_now: 0,
            demand_before: 0,
            last_class: CostClass::Read,
        }
    }

    /// What a call is expected to cost: as much as such calls have lately cost, and at least what its size shows.
    pub fn estimate(&self, claim: &Claim) -> u64 {
        let average = self.average_cost[CostClass::of(claim.kind) as usize] / COST_SCALE;
        claim.cost.0.max(average).max(1).into()
    }

    /// Learns from a call that has ended. It gets a quarter of the weight in the average.
    pub fn record_cost(&mut self, kind: Kind, cost: Cost) {
        let average = &mut self.average_cost[CostClass::of(kind) as usize];
        *average = *average - *average / 4 + cost.0 * (COST_SCALE / 4);
    }

    /// Counts a call that has arrived, whether or not it is admitted.
    pub fn record_arrival(&mut self, kind: Kind, estimate: u64) {
        if kind != Kind::Describe {
            self.demand_now += estimate;
        }
        self.last_class = CostClass::of(kind);
    }

    /// The work that the flow has lately asked for.
    pub fn demand(&self) -> u64 {
        self.demand_now + self.demand_before
    }

    /// Begins another demand interval. The last one still counts if the new one directly follows it.
    pub fn begin_demand_interval(&mut self, follows_directly: bool) {
        self.demand_before = if follows_directly { self.demand_now } else { 0 };
        self.demand_now = 0;
    }

    /// The window's target while this is the busiest flow.
    pub fn target(&self, is_beside_light_flow: bool) -> Target {
        let is_large = self.average_cost[self.last_class as usize] > LARGE_COST * COST_SCALE;
        match (self.last_class, is_beside_light_flow) {
            (CostClass::Write, true) if is_large => Target::BesideLargeWrites,
            (CostClass::Write, true) => Target::BesideSmallWrites,
            (_, true) => Target::BesideReads,
            (CostClass::Range, false) if is_large => Target::LargeReads,
            (_, false) => Target::Alone,
        }
    }

    pub fn push(&mut self, call: QueuedCall<W>, backlog: &mut Backlog) {
        backlog.flows += usize::from(self.queue.is_empty());
        backlog.calls += 1;
        backlog.bytes += call.claim.bytes;
        self.queued_bytes += call.claim.bytes;
        self.queue.push_back(call);
    }

    /// Removes the call that has waited longest.
    pub fn pop(&mut self, backlog: &mut Backlog) -> Option<QueuedCall<W>> {
        let call = self.queue.pop_front()?;
        self.queued_bytes -= call.claim.bytes;
        backlog.calls -= 1;
        backlog.bytes -= call.claim.bytes;
        backlog.flows -= usize::from(self.queue.is_empty());
        Some(call)
    }
}
