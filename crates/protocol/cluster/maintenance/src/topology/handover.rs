//! This node's part in the present step of a ring change (RING.md, "Joins and leaves"). It copies the partitions that
//! it gains, seals those of which it is an old replica, and reports how far it is.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_transfer::{Class, ComparisonOutcome};

use crate::{
    TableReport,
    cluster::{NodeView, Peers},
    effect::StoreRequest,
    outbox::{Outbox, PendingIo},
    repair::{
        completeness::Completeness,
        fill::Fill,
        jobs::{Job, JobReason},
    },
    topology::{
        error,
        handed_off::HandedOffPartitions,
        report::{FillReport, Report},
        step::{Affected, Step},
    },
};

/// The present step at this node.
#[derive(Default)]
pub(crate) struct Handover {
    step: Option<Step>,
    sealing: bool,
    /// Partitions that this node has durably sealed for the settled epoch.
    sealed: BTreeSet<u16>,
    /// The partitions that this node gains.
    fills: BTreeMap<u16, Fill>,
    /// Bytes received for the step.
    fetched: u64,
    /// How far the tables have moved their items.
    tables: TableReport,
    /// The partitions whose items this disk has got.
    with_items: BTreeSet<u16>,
}

impl Handover {
    /// A fence above the settled `epoch` is a seal from before the restart.
    pub(crate) fn new(fences: &[u64], epoch: u64) -> Self {
        let sealed = (0..).zip(fences).filter(|(_, fence)| **fence > epoch).map(|(partition, _)| partition);
        Self { sealed: sealed.collect(), ..Self::default() }
    }

    pub(crate) fn step(&self) -> Option<&Step> {
        self.step.as_ref()
    }

    /// Whether the old replicas were asked to seal. Clients wait from then on.
    pub(crate) fn is_sealing(&self) -> bool {
        self.sealing
    }

    pub(crate) fn has_sealed(&self, partition: u16) -> bool {
        self.sealed.contains(&partition)
    }

    pub(crate) fn gains(&self, partition: u16) -> bool {
        self.fills.contains_key(&partition)
    }

    /// Whether this node has everything of a gained partition from as many sources as needed.
    pub(crate) fn has_filled(&self, partition: u16, needed: usize) -> bool {
        let Some(fill) = self.fills.get(&partition) else { return false };
        self.affected(partition).is_some_and(|affected| fill.drained().len() >= affected.needed(needed))
    }

    /// How the present step moves a partition, if it does.
    fn affected(&self, partition: u16) -> Option<&Affected> {
        self.step.as_ref()?.affected.iter().find(|affected| affected.partition == partition)
    }

    /// Works out what the ring configuration means for this node.
    pub(crate) fn begin_step(&mut self, node: &NodeView) {
        let ring_config = &node.ring_config;
        self.step = Step::of(node.version, ring_config);
        // The seals stay. Only an epoch switch lifts them.
        self.sealing = false;
        self.fetched = 0;
        self.tables = TableReport::default();
        self.with_items.clear();

        let me = node.me;
        let fill = |affected: &Affected| {
            // Each gained partition begins with another source, so that one source does not serve all of them.
            let mut sources = affected.sources.clone();
            let first = usize::from(affected.partition) % sources.len().max(1);
            sources.rotate_left(first);
            (affected.partition, Fill::new(affected.partition, sources))
        };
        self.fills = self.step.iter().flat_map(|step| step.gained_by(me)).map(fill).collect();
    }

    pub(crate) fn on_tables(&mut self, report: TableReport, with_items: BTreeSet<u16>) {
        self.tables = report;
        self.with_items = with_items;
    }

    /// The epoch switched, which ends all seals.
    pub(crate) fn on_epoch_switch(&mut self) {
        self.sealed.clear();
    }

