//! Decides which change the ring needs, and whether to cancel the one that is under way (§4.9).
//!
//! All joins, leaves and new weights go into one change, so that data moves only once.

use std::collections::BTreeSet;

use crate::{
    action::{Action, Edit, Plan},
    disruption_slot::DisruptionSlot,
    memory::{Fact, Memory},
    names::PodId,
    observed::{ChangeView, Observed, RingView},
    quorum, room,
    wanted::Wanted,
    why::Why,
    zones::Shape,
};

/// How long nodes that are ready to join wait for other new nodes.
const JOIN_TIMEOUT_S: u64 = 300;
/// How long a change may be refused before other work gets a disruption slot.
const REFUSED_S: u64 = 120;

/// The inputs of these decisions.
pub struct Needs<'a> {
    /// What is wanted.
    pub wanted: &'a Wanted,
    /// What was seen.
    pub observed: &'a Observed,
    /// For how long something has been so.
    pub memory: &'a Memory,
    /// The zones, and how many nodes each is to have.
    pub shape: &'a Shape,
    /// The ring.
    pub ring: &'a RingView,
}

impl Needs<'_> {
    /// Looks after the ring change that is under way. The change is cancelled if nothing of it is wanted any more, or
    /// if it is stuck and a part of it is not wanted.
    pub fn reconcile(&self, plan: &mut Plan) {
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
        let Some(joins) = self.joins(plan) else { return Vec::new() };
        let mut edits = joins;
        if let Some(removal) = self.removal(plan) {
            edits.push(removal);
        } else {
            let leaves = self.leaves(&edits, plan);
            let stay = self.ring.members.len() + edits.len() - leaves.len();
            if leaves.is_empty() || stay >= self.ring.members.len().min(self.wanted.n as usize) {
                edits.extend(leaves);
            } else {
                plan.wait(Why::TooFewWouldStay { members: stay, n: self.wanted.n });
            }
        }
        let weighs = |(pod, weight): (&PodId, &u32)| {
            let zone = self.shape.zone(&pod.set).filter(|zone| zone.weight != *weight)?;
            self.shape.wants(pod).then(|| Edit::Reweigh { pod: pod.clone(), weight: zone.weight })
        };
        edits.extend(self.ring.members.iter().filter_map(weighs));
        edits
    }

    /// The nodes that can join now. `None`: they wait for other new nodes.
    fn joins(&self, plan: &mut Plan) -> Option<Vec<Edit>> {
        let mut joins = Vec::new();
        let mut awaited = Vec::new();
        for zone in &self.shape.zones {
            for pod in (0..zone.count).map(|ordinal| PodId::new(&zone.set, ordinal)) {
                if self.ring.members.contains_key(&pod) {
                    self.unmark(&pod, plan);
                    continue;
                }
                match self.is_new(&pod, plan) {
                    true => joins.push(Edit::Join { pod, weight: zone.weight }),
                    false if self.is_awaited(&pod) => awaited.push(pod),
                    false => {}
                }
            }
        }
        if awaited.is_empty() {
            return Some(joins);
        }
        plan.wait(Why::PodsNotReady { pods: awaited });
        None
    }

    /// Whether a node is up and can join on its disk. A disk that left the ring can't. If the claim still has the
    /// mark of an earlier incarnation, the mark is removed first, because the claims of members have none.
    fn is_new(&self, pod: &PodId, plan: &mut Plan) -> bool {
        let node = self.ring.nodes.get(pod).filter(|node| node.up && node.incarnation > 0);
        let ready = self.observed.pods.get(pod).is_some_and(|pod| pod.ready && !pod.deleting);
        let claim = self.observed.claims.get(pod).filter(|claim| !claim.deleting);
        let (Some(node), true, Some(claim)) = (node, ready, claim) else { return false };
        if self.ring.is_gone(pod, node.incarnation) {
            plan.wait(Why::DiskLeft { pod: pod.clone() });
            return false;
        }
        self.unmark(pod, plan);
        claim.mark.is_none()
    }

    fn unmark(&self, pod: &PodId, plan: &mut Plan) {
        if let Some(claim) = self.observed.claims.get(pod).filter(|claim| claim.mark.is_some() && !claim.deleting) {
            let pod = pod.clone();
            let version = claim.version.clone();
            plan.act(Action::MarkClaim { pod, version, mark: None, under: None });
        }
    }

    fn is_awaited(&self, pod: &PodId) -> bool {
        let Some(set) = self.observed.sets.get(&pod.set) else { return true };
        if pod.ordinal >= set.replicas {
            // If a volume already exists, it may hold the pod up for long, so the others do not wait for it.
            return !self.observed.claims.contains_key(pod);
        }
        self.memory.age(&Fact::Unjoined(pod.clone()), self.observed.now_s) < JOIN_TIMEOUT_S
    }

    /// The nodes that can leave now. None does unless the data fits on those that stay or join.
    fn leaves(&self, joins: &[Edit], plan: &mut Plan) -> Vec<Edit> {
        let mut leaves = Vec::new();
        for pod in self.unwanted() {
            if self.is_up(pod) {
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
        let pods = room::overfilled(self.shape, self.ring, self.wanted.n, &staying);
        if pods.is_empty() {
            return leaves;
        }
        plan.wait(Why::DataWouldNotFit { pods });
        Vec::new()
    }

    fn unwanted(&self) -> impl Iterator<Item = &PodId> {
        self.ring.members.keys().filter(|pod| !self.shape.wants(pod))
    }

    fn is_up(&self, pod: &PodId) -> bool {
        self.ring.nodes.get(pod).is_some_and(|node| node.up)
    }

    /// Removes one node that can't leave by itself, because its disk is gone, if the other replicas have everything.
    /// Also ends the wait for a node that left and lost what it had to hand over.
    fn removal(&self, plan: &mut Plan) -> Option<Edit> {
        let alone = |pod: &&PodId| !self.observed.claims.contains_key(*pod) && !self.observed.pods.contains_key(*pod);
        let given_up = self.ring.leavers.iter().filter(|pod| !self.is_up(pod)).find(alone);
        if let Some(pod) = given_up {
            return Some(Edit::Remove { pod: pod.clone() });
        }
        let gone = self.unwanted().find(|pod| !self.is_up(pod) && self.has_no_disk(pod))?;
        if quorum::has_sources_without(self.ring, gone) {
            return Some(Edit::Remove { pod: gone.clone() });
        }
        plan.wait(Why::RemovalWouldLose { pod: gone.clone() });
        None
    }

    /// Whether a node has no disk to return with: its disk is gone for good, or the node never ran and no machine was
    /// found for it.
    fn has_no_disk(&self, pod: &PodId) -> bool {
        let never_ran = self.ring.nodes.get(pod).is_none_or(|node| node.incarnation == 0)
            && self.observed.pods.get(pod).is_none_or(|pod| pod.host.is_none());
        never_ran || crate::replacement::is_lost(self.wanted, self.observed, self.memory, pod).is_ok_and(|lost| lost)
    }

    /// Plans the slot's action.
    pub fn act(&self, under: u64, plan: &mut Plan) {
        let edits = self.edits(plan);
        if edits.is_empty() {
            return;
        }
        let zones: BTreeSet<&String> =
            self.shape.zones.iter().filter(|zone| zone.count > 0).map(|zone| &zone.name).collect();
        let fewer_zones = zones.len() < self.wanted.n as usize;
        plan.act(Action::ChangeRing { version: self.ring.version, edits, fewer_zones, under });
    }

    /// Whether the slot is over. A ring change excludes other work by itself, so the slot ends once the change has
    /// begun.
    pub fn is_over(&self, slot: &DisruptionSlot) -> bool {
        let refused = self.memory.age(&Fact::Slot(slot.id), self.observed.now_s) > REFUSED_S;
        self.ring.change.is_some() || refused || self.edits(&mut Plan::default()).is_empty()
    }
}
