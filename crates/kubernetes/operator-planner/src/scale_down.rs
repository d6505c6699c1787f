//! Removes the pods that are not wanted, each with its proof of decommission, and then their disks, as the policy
//! says. These are a zone's highest pods if it shrinks, and its lowest ones if it moves.
//!
//! The operator writes the proof to the claim before it removes the pod, because afterwards there is no node to
//! ask. An operator that crashes in between, or is installed later, reads the proof there.

use std::ops::Range;

use crate::{
    action::{Action, Plan},
    decommission_proof::{DecommissionProof, clear},
    disruption_slot::{DisruptionSlot, Kind, Work},
    inputs::Inputs,
    names::PodId,
    observed::{ClaimView, Mark, Observed, SetView},
    scale_up::{cover, ring_pods},
    wanted::{Reclaim, Wanted},
    why::Why,
    zones::Shape,
};

/// How long a disruption slot waits until its pods are gone. Pods on a machine that does not answer may stay for hours.
const TIMEOUT_S: u64 = 120;

/// Picks the pods and disks that can be removed now.
pub fn next(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) -> Option<Work> {
    let Inputs { wanted, observed, .. } = inputs;
    let is_refused = |pod: &PodId| inputs.is_refused(Kind::Shrink, pod);

    let mut pods = Vec::new();
    for (set, view) in &observed.sets {
        let (_, cleared) = removable(wanted, observed, set, view, |pod| !shape.runs(pod) && !is_refused(pod));
        pods.extend(cleared.iter().map(|cleared| cleared.pod().clone()));
        report_leavers(wanted, observed, shape, set, view, plan);
    }

    // The claims whose pods are gone, and that still have to be marked or deleted.
    let disks = observed.claims.iter().filter(|(pod, claim)| {
        is_scaled_away(observed, shape, pod)
            && !observed.pods.contains_key(*pod)
            && !is_refused(pod)
            && (is_unmarked(shape, pod, claim) || is_deletable(wanted, shape, pod, claim))
            && clear(wanted, observed, pod).is_ok()
    });
    pods.extend(disks.map(|(pod, _)| pod.clone()));
    (!pods.is_empty()).then(|| Work::Shrink { pods: pods.into_iter().collect() })
}

/// The numbers of the pods that stay, and the proofs of those that can go, lowest first. A StatefulSet can remove only
/// the pods at the ends of its range.
fn removable(
    wanted: &Wanted,
    observed: &Observed,
    set: &str,
    view: &SetView,
    may_go: impl Fn(&PodId) -> bool,
) -> (Range<u32>, Vec<DecommissionProof>) {
    let proof = |pod: PodId| if may_go(&pod) { clear(wanted, observed, &pod).ok() } else { None };
    let mut staying = view.ordinals();
    let highest: Vec<DecommissionProof> = PodId::each(set, staying.clone()).rev().map_while(proof).collect();
    staying.end -= highest.len() as u32;
    let mut cleared: Vec<DecommissionProof> = PodId::each(set, staying.clone()).map_while(proof).collect();
    staying.start += cleared.len() as u32;
    cleared.extend(highest.into_iter().rev());
    (staying, cleared)
}

/// Reports what the nodes that are to be removed still have to do.
fn report_leavers(wanted: &Wanted, observed: &Observed, shape: &Shape, set: &str, view: &SetView, plan: &mut Plan) {
    for pod in PodId::each(set, cover(view.ordinals(), ring_pods(observed, set))).filter(|pod| !shape.runs(pod)) {
        if let Err(why) = clear(wanted, observed, &pod) {
            plan.wait(why);
        }
    }
}

/// Whether a pod's number is outside of those that its StatefulSet keeps. Another missing pod may be on its way back.
fn is_scaled_away(observed: &Observed, shape: &Shape, pod: &PodId) -> bool {
    match observed.sets.get(&pod.set) {
        Some(view) => !view.ordinals().contains(&pod.ordinal),
        None => shape.zone(&pod.set).is_none(),
    }
}

/// Whether it is not recorded on the claim yet why its disk is not needed.
fn is_unmarked(shape: &Shape, pod: &PodId, claim: &ClaimView) -> bool {
    claim.is_in_use() && !shape.runs(pod)
}

