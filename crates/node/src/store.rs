//! The node's store, and where the results of its operations go.
//!
//! This code runs on the engine's threads and must not block.

use std::sync::Arc;

use dynamo_request::Waiter;
use dynamo_storage::{Applied, Busy, Completion, Outcome, Store, StoreError};
use dynamo_wire::v1::ReplicaReply;
use tokio::sync::{mpsc::OwnedPermit, oneshot};

use crate::{local_node::LocalNode, maintenance::Pending, requests::NodeHost};

/// The node's store.
pub type LocalStore = Store<Done>;

/// Where the result of an operation goes.
pub enum Done {
    /// To the request path.
    Request(Arc<LocalNode>, Waiter<OwnedPermit<ReplicaReply>>),
    /// To maintenance.
    Maintenance(Arc<Pending>),
    /// To a task that waits for it.
    Task(oneshot::Sender<Result<Outcome, StoreError>>),
}

impl Done {
    /// The engine's queue did not take the operation.
    pub fn not_taken(self, busy: Busy) {
        let error = match busy {
            Busy::Full => StoreError::Overloaded,
            Busy::Closed => StoreError::Closed,
        };
        match &self {
            // In another task, because the caller may hold the request's lock.
            Self::Request(node, _) => drop(node.runtime.clone().spawn(async move { self.done(Err(error)) })),
            Self::Maintenance(_) | Self::Task(_) => self.done(Err(error)),
        }
    }
}

impl Completion for Done {
    fn applied(&mut self, applied: &Applied) {
        if let Self::Request(node, waiter) = self {
            waiter.applied(applied, &mut NodeHost::new(node));
        }
    }

    fn done(self, result: Result<Outcome, StoreError>) {
        match self {
            Self::Request(node, waiter) => waiter.done(result, &mut NodeHost::new(&node)),
            Self::Maintenance(pending) => pending.done(result),
            Self::Task(waiting) => drop(waiting.send(result)),
        }
    }
}
