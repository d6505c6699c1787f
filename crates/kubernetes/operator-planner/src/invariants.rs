//! Asserts what each plan must satisfy, whatever was observed. The numbers are those of docs/internals/OPERATOR.md.
//!
//! A failure is a bug of the planner, and stops the operator before it sends the plan. Nothing here may depend on the
//! observed state being sensible. The invariants that span several plans are checked by the tests' random histories.

use crate::{
    action::{Action, Plan},
    certificates::Step,
    decommission_proof::DecommissionProof,
    disruption_slot::QUARANTINE_S,
    inputs::Inputs,
    names::PodId,
    observed::Misfit,
    restarts,
    scale_up::{covers, ring_pods},
};

/// Panics if the plan breaks an invariant.
pub fn check(inputs: Inputs<'_>, plan: &Plan) {
    let slots_taken = plan.actions.iter().filter(|action| matches!(action, Action::TakeSlot { .. })).count();
    assert!(slots_taken <= 1, "invariant 1: a plan takes at most one slot");

    for action in &plan.actions {
        if let Some(id) = action.under() {
            check_slot(inputs, id);
        }
        check_action(inputs, action);
    }
}

fn check_slot(inputs: Inputs<'_>, id: u64) {
    let slot = inputs.observed.slot.current.as_ref().expect("invariant 1: a disruption needs a slot");
    assert_eq!(slot.id, id, "invariant 1: a disruption belongs to the current slot");
    assert!(inputs.slot_age_s(slot) >= QUARANTINE_S, "invariant 1: a disruption waits for the slot's quarantine");
}

fn check_action(inputs: Inputs<'_>, action: &Action) {
    let observed = inputs.observed;
    match action {
        Action::ShrinkSet { set, to, cleared, .. } => {
            let before = observed.sets[set].ordinals();
            assert!(covers(&before, to), "invariant 7: shrinking a StatefulSet adds no pod");
            let removed: Vec<PodId> = PodId::each(set, before).filter(|pod| !to.contains(&pod.ordinal)).collect();
            assert!(
                cleared.iter().map(DecommissionProof::pod).eq(&removed),
                "invariant 2: each pod that is removed has a proof"
            );
            let is_outside = |pod| observed.confirmed_ring().is_some_and(|ring| !ring.concerns(pod));
            assert!(removed.iter().all(is_outside), "invariant 5: no pod is removed that the ring involves");
        }
        Action::DeleteClaim { pod, cleared, .. } => {
            assert_eq!(cleared.pod(), pod, "invariant 2: a disk is deleted only with its own proof");
        }
        Action::RaiseSet { set, to, partition, .. } => {
            let view = &observed.sets[set];
            assert!(covers(to, &view.ordinals()), "invariant 2: raising a StatefulSet removes no pod");
            let lowest = view.partition.min(view.ordinals().end);
            assert!(*partition >= lowest, "invariant 8: raising a StatefulSet restarts no pod");
        }
        Action::CreateSet { set, pods, .. } => {
            let has_all = covers(pods, &ring_pods(observed, set));
            assert!(has_all, "invariant 5: a new StatefulSet has a pod for each node");
        }
        Action::LowerPartition { set, to, .. } => {
            let restarted = restarts::outdated(inputs.wanted, observed, set).into_iter();
            for pod in restarted.filter(|pod| pod.ordinal >= *to) {
                let is_stranded = observed.misfit(pod) == Some(Misfit::Volume);
                assert!(!is_stranded, "invariant 12: no pod restarts that would not reach its volume");
            }
        }
        Action::CreateFounders(_) => {
            assert!(observed.founders.is_none(), "invariant 6: the founders are decided once");
        }
        Action::Certificates(Step::Sign(name)) => {
            let is_trusted =
                observed.authorities.as_ref().is_some_and(|authorities| authorities.trusted.contains(name));
            assert!(is_trusted, "invariant 10: only a trusted authority signs");
        }
        Action::Certificates(Step::Distrust(name) | Step::Forget(name)) => {
            let signing = observed.authorities.as_ref().and_then(|authorities| authorities.signing.as_ref());
            assert_ne!(signing, Some(name), "invariant 10: the authority that signs stays");
        }
        _ => {}
    }
}
