//! StatefulSets and their controller. The model behaves like the real controller with podManagementPolicy Parallel,
//! RollingUpdate with a partition, and both retention policies Retain. `tests/kubernetes` runs the same acts on both
//! and compares them.
//!
//! - The pods have `replicas` numbers from `start` on, and the partition counts from there. Others are deleted at once.
//! - New pods below the partition are created from the current revision, and those above it from the update revision.
//! - Outdated pods above the partition are recreated one at a time from the top, each only when all above it are
//!   ready.
//! - The update revision becomes the current one once all pods have it and are ready.
//! - If a pod can't be created, because its claim is still being deleted or another pod has its name, no later pod is
//!   created either. Nothing is scaled down or rolled then.
//!
//! It does not model pods that failed or were evicted, minReadySeconds, or other policies. A revision is represented
//! by its template.

use std::{collections::BTreeMap, ops::Range};

use dynamo_operator_planner::{PARKED, PodId, SetView, Uid, Version};

use crate::{
    SeededRng,
    kube::{Done, Kube, Pod},
};

/// A StatefulSet.
#[derive(Debug, Clone)]
pub struct Set {
    /// Differs from that of an earlier set with the same name.
    pub uid: Uid,
    /// Its version. It changes with each write, also with those of the controller.
    pub version: Version,
    /// The generation of its spec. It grows with each edit that changes anything.
    pub generation: u64,
    /// The zone of the set's pods.
    pub zone: String,
    /// The number of its first pod.
    pub start: u32,
    /// How many pods it should have.
    pub replicas: u32,
    /// Its partition: so many pods from the first on restart from the current revision.
    pub partition: u32,
    /// The template of the update revision.
    pub template: String,
    /// The size in its claim template.
    pub storage_bytes: u64,
    /// The storage class in its claim template.
    pub class: Option<String>,
    /// The controller's report.
    pub status: SetStatus,
}

/// What the controller reports on a StatefulSet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SetStatus {
    /// The generation that the controller has seen.
    pub generation: u64,
    /// The number of pods, including those that are being deleted.
    pub replicas: u32,
    /// The number of ready pods.
    pub ready: u32,
    /// The number of pods of the update revision that are not being deleted.
    pub updated: u32,
    /// The template of the current revision. `None`: the controller has not reconciled it yet.
    pub present: Option<String>,
}

impl Set {
    /// Whether the controller reports the update revision as the current one. It does so at once for a new
    /// StatefulSet, whatever pods that takes over.
    pub fn rolled(&self) -> bool {
        self.status.generation >= self.generation && self.status.present.as_ref() == Some(&self.template)
    }

    /// The numbers of its pods.
    pub fn ordinals(&self) -> Range<u32> {
        self.start..self.start + self.replicas
    }

    /// The number of the lowest pod that gets the update revision.
    pub fn first_updated(&self) -> u32 {
        SetView::partition_from_spec(self.start, self.partition)
    }

    /// Sets the numbers of its pods, and the lowest one that gets the update revision.
    pub(crate) fn scale(&mut self, to: &Range<u32>, first_updated: u32) {
        self.start = to.start;
        self.replicas = to.len() as u32;
        self.partition = SetView::partition_for_spec(to.start, first_updated);
    }

    fn spec(&self) -> (Range<u32>, u32, &str) {
        (self.ordinals(), self.partition, &self.template)
    }
}

impl Kube {
    /// Creates a StatefulSet with a parked partition. Returns false if one of this name exists.
    pub fn create_set(&mut self, name: &str, zone: &str, pods: Range<u32>, template: &str, storage_bytes: u64) -> bool {
        if self.sets.contains_key(name) {
            return false;
        }
        let created = Set {
            uid: self.fresh(),
            version: self.fresh(),
            generation: 1,
            zone: zone.to_owned(),
            start: pods.start,
            replicas: pods.len() as u32,
            partition: PARKED,
            template: template.to_owned(),
            storage_bytes,
            class: None,
            status: SetStatus::default(),
        };
        self.sets.insert(name.to_owned(), created);
        true
    }

    /// Edits replicas, partition or template of a StatefulSet, if it exists.
    pub fn edit_set(&mut self, name: &str, edit: impl FnOnce(&mut Set)) {
        let fresh = self.fresh();
        let Some(set) = self.sets.get_mut(name) else { return };
        let before = set.clone();
        edit(set);
        if set.spec() != before.spec() {
            set.generation += 1;
            set.version = fresh;
        }
    }

    /// Deletes a StatefulSet, if it exists. Its pods are orphaned, or deleted with it. Claims stay.
    pub fn delete_set(&mut self, name: &str, orphan: bool, now: u64, rng: &mut SeededRng) {
        let Some(set) = self.sets.remove(name) else { return };
        for pod in self.owned(&set.uid).into_keys() {
            if orphan {
                self.pods.get_mut(&pod).expect("it is there").owner = None;
            } else {
                self.delete_pod(&pod, now, rng);
            }
        }
    }

