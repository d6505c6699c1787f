//! Floods the cluster with calls, keeps the queues of its processors, and is the checker `overload`.

use super::{Event, Kernel, World};
use crate::{
    coverage::cover,
    fault::Fault,
    node::{IncomingCall, Node},
};

/// A flood's call takes this time on each of so many nodes.
const WORK_US: u64 = 2_000;
const COPIES: usize = 3;
/// The listeners have this long to find their windows. Afterwards no queue is longer than half the shortest timeout.
const LEARN_US: u64 = 2_000_000;
const BACKLOG_MAX_US: u64 = 500_000;
/// This long after a flood, no call waits.
const CALM_US: u64 = 5_000_000;
/// The least that a flood gets of a cluster without other faults: beside other clients, and alone.
const SHARED_PERCENT: u64 = 60;
const ALONE_PERCENT: u64 = 85;

/// The work of floods.
pub struct Load {
    /// When each node's processor has done all that it was given.
    busy_until: Vec<u64>,
    /// When the flood under way began.
    began: Option<u64>,
    calls: u64,
    worked_us: u64,
}

impl Load {
    pub fn new(nodes: usize) -> Self {
        Self { busy_until: vec![0; nodes], began: None, calls: 0, worked_us: 0 }
    }

    pub fn is_flooded(&self) -> bool {
        self.began.is_some()
    }
}

impl Kernel {
    /// How long work waits at a node.
    pub fn backlog_us(&self, node: u8) -> u64 {
        self.load.busy_until[usize::from(node)].saturating_sub(self.now)
    }

    /// Gives a call to this node and the next ones that run. Returns the time until it ends.
    pub fn work_for_flood(&mut self, first: u8) -> u64 {
        let nodes = self.shape.nodes();
        let running = (0..nodes).map(|step| (first + step) % nodes).filter(|node| self.is_on(*node));
        let mut longest_us = 0;
        for node in Vec::from_iter(running.take(COPIES)) {
            let backlog_us = self.backlog_us(node) + WORK_US;
            self.load.busy_until[usize::from(node)] = self.now + backlog_us;
            self.load.worked_us += WORK_US;
            longest_us = longest_us.max(backlog_us);
        }
        if longest_us > BACKLOG_MAX_US && self.load.began.is_some_and(|began| self.now > began + LEARN_US) {
            self.report_violation(
                "overload",
                format!("work waits for {} ms behind the door of node-{first}", longest_us / 1000),
            );
        }
        longest_us
    }
}

impl World {
    /// The next call of a flood. The flood does not wait for responses.
    pub(super) fn flood(&mut self, fault: u16) {
        let shape = self.kernel.shape.clone();
        let Fault::Overload { percent, doors: listeners } = &shape.plan.faults[usize::from(fault)].what else { return };
        if !self.active_faults.contains(&fault) {
            return;
        }
        let nodes = usize::from(shape.nodes());
        let now = self.kernel.now;
        let load = &mut self.kernel.load;
        load.began.get_or_insert(now);
        load.calls += 1;
        let number = load.calls;
        let listener = listeners[load.calls as usize % listeners.len()];

        // At 100 percent, the calls keep all processors just busy.
        let pause_us = WORK_US * COPIES.min(nodes) as u64 * 100 / (nodes as u64 * u64::from(*percent));
        self.kernel.after(pause_us.max(1), Event::Flood { fault });
        if let Some(node) = self.hosts[usize::from(listener)].awake_node(now) {
            node.on_call(IncomingCall::Flood(number), &mut self.kernel);
        }
    }

    /// Checks that a flood through all listeners has got its share of the processors, if there was no other fault.
    pub(super) fn flood_ends(&mut self, listeners: &[u8]) {
        let kernel = &mut self.kernel;
        let nodes = self.hosts.len() as u64;
        let Some(began) = kernel.load.began.take() else { return };
        let percent = std::mem::take(&mut kernel.load.worked_us) * 100 / (nodes * (kernel.now - began).max(1));
        let plan = &kernel.shape.plan;
        let is_only_fault = plan.faults.iter().all(|fault| matches!(fault.what, Fault::Overload { .. }));
        let least = if plan.operations() == 0 { ALONE_PERCENT } else { SHARED_PERCENT };
        if is_only_fault && listeners.len() as u64 == nodes && kernel.now > began + LEARN_US && percent < least {
            kernel.report_violation("overload", format!("a flood has got only {percent} % of the processors"));
        }
        kernel.after(CALM_US, Event::FloodIsOver);
    }

    /// Checks that no call and no work waits any more, unless the next flood has begun.
    pub(super) fn check_calm(&mut self) {
        if self.kernel.load.is_flooded() {
            return;
        }
        // Calls also wait for a majority, which nodes that still start do not give.
        if self.hosts.iter().filter_map(|host| host.node.as_deref()).any(Node::is_starting) {
            cover!("overload.calm_while_starting");
            return self.kernel.after(CALM_US, Event::FloodIsOver);
        }
        for (node, host) in (0..).zip(&self.hosts) {
            // A node that was paused needs time to catch up.
            let has_caught_up = host.paused_until + LEARN_US < self.kernel.now;
            let waiting = match &host.node {
                Some(node) if has_caught_up => node.calls_waiting(),
                _ => 0,
            };
            if waiting > 0 || self.kernel.backlog_us(node) > 0 {
                self.kernel
                    .report_violation("overload", format!("calls still wait at node-{node}, long after a flood"));
            }
        }
    }
}
