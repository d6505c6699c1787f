//! Checks the reports of possible losses against what has happened to the disks.
//!
//! - A node reports a partition only if a majority of its replicas had lost their disks at the same time, or if an old
//!   copy of a disk has served. The disk of a node whose join is forgotten counts as lost.
//! - With three zones, the loss of one zone's disks does not cost the register its majority.
//! - The other checkers excuse a write only if it began before a loss that covers it, and an administrator has seen
//!   that loss. So they notice each lost write that no report covers.
//! - If an old copy has cost an item its last write, a replica has set that write aside.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use dynamo_history::tables::{Command, Operation, TableCallOutcome};
use dynamo_maintenance::loss::PossibleLoss;
use dynamo_ring::Partition;

use super::voters::has_three_zones;
use crate::{
    coverage::cover,
    history::{Ending, Evidence, Guarantee, WriteOutcome, lost},
    table_client::partition_of,
    world::{EPOCH_MS, Kernel, Shape, View},
};

/// Without faults, a new cluster has chosen its voters in this time, microseconds.
const FOUNDING_US: u64 = 3_000_000;

/// What has happened to the disks, and what administrators have accepted.
#[derive(Default)]
pub struct Losses {
    /// The incarnation of each node at its last start. It is a time in milliseconds.
    incarnations: BTreeMap<u8, u64>,
    /// The nodes whose disks are replaced, and not yet refilled and admitted.
    lost: BTreeSet<u8>,
    /// What `lost` was each time that it grew.
    lost_together: Vec<BTreeSet<u8>>,
    /// Those of `lost` that were members then. The others had left the ring, and handed everything over.
    lost_members: BTreeSet<u8>,
    most_lost_members: usize,
    /// Nodes that got an old copy of their disk, with its incarnation.
    old_copies: BTreeSet<(u8, u64)>,
    old_copy_served: bool,
    /// Whether a node has reported the loss of the ring's register, which has not been recovered since.
    votes_lost: bool,
    forgotten: Vec<ForgottenRing>,
    /// How many faults are under way.
    faults: u32,
    /// Whether a fault may have kept the new cluster from choosing its voters.
    was_founding_disturbed: bool,
    /// For each accepted partition, the time before which its writes may be missing, microseconds.
    excused: BTreeMap<u16, u64>,
    last_accepted: Option<PossibleLoss>,
}

/// A version of the ring configuration that no member knew when the register was recovered.
struct ForgottenRing {
    view: Rc<View>,
    /// The version with which the register went on.
    recovered: Rc<View>,
}

impl Losses {
    /// A node starts. If its incarnation has changed, it has lost its disk.
    pub fn started(&mut self, node: u8, incarnation: u64, is_member: bool) {
        if self.incarnations.insert(node, incarnation).is_some_and(|before| before != incarnation) {
            self.lost.insert(node);
            self.lost_together.push(self.lost.clone());
            if is_member {
                self.lost_members.insert(node);
            }
            self.most_lost_members = self.most_lost_members.max(self.lost_members.len());
        }
    }

    /// A node's disk is replaced by an old copy, which has this incarnation.
    pub fn put_back(&mut self, node: u8, incarnation: u64) {
        self.old_copies.insert((node, incarnation));
    }

    /// The node acts as if its disk were no old copy.
    pub fn serves(&mut self, node: u8, incarnation: u64) {
        self.old_copy_served |= self.old_copies.contains(&(node, incarnation));
    }

    /// Whether so many of these nodes had lost their disks at the same time.
    fn lost_at_least(&self, nodes: &[u8], least: usize) -> bool {
        self.lost_together.iter().any(|lost| nodes.iter().filter(|node| lost.contains(node)).count() >= least)
    }

    /// Whether a majority of these nodes had lost their disks at the same time.
    pub fn lost_majority_of(&self, replicas: &[u8]) -> bool {
        self.lost_at_least(replicas, replicas.len() / 2 + 1)
    }

    pub fn is_lost(&self, node: u8) -> bool {
        self.lost.contains(&node)
    }

    pub fn refilled(&mut self, node: u8) {
        self.lost.remove(&node);
        self.lost_members.remove(&node);
    }

    /// Notes that a fault begins or ends.
    pub fn fault(&mut self, begins: bool, now_us: u64) {
        self.was_founding_disturbed |= now_us < FOUNDING_US;
        self.faults = if begins { self.faults + 1 } else { self.faults - 1 };
    }

    /// Whether nothing keeps a disk from being refilled and admitted.
    pub fn is_calm(&self) -> bool {
        self.faults == 0 && !self.votes_lost
    }

    pub fn were_accepted(&self) -> bool {
        !self.excused.is_empty()
    }

    pub fn has_lost_votes(&self) -> bool {
        self.votes_lost
    }

    pub fn votes_recovered(&mut self) {
        self.votes_lost = false;
    }

