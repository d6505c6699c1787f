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
    action::{Action, Plan},
    disruption_slot::{DisruptionSlot, QUARANTINE_S, Work},
    memory::{Fact, Memory},
    names::PodId,
    observed::{Archiver, Observed},
    quorum,
    scale_up::{floor, with_disks},
    wanted::Wanted,
    why::Why,
    zones::Shape,
};

/// How long the nodes wait for the archiver to end. A pod on a lost machine never does.
const DRAIN_S: u64 = 120;

/// Whether the nodes have to refuse the calls of clients now, because the archiver is about to make its last round.
pub fn suspends_api(wanted: &Wanted, observed: &Observed) -> bool {
    let asked = &wanted.maintenance;
    let slot = observed.slot.current.as_ref();
    let goes_on = asked.hibernate && !asked.paused && !asked.plan_only;
    goes_on && observed.archiver != Archiver::None && slot.is_some_and(|slot| slot.work == Work::Hibernate)
}

/// Plans falling asleep and waking up. Returns whether that is the whole plan.
pub fn plan((wanted, observed, memory): (&Wanted, &Observed, &Memory), shape: &Shape, plan: &mut Plan) -> bool {
    let record = &observed.slot;
    let is_stopped = observed.sets.values().all(|set| set.replicas == 0);
    if !wanted.maintenance.hibernate {
        return is_stopped && wake(observed, plan);
    }
    let is_own = |slot: &DisruptionSlot| slot.work == Work::Hibernate;
    // Only its StatefulSet can stop a pod for good. One that gets larger claims is missing for a moment.
    let orphan = observed.pods.iter().find(|(pod, view)| !view.deleting && !observed.sets.contains_key(&pod.set));
    let first = match &record.current {
        Some(slot) if !is_own(slot) => Some(slot.work.in_words()),
        _ if orphan.is_some() => orphan.map(|(pod, _)| format!("recreating StatefulSet {}", pod.set)),
        _ if is_stopped => None,
        _ => unfinished(wanted, observed, shape),
    };
    if let Some(first) = first {
        // The rest of the plan does that work, and ends a slot for hibernation.
        plan.wait(Why::HibernationWaits { first });
        return false;
    }
    let age_s = record.current.as_ref().map_or(0, |slot| memory.age(&Fact::Slot(slot.id), observed.now_s));
    match (&record.current, &record.version) {
        (Some(slot), Some(version)) if is_stopped => {
            plan.act(Action::ReleaseSlot { version: version.clone(), id: slot.id });
        }
        (Some(_), _) if observed.archiver == Archiver::Runs && age_s < QUARANTINE_S + DRAIN_S => {}
        (Some(slot), _) if age_s >= QUARANTINE_S => {
            for (set, view) in observed.sets.iter().filter(|(_, view)| view.replicas > 0) {
                plan.act(Action::StopSet { set: set.clone(), version: view.version.clone(), under: slot.id });
            }
        }
        (None, version) if !is_stopped => {
            let slot = DisruptionSlot { id: observed.now_s.max(record.last + 1), work: Work::Hibernate };
            plan.act(Action::TakeSlot { version: version.clone(), slot });
            // A paused cluster goes on serving.
            if wanted.maintenance.paused || wanted.maintenance.plan_only {
                return true;
            }
        }
        _ => {}
    }
    let is_quiet = suspends_api(wanted, observed) && age_s >= QUARANTINE_S;
    if observed.archiver != Archiver::None && !is_stopped && !is_quiet {
        plan.wait(Why::HibernationWaits { first: "the last writes of its clients".to_owned() });
        return true;
    }
    let sleeps = is_stopped && observed.pods.is_empty() && record.current.is_none();
    plan.wait(if sleeps { Why::Hibernated } else { Why::Hibernating });
    true
}

/// The work that has to end before the pods stop, in words.
fn unfinished(wanted: &Wanted, observed: &Observed, shape: &Shape) -> Option<String> {
    // The disk of a deleted claim goes with its pod. Replacements let that happen to one disk at a time.
    let goes = |pod: &PodId| observed.claims.get(pod).is_none_or(|claim| claim.deleting);
    let is_needed = |pod: &PodId| observed.pods[pod].ready || quorum::has_last_copy(wanted, observed, pod);
    if let Some(pod) = observed.pods.keys().find(|pod| goes(pod) && is_needed(pod)) {
        return Some(format!("replacing the deleted volume claim of {pod}"));
    }
    // Without a majority none of the other work can end.
    let ring = observed.ring.as_ref().filter(|ring| ring.confirmed)?;
    if let Some(change) = &ring.change {
        return Some(format!("the change of the ring ({})", change.in_words()));
    }
    let has_spare = |set: &String| observed.sets[set].replicas > shape.count(set).max(floor(observed, set));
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
        // If all disks were deleted meanwhile, the founders start empty, and report the loss.
        let founded = founders.zones.get(&view.zone).filter(|_| observed.claims.is_empty());
        let to = founded.copied().unwrap_or_else(|| with_disks(observed, set));
        if to > 0 {
            plan.act(Action::RaiseSet { set: set.clone(), to, version: view.version.clone() });
        }
    }
    let wakes = plan.actions.len() > before;
    if wakes {
        plan.wait(Why::NoNodeAnswers);
    }
    wakes
}
