//! The objects in the API server, and the scheduler, kubelets and controllers that act on them, as far as a store's
//! pods need them. StatefulSets and their controller are in `sets`.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_operator_planner::{Founders, HostView, Mark, PodId, Uid, Version, disruption_slot::SlotRecord};
use dynamo_test_support::random::SeededRng;

use crate::sets::Set;

/// The objects of one Kubernetes cluster.
#[derive(Debug, Clone, Default)]
pub struct Kube {
    /// The last uid or version that was given out.
    last: u64,
    /// The members of the first ring.
    pub founders: Option<Founders>,
    /// The zones that the resource's status records.
    pub zones: Vec<String>,
    /// StatefulSets.
    pub sets: BTreeMap<String, Set>,
    /// Pods.
    pub pods: BTreeMap<PodId, Pod>,
    /// Claims, by the pods that they are for.
    pub claims: BTreeMap<PodId, Claim>,
    /// The record of the disruption slot.
    pub slot: SlotRecord,
    /// The disruption budget's `minAvailable`.
    pub budget: Option<u32>,
    /// The incarnations that left, as the nodes' configuration lists them.
    pub retired: BTreeMap<PodId, u64>,
    /// Machines.
    pub hosts: BTreeMap<String, HostView>,
    /// The machines of each pool.
    pub pools: BTreeMap<String, BTreeSet<String>>,
    /// For how many pods each machine has room. `None`: for all.
    pub pods_per_host: Option<usize>,
    /// Storage classes that do not exist.
    pub missing_classes: BTreeSet<String>,
    /// Whether the storage classes forbid resizing.
    pub cannot_expand: bool,
    /// How many seconds a resize takes.
    pub resize_s: u64,
    /// StatefulSets whose pods may run in any zone.
    pub anywhere: BTreeSet<String>,
    /// Pods whose process was killed for lack of memory since the pod was created.
    pub out_of_memory: BTreeSet<PodId>,
}

/// A pod.
#[derive(Debug, Clone)]
pub struct Pod {
    /// Differs from that of an earlier pod with the same name.
    pub uid: Uid,
    /// The uid of the StatefulSet that owns it. `None`: that StatefulSet was deleted without the pod, and no other
    /// has taken it over.
    pub owner: Option<Uid>,
    /// The zone in which the pod is to run.
    pub zone: String,
    /// The template that it was created from.
    pub template: String,
    /// The machine that the pod is scheduled on, if any.
    pub host: Option<String>,
    /// When its process can be up. `None`: it has no machine yet, or is being deleted.
    pub up_at: Option<u64>,
    /// Whether its process was ever up. Its phase is Pending before, and Running from then on.
    pub ran: bool,
    /// Whether its process runs.
    pub ready: bool,
    /// When its deletion ends, if it is being deleted.
    pub gone_at: Option<u64>,
}

/// A claim on a volume.
#[derive(Debug, Clone)]
pub struct Claim {
    /// Differs from that of an earlier claim with the same name.
    pub uid: Uid,
    /// Stands for Kubernetes' `resourceVersion`.
    pub version: Version,
    /// The size that it asks for.
    pub size_bytes: u64,
    /// The size that its volume has.
    pub capacity_bytes: u64,
    /// When its volume has the size that it asks for.
    pub resized_at: u64,
    /// Its storage class.
    pub class: Option<String>,
    /// Why its disk is not needed any more.
    pub mark: Option<Mark>,
    /// Whether it is being deleted.
    pub deleting: bool,
    /// Whether something else uses it. It is not deleted as long as that is so.
    pub held: bool,
    /// The machine that its volume is on, or was last attached to.
    pub host: Option<String>,
}

/// What controllers and kubelets did in one step.
#[derive(Debug, Clone, Default)]
pub struct Done {
    /// Pods that a controller began to delete.
    pub deleted: Vec<PodId>,
    /// Pods whose processes may start now.
    pub started: Vec<PodId>,
    /// Disks that were deleted.
    pub disks_gone: Vec<Uid>,
}

impl Pod {
    /// Marks the process as up.
    pub fn comes_up(&mut self) {
        self.ran = true;
        self.ready = true;
    }
}

impl Kube {
    /// A new uid or version.
    pub fn fresh(&mut self) -> String {
        self.last += 1;
        self.last.to_string()
    }

    /// Creates a claim, which has no volume yet.
    pub(crate) fn create_claim(&mut self, pod: &PodId, size_bytes: u64, class: Option<String>) {
        let claim = Claim {
            uid: self.fresh(),
            version: self.fresh(),
            size_bytes,
            capacity_bytes: 0,
            resized_at: 0,
            class,
            mark: None,
            deleting: false,
            held: false,
            host: None,
        };
        self.claims.insert(pod.clone(), claim);
    }

