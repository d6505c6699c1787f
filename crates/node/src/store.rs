//! The node's store, and where the results of its operations go.
//!
//! This code runs on the engine's threads and must not block.

use std::sync::Arc;

use dynamo_bucket_requests::Waiter;
use dynamo_store::{Applied, Busy, Completion, OpOutcome, Store, StoreError, tables::TableOutcome};
use dynamo_wire::v1::ReplicaReply;
use tokio::sync::{mpsc::OwnedPermit, oneshot};

use crate::{local_node::LocalNode, maintenance::Pending, requests::NodeHost, tables};

/// The node's store.
pub type LocalStore = Store<Done>;

/// Where the result of an operation goes.
pub enum Done {
    /// To the request path.
    Request(Arc<LocalNode>, Waiter<OwnedPermit<ReplicaReply>>),
    /// To the tables, with their I/O id.
    Table(Arc<LocalNode>, u64),
    /// The same for a get of a bucket's item. No listener has reserved memory for its value.
    ItemOfBucket(Arc<LocalNode>, u64),
    /// To maintenance.
    Maintenance(Arc<Pending>),
    /// To a task that waits for it.
    Task(oneshot::Sender<Result<OpOutcome, StoreError>>),
}

/// The error of an operation that the engine's queue did not take.
pub fn error_of(busy: Busy) -> StoreError {
    match busy {
        Busy::Full => StoreError::Overloaded,
        Busy::Closed => StoreError::Closed,
    }
}

impl Done {
    /// Fails the operation, because the engine's queue did not take it.
    pub fn reject(self, busy: Busy) {
        let error = error_of(busy);
        match &self {
            // In another task, because the caller may hold the request's lock.
            Self::Request(node, _) | Self::Table(node, _) | Self::ItemOfBucket(node, _) => {
                let runtime = node.runtime.clone();
                runtime.spawn(async move { self.done(Err(error)) });
            }
            Self::Maintenance(_) | Self::Task(_) => self.done(Err(error)),
        }
    }
}

impl Completion for Done {
    fn reserve(&mut self, bytes: usize) -> bool {
        if let Self::Request(node, waiter) = self { waiter.reserve(bytes, &mut NodeHost::new(node)) } else { true }
    }

    fn applied(&mut self, applied: &Applied) {
        if let Self::Request(node, waiter) = self {
            waiter.applied(applied, &mut NodeHost::new(node));
        }
    }

    fn table_applied(&mut self, outcome: &TableOutcome) {
        if let Self::Table(node, io_id) = self {
            tables::on_applied(node, *io_id, outcome);
        }
    }

    fn done(self, result: Result<OpOutcome, StoreError>) {
        match self {
            Self::Request(node, waiter) => waiter.done(result, &mut NodeHost::new(&node)),
            Self::Table(node, io_id) => tables::on_stored(&node, io_id, result),
            Self::ItemOfBucket(node, io_id) => {
                tables::on_stored(&node, io_id, result.and_then(|outcome| tables::counted_item(&node, outcome)));
            }
            Self::Maintenance(pending) => pending.done(result),
            Self::Task(waiting) => drop(waiting.send(result)),
        }
    }
}
