//! Decides for the ring-change driver, from the nodes' reports, when the old replicas seal and the epoch switches
//! (§4.9).
//!
//! The driver stores nothing. It can fail at any moment, and another node continues from what the nodes report. Two
//! drivers at once do no harm: a seal is the same whichever node asks for it, and of two epoch switches the register
//! makes one.
//!
//! *When a step may switch the epoch.* For every affected partition, each gaining node must have everything from
//! `needed` old replicas that are complete, copied after they sealed. A write that W old replicas acknowledged reached
//! one of these, so the gaining node has it. The old replicas that have not sealed are too few for R or W. (The proof
//! is in docs/internals/RING.md.) While too few old replicas are complete, the driver asks none to seal. So requests go
//! on, and replicas that are being filled can finish.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::NodeId;

use crate::{
    TableReport,
    topology::{
        report::{FillReport, Report},
        step::{Affected, Step},
    },
};

/// How long the driver waits for old replicas that are slow to seal, once enough have sealed, in microseconds.
const GRACE_US: u64 = 1_000_000;
/// If old replicas are sealed for this long without an epoch switch, they may serve again, in microseconds.
const SEALED_MAX_US: u64 = 8_000_000;
/// The pause before the step is tried again after that, in microseconds.
const PAUSE_US: u64 = 5_000_000;

/// After this time nodes that have not reported on a step are named, in microseconds.
const LATE_US: u64 = 3_000_000;

/// What the driver does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Nothing but ask again.
    Wait,
    /// All gaining nodes have caught up, so the old replicas have to seal.
    Seal,
    /// The step is done, so the epoch switches.
    SwitchEpoch,
    /// The step can't be done now, so the old replicas serve again.
    Unseal,
}

/// The progress of a step, for people.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StepProgress {
    /// `copying` or `sealing`.
    pub phase: &'static str,
    /// Copies that the step makes.
    pub copies: usize,
    /// Copies that have caught up.
    pub copies_done: usize,
    /// Bytes that were received for the step.
    pub bytes: u64,
    /// Why the step makes no progress.
    pub blocked_by: Vec<String>,
}

/// The old replicas for which an epoch switch waits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitFor {
    /// As many as safety needs.
    Enough,
    /// These, and all others that answer.
    AllAlive,
}

/// The reports on a step, and its deadlines.
#[derive(Debug, Default)]
pub struct StepTracker {
    /// The register's version to which the tracked step belongs.
    version: u64,
    began: u64,
    /// Whether reports on the step are overdue.
    late: bool,
    reports: BTreeMap<NodeId, Report>,
    /// When the first old replica was seen to be sealed.
    sealed_since: Option<u64>,
    /// Since when enough old replicas are sealed and copied.
    enough_since: Option<u64>,
    /// After a seal was lifted, the next one waits until then.
    pause_until: u64,
}

impl StepTracker {
    /// A node's report.
    pub fn on_report(&mut self, from: NodeId, report: Report) {
        self.reports.insert(from, report);
    }

    /// Decides what to do now. `alive` are the nodes that are believed to answer.
    pub fn decide(&mut self, step: &Step, needed: usize, alive: &BTreeSet<NodeId>, now: u64) -> Decision {
        if self.version != step.version {
            self.version = step.version;
            self.began = now;
            self.sealed_since = None;
            self.enough_since = None;
        }
        self.late = now.saturating_sub(self.began) > LATE_US;

        // Requests wait for a sealed partition, so a seal must not last long.
        let sealed = |report: &Report| report.sealed || report.tables.sealed;
        let any_sealed = step.involved().iter().any(|id| self.report_on(step, *id).is_some_and(sealed));
        if !any_sealed {
            self.sealed_since = None;
        }
        let since = *self.sealed_since.get_or_insert(now);
        if any_sealed && now.saturating_sub(since) > SEALED_MAX_US {
            self.pause_until = now.saturating_add(PAUSE_US);
            return Decision::Unseal;
        }

        // The epoch switches when all old replicas that answer are done, or a moment after enough of them are.
        let done =
            |wait_for| step.affected.iter().all(|affected| self.is_done(step, affected, needed, wait_for, alive));
        if done(WaitFor::AllAlive) {
            return Decision::SwitchEpoch;
        }
        if done(WaitFor::Enough) {
            let enough = *self.enough_since.get_or_insert(now);
            if now.saturating_sub(enough) >= GRACE_US {
                return Decision::SwitchEpoch;
            }
        }

        let caught_up = step.affected.iter().all(|affected| self.has_caught_up(step, affected, needed, alive));
        if any_sealed || (caught_up && now >= self.pause_until) { Decision::Seal } else { Decision::Wait }
    }