/// Whether a disk is to be deleted, as the policy says now, or said when its node left. A lost disk is also deleted
/// if its pod is wanted again, because it could not come back. So is any disk that its pod could not use.
fn is_deletable(wanted: &Wanted, shape: &Shape, pod: &PodId, claim: &ClaimView) -> bool {
    let delete = wanted.storage.on_scale_down == Reclaim::Delete;
    if claim.deleting {
        return false;
    }
    match claim.mark {
        None => false,
        Some(_) if shape.zone(&pod.set).is_some_and(|zone| zone.obstacle.as_ref() == Some(pod)) => true,
        Some(Mark::Left { kept, .. }) => !kept,
        Some(Mark::NeverJoined) => delete && !shape.runs(pod),
        Some(Mark::Lost) => delete || shape.runs(pod),
    }
}

/// Plans the slot's actions. It checks everything again: a pod that is wanted again, or has no proof any more,
/// stays.
pub fn act(inputs: Inputs<'_>, shape: &Shape, slot: &DisruptionSlot, plan: &mut Plan) {
    let Inputs { wanted, observed, .. } = inputs;
    let Work::Shrink { pods } = &slot.work else { return };
    let is_in_slot = |pod: &PodId| pods.contains(pod) && !inputs.is_refused(Kind::Shrink, pod);

    for (set, view) in &observed.sets {
        let (to, cleared) = removable(wanted, observed, set, view, |pod| !shape.runs(pod) && is_in_slot(pod));
        if mark_all(observed, &cleared, slot.id, plan) && !cleared.is_empty() && !plan.touches(set) {
            let version = view.version.clone();
            plan.act(Action::ShrinkSet { set: set.clone(), to, version, cleared, under: slot.id });
        }
    }

    let is_removed =
        |pod: &&PodId| is_scaled_away(observed, shape, pod) && !observed.pods.contains_key(*pod) && is_in_slot(pod);
    for pod in pods.iter().filter(is_removed) {
        let (Some(claim), Ok(cleared)) = (observed.claims.get(pod), clear(wanted, observed, pod)) else { continue };
        if is_unmarked(shape, pod, claim) {
            mark(claim, &cleared, slot.id, plan);
        } else if is_deletable(wanted, shape, pod, claim) {
            plan.act(Action::DeleteClaim {
                pod: pod.clone(),
                uid: claim.uid.clone(),
                version: claim.version.clone(),
                cleared,
                under: slot.id,
            });
        }
    }
}

/// Marks the claims of these pods. Returns whether all marks are observed, so that the pods may be removed.
fn mark_all(observed: &Observed, cleared: &[DecommissionProof], under: u64, plan: &mut Plan) -> bool {
    let mut marked = true;
    for cleared in cleared {
        if let Some(claim) = observed.claims.get(cleared.pod()).filter(|claim| claim.mark != Some(cleared.mark())) {
            mark(claim, cleared, under, plan);
            marked = false;
        }
    }
    marked
}

fn mark(claim: &ClaimView, cleared: &DecommissionProof, under: u64, plan: &mut Plan) {
    plan.act(Action::MarkClaim {
        pod: cleared.pod().clone(),
        version: claim.version.clone(),
        mark: Some(cleared.mark()),
        under: Some(under),
    });
}

/// Whether the slot is over: nothing is left to do, and the pods are gone or have had their time.
pub fn is_over(inputs: Inputs<'_>, shape: &Shape, slot: &DisruptionSlot, plan: &mut Plan) -> bool {
    let observed = inputs.observed;
    let Work::Shrink { pods } = &slot.work else { return true };
    let mut trial = Plan::default();
    act(inputs, shape, slot, &mut trial);
    if !trial.actions.is_empty() {
        return false;
    }
    let terminating = |pod: &&PodId| is_scaled_away(observed, shape, pod) && observed.pods.contains_key(*pod);
    let terminating: Vec<PodId> = pods.iter().filter(terminating).cloned().collect();
    if terminating.is_empty() {
        return true;
    }
    plan.wait(Why::PodsGo { pods: terminating });
    inputs.slot_age_s(slot) > TIMEOUT_S
}
