//! Puts the plan together: calls each subject in its order, and lets only one disruption slot run at a time.

use crate::{
    action::{Action, Plan},
    certificates,
    disruption_slot::{DisruptionSlot, Kind, QUARANTINE_S, Work},
    founding, hibernation,
    memory::{Fact, Memory},
    names::PodId,
    observed::{Observed, RingView},
    pdb, replacement, restarts,
    ring_changes::Needs,
    scale_down, scale_up, volumes,
    wanted::{MemoryShort, Wanted},
    why::Why,
    zones::{self, Shape},
};

impl Plan {
    /// Whether this plan already writes to a StatefulSet. A second write would fail, because the first one changes
    /// the version.
    pub(crate) fn touches(&self, name: &str) -> bool {
        self.actions.iter().any(|action| match action {
            Action::CreateSet { set, .. }
            | Action::RaiseSet { set, .. }
            | Action::ShrinkSet { set, .. }
            | Action::StopSet { set, .. }
            | Action::DeleteSet { set, .. }
            | Action::SetTemplate { set, .. }
            | Action::LowerPartition { set, .. }
            | Action::ParkPartition { set, .. } => set == name,
            _ => false,
        })
    }
}

/// Decides what to do next, and says what is waited for. The same inputs give the same plan. Call [`Memory::observe`]
/// with the same [`Observed`] before.
pub fn plan(wanted: &Wanted, observed: &Observed, memory: &Memory) -> Plan {
    let mut plan = Plan::default();
    let all = All { wanted, observed, memory };
    // The first wait is the one that the status shows.
    if let Some(loss) = observed.ring.as_ref().and_then(|ring| ring.loss.as_ref()) {
        plan.wait(Why::PossibleLoss { id: loss.id.clone(), summary: loss.summary.clone() });
    }
    if let Some(MemoryShort { limit_bytes, needed_bytes }) = wanted.memory_short {
        plan.wait(Why::MemoryShort { limit_bytes, needed_bytes });
    }
    let shape = zones::decide(wanted, observed, &mut plan);
    if let Some(shape) = shape.filter(|shape| !hibernation::plan(all.inputs(), shape, &mut plan)) {
        if founding::is_founded(wanted, observed, &shape, &mut plan) {
            let refused = scale_up::plan(all.inputs(), &shape, &mut plan);
            volumes::plan(wanted, observed, &shape, &mut plan);
            founding::free(observed, &shape, &mut plan);
            all.tell(&shape, &mut plan);
            all.slot(&shape, &mut plan);
            plan.actions.extend(refused);
        }
        pdb::plan(wanted, observed, &mut plan);
        certificates::plan(observed, &mut plan);
    }
    withhold(wanted, observed, &mut plan);
    plan
}

/// Moves the actions that `spec.maintenance` forbids to [`Plan::withheld`]. The disruption budget is still updated: a
/// person who asks only for a plan does not ask to allow evictions that would do harm.
fn withhold(wanted: &Wanted, observed: &Observed, plan: &mut Plan) {
    let plan_only = wanted.maintenance.plan_only;
    let paused = wanted.maintenance.paused;
    if !plan_only && !paused {
        return;
    }
    let protects = |action: &Action| matches!(action, Action::SetBudget(_)) && observed.founders.is_some();
    let (withheld, actions) = std::mem::take(&mut plan.actions)
        .into_iter()
        .partition(|action| (plan_only && !protects(action)) || action.disrupts());
    plan.withheld = withheld;
    plan.actions = actions;
    plan.wait(if plan_only { Why::PlanOnly } else { Why::Paused });
}

#[derive(Clone, Copy)]
struct All<'a> {
    wanted: &'a Wanted,
    observed: &'a Observed,
    memory: &'a Memory,
}

impl<'a> All<'a> {
    fn inputs(self) -> (&'a Wanted, &'a Observed, &'a Memory) {
        (self.wanted, self.observed, self.memory)
    }

    /// Reports what matters whatever is planned, and looks after the ring change that is under way.
    fn tell(self, shape: &Shape, plan: &mut Plan) {
        let Some(ring) = &self.observed.ring else {
            plan.wait(Why::NoNodeAnswers);
            return;
        };
        let refuses: Vec<PodId> =
            ring.nodes.iter().filter(|(_, node)| node.disk_refuses).map(|(pod, _)| pod.clone()).collect();
        if !refuses.is_empty() {
            plan.wait(Why::DiskRefuses { pods: refuses });
        }
        if ring.confirmed {
            self.needs(shape, ring).reconcile(plan);
        }
    }

