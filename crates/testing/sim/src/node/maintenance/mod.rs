//! Runs the [driver of maintenance](dynamo_node_drivers::maintenance) under virtual time. Nothing is decided here.
//!
//! This file keeps the driver, its queue and its timer. `host` gives it a network, `store` a disk, and `tamper` has the
//! known-bad variant that forges votes.

mod host;
mod store;
mod tamper;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    rc::Rc,
    sync::Arc,
};

use dynamo_maintenance::{
    Limits, Maintenance, Settings,
    loss::PossibleLoss,
    start::{OnDisk, Start},
    store::Task,
};
use dynamo_merkle::Tree;
use dynamo_node_drivers::maintenance::{AdminRequest, AdminResponse, Driver, Event};
use dynamo_ring::{NodeId, Partition, ring_config::RingConfig};

use self::{host::MaintenanceHost, tamper::ForgedVotes};
use super::{Node, Outlived, losses::ACCEPT_REQUEST, store::Store, tables::SWITCH_REQUEST};
use crate::{
    known_bad::KnownBad,
    message::ReplyStream,
    operator::{OPERATOR_REQUEST, OperatorResponse},
    world::{Kernel, NodeEvent, Shape, View, id_of, say},
};

/// The driver, and everything that is under way for it.
pub struct MaintenanceTask {
    /// Taken out during its step.
    driver: Option<Box<Driver<ReplyStream>>>,
    /// The events that wait until the drivers of maintenance and gossip have ended their steps.
    inbox: VecDeque<Event<ReplyStream>>,
    /// What the present step has done. The checkers get it when they can read the machine again.
    unchecked: Vec<Unchecked>,
    /// When the next tick is scheduled, on the node's clock.
    tick_at_us: Option<u64>,
    /// No tick comes before this time, so that the nodes of a run do not tick in step.
    first_tick_us: u64,
    /// A simulated node keeps streams to all nodes. Maintenance may use only these, which a real node would have.
    pub(super) peers: BTreeSet<NodeId>,
    forged_votes: ForgedVotes,
    /// The requests that the store works on, by I/O id.
    tasks: BTreeMap<u64, Task>,
    /// The newest epoch for which a fence was requested.
    fenced: u64,
    /// Whether this process has last stored its disk as a founder's first.
    is_attested: bool,
    /// The last version under which the node was seen to seal.
    pub(super) sealed_version: Option<u64>,
    pub(super) start: Start,
    /// The loss that the checker has last seen here.
    pub(super) reported_loss: Option<Arc<PossibleLoss>>,
    /// Set if the disk turned out to be old.
    pub(super) outlived: Option<Outlived>,
}

/// Something that a step has done. It is checked afterwards, because the machine can't be read during its step.
enum Unchecked {
    /// The node has adopted the ring configuration that follows this one.
    Adopted { before: Rc<View> },
    /// An administrator's request has ended.
    Answered { number: u64, response: AdminResponse },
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
            driver: Some(Box::new(Driver::new(machine, start))),
            inbox: VecDeque::new(),
            unchecked: Vec::new(),
            tick_at_us: None,
            first_tick_us: 0,
            peers: BTreeSet::new(),
            forged_votes: ForgedVotes::new(known_bad),
            tasks: BTreeMap::new(),
            fenced: 0,
            is_attested: false,
            sealed_version: None,
            start,
            reported_loss: None,
            outlived: None,
        })
    }

    fn driver(&self) -> &Driver<ReplyStream> {
        self.driver.as_ref().expect("maintenance is in no step")
    }

    pub fn machine(&self) -> &Maintenance {
        self.driver().machine()
    }

    pub fn has_events(&self) -> bool {
        !self.inbox.is_empty()
    }

    /// Queues an event. [`Node::run_maintenance`] handles it.
    pub fn queue(&mut self, event: Event<ReplyStream>) {
        if let Event::StreamEnded(peer) = &event {
            self.inbox.extend(self.forged_votes.of_lost_calls(*peer));
        }
        self.inbox.push_back(event);
    }
}

impl Node {
    pub(super) fn start_maintenance(&mut self, first_tick_after_us: u64, kernel: &mut Kernel) {
        self.maintenance.first_tick_us = kernel.clock_us() + first_tick_after_us;
        self.drive_maintenance(kernel, |driver, host| driver.start(host));
        self.run_maintenance(kernel);
    }

    /// Gives the driver an event, at once or when the step under way has ended.
    pub(super) fn notify_maintenance(&mut self, event: Event<ReplyStream>, kernel: &mut Kernel) {
        self.maintenance.queue(event);
        self.run_maintenance(kernel);
    }

