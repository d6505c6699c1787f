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
        report::Report,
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

/// The reports on a step, and its deadlines.
#[derive(Debug, Default)]
pub struct StepTracker {
    version: u64,
    began: u64,
    /// Whether reports on the step are overdue.
    late: bool,
    reports: BTreeMap<NodeId, Report>,
    sealed_since: Option<u64>,
    enough_since: Option<u64>,
    pause_until: u64,
}

impl StepTracker {
    /// A node's report.
    pub fn on_report(&mut self, from: NodeId, report: Report) {
        self.reports.insert(from, report);
    }

    /// The last report of a node.
    pub fn report(&self, of: NodeId) -> Option<&Report> {
        self.reports.get(&of)
    }

    /// Forgets the reports of nodes that no longer take part.
    pub fn retain(&mut self, members: &BTreeSet<NodeId>) {
        self.reports.retain(|id, _| members.contains(id));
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
        let sealed = |report: &Report| report.sealed || report.tables.sealed;
        let any_sealed = step.involved().iter().any(|id| self.of(step, *id).is_some_and(sealed));
        if !any_sealed {
            self.sealed_since = None;
        }
        let since = *self.sealed_since.get_or_insert(now);
        if any_sealed && now.saturating_sub(since) > SEALED_MAX_US {
            self.pause_until = now.saturating_add(PAUSE_US);
            return Decision::Unseal;
        }
        let done = |all| step.affected.iter().all(|affected| self.is_done(step, affected, needed, all, alive));
        if done(true) {
            return Decision::SwitchEpoch;
        }
        if done(false) {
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
        let mut blocked_by = Vec::new();
        for id in step.involved() {
            match self.of(step, id) {
                _ if !alive.contains(&id) => blocked_by.push(format!("{} does not answer", name(id))),
                None if !self.late || self.version != step.version => {}
                None => blocked_by.push(format!("{} has not reported yet", name(id))),
                Some(report) if !report.blocked.is_empty() => {
                    blocked_by.push(format!("{}: {}", name(id), report.blocked));
                }
                Some(_) => {}
            }
        }
        blocked_by.extend(self.too_few_sources(step, needed, alive, &name));
        let sealed = step.involved().iter().any(|id| self.of(step, *id).is_some_and(|report| report.sealed));
        StepProgress {
            phase: if sealed { "sealing" } else { "copying" },
            copies: step.copies(),
            copies_done,
            bytes: step.involved().iter().filter_map(|id| self.of(step, *id)).map(|report| report.bytes).sum(),
            blocked_by,
        }
    }

    fn of(&self, step: &Step, id: NodeId) -> Option<&Report> {
        self.reports.get(&id).filter(|report| report.version == step.version)
    }

    fn fill(&self, step: &Step, id: NodeId, partition: u16) -> Option<&crate::topology::report::FillReport> {
        self.of(step, id)?.fills.iter().find(|fill| fill.partition == partition)
    }

    /// Whether an old replica is complete, so that copying everything from it gives everything that it ever
    /// acknowledged. A node that has not said so does not count.
    fn is_complete(&self, step: &Step, affected: &Affected, id: NodeId) -> bool {
        let says = |report: &Report| !report.lacking.contains(&affected.partition);
        affected.accept_loss || self.of(step, id).is_some_and(says)
    }

    /// Why there are too few old replicas to copy everything from, and what to do about it.
    fn too_few_sources(
        &self,
        step: &Step,
        needed: usize,
        alive: &BTreeSet<NodeId>,
        name: &impl Fn(NodeId) -> String,
    ) -> Vec<String> {
        let mut refilled = BTreeSet::new();
        let mut lost = false;
        let mut gone = None;
        for affected in step.affected.iter().filter(|affected| !affected.gained.is_empty()) {
            let enough = affected.needed(needed);
            let complete = |id: &&NodeId| self.is_complete(step, affected, **id);
            if affected.sources.iter().filter(complete).count() >= enough {
                continue;
            }
            let left = affected.sources.len();
            if left < enough {
                gone.get_or_insert((affected.partition, left, enough));
            }
            let says = |id: &&NodeId| alive.contains(id) && self.of(step, **id).is_some() && !complete(id);
            refilled.extend(affected.sources.iter().filter(says));
            lost |= left < affected.old.len();
        }
        let hint = "take the change back (`dynamo ring cancel`) and begin it again with --accept-loss: writes that \
            only nodes which are down for good or not whole had are lost then";
        let waits = |id: &NodeId| {
            let waits = format!("waiting for {}, which is being refilled", name(*id));
            if lost { format!("{waits}; if it needs who is down for good for that, {hint}") } else { waits }
        };
        let gone = gone.map(|(partition, left, enough)| {
            format!("{left} of the {enough} homes are left that must be read of partition {partition}; {hint}")
        });
        refilled.iter().map(waits).chain(gone).collect()
    }

    /// Whether the leader of the partition's tables lists it. If all old replicas are lost, there are no items to move.
    fn leader_reports(&self, step: &Step, affected: &Affected, list: fn(&TableReport) -> &Vec<u16>) -> bool {
        let lists = |report: &Report| list(&report.tables).contains(&affected.partition);
        !step.tables
            || affected.sources.is_empty()
            || affected.sources.iter().any(|id| self.of(step, *id).is_some_and(lists))
    }

    fn has_caught_up(&self, step: &Step, affected: &Affected, needed: usize, alive: &BTreeSet<NodeId>) -> bool {
        let from = |id: &NodeId| alive.contains(id);
        let complete =
            |id: &&NodeId| from(id) && (affected.gained.is_empty() || self.is_complete(step, affected, **id));
        affected.sources.iter().filter(complete).count() >= affected.needed(needed)
            && self.leader_reports(step, affected, |tables| &tables.caught_up)
            && affected.gained.iter().all(|gained| {
                self.fill(step, *gained, affected.partition).is_some_and(|fill| {
                    affected.sources.iter().filter(|id| from(id)).all(|id| fill.caught_up.contains(id))
                })
            })
    }

    /// With `all`, waits for every old replica that answers, and not only for as many as are needed.
    fn is_done(&self, step: &Step, affected: &Affected, needed: usize, all: bool, alive: &BTreeSet<NodeId>) -> bool {
        let enough = affected.needed(needed);
        let has = |done: &dyn Fn(&NodeId) -> bool, waited_for: &dyn Fn(&NodeId) -> bool| {
            let everyone = affected.sources.iter().filter(|id| alive.contains(id) && waited_for(id)).all(done);
            affected.sources.iter().filter(|id| done(id)).count() >= enough && (everyone || !all)
        };
        let sealed = |id: &NodeId| self.of(step, *id).is_some_and(|report| report.sealed);
        // A replica that is incomplete never gives everything.
        let complete = |id: &NodeId| self.is_complete(step, affected, *id);
        has(&sealed, &|_| true)
            && self.leader_reports(step, affected, |tables| &tables.handed_over)
            && affected.gained.iter().all(|gained| {
                self.fill(step, *gained, affected.partition)
                    .is_some_and(|fill| has(&|id: &NodeId| fill.drained.contains(id), &complete))
            })
    }
}