    /// Step 2: stops serving the partitions that the step moves, by raising their fences to the next epoch.
    pub(crate) fn seal(&mut self, node: &NodeView, version: u64, disk_ready: bool, out: &mut Outbox) {
        if version != node.version || node.adopting {
            return;
        }
        let Some(step) = &self.step else { return };
        assert_eq!(step.epoch, node.ring_config.ring().epoch(), "a node seals only for the step of its present ring");
        if !self.sealing {
            self.sealing = true;
            for fill in self.fills.values_mut() {
                fill.sealing();
            }
        }

        // The driver repeats its request, so a seal that can't be written now follows later.
        let epoch = step.epoch;
        let mine = step.of_replica(node.me).map(|affected| affected.partition);
        let partitions: Vec<u16> = mine.filter(|partition| !self.sealed.contains(partition)).collect();
        if !partitions.is_empty() && !out.is_sealing() && disk_ready {
            let request = StoreRequest::Fence { partitions: partitions.clone(), epoch: epoch + 1, watermark: 0 };
            out.store(PendingIo::Sealed { epoch, partitions }, request);
        }
    }

    /// Whether a reader gets everything that this node ever applied to a partition as a replica of the settled epoch,
    /// in any incarnation. That is so if the partition is sealed and complete. A damaged record makes the partition
    /// incomplete before it is removed.
    pub(crate) fn gives_all(&self, node: &NodeView, partition: u16, complete: bool) -> bool {
        let accepts_loss = node.ring_config.change().is_some_and(|change| change.accept_loss);
        node.verified && self.sealed.contains(&partition) && (accepts_loss || complete)
    }

    /// A seal is durable.
    pub(crate) fn on_sealed(&mut self, node: &NodeView, epoch: u64, partitions: Vec<u16>) {
        if epoch == node.ring_config.ring().epoch() {
            self.sealed.extend(partitions);
        }
    }

    /// The comparisons that are due.
    pub(crate) fn due(&self, peers: &Peers, now: u64) -> Vec<Job> {
        self.fills.values().flat_map(|fill| fill.jobs(JobReason::Fill, self.sealing, peers.reachable(), now)).collect()
    }

    pub(crate) fn on_begun(&mut self, job: Job) {
        if let Some(fill) = self.fills.get_mut(&job.partition) {
            fill.begun(job.peer);
        }
    }

    pub(crate) fn on_ended(&mut self, job: Job, outcome: &ComparisonOutcome, now: u64) {
        self.fetched += outcome.moved.fetched_bytes;
        if let Some(fill) = self.fills.get_mut(&job.partition) {
            fill.ended(job.peer, outcome.ended, now);
        }
    }

    /// The class whose share pays for a peer's request. The request does not say why the peer asks.
    pub(crate) fn class_of(&self, partition: u16) -> Class {
        if self.affected(partition).is_some() { Class::Transfers } else { Class::AntiEntropy }
    }

    /// This node's part in the present step.
    pub(crate) fn report(
        &self,
        node: &NodeView,
        handed_off: &HandedOffPartitions,
        completeness: &Completeness,
    ) -> Report {
        // The leader may have handed the items to an earlier disk of this node. The step then has to be tried again.
        let has_items = |partition| !node.ring_config.has_tables() || self.with_items.contains(&partition);
        let fill = |fill: &Fill| FillReport {
            partition: fill.partition,
            caught_up: fill.caught_up(),
            drained: if has_items(fill.partition) { fill.drained() } else { Vec::new() },
        };
        let as_old_replica =
            || self.step.iter().flat_map(|step| step.of_replica(node.me)).map(|affected| affected.partition);
        let has_sealed_all =
            as_old_replica().next().is_some() && as_old_replica().all(|partition| self.has_sealed(partition));
        Report {
            version: node.version,
            incarnation: node.incarnation,
            // An old copy of the disk may lack writes from before its seal.
            sealed: node.verified && has_sealed_all,
            lacking: as_old_replica().filter(|partition| !completeness.has(node, *partition)).collect(),
            fills: self.fills.values().map(fill).collect(),
            bytes: self.fetched,
            handed_off: handed_off.len() as u32,
            refilling: completeness.refilling() as u32,
            blocked: self.error(node),
            tables: self.tables.clone(),
        }
    }

    /// Why a copy makes no progress. Empty if all do.
    fn error(&self, node: &NodeView) -> String {
        for fill in self.fills.values() {
            let Some((peer, ended)) = fill.error() else { continue };
            let partition = fill.partition;
            let name =
                node.ring_config.ring().member(peer).map_or_else(|| peer.to_string(), |member| member.name.clone());
            let why = error::describe(&name, ended);
            return format!("partition {partition} could not be copied on the last attempt: {why}; it is tried again");
        }
        String::new()
    }
}
