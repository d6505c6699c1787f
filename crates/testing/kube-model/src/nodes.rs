//! A model of the nodes and their ring, with the properties that the planner relies on. The ring changes one step at
//! a time, by compare-and-set. Disks are filled from enough complete ones. Nodes that leave hand over, and
//! incarnations that left do not come back.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_operator_planner::{
    ChangeView, Edit, NodeView, PodId, ProofView, RingView, Uid, disruption_slot::NOTICED_S,
};
use dynamo_ring::{Member, NodeId, PartitionCount, Ring, ring_config::non_voters};

use crate::{RingChange, RingReport, SeededRng, Store};

/// The nodes of one cluster.
#[derive(Debug, Clone, Default)]
pub struct Nodes {
    /// The number of replicas.
    pub n: u32,
    /// The version of the ring configuration.
    pub version: u64,
    /// The ring's epoch.
    pub epoch: u64,
    /// The members, with their weights.
    pub members: BTreeMap<PodId, u32>,
    /// The members that do not vote on the ring.
    pub non_voters: BTreeSet<PodId>,
    /// The replicas of each partition.
    pub replicas: Vec<Vec<PodId>>,
    /// The ring change that is under way.
    pub change: Option<Change>,
    /// The nodes that hand over, and the time at which they are done if they are up.
    pub leavers: BTreeMap<PodId, u64>,
    /// The incarnations that have left.
    pub gone: BTreeSet<(PodId, u64)>,
    /// Disks by their claim's uid.
    pub disks: BTreeMap<Uid, Disk>,
    /// The disk of each process that runs.
    pub up: BTreeMap<PodId, Uid>,
    /// Since when nodes have been down.
    pub down_since: BTreeMap<PodId, u64>,
    /// When nodes came back.
    pub back_since: BTreeMap<PodId, u64>,
    /// The last known incarnation of each node.
    pub last_incarnation: BTreeMap<PodId, u64>,
    /// How many incarnations there have been.
    pub incarnations: u64,
}

/// The disk of one volume claim.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    pub incarnation: u64,
    /// The partitions that it has completely.
    pub complete: BTreeSet<usize>,
}

/// A ring change under way.
#[derive(Debug, Clone)]
pub struct Change {
    pub id: u64,
    pub joins: BTreeSet<PodId>,
    pub leaves: BTreeSet<PodId>,
    pub removes: BTreeSet<PodId>,
    /// The members afterwards, with their weights.
    pub after: BTreeMap<PodId, u32>,
    pub replicas_after: Vec<Vec<PodId>>,
    /// How many seconds of progress it still needs.
    pub seconds_left: u64,
    pub cancelled: bool,
}

/// A pod as a member of a ring.
fn member((pod, weight): (&PodId, &u32)) -> Member {
    Member { id: NodeId::initial("c", &pod.to_string()), name: pod.to_string(), zone: pod.set.clone(), weight: *weight }
}

/// The replicas of each partition in a ring of these members.
fn ring_of(n: u32, members: &BTreeMap<PodId, u32>) -> Vec<Vec<PodId>> {
    let list: Vec<Member> = members.iter().map(member).collect();
    let ring = Ring::bootstrap(n as u8, PartitionCount::try_from(32).unwrap(), list).expect("members that make a ring");
    let named: BTreeMap<NodeId, &PodId> =
        members.keys().map(|pod| (NodeId::initial("c", &pod.to_string()), pod)).collect();
    let replicas = |partition| ring.preference_list(partition).iter().map(|id| named[id].clone()).collect();
    ring.partitions().iter().map(replicas).collect()
}

impl Nodes {
    /// How many replicas a request needs.
    pub fn quorum(&self) -> u32 {
        self.n / 2 + 1
    }

    /// How many complete replicas it takes to fill a disk.
    pub fn sources(&self) -> u32 {
        self.quorum().max(self.n - self.quorum() + 1)
    }

