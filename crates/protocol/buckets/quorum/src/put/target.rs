//! What a write knows about one node to which it may go: a replica, a fallback, or the coordinator itself.

use dynamo_ring::NodeId;

use crate::NEVER;

/// How far a write is with one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// A replica that takes no writes now. It is never asked.
    Absent,
    /// Not asked yet.
    Idle,
    /// Asked. Once its time is up (`due` is NEVER) the machine no longer waits for the response, but still takes it.
    InFlight,
    Acked,
    Refused,
}

/// Whether a node's copy is on stable storage. Only `OneDurable` uses it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SyncState {
    NotRequested,
    Requested,
    Done,
    Failed,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    pub node: NodeId,
    /// Until when the write waits for its response.
    pub due: u64,
    pub phase: Phase,
    pub sync: SyncState,
    /// The index of the replica that it is, or for which it holds a hint.
    pub slot: u8,
    /// Whether its acknowledgement counts toward W.
    pub counts: bool,
    /// Whether this is the coordinator's own copy while all replicas are believed to be alive. It replaces no replica
    /// yet, so it does not count.
    pub spare: bool,
}

impl Target {
    pub fn idle(node: NodeId) -> Target {
        Target {
            node,
            due: NEVER,
            phase: Phase::Idle,
            sync: SyncState::NotRequested,
            slot: 0,
            counts: false,
            spare: false,
        }
    }

    /// Whether it was sent the write, has not answered, and its time is not up.
    pub fn is_awaited_in_time(&self) -> bool {
        self.phase == Phase::InFlight && self.due != NEVER
    }

    /// Whether it has the write, and counts toward W.
    pub fn has_counted_ack(&self) -> bool {
        self.counts && self.phase == Phase::Acked
    }
}
