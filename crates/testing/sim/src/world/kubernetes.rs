//! Connects the model of Kubernetes and its operators with the nodes, one second at a time. It carries out what the
//! model wants from the nodes, and returns the nodes' responses.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_kube_model::{
    ChangeResult, Harm, Store, Told, {self as model},
};
use dynamo_operator_planner::{Action, Mark, PodId, Reclaim, RingView, Uid};

use super::{
    World,
    event::Event,
    kernel::{index_of, say, zone_letter},
};
use crate::{
    coverage::cover,
    history::Violation,
    known_bad::KnownBad,
    kubernetes::Deed,
    node::StopOrder,
    operator::{AdminRequest, MARK, News, Nodes},
    world::Shape,
};

/// The length of one step of Kubernetes and the operators, microseconds.
const SECOND_US: u64 = 1_000_000;
/// The time limits for reading the ring and for registering a change, microseconds.
const POLL_US: u64 = 3_000_000;
const CHANGE_US: u64 = 5_000_000;
/// How many nodes are asked at once.
const ASKED_MAX: usize = 3;
/// How long a settled cluster may still be written to, and for how long after that it must not be. Microseconds.
const REST_US: (u64, u64) = (60_000_000, 25_000_000);

/// A node, and the ring as the node described it.
type Heard = (u8, Box<RingView>);

/// An operator's attempt to read the ring.
struct Look {
    since: u64,
    /// Requests that are not answered yet.
    waits: BTreeSet<u64>,
    /// The newest ring among the unconfirmed answers.
    newest: Option<Heard>,
}

/// Kubernetes, its operators, and their connection to the nodes.
pub struct Kubernetes {
    world: model::World<Nodes>,
    /// For each node, its disk and its pod.
    mounted: Vec<(Option<Uid>, Option<Uid>)>,
    next_place: u8,
    next_request: u64,
    /// Where the list of nodes to ask begins.
    first: usize,
    looks: BTreeMap<usize, Look>,
    /// For each operator, the change for which it waits: the request, and when it was asked.
    changes: BTreeMap<usize, (u64, u64)>,
    /// The node that last told each operator the ring. The operator asks this node for changes.
    asked: BTreeMap<usize, u8>,
    /// How many lines of the model's log are already in the trace.
    logged: usize,
    deaths: u64,
    /// A fault is under way that delays requests.
    wrong: bool,
}

impl Kubernetes {
    pub fn new(shape: &Shape, known_bad: Option<KnownBad>) -> Option<Kubernetes> {
        let plan = shape.plan.kubernetes.as_ref()?;
        let cluster = &shape.plan.cluster;
        let zones: String = (0..cluster.zones).map(zone_letter).collect();
        let wanted = model::wanted(u32::from(cluster.nodes - cluster.spares), cluster.replication.into());
        let mut world = model::World::<Nodes>::new(shape.plan.seed, wanted, &zones, plan.operators.into());
        world.bad = known_bad.and_then(KnownBad::of_operators);
        let n = cluster.replication;
        let largest = |of: fn(u8, u8, u8) -> u8| {
            shape.buckets.iter().map(|bucket| of(n, bucket.r, bucket.w)).max().map_or(0, u32::from)
        };
        world.nodes.needed = (largest(|_, r, w| r.max(w)), largest(|n, r, _| r.max(n - r + 1)));
        Some(Kubernetes {
            world,
            mounted: vec![(None, None); cluster.nodes.into()],
            next_place: cluster.nodes,
            next_request: 0,
            first: 0,
            looks: BTreeMap::new(),
            changes: BTreeMap::new(),
            asked: BTreeMap::new(),
            logged: 0,
            deaths: 0,
            wrong: false,
        })
    }

    fn request(&mut self, operator: usize) -> u64 {
        self.next_request += 1;
        MARK | (operator as u64) << 48 | self.next_request
    }
}

fn operator_of(request: u64) -> usize {
    (request >> 48 & 0xff) as usize
}

impl World {
    /// Whether no process runs on a host and none should, because it has no pod or its node has left.
    pub(super) fn is_away(&self, node: u8) -> bool {
        let host = &self.hosts[usize::from(node)];
        host.retired || host.absent
    }

