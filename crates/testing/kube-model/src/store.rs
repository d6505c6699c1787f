//! The interface to the store's nodes: processes that run on disks, a ring that operators can read and change, and
//! the true state by which the judge decides.
//!
//! The planner's tests implement it with a model, and the simulator with the real protocol. Nodes take time to answer,
//! so the caller starts a read or a change of the ring, and polls for the result in later seconds.

use std::collections::BTreeMap;

use dynamo_operator_planner::{Edit, PodId, ProofView, RingView, Uid};
use dynamo_test_support::random::SeededRng;

/// The nodes' answer to an operator.
#[derive(Debug, Clone, Default)]
pub struct RingReport {
    /// The ring. `None`: no node answers.
    pub ring: Option<RingView>,
    /// The proofs of decommission of the nodes that the ring does not involve.
    pub proofs: BTreeMap<PodId, ProofView>,
}

/// A change of the ring that an operator requests.
#[derive(Debug, Clone, Copy)]
pub struct RingChange<'a> {
    /// The version of the ring configuration for which it was planned.
    pub version: u64,
    /// What changes.
    pub edits: &'a [Edit],
    /// Whether the ring may have fewer zones than N afterwards.
    pub fewer_zones: bool,
}

/// The result of a ring change that an operator requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeResult {
    /// The change was made, or none was requested.
    Done,
    /// There is no response yet.
    Waits,
    /// The change was refused, or its result is unknown.
    Failed,
}

/// What an operator must never do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Harm {
    /// It took a range's quorum away.
    Disruption,
    /// It removed a pod or a disk that the ring needs.
    Departure,
}

/// The nodes of a store.
pub trait Store {
    /// A store with `n` replicas of each key, and no nodes yet.
    fn new(n: u32) -> Self;

    /// Founds the store with these members and their weights.
    fn found(&mut self, members: BTreeMap<PodId, u32>);

    /// Runs one second.
    fn step(&mut self, now: u64, rng: &mut SeededRng);

    /// Starts a process on a disk. `retired` is the last incarnation that left, by the node's configuration. Returns
    /// whether the process runs. If not, it is started again a second later.
    fn start(&mut self, pod: &PodId, disk: &Uid, retired: Option<u64>, now: u64) -> bool;

    /// Tells a process to stop.
    fn stop(&mut self, pod: &PodId, now: u64);

    /// Begins an operator's read of the ring.
    fn begin_ring_read(&mut self, _operator: usize, _now: u64) {}

    /// The result of the operator's last read of the ring. `None`: there is no response yet.
    fn ring_report(&self, operator: usize, now: u64) -> Option<RingReport>;

    /// Requests a ring change, like `RingAdmin.Apply`.
    ///
    /// # Errors
    /// The request is refused at once.
    fn apply(&mut self, operator: usize, change: RingChange<'_>, now: u64, rng: &mut SeededRng) -> Result<(), String>;

    /// Cancels a ring change, like `RingAdmin.Cancel`.
    ///
    /// # Errors
    /// The request is refused at once.
    fn cancel(&mut self, operator: usize, id: u64, now: u64) -> Result<(), String>;

    /// The result of the last ring change that the operator requested.
    fn change_result(&mut self, _operator: usize, _now: u64) -> ChangeResult {
        ChangeResult::Done
    }

    /// Forgets the requests of an operator that died.
    fn forget(&mut self, _operator: usize) {}

    /// The largest R or W of the buckets.
    fn quorum(&self) -> u32;

    /// The largest max(R, N - R + 1) of the buckets.
    fn sources(&self) -> u32;

    /// The true replicas of each partition.
    fn replicas(&self) -> &[Vec<PodId>];

    /// The true members of the ring, lowest first.
    fn members(&self) -> Vec<PodId>;

    /// Those of them that vote on the ring.
    fn voters(&self) -> Vec<PodId>;

    /// Whether the ring truly involves a node: it is a member, joins, leaves, or hands over.
    fn concerns(&self, pod: &PodId) -> bool;

    /// Whether a node has left the ring and still has data to hand over.
    fn hands_over(&self, pod: &PodId) -> bool;

    /// Whether no ring change is under way and no node hands over.
    fn is_quiet(&self) -> bool;

    /// Whether a node's process runs.
    fn is_up(&self, pod: &PodId) -> bool;

    /// Whether a node runs and is complete.
    fn serves(&self, pod: &PodId) -> bool;

    /// Whether a disk has everything of a partition.
    fn is_complete(&self, pod: &PodId, disk: &Uid, partition: usize) -> bool;

    /// Whether a node has ever run and been complete.
    fn has_run(&self, pod: &PodId) -> bool;

    /// Called when an operator did harm. `report` says what led there.
    fn harmed(&self, _harm: Harm, report: String) {
        panic!("{report}");
    }
}
