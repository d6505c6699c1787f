//! Faults and manual changes. They never destroy more disks at once than a store with N replicas can survive.

use dynamo_operator_planner::{HostView, PARKED, PodId, Reclaim};

use crate::{NETWORK, OperatorFaults, Store, World, in_pool, pool_of, zones};

impl<S: Store> World<S> {
    /// Edits the spec at random.
    pub fn edit(&mut self) {
        let n = u64::from(self.wanted.n);
        match self.rng.below(8) {
            0..=3 => self.wanted.replicas = (n + self.rng.below(10 - n)) as u32,
            4 => {
                let named = self.rng.pick(&["abc", "ab", "abcd", "bcd", "cab"]).expect("some");
                self.wanted.zones = Some(zones(named));
            }
            5 => {
                let template = self.rng.pick(&["one", "two", "three", "bad", "bad-too"]).expect("some");
                self.roll(template);
            }
            6 => {
                let storage = &mut self.wanted.storage;
                storage.size_bytes += 1;
                storage.max_bytes = storage.max_bytes.map(|max_bytes| max_bytes.max(storage.size_bytes));
            }
            _ => {
                let policy = &mut self.wanted.storage.on_scale_down;
                *policy = if *policy == Reclaim::Delete { Reclaim::Retain } else { Reclaim::Delete };
            }
        }
        let line = format!("{:>5} spec: {:?}", self.now, self.wanted);
        self.log.push(line);
    }

    /// Asks for another template, in the same pool.
    pub fn roll(&mut self, template: &str) {
        let in_same_pool = pool_of(&self.wanted.template).map(|pool| in_pool(template, pool));
        self.wanted.template = in_same_pool.unwrap_or_else(|| template.to_owned());
    }

    /// Asks at random for another pool, another class, smaller volumes, or the move of one node. The pool and the class
    /// `missing` are meant not to exist. [`World::calm`] corrects them.
    pub fn edit_placement(&mut self) {
        match self.rng.below(7) {
            0..=2 => {
                let pool = self.rng.pick(&["blue", "green", "missing"]).expect("some");
                self.wanted.template = in_pool(&self.wanted.template, pool);
            }
            3 | 4 => {
                let class = self.rng.pick(&["fast", NETWORK, "missing"]).expect("some");
                self.wanted.storage.class = Some(class.to_owned());
            }
            5 => {
                self.wanted.storage.size_bytes = 1;
                self.wanted.storage.max_bytes = Some(1);
            }
            _ => {
                let claims =
                    Vec::from_iter(self.kube.claims.iter().map(|(pod, claim)| (pod.clone(), claim.uid.clone())));
                self.wanted.maintenance.moves.extend(self.rng.pick(&claims));
            }
        }
        let line = format!("{:>5} spec: {:?}", self.now, self.wanted);
        self.log.push(line);
    }

    /// Does what a person is told to do for a member that is down where the spec excludes it: gives its machine the
    /// labels of the wanted pool.
    pub fn admit_stranded_pods(&mut self) {
        let Some(pool) = pool_of(&self.wanted.template) else { return };
        let down = self.nodes.members().into_iter().filter(|pod| !self.nodes.is_up(pod));
        let hosts: Vec<String> = down.filter_map(|pod| self.kube.claims.get(&pod)?.host.clone()).collect();
        self.log.push(format!("{:>5} {hosts:?} are added to {pool}", self.now));
        self.kube.pools.entry(pool.to_owned()).or_default().extend(hosts);
    }

    /// Lets a random accident happen.
    pub fn random_accident(&mut self) {
        let pods: Vec<PodId> = self.kube.pods.keys().cloned().collect();
        let Some(pod) = self.rng.pick(&pods) else { return };
        let kind = self.rng.below(8);
        let line = format!("{:>5} misfortune {kind} of {pod}", self.now);
        self.log.push(line);
        match kind {
            0 | 1 => self.kill(&pod),
            2 => {
                // The process does not come up for a while.
                self.held.insert(pod.clone(), self.now + 20 + self.rng.below(60));
                self.kill(&pod);
            }
            3 if self.rng.percent(30) => {
                for pod in &pods {
                    self.kill(pod);
                }
            }
            4 if self.may_lose_a_disk(&pod) => {
                // A user runs `kubectl delete pvc`, and may delete the pod as well.
                self.kube.claims.get_mut(&pod).expect("it is there").deleting = true;
                if self.rng.percent(50) {
                    self.kill(&pod);
                }
            }
            5 if self.may_lose_a_disk(&pod) => self.lose_machine(&pod),
            6 => self.scale_by_hand(&pod),
            7 => self.edit_by_hand(&pod),
            _ => {}
        }
    }