    /// Runs one second of Kubernetes and its operators.
    pub(super) fn kubernetes_tick(&mut self) {
        let Some(mut kubernetes) = self.kubernetes.take() else { return };
        self.tell_the_truth(&mut kubernetes);
        self.deliver(&mut kubernetes);
        kubernetes.world.step();
        for line in &kubernetes.world.log[kubernetes.logged..] {
            say!(self.kernel, "kubernetes:{line}");
        }
        kubernetes.logged = kubernetes.world.log.len();
        count(&mut kubernetes);
        for request in std::mem::take(&mut kubernetes.world.nodes.requests) {
            self.grant(&mut kubernetes, request);
        }
        self.sweep(&mut kubernetes);
        if let Some((harm, told)) = kubernetes.world.nodes.harm() {
            let checker = if harm == Harm::Disruption { "disruption" } else { "departure" };
            self.kernel.broken(checker, told.lines().next().unwrap_or_default().to_owned());
        }
        self.kubernetes = Some(kubernetes);
        self.kernel.after(SECOND_US, Event::KubernetesTick);
    }

    /// Updates the model's picture of the nodes, for its judge and its kubelets.
    fn tell_the_truth(&mut self, kubernetes: &mut Kubernetes) {
        let newest = self.kernel.newest().clone();
        let shape = self.kernel.shape.clone();
        let nodes = &mut kubernetes.world.nodes;
        let ring_config = &newest.ring_config;
        if nodes.version != newest.version {
            let pods = |of: &[u8]| of.iter().map(|node| shape.pod(*node)).collect();
            nodes.version = newest.version;
            nodes.replicas =
                newest.ring().partitions().iter().map(|partition| pods(newest.replicas(partition))).collect();
            nodes.members = newest.ring().members().iter().map(|member| shape.pod(index_of(member.id))).collect();
            nodes.leavers = ring_config.leavers().iter().map(|id| shape.pod(index_of(*id))).collect();
            nodes.quiet = ring_config.change().is_none() && ring_config.leavers().is_empty();
            let moving =
                ring_config.change().into_iter().flat_map(|change| change.members.iter().chain(&change.origin));
            let moving = moving.map(|member| member.id).chain(ring_config.leavers().iter().copied());
            nodes.concerned = moving.map(|id| shape.pod(index_of(id))).collect();
            nodes.concerned.extend(nodes.members.iter().cloned());
        }
        let before = std::mem::take(&mut nodes.up);
        for (number, host) in self.hosts.iter().enumerate() {
            let pod = shape.pod(number as u8);
            let Some(node) = host.node.as_ref().filter(|node| !node.is_stopping()) else { continue };
            if let Some(disk) = &kubernetes.mounted[number].0 {
                nodes.disks.insert(pod.clone(), (disk.clone(), node.whole_in(&newest)));
            }
            nodes.up.insert(pod);
        }
        let fallen: Vec<PodId> = before.difference(&nodes.up).cloned().collect();
        let now = kubernetes.world.now;
        kubernetes.world.fell.extend(fallen.into_iter().map(|pod| (pod, now)));
        let nodes = &mut kubernetes.world.nodes;
        let serving: Vec<PodId> = nodes.members.iter().filter(|pod| nodes.serves(pod)).cloned().collect();
        let wrong = serving.len() < nodes.members.len();
        nodes.filled.extend(serving);
        if wrong != kubernetes.wrong {
            kubernetes.wrong = wrong;
            self.kernel.seals.fault(wrong, self.kernel.now);
        }
    }

    /// Passes the nodes' responses to operators, and ends requests that have taken too long.
    fn deliver(&mut self, kubernetes: &mut Kubernetes) {
        let now = self.kernel.now;
        let mut told: Vec<(usize, Option<Heard>)> = Vec::new();
        for news in std::mem::take(&mut self.kernel.news) {
            match news {
                News::Changed { request, made } => {
                    let operator = operator_of(request);
                    if kubernetes.changes.get(&operator).is_some_and(|(asked, _)| *asked == request) {
                        kubernetes.changes.remove(&operator);
                        if made {
                            cover!("operator.ring_changed")
                        } else {
                            cover!("operator.ring_refused")
                        }
                        kubernetes
                            .world
                            .nodes
                            .pending
                            .insert(operator, if made { ChangeResult::Done } else { ChangeResult::Failed });
                    }
                }
                News::Looked { request, node, ring } => {
                    let operator = operator_of(request);
                    let Some(look) = kubernetes.looks.get_mut(&operator) else { continue };
                    if !look.waits.remove(&request) {
                        continue;
                    }
                    if ring.confirmed {
                        kubernetes.looks.remove(&operator);
                        told.push((operator, Some((node, ring))));
                    } else if look.newest.as_ref().is_none_or(|(_, newest)| newest.version < ring.version) {
                        look.newest = Some((node, ring));
                    }
                }
            }
        }
        kubernetes.looks.retain(|operator, look| {
            let goes_on = !look.waits.is_empty() && now < look.since + POLL_US;
            if !goes_on {
                if look.newest.is_some() {
                    cover!("operator.not_confirmed");
                }
                told.push((*operator, look.newest.take()));
            }
            goes_on
        });
        for (operator, heard) in told {
            self.tell(kubernetes, operator, heard);
        }
        let late: Vec<usize> = kubernetes
            .changes
            .iter()
            .filter(|(_, (_, since))| now >= since + CHANGE_US)
            .map(|(operator, _)| *operator)
            .collect();
        for operator in late {
            kubernetes.changes.remove(&operator);
            kubernetes.world.nodes.pending.insert(operator, ChangeResult::Failed);
        }
    }

