//! Disruption slots: only one kind of disruptive work runs at a time. Work is disruptive if it stops pods, moves data
//! or deletes disks.
//!
//! A Lease alone does not ensure this. An operator that lost the Lease may wake up with a write in hand, and send it.
//! So each disruptive action belongs to a *disruption slot*. One object records the slot, which begins and ends by
//! compare-and-set on that object's version. Two rules follow:
//!
//! - Before the operator sends an action of a slot, it reads the object from the API server. It then sends the action
//!   within [`VALID_S`], or not at all.
//! - The first action of a slot waits until this operator has seen the slot for [`QUARANTINE_S`].
//!
//! So every action of an earlier slot has happened, or never will, before anything of the next slot is decided.
//! The next slot is then decided by what the operator observes after that.
//!
//! Users see a slot as a "turn": in the ConfigMap `<cluster>-turn`, and in the reasons `InTurn` and `TurnBegins`.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    action::Action,
    names::{PodId, Uid, Version, listed},
};

/// For how many seconds after reading the slot an action may still be sent.
pub const VALID_S: u64 = 5;

/// For how many seconds a node that is down may still be taken for up.
pub const NOTICED_S: u64 = 5;

/// For how many seconds a slot is only observed before its first action. By then the last write of an earlier slot
/// has been sent, and its effect has been noticed.
pub const QUARANTINE_S: u64 = VALID_S + NOTICED_S + 2;

/// The object that records the slot.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SlotRecord {
    /// The object's version. `None`: the object does not exist, and the first slot creates it.
    pub version: Option<Version>,
    /// The last slot's number. It stays after the slot has ended.
    pub last: u64,
    /// The slot that is under way.
    pub current: Option<DisruptionSlot>,
}

impl SlotRecord {
    /// The action that begins the next slot.
    pub(crate) fn take(&self, work: Work, now_s: u64) -> Action {
        // The clock keeps the number unique even if the object was deleted.
        let slot = DisruptionSlot { id: now_s.max(self.last + 1), work };
        Action::TakeSlot { version: self.version.clone(), slot }
    }
}

/// A slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DisruptionSlot {
    /// Its number. No two slots have the same.
    pub id: u64,
    /// What it is for.
    pub work: Work,
}

/// What a slot is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Work {
    /// Recreates pods from another template.
    Restart {
        /// The pods, each with the uid that it has before the restart.
        pods: BTreeMap<PodId, Uid>,
        /// The template that they get.
        template: String,
    },
    /// Lets nodes join, leave, be removed, or change their weight.
    Ring,
    /// Removes pods that have their proofs of decommission, and disks that are not needed.
    Shrink {
        /// The pods that go.
        pods: BTreeSet<PodId>,
    },
    /// Gives up a disk. The pod comes back with an empty one, which is filled from the other replicas.
    Replace {
        /// The pod whose disk is given up.
        pod: PodId,
        /// The uid of the claim that is given up.
        claim: Uid,
        /// The incarnation that ends.
        incarnation: u64,
    },
    /// Stops all pods, and keeps their disks.
    Hibernate,
}

/// The kind of work, without the pods that it is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Restart,
    Ring,
    Shrink,
    Replace,
    Hibernate,
}

impl Work {
    pub(crate) fn kind(&self) -> Kind {
        match self {
            Work::Restart { .. } => Kind::Restart,
            Work::Ring => Kind::Ring,
            Work::Shrink { .. } => Kind::Shrink,
            Work::Replace { .. } => Kind::Replace,
            Work::Hibernate => Kind::Hibernate,
        }
    }

    /// The work in words, for the status.
    pub fn in_words(&self) -> String {
        match self {
            Work::Restart { pods, .. } => format!("restarting {}", listed(pods.keys())),
            Work::Ring => "changing the ring".to_owned(),
            Work::Shrink { pods } => format!("taking away {}", listed(pods)),
            Work::Replace { pod, .. } => format!("giving {pod} an empty disk"),
            Work::Hibernate => "stopping all pods for hibernation".to_owned(),
        }
    }
}
