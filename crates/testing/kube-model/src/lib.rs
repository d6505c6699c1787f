//! A model of a Kubernetes cluster that runs one store, with its operators and accidents. Everything random comes
//! from one seed, so a run can be repeated.
//!
//! The planner's tests and the simulator use it. The nodes implement [`Store`]: the simple [`Nodes`] in the planner's
//! tests, and the real protocol in the simulator.
//!
//! - `kube`: objects, and the scheduler and kubelets that act on them.
//! - `placement`: pools of machines, their room, and local volumes.
//! - `sets`: StatefulSets and their controller.
//! - `writes`: what a write does, with its preconditions.
//! - `leader`: operators that see old objects, die at any write, or run twice at once.
//! - `faults`: accidents, and what people do by hand.
//! - `judge`: what must always hold.
//! - `bad`: operators with known faults, which the judge has to catch.
//!
//! It does not model certificates, Services and other objects that need no decision, nor several stores.

#![forbid(unsafe_code)]

mod bad;
mod faults;
mod judge;
mod kube;
mod leader;
mod nodes;
mod placement;
mod sets;
mod store;
mod writes;

use std::collections::BTreeMap;

use dynamo_operator_planner::{Action, HostView, Maintenance, PodId, Reclaim, StorageWanted, Wanted, ZoneWanted, plan};

pub use bad::Bad;
pub use dynamo_test_support::random::SeededRng;
pub use kube::{Claim, Done, Kube, Pod};
pub use leader::Operator;
pub use nodes::Nodes;
pub use placement::{NETWORK, in_pool, pool_of};
pub use sets::{Set, SetStatus};
pub use store::{ChangeResult, Harm, RingChange, RingReport, Store};

/// Whether operators die, sleep, see old objects and lose answers.
#[derive(Debug, Clone, Copy, Default)]
pub struct OperatorFaults {
    /// Whether they do now.
    pub rough: bool,
    /// When this ends. 0: not by itself.
    pub until: u64,
}

impl OperatorFaults {
    fn disturbs_operator(self, rng: &mut SeededRng) -> bool {
        self.rough && rng.percent(5)
    }
}

/// A Kubernetes cluster with one store and its operators.
pub struct World<S> {
    /// The seed of everything random.
    pub seed: u64,
    /// The time in seconds.
    pub now: u64,
    /// The random numbers.
    pub rng: SeededRng,
    /// How rough conditions are for the operators.
    pub operator_faults: OperatorFaults,
    /// What the cluster's spec asks for.
    pub wanted: Wanted,
    /// Kubernetes' objects.
    pub kube: Kube,
    /// The store's nodes.
    pub nodes: S,
    /// The operator's processes, each with its own view.
    pub operators: Vec<Operator>,
    /// The number of writes that were carried out.
    pub writes: u64,
    /// The writes of the last second, and whether each was accepted.
    pub last_writes: Vec<(Action, bool)>,
    /// Which writes the API server refuses, as a quota, an admission webhook or a missing right would.
    pub refuses: fn(&Action) -> bool,
    /// The operators' wrong belief, if they have one.
    pub bad: Option<Bad>,
    /// How often an operator died.
    pub deaths: u64,
    /// All writes and accidents.
    pub log: Vec<String>,
    /// Nodes that are down by accident, and since when.
    pub fell: BTreeMap<PodId, u64>,
    /// Nodes that are up, and since when.
    pub up_since: BTreeMap<PodId, u64>,
    /// The incarnations that left, as the nodes' configuration listed them before its last change.
    pub retired_before: BTreeMap<PodId, u64>,
    /// Pods whose process does not come up before this time.
    pub held: BTreeMap<PodId, u64>,
    /// The size of each member's data. 0: the nodes' own reports count.
    pub data_bytes: u64,
}

/// Zones with names of one letter each.
pub fn zones(names: &str) -> Vec<ZoneWanted> {
    let zone = |name: char| ZoneWanted { name: name.to_string(), weight: 1, storage_bytes: None, storage_class: None };
    names.chars().map(zone).collect()
}

/// A spec for so many nodes, with `n` replicas of each key.
pub fn wanted(replicas: u32, n: u32) -> Wanted {
    Wanted {
        cluster: "c".to_owned(),
        has_identity: false,
        replicas,
        zones: None,
        n,
        template: "one".to_owned(),
        storage: StorageWanted {
            size_bytes: 1,
            max_bytes: None,
            reserve_bytes: 256 << 20,
            class: None,
            on_scale_down: Reclaim::Delete,
        },
        maintenance: Maintenance::default(),
        replace_after_s: 30,
        memory_short: None,
    }
}

