//! The writes that the planner decides on ([`Action`]), and a plan of them ([`Plan`]).

use std::{collections::BTreeMap, ops::Range};

use crate::{
    certificates::Step,
    decommission_proof::DecommissionProof,
    disruption_slot::DisruptionSlot,
    names::{PodId, Uid, Version},
    observed::{Founders, Mark, SetView},
    why::Why,
};

/// A StatefulSet's partition that is above all pods. The controller then rolls nothing: a pod that restarts comes
/// back from the revision that it had, and a template that a user edits by hand restarts no pod.
pub const PARKED: u32 = i32::MAX as u32;

/// What to do next.
///
/// The operator carries the actions out in order. If an action meets an object that has changed since it was
/// observed, the operator drops the rest of the plan and observes again. If an action is refused, the operator drops
/// only the later ones that need it ([`Action::needs`]). Each action may be carried out twice, and the operator may
/// crash after any of them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// The writes to send, in this order.
    pub actions: Vec<Action>,
    /// The writes that are planned but not sent, because of `spec.maintenance`.
    pub withheld: Vec<Action>,
    /// What is being waited for, and why.
    pub waits: Vec<Why>,
}

impl Plan {
    /// Whether the pods stop for hibernation, or have stopped.
    pub fn hibernation(&self) -> Option<&Why> {
        self.waits.iter().find(|why| matches!(why, Why::Hibernating | Why::Hibernated))
    }

    pub(crate) fn act(&mut self, action: Action) {
        self.actions.push(action);
    }

    /// Whether this plan already writes to a StatefulSet. A second write would fail, because the first one changes
    /// the version.
    pub(crate) fn touches(&self, name: &str) -> bool {
        self.actions.iter().any(|action| match action {
            Action::CreateSet { set, .. }
            | Action::RaiseSet { set, .. }
            | Action::ShrinkSet { set, .. }
            | Action::StopSet { set, .. }
            | Action::DeleteSet { set, .. }
            | Action::SetTemplate { set, .. }
            | Action::LowerPartition { set, .. }
            | Action::ParkPartition { set, .. } => set == name,
            _ => false,
        })
    }

    pub(crate) fn wait(&mut self, why: Why) {
        if !self.waits.contains(&why) {
            self.waits.push(why);
        }
    }
}

