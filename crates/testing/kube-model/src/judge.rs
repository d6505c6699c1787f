//! What must always hold. Each disruptive write is checked against the true state of the cluster, not against what
//! the operator saw.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_operator_planner::{
    Action, Edit, Observed, PodId, Wanted,
    disruption_slot::{NOTICED_S, VALID_S},
};

use crate::{Harm, Store, World};

/// A node that came up less than this many seconds ago was still down in the operator's view. Nodes that are down
/// may restart whatever else is broken.
const SEEN_S: u64 = VALID_S + NOTICED_S;

/// If a node failed by accident less than this many seconds ago, the operator may not have known, and is not blamed.
const GRACE_S: u64 = 60;

impl<S: Store> World<S> {
    fn fail(&self, harm: Harm, what: &str) {
        let last = self.log.len().saturating_sub(60);
        let report = format!("seed {}, second {}: {what}\n{}", self.seed, self.now, self.log[last..].join("\n"));
        self.nodes.harmed(harm, report);
    }

    /// Whether the operator may still take a running node for down. See [`SEEN_S`].
    fn came_up_unseen(&self, pod: &PodId) -> bool {
        self.up_since.get(pod).is_some_and(|since| self.now < since + SEEN_S)
    }

    /// Whether the operator may not know yet that a node has failed. See [`GRACE_S`].
    fn failed_unseen(&self, pod: &PodId) -> bool {
        self.fell.get(pod).is_some_and(|since| self.now < since + GRACE_S)
    }

    /// Checks a pod that is stopped on purpose: no range may lose its quorum by it.
    pub fn judge_disruption(&self, pod: &PodId) {
        if !self.nodes.serves(pod) || self.came_up_unseen(pod) {
            return;
        }
        for replicas in self.nodes.replicas().iter().filter(|replicas| replicas.contains(pod)) {
            let others = replicas.iter().filter(|replica| *replica != pod);
            let serving = others.filter(|other| self.nodes.serves(other) || self.failed_unseen(other)).count();
            let needed = (self.nodes.quorum() as usize).min(replicas.len() - 1);
            if serving < needed {
                self.fail(Harm::Disruption, &format!("{pod} is stopped, and of {replicas:?} only {serving} serve"));
            }
        }
    }

    /// Checks a healthy pod that is stopped for a restart: a machine must take the pod that comes after it. A pod that
    /// the ring does not involve may have to make room first.
    pub fn judge_restart(&self, pod: &PodId) {
        let kube = &self.kube;
        let Some(set) = kube.sets.get(&pod.set).filter(|set| set.ordinals().contains(&pod.ordinal)) else { return };
        let keeps_disk = kube.claims.get(pod).is_some_and(|claim| !claim.deleting);
        if !keeps_disk || !self.nodes.concerns(pod) || !self.nodes.serves(pod) || self.came_up_unseen(pod) {
            return;
        }
        let former = set.status.present.as_ref().filter(|_| pod.ordinal < set.first_updated());
        let template = former.unwrap_or(&set.template);
        let stays = |other: &PodId| other != pod && self.nodes.concerns(other);
        if !kube.suitable_hosts(pod, template).iter().any(|host| kube.is_open(host) && kube.has_room(host, stays)) {
            self.fail(Harm::Disruption, &format!("{pod} is stopped, and no machine takes it with {template}"));
        }
    }

    /// Checks the leaves of a plan by the spec that it was made for: no zone may get smaller than that wants it. So a
    /// node that moves leaves only together with its successor's join, or after it.
    pub(crate) fn judge_leaves(&self, spec: &Wanted, observed: &Observed, actions: &[Action]) {
        let Some(ring) = &observed.ring else { return };
        for action in actions {
            let Action::ChangeRing { edits, .. } = action else { continue };
            for (set, wanted) in self.wanted_counts(spec) {
                let before = ring.members.keys().filter(|pod| pod.set == set).count();
                let joins = edits.iter().filter(|edit| matches!(edit, Edit::Join { pod, .. } if pod.set == set));
                let leaves = edits.iter().filter(|edit| matches!(edit, Edit::Leave { pod } if pod.set == set));
                let after = before + joins.count() - leaves.count();
                if after < before.min(wanted as usize) {
                    self.fail(Harm::Departure, &format!("{edits:?} leaves {after} of {wanted} nodes in {set}"));
                }
            }
        }
    }

    /// Checks a pod that is removed for good: the ring must not involve it any more.
    pub fn judge_departure(&self, pod: &PodId) {
        if self.nodes.concerns(pod) {
            self.fail(Harm::Departure, &format!("{pod} goes and is in the ring"));
        }
    }

    /// Checks a disk that is deleted: everything that its node is responsible for must be elsewhere. A joining node
    /// is no replica yet, and thus responsible for nothing.
    pub fn judge_deletion(&self, pod: &PodId) {
        if self.nodes.hands_over(pod) && self.nodes.is_up(pod) {
            self.fail(Harm::Departure, &format!("the disk of {pod} is deleted, and it hands over"));
        }
        self.judge_lost_vote(pod);
        for (partition, replicas) in
            self.nodes.replicas().iter().enumerate().filter(|(_, replicas)| replicas.contains(pod))
        {
            let others = replicas.iter().filter(|replica| *replica != pod && self.disk_has(replica, partition)).count();
            if others < (self.nodes.sources() as usize).min(replicas.len() - 1).max(1) {
                let what = format!("the disk of {pod} is deleted, and only {others} others have partition {partition}");
                self.fail(Harm::Departure, &what);
            }
        }
    }

