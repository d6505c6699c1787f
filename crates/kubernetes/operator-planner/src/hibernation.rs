//! Hibernation: all pods stop, and their disks stay.
//!
//! The pods stop in a disruption slot, after the work that should not be cut in half. No object records that the
//! cluster sleeps: its StatefulSets have no pods, and the claims say how many to start again. While it sleeps the
//! planner does nothing else, because without a ring it can't tell what is safe.
//!
//! A cluster with an archiver stops in three steps, so that the archive has each acknowledged write. The nodes refuse
//! clients from the slot's start on. After its quarantine the status says `Hibernating`, and that stops the archiver,
//! which makes a last round. The nodes stop when its pod is gone.

use crate::{
    action::{Action, PARKED, Plan},
    disruption_slot::{DisruptionSlot, QUARANTINE_S, Work},
    inputs::Inputs,
    names::PodId,
    observed::{Archiver, Observed},
    quorum,
    scale_up::{cover, covers, pods_with_disks, ring_pods},
    wanted::Wanted,
    why::Why,
    zones::Shape,
};

/// How long the nodes wait for the archiver to end. A pod on a lost machine never does.
const DRAIN_S: u64 = 120;

/// Whether the nodes have to refuse the calls of clients now, because the archiver is about to make its last round.
pub fn suspends_api(wanted: &Wanted, observed: &Observed) -> bool {
    let maintenance = &wanted.maintenance;
    let slot = observed.slot.current.as_ref();
    let is_wanted = maintenance.hibernate && !maintenance.paused && !maintenance.plan_only;
    is_wanted && observed.archiver != Archiver::None && slot.is_some_and(|slot| slot.work == Work::Hibernate)
}

/// Plans falling asleep and waking up. Returns whether that is the whole plan.
pub fn plan(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) -> bool {
    let Inputs { wanted, observed, .. } = inputs;
    let record = &observed.slot;
    let is_stopped = observed.sets.values().all(|set| set.replicas == 0);
    if !wanted.maintenance.hibernate {
        return is_stopped && wake(observed, plan);
    }
    if let Some(first) = earlier_work(wanted, observed, shape, is_stopped) {
        // The rest of the plan does that work, and ends a slot for hibernation.
        plan.wait(Why::HibernationWaits { first });
        return false;
    }

    match &record.current {
        Some(slot) => stop(inputs, slot, is_stopped, plan),
        None if is_stopped => {}
        None => {
            plan.act(record.take(Work::Hibernate, observed.now_s));
            // A paused cluster goes on serving.
            if wanted.maintenance.paused || wanted.maintenance.plan_only {
                return true;
            }
        }
    }

    // The status `Hibernating` stops the archiver. So it comes only when the clients can't write any more.
    let is_past_quarantine = record.current.as_ref().is_some_and(|slot| inputs.slot_age_s(slot) >= QUARANTINE_S);
    let refuses_clients = suspends_api(wanted, observed) && is_past_quarantine;
    if observed.archiver != Archiver::None && !is_stopped && !refuses_clients {
        plan.wait(Why::HibernationWaits { first: "the last writes of its clients".to_owned() });
    } else if is_stopped && observed.pods.is_empty() && record.current.is_none() {
        plan.wait(Why::Hibernated);
    } else {
        plan.wait(Why::Hibernating);
    }
    true
}

/// Plans the slot's actions, and its end.
fn stop(inputs: Inputs<'_>, slot: &DisruptionSlot, is_stopped: bool, plan: &mut Plan) {
    let observed = inputs.observed;
    if is_stopped && let Some(version) = &observed.slot.version {
        plan.act(Action::ReleaseSlot { version: version.clone(), id: slot.id });
        return;
    }
    let wait_s = if observed.archiver == Archiver::Runs { QUARANTINE_S + DRAIN_S } else { QUARANTINE_S };
    if inputs.slot_age_s(slot) < wait_s {
        return;
    }
    for (set, view) in observed.sets.iter().filter(|(_, view)| view.replicas > 0) {
        plan.act(Action::StopSet { set: set.clone(), version: view.version.clone(), under: slot.id });
    }
}

/// What hibernation has to wait for, in words.
fn earlier_work(wanted: &Wanted, observed: &Observed, shape: &Shape, is_stopped: bool) -> Option<String> {
    if let Some(slot) = &observed.slot.current
        && slot.work != Work::Hibernate
    {
        return Some(slot.work.in_words());
    }
    // Only its StatefulSet can stop a pod for good. One that gets other claims is missing for a moment.
    let orphan = observed.pods.iter().find(|(pod, view)| !view.deleting && !observed.sets.contains_key(&pod.set));
    if let Some((pod, _)) = orphan {
        return Some(format!("recreating StatefulSet {}", pod.set));
    }
    if is_stopped { None } else { unfinished_work(wanted, observed, shape) }
}

/// The work that has to end before the pods stop, in words.
fn unfinished_work(wanted: &Wanted, observed: &Observed, shape: &Shape) -> Option<String> {
    // The disk of a deleted claim goes with its pod. Replacements let that happen to one disk at a time.
    let is_needed = |pod: &PodId| observed.pods[pod].ready || quorum::has_last_copy(wanted, observed, pod);
    if let Some(pod) = observed.pods.keys().find(|pod| observed.loses_disk_with_pod(pod) && is_needed(pod)) {
        return Some(format!("replacing the deleted volume claim of {pod}"));
    }

    // Without a majority none of the other work can end.
    let ring = observed.confirmed_ring()?;
    if let Some(change) = &ring.change {
        return Some(format!("the change of the ring ({})", change.in_words()));
    }
    if let Some(zone) = shape.zones.iter().find(|zone| zone.step.is_some()) {
        return Some(format!("the move of zone {}", zone.name));
    }
    let has_spare =
        |set: &String| !covers(&cover(shape.pods(set), ring_pods(observed, set)), &observed.sets[set].ordinals());
    if !ring.leavers.is_empty() || observed.sets.keys().any(has_spare) {
        return Some("taking away the nodes that have left".to_owned());
    }

    // A StatefulSet without pods forgets its former template, so all pods would wake with one that is not proven.
    let is_outdated = observed.pods.values().any(|pod| pod.ready && pod.template != wanted.template);
    is_outdated.then(|| "the rolling restart".to_owned())
}

/// Starts the pods that have disks. It comes before a new template, so that they start from the one that they had.
/// Returns whether it has started any.
fn wake(observed: &Observed, plan: &mut Plan) -> bool {
    let Some(founders) = &observed.founders else { return false };
    let before = plan.actions.len();
    for (set, view) in &observed.sets {
        let to = match founders.zones.get(&view.zone) {
            // If all disks were deleted meanwhile, the founders start empty, and report the loss.
            Some(count) if observed.claims.is_empty() => 0..*count,
            _ => pods_with_disks(observed, set),
        };
        if !to.is_empty() {
            let to = to.start.min(view.start)..to.end;
            plan.act(Action::RaiseSet { set: set.clone(), to, partition: PARKED, version: view.version.clone() });
        }
    }
    let wakes = plan.actions.len() > before;
    if wakes {
        plan.wait(Why::NoNodeAnswers);
    }
    wakes
}