    /// Whether a machine is gone for good.
    pub fn is_gone(&self, host: &str) -> bool {
        self.hosts.get(host).is_none_or(|host| host.out_of_service)
    }

    /// Begins to delete a pod. How long that takes is random. A pod without a machine is gone at once.
    pub fn delete_pod(&mut self, pod: &PodId, now: u64, rng: &mut SeededRng) {
        let duration_s = 1 + rng.below(3);
        if self.pods.get(pod).is_some_and(|pod| pod.host.is_none()) {
            self.pods.remove(pod);
        } else if let Some(pod) = self.pods.get_mut(pod).filter(|pod| pod.gone_at.is_none()) {
            pod.gone_at = Some(now + duration_s);
            pod.ready = false;
            pod.up_at = None;
        }
    }

    /// Runs one step of everything except the operator and the nodes themselves.
    pub fn step(&mut self, now: u64, rng: &mut SeededRng) -> Done {
        let mut done = Done::default();
        let sets: Vec<String> = self.sets.keys().cloned().collect();
        for set in sets {
            if rng.percent(80) {
                self.reconcile_set(&set, now, rng, &mut done);
            }
        }
        self.collect(now, &mut done);
        self.schedule(now, rng, &mut done);
        for claim in self.claims.values_mut().filter(|claim| claim.host.is_some() && claim.resized_at <= now) {
            claim.capacity_bytes = claim.size_bytes;
        }
        done
    }

    /// Removes pods whose deletion has ended, and claims that are being deleted and not in use.
    fn collect(&mut self, now: u64, done: &mut Done) {
        self.pods.retain(|_, pod| pod.gone_at.is_none_or(|gone| gone > now));
        self.out_of_memory.retain(|pod| self.pods.contains_key(pod));
        let used: Vec<PodId> =
            self.pods.iter().filter(|(_, pod)| pod.host.is_some()).map(|(pod, _)| pod.clone()).collect();
        let is_removed = |pod: &PodId, claim: &Claim| claim.deleting && !claim.held && !used.contains(pod);
        done.disks_gone.extend(
            self.claims.iter().filter(|(pod, claim)| is_removed(pod, claim)).map(|(_, claim)| claim.uid.clone()),
        );
        self.claims.retain(|pod, claim| !is_removed(pod, claim));
    }

    /// Whether no pod of this StatefulSet has ever had a machine or a volume.
    pub fn never_ran(&self, set: &str) -> bool {
        let pods = self.pods.iter().filter(|(pod, _)| pod.set == set).all(|(_, pod)| pod.host.is_none());
        pods && self.claims.iter().filter(|(pod, _)| pod.set == set).all(|(_, claim)| claim.host.is_none())
    }

    /// The pods whose volumes are outside of their zone, if the StatefulSet's pods may run in any zone.
    pub fn elsewhere(&self, set: &str) -> impl Iterator<Item = &PodId> {
        let zone = if self.anywhere.contains(set) { self.sets.get(set).map(|set| &set.zone) } else { None };
        let is_outside = move |claim: &Claim| {
            let host = claim.host.as_ref().and_then(|host| self.hosts.get(host));
            host.is_some_and(|host| zone.is_some_and(|zone| host.zone.as_ref() != Some(zone)))
        };
        self.claims.iter().filter(move |(pod, claim)| pod.set == set && is_outside(claim)).map(|(pod, _)| pod)
    }

    /// Gives waiting pods a machine. A new volume is made there.
    fn schedule(&mut self, now: u64, rng: &mut SeededRng, done: &mut Done) {
        let waiting: Vec<PodId> = self
            .pods
            .iter()
            .filter(|(_, pod)| pod.host.is_none() && pod.gone_at.is_none())
            .map(|(pod, _)| pod.clone())
            .collect();
        for pod in waiting {
            let Some(claim) = self.claims.get(&pod).filter(|claim| !claim.deleting) else { continue };
            let hosts = self.suitable_hosts(&pod, &self.pods[&pod].template).into_iter();
            let hosts: Vec<String> =
                hosts.filter(|host| self.is_open(host) && self.has_room(host, |_| true)).cloned().collect();
            let host = if claim.host.is_some() && claim.is_local() { hosts.first().cloned() } else { rng.pick(&hosts) };
            let Some(host) = host else { continue };
            self.claims.get_mut(&pod).expect("it is there").host = Some(host.clone());
            let view = self.pods.get_mut(&pod).expect("it is there");
            view.host = Some(host);
            view.up_at = Some(now + 1 + rng.below(4));
        }

        // The kubelets start the processes that are due. With a bad template none comes up.
        for (pod, view) in &self.pods {
            if view.up_at.is_some_and(|at| at <= now) && !view.ready && !view.template.starts_with("bad") {
                done.started.push(pod.clone());
            }
        }
    }
}
