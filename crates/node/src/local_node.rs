//! The state that all tasks and threads of a node share.

use std::{borrow::Borrow, ops::Deref, sync::Arc};

use dynamo_maintenance::compaction::CompactionTurn;
use dynamo_version::ContextCodec;
use parking_lot::Mutex;

use crate::{
    cluster::{Cluster, buckets::Buckets},
    config::LimitsConfig,
    front::Front,
    handoff::HandoffQueue,
    health::Demotion,
    insight::Sampler,
    losses::NodeLosses,
    maintenance::MaintenanceQueue,
    memory::NodeMemory,
    records::Throttle,
    requests::Requests,
    store::LocalStore,
    system::clock::Clock,
    tables::NodeTables,
    telemetry::metrics::NodeMetrics,
};

/// This node. Services, links, background tasks and the engine's threads each hold it in an [`Arc`].
///
/// The trait object keeps the build short. The parts hold calls and operations, which hold the node again. rustc does
/// not remember its proofs of `Send` and `Sync` within such a cycle, and would spend half of this crate's time on them.
pub struct LocalNode(Box<dyn Borrow<Parts> + Send + Sync>);

/// The fields of a [`LocalNode`].
pub struct Parts {
    /// The ring, and the state of its members.
    pub cluster: Arc<Cluster>,
    /// The buckets that requests can use, with their settings.
    pub buckets: Buckets,
    /// Seals and checks clients' contexts.
    pub contexts: ContextCodec,
    /// This node's own store.
    pub store: Arc<LocalStore>,
    /// Whether the store may compact its files.
    pub compaction_turn: Mutex<CompactionTurn>,
    /// The requests that this node coordinates.
    pub requests: Requests,
    /// Its part in the tables.
    pub tables: NodeTables,
    /// Sends events to hinted handoff.
    pub handoff: HandoffQueue,
    /// Sends events to maintenance.
    pub maintenance: MaintenanceQueue,
    /// What it knows about possible losses.
    pub losses: NodeLosses,
    /// Whether it sends its clients to other nodes.
    pub demotion: Demotion,
    /// Makes scans yield to requests.
    pub scans: Throttle,
    /// Counts keys while a user asks for the hot ones.
    pub sampler: Sampler,
    /// Admits the calls of clients.
    pub front: Front,
    /// Limits for clients.
    pub limits: LimitsConfig,
    /// The memory for requests.
    pub memory: Arc<NodeMemory>,
    /// The node's clock.
    pub clock: Clock,
    /// The node's metrics.
    pub metrics: NodeMetrics,
    /// The engine's threads start tasks on it.
    pub runtime: tokio::runtime::Handle,
}

impl Deref for LocalNode {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        (*self.0).borrow()
    }
}

impl LocalNode {
    pub fn new(parts: Parts) -> Arc<Self> {
        Arc::new(Self(Box::new(parts)))
    }

    /// The number of unfinished requests of clients, to buckets and to tables, and of calls that wait for a turn.
    pub fn in_flight(&self) -> usize {
        self.front.waiting() + self.requests.in_flight() + self.tables.in_flight()
    }
}
