//! Scales down: removes each zone's highest pods, each with its proof of decommission, and then their disks, as the
//! policy says.
//!
//! The operator writes the proof to the claim before it removes the pod, because afterwards there is no node to
//! ask. An operator that crashes in between, or is installed later, reads the proof there.

use crate::{
    action::{Action, Plan},
    decommission_proof::{DecommissionProof, clear},
    disruption_slot::{DisruptionSlot, Kind, Work},
    inputs::Inputs,
    names::PodId,
    observed::{ClaimView, Mark, Observed, SetView},
    scale_up::pod_floor,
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
        for ordinal in (shape.count(set).max(pod_floor(observed, set))..view.replicas).rev() {
            match clear(wanted, observed, &PodId::new(set, ordinal)) {
                // A StatefulSet can only remove its highest pods.
                Ok(cleared) if is_refused(cleared.pod()) => break,
                Ok(cleared) => pods.push(cleared.pod().clone()),
                Err(why) => {
                    plan.wait(why);
                    break;
                }
            }
        }
        if pod_floor(observed, set) > shape.count(set) {
            report_leavers(wanted, observed, shape, set, plan);
        }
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

/// Reports what the nodes that are to be removed still have to do.
fn report_leavers(wanted: &Wanted, observed: &Observed, shape: &Shape, set: &str, plan: &mut Plan) {
    for ordinal in shape.count(set)..pod_floor(observed, set) {
        if let Err(why) = clear(wanted, observed, &PodId::new(set, ordinal)) {
            plan.wait(why);
        }
    }
}

/// Whether a pod's number is above those that its StatefulSet keeps. A missing pod with a lower number may be on its
/// way back.
fn is_scaled_away(observed: &Observed, shape: &Shape, pod: &PodId) -> bool {
    match observed.sets.get(&pod.set) {
        Some(view) => pod.ordinal >= view.replicas,
        None => shape.zone(&pod.set).is_none(),
    }
}

/// Whether it is not recorded on the claim yet why its disk is not needed.
fn is_unmarked(shape: &Shape, pod: &PodId, claim: &ClaimView) -> bool {
    claim.mark.is_none() && !claim.deleting && !shape.wants(pod)
}

/// Whether a disk is to be deleted, as the policy says now, or said when its node left. A lost disk is also deleted
/// if its pod is wanted again, because it could not come back.
fn is_deletable(wanted: &Wanted, shape: &Shape, pod: &PodId, claim: &ClaimView) -> bool {
    let delete = wanted.storage.on_scale_down == Reclaim::Delete;
    if claim.deleting {
        return false;
    }
    match claim.mark {
        None => false,
        Some(Mark::Left { kept, .. }) => !kept,
        Some(Mark::NeverJoined) => delete && !shape.wants(pod),
        Some(Mark::Lost) => delete || shape.wants(pod),
    }
}

/// Plans the slot's actions. It checks everything again: a pod that is wanted again, or has no proof any more,
/// stays.
pub fn act(inputs: Inputs<'_>, shape: &Shape, slot: &DisruptionSlot, plan: &mut Plan) {
    let Inputs { wanted, observed, .. } = inputs;
    let Work::Shrink { pods } = &slot.work else { return };
    let is_in_slot = |pod: &PodId| pods.contains(pod) && !inputs.is_refused(Kind::Shrink, pod);

    for (set, view) in &observed.sets {
        let mut removable = Vec::new();
        for pod in (0..view.replicas).rev().map(|ordinal| PodId::new(set, ordinal)) {
            match clear(wanted, observed, &pod) {
                Ok(cleared) if is_in_slot(&pod) && !shape.wants(&pod) => removable.push(cleared),
                _ => break,
            }
        }
        shrink(observed, set, view, removable, slot.id, plan);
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

/// Marks the claims of these pods, which come highest first. Removes the pods once all marks are observed.
fn shrink(
    observed: &Observed,
    set: &str,
    view: &SetView,
    cleared: Vec<DecommissionProof>,
    under: u64,
    plan: &mut Plan,
) {
    let Some(lowest) = cleared.last().map(|cleared| cleared.pod().ordinal) else { return };
    let mut marked = true;
    for cleared in &cleared {
        if let Some(claim) = observed.claims.get(cleared.pod()).filter(|claim| claim.mark != Some(cleared.mark())) {
            mark(claim, cleared, under, plan);
            marked = false;
        }
    }
    if marked && !plan.touches(set) {
        plan.act(Action::ShrinkSet { set: set.to_owned(), to: lowest, version: view.version.clone(), cleared, under });
    }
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