    fn slot(self, shape: &Shape, plan: &mut Plan) {
        let record = &self.observed.slot;
        match (&record.current, &record.version) {
            (Some(slot), Some(version)) => {
                let at = plan.actions.len();
                if self.is_over(shape, slot, plan) {
                    plan.act(Action::ReleaseSlot { version: version.clone(), id: slot.id });
                } else if self.memory.age(&Fact::Slot(slot.id), self.observed.now_s) < QUARANTINE_S {
                    plan.wait(Why::TurnBegins { what: slot.work.in_words() });
                } else {
                    plan.wait(Why::InTurn { what: slot.work.in_words() });
                    self.act(shape, slot, plan);
                }
                self.check_sets(&slot.work, at, plan);
            }
            _ => {
                if let Some(work) = self.next(shape, plan) {
                    // The clock keeps the number unique even if the object was deleted.
                    let slot = DisruptionSlot { id: self.observed.now_s.max(record.last + 1), work };
                    plan.act(Action::TakeSlot { version: record.version.clone(), slot });
                }
            }
        }
    }

    /// Stopping pods, and ending a slot in which pods were stopped, is safe only while the StatefulSets are as they
    /// were observed: their controller restarts pods, too.
    fn check_sets(self, work: &Work, at: usize, plan: &mut Plan) {
        let rests = matches!(work, Work::Restart { .. } | Work::Replace { .. });
        if rests && plan.actions.len() > at {
            let sets = self.observed.sets.iter().map(|(set, view)| (set.clone(), view.generation));
            plan.actions.insert(at, Action::CheckSets(sets.collect()));
        }
    }

    /// The most urgent work that can be done now.
    fn next(self, shape: &Shape, plan: &mut Plan) -> Option<Work> {
        let (wanted, observed, memory) = self.inputs();
        let Some(ring) = &observed.ring else { return restarts::next(self.inputs(), plan) };
        if !ring.confirmed {
            plan.wait(Why::RingNotConfirmed);
            // Broken pods may still restart: one of them may be what the majority lacks.
            return restarts::next(self.inputs(), plan);
        }
        let needs = self.needs(shape, ring);
        if let Some(change) = &ring.change {
            let blocked = !change.blocked_by.is_empty();
            let lost = blocked.then(|| replacement::next(wanted, observed, memory, shape, ring, plan));
            // Pods that do not serve may still restart: the change may be waiting for one of them.
            return lost.flatten().or_else(|| restarts::next(self.inputs(), plan));
        }
        if let Some(work) = replacement::next(wanted, observed, memory, shape, ring, plan) {
            return Some(work);
        }
        if let Some(work) = scale_down::next((wanted, observed, memory), shape, plan) {
            return Some(work);
        }
        let refused = memory.is_refused(Kind::Ring, None, observed.now_s);
        if !needs.edits(plan).is_empty() && !refused {
            return Some(Work::Ring);
        }
        restarts::next(self.inputs(), plan)
    }

    fn needs<'b>(self, shape: &'b Shape, ring: &'b RingView) -> Needs<'b>
    where
        'a: 'b,
    {
        let (wanted, observed, memory) = self.inputs();
        Needs { wanted, observed, memory, shape, ring }
    }

    fn act(self, shape: &Shape, slot: &DisruptionSlot, plan: &mut Plan) {
        let observed = self.observed;
        if let Work::Restart { .. } = &slot.work {
            // A slot that restarts only broken pods needs no ring.
            return restarts::act(self.inputs(), slot, plan);
        }
        let Some(ring) = observed.ring.as_ref().filter(|ring| ring.confirmed) else {
            plan.wait(Why::RingNotConfirmed);
            return;
        };
        match &slot.work {
            Work::Restart { .. } | Work::Hibernate => {}
            Work::Ring => self.needs(shape, ring).act(slot.id, plan),
            Work::Shrink { .. } => scale_down::act(self.inputs(), shape, slot, plan),
            Work::Replace { pod, .. } => replacement::act(self.inputs(), ring, (slot, pod), plan),
        }
    }

    fn is_over(self, shape: &Shape, slot: &DisruptionSlot, plan: &mut Plan) -> bool {
        match &slot.work {
            Work::Restart { .. } => restarts::is_over(self.inputs(), slot),
            Work::Ring => self.observed.ring.as_ref().is_none_or(|ring| self.needs(shape, ring).is_over(slot)),
            Work::Shrink { .. } => scale_down::is_over(self.inputs(), shape, slot, plan),
            Work::Replace { .. } => replacement::is_over(self.inputs(), slot),
            // The module `hibernation` keeps the whole plan for as long as its slot may go on.
            Work::Hibernate => true,
        }
    }
}