    /// Founds the ring. The founders are complete from the start, because there is no data yet.
    pub fn found(&mut self, members: BTreeMap<PodId, u32>) {
        self.replicas = ring_of(self.n, &members);
        self.set_members(members);
        self.version = 1;
        self.epoch = 1;
    }

    /// Whether the node's process runs.
    pub fn is_up(&self, pod: &PodId) -> bool {
        self.up.contains_key(pod)
    }

    /// Whether the node has the whole partition.
    pub fn is_complete(&self, pod: &PodId, partition: usize) -> bool {
        self.up.get(pod).is_some_and(|disk| self.disks[disk].complete.contains(&partition))
    }

    /// For how many of its partitions a node is not complete.
    fn incomplete_partitions(&self, pod: &PodId) -> usize {
        let replicas = self.replicas.iter().enumerate().filter(|(_, replicas)| replicas.contains(pod));
        replicas.filter(|(partition, _)| !self.is_complete(pod, *partition)).count()
    }

    /// Whether the node serves requests.
    pub fn serves(&self, pod: &PodId) -> bool {
        self.is_up(pod) && self.incomplete_partitions(pod) == 0
    }

    /// Starts a process on a disk. Returns false if it refuses to, because that incarnation left.
    pub fn start(&mut self, pod: &PodId, disk: &Uid, retired: Option<u64>, now: u64) -> bool {
        let new = !self.disks.contains_key(disk);
        if new {
            self.incarnations += 1;

            // The first disk of a founder is complete, because there was no data before it.
            let first = self.members.contains_key(pod) && !self.down_since.contains_key(pod);
            let replica = |(partition, replicas): (usize, &Vec<PodId>)| replicas.contains(pod).then_some(partition);
            let complete =
                if first { self.replicas.iter().enumerate().filter_map(replica).collect() } else { BTreeSet::new() };
            self.disks.insert(disk.clone(), Disk { incarnation: self.incarnations, complete });
        }
        let incarnation = self.disks[disk].incarnation;
        if retired.is_some_and(|last| last >= incarnation) {
            let needed = self.members.contains_key(pod) || self.leavers.contains_key(pod);
            assert!(!needed, "{pod} is told to empty a disk that is needed");
            self.incarnations += 1;
            self.disks.insert(disk.clone(), Disk { incarnation: self.incarnations, complete: BTreeSet::new() });
        } else if self.gone.contains(&(pod.clone(), incarnation)) && !self.leavers.contains_key(pod) {
            return false;
        }
        self.up.insert(pod.clone(), disk.clone());
        self.last_incarnation.insert(pod.clone(), self.disks[disk].incarnation);
        if self.down_since.remove(pod).is_some() {
            self.back_since.insert(pod.clone(), now);
        }
        true
    }

    /// Stops a process.
    pub fn stop(&mut self, pod: &PodId, now: u64) {
        if self.up.remove(pod).is_some() {
            self.down_since.insert(pod.clone(), now);
        }
    }

    fn has_majority(&self) -> bool {
        let voters = self.voters();
        2 * voters.iter().filter(|pod| self.is_up(pod)).count() > voters.len()
    }

    fn set_members(&mut self, members: BTreeMap<PodId, u32>) {
        let list: Vec<Member> = members.iter().map(member).collect();
        let ids = non_voters(&list);
        let pods = members.keys().zip(&list).filter(|(_, member)| ids.contains(&member.id));
        self.non_voters = pods.map(|(pod, _)| pod.clone()).collect();
        self.members = members;
    }

    /// Lets one second pass.
    pub fn step(&mut self, now: u64, rng: &mut SeededRng) {
        self.fill(rng);
        self.hand_over(now);
        if self.has_majority() {
            self.advance_change(now);
        }
    }