impl<S: Store> World<S> {
    /// Creates a world with three machines in each of these zones, and this number of operators.
    pub fn new(seed: u64, wanted: Wanted, zones: &str, operators: usize) -> Self {
        let mut kube = Kube::default();
        for zone in zones.chars() {
            for number in 0..3 {
                let host = HostView { zone: Some(zone.to_string()), ..HostView::default() };
                kube.hosts.insert(format!("{zone}{number}"), host);
            }
        }
        let nodes = S::new(wanted.n);
        let leaders = (0..operators).map(|_| Operator::new(wanted.clone())).collect();
        let mut world = Self {
            seed,
            now: 1,
            rng: SeededRng(seed),
            operator_faults: OperatorFaults::default(),
            wanted,
            kube,
            nodes,
            operators: leaders,
            writes: 0,
            last_writes: Vec::new(),
            refuses: |_| false,
            bad: None,
            deaths: 0,
            log: Vec::new(),
            fell: BTreeMap::new(),
            up_since: BTreeMap::new(),
            held: BTreeMap::new(),
            data_bytes: 0,
            retired_before: BTreeMap::new(),
        };
        for operator in 0..operators {
            world.refresh(operator);
        }
        world
    }

    /// Runs one second.
    pub fn step(&mut self) {
        self.now += 1;
        self.last_writes.clear();
        if self.operator_faults.until > 0 && self.now >= self.operator_faults.until {
            self.operator_faults = OperatorFaults::default();
        }
        for at in 0..self.operators.len() {
            if !self.operator_faults.rough || self.rng.percent(70) {
                self.lead(at);
            }
        }

        let done = self.kube.step(self.now, &mut self.rng);
        for pod in &done.deleted {
            self.judge_disruption(pod);
            self.judge_restart(pod);
            self.nodes.stop(pod, self.now);
        }
        for pod in done.started {
            self.start(&pod);
        }

        self.nodes.step(self.now, &mut self.rng);
        for (pod, view) in &mut self.kube.pods {
            view.ready &= self.nodes.is_up(pod);
        }
        self.up_since.retain(|pod, _| self.nodes.is_up(pod));
        for pod in self.kube.pods.keys().filter(|pod| self.nodes.is_up(pod)) {
            self.up_since.entry(pod.clone()).or_insert(self.now);
        }
        self.judge_data();
    }

    fn start(&mut self, pod: &PodId) {
        if self.held.get(pod).is_some_and(|until| *until > self.now) {
            return;
        }
        let Some(disk) = self.kube.claims.get(pod).map(|claim| claim.uid.clone()) else { return };
        // The kubelet may still mount the previous configuration.
        let late = self.operator_faults.rough && self.rng.percent(50);
        let configuration = if late { &self.retired_before } else { &self.kube.retired };
        let retired = configuration.get(pod).copied();
        if self.nodes.start(pod, &disk, retired, self.now) {
            self.kube.pods.get_mut(pod).expect("it started").comes_up();
        }
    }

    /// Runs so many seconds.
    pub fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.step();
        }
    }

    /// Runs until everything is as the spec wants it.
    ///
    /// # Panics
    /// That does not happen in time.
    pub fn settle(&mut self, within: u64) {
        for _ in 0..within {
            if self.is_settled().is_ok() {
                return;
            }
            self.step();
        }
        let why = self.is_settled().unwrap_err();
        let observed = self.observe(0);
        let waits = plan(&self.wanted, &observed, &self.operators[0].memory).waits;
        let last = self.log.len().saturating_sub(40);
        let last_lines = self.log[last..].join("\n");
        panic!(
            "seed {}: not settled after {within} s: {why}\nwaits: {waits:?}\nturn {:?}\n{last_lines}",
            self.seed, self.kube.slot
        );
    }

    /// Checks that nothing is written any more.
    ///
    /// # Panics
    /// Something is written.
    pub fn stays_settled(&mut self) {
        self.run(60);
        let before = self.writes;
        self.run(600);
        let last = self.log.len().saturating_sub(10);
        assert_eq!(
            self.writes,
            before,
            "seed {}: writes in a settled cluster:\n{}",
            self.seed,
            self.log[last..].join("\n")
        );
    }
}