    /// The progress of the step.
    pub fn progress(
        &self,
        step: &Step,
        needed: usize,
        alive: &BTreeSet<NodeId>,
        name: impl Fn(NodeId) -> String,
    ) -> StepProgress {
        let fills = || step.affected.iter().flat_map(|affected| affected.gained.iter().map(move |id| (affected, *id)));
        let caught_up = |(affected, id): &(&Affected, NodeId)| {
            self.fill(step, *id, affected.partition)
                .is_some_and(|fill| fill.caught_up.len() >= affected.needed(needed).max(1))
                && self.leader_reports(step, affected, |tables| &tables.caught_up)
        };
        let copies_done = fills().filter(caught_up).count();

        let mut blocked_by: Vec<String> =
            step.involved().into_iter().filter_map(|id| self.blocker(step, id, alive, &name)).collect();
        blocked_by.extend(self.too_few_sources(step, needed, alive, &name));

        let sealed = step.involved().iter().any(|id| self.report_on(step, *id).is_some_and(|report| report.sealed));
        StepProgress {
            phase: if sealed { "sealing" } else { "copying" },
            copies: step.copies(),
            copies_done,
            bytes: step.involved().iter().filter_map(|id| self.report_on(step, *id)).map(|report| report.bytes).sum(),
            blocked_by,
        }
    }

    /// Why a node holds the step up, if it does.
    fn blocker(
        &self,
        step: &Step,
        id: NodeId,
        alive: &BTreeSet<NodeId>,
        name: &impl Fn(NodeId) -> String,
    ) -> Option<String> {
        if !alive.contains(&id) {
            return Some(format!("{} does not answer", name(id)));
        }
        match self.report_on(step, id) {
            None if self.late && self.version == step.version => Some(format!("{} has not reported yet", name(id))),
            Some(report) if !report.blocked.is_empty() => Some(format!("{}: {}", name(id), report.blocked)),
            _ => None,
        }
    }

    /// A node's last report, if that is about this step.
    fn report_on(&self, step: &Step, id: NodeId) -> Option<&Report> {
        self.reports.get(&id).filter(|report| report.version == step.version)
    }

    fn fill(&self, step: &Step, id: NodeId, partition: u16) -> Option<&FillReport> {
        self.report_on(step, id)?.fills.iter().find(|fill| fill.partition == partition)
    }

    /// Whether an old replica is complete, so that copying everything from it gives everything that it ever
    /// acknowledged. A node that has not said so does not count.
    fn is_complete(&self, step: &Step, affected: &Affected, id: NodeId) -> bool {
        let reports_complete = |report: &Report| !report.lacking.contains(&affected.partition);
        affected.accept_loss || self.report_on(step, id).is_some_and(reports_complete)
    }