    /// Whether enough other replicas of a partition are up and complete.
    fn has_sources(&self, partition: usize, without: &PodId) -> bool {
        let replicas = &self.replicas[partition];
        let others = replicas.iter().filter(|pod| *pod != without && self.is_complete(pod, partition)).count();
        others >= (self.sources() as usize).min(replicas.len().saturating_sub(1)).max(1)
    }

    /// Lets each incomplete replica that has enough sources become complete, with some probability.
    fn fill(&mut self, rng: &mut SeededRng) {
        let mut filled = Vec::new();
        for (partition, replicas) in self.replicas.iter().enumerate() {
            for pod in replicas.iter().filter(|pod| self.is_up(pod) && !self.is_complete(pod, partition)) {
                if self.has_sources(partition, pod) && rng.percent(40) {
                    filled.push((self.up[pod].clone(), partition));
                }
            }
        }
        for (disk, partition) in filled {
            self.disks.get_mut(&disk).expect("it is there").complete.insert(partition);
        }
    }

    fn hand_over(&mut self, now: u64) {
        let up: BTreeSet<PodId> = self.up.keys().cloned().collect();
        let before = self.leavers.len();
        self.leavers.retain(|pod, until| !up.contains(pod) || *until > now);
        self.version += u64::from(self.leavers.len() != before);
    }

    /// Whether a change can make progress now, or what blocks it.
    fn can_advance(&self, change: &Change) -> Result<(), String> {
        let mut moving = change.joins.iter().chain(&change.leaves);
        if let Some(pod) = moving.find(|pod| !self.is_up(pod)) {
            return Err(format!("{pod} is down"));
        }
        for (partition, replicas) in self.replicas.iter().enumerate() {
            let mut gained = change.replicas_after[partition].iter().filter(|pod| !replicas.contains(pod));
            if !change.cancelled
                && let Some(pod) = gained.find(|pod| !self.is_up(pod))
            {
                return Err(format!("{pod} is to have partition {partition}, and is down"));
            }
            let complete = replicas.iter().filter(|pod| self.is_complete(pod, partition)).count();
            if complete < (self.sources() as usize).min(replicas.len()) && !(self.n == 2 && complete > 0) {
                return Err(format!("too few whole homes of {partition}"));
            }
        }
        Ok(())
    }

    fn advance_change(&mut self, now: u64) {
        let Some(mut change) = self.change.clone() else { return };
        if self.can_advance(&change).is_err() {
            return;
        }
        change.seconds_left = change.seconds_left.saturating_sub(1);
        if change.seconds_left > 0 {
            self.change = Some(change);
            return;
        }
        self.change = None;
        self.version += 1;
        self.epoch += 1;
        if change.cancelled {
            return;
        }
        self.switch_epoch(&change, now);
    }

    /// Switches to the new ring. Every new replica has all of its data by then.
    fn switch_epoch(&mut self, change: &Change, now: u64) {
        let old = std::mem::replace(&mut self.replicas, change.replicas_after.clone());
        for pod in self.members.keys().filter(|pod| !change.after.contains_key(*pod)) {
            self.gone.extend(self.last_incarnation.get(pod).map(|incarnation| (pod.clone(), *incarnation)));
            if !change.removes.contains(pod) {
                self.leavers.insert(pod.clone(), now + 3);
            }
        }
        self.set_members(change.after.clone());
        for (partition, replicas) in self.replicas.iter().enumerate() {
            for pod in replicas.iter().filter(|pod| !old[partition].contains(pod)) {
                if let Some(disk) = self.up.get(pod) {
                    self.disks.get_mut(disk).expect("it is there").complete.insert(partition);
                }
            }
        }
    }

