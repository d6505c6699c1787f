//! The task that runs the [driver of maintenance](dynamo_node_drivers::maintenance). Nothing is decided here.
//!
//! One task owns the driver. Requests and responses of peers, results of the engine and requests of administrators come
//! to it through a queue. `host` gives the driver this node's links and store.

mod admin;
mod host;
mod store;

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use arc_swap::ArcSwap;
use dynamo_maintenance::{
    Limits, Maintenance, Settings,
    start::{OnDisk, Start, Verdict},
};
use dynamo_node_drivers::maintenance::{Driver, Event};
use dynamo_ring::ring_config::RingConfig;
use dynamo_wire::v1::ReplicaReply;
use tokio::sync::{mpsc, mpsc::OwnedPermit, watch};

use self::{admin::WaitingAdmins, host::MaintenanceHost};
pub use self::{
    admin::{AdminRequest, MaintenanceStatus, QuorumReadResult, name},
    store::Pending,
};
use crate::{cluster::membership::Membership, config::Config, local_node::LocalNode, net::peers::Network};

type ReplyPermit = OwnedPermit<ReplicaReply>;

/// An event for the task.
pub enum MaintenanceEvent {
    /// An event for the driver.
    Driver(Event<ReplyPermit>),
    /// An administrator has sent a request.
    Admin(AdminRequest),
}

/// Sends events to the task. The queue needs no bound of its own. Requests of peers are bounded by the permits of
/// their streams, results of the engine by maintenance's own requests, and events of gossip by the number of members.
#[derive(Clone)]
pub struct MaintenanceQueue(mpsc::UnboundedSender<MaintenanceEvent>);

impl MaintenanceQueue {
    /// Queues an event. It is dropped if the task has ended.
    pub fn send(&self, event: MaintenanceEvent) {
        let _ = self.0.send(event);
    }

    /// Queues an event for the driver.
    pub fn report(&self, event: Event<ReplyPermit>) {
        self.send(MaintenanceEvent::Driver(event));
    }
}

/// Both ends of the task's queue.
pub fn channel() -> (MaintenanceQueue, mpsc::UnboundedReceiver<MaintenanceEvent>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (MaintenanceQueue(sender), receiver)
}

/// The state of the task that runs the driver of maintenance.
pub struct MaintenanceTask {
    driver: Driver<ReplyPermit>,
    host: MaintenanceHost,
    inbox: mpsc::UnboundedReceiver<MaintenanceEvent>,
}

/// Creates maintenance from the state on the disk.
///
/// # Errors
/// The state can't be used.
pub fn open(node: &LocalNode, config: &Config, first: &RingConfig, start: &Start) -> anyhow::Result<Maintenance> {
    let store = &node.store;
    let background = &config.background;
    let disk = OnDisk::read(first, |read| store.read_now(read), |partition| store.fence(partition))
        .context("the ring configuration on this disk can't be read")?;
    let limits = Limits {
        rate_min_bytes_per_s: background.rate_min_bytes_per_s,
        rate_max_bytes_per_s: background.rate_max_bytes_per_s,
        p99_target_ms: background.p99_target_ms,
        p99_bearable_percent: background.p99_bearable_percent as u32,
        compare_ms: background.compare_ms,
    };
    let shape = store.with_tree(dynamo_ring::Partition(0), dynamo_merkle::Tree::shape);
    let settings = Settings::new(shape, limits, config.tombstones.collect_every_s * 1_000_000);
    let time = (node.clock.now_us(), rand::random());
    disk.open(node.cluster.me, first, start, settings, time).map_err(anyhow::Error::msg)
}

impl MaintenanceTask {
    /// Creates the task, and switches the node to the ring configuration that its disk has.
    pub fn new(
        maintenance: Maintenance,
        node: Arc<LocalNode>,
        membership: Arc<Membership>,
        network: Arc<Network>,
        inbox: mpsc::UnboundedReceiver<MaintenanceEvent>,
        start: Start,
    ) -> Self {
        let mut host = MaintenanceHost {
            node,
            membership,
            network,
            status: Arc::new(ArcSwap::from_pointee(MaintenanceStatus::of(&maintenance))),
            verdict: watch::Sender::new(Verdict::Pending),
            admins: WaitingAdmins::default(),
        };
        let mut driver = Driver::new(maintenance, start);
        driver.start(&mut host);
        Self { driver, host, inbox }
    }

    /// The status for administrators, as of the last tick.
    pub fn status(&self) -> Arc<ArcSwap<MaintenanceStatus>> {
        self.host.status.clone()
    }

    /// What rollback detection has found about this node's disk.
    pub fn verdict(&self) -> watch::Receiver<Verdict> {
        self.host.verdict.subscribe()
    }

    /// Runs until `stop` turns true.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        loop {
            // A tick that is due comes before the queue. Under a steady stream of events, time has to pass as well.
            let left_us = self.driver.next_tick_us().saturating_sub(self.host.node.clock.now_us());
            if left_us == 0 {
                self.driver.on_time(&mut self.host);
                continue;
            }
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return,
                Some(event) = self.inbox.recv() => self.on_event(event),
                () = tokio::time::sleep(Duration::from_micros(left_us)) => {}
            }
        }
    }

    fn on_event(&mut self, event: MaintenanceEvent) {
        let event = match event {
            MaintenanceEvent::Driver(event) => event,
            MaintenanceEvent::Admin(request) => self.host.admins.register(request),
        };
        self.driver.on_event(event, &mut self.host);
    }
}