    /// Tells an operator the ring, and the proofs of decommission of nodes that are not in it.
    fn tell(&self, kubernetes: &mut Kubernetes, operator: usize, heard: Option<Heard>) {
        let now = self.kernel.now;
        let shape = &self.kernel.shape;
        let proofs = heard.iter().filter(|(_, ring)| ring.confirmed).flat_map(|(_, ring)| {
            let running = self.hosts.iter().enumerate().filter(|(_, host)| host.paused_until <= now);
            let running = running.filter_map(|(number, host)| Some((shape.pod(number as u8), host.node.as_ref()?)));
            running.filter(|(pod, _)| !ring.concerns(pod)).filter_map(|(pod, node)| Some((pod, node.proof()?)))
        });
        let decommission_proofs = proofs.collect();
        if let Some((node, _)) = &heard {
            kubernetes.asked.insert(operator, *node);
        }
        let ring = heard.map(|(_, ring)| *ring);
        kubernetes.world.nodes.told.insert(operator, Some(Told { ring, proofs: decommission_proofs }));
    }

    /// Carries out what the model wants from the nodes.
    fn grant(&mut self, kubernetes: &mut Kubernetes, request: AdminRequest) {
        let shape = self.kernel.shape.clone();
        match request {
            AdminRequest::Found(pods) => {
                cover!("operator.founded");
                let founders = shape.plan.cluster.nodes - shape.plan.cluster.spares;
                let same: BTreeSet<PodId> = (0..founders).map(|node| shape.pod(node)).collect();
                if pods.iter().cloned().collect::<BTreeSet<_>>() != same {
                    self.kernel.broken("operator", format!("{pods:?} are to be the first ring's members"));
                }
            }
            AdminRequest::Start { pod, disk, retired } => self.start_pod(kubernetes, &pod, &disk, retired),
            AdminRequest::Stop(pod) => {
                self.stop(shape.node_of(&pod), StopOrder::DrainFirst);
                self.kernel.changed();
            }
            AdminRequest::Look { operator } => {
                let mut targets = self.targets(&kubernetes.world.kube);
                let first = kubernetes.first % targets.len().max(1);
                targets.rotate_left(first);
                kubernetes.first += 1;
                let mut look = Look { since: self.kernel.now, waits: BTreeSet::new(), newest: None };
                for node in targets.into_iter().take(ASKED_MAX) {
                    let request = kubernetes.request(operator);
                    look.waits.insert(request);
                    let kernel = &mut self.kernel;
                    if let Some(node) = &mut self.hosts[usize::from(node)].node {
                        node.operator_looks(request, kernel);
                    }
                }
                kubernetes.looks.insert(operator, look);
            }
            AdminRequest::Change { operator, change } => {
                let request = kubernetes.request(operator);
                kubernetes.changes.insert(operator, (request, self.kernel.now));
                let Some(by) = kubernetes.asked.get(&operator) else { return };
                let host = &mut self.hosts[usize::from(*by)];
                let kernel = &mut self.kernel;
                if let Some(node) = host.node.as_mut().filter(|_| host.paused_until <= kernel.now) {
                    say!(kernel, "operator {operator} asks node-{by} for {change:?}");
                    node.operator_changes(request, &change, kernel);
                }
            }
        }
    }

    /// The nodes that operators can ask: those that are ready.
    fn targets(&self, kube: &model::Kube) -> Vec<u8> {
        let shape = &self.kernel.shape;
        let responses = |node: &u8| {
            let host = &self.hosts[usize::from(*node)];
            host.node.is_some() && host.paused_until <= self.kernel.now
        };
        kube.pods.keys().map(|pod| shape.node_of(pod)).filter(responses).collect()
    }