    /// Like `RingAdmin.Apply`.
    pub fn apply(&mut self, version: u64, edits: &[Edit], rng: &mut SeededRng) -> Result<(), String> {
        if version != self.version || self.change.is_some() || !self.has_majority() {
            return Err("the ring has moved on, or nobody answers".to_owned());
        }
        let mut joins = BTreeSet::new();
        let mut leaves = BTreeSet::new();
        let mut removes = BTreeSet::new();
        let mut after = self.members.clone();
        for edit in edits {
            match edit {
                Edit::Join { pod, weight } => {
                    let disk = self.up.get(pod).ok_or_else(|| format!("{pod} does not answer"))?;
                    if self.gone.contains(&(pod.clone(), self.disks[disk].incarnation)) {
                        return Err(format!("{pod} left with this disk"));
                    }
                    joins.insert(pod.clone());
                    after.insert(pod.clone(), *weight);
                }
                Edit::Leave { pod } if self.is_up(pod) => {
                    leaves.insert(pod.clone());
                    after.remove(pod);
                }
                Edit::Leave { pod } => return Err(format!("{pod} is down")),
                Edit::Remove { pod } if self.leavers.remove(pod).is_some() => self.version += 1,
                Edit::Remove { pod } => {
                    let mut replicas = self.replicas.iter().enumerate().filter(|(_, replicas)| replicas.contains(pod));
                    if self.is_up(pod) || replicas.any(|(partition, _)| !self.has_sources(partition, pod)) {
                        return Err(format!("{pod} is alive, or the only copy"));
                    }
                    removes.insert(pod.clone());
                    after.remove(pod);
                }
                Edit::Reweigh { pod, weight } => {
                    after.insert(pod.clone(), *weight);
                }
            }
        }

        if after == self.members {
            return Ok(());
        }
        if after.len() < self.members.len().min(self.n as usize) {
            return Err("fewer than N would stay".to_owned());
        }
        self.version += 1;
        let id = self.version;
        let seconds_left = 3 + rng.below(20);
        let replicas_after = ring_of(self.n, &after);
        self.change =
            Some(Change { id, joins, leaves, removes, after, replicas_after, seconds_left, cancelled: false });
        Ok(())
    }

    /// Like `RingAdmin.Cancel`.
    pub fn cancel(&mut self, id: u64, now: u64) -> Result<(), String> {
        let change = self.change.as_mut().filter(|change| change.id == id && !change.cancelled);
        let change = change.ok_or("there is no such change")?;
        change.cancelled = true;
        change.seconds_left = change.seconds_left.min(4);
        let joins = std::mem::take(&mut change.joins);
        change.leaves.clear();
        self.version += 1;
        for pod in joins {
            self.leavers.insert(pod, now + 3);
        }
        Ok(())
    }

    /// How many hints wait.
    pub fn hints(&self, now: u64) -> u64 {
        let down = self.down_since.iter().filter(|(pod, _)| self.members.contains_key(*pod)).count();
        let back = self.back_since.iter().filter(|(_, since)| now < **since + 3).count();
        (down + back) as u64
    }

    /// A node's response to whether it has handed everything over.
    pub fn proof(&self, pod: &PodId) -> Option<ProofView> {
        let disk = self.up.get(pod)?;
        let owes = self.members.contains_key(pod) || self.leavers.contains_key(pod);
        let missing = if owes { vec!["it is in the ring".to_owned()] } else { vec![] };
        Some(ProofView { complete: !owes, incarnation: self.disks[disk].incarnation, missing })
    }

    fn last_gone(&self) -> BTreeMap<PodId, u64> {
        // The entries are in order, so the last incarnation of each pod remains.
        self.gone.iter().cloned().collect()
    }