    /// Checks that the ring keeps a majority without the disk of a running voter.
    fn judge_lost_vote(&self, pod: &PodId) {
        let voters = self.nodes.voters();
        if !voters.contains(pod) || !self.nodes.is_up(pod) || self.came_up_unseen(pod) {
            return;
        }
        let others = voters.iter().filter(|other| *other != pod);
        let left = others.filter(|other| self.nodes.is_up(other) || self.failed_unseen(other)).count();
        if 2 * left <= voters.len() {
            self.fail(Harm::Disruption, &format!("the disk of {pod} is deleted, and of {voters:?} only {left} vote"));
        }
    }

    /// Whether a pod's disk has everything of a partition, and is not being deleted.
    pub fn disk_has(&self, pod: &PodId, partition: usize) -> bool {
        let claim = self.kube.claims.get(pod).filter(|claim| !claim.deleting);
        claim.is_some_and(|claim| self.nodes.is_complete(pod, &claim.uid, partition))
    }

    /// Checks that each partition is complete on at least one disk.
    pub fn judge_data(&self) {
        for (partition, replicas) in self.nodes.replicas().iter().enumerate() {
            let started = replicas.iter().any(|pod| self.nodes.has_run(pod));
            if started && !replicas.iter().any(|pod| self.disk_has(pod, partition)) {
                self.fail(Harm::Departure, &format!("nobody of {replicas:?} has partition {partition}"));
            }
        }
    }

    /// How many nodes a spec wants in each StatefulSet: the same number in each, with one more in the first ones.
    fn wanted_counts(&self, spec: &Wanted) -> BTreeMap<String, u32> {
        let named = spec.zones.as_ref().map(|zones| zones.iter().map(|zone| zone.name.clone()).collect());
        let names: Vec<String> = named.unwrap_or_else(|| self.kube.zones.clone());
        let mut counts = BTreeMap::new();
        for name in names.iter().cycle().take(spec.replicas as usize) {
            *counts.entry(format!("c-{name}")).or_default() += 1;
        }
        counts
    }

    /// The pods that are wanted. Each StatefulSet says where its numbers begin.
    fn wanted_pods(&self) -> BTreeSet<PodId> {
        let mut pods = BTreeSet::new();
        for (set, count) in self.wanted_counts(&self.wanted) {
            let start = self.kube.sets.get(&set).map_or(0, |set| set.start);
            pods.extend(PodId::each(&set, start..start + count));
        }
        pods
    }

    /// Whether everything is as the spec wants it.
    ///
    /// # Errors
    /// What is not.
    pub fn is_settled(&self) -> Result<(), String> {
        let Wanted { replicas, template, storage, .. } = &self.wanted;
        let kube = &self.kube;
        let unsettled = |what: &str| Err(what.to_owned());
        if kube.slot.current.is_some() || !self.nodes.is_quiet() {
            return unsettled("a turn, a change, or somebody hands over");
        }
        let members = self.nodes.members();
        let wanted_pods = self.wanted_pods();
        if !members.iter().eq(&wanted_pods) || !kube.pods.keys().eq(&wanted_pods) {
            return Err(format!("{wanted_pods:?} are wanted, members {members:?}, pods {:?}", kube.pods.keys()));
        }
        if kube.sets.values().map(|set| set.replicas).sum::<u32>() != *replicas {
            return unsettled("a StatefulSet has more pods than are wanted");
        }
        if kube.pods.values().any(|pod| !pod.ready || pod.template != *template) {
            return unsettled("a pod is not ready, or of an old template");
        }
        if members.iter().any(|pod| !self.nodes.serves(pod)) {
            return unsettled("a node is not whole");
        }
        if kube.sets.values().any(|set| set.storage_bytes < storage.size_bytes) {
            return unsettled("a StatefulSet has small claims");
        }
        let claims = || members.iter().map(|pod| kube.claims.get(pod));
        if claims().any(|claim| claim.is_none_or(|claim| claim.size_bytes < storage.size_bytes || claim.mark.is_some()))
        {
            return unsettled("a small claim, or one that is marked");
        }
        for (pod, claim) in members.iter().zip(claims().flatten()) {
            let is_too_large = storage.max_bytes.is_some_and(|max_bytes| claim.size_bytes > max_bytes);
            let is_asked_to_move = self.wanted.maintenance.moves.get(pod) == Some(&claim.uid);
            if is_too_large || is_asked_to_move || (storage.class.is_some() && claim.class != storage.class) {
                return Err(format!("{pod} has not moved"));
            }
        }
        if kube.sets.values().any(|set| set.replicas > 0 && set.class != storage.class) {
            return unsettled("a StatefulSet has claims of another class");
        }
        Ok(())
    }
}