    /// Runs a pod's process on the disk of its volume claim.
    fn start_pod(&mut self, kubernetes: &mut Kubernetes, pod: &PodId, disk: &Uid, retired: Option<u64>) {
        let number = self.kernel.shape.node_of(pod);
        let Some(uid) = kubernetes.world.kube.pods.get(pod).map(|pod| pod.uid.clone()) else { return };
        if self.hosts[usize::from(number)].node.is_some() || self.hosts[usize::from(number)].held_down > 0 {
            return;
        }
        let mounted = kubernetes.mounted[usize::from(number)].clone();
        if mounted.1.as_ref() != Some(&uid) {
            if mounted.1.is_some() {
                self.move_to_a_new_place(kubernetes, number);
            }
            kubernetes.mounted[usize::from(number)].1 = Some(uid);
        }
        if mounted.0.as_ref() != Some(disk) {
            if mounted.0.is_some() {
                cover!("operator.new_disk");
                say!(self.kernel, "node-{number} gets an empty disk");
                let host = &mut self.hosts[usize::from(number)];
                host.disk.wipe();
                host.beside = Default::default();
                host.retired = false;
            } else if number < self.kernel.shape.plan.cluster.nodes - self.kernel.shape.plan.cluster.spares {
                self.give_buckets(number);
            }
            kubernetes.mounted[usize::from(number)].0 = Some(disk.clone());
        } else if let Some(retired) = retired {
            self.retire(number, retired);
        }
        self.hosts[usize::from(number)].absent = false;
        self.power_on(number);
    }

    /// Empties a disk if its incarnation is `retired` or an earlier one, and begins another incarnation.
    fn retire(&mut self, number: u8, retired: u64) {
        let now = self.kernel.wall_ms(number);
        let host = &mut self.hosts[usize::from(number)];
        if let Some(identity) = host.beside.identity.as_mut().filter(|identity| identity.incarnation <= retired) {
            cover!("operator.retired");
            say!(self.kernel, "node-{number}'s disk left in life {}, and is emptied", identity.incarnation);
            identity.begin_incarnation(now, (retired, 0));
            host.disk.wipe();
            host.beside.high_water = None;
            host.retired = false;
        }
    }

    /// Gives a new pod its own address.
    fn move_to_a_new_place(&mut self, kubernetes: &mut Kubernetes, number: u8) {
        loop {
            kubernetes.next_place = kubernetes.next_place.wrapping_add(1);
            if self.kernel.resident(kubernetes.next_place).is_none()
                && kubernetes.next_place >= self.kernel.shape.nodes()
            {
                break;
            }
        }
        self.kernel.places[usize::from(number)] = kubernetes.next_place;
    }

    /// Ends the nodes whose pod or machine is gone.
    fn sweep(&mut self, kubernetes: &mut Kubernetes) {
        let shape = self.kernel.shape.clone();
        for number in 0..shape.nodes() {
            let pod = kubernetes.world.kube.pods.get(&shape.pod(number));
            let machine = pod.and_then(|pod| pod.host.as_ref());
            let off = machine.is_some_and(|machine| kubernetes.world.kube.is_gone(machine));
            if machine.is_none() || off {
                self.hosts[usize::from(number)].absent = true;
                if self.hosts[usize::from(number)].node.is_some() {
                    self.crash(number, off);
                }
            }
        }
    }

    /// Carries out an event of the plan.
    pub(super) fn deed(&mut self, number: u16) {
        let Some(mut kubernetes) = self.kubernetes.take() else { return };
        let shape = self.kernel.shape.clone();
        let deed = shape.plan.kubernetes.as_ref().map(|plan| &plan.deeds[usize::from(number)].deed);
        if let Some(deed) = deed {
            say!(self.kernel, "*** {deed:?}");
            self.tell_the_truth(&mut kubernetes);
            let hints: u64 =
                self.hosts.iter().filter_map(|host| host.node.as_ref()).map(|node| node.hints_held()).sum();
            perform(&mut kubernetes.world, deed, &shape, hints == 0);
            for request in std::mem::take(&mut kubernetes.world.nodes.requests) {
                self.grant(&mut kubernetes, request);
            }
        }
        self.kubernetes = Some(kubernetes);
    }

    /// Ends all disturbances that people would end.
    pub(super) fn calm_down(&mut self) {
        if let Some(kubernetes) = &mut self.kubernetes {
            kubernetes.world.calm();
            kubernetes.world.leaders.iter_mut().for_each(|leader| leader.asleep_until = 0);
        }
    }

