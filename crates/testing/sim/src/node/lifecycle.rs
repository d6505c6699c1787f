//! Runs a node's [start](dynamo_node_drivers::startup), [drain and shutdown](dynamo_node_drivers::stop) under virtual
//! time. Nothing is decided here.

use dynamo_bucket_requests::{Availability, Phase as RequestPhase};
use dynamo_gossip::{Gossip, Phase};
use dynamo_maintenance::start::Verdict;
use dynamo_node_drivers::{
    startup::{self, PeerLink, Startup},
    stop::{self, Drain, Sequence, Shutdown},
};
use dynamo_peer_link::Class;
use dynamo_ring::NodeId;

use super::Node;
use crate::world::{CONNECT_TIMEOUT_US, Kernel, NodeEvent, Power, id_of, index_of, say};

/// The default of a real node: how long a shutdown waits for its handover, and then for its requests.
const SHUTDOWN_TIMEOUT_US: u64 = 5_000_000;
/// The time limit of a pod's drain. Simulated clients know no load balancer, so a drain often takes all of it.
const DRAIN_LIMIT_US: u64 = 1_000_000;
/// How long a real node waits at its end for the open requests of its peers.
const CLOSE_WAIT_US: u64 = 1_000_000;
const CLOSE_POLL_US: u64 = 5_000;

/// How a node is told to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopOrder {
    /// By a signal.
    Shutdown,
    /// As a pod: first by the `preStop` hook, and then by a signal.
    DrainFirst,
}

/// How far a node has got with its start or its stop, and which requests it accepts.
pub struct Lifecycle {
    /// `None` while the node runs, and during a step.
    stage: Option<Stage>,
    stop_order: Option<StopOrder>,
    /// Whether the node takes the requests of clients.
    pub phase: RequestPhase,
    /// Whether the node has started, and is not about to stop.
    pub is_serving: bool,
}

enum Stage {
    /// The node waits for the responses to its greetings. These peers answer.
    Greeting(Vec<NodeId>),
    Starting(Startup),
    Draining(Drain),
    ShuttingDown(Shutdown),
    /// The node answers the open requests of its peers.
    Closing {
        until_us: u64,
    },
}

impl Lifecycle {
    pub fn new() -> Self {
        Self { stage: None, stop_order: None, phase: RequestPhase::Starting, is_serving: false }
    }
}

impl Node {
    /// Greets the founders. No message is sent for that: the world says which of them would answer, and how soon.
    pub(super) fn greet(&mut self, kernel: &mut Kernel) {
        let founders = self.shape.nodes() - self.shape.plan.cluster.spares;
        let mut answering = Vec::new();
        let mut slowest_us = 0;
        for peer in (0..founders).filter(|peer| *peer != self.me) {
            // The nodes of a run start one after the other in its first moment.
            let power = if kernel.now == 0 { Power::On } else { kernel.powers[usize::from(peer)] };
            let round_trip_us = kernel.network.round_trip(self.me, peer);
            let is_silent = power == Power::Off || !kernel.network.connected(self.me, peer);
            let took_us = if is_silent { CONNECT_TIMEOUT_US } else { round_trip_us.min(CONNECT_TIMEOUT_US) };
            if power == Power::On && took_us < CONNECT_TIMEOUT_US {
                answering.push(id_of(peer));
            }
            slowest_us = slowest_us.max(took_us);
        }
        self.resume_after(slowest_us, Stage::Greeting(answering), kernel);
    }

    /// Tells the node to stop. A node that still starts ends its start first.
    pub fn stop(&mut self, order: StopOrder, kernel: &mut Kernel) {
        if self.lifecycle.stop_order.is_some() {
            return;
        }
        self.lifecycle.stop_order = Some(order);
        if self.lifecycle.stage.is_none() {
            self.begin_stop(order, kernel);
        }
    }

    /// Whether the node was told to stop.
    pub fn is_stopping(&self) -> bool {
        self.lifecycle.stop_order.is_some()
    }

    /// Whether the node does not take the requests of clients yet.
    pub fn is_starting(&self) -> bool {
        self.lifecycle.phase == RequestPhase::Starting
    }

    /// Takes the next step of the start or the stop, after a wait.
    pub(super) fn advance_lifecycle(&mut self, kernel: &mut Kernel) {
        match self.lifecycle.stage.take().expect("only a stage waits") {
            Stage::Greeting(greeted) => {
                self.connect_to_peers(kernel);
                let is_founder = self.shape.ring.member(self.id()).is_some();
                let lacks_ring = startup::lacks_ring(self.version_at_start, &self.maintenance.start, is_founder);
                self.advance_startup(Startup::new(greeted, lacks_ring, CONNECT_TIMEOUT_US, kernel.clock_us()), kernel);
            }
            Stage::Starting(startup) => self.advance_startup(startup, kernel),
            Stage::Draining(drain) => self.advance_drain(drain, kernel),
            Stage::ShuttingDown(shutdown) => self.advance_shutdown(shutdown, kernel),
            Stage::Closing { until_us } => self.close_links(until_us, kernel),
        }
    }

    fn resume_after(&mut self, wait_us: u64, stage: Stage, kernel: &mut Kernel) {
        self.lifecycle.stage = Some(stage);
        kernel.node_after(wait_us, self.me, self.boot, NodeEvent::Lifecycle);
    }

