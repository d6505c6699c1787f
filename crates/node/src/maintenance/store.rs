//! Translates maintenance's requests into engine operations, and their results back, with the help of [`Task`]. Runs on
//! the engine's threads.

use std::sync::Arc;

use dynamo_maintenance::{
    StoreRequest, Trees,
    store::{StoreOperation, Task},
};
use dynamo_merkle::Tree;
use dynamo_node_drivers::maintenance::Event;
use dynamo_ring::Partition;
use dynamo_store::{OpOutcome, StoreError};
use dynamo_version::Mode;
use parking_lot::Mutex;

use super::MaintenanceQueue;
use crate::{
    local_node::LocalNode,
    store::{Done, LocalStore},
};

/// The hash trees of the engine.
pub struct LocalTrees<'a>(pub &'a LocalStore);

impl Trees for LocalTrees<'_> {
    fn with(&self, partition: u16, read: &mut dyn FnMut(&Tree)) {
        self.0.with_tree(Partition(partition), read);
    }
}

/// One request of maintenance. The engine may need several operations for it.
#[derive(Debug)]
pub struct Pending {
    events: MaintenanceQueue,
    io_id: u64,
    task: Mutex<Task>,
}

impl std::fmt::Debug for MaintenanceQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MaintenanceQueue")
    }
}

impl Pending {
    /// Starts the request. The maintenance task is told about the end.
    pub fn begin(node: &Arc<LocalNode>, io_id: u64, request: StoreRequest) {
        let mode_of = |bucket: &str| node.buckets.get(bucket).map_or(Mode::Siblings, |bucket| bucket.mode);
        let may_be_spent = node.store.counters().tombstones() > 0 || node.cluster.view().config.has_types();
        let (task, operations) = match Task::begin(request, may_be_spent, mode_of) {
            Ok(begun) => begun,
            Err(done) => return node.maintenance.report(Event::Stored(io_id, done)),
        };
        let pending = Arc::new(Pending { events: node.maintenance.clone(), io_id, task: Mutex::new(task) });
        for operation in operations {
            let done = Done::Maintenance(pending.clone());
            let queued = match operation {
                StoreOperation::Op(op) => node.store.submit(op, done),
                StoreOperation::Read(read) => node.store.read(read, done),
            };
            if let Err((done, busy)) = queued {
                done.reject(busy);
            }
        }
    }

    /// The engine has finished one of the operations. Called on the engine's threads.
    pub fn done(&self, result: Result<OpOutcome, StoreError>) {
        if let Err(error) = &result {
            tracing::debug!(target: "dynamo_node::keeping::store", %error, "a store operation of maintenance failed");
        }
        let done = self.task.lock().done(result);
        if let Some(done) = done {
            self.events.report(Event::Stored(self.io_id, done));
        }
    }
}
