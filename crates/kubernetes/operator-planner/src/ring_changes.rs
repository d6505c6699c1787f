//! Decides which change the ring needs, and whether to cancel the one that is under way (§4.9).
//!
//! All joins, leaves and new weights go into one change, so that data moves only once.

use std::collections::BTreeSet;

use crate::{
    action::{Action, Edit, Plan},
    disruption_slot::DisruptionSlot,
    inputs::Inputs,
    memory::Fact,
    names::PodId,
    observed::{ChangeView, Observed, RingView},
    quorum, replacement, room,
    why::Why,
    zones::Shape,
};

/// How long nodes that are ready to join wait for other new nodes.
const JOIN_TIMEOUT_S: u64 = 300;
/// How long a change may be refused before other work gets a disruption slot.
const REFUSED_S: u64 = 120;

/// Compares the ring with the wanted shape.
pub struct RingPlanner<'a> {
    pub inputs: Inputs<'a>,
    /// The zones, and how many nodes each is to have.
    pub shape: &'a Shape,
    /// The ring as it was observed, before any change of this plan.
    pub ring: &'a RingView,
}

impl RingPlanner<'_> {
    /// Follows the ring change that is under way. The change is cancelled if nothing of it is wanted any more, or
    /// if it is stuck and a part of it is not wanted.
    pub fn follow_change(&self, plan: &mut Plan) {
        let Some(change) = &self.ring.change else { return };
        for reason in &change.blocked_by {
            plan.wait(Why::ChangeBlocked { id: change.id, reason: reason.clone() });
        }
        if self.is_to_be_cancelled(change) {
            plan.act(Action::CancelChange { id: change.id });
        }
    }

    fn is_to_be_cancelled(&self, change: &ChangeView) -> bool {
        let joins = change.joins.iter().filter(|pod| !self.shape.wants(pod)).count();
        let leaves = change.leaves.iter().filter(|pod| self.shape.wants(pod)).count();
        let unwanted = joins + leaves;
        let all = change.joins.len() + change.leaves.len();
        !change.cancelled && unwanted > 0 && (unwanted == all || !change.blocked_by.is_empty())
    }

    /// The edits that the ring needs now. Empty if there is nothing to change, or if other nodes have to be ready
    /// first.
    pub fn edits(&self, plan: &mut Plan) -> Vec<Edit> {
        let Some(mut edits) = self.joins(plan) else { return Vec::new() };

        // A removal goes without leaves. Those follow in the next change.
        if let Some(removal) = self.removal(plan) {
            edits.push(removal);
        } else {
            let n = self.inputs.wanted.n;
            let leaves = self.leaves(&edits, plan);
            let staying = self.ring.members.len() + edits.len() - leaves.len();
            if leaves.is_empty() || staying >= self.ring.members.len().min(n as usize) {
                edits.extend(leaves);
            } else {
                plan.wait(Why::TooFewWouldStay { members: staying, n });
            }
        }

        for (pod, weight) in &self.ring.members {
            if let Some(zone) = self.shape.zone(&pod.set)
                && zone.weight != *weight
                && self.shape.wants(pod)
            {
                edits.push(Edit::Reweigh { pod: pod.clone(), weight: zone.weight });
            }
        }
        edits
    }

    /// The nodes that can join now. `None`: they wait for other new nodes.
    fn joins(&self, plan: &mut Plan) -> Option<Vec<Edit>> {
        let mut joins = Vec::new();
        let mut awaited = Vec::new();
        for zone in &self.shape.zones {
            for pod in PodId::each(&zone.set, zone.members.clone()) {
                if self.ring.members.contains_key(&pod) {
                    unmark(self.inputs.observed, &pod, plan);
                } else if may_join(self.inputs.observed, self.ring, &pod, plan) {
                    joins.push(Edit::Join { pod, weight: zone.weight });
                } else if self.is_awaited(&pod) {
                    awaited.push(pod);
                }
            }
        }
        if awaited.is_empty() {
            return Some(joins);
        }
        plan.wait(Why::PodsNotReady { pods: awaited });
        None
    }

    /// Whether the nodes that are ready wait for this one, to join in the same change.
    fn is_awaited(&self, pod: &PodId) -> bool {
        let Some(set) = self.inputs.observed.sets.get(&pod.set) else { return true };
        if !set.ordinals().contains(&pod.ordinal) {
            // If a volume already exists, it may hold the pod up for long, so the others do not wait for it.
            return !self.inputs.observed.claims.contains_key(pod);
        }
        self.inputs.age_s(&Fact::Unjoined(pod.clone())) < JOIN_TIMEOUT_S
    }

    /// The nodes that can leave now. None does unless the data fits on those that stay or join.
    fn leaves(&self, joins: &[Edit], plan: &mut Plan) -> Vec<Edit> {
        let mut leaves = Vec::new();
        for pod in self.unwanted() {
            if self.ring.is_up(pod) {
                leaves.push(Edit::Leave { pod: pod.clone() });
            } else {
                plan.wait(Why::LeaverIsDown { pod: pod.clone() });
            }
        }
        if leaves.is_empty() {
            return leaves;
        }

        let joining = joins.iter().filter_map(|edit| if let Edit::Join { pod, .. } = edit { Some(pod) } else { None });
        let staying: Vec<&PodId> =
            self.ring.members.keys().filter(|pod| self.shape.wants(pod)).chain(joining).collect();
        let pods = room::overfilled(self.shape, self.ring, self.inputs.wanted.n, &staying);
        if pods.is_empty() {
            return leaves;
        }
        plan.wait(Why::DataWouldNotFit { pods });
        Vec::new()
    }

    fn unwanted(&self) -> impl Iterator<Item = &PodId> {
        self.ring.members.keys().filter(|pod| !self.shape.wants(pod))
    }

    /// Removes one node that can't leave by itself, because its disk is gone, if the other replicas have everything.
    /// Also ends the wait for a node that left and lost what it had to hand over.
    fn removal(&self, plan: &mut Plan) -> Option<Edit> {
        let has_nothing = |pod: &&PodId| {
            !self.inputs.observed.claims.contains_key(*pod) && !self.inputs.observed.pods.contains_key(*pod)
        };
        let given_up = self.ring.leavers.iter().filter(|pod| !self.ring.is_up(pod)).find(has_nothing);
        if let Some(pod) = given_up {
            return Some(Edit::Remove { pod: pod.clone() });
        }

        let gone = self.unwanted().find(|pod| !self.ring.is_up(pod) && self.has_no_disk(pod))?;
        if quorum::has_sources_without(self.ring, gone) {
            return Some(Edit::Remove { pod: gone.clone() });
        }
        plan.wait(Why::RemovalWouldLose { pod: gone.clone() });
        None
    }

    /// Whether a node has no disk to return with: its disk is gone for good, or no machine was found for its pod, and
    /// it never ran on its claim.
    fn has_no_disk(&self, pod: &PodId) -> bool {
        let observed = self.inputs.observed;
        let never_ran =
            observed.unbound.contains(pod) || self.ring.nodes.get(pod).is_none_or(|node| node.incarnation == 0);
        let has_no_machine = observed.pods.get(pod).is_none_or(|pod| pod.host.is_none());
        (never_ran && has_no_machine) || replacement::is_lost(self.inputs, pod) == Ok(true)
    }

    /// Plans the slot's action.
    pub fn act(&self, under: u64, plan: &mut Plan) {
        let edits = self.edits(plan);
        if edits.is_empty() {
            return;
        }
        let zones: BTreeSet<&String> =
            self.shape.zones.iter().filter(|zone| zone.count > 0).map(|zone| &zone.name).collect();
        let fewer_zones = zones.len() < self.inputs.wanted.n as usize;
        plan.act(Action::ChangeRing { version: self.ring.version, edits, fewer_zones, under });
    }

    /// Whether the slot is over. A ring change excludes other work by itself, so the slot ends once the change has
    /// begun.
    pub fn is_over(&self, slot: &DisruptionSlot) -> bool {
        let refused = self.inputs.slot_age_s(slot) > REFUSED_S;
        self.ring.change.is_some() || refused || self.edits(&mut Plan::default()).is_empty()
    }
}

/// Whether a node is up and can join on its disk. A disk that left the ring can't. If the claim still has the mark of
/// an earlier incarnation, the mark is removed first, because the claims of members have none.
pub fn may_join(observed: &Observed, ring: &RingView, pod: &PodId, plan: &mut Plan) -> bool {
    let Some(node) = ring.nodes.get(pod) else { return false };
    let Some(claim) = observed.claims.get(pod) else { return false };
    if !node.up || node.incarnation == 0 || !observed.is_ready(pod) || claim.deleting {
        return false;
    }
    if ring.is_gone(pod, node.incarnation) {
        plan.wait(Why::DiskLeft { pod: pod.clone() });
        return false;
    }
    unmark(observed, pod, plan);
    claim.mark.is_none()
}

fn unmark(observed: &Observed, pod: &PodId, plan: &mut Plan) {
    if let Some(claim) = observed.claims.get(pod).filter(|claim| claim.mark.is_some() && !claim.deleting) {
        plan.act(Action::MarkClaim { pod: pod.clone(), version: claim.version.clone(), mark: None, under: None });
    }
}
