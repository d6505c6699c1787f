//! What the node does when the storage engine has finished an operation. Each operation carries one value of [`Done`]
//! through the engine's queues. This costs neither an allocation nor a virtual call.
//!
//! This code runs on the engine's threads and must not block.

use std::sync::Arc;

use dynamo_ring::NodeId;
use dynamo_storage::{Applied, Busy, Completion, Outcome, Store, StoreError};
use dynamo_wire::v1::{ReplicaAck, ReplicaRefusal, ReplicaReply, ReplicaState, replica_reply::Reply};
use tokio::sync::mpsc::OwnedPermit;

use crate::{
    coordinator::{Coordinator, RequestId, refusal_of_store, wire_refusal},
    handoff::{HandoffEvents, HandoffNews},
    maintenance::Pending,
};

/// The node's store.
pub type LocalStore = Store<Done>;

/// The step of a request that the engine works on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Creates the version.
    Mint,
    /// Stores another copy of the version on this node.
    Write,
    /// Reads the record.
    Read,
}

/// Where the result of an operation goes.
pub enum Done {
    /// To a request that this node coordinates.
    Local {
        /// The coordinator.
        coordinator: Arc<Coordinator>,
        /// The request.
        id: RequestId,
        /// The step.
        step: Step,
        /// Whether a finished write is on stable storage.
        durable: bool,
        /// The write is a hint for this home. Handoff is told about it.
        hint_for: Option<NodeId>,
    },
    /// To a peer that sent a request.
    Peer {
        /// The peer's number for the request.
        id: u64,
        /// The reserved place for the reply in the stream.
        place: OwnedPermit<ReplicaReply>,
        /// Whether a finished write is on stable storage.
        durable: bool,
        /// Tells handoff that a hint was stored.
        hint: Option<(HandoffEvents, NodeId)>,
    },
    /// To the node's maintenance.
    Maintenance(Arc<Pending>),
    /// To the coordinator, which keeps a hint for a home.
    KeptHint {
        /// The coordinator.
        coordinator: Arc<Coordinator>,
        /// The home.
        home: NodeId,
    },
    /// To a task of the node that waits for it.
    Task(tokio::sync::oneshot::Sender<Result<Outcome, StoreError>>),
    /// Nowhere: read repair has updated this node's own copy.
    Repaired,
    /// To hinted handoff.
    Handoff {
        /// The handoff task.
        events: HandoffEvents,
        /// The home that the hints are for.
        target: NodeId,
        /// The operation.
        what: HandoffAsk,
    },
}

/// An operation of hinted handoff.
#[derive(Debug, Clone)]
pub enum HandoffAsk {
    /// Read a page of hints.
    Page,
    /// Read the state of a hint. The number is the ring's epoch before the read: the hint is sent under that epoch,
    /// because its state is not newer.
    Hint(dynamo_storage::RecordKey, u64),
    /// Delete a delivered hint.
    Drop(dynamo_storage::RecordKey),
    /// Store a hint in this node's own record: its target has left, and this node is a home of the key. With the
    /// hint's digest.
    Kept(dynamo_storage::RecordKey, u64),
    /// Delete a hint that has nothing to deliver.
    Forget(dynamo_storage::RecordKey),
}

impl Done {
    /// For a read of a request that `coordinator` drives.
    pub fn read(coordinator: &Arc<Coordinator>, id: RequestId) -> Self {
        Self::Local { coordinator: coordinator.clone(), id, step: Step::Read, durable: false, hint_for: None }
    }

    /// For a write of such a request. `sync` and `hint_for` are those of the operation.
    pub fn write(
        coordinator: &Arc<Coordinator>,
        id: RequestId,
        step: Step,
        sync: bool,
        hint_for: Option<NodeId>,
    ) -> Self {
        let durable = coordinator.durable(sync);
        Self::Local { coordinator: coordinator.clone(), id, step, durable, hint_for }
    }

    /// The engine's queue was full. The result is reported from another task, because the caller may hold the
    /// request's lock.
    pub fn not_taken(self, busy: Busy) {
        let error = match busy {
            Busy::Full => StoreError::Overloaded,
            Busy::Closed => StoreError::Closed,
        };
        let runtime = match &self {
            Self::Local { coordinator, .. } | Self::KeptHint { coordinator, .. } => Some(coordinator.runtime.clone()),
            _ => None,
        };
        match runtime {
            Some(runtime) => drop(runtime.spawn(async move { self.done(Err(error)) })),
            None => self.done(Err(error)),
        }
    }
}

impl Completion for Done {
    fn applied(&mut self, applied: &Applied) {
        if let Self::Local { coordinator, id, step: Step::Mint, .. } = self {
            coordinator.minted(*id, applied);
        }
    }

    fn done(self, result: Result<Outcome, StoreError>) {
        match self {
            Self::Local { coordinator, id, step: Step::Read, .. } => coordinator.read_here(id, result),
            Self::Local { coordinator, id, durable, hint_for, .. } => {
                // Handoff is told even after an error: a hint that was committed but not synced is kept, and has to be
                // delivered.
                if let Some(home) = hint_for {
                    coordinator.handoff.hint_stored(home);
                }
                coordinator.stored_here(id, result.map(|_| durable));
            }
            Self::Peer { id, place, durable, hint } => {
                if let Some((events, home)) = hint {
                    events.hint_stored(home);
                }
                place.send(ReplicaReply { id, reply: Some(peer_reply(result, durable)) });
            }
            Self::KeptHint { coordinator, home } => coordinator.hint_kept(home, result.is_ok()),
            Self::Repaired => {
                if let Err(error) = result {
                    tracing::debug!(target: "dynamo_node::completion", %error, "this node's own copy was not repaired; the next read tries again");
                }
            }
            Self::Task(waiting) => drop(waiting.send(result)),
            Self::Maintenance(pending) => pending.done(result),
            Self::Handoff { events, target, what } => events.send(HandoffNews::Engine { target, what, result }),
        }
    }
}

fn peer_reply(result: Result<Outcome, StoreError>, durable: bool) -> Reply {
    match result {
        Ok(Outcome::State(None)) => Reply::State(ReplicaState::default()),
        Ok(Outcome::State(Some((set, digest)))) => Reply::State(ReplicaState { set, digest }),
        Ok(_) => Reply::Ack(ReplicaAck { durable }),
        Err(error) => {
            let refusal = wire_refusal(refusal_of_store(&error), error.to_string());
            // The sender may have an older ring. With this epoch it learns that there is a newer one.
            let epoch = if let StoreError::Sealed { fence } = error { fence } else { 0 };
            Reply::Refusal(ReplicaRefusal { epoch, ..refusal })
        }
    }
}
