//! This node's part in the present step of a ring change. It copies the partitions that it gains, seals those that it
//! is an old replica of, and reports how far it is.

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
        jobs::{Job, Why},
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
        let affected =
            self.step.iter().flat_map(|step| &step.affected).find(|affected| affected.partition == partition);
        affected
            .zip(self.fills.get(&partition))
            .is_some_and(|(affected, fill)| fill.drained().len() >= affected.needed(needed))
    }

    /// Works out what the ring configuration means for this node.
    pub(crate) fn begin_step(&mut self, node: &NodeView) {
        let ring_config = &node.ring_config;
        self.step = Step::of(node.version, ring_config);
        (self.sealing, self.fetched, self.tables, self.with_items) = Default::default();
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

    /// Stops serving the partitions that the step moves.
    pub(crate) fn seal(&mut self, node: &NodeView, version: u64, disk_ready: bool, out: &mut Outbox) {
        if version != node.version || node.adopting {
            return;
        }
        let Some(step) = &self.step else { return };
        if !self.sealing {
            self.sealing = true;
            self.fills.values_mut().for_each(Fill::sealing);
        }
        let epoch = step.epoch;
        let mine = step.of_replica(node.me).map(|affected| affected.partition);
        let partitions: Vec<u16> = mine.filter(|partition| !self.sealed.contains(partition)).collect();
        if !partitions.is_empty() && !out.is_sealing() && disk_ready {
            let request = StoreRequest::Fence { partitions: partitions.clone(), epoch: epoch + 1, watermark: 0 };
            out.store(PendingIo::Sealed(epoch, partitions), request);
        }
    }

    /// Whether a reader gets everything that this node ever applied to a partition as a replica of the settled epoch,
    /// in any incarnation. That is so if the partition is sealed and complete. A damaged record makes the partition
    /// incomplete before it is removed.
    pub(crate) fn gives_all(&self, node: &NodeView, partition: u16, complete: bool) -> bool {
        let loss = node.ring_config.change().is_some_and(|change| change.accept_loss);

        node.verified && self.sealed.contains(&partition) && (loss || complete)
    }

    /// A seal is durable.
    pub(crate) fn on_sealed(&mut self, node: &NodeView, epoch: u64, partitions: Vec<u16>) {
        if epoch == node.ring_config.ring().epoch() {
            self.sealed.extend(partitions);
        }
    }

    /// The comparisons that are due.
    pub(crate) fn due(&self, peers: &Peers, now: u64) -> Vec<Job> {
        self.fills.values().flat_map(|fill| fill.jobs(Why::Fill, self.sealing, peers.reachable(), now)).collect()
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
        let moving = self.step.iter().flat_map(|step| &step.affected).any(|affected| affected.partition == partition);
        if moving { Class::Transfers } else { Class::AntiEntropy }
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
        let replicas = || self.step.iter().flat_map(|step| step.of_replica(node.me));
        let mut mine = replicas().peekable();
        let lacks = |partition: &u16| !completeness.has(node, *partition);
        Report {
            version: node.version,
            incarnation: node.incarnation,
            sealed: node.verified
                && mine.peek().is_some()
                && mine.all(|affected| self.sealed.contains(&affected.partition)),
            lacking: replicas().map(|affected| affected.partition).filter(lacks).collect(),
            fills: self.fills.values().map(fill).collect(),
            bytes: self.fetched,
            handed_off: handed_off.len() as u32,
            refilling: completeness.refilling() as u32,
            blocked: self.error(node),
            tables: self.tables.clone(),
        }
    }

    fn error(&self, node: &NodeView) -> String {
        let error =
            self.fills.values().find_map(|fill| fill.error().map(|(peer, ended)| (fill.partition, peer, ended)));
        error.map_or_else(String::new, |(partition, peer, ended)| {
            let name =
                node.ring_config.ring().member(peer).map_or_else(|| peer.to_string(), |member| member.name.clone());
            let why = error::words(&name, ended);
            format!("partition {partition} could not be copied on the last attempt: {why}; it is tried again")
        })
    }
}
