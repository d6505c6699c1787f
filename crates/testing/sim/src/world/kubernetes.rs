//! Connects the model of Kubernetes and its operators with the nodes, one second at a time. It carries out what the
//! model wants from the nodes, and returns the nodes' responses.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_kube_model::{self as model, ChangeResult, Harm, RingReport, Store};
use dynamo_operator_planner::{Action, Mark, PodId, ProofView, Reclaim, RingView, Uid};

use super::{World, event::Event, index_of, kernel::say, shape::zone_letter};
use crate::{
    coverage::cover,
    history::Violation,
    known_bad::KnownBad,
    kubernetes::KubernetesEvent,
    node::StopOrder,
    operator::{AdminRequest, Nodes, OPERATOR_REQUEST, OperatorResponse, ReportedDisk},
    world::Shape,
};

/// The length of one step of Kubernetes and the operators, microseconds.
const SECOND_US: u64 = 1_000_000;
/// The time limits for reading the ring and for registering a change, microseconds.
const RING_READ_US: u64 = 3_000_000;
const CHANGE_US: u64 = 5_000_000;
/// How many nodes are asked at once.
const ASKED_MAX: usize = 3;
/// How long operators may still write to a cluster that has settled.
const LAST_WRITES_US: u64 = 60_000_000;
/// For how long they must then write nothing.
const REST_US: u64 = 25_000_000;

/// The ring as a node has described it.
struct RingResponse {
    node: u8,
    ring: Box<RingView>,
}

/// A change of the ring for which an operator waits.
struct OpenChange {
    request: u64,
    since: u64,
}

/// The Kubernetes objects with which a node's host last started.
#[derive(Clone, Default)]
struct Mounted {
    disk: Option<Uid>,
    pod: Option<Uid>,
}

/// An operator's attempt to read the ring.
struct RingRead {
    since: u64,
    /// Requests that are not answered yet.
    open_requests: BTreeSet<u64>,
    /// The newest ring among the unconfirmed answers.
    newest: Option<RingResponse>,
}

/// Kubernetes, its operators, and their connection to the nodes.
pub struct Kubernetes {
    world: model::World<Nodes>,
    /// For each node, its disk and its pod.
    mounted: Vec<Mounted>,
    next_address: u8,
    next_request: u64,
    /// Where the list of nodes to ask begins.
    first: usize,
    ring_reads: BTreeMap<usize, RingRead>,
    /// For each operator, the change for which it waits.
    changes: BTreeMap<usize, OpenChange>,
    /// The node that last told each operator the ring. The operator asks this node for changes.
    contacts: BTreeMap<usize, u8>,
    /// How many lines of the model's log are already in the trace.
    logged: usize,
    deaths: u64,
    /// Whether some member does not serve. For the checker of seals that counts as a fault.
    is_degraded: bool,
}

impl Kubernetes {
    pub fn new(shape: &Shape, known_bad: Option<KnownBad>) -> Option<Kubernetes> {
        let plan = shape.plan.kubernetes.as_ref()?;
        let cluster = &shape.plan.cluster;
        let zones: String = (0..cluster.zones).map(zone_letter).collect();
        let wanted = model::wanted(u32::from(cluster.nodes - cluster.spares), cluster.replication.into());
        let mut world = model::World::<Nodes>::new(shape.plan.seed, wanted, &zones, plan.operators.into());
        world.bad = known_bad.and_then(KnownBad::of_operators);
        for bucket in &shape.buckets {
            let quorum = bucket.r.max(bucket.w);
            let sources = bucket.r.max(cluster.replication - bucket.r + 1);
            world.nodes.quorum = world.nodes.quorum.max(quorum.into());
            world.nodes.sources = world.nodes.sources.max(sources.into());
        }
        Some(Kubernetes {
            world,
            mounted: vec![Mounted::default(); cluster.nodes.into()],
            next_address: cluster.nodes,
            next_request: 0,
            first: 0,
            ring_reads: BTreeMap::new(),
            changes: BTreeMap::new(),
            contacts: BTreeMap::new(),
            logged: 0,
            deaths: 0,
            is_degraded: false,
        })
    }

    /// The number of an operator's next request. [`operator_of`] is the inverse.
    fn request(&mut self, operator: usize) -> u64 {
        self.next_request += 1;
        OPERATOR_REQUEST | (operator as u64) << 48 | self.next_request
    }