    /// Gives the driver an administrator's request.
    pub(super) fn administer(&mut self, number: u64, request: AdminRequest, kernel: &mut Kernel) {
        self.notify_maintenance(Event::Admin(number, request), kernel);
    }

    /// Asks for a change of the ring configuration that has the version `expected`.
    pub(super) fn change_ring(&mut self, number: u64, expected: u64, next: RingConfig, kernel: &mut Kernel) {
        self.administer(number, AdminRequest::Change { expected, ring_config: Box::new(next) }, kernel);
    }

    pub(super) fn on_maintenance_tick(&mut self, kernel: &mut Kernel) {
        let now = kernel.clock_us();
        // A tick that an earlier one has replaced finds the next one planned for later.
        if self.maintenance.tick_at_us.take_if(|at| *at <= now).is_none() {
            return;
        }
        for forged in self.maintenance.forged_votes.of_late_calls(now) {
            self.drive_maintenance(kernel, |driver, host| driver.on_event(forged, host));
        }
        self.drive_maintenance(kernel, |driver, host| driver.on_time(host));
        self.run_maintenance(kernel);
    }

    /// Handles the events that wait, and plans the next tick. Within a step of maintenance, that is left to its end.
    pub(super) fn run_maintenance(&mut self, kernel: &mut Kernel) {
        if self.maintenance.driver.is_none() {
            return;
        }
        while let Some(event) = self.maintenance.inbox.pop_front() {
            self.drive_maintenance(kernel, |driver, host| driver.on_event(event, host));
        }

        let now = kernel.clock_us();
        let task = &mut self.maintenance;
        let due_us = task.driver().next_tick_us().max(task.first_tick_us).max(now);
        if task.tick_at_us.is_none_or(|planned| planned > due_us) {
            task.tick_at_us = Some(due_us);
            kernel.node_after(due_us - now, self.me, self.boot, NodeEvent::MaintenanceTick);
        }
    }

    fn drive_maintenance(
        &mut self,
        kernel: &mut Kernel,
        call: impl FnOnce(&mut Driver<ReplyStream>, &mut MaintenanceHost<'_>),
    ) {
        let mut driver = self.maintenance.driver.take().expect("no host calls the driver of maintenance");
        let mut host = MaintenanceHost { node: self, kernel, has_stepped: false };
        call(&mut driver, &mut host);
        let has_stepped = host.has_stepped;
        self.maintenance.driver = Some(driver);
        if has_stepped {
            self.check_step(kernel);
        }
    }

    /// Tells the checkers and the administrators what a step has done.
    fn check_step(&mut self, kernel: &mut Kernel) {
        if self.maintenance.machine().is_sealing() {
            self.maintenance.sealed_version = Some(self.maintenance.machine().version());
        }
        for unchecked in std::mem::take(&mut self.maintenance.unchecked) {
            match unchecked {
                Unchecked::Adopted { before } => self.count_moved_loss(&before),
                Unchecked::Answered { number, response } => self.respond_to_admin(number, response, kernel),
            }
        }
        self.notify_loss_checker(kernel);
    }

    fn respond_to_admin(&self, number: u64, response: AdminResponse, kernel: &mut Kernel) {
        let is_of_operator = number & OPERATOR_REQUEST != 0;
        match response {
            AdminResponse::BucketsChanged(result) => self.buckets_changed(number, &result, kernel),
            AdminResponse::QuorumRead(result) if is_of_operator => self.notify_operator(number, result.is_ok(), kernel),
            AdminResponse::QuorumRead(result) => kernel.on_quorum_read(number, self.me, result),
            AdminResponse::Changed(result) if is_of_operator => {
                say!(kernel, "node-{} tells an operator what came of a change: {result:?}", self.me);
                kernel.operator_responses.push(OperatorResponse::Changed { request: number, made: result.is_ok() });
            }
            AdminResponse::Changed(result) => match number {
                SWITCH_REQUEST => say!(kernel, "node-{} has tried to switch tables on: {result:?}", self.me),
                ACCEPT_REQUEST => say!(kernel, "node-{} has tried to accept a loss: {result:?}", self.me),
                _ => kernel.edit_done(number, self.me, result),
            },
        }
    }

    /// max(R, N - R + 1) for the bucket that needs most.
    pub(super) fn needed(&self) -> usize {
        self.buckets.replicas_needed(self.view.ring().n(), self.are_buckets_complete)
    }

    /// Whether this node is complete for a partition, and so can answer strict reads.
    pub(super) fn is_complete(&self, partition: Partition) -> bool {
        self.complete.get(usize::from(partition.0)).copied().unwrap_or(false)
    }
}
