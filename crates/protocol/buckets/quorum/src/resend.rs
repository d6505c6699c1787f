//! What a coordinator may send again if the ring's epoch switches during a write that already has its version (§4.9).
//!
//! The coordinator sends the same version again and mints no second one. A second version could come back as a sibling
//! after a client has replaced the first one.
//!
//! What is sent again must not bring back a key that was deleted and whose tombstone was collected in between. For each
//! collection the ring makes one epoch switch that keeps all replicas (docs/internals/BUCKETS.md). That switch tells
//! the coordinator what is still safe to send.

use bytes::Bytes;
use dynamo_ring::NodeId;
use dynamo_version::{Dot, SiblingSet};
use smallvec::SmallVec;

/// What another attempt may send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resend {
    /// The set as it was made. No tombstone can have been collected since.
    AsMade,
    /// What this replica's own record has now, if the record still knows the version ([`Resend::knows`]).
    FromRecord,
    /// Nothing. This node can't know whether the version was replaced, deleted and collected.
    Nothing,
}

impl Resend {
    /// Decides what to send. `made` and `now` are each an epoch and the key's replicas in it.
    ///
    /// Tombstones are collected after an epoch switch that keeps all replicas. A set that is sent under an epoch is
    /// refused after the next such switch. So a set may be sent again within its epoch, and across one switch that
    /// changed replicas.
    pub fn of(made: (u64, &[NodeId]), now: (u64, &[NodeId]), me: NodeId) -> Resend {
        let (made_epoch, old_replicas) = made;
        let (epoch, new_replicas) = now;
        let replicas_changed = sorted(old_replicas) != sorted(new_replicas);
        if epoch == made_epoch || (epoch == made_epoch + 1 && replicas_changed) {
            Resend::AsMade
        } else if old_replicas.contains(&me) && new_replicas.contains(&me) {
            Resend::FromRecord
        } else {
            Resend::Nothing
        }
    }

    /// Whether an encoded set knows a write: it has the version, or one that replaced it.
    pub fn knows(set: &Bytes, dot: Option<Dot>) -> bool {
        let set = SiblingSet::decode(set.clone());
        set.is_ok_and(|set| dot.is_none_or(|dot| set.causality().covers(&dot)))
    }
}

fn sorted(replicas: &[NodeId]) -> SmallVec<NodeId, 4> {
    let mut sorted: SmallVec<NodeId, 4> = replicas.into();
    sorted.sort();
    sorted
}