    /// Gives an operator the result of its change, unless it has stopped waiting for it.
    fn on_change_result(&mut self, request: u64, made: bool) {
        let operator = operator_of(request);
        if self.changes.get(&operator).is_none_or(|change| change.request != request) {
            return;
        }
        self.changes.remove(&operator);
        let result = if made {
            cover!("operator.ring_changed");
            ChangeResult::Done
        } else {
            cover!("operator.ring_refused");
            ChangeResult::Failed
        };
        self.world.nodes.pending.insert(operator, result);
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
        self.update_model(&mut kubernetes);
        self.deliver(&mut kubernetes);

        kubernetes.world.step();
        for line in &kubernetes.world.log[kubernetes.logged..] {
            say!(self.kernel, "kubernetes:{line}");
        }
        kubernetes.logged = kubernetes.world.log.len();
        count_branches(&mut kubernetes);
        for request in std::mem::take(&mut kubernetes.world.nodes.requests) {
            self.carry_out(&mut kubernetes, request);
        }
        self.end_podless_nodes(&mut kubernetes);
        if let Some((harm, report)) = kubernetes.world.nodes.harm() {
            let checker = if harm == Harm::Disruption { "disruption" } else { "departure" };
            self.kernel.report_violation(checker, report.lines().next().unwrap_or_default().to_owned());
        }
        self.kubernetes = Some(kubernetes);
        self.kernel.after(SECOND_US, Event::KubernetesTick);
    }

    /// Updates the model's picture of the nodes, for its judge and its kubelets.
    fn update_model(&mut self, kubernetes: &mut Kubernetes) {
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
            nodes.voters = pods(&self.kernel.voters.nodes);
            nodes.leavers = ring_config.leavers().iter().map(|id| shape.pod(index_of(*id))).collect();
            nodes.quiet = ring_config.change().is_none() && ring_config.leavers().is_empty();
            let moving = ring_config
                .change()
                .into_iter()
                .flat_map(|change| change.members.iter().chain(&change.original_members));
            let moving = moving.map(|member| member.id).chain(ring_config.leavers().iter().copied());
            nodes.concerned = moving.map(|id| shape.pod(index_of(id))).collect();
            nodes.concerned.extend(nodes.members.iter().cloned());
        }

        let before = std::mem::take(&mut nodes.up);
        for (number, host) in self.hosts.iter().enumerate() {
            let pod = shape.pod(number as u8);
            let Some(node) = host.node.as_ref().filter(|node| !node.is_stopping()) else { continue };
            if let Some(disk) = &kubernetes.mounted[number].disk {
                nodes.disks.insert(
                    pod.clone(),
                    ReportedDisk { uid: disk.clone(), complete: node.complete_partitions(&newest) },
                );
            }
            nodes.up.insert(pod);
        }

