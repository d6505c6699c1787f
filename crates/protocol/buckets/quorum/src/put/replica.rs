//! What a write knows about one node.

use dynamo_ring::NodeId;

/// A time that never comes: nothing is waited for.
pub(super) const NEVER: u64 = u64::MAX;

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

/// What is known about a node's stable storage. Only `OneDurable` uses it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stable {
    NotAsked,
    Asked,
    Yes,
    Failed,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Replica {
    pub node: NodeId,
    pub due: u64,
    pub phase: Phase,
    pub stable: Stable,
    /// The index of the replica that it is, or for which it holds a hint.
    pub slot: u8,
    /// Whether its acknowledgement counts toward W.
    pub counts: bool,
    /// Whether this is the coordinator's own copy while all replicas are believed to be alive. It replaces no replica
    /// yet, so it does not count.
    pub spare: bool,
}

impl Replica {
    pub fn idle(node: NodeId) -> Replica {
        let phase = Phase::Idle;
        let stable = Stable::NotAsked;
        Replica { node, due: NEVER, phase, stable, slot: 0, counts: false, spare: false }
    }
}