    fn owned(&self, set: &Uid) -> BTreeMap<PodId, Pod> {
        let ours = self.pods.iter().filter(|(_, pod)| pod.owner.as_ref() == Some(set));
        ours.map(|(pod, view)| (pod.clone(), view.clone())).collect()
    }

    /// Runs one reconcile of the controller at one StatefulSet.
    pub(crate) fn reconcile_set(&mut self, name: &str, now: u64, rng: &mut SeededRng, done: &mut Done) {
        let set = self.sets[name].clone();
        self.adopt(name, &set.uid);
        let found = self.owned(&set.uid);
        let present = set.status.present.clone().unwrap_or_else(|| set.template.clone());
        if self.create_pods(name, &set, &present) {
            let too_many =
                found.iter().filter(|(pod, view)| !set.ordinals().contains(&pod.ordinal) && view.gone_at.is_none());
            for (pod, _) in too_many {
                self.stop_pod(pod, now, rng, done);
            }
            self.roll(name, &set, now, rng, done);
        }
        self.update_status(name, &set, &found, present);
    }

    fn stop_pod(&mut self, pod: &PodId, now: u64, rng: &mut SeededRng, done: &mut Done) {
        done.deleted.push(pod.clone());
        self.delete_pod(pod, now, rng);
    }

    /// Takes over pods of the StatefulSet's name that have no owner, unless they are being deleted.
    fn adopt(&mut self, name: &str, uid: &Uid) {
        let orphans = self.pods.iter_mut().filter(|(pod, view)| pod.set == name && view.owner.is_none());
        for (_, view) in orphans.filter(|(_, view)| view.gone_at.is_none()) {
            view.owner = Some(uid.clone());
        }
    }

    /// Creates missing pods: one first, then twice as many each time. Returns false if one can't be created. The pods
    /// after that batch are not tried then.
    fn create_pods(&mut self, name: &str, set: &Set, present: &str) -> bool {
        let Range { start: mut next, end } = set.ordinals();
        let mut at_once = 1;
        while next < end {
            let batch = next..(next + at_once).min(end);
            next = batch.end;
            at_once *= 2;
            let failed = batch.filter(|ordinal| !self.ensure_pod(PodId::new(name, *ordinal), set, present)).count();
            if failed > 0 {
                return false;
            }
        }
        true
    }

    /// Makes sure that a pod exists, and also its claim if the pod never ran. Returns false if that is not possible.
    fn ensure_pod(&mut self, pod: PodId, set: &Set, present: &str) -> bool {
        let existing = self.pods.get(&pod);
        let exists = existing.is_some();
        let is_ours = existing.is_some_and(|view| view.owner.as_ref() == Some(&set.uid));
        if is_ours && existing.is_some_and(|view| view.ran) {
            return true;
        }

        match self.claims.get(&pod) {
            Some(claim) if claim.deleting => return false,
            Some(_) => {}
            None => self.create_claim(&pod, set.storage_bytes, set.class.clone()),
        }
        if exists {
            return is_ours;
        }

        let template = if pod.ordinal < set.first_updated() { present } else { &set.template };
        let created = Pod {
            uid: self.fresh(),
            owner: Some(set.uid.clone()),
            zone: set.zone.clone(),
            template: template.to_owned(),
            host: None,
            up_at: None,
            ran: false,
            ready: false,
            gone_at: None,
        };
        self.pods.insert(pod, created);
        true
    }

    /// Deletes the highest outdated pod from the partition on, if all pods above it are ready.
    fn roll(&mut self, name: &str, set: &Set, now: u64, rng: &mut SeededRng, done: &mut Done) {
        for ordinal in (set.first_updated()..set.ordinals().end).rev() {
            let pod = PodId::new(name, ordinal);
            let view = &self.pods[&pod];
            if view.template != set.template && view.gone_at.is_none() {
                return self.stop_pod(&pod, now, rng, done);
            }
            if !view.ready || view.gone_at.is_some() {
                return;
            }
        }
    }

    /// Updates the status from the pods that were found. The controller sees its own changes only at the next
    /// reconcile.
    fn update_status(&mut self, name: &str, set: &Set, found: &BTreeMap<PodId, Pod>, present: String) {
        let count = |holds: &dyn Fn(&Pod) -> bool| found.values().filter(|pod| holds(pod)).count() as u32;
        let replicas = count(&|_| true);
        let ready = count(&|pod| pod.ready);
        let updated = count(&|pod| pod.template == set.template && pod.gone_at.is_none());
        // The controller compares only numbers, not which pods they are.
        let complete = [replicas, ready, updated] == [set.replicas; 3];
        let present = Some(if complete { set.template.clone() } else { present });
        let status = SetStatus { generation: set.generation, replicas, ready, updated, present };
        if status != set.status {
            let fresh = self.fresh();
            let set = self.sets.get_mut(name).expect("it is there");
            set.status = status;
            set.version = fresh;
        }
    }
}