        let fallen: Vec<PodId> = before.difference(&nodes.up).cloned().collect();
        let now = kubernetes.world.now;
        kubernetes.world.fell.extend(fallen.into_iter().map(|pod| (pod, now)));
        let nodes = &mut kubernetes.world.nodes;
        let serving: Vec<PodId> = nodes.members.iter().filter(|pod| nodes.serves(pod)).cloned().collect();
        let is_degraded = serving.len() < nodes.members.len();
        nodes.filled.extend(serving);
        if is_degraded != kubernetes.is_degraded {
            kubernetes.is_degraded = is_degraded;
            self.kernel.seals.fault(is_degraded, self.kernel.now);
        }
    }

    /// Passes the nodes' responses to operators, and ends requests that have taken too long.
    fn deliver(&mut self, kubernetes: &mut Kubernetes) {
        let now = self.kernel.now;
        for response in std::mem::take(&mut self.kernel.operator_responses) {
            match response {
                OperatorResponse::Changed { request, made } => kubernetes.on_change_result(request, made),
                OperatorResponse::Ring { request, node, ring } => {
                    self.on_ring(kubernetes, request, RingResponse { node, ring })
                }
            }
        }

        // A read that has got no confirmed ring ends with the newest unconfirmed one.
        let has_ended =
            |_: &usize, read: &mut RingRead| read.open_requests.is_empty() || now >= read.since + RING_READ_US;
        let ended: Vec<(usize, RingRead)> = kubernetes.ring_reads.extract_if(.., has_ended).collect();
        for (operator, read) in ended {
            if read.newest.is_some() {
                cover!("operator.not_confirmed");
            }
            self.end_ring_read(kubernetes, operator, read.newest);
        }

        for (operator, _) in kubernetes.changes.extract_if(.., |_, change| now >= change.since + CHANGE_US) {
            kubernetes.world.nodes.pending.insert(operator, ChangeResult::Failed);
        }
    }

    /// Takes one node's response to a read of the ring. The first confirmed ring ends the read.
    fn on_ring(&self, kubernetes: &mut Kubernetes, request: u64, response: RingResponse) {
        let operator = operator_of(request);
        let Some(read) = kubernetes.ring_reads.get_mut(&operator) else { return };
        if !read.open_requests.remove(&request) {
            return;
        }
        if response.ring.confirmed {
            kubernetes.ring_reads.remove(&operator);
            self.end_ring_read(kubernetes, operator, Some(response));
        } else if read.newest.as_ref().is_none_or(|newest| newest.ring.version < response.ring.version) {
            read.newest = Some(response);
        }
    }

    /// Tells an operator the ring. With a confirmed one it also gets the proofs of decommission of the nodes outside.
    fn end_ring_read(&self, kubernetes: &mut Kubernetes, operator: usize, response: Option<RingResponse>) {
        let mut report = RingReport::default();
        if let Some(RingResponse { node, ring }) = response {
            kubernetes.contacts.insert(operator, node);
            if ring.confirmed {
                report.proofs = self.proofs_outside(&ring);
            }
            report.ring = Some(*ring);
        }
        kubernetes.world.nodes.ring_reports.insert(operator, Some(report));
    }

    /// The proofs of decommission of the running nodes that a ring does not involve.
    fn proofs_outside(&self, ring: &RingView) -> BTreeMap<PodId, ProofView> {
        let mut proofs = BTreeMap::new();
        for (number, host) in (0..).zip(&self.hosts) {
            let pod = self.kernel.shape.pod(number);
            if self.is_awake(number)
                && !ring.concerns(&pod)
                && let Some(proof) = host.node.as_ref().and_then(|node| node.proof())
            {
                proofs.insert(pod, proof);
            }
        }
        proofs
    }

    /// Carries out what the model wants from the nodes.
    fn carry_out(&mut self, kubernetes: &mut Kubernetes, request: AdminRequest) {
        let shape = self.kernel.shape.clone();
        match request {
            AdminRequest::Found(pods) => {
                cover!("operator.founded");
                let founders = shape.plan.cluster.nodes - shape.plan.cluster.spares;
                let expected: BTreeSet<PodId> = (0..founders).map(|node| shape.pod(node)).collect();
                if pods.iter().cloned().collect::<BTreeSet<_>>() != expected {
                    self.kernel.report_violation("operator", format!("{pods:?} are to be the first ring's members"));
                }
            }
            AdminRequest::Start { pod, disk, retired } => self.start_pod(kubernetes, &pod, &disk, retired),
            AdminRequest::Stop(pod) => {
                self.stop(shape.node_of(&pod), StopOrder::DrainFirst);
                self.kernel.changed();
            }
            AdminRequest::ReadRing { operator } => self.read_ring(kubernetes, operator),
            AdminRequest::Change { operator, change } => {
                let request = kubernetes.request(operator);
                kubernetes.changes.insert(operator, OpenChange { request, since: self.kernel.now });
                let Some(by) = kubernetes.contacts.get(&operator) else { return };
                let kernel = &mut self.kernel;
                if let Some(node) = self.hosts[usize::from(*by)].awake_node(kernel.now) {
                    say!(kernel, "operator {operator} asks node-{by} for {change:?}");
                    node.operator_changes(request, &change, kernel);
                }
            }
        }
    }

    /// Asks a few running nodes for the ring. Each read begins one node further in the list of pods.
    fn read_ring(&mut self, kubernetes: &mut Kubernetes, operator: usize) {
        let nodes = kubernetes.world.kube.pods.keys().map(|pod| self.kernel.shape.node_of(pod));
        let mut targets: Vec<u8> = nodes.filter(|node| self.is_awake(*node)).collect();
        let first = kubernetes.first % targets.len().max(1);
        targets.rotate_left(first);
        kubernetes.first += 1;

        let mut read = RingRead { since: self.kernel.now, open_requests: BTreeSet::new(), newest: None };
        for node in targets.into_iter().take(ASKED_MAX) {
            let request = kubernetes.request(operator);
            read.open_requests.insert(request);
            if let Some(node) = &mut self.hosts[usize::from(node)].node {
                node.operator_reads_ring(request, &mut self.kernel);
            }
        }
        kubernetes.ring_reads.insert(operator, read);
    }

    /// Runs a pod's process on the disk of its volume claim.
    fn start_pod(&mut self, kubernetes: &mut Kubernetes, pod: &PodId, disk: &Uid, retired: Option<u64>) {
        let number = self.kernel.shape.node_of(pod);
        let Some(uid) = kubernetes.world.kube.pods.get(pod).map(|pod| pod.uid.clone()) else { return };
        if self.hosts[usize::from(number)].node.is_some() || self.hosts[usize::from(number)].held_down > 0 {
            return;
        }

        let mounted = kubernetes.mounted[usize::from(number)].clone();

        // A pod that was created again gets another address.
        if mounted.pod.as_ref() != Some(&uid) {
            if mounted.pod.is_some() {
                self.assign_new_address(kubernetes, number);
            }
            kubernetes.mounted[usize::from(number)].pod = Some(uid);
        }

        // Another claim is another disk. Only a founder's first disk has the buckets already.
        if mounted.disk.as_ref() != Some(disk) {
            if mounted.disk.is_some() {
                cover!("operator.new_disk");
                say!(self.kernel, "node-{number} gets an empty disk");
                let host = &mut self.hosts[usize::from(number)];
                host.wipe();
                host.retired = false;
            } else if number < self.kernel.shape.plan.cluster.nodes - self.kernel.shape.plan.cluster.spares {
                self.write_initial_buckets(number);
            }
            kubernetes.mounted[usize::from(number)].disk = Some(disk.clone());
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
        if let Some(identity) = host.metadata.identity.as_mut().filter(|identity| identity.incarnation <= retired) {
            cover!("operator.retired");
            say!(self.kernel, "node-{number}'s disk left in life {}, and is emptied", identity.incarnation);
            identity.begin_incarnation_above(now, retired);
            host.disk.wipe();
            host.metadata.high_water = None;
            host.retired = false;
        }
    }

    /// Gives a new pod its own address.
    fn assign_new_address(&mut self, kubernetes: &mut Kubernetes, number: u8) {
        loop {
            kubernetes.next_address = kubernetes.next_address.wrapping_add(1);
            if self.kernel.node_at(kubernetes.next_address).is_none()
                && kubernetes.next_address >= self.kernel.shape.nodes()
            {
                break;
            }
        }
        self.kernel.addresses[usize::from(number)] = kubernetes.next_address;
    }

    /// Ends the nodes whose pod or machine is gone.
    fn end_podless_nodes(&mut self, kubernetes: &mut Kubernetes) {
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
    pub(super) fn kubernetes_event(&mut self, number: u16) {
        let Some(mut kubernetes) = self.kubernetes.take() else { return };
        let shape = self.kernel.shape.clone();
        let event = shape.plan.kubernetes.as_ref().map(|plan| &plan.events[usize::from(number)].event);
        if let Some(event) = event {
            say!(self.kernel, "*** {event:?}");
            self.update_model(&mut kubernetes);
            let hints: u64 =
                self.hosts.iter().filter_map(|host| host.node.as_ref()).map(|node| node.hints_held()).sum();
            perform(&mut kubernetes.world, event, &shape, hints == 0);
            for request in std::mem::take(&mut kubernetes.world.nodes.requests) {
                self.carry_out(&mut kubernetes, request);
            }
        }
        self.kubernetes = Some(kubernetes);
    }

    /// Ends all disturbances that people would end.
    pub(super) fn end_kubernetes_faults(&mut self) {
        if let Some(kubernetes) = &mut self.kubernetes {
            kubernetes.world.calm();
            for leader in &mut kubernetes.world.operators {
                leader.asleep_until = 0;
            }
        }
    }

    /// What the operators still have to do.
    pub(super) fn unreconciled(&self) -> Option<String> {
        self.kubernetes.as_ref()?.world.is_settled().err()
    }

    /// Checks that nothing writes to a settled cluster.
    pub(super) fn check_operators_rest(&mut self) -> Option<Violation> {
        self.kubernetes.as_ref()?;
        self.run_until(self.kernel.now + LAST_WRITES_US);
        let world = &self.kubernetes.as_ref()?.world;
        let writes_before = world.writes;
        let lines_before = world.log.len();

        self.run_until(self.kernel.now + REST_US);
        let world = &self.kubernetes.as_ref()?.world;
        let why = match world.is_settled() {
            Err(why) => why,
            Ok(()) if world.writes > writes_before => world.log.get(lines_before).cloned().unwrap_or_default(),
            Ok(()) => return None,
        };
        Some(Violation::new("operator", None, format!("a settled cluster is written to: {why}")))
    }
}

/// Applies an event to the model of Kubernetes. A disk is lost only while no node holds hints.
fn perform(world: &mut model::World<Nodes>, event: &KubernetesEvent, shape: &Shape, has_no_hints: bool) {
    let now = world.now;
    let pod = |node: &u8| shape.pod(*node);
    match event {
        KubernetesEvent::Scale { replicas } => world.wanted.replicas = *replicas,
        KubernetesEvent::Roll { template } => world.wanted.template.clone_from(template),
        KubernetesEvent::Pool { name, machines } => {
            world.kube.add_pool(name, &String::from_iter((0..shape.plan.cluster.zones).map(zone_letter)), *machines);
            world.wanted.template = model::in_pool(&world.wanted.template, name);
        }
        KubernetesEvent::Class { name } => world.wanted.storage.class = Some(name.clone()),
        KubernetesEvent::Move { node } => {
            let claim = world.kube.claims.get(&pod(node));
            world.wanted.maintenance.moves.extend(claim.map(|claim| (pod(node), claim.uid.clone())));
        }
        KubernetesEvent::Reclaim { delete } => {
            world.wanted.storage.on_scale_down = if *delete { Reclaim::Delete } else { Reclaim::Retain };
        }
        KubernetesEvent::Grow => world.wanted.storage.size_bytes += 1,
        KubernetesEvent::GiveUp { node } => {
            if has_no_hints && let Some(claim) = world.kube.claims.get(&pod(node)) {
                world.wanted.maintenance.replace.extend([(pod(node), claim.uid.clone())]);
            }
        }
        KubernetesEvent::DeletePod { node } => world.kill(&pod(node)),
        KubernetesEvent::DeleteAllPods => {
            let pods: Vec<PodId> = world.kube.pods.keys().cloned().collect();
            for pod in &pods {
                world.kill(pod);
            }
        }
        KubernetesEvent::HoldUp { node, for_s } => {
            world.held.insert(pod(node), now + u64::from(*for_s));
            world.kill(&pod(node));
        }
        KubernetesEvent::DeleteClaim { node, pod: with_pod } if has_no_hints && world.may_lose_a_disk(&pod(node)) => {
            if let Some(claim) = world.kube.claims.get_mut(&pod(node)) {
                claim.deleting = true;
            }
            if *with_pod {
                world.kill(&pod(node));
            }
        }
        KubernetesEvent::LoseMachine { node } if has_no_hints && world.may_lose_a_disk(&pod(node)) => {
            world.lose_machine(&pod(node))
        }
        KubernetesEvent::LoseZone { node } if has_no_hints && world.is_settled().is_ok() => {
            cover!("operator.zone_lost");
            let zone = zone_letter(node % shape.plan.cluster.zones).to_string();
            world.lose_zone(&zone);
            world.add_machines(&zone);
        }
        KubernetesEvent::ScaleByHand { node } => world.scale_by_hand(&pod(node)),
        KubernetesEvent::EditByHand { node } => world.edit_by_hand(&pod(node)),
        KubernetesEvent::OperatorDies { operator, for_s } => world.dies((*operator).into(), (*for_s).into()),
        KubernetesEvent::OperatorSleeps { operator, for_s } => {
            world.operators[usize::from(*operator)].asleep_until = now + u64::from(*for_s);
        }
        KubernetesEvent::RoughWeather { for_s } => {
            world.operator_faults.rough = true;
            world.operator_faults.until = now + u64::from(*for_s);
        }
        KubernetesEvent::DeleteClaim { .. }
        | KubernetesEvent::LoseMachine { .. }
        | KubernetesEvent::LoseZone { .. } => {}
    }
}

/// Counts which rare branches were taken in this second.
fn count_branches(kubernetes: &mut Kubernetes) {
    let world = &kubernetes.world;
    for (action, made) in &world.last_writes {
        match action {
            _ if !made => cover!("operator.conflict"),
            Action::ShrinkSet { to, cleared, .. } if cleared[0].pod().ordinal < to.start => cover!("operator.moved"),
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
