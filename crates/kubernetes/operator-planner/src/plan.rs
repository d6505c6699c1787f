//! Puts the plan together: calls each subject in its order, and lets only one disruption slot run at a time.

use crate::{
    action::{Action, Plan},
    certificates,
    disruption_slot::{DisruptionSlot, Kind, QUARANTINE_S, Work},
    founding, hibernation,
    inputs::Inputs,
    invariants,
    memory::Memory,
    moves,
    names::PodId,
    notices,
    observed::{Observed, RingView},
    pdb, replacement, restarts,
    ring_changes::RingPlanner,
    scale_down, scale_up, volumes,
    wanted::{MemoryShort, Wanted},
    why::Why,
    zones::{self, Shape},
};

/// Decides what to do next, and says what is waited for. The same inputs give the same plan. Call [`Memory::observe`]
/// with the same [`Observed`] before.
pub fn plan(wanted: &Wanted, observed: &Observed, memory: &Memory) -> Plan {
    let inputs = Inputs { wanted, observed, memory };
    let mut plan = Plan::default();

    // The first wait is the one that the status shows.
    if let Some(loss) = observed.ring.as_ref().and_then(|ring| ring.loss.as_ref()) {
        plan.wait(Why::PossibleLoss { id: loss.id.clone(), summary: loss.summary.clone() });
    }
    if let Some(MemoryShort { limit_bytes, needed_bytes }) = wanted.memory_short {
        plan.wait(Why::MemoryShort { limit_bytes, needed_bytes });
    }

    if let Some(shape) = zones::decide(inputs, &mut plan) {
        let is_whole_plan = hibernation::plan(inputs, &shape, &mut plan);
        if !is_whole_plan {
            plan_awake(inputs, &shape, &mut plan);
        }
    }

    invariants::check(inputs, &plan);
    withhold(wanted, observed, &mut plan);
    plan
}

/// Plans for a cluster that neither hibernates nor wakes.
fn plan_awake(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) {
    let Inputs { wanted, observed, .. } = inputs;
    if founding::is_founded(wanted, observed, shape, plan) {
        let backing_off = scale_up::plan(inputs, shape, plan);
        volumes::plan(inputs, shape, plan);
        founding::untie_stranded(observed, shape, plan);
        follow_ring(inputs, shape, plan);
        plan_slot(inputs, shape, plan);
        moves::plan(inputs, shape, plan);
        notices::plan(inputs, shape, plan);
        plan.actions.extend(backing_off);
    }
    // The budget depends on what the plan does with pods.
    pdb::plan(wanted, observed, plan);
    certificates::plan(observed, plan);
}

/// Moves the actions that `spec.maintenance` forbids to [`Plan::withheld`]. The disruption budget is still updated: a
/// person who asks only for a plan does not ask to allow evictions that would do harm.
fn withhold(wanted: &Wanted, observed: &Observed, plan: &mut Plan) {
    let plan_only = wanted.maintenance.plan_only;
    if !plan_only && !wanted.maintenance.paused {
        return;
    }
    for action in std::mem::take(&mut plan.actions) {
        let protects = matches!(action, Action::SetBudget(_)) && observed.founders.is_some();
        if action.disrupts() || (plan_only && !protects) {
            plan.withheld.push(action);
        } else {
            plan.actions.push(action);
        }
    }
    plan.wait(if plan_only { Why::PlanOnly } else { Why::Paused });
}

/// Reports the problems of the ring, and follows the ring change that is under way.
fn follow_ring(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) {
    let Some(ring) = &inputs.observed.ring else {
        plan.wait(Why::NoNodeAnswers);
        return;
    };
    let refusing: Vec<PodId> =
        ring.nodes.iter().filter(|(_, node)| node.disk_refuses).map(|(pod, _)| pod.clone()).collect();
    if !refusing.is_empty() {
        plan.wait(Why::DiskRefuses { pods: refusing });
    }
    if ring.confirmed {
        RingPlanner { inputs, shape, ring }.follow_change(plan);
    }
}