    /// Why there are too few old replicas to copy everything from, and what to do about it.
    fn too_few_sources(
        &self,
        step: &Step,
        needed: usize,
        alive: &BTreeSet<NodeId>,
        name: &impl Fn(NodeId) -> String,
    ) -> Vec<String> {
        let mut refilling = BTreeSet::new();
        let mut has_lost_replica = false;
        // The first partition that has too few replicas left, even if all of them are refilled.
        let mut hopeless = None;
        for affected in step.affected.iter().filter(|affected| !affected.gained.is_empty()) {
            let enough = affected.needed(needed);
            let complete = |id: &&NodeId| self.is_complete(step, affected, **id);
            if affected.sources.iter().filter(complete).count() >= enough {
                continue;
            }
            let left = affected.sources.len();
            if left < enough {
                hopeless.get_or_insert(affected);
            }
            let is_refilling =
                |id: &&NodeId| alive.contains(id) && self.report_on(step, **id).is_some() && !complete(id);
            refilling.extend(affected.sources.iter().filter(is_refilling));
            has_lost_replica |= left < affected.old.len();
        }

        let hint = "take the change back (`dynamo ring cancel`) and begin it again with --accept-loss: writes that \
            only nodes which are down for good or not whole had are lost then";
        let mut reasons = Vec::new();
        for id in refilling {
            let waits = format!("waiting for {}, which is being refilled", name(id));
            reasons.push(if has_lost_replica {
                format!("{waits}; if it needs who is down for good for that, {hint}")
            } else {
                waits
            });
        }
        if let Some(affected) = hopeless {
            let partition = affected.partition;
            let left = affected.sources.len();
            let enough = affected.needed(needed);
            reasons.push(format!(
                "{left} of the {enough} homes are left that must be read of partition {partition}; {hint}"
            ));
        }
        reasons
    }

    /// Whether the leader of the partition's tables lists it. If all old replicas are lost, there are no items to move.
    fn leader_reports(&self, step: &Step, affected: &Affected, list: fn(&TableReport) -> &Vec<u16>) -> bool {
        let lists = |report: &Report| list(&report.tables).contains(&affected.partition);
        !step.tables
            || affected.sources.is_empty()
            || affected.sources.iter().any(|id| self.report_on(step, *id).is_some_and(lists))
    }

    /// Whether step 1 is done for a partition, so that its old replicas may seal.
    fn has_caught_up(&self, step: &Step, affected: &Affected, needed: usize, alive: &BTreeSet<NodeId>) -> bool {
        let live_sources = || affected.sources.iter().filter(|id| alive.contains(id));
        // If no node gains the partition, nothing is copied, and incomplete replicas count too.
        let counts = |id: &&NodeId| affected.gained.is_empty() || self.is_complete(step, affected, **id);
        let has_copied_all = |gained: &NodeId| {
            let fill = self.fill(step, *gained, affected.partition);
            fill.is_some_and(|fill| live_sources().all(|id| fill.caught_up.contains(id)))
        };
        live_sources().filter(counts).count() >= affected.needed(needed)
            && self.leader_reports(step, affected, |tables| &tables.caught_up)
            && affected.gained.iter().all(has_copied_all)
    }

    /// Whether step 2 is done for a partition, so that the epoch may switch.
    fn is_done(
        &self,
        step: &Step,
        affected: &Affected,
        needed: usize,
        wait_for: WaitFor,
        alive: &BTreeSet<NodeId>,
    ) -> bool {
        let enough = affected.needed(needed);
        let awaited = || affected.sources.iter().filter(|id| wait_for == WaitFor::AllAlive && alive.contains(id));

        let is_sealed = |id: &NodeId| self.report_on(step, *id).is_some_and(|report| report.sealed);
        let are_sealed =
            affected.sources.iter().filter(|id| is_sealed(id)).count() >= enough && awaited().all(is_sealed);

        let has_drained = |gained: &NodeId| {
            let Some(fill) = self.fill(step, *gained, affected.partition) else { return false };
            // An incomplete replica never gives everything, so the step does not wait for it.
            let mut complete = awaited().filter(|id| self.is_complete(step, affected, **id));
            affected.sources.iter().filter(|id| fill.drained.contains(id)).count() >= enough
                && complete.all(|id| fill.drained.contains(id))
        };
        are_sealed
            && self.leader_reports(step, affected, |tables| &tables.handed_over)
            && affected.gained.iter().all(has_drained)
    }
}