    /// Whether half of the voters of any of these rings may have lost their disks at the same time.
    pub fn has_lost_half_of_any<'a>(&self, views: impl Iterator<Item = &'a Rc<View>>) -> bool {
        let mut groups = views.flat_map(|view| view.possible_voters());
        groups.any(|voters| self.lost_at_least(&voters, voters.len().div_ceil(2)))
    }

    /// Whether a node is a founder, and still has its first disk.
    pub fn is_intact_founder(&self, node: u8, shape: &Shape) -> bool {
        usize::from(node) < shape.ring.members().len() && !self.lost_together.iter().any(|lost| lost.contains(&node))
    }

    /// Whether emptied founders may have chosen other values than those up to `view`. If they know when the cluster was
    /// founded, one intact founder prevents that.
    pub fn may_have_forked(&self, view: &View, shape: &Shape) -> bool {
        let has_witness = shape.plan.cluster.knows_founding
            && self.old_copies.is_empty()
            && (0..shape.nodes()).any(|node| self.is_intact_founder(node, shape));
        !has_witness && view.possible_voters().iter().any(|voters| self.lost_majority_of(voters))
    }

    /// Whether the disks that were lost together were always of one zone, in a cluster that had chosen its voters.
    fn lost_one_zone_at_most(&self, zones: u8) -> bool {
        let is_one_zone = |lost: &BTreeSet<u8>| BTreeSet::from_iter(lost.iter().map(|node| node % zones)).len() == 1;
        !self.was_founding_disturbed && self.old_copies.is_empty() && self.lost_together.iter().all(is_one_zone)
    }

    pub fn rings_forgotten<'a>(&mut self, recovered: &Rc<View>, forgotten: impl Iterator<Item = &'a Rc<View>>) {
        self.forgotten.extend(forgotten.map(|view| ForgottenRing { view: view.clone(), recovered: recovered.clone() }));
    }

    pub fn forgotten(&self, version: u64) -> Option<&Rc<View>> {
        self.forgotten.iter().map(|ring| &ring.view).find(|view| view.version == version)
    }

    /// Whether most of a partition's replicas in a forgotten ring have lost their disks, or were forgotten with it.
    fn forgot_most_of(&self, partition: Partition) -> bool {
        self.forgotten.iter().any(|ForgottenRing { view, recovered }| {
            let replicas = view.replicas(partition);
            let (members, new): (Vec<u8>, Vec<u8>) =
                replicas.iter().partition(|id| recovered.walk(partition).contains(id));
            self.lost_at_least(&members, (replicas.len() / 2 + 1).saturating_sub(new.len()))
        })
    }

    /// Whether a loss has further partitions, and no other disks than the last accepted one.
    pub fn extends_accepted(&self, loss: &PossibleLoss) -> bool {
        self.last_accepted.as_ref().is_some_and(|accepted| {
            let has_same_disks = loss.nodes.is_subset(&accepted.nodes) && loss.noticed_ms <= accepted.noticed_ms;
            has_same_disks && loss.partitions.iter().any(|partition| !self.excused.contains_key(partition))
        })
    }

    /// An administrator accepts a loss. That excuses the writes to its partitions from before it was noticed.
    pub fn accepted(&mut self, loss: &PossibleLoss) {
        self.last_accepted = Some(loss.clone());
        // A node's clock counts whole milliseconds from its start.
        let before_us = (loss.noticed_ms.saturating_sub(EPOCH_MS) + 2) * 1000;
        for partition in &loss.partitions {
            let excused = self.excused.entry(*partition).or_default();
            *excused = before_us.max(*excused);
        }
    }
}

/// Checks that the loss which a node reports can have happened.
pub fn check_report(kernel: &mut Kernel, node: u8, loss: &PossibleLoss) {
    cover!("loss.reported");
    let losses = &kernel.losses;
    let is_lost =
        |partition: &u16| kernel.views().any(|view| losses.lost_majority_of(view.replicas(Partition(*partition))));
    let survived =
        loss.partitions.iter().find(|partition| !is_lost(partition) && !losses.forgot_most_of(Partition(**partition)));

    let has_votes = loss.ring && !losses.has_lost_half_of_any(kernel.views());
    let has_other_zones = loss.ring
        && losses.lost_one_zone_at_most(kernel.shape.plan.cluster.zones)
        && kernel.views().all(|view| has_three_zones(view.ring()));

    match survived {
        Some(_) if losses.old_copy_served => cover!("loss.old_copy"),
        Some(survived) => kernel
            .report_violation("losses", format!("node-{node} reports p{survived}, and a majority of it has survived")),
        None => {}
    }
    if has_votes {
        kernel.report_violation(
            "losses",
            format!("node-{node} reports the ring, and a majority of its voters has survived"),
        );
    }
    if has_other_zones {
        kernel.report_violation("losses", format!("node-{node} reports the ring, and only one zone has lost disks"));
    }
    kernel.losses.votes_lost |= loss.ring;
}