/// Begins the next disruption slot, or goes on with the current one, or ends it.
fn plan_slot(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) {
    let observed = inputs.observed;
    let (Some(slot), Some(version)) = (&observed.slot.current, &observed.slot.version) else {
        if let Some(work) = next_work(inputs, shape, plan) {
            plan.act(observed.slot.take(work, observed.now_s));
        }
        return;
    };

    let first_of_slot = plan.actions.len();
    if is_over(inputs, shape, slot, plan) {
        plan.act(Action::ReleaseSlot { version: version.clone(), id: slot.id });
    } else if inputs.slot_age_s(slot) < QUARANTINE_S {
        plan.wait(Why::TurnBegins { what: slot.work.in_words() });
    } else {
        plan.wait(Why::InTurn { what: slot.work.in_words() });
        act(inputs, shape, slot, plan);
    }

    // Stopping pods, and ending a slot in which pods were stopped, is safe only while the StatefulSets are as they
    // were observed: their controller restarts pods, too.
    let stops_pods = matches!(slot.work, Work::Restart { .. } | Work::Replace { .. });
    if stops_pods && plan.actions.len() > first_of_slot {
        let generations = observed.sets.iter().map(|(set, view)| (set.clone(), view.generation)).collect();
        plan.actions.insert(first_of_slot, Action::CheckSets(generations));
    }
}

/// The most urgent work that can be done now.
fn next_work(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) -> Option<Work> {
    let work = match &inputs.observed.ring {
        Some(ring) if ring.confirmed => next_ring_work(inputs, shape, ring, plan),
        Some(_) => {
            plan.wait(Why::RingNotConfirmed);
            None
        }
        None => None,
    };
    // Broken pods may restart in any state of the ring: one of them may be what a majority or a change lacks.
    work.or_else(|| restarts::next(inputs, plan))
}

/// The most urgent work of those kinds that need a confirmed ring.
fn next_ring_work(inputs: Inputs<'_>, shape: &Shape, ring: &RingView, plan: &mut Plan) -> Option<Work> {
    if let Some(change) = &ring.change {
        // A change excludes other work, unless it is blocked: it may be waiting for a node whose disk is lost.
        if change.blocked_by.is_empty() {
            return None;
        }
        return replacement::next(inputs, shape, ring, plan);
    }
    if let Some(work) = replacement::next(inputs, shape, ring, plan) {
        return Some(work);
    }
    if let Some(work) = scale_down::next(inputs, shape, plan) {
        return Some(work);
    }
    let edits = RingPlanner { inputs, shape, ring }.edits(plan);
    let is_refused = inputs.memory.is_refused(Kind::Ring, None, inputs.observed.now_s);
    if edits.is_empty() || is_refused { None } else { Some(Work::Ring) }
}

/// Plans the actions of a slot whose quarantine is over.
fn act(inputs: Inputs<'_>, shape: &Shape, slot: &DisruptionSlot, plan: &mut Plan) {
    match (&slot.work, inputs.observed.confirmed_ring()) {
        // A slot that restarts only broken pods needs no ring.
        (Work::Restart { .. }, _) => restarts::act(inputs, slot, plan),
        (_, None) => plan.wait(Why::RingNotConfirmed),
        (Work::Ring, Some(ring)) => RingPlanner { inputs, shape, ring }.act(slot.id, plan),
        (Work::Shrink { .. }, Some(_)) => scale_down::act(inputs, shape, slot, plan),
        (Work::Replace { .. }, Some(ring)) => replacement::act(inputs, ring, slot, plan),
        (Work::Hibernate, Some(_)) => {}
    }
}

fn is_over(inputs: Inputs<'_>, shape: &Shape, slot: &DisruptionSlot, plan: &mut Plan) -> bool {
    match &slot.work {
        Work::Restart { .. } => restarts::is_over(inputs, slot),
        Work::Ring => {
            inputs.observed.ring.as_ref().is_none_or(|ring| RingPlanner { inputs, shape, ring }.is_over(slot))
        }
        Work::Shrink { .. } => scale_down::is_over(inputs, shape, slot, plan),
        Work::Replace { .. } => replacement::is_over(inputs, slot),
        // The module `hibernation` keeps the whole plan for as long as its slot may go on.
        Work::Hibernate => true,
    }
}