    /// Carries out the start's actions until it waits or ends. An order to stop that came meanwhile then takes effect.
    fn advance_startup(&mut self, mut startup: Startup, kernel: &mut Kernel) {
        while let Some(action) = startup.next_action(&LifecycleHost { node: self, kernel }) {
            match action {
                startup::Action::Sleep(us) => return self.resume_after(us, Stage::Starting(startup), kernel),
                startup::Action::ReportAlone => say!(kernel, "no peer answers node-{} yet", self.me),
                startup::Action::ReportNoRing => say!(kernel, "node-{} has not learnt the ring yet", self.me),
                startup::Action::TakeRequests => {
                    say!(kernel, "node-{} takes requests", self.me);
                    self.lifecycle.phase = RequestPhase::Serving;
                    kernel.starting.remove(&self.me);
                }
                startup::Action::BecomeReady => {
                    self.lifecycle.is_serving = true;
                    self.announce(Phase::Serving, kernel);
                }
            }
        }
        if let Some(order) = self.lifecycle.stop_order {
            self.begin_stop(order, kernel);
        }
    }

    fn begin_stop(&mut self, order: StopOrder, kernel: &mut Kernel) {
        let stage = match order {
            StopOrder::Shutdown => Stage::ShuttingDown(Shutdown::new(SHUTDOWN_TIMEOUT_US)),
            StopOrder::DrainFirst => Stage::Draining(Drain::new(DRAIN_LIMIT_US, kernel.clock_us())),
        };
        self.resume_after(0, stage, kernel);
    }

    fn advance_drain(&mut self, mut drain: Drain, kernel: &mut Kernel) {
        match self.run_until_wait(&mut drain, kernel) {
            Some(wait_us) => self.resume_after(wait_us, Stage::Draining(drain), kernel),
            None => self.begin_stop(StopOrder::Shutdown, kernel),
        }
    }

    fn advance_shutdown(&mut self, mut shutdown: Shutdown, kernel: &mut Kernel) {
        match self.run_until_wait(&mut shutdown, kernel) {
            Some(wait_us) => self.resume_after(wait_us, Stage::ShuttingDown(shutdown), kernel),
            None => self.close_links(kernel.now + CLOSE_WAIT_US, kernel),
        }
    }

    /// Carries out actions until one takes time, and returns that time. `None` at the end of the sequence.
    fn run_until_wait(&mut self, sequence: &mut impl Sequence, kernel: &mut Kernel) -> Option<u64> {
        loop {
            match sequence.next_action(&LifecycleHost { node: self, kernel })? {
                stop::Action::Sleep(us) => return Some(us),
                stop::Action::Announce { timeout_us } => {
                    self.announce(Phase::Draining, kernel);
                    // The receipts come after a round trip.
                    let peers = (0..self.shape.nodes()).filter(|peer| *peer != self.me);
                    let slowest_us = peers.map(|peer| kernel.network.round_trip(self.me, peer)).max();
                    return Some(slowest_us.unwrap_or(0).min(timeout_us));
                }
                stop::Action::StopLeading => self.lifecycle.is_serving = false,
                stop::Action::AwaitQuietPort { .. } => {}
                stop::Action::RefuseRequests => self.lifecycle.phase = RequestPhase::Stopping,
                stop::Action::ReportUnfinished => say!(kernel, "node-{} has not finished its requests", self.me),
            }
        }
    }

    /// Ends the process once its peers have their responses, as `GracefulClose` does in a real node.
    fn close_links(&mut self, until_us: u64, kernel: &mut Kernel) {
        let is_idle = self.tables.open_peer_requests() + self.store_waits() == 0;
        if is_idle || kernel.now >= until_us {
            kernel.node_after(0, self.me, self.boot, NodeEvent::Drained);
        } else {
            self.resume_after(CLOSE_POLL_US, Stage::Closing { until_us }, kernel);
        }
    }
}

/// What a node knows during one step of its start or stop.
struct LifecycleHost<'a> {
    node: &'a Node,
    kernel: &'a Kernel,
}

impl LifecycleHost<'_> {
    fn availability(&self, node: NodeId) -> Availability {
        self.node.peers[usize::from(index_of(node))].availability
    }
}

impl startup::Host for LifecycleHost<'_> {
    fn me(&self) -> NodeId {
        self.node.id()
    }

    fn now_us(&self) -> u64 {
        self.kernel.clock_us()
    }

    fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        read(self.node.gossip())
    }

    fn verdict(&self) -> Verdict {
        Verdict::of(self.node.maintenance.machine())
    }

    fn ring_version(&self) -> u64 {
        self.node.view.version
    }

    fn ring_members(&self) -> Vec<NodeId> {
        self.node.view.ring().members().iter().map(|member| member.id).collect()
    }

    fn peers(&self) -> Vec<PeerLink> {
        let link = |id| PeerLink {
            id,
            availability: self.availability(id),
            is_open: self.node.is_open(index_of(id), Class::Foreground),
        };
        self.node.maintenance.peers.iter().copied().filter(|id| *id != self.node.id()).map(link).collect()
    }

    fn is_stopping(&self) -> bool {
        // An old disk is no signal: it stops the node only after its start.
        self.node.is_stopping() && self.node.outlived().is_none()
    }
}

impl stop::Host for LifecycleHost<'_> {
    fn now_us(&self) -> u64 {
        self.kernel.clock_us()
    }

    fn transferable_partitions(&self) -> usize {
        self.node.tables.driver().summary().transferable
    }

    fn requests_in_flight(&self) -> usize {
        self.node.calls_waiting() + self.node.requests_in_flight()
    }

    fn hint_targets(&self) -> Vec<NodeId> {
        let held = self.node.store.hints_by_target();
        held.iter().filter(|(_, hints)| hints.count > 0).map(|(target, _)| *target).collect()
    }

    fn availability_of_member(&self, node: NodeId) -> Option<Availability> {
        self.node.view.ring().member(node).map(|_| self.availability(node))
    }
}