    /// The nodes' answer to an operator. `None`: no node answers.
    pub fn view(&self, now: u64) -> Option<RingView> {
        if self.up.is_empty() || self.members.is_empty() {
            return None;
        }
        let mut nodes = BTreeMap::new();
        for (pod, disk) in &self.up {
            let incarnation = self.disks[disk].incarnation;
            let refilling = self.incomplete_partitions(pod) as u32;
            let hints = if self.members.contains_key(pod) { self.hints(now) } else { 0 };
            nodes.insert(pod.clone(), NodeView { up: true, incarnation, refilling, hints, ..NodeView::default() });
        }
        for (pod, since) in &self.down_since {
            let up = now < since + NOTICED_S;
            let incarnation = self.last_incarnation.get(pod).copied().unwrap_or(0);
            nodes.entry(pod.clone()).or_insert(NodeView { up, incarnation, ..NodeView::default() });
        }
        let change = self.change.as_ref().map(|change| ChangeView {
            id: change.id,
            joins: change.joins.clone(),
            leaves: change.leaves.clone(),
            cancelled: change.cancelled,
            blocked_by: self.can_advance(change).err().into_iter().collect(),
        });
        Some(RingView {
            version: self.version,
            epoch: self.epoch,
            confirmed: self.has_majority(),
            members: self.members.clone(),
            non_voters: self.non_voters.clone(),
            replicas: self.replicas.iter().cloned().collect(),
            change,
            leavers: self.leavers.keys().cloned().collect(),
            gone: self.last_gone(),
            behind: BTreeSet::new(),
            nodes,
            quorum: self.quorum(),
            sources: self.sources(),
            loss: None,
        })
    }
}

impl Store for Nodes {
    fn new(n: u32) -> Nodes {
        Nodes { n, ..Nodes::default() }
    }

    fn found(&mut self, members: BTreeMap<PodId, u32>) {
        Nodes::found(self, members);
    }

    fn step(&mut self, now: u64, rng: &mut SeededRng) {
        Nodes::step(self, now, rng);
    }

    fn start(&mut self, pod: &PodId, disk: &Uid, retired: Option<u64>, now: u64) -> bool {
        Nodes::start(self, pod, disk, retired, now)
    }

    fn stop(&mut self, pod: &PodId, now: u64) {
        Nodes::stop(self, pod, now);
    }

    fn ring_report(&self, _: usize, now: u64) -> Option<RingReport> {
        let proofs = self.up.keys().filter_map(|pod| Some((pod.clone(), self.proof(pod)?)));
        Some(RingReport { ring: self.view(now), proofs: proofs.collect() })
    }

    fn apply(&mut self, _: usize, change: RingChange<'_>, _: u64, rng: &mut SeededRng) -> Result<(), String> {
        Nodes::apply(self, change.version, change.edits, rng)
    }

    fn cancel(&mut self, _: usize, id: u64, now: u64) -> Result<(), String> {
        Nodes::cancel(self, id, now)
    }

    fn quorum(&self) -> u32 {
        Nodes::quorum(self)
    }

    fn sources(&self) -> u32 {
        Nodes::sources(self)
    }

    fn replicas(&self) -> &[Vec<PodId>] {
        &self.replicas
    }

    fn members(&self) -> Vec<PodId> {
        self.members.keys().cloned().collect()
    }

    fn voters(&self) -> Vec<PodId> {
        self.members.keys().filter(|pod| !self.non_voters.contains(pod)).cloned().collect()
    }

    fn hands_over(&self, pod: &PodId) -> bool {
        self.leavers.contains_key(pod)
    }

    fn concerns(&self, pod: &PodId) -> bool {
        let moves = |change: &Change| change.joins.contains(pod) || change.leaves.contains(pod);
        self.members.contains_key(pod) || self.leavers.contains_key(pod) || self.change.as_ref().is_some_and(moves)
    }

    fn is_quiet(&self) -> bool {
        self.change.is_none() && self.leavers.is_empty()
    }

    fn is_up(&self, pod: &PodId) -> bool {
        Nodes::is_up(self, pod)
    }

    fn serves(&self, pod: &PodId) -> bool {
        Nodes::serves(self, pod)
    }

    fn is_complete(&self, _: &PodId, disk: &Uid, partition: usize) -> bool {
        self.disks.get(disk).is_some_and(|disk| disk.complete.contains(&partition))
    }

    fn has_run(&self, pod: &PodId) -> bool {
        self.last_incarnation.contains_key(pod)
    }
}
