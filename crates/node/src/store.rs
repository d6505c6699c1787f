//! The node's store, and where the results of its operations go.
//!
//! This code runs on the engine's threads and must not block.

use std::sync::Arc;

use dynamo_bucket_requests::Waiter;
use dynamo_store::{Applied, Busy, Completion, OpOutcome, Store, StoreError};
use dynamo_table_replication::driver::is_needed_when_applied;
use dynamo_wire::v1::ReplicaReply;
use tokio::sync::{mpsc::OwnedPermit, oneshot};

use crate::{
    local_node::LocalNode,
    maintenance::Pending,
    requests::NodeHost,
    tables::{self, StoreEvent},
};

/// The node's store.
pub type LocalStore = Store<Done>;

/// Where the result of an operation goes.
pub enum Done {
    /// To the request path.
    Request(Arc<LocalNode>, Waiter<OwnedPermit<ReplicaReply>>),
    /// To the mailbox of a shard of the tables, with their I/O id.
    TableOp { node: Arc<LocalNode>, shard: usize, io_id: u64 },
    /// The result of a read goes to the tables at once.
    TableRead(Arc<LocalNode>, u64),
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
    /// All operations of a batch that have a mailbox have the same one.
    fn mailbox(&self) -> Option<(&Arc<LocalNode>, usize)> {
        if let Self::TableOp { node, shard, .. } = self { Some((node, *shard)) } else { None }
    }

    /// Fails the operation, because the engine's queue did not take it.
    pub fn reject(self, busy: Busy) {
        let error = error_of(busy);
        match &self {
            // In another task, because the caller may hold the request's lock.
            Self::Request(node, _)
            | Self::TableOp { node, .. }
            | Self::TableRead(node, _)
            | Self::ItemOfBucket(node, _) => {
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

    fn all_applied(ops: &[(Self, OpOutcome)]) {
        let Some((node, shard)) = ops.iter().find_map(|(done, _)| done.mailbox()) else { return };
        let applied = ops.iter().filter_map(|op| match op {
            (Self::TableOp { io_id, .. }, OpOutcome::Table(outcome)) if is_needed_when_applied(outcome) => {
                Some(StoreEvent::Applied(*io_id, outcome.clone()))
            }
            _ => None,
        });
        let applied = Vec::from_iter(applied);
        if !applied.is_empty() {
            tables::post(node, shard, applied);
        }
    }

    fn all_done(ops: Vec<(Self, OpOutcome)>, synced: &Result<(), StoreError>) {
        let mailbox = ops.iter().find_map(|(done, _)| done.mailbox()).map(|(node, shard)| (node.clone(), shard));
        let mut stored = Vec::with_capacity(mailbox.as_ref().map_or(0, |_| ops.len()));
        for (done, outcome) in ops {
            let result = synced.clone().map(|()| outcome);
            match done {
                Self::TableOp { io_id, .. } => stored.push(StoreEvent::Stored(io_id, result)),
                other => other.done(result),
            }
        }
        if let Some((node, shard)) = mailbox {
            tables::post(&node, shard, stored);
        }
    }

    fn done(self, result: Result<OpOutcome, StoreError>) {
        match self {
            Self::Request(node, waiter) => waiter.done(result, &mut NodeHost::new(&node)),
            Self::TableOp { node, shard, io_id } => tables::post(&node, shard, [StoreEvent::Stored(io_id, result)]),
            Self::TableRead(node, io_id) => tables::on_stored(&node, io_id, result),
            Self::ItemOfBucket(node, io_id) => {
                tables::on_stored(&node, io_id, result.and_then(|outcome| tables::counted_item(&node, outcome)));
            }
            Self::Maintenance(pending) => pending.done(result),
            Self::Task(waiting) => drop(waiting.send(result)),
        }
    }
}