    /// Deletes a pod without any plan.
    pub fn kill(&mut self, pod: &PodId) {
        if self.nodes.is_up(pod) {
            self.fell.insert(pod.clone(), self.now);
        }
        self.kube.delete_pod(pod, self.now, &mut self.rng);
        self.nodes.stop(pod, self.now);
    }

    /// Whether a disk may be lost now: every partition is complete everywhere, and no other disk is being given up.
    pub fn may_lose_a_disk(&self, pod: &PodId) -> bool {
        let claims = &self.kube.claims;
        let Some(host) = claims.get(pod).and_then(|claim| claim.host.as_ref()) else { return false };
        // The loss of the machine must take no other disk with it.
        let is_alone_on_host = claims.values().filter(|claim| claim.host.as_ref() == Some(host)).count() == 1;
        let can_be_refilled = self.nodes.sources() < self.wanted.n;
        let is_quiet = self.kube.slot.current.is_none() && claims.values().all(|claim| !claim.deleting);
        let is_complete =
            |(partition, replicas): (usize, &Vec<PodId>)| replicas.iter().all(|pod| self.disk_has(pod, partition));

        can_be_refilled
            && is_quiet
            && is_alone_on_host
            && self.no_machine_is_gone()
            && self.nodes.replicas().iter().enumerate().all(is_complete)
    }

    fn no_machine_is_gone(&self) -> bool {
        self.kube.hosts.values().all(|host| !host.out_of_service)
    }

    /// Takes a pod's machine away for good. A person says so by the out-of-service taint.
    pub fn lose_machine(&mut self, pod: &PodId) {
        let Some(host) = self.kube.claims[pod].host.clone() else { return };
        self.kube.hosts.get_mut(&host).expect("it is there").out_of_service = true;
        self.kill(pod);
    }

    /// Deletes all machines of a zone. The volumes on them are lost.
    pub fn lose_zone(&mut self, zone: &str) {
        self.kube.hosts.retain(|_, host| host.zone.as_deref() != Some(zone));
        let set = format!("{}-{zone}", self.wanted.cluster);
        for pod in Vec::from_iter(self.kube.pods.keys().filter(|pod| pod.set == set).cloned()) {
            self.kill(&pod);
        }
    }

    /// Gives a zone three new machines.
    pub fn add_machines(&mut self, zone: &str) {
        for number in 0..3 {
            let host = HostView { zone: Some(zone.to_owned()), ..HostView::default() };
            self.kube.hosts.insert(format!("{zone}{number}-{}", self.now), host);
        }
    }

    /// A user runs `kubectl scale statefulset` and ignores the ring.
    pub fn scale_by_hand(&mut self, pod: &PodId) {
        let Some(replicas) = self.kube.sets.get(&pod.set).map(|set| set.replicas.saturating_sub(1)) else { return };
        self.kube.edit_set(&pod.set, |set| set.replicas = replicas);
        let pod = PodId::new(&pod.set, self.kube.sets[&pod.set].ordinals().end);
        self.kill(&pod);
    }

    /// A user edits the image in a StatefulSet.
    pub fn edit_by_hand(&mut self, pod: &PodId) {
        if self.kube.sets.get(&pod.set).is_some_and(|set| set.partition == PARKED) {
            self.kube.edit_set(&pod.set, |set| set.template = "by-hand".to_owned());
        }
    }

    /// Ends all accidents: machines are back, processes start, and a bad template is corrected.
    pub fn calm(&mut self) {
        self.operator_faults = OperatorFaults::default();
        self.held.clear();
        self.kube.missing_classes.clear();
        if pool_of(&self.wanted.template) == Some("missing") {
            self.wanted.template = in_pool(&self.wanted.template, "blue");
        }
        for host in self.kube.hosts.values_mut() {
            host.out_of_service = false;
        }
        if self.wanted.template.starts_with("bad") {
            self.roll("good");
        }
        let line = format!("{:>5} calm: {:?}", self.now, self.wanted);
        self.log.push(line);
    }
}
