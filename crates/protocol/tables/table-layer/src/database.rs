//! One node's part in the database: the entry point through which the node runs this crate's background work.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_item::log::Logged;
use futures_util::future::{BoxFuture, join};

use crate::{
    TableSchema,
    catalog::Catalog,
    delivery::Delivery,
    indexes::{Checker, OwnWrites},
    regions::Heads,
    tasks::{StepOutcome, TaskBackend, TaskReport, Tasks},
};

/// The node's cache of the catalog, and the work that no client waits for. Every node has one, also without a port
/// for the API, because it leads partitions like any other.
pub struct Database<S> {
    /// The definitions of tables.
    pub catalog: Catalog<S>,
    /// What this node's clients have lately changed in global indexes.
    pub own_writes: OwnWrites,
    /// The logs that the replicator watches.
    pub heads: Heads,
    tasks: Tasks<S>,
    delivery: Delivery<S>,
    checker: Checker,
}

impl<S> Default for Database<S> {
    fn default() -> Self {
        Database {
            catalog: Catalog::default(),
            own_writes: OwnWrites::default(),
            heads: Heads::default(),
            tasks: Tasks::default(),
            delivery: Delivery::default(),
            checker: Checker::default(),
        }
    }
}

impl<S: TableSchema> Database<S> {
    /// See [`Tasks::step`]. The node repeats this for as long as it serves tables.
    pub fn work<'a>(&'a self, backend: &'a dyn TaskBackend) -> BoxFuture<'a, StepOutcome> {
        self.tasks.step(&self.catalog, &self.delivery, backend)
    }

    /// Delivers the logs, and checks the indexes. It never ends. The node runs this once, beside the tasks.
    pub fn run_delivery<'a>(&'a self, backend: &'a dyn TaskBackend) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            join(self.delivery.run(&self.catalog, backend), self.checker.run(&self.catalog, backend)).await;
        })
    }

    /// See [`Delivery::on_logged`].
    pub fn on_logged(&self, logged: Logged, now_ms: u64) {
        self.delivery.on_logged(logged, now_ms);
        self.heads.on_logged(logged);
    }

    /// For each table, the items that the checker has had repaired since the last call.
    pub fn take_repairs(&self) -> BTreeMap<Arc<str>, u64> {
        self.checker.take_repairs()
    }

    /// The node's background tasks.
    pub fn reports(&self, now_ms: u64) -> Vec<TaskReport> {
        let mut reports = self.tasks.reports();
        reports.extend(self.delivery.reports(now_ms));
        reports.extend(self.checker.report());
        reports
    }
}
