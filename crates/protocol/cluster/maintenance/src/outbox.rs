//! Collects the effects of all parts in order, and remembers which part waits for each response and disk operation.

use std::collections::BTreeMap;

use dynamo_ring::NodeId;

use crate::{
    consensus::registry::Write,
    effect::{Effect, Effects, StoreRequest},
    message::MaintenanceRequest,
    repair::jobs::Owner,
    tombstones::RoundIo,
};

/// The purpose of a disk operation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum PendingIo {
    /// The voter's state, or the first incarnations.
    Registry(Write),
    /// The fences for a ring configuration that is being adopted.
    LearntFence,
    /// That configuration itself.
    LearntValue,
    /// The seal of these partitions, for the step that ends this epoch.
    Sealed { epoch: u64, partitions: Vec<u16> },
    /// The flags of the complete partitions.
    Complete,
    /// A fence, or the removal of a damaged record. No part waits for it.
    Unawaited,
    /// A page of the scrubber.
    Scrubbed,
    /// What this node remembers of the starts of other nodes.
    Marks,
    /// That this incarnation has left its quarantine.
    Clear,
    /// The nonces of this disk's starts.
    Nonces,
    /// A read or a merge of a comparison.
    Job(Owner),
    /// The deletion of records of this handed-off partition.
    Forgot(u16),
    /// A step of tombstone collection.
    Round(RoundIo),
    /// The list of hints, before a node that has left asks for its release.
    Release,
    /// The loss ledger, with the administrator's request that waits for it.
    Losses(Option<u64>),
}

/// The purpose of a request to another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PendingRequest {
    Vote,
    Attest,
    /// A push or a pull of the register's value.
    Newer,
    Report,
    /// With the comparison's id.
    Compare(u32),
    Roots,
    Boot,
    Round,
    /// With the number of the collection round.
    Held(u64),
    Collect,
    Disk,
}

/// The effects of the present event, and the requests and disk operations that are still open.
pub(crate) struct Outbox {
    effects: Effects,
    pending_io: BTreeMap<u64, PendingIo>,
    pending: BTreeMap<u64, (NodeId, PendingRequest)>,
    next_number: u64,
}

impl Outbox {
    /// Numbers begin at random, so that a response to a request of an earlier boot matches no request of this one.
    pub(crate) fn new(random: u64) -> Self {
        Self {
            effects: Effects::new(),
            pending_io: BTreeMap::new(),
            pending: BTreeMap::new(),
            next_number: random >> 1,
        }
    }

    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub(crate) fn request(&mut self, to: NodeId, pending: PendingRequest, request: MaintenanceRequest) {
        self.next_number += 1;
        self.pending.insert(self.next_number, (to, pending));
        self.effects.push(Effect::Request { to, call: self.next_number, request });
    }

    /// Whether such a request to this node is still open.
    pub(crate) fn is_open(&self, to: NodeId, what: PendingRequest) -> bool {
        self.pending.values().any(|pending| *pending == (to, what))
    }

    pub(crate) fn store(&mut self, owner: PendingIo, what: StoreRequest) {
        self.next_number += 1;
        self.pending_io.insert(self.next_number, owner);
        self.effects.push(Effect::Store { io_id: self.next_number, what });
    }

    /// Whether a seal is on its way to the disk.
    pub(crate) fn is_sealing(&self) -> bool {
        self.pending_io.values().any(|pending| matches!(pending, PendingIo::Sealed { .. }))
    }

    /// Closes a request. Returns the node that was asked, and the purpose.
    pub(crate) fn close_request(&mut self, call: u64) -> Option<(NodeId, PendingRequest)> {
        self.pending.remove(&call)
    }

    /// Closes a disk operation. Returns its purpose.
    pub(crate) fn close_io(&mut self, io_id: u64) -> Option<PendingIo> {
        self.pending_io.remove(&io_id)
    }

    /// Hands the collected effects to the driver.
    pub(crate) fn flush(&mut self, effects: &mut Effects) {
        effects.append(&mut self.effects);
    }
}
