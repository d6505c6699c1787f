//! Grows volumes while they are in use.
//!
//! A claim can ask for a larger volume, but a StatefulSet's claim template can't be changed. So the planner first
//! grows the claims. Then it deletes the StatefulSet with its pods kept, and creates it again. If the operator
//! crashes in between, the next plan creates the missing StatefulSet around the pods.

use crate::{
    action::{Action, Plan},
    names::PodId,
    observed::Observed,
    wanted::Wanted,
    why::Why,
    zones::Shape,
};

/// Plans the growth of volumes.
pub fn plan(wanted: &Wanted, observed: &Observed, shape: &Shape, plan: &mut Plan) {
    let size = |pod: &PodId| shape.zone(&pod.set).map_or(0, |zone| zone.storage_bytes);
    let small: Vec<_> = observed
        .claims
        .iter()
        .filter(|(pod, claim)| shape.wants(pod) && !claim.deleting && claim.size_bytes < size(pod))
        // A claim without a volume can't be resized yet. It grows once it has one.
        .filter(|(pod, _)| !observed.unbound.contains(*pod))
        .collect();
    if !small.is_empty() {
        if observed.expandable == Some(false) {
            plan.wait(Why::VolumesCannotGrow);
            return;
        }
        plan.wait(Why::VolumesGrow { pods: small.iter().map(|(pod, _)| (*pod).clone()).collect() });
        for (pod, claim) in small {
            plan.act(Action::GrowClaim { pod: pod.clone(), version: claim.version.clone(), to_bytes: size(pod) });
        }
        return;
    }
    recreate_sets(wanted, observed, shape, plan);
}

/// Deletes StatefulSets with a smaller claim template, so that they are created again. A new StatefulSet has no
/// memory of an earlier template, so this waits until no rollout is under way.
fn recreate_sets(wanted: &Wanted, observed: &Observed, shape: &Shape, plan: &mut Plan) {
    let size = |set: &String| shape.zone(set).map_or(0, |zone| zone.storage_bytes);
    let small = observed.sets.iter().filter(|(set, view)| view.storage_bytes < size(set));
    for (set, view) in small {
        let is_updated = observed.pods_of(set).all(|(_, pod)| pod.template == wanted.template && !pod.deleting);
        let is_idle = view.rolled && is_updated && view.template == wanted.template && observed.slot.current.is_none();
        if !is_idle {
            plan.wait(Why::GrowthWaitsForRollout { set: set.clone() });
        } else if !plan.touches(set) {
            plan.act(Action::recreate_set(set, view));
        }
    }
}
