//! Routes the store's results. Each operation carries a [`Waiter`] through the store's queues, which costs neither an
//! allocation nor a virtual call.

use std::cell::Cell;

use dynamo_quorum::Refusal;
use dynamo_ring::NodeId;
use dynamo_store::{Applied, OpOutcome, StoreError};
use dynamo_wire::v1::ReplicaReply;

use crate::{
    Host, Notice, Observation,
    coordinator::{Attempt, Event, ReplicaState},
    errors::refusal_of_store,
    hinted_handoff,
    memory::UNCOUNTED_BYTES,
    replica,
};

/// What waits for an operation of the store. `P` is [`Host::ReplyPermit`].
#[derive(Debug, Clone)]
pub enum Waiter<P> {
    /// A write that this node coordinates waits for its version, and then for its own copy.
    Mint(Attempt, Written),
    /// A write that this node coordinates waits for another copy on this node.
    Write(Attempt, Written),
    /// A request that this node coordinates waits for this node's record.
    Read(Attempt),
    /// A peer waits for the reply to its request with this number.
    Peer(P, u64, Written),
    /// The coordinator keeps a hint for this replica.
    KeptHint(NodeId),
    /// Read repair updates this node's own copy.
    Repair,
    /// Hinted handoff works on the hints for this node.
    Handoff(NodeId, hinted_handoff::Operation),
}

/// What holds once an operation has succeeded. The default is that of a read.
#[derive(Debug, Clone, Copy, Default)]
pub struct Written {
    /// The write is on stable storage.
    durable: bool,
    /// The write is a hint for this replica.
    hint_for: Option<NodeId>,
}

impl Written {
    pub(crate) fn new(host: &impl Host, sync: bool, hint_for: Option<NodeId>) -> Self {
        Self { durable: host.settings().is_durable(sync), hint_for }
    }
}

impl<P> Waiter<P> {
    /// The store is about to make a state of this size. Returns whether there is memory for it. Only a coordinator
    /// needs any, because it keeps the state to send it.
    pub fn reserve(&self, bytes: usize, host: &mut impl Host) -> bool {
        let Self::Mint(attempt, _) = self else { return true };
        if bytes <= UNCOUNTED_BYTES {
            return true;
        }
        let granted = Cell::new(false);
        attempt.deliver(Event::Growing { bytes, granted: &granted }, host);
        granted.get()
    }

    /// A write has reached the operating system. It may not be durable yet.
    pub fn applied(&self, applied: &Applied, host: &mut impl Host) {
        if let Self::Mint(attempt, _) = self {
            attempt.deliver(Event::Minted(applied), host);
        }
    }

    /// The operation has finished.
    pub fn done(self, result: Result<OpOutcome, StoreError>, host: &mut impl Host<ReplyPermit = P>) {
        let from = host.me();
        match self {
            Self::Mint(attempt, written) | Self::Write(attempt, written) => {
                hint_stored(written.hint_for, host);
                let Err(error) = &result else {
                    return attempt.deliver(Event::Acked { from, durable: written.durable }, host);
                };
                if !matches!(error, StoreError::NoMemory) {
                    host.observe(Observation::StoreFailed);
                }
                report_damage(error, host);
                if matches!(error, StoreError::DiskFull | StoreError::DiskFailing(_) | StoreError::InDoubt(_)) {
                    host.notify(Notice::ReadOnly);
                }
                attempt.deliver(Event::NotStored(error), host);
            }
            Self::Read(attempt) => attempt.deliver(Event::of_read(from, own_state(result, host)), host),
            Self::Peer(permit, id, written) => {
                hint_stored(written.hint_for, host);
                if let Err(error) = &result {
                    report_damage(error, host);
                }
                host.reply(permit, ReplicaReply { id, reply: Some(replica::reply_of(result, written.durable)) });
            }
            Self::KeptHint(replica) => {
                host.observe(Observation::KeptHint { stored: result.is_ok() });
                hint_stored(Some(replica), host);
            }
            Self::Repair => {
                if let Err(error) = &result {
                    host.observe(Observation::RepairFailed(error));
                }
            }
            Self::Handoff(target, operation) => {
                host.notify(Notice::Handoff(hinted_handoff::Event::Done(target, operation, result)));
            }
        }
    }
}

/// The coordinator's own response to a read.
pub(crate) fn own_state(result: Result<OpOutcome, StoreError>, host: &mut impl Host) -> Result<ReplicaState, Refusal> {
    match result {
        Ok(OpOutcome::State(state)) => Ok(state),
        Ok(_) => Err(Refusal::Invalid),
        Err(error) => {
            host.observe(Observation::StoreFailed);
            report_damage(&error, host);
            Err(refusal_of_store(&error))
        }
    }
}

/// Tells handoff that there is a hint for this replica. It does so even after an error: a hint that was committed but
/// not synced is kept, and has to be delivered.
fn hint_stored(hint_for: Option<NodeId>, host: &mut impl Host) {
    if let Some(target) = hint_for {
        host.notify(Notice::Handoff(hinted_handoff::Event::Stored(target)));
    }
}

fn report_damage(error: &StoreError, host: &mut impl Host) {
    if let StoreError::Corrupt { record: Some(record), .. } = error {
        host.notify(Notice::Damaged(record.clone()));
    }
}