/// Ends a run: takes the promises that accepted losses have voided out of its histories.
pub fn check_losses(kernel: &mut Kernel, endings: &[Ending], quarantine: &[i64]) {
    if kernel.losses.lost_together.is_empty() {
        return;
    }
    excuse_keys(kernel, endings);

    let mut by_item: BTreeMap<u16, Vec<Operation>> = BTreeMap::new();
    for operation in kernel.table_clients.history.drain(..) {
        by_item.entry(operation.item).or_default().push(operation);
    }
    for (item, mut operations) in by_item {
        if let Some(before_us) = kernel.losses.excused.get(&partition_of(item, &kernel.shape)).copied() {
            check_quarantine(kernel, &operations, quarantine);
            operations = history_after_loss(operations, before_us);
        }
        kernel.table_clients.history.extend(operations);
    }
}

/// Drops the reads of buckets that a loss may have affected, and makes the outcome of such writes unknown.
fn excuse_keys(kernel: &mut Kernel, endings: &[Ending]) {
    let shape = kernel.shape.clone();
    let losses = &kernel.losses;
    let terms = shape.plan.terms();

    // A sloppy write may have been only at fallbacks. The report says that this holds for all partitions. Without a
    // report it is a documented limit.
    let w = usize::from(terms.replication) / 2 + 1;
    let unreported = terms.nodes > terms.replication && losses.most_lost_members >= w;
    if terms.nodes > terms.replication && !unreported && losses.lost_together.iter().any(|lost| lost.len() >= w) {
        cover!("loss.rejoins_excuse_nothing");
    }
    let last_loss_us = losses.incarnations.values().max().map(|ms| (ms.saturating_sub(EPOCH_MS) + 1) * 1000);
    let mut sloppy_before_us = losses.excused.values().max().copied();
    if unreported {
        sloppy_before_us = sloppy_before_us.max(last_loss_us);
    }

    // The time before which a key's writes may be missing.
    let excused = |key: u16| {
        if shape.bucket_of(key).strict {
            losses.excused.get(&shape.partition(key).0).copied()
        } else {
            sloppy_before_us
        }
    };
    if lost(&Evidence::new(&terms, &kernel.history, endings)).any(|(key, _)| excused(key).is_some()) {
        cover!("loss.write_lost");
    }

    // Former replicas that have lost their fences take strict writes until they hear of the present ring. They hand
    // them over later, so these writes must not be lost, but a read may miss them.
    let unfenced = |key: &u16| {
        let replicas: Vec<&[u8]> = kernel.views().map(|view| view.replicas(shape.partition(*key))).collect();
        replicas.iter().any(|former| Some(former) != replicas.last() && losses.lost_majority_of(former))
    };
    let unfenced: BTreeSet<u16> = (0..shape.plan.keys).filter(unfenced).collect();

    kernel.history.reads.retain(|read| excused(read.key).is_none() && !unfenced.contains(&read.key));
    for write in &mut kernel.history.writes {
        if write.outcome == WriteOutcome::Acknowledged && Some(write.began_us) < excused(write.key) {
            write.outcome = WriteOutcome::Unknown;
            write.guarantee = Guarantee::None;
        }
    }
}

/// An item's requests after a loss. They begin with one that ran alone and shows the item's value, as a write of it.
fn history_after_loss(mut operations: Vec<Operation>, loss_us: u64) -> Vec<Operation> {
    operations.retain(|operation| operation.command != Command::EventualGet);
    let ran_alone = |one: &Operation| {
        operations.iter().filter(|other| other.began_us <= one.ended_us && other.ended_us >= one.began_us).count() == 1
    };
    let mut candidates = operations.iter().filter(|operation| operation.began_us > loss_us && ran_alone(operation));
    let first = candidates.find_map(|operation| {
        let TableCallOutcome::Done(value) = operation.outcome else { return None };
        Some(Operation { command: Command::Set(value), ..*operation })
    });
    let Some(first) = first else { return Vec::new() };

    operations.retain(|operation| operation.began_us > first.ended_us);
    operations.insert(0, first);
    operations
}

/// Checks that an item's last write is in a replica's quarantine if it is lost. This holds if only one disk was lost at
/// a time, because another replica then had each acknowledged write.
fn check_quarantine(kernel: &mut Kernel, operations: &[Operation], quarantine: &[i64]) {
    let may_write = |operation: &&Operation| {
        operation.command.is_write()
            && matches!(operation.outcome, TableCallOutcome::Done(_) | TableCallOutcome::Unknown)
    };
    let (Some(last), Some(end)) = (operations.iter().rfind(may_write), operations.last()) else { return };
    let is_last =
        operations.iter().filter(may_write).filter(|operation| operation.ended_us >= last.began_us).count() == 1;
    let (TableCallOutcome::Done(Some(written)), TableCallOutcome::Done(left)) = (last.outcome, end.outcome) else {
        return;
    };
    if !is_last || left == Some(written) || kernel.losses.lost_together.iter().any(|lost| lost.len() > 1) {
        return;
    }
    if quarantine.contains(&written) {
        cover!("loss.set_aside");
    } else if kernel.shape.plan.cluster.replication > 1 {
        kernel.report_violation("losses", format!("item-{}: {last} is lost, and no home has set it aside", last.item));
    }
}