    /// What the operators still have to do.
    pub(super) fn unreconciled(&self) -> Option<String> {
        self.kubernetes.as_ref()?.world.is_settled().err()
    }

    /// Checks that nothing writes to a settled cluster.
    pub(super) fn rests(&mut self) -> Option<Violation> {
        self.kubernetes.as_ref()?;
        self.run_until(self.kernel.now + REST_US.0);
        let before =
            self.kubernetes.as_ref().map(|kubernetes| (kubernetes.world.writes, kubernetes.world.log.len()))?;
        self.run_until(self.kernel.now + REST_US.1);
        let world = &self.kubernetes.as_ref()?.world;
        let log = world.log.get(before.1).cloned().unwrap_or_default();
        let why = world.is_settled().err().or_else(|| (world.writes > before.0).then_some(log));
        why.map(|why| Violation::new("operator", None, format!("a settled cluster is written to: {why}")))
    }
}

/// Applies an event to the model of Kubernetes.
fn perform(world: &mut model::World<Nodes>, deed: &Deed, shape: &Shape, drained: bool) {
    let now = world.now;
    let pod = |node: &u8| shape.pod(*node);
    match deed {
        Deed::Scale { replicas } => world.wanted.replicas = *replicas,
        Deed::Roll { template } => world.wanted.template.clone_from(template),
        Deed::Reclaim { delete } => {
            world.wanted.storage.on_scale_down = if *delete { Reclaim::Delete } else { Reclaim::Retain };
        }
        Deed::Grow => world.wanted.storage.size_bytes += 1,
        Deed::GiveUp { node } => {
            let claim = world.kube.claims.get(&pod(node)).map(|claim| claim.uid.clone());
            world.wanted.maintenance.replace.extend(claim.filter(|_| drained).map(|uid| (pod(node), uid)));
        }
        Deed::DeletePod { node } => world.kill(&pod(node)),
        Deed::DeleteAllPods => {
            let pods: Vec<PodId> = world.kube.pods.keys().cloned().collect();
            pods.iter().for_each(|pod| world.kill(pod));
        }
        Deed::HoldUp { node, for_s } => {
            world.held.insert(pod(node), now + u64::from(*for_s));
            world.kill(&pod(node));
        }
        Deed::DeleteClaim { node, pod: with } if drained && world.may_lose_a_disk(&pod(node)) => {
            if let Some(claim) = world.kube.claims.get_mut(&pod(node)) {
                claim.deleting = true;
            }
            if *with {
                world.kill(&pod(node));
            }
        }
        Deed::LoseMachine { node } if drained && world.may_lose_a_disk(&pod(node)) => world.lose_machine(&pod(node)),
        Deed::ScaleByHand { node } => world.scale_by_hand(&pod(node)),
        Deed::EditByHand { node } => world.edit_by_hand(&pod(node)),
        Deed::OperatorDies { operator, for_s } => world.dies((*operator).into(), (*for_s).into()),
        Deed::OperatorSleeps { operator, for_s } => {
            world.leaders[usize::from(*operator)].asleep_until = now + u64::from(*for_s);
        }
        Deed::RoughWeather { for_s } => {
            world.weather.rough = true;
            world.weather.until = now + u64::from(*for_s);
        }
        Deed::DeleteClaim { .. } | Deed::LoseMachine { .. } => {}
    }
}

/// Counts which rare branches were taken in this second.
fn count(kubernetes: &mut Kubernetes) {
    let world = &kubernetes.world;
    for (action, made) in &world.carried {
        match action {
            _ if !made => cover!("operator.conflict"),
            Action::ShrinkSet { .. } => cover!("operator.shrunk"),
            Action::MarkClaim { mark: Some(Mark::Left { .. }), .. } => cover!("operator.receipt"),
            Action::DeleteClaim { cleared, .. } if cleared.mark() == Mark::Lost => cover!("operator.disk_replaced"),
            Action::DeleteClaim { .. } => cover!("operator.disk_deleted"),
            Action::DeletePod { .. } => cover!("operator.restarted"),
            Action::LowerPartition { .. } => cover!("operator.rolled"),
            Action::CancelChange { .. } => cover!("operator.cancelled"),
            Action::DeleteSet { orphan: true, .. } => cover!("operator.set_remade"),
            _ => {}
        }
    }
    for _ in kubernetes.deaths..world.deaths {
        cover!("operator.died");
    }
    kubernetes.deaths = world.deaths;
}
