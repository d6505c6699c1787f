//! The nodes as the model of Kubernetes sees them: their real state in each second, which its judge uses, and what the
//! model wants from them. These requests are carried out when the second is over.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use dynamo_kube_model::{ChangeResult, Harm, RingChange, RingReport, SeededRng, Store};
use dynamo_operator_planner::{Edit, PodId, Uid};

/// What the model wants from the nodes.
#[derive(Debug)]
pub enum AdminRequest {
    /// These pods form the first ring.
    Found(Vec<PodId>),
    /// Run a process on a disk. If the disk's incarnation is `retired` or an earlier one, empty the disk first.
    Start { pod: PodId, disk: Uid, retired: Option<u64> },
    /// End a process.
    Stop(PodId),
    /// An operator asks for the ring.
    ReadRing { operator: usize },
    /// An operator asks for a change of the ring.
    Change { operator: usize, change: Change },
}

/// A change that an operator asks for.
#[derive(Debug)]
pub enum Change {
    /// A change of the ring of this version. `fewer_zones` allows fewer zones than N.
    Edits { version: u64, edits: Vec<Edit>, fewer_zones: bool },
    /// Cancel the change under way.
    Cancel { id: u64 },
}

pub struct ReportedDisk {
    pub uid: Uid,
    /// For each partition, whether the disk is complete.
    pub complete: Vec<bool>,
}

/// The nodes of a run.
#[derive(Default)]
pub struct Nodes {
    /// The largest R or W of the buckets.
    pub quorum: u32,
    /// The largest max(R, N - R + 1) of the buckets.
    pub sources: u32,
    /// The version of the ring configuration that the fields below describe.
    pub version: u64,
    pub replicas: Vec<Vec<PodId>>,
    pub members: BTreeSet<PodId>,
    pub voters: Vec<PodId>,
    /// The members, and the nodes that join, leave or hand over.
    pub concerned: BTreeSet<PodId>,
    pub leavers: BTreeSet<PodId>,
    pub quiet: bool,
    /// The running processes that are not stopping.
    pub up: BTreeSet<PodId>,
    /// Each pod's disk, as its node last reported it.
    pub disks: BTreeMap<PodId, ReportedDisk>,
    /// The pods that have been complete at least once.
    pub filled: BTreeSet<PodId>,
    pub requests: Vec<AdminRequest>,
    /// For each operator, the result of its last read of the ring. None: it is still under way.
    pub ring_reports: BTreeMap<usize, Option<RingReport>>,
    /// For each operator, the state of the last change that it asked for.
    pub pending: BTreeMap<usize, ChangeResult>,
    harm: RefCell<Option<(Harm, String)>>,
}

impl Nodes {
    /// The first violation, if there was one.
    pub fn harm(&self) -> Option<(Harm, String)> {
        self.harm.take()
    }
}

impl Store for Nodes {
    fn new(_: u32) -> Nodes {
        Nodes::default()
    }

    fn found(&mut self, members: BTreeMap<PodId, u32>) {
        self.requests.push(AdminRequest::Found(members.into_keys().collect()));
    }

    fn step(&mut self, _: u64, _: &mut SeededRng) {}

    fn start(&mut self, pod: &PodId, disk: &Uid, retired: Option<u64>, _: u64) -> bool {
        let is_up = self.up.contains(pod);
        if !is_up {
            self.requests.push(AdminRequest::Start { pod: pod.clone(), disk: disk.clone(), retired });
        }
        is_up
    }

    fn stop(&mut self, pod: &PodId, _: u64) {
        if self.up.remove(pod) {
            self.requests.push(AdminRequest::Stop(pod.clone()));
        }
    }

    fn begin_ring_read(&mut self, operator: usize, _: u64) {
        self.ring_reports.insert(operator, None);
        self.requests.push(AdminRequest::ReadRing { operator });
    }

    fn ring_report(&self, operator: usize, _: u64) -> Option<RingReport> {
        self.ring_reports.get(&operator).cloned().flatten()
    }

    fn apply(
        &mut self,
        operator: usize,
        RingChange { version, edits, fewer_zones }: RingChange<'_>,
        _: u64,
        _: &mut SeededRng,
    ) -> Result<(), String> {
        self.pending.insert(operator, ChangeResult::Waits);
        let change = Change::Edits { version, edits: edits.to_vec(), fewer_zones };
        self.requests.push(AdminRequest::Change { operator, change });
        Ok(())
    }

    fn cancel(&mut self, operator: usize, id: u64, _: u64) -> Result<(), String> {
        self.pending.insert(operator, ChangeResult::Waits);
        self.requests.push(AdminRequest::Change { operator, change: Change::Cancel { id } });
        Ok(())
    }

    /// A failure is reported once.
    fn change_result(&mut self, operator: usize, _: u64) -> ChangeResult {
        match self.pending.get(&operator) {
            Some(ChangeResult::Waits) => ChangeResult::Waits,
            Some(_) => self.pending.remove(&operator).unwrap_or(ChangeResult::Done),
            None => ChangeResult::Done,
        }
    }

    fn forget(&mut self, operator: usize) {
        self.pending.remove(&operator);
        self.ring_reports.remove(&operator);
    }

    fn quorum(&self) -> u32 {
        self.quorum
    }

    fn sources(&self) -> u32 {
        self.sources
    }

    fn replicas(&self) -> &[Vec<PodId>] {
        &self.replicas
    }

    fn members(&self) -> Vec<PodId> {
        self.members.iter().cloned().collect()
    }

    fn voters(&self) -> Vec<PodId> {
        self.voters.clone()
    }

    fn concerns(&self, pod: &PodId) -> bool {
        self.concerned.contains(pod)
    }

    fn hands_over(&self, pod: &PodId) -> bool {
        self.leavers.contains(pod)
    }

    fn is_quiet(&self) -> bool {
        self.quiet
    }

    fn is_up(&self, pod: &PodId) -> bool {
        self.up.contains(pod)
    }

    fn serves(&self, pod: &PodId) -> bool {
        let Some(disk) = self.disks.get(pod) else { return false };
        let mut partitions = self.replicas.iter().zip(&disk.complete);
        self.up.contains(pod) && partitions.all(|(replicas, is_complete)| *is_complete || !replicas.contains(pod))
    }

    fn is_complete(&self, pod: &PodId, uid: &Uid, partition: usize) -> bool {
        self.disks.get(pod).is_some_and(|disk| disk.uid == *uid && disk.complete.get(partition) == Some(&true))
    }

    fn has_run(&self, pod: &PodId) -> bool {
        self.filled.contains(pod)
    }

    fn harmed(&self, harm: Harm, report: String) {
        self.harm.borrow_mut().get_or_insert((harm, report));
    }
}