/// One write.
///
/// Its `version` or `uid` is a precondition: the API server refuses the write if the object has changed, or was
/// replaced by another of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Records the cluster's zones in the resource's status.
    RecordZones(Vec<String>),
    /// Records the members of the first ring. The object is created once and never rewritten.
    CreateFounders(Founders),
    /// Creates a missing StatefulSet, with its partition parked and both retention policies `Retain`.
    CreateSet {
        /// The StatefulSet's name.
        set: String,
        /// The zone in which all its pods run.
        zone: String,
        /// The numbers of the pods that it starts with.
        pods: Range<u32>,
        /// The name of the template for its pods.
        template: String,
        /// The size of new volumes.
        storage_bytes: u64,
        /// The storage class of new volumes. `None`: the default.
        storage_class: Option<String>,
    },
    /// Adds pods to a StatefulSet.
    RaiseSet {
        /// The StatefulSet's name.
        set: String,
        /// The numbers of its pods afterwards.
        to: Range<u32>,
        /// Its partition afterwards. It is lowered only over the new pods, so that they get the present template.
        partition: u32,
        /// Precondition.
        version: Version,
    },
    /// Removes a StatefulSet's lowest or highest pods. Each of them has its proof of decommission in `cleared`.
    ShrinkSet {
        /// The StatefulSet's name.
        set: String,
        /// The numbers of the pods that stay.
        to: Range<u32>,
        /// Precondition.
        version: Version,
        /// One proof for each pod that is removed.
        cleared: Vec<DecommissionProof>,
        /// The disruption slot's number.
        under: u64,
    },
    /// Stops all pods of a StatefulSet for hibernation. Their nodes stay members, and keep their disks.
    StopSet {
        /// The StatefulSet's name.
        set: String,
        /// Precondition.
        version: Version,
        /// The disruption slot's number.
        under: u64,
    },
    /// Deletes a StatefulSet: because its zone is not in use any more, or, with `orphan`, to create it again around
    /// its pods. That is how it gets another claim template.
    DeleteSet {
        /// The StatefulSet's name.
        set: String,
        /// Precondition.
        uid: Uid,
        /// Precondition.
        version: Version,
        /// Whether its pods keep running.
        orphan: bool,
    },
    /// Gives a StatefulSet another template. The same write parks the partition, so that no pod restarts because of
    /// it.
    SetTemplate {
        /// The StatefulSet's name.
        set: String,
        /// The template's name.
        template: String,
        /// Precondition.
        version: Version,
    },
    /// Lets the StatefulSet controller recreate the pods from this number on.
    LowerPartition {
        /// The StatefulSet's name.
        set: String,
        /// The lowest number that may restart.
        to: u32,
        /// Precondition.
        version: Version,
        /// The slot's number.
        under: u64,
    },
    /// Parks the partition: all pods are recreated, or no more of them may be.
    ParkPartition {
        /// The StatefulSet's name.
        set: String,
        /// Precondition.
        version: Version,
    },
    /// Writes nothing. The operator reads these StatefulSets from the API server, and drops the rest of the plan if
    /// the spec of one has another generation. An operator whose cache does not show a lowered partition yet would
    /// otherwise believe that no pod restarts.
    CheckSets(BTreeMap<String, u64>),
    /// Deletes a pod, so that its StatefulSet recreates it.
    DeletePod {
        /// The pod to restart.
        pod: PodId,
        /// Precondition.
        uid: Uid,
        /// The slot's number.
        under: u64,
    },
    /// Records on a claim why its disk is not needed any more.
    MarkClaim {
        /// The pod that the claim is for.
        pod: PodId,
        /// Precondition.
        version: Version,
        /// The mark. `None` removes it, because the disk belongs to a new node.
        mark: Option<Mark>,
        /// The slot's number, if the write belongs to one.
        under: Option<u64>,
    },
    /// Deletes a claim, and its disk with it.
    DeleteClaim {
        /// The pod that the claim is for.
        pod: PodId,
        /// Precondition.
        uid: Uid,
        /// Precondition.
        version: Version,
        /// The proof: why the disk is not needed.
        cleared: DecommissionProof,
        /// The slot's number.
        under: u64,
    },
    /// Creates the claim of a new pod, because its StatefulSet's claim template would make another one.
    CreateClaim {
        /// The pod that the claim is for.
        pod: PodId,
        /// The pod's zone.
        zone: String,
        /// The size to ask for.
        size_bytes: u64,
        /// The storage class. `None`: the default.
        storage_class: Option<String>,
    },
    /// Asks for a larger volume.
    GrowClaim {
        /// The pod that the claim is for.
        pod: PodId,
        /// Precondition.
        version: Version,
        /// The size to ask for.
        to_bytes: u64,
    },
    /// Lists in the nodes' configuration the last incarnation of each pod's disk that left the ring. A node that
    /// finds this incarnation or an earlier one on its disk empties the disk before it starts.
    Retire(BTreeMap<PodId, u64>),
    /// Begins a slot.
    TakeSlot {
        /// Precondition. `None` creates the object.
        version: Option<Version>,
        /// What the object holds after this write.
        slot: DisruptionSlot,
    },
    /// Ends a slot.
    ReleaseSlot {
        /// Precondition.
        version: Version,
        /// The slot's number.
        id: u64,
    },
    /// Changes the ring.
    ChangeRing {
        /// Precondition: the version of the register that the change was planned on.
        version: u64,
        /// What changes for each node.
        edits: Vec<Edit>,
        /// Whether the cluster is meant to have fewer zones than N.
        fewer_zones: bool,
        /// The slot's number.
        under: u64,
    },
    /// Cancels the ring change that is under way.
    CancelChange {
        /// The change's number.
        id: u64,
    },
    /// Sets the disruption budget's `minAvailable`.
    SetBudget(u32),
    /// Takes one step in the rotation of certificate authorities.
    Certificates(Step),
}

impl Action {
    /// Deletes a StatefulSet with its pods.
    pub(crate) fn delete_set(set: &str, view: &SetView) -> Action {
        Action::DeleteSet { set: set.to_owned(), uid: view.uid.clone(), version: view.version.clone(), orphan: false }
    }

    /// Deletes a StatefulSet and keeps its pods, so that the next plan creates it again around them.
    pub(crate) fn recreate_set(set: &str, view: &SetView) -> Action {
        Action::DeleteSet { set: set.to_owned(), uid: view.uid.clone(), version: view.version.clone(), orphan: true }
    }

    /// The slot that this action belongs to. The operator reads the slot from the API server before it sends such an
    /// action (see [`crate::disruption_slot`]).
    pub fn under(&self) -> Option<u64> {
        match self {
            Action::ShrinkSet { under, .. }
            | Action::StopSet { under, .. }
            | Action::LowerPartition { under, .. }
            | Action::DeletePod { under, .. }
            | Action::DeleteClaim { under, .. }
            | Action::ChangeRing { under, .. } => Some(*under),
            Action::MarkClaim { under, .. } => *under,
            _ => None,
        }
    }

    /// Whether the action stops pods, moves data, deletes something, or prepares one of these.
    pub fn disrupts(&self) -> bool {
        self.under().is_some()
            || matches!(
                self,
                Action::DeleteSet { .. }
                    | Action::SetTemplate { .. }
                    | Action::TakeSlot { .. }
                    | Action::CancelChange { .. }
            )
    }
}

/// What changes for one node of the ring.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Edit {
    /// The node joins and gets tokens.
    Join {
        /// The node's pod.
        pod: PodId,
        /// Its weight: how large its share of the data is.
        weight: u32,
    },
    /// The node leaves. It gives up its tokens and hands its data over.
    Leave {
        /// The node's pod.
        pod: PodId,
    },
    /// Removes a node that will not come back. Its partitions are filled from the other replicas. For a node that has
    /// already left, this ends the wait for it to hand over.
    Remove {
        /// The node's pod.
        pod: PodId,
    },
    /// Gives a node a larger or smaller share.
    Reweigh {
        /// The node's pod.
        pod: PodId,
        /// Its new weight.
        weight: u32,
    },
}
