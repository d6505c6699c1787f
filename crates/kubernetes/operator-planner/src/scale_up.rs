//! Creates StatefulSets and adds pods: as many as are wanted, and never fewer than the ring has nodes.
//!
//! More pods disrupt nothing, so this needs no disruption slot. But two things must not happen. A pod must not start on
//! a disk that is being deleted. And it must not start on a disk that left the ring, before its node is told to empty
//! it.

use std::collections::BTreeMap;

use crate::{
    action::{Action, PARKED, Plan},
    disruption_slot::Work,
    inputs::Inputs,
    names::PodId,
    observed::{Mark, Observed, RingView, SetView},
    restarts,
    wanted::Wanted,
    why::Why,
    zones::Shape,
};

/// Plans the StatefulSets. Returns the templates that StatefulSets refused a moment ago. They have to come last in
/// the plan, because they are not sent now, and a plan writes to each StatefulSet only once.
pub fn plan(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) -> Vec<Action> {
    let Inputs { wanted, observed, memory } = inputs;
    let retired = retired(observed);
    // While no node answers, it is unknown which nodes left, so the list stays as it is.
    if observed.ring.as_ref().is_some_and(|ring| is_to_be_listed(observed, shape, ring, &retired)) {
        plan.act(Action::Retire(retired));
    }

    let mut backing_off = Vec::new();
    for set in shape.sets(observed) {
        let Some(view) = observed.sets.get(&set) else {
            create(wanted, observed, shape, &set, plan);
            continue;
        };
        // A StatefulSet without pods forgets its former template, so it wakes before it gets another one.
        if view.template != wanted.template && !is_asleep(observed, &set, view) {
            let action = Action::SetTemplate {
                set: set.clone(),
                template: wanted.template.clone(),
                version: view.version.clone(),
            };
            if !memory.is_backing_off(&action, observed.now_s) {
                plan.act(action);
                continue;
            }
            backing_off.push(action);
        }
        adjust(wanted, observed, shape, &set, view, plan);
    }
    backing_off
}

/// For each pod, the last incarnation of its disk that must be emptied before the node starts. This is read from the
/// claims and from the register, so that no crash loses one.
fn retired(observed: &Observed) -> BTreeMap<PodId, u64> {
    let mut retired = BTreeMap::new();
    let mut retire = |pod: &PodId, incarnation: u64| {
        let last = retired.entry(pod.clone()).or_insert(incarnation);
        *last = incarnation.max(*last);
    };
    for (pod, claim) in &observed.claims {
        if !claim.deleting
            && let Some(Mark::Left { incarnation, .. }) = claim.mark
        {
            retire(pod, incarnation);
        }
        // A node that still hands over may have the only copy of a hint, so its disk must not be emptied.
        if let Some(ring) = &observed.ring
            && !ring.leavers.contains(pod)
            && let Some(incarnation) = ring.gone.get(pod)
        {
            retire(pod, *incarnation);
        }
    }
    retired
}

/// Whether the nodes' configuration has to list more incarnations than it does. If several nodes leave together, they
/// are listed once the last of them has left, or at once if one of the pods is wanted again. Entries that are not
/// needed any more are dropped with the next such write. They do no harm: a later disk of the pod has a later
/// incarnation.
fn is_to_be_listed(observed: &Observed, shape: &Shape, ring: &RingView, retired: &BTreeMap<PodId, u64>) -> bool {
    let lacks =
        |(pod, incarnation): &(&PodId, &u64)| observed.retired.get(*pod).is_none_or(|listed| listed < *incarnation);
    let mut lacking = retired.iter().filter(lacks).peekable();
    lacking.peek().is_some() && (ring.leavers.is_empty() || lacking.any(|(pod, _)| shape.wants(pod)))
}

/// The lowest number of pods with which the ring keeps all of its nodes: members, and nodes that join, leave or still
/// hand over.
pub fn pod_floor(observed: &Observed, set: &str) -> u32 {
    let Some(ring) = &observed.ring else { return 0 };
    let moving = ring.change.iter().flat_map(|change| change.joins.iter().chain(&change.leaves));
    let pods = ring.members.keys().chain(moving).chain(&ring.leavers);
    replicas_to_cover(pods.filter(|pod| pod.set == set))
}

/// How many pods a StatefulSet needs to have all of these.
fn replicas_to_cover<'a>(pods: impl Iterator<Item = &'a PodId>) -> u32 {
    pods.map(|pod| pod.ordinal + 1).max().unwrap_or(0)
}

/// The number of pods that the disks ask for: the claims that are not marked.
pub fn pods_with_disks(observed: &Observed, set: &str) -> u32 {
    replicas_to_cover(
        observed.claims_of(set).filter(|(_, claim)| claim.mark.is_none() && !claim.deleting).map(|(pod, _)| pod),
    )
}

/// Whether a StatefulSet has no pods, although it has nodes.
fn is_asleep(observed: &Observed, set: &str, view: &SetView) -> bool {
    let nodes = if observed.ring.is_some() { pod_floor(observed, set) } else { pods_with_disks(observed, set) };
    view.replicas == 0 && nodes > 0
}

/// Creates a missing StatefulSet with the pods that its nodes and disks need. A later plan adds the new ones.
fn create(wanted: &Wanted, observed: &Observed, shape: &Shape, set: &str, plan: &mut Plan) {
    let zone = shape.zone(set).map(|zone| zone.name.clone());
    let zone = zone.unwrap_or_else(|| set.strip_prefix(&format!("{}-", wanted.cluster)).unwrap_or(set).to_owned());
    let existing = replicas_to_cover(observed.pods_of(set).map(|(pod, _)| pod));
    let mut replicas = pod_floor(observed, set).max(existing).max(pods_with_disks(observed, set));
    if observed.ring.is_none() && replicas == 0 {
        replicas = observed.founders.as_ref().and_then(|founders| founders.zones.get(&zone)).copied().unwrap_or(0);
    }
    if replicas == 0 && shape.count(set) == 0 {
        return;
    }
    plan.act(Action::CreateSet {
        set: set.to_owned(),
        zone,
        replicas,
        template: wanted.template.clone(),
        storage_bytes: shape.zone(set).map_or(wanted.storage.size_bytes, |zone| zone.storage_bytes),
    });
}

/// Adds pods to a StatefulSet, deletes it if its zone is gone, or parks its partition.
fn adjust(wanted: &Wanted, observed: &Observed, shape: &Shape, set: &str, view: &SetView, plan: &mut Plan) {
    let to = possible_replicas(observed, shape, set, view, plan);
    if to > view.replicas {
        plan.act(Action::RaiseSet { set: set.to_owned(), to, version: view.version.clone() });
        return;
    }

    let is_empty = view.replicas == 0 && observed.pods_of(set).next().is_none();
    let has_no_nodes = observed.confirmed_ring().is_some() && pod_floor(observed, set) == 0;
    if shape.zone(set).is_none() && is_empty && has_no_nodes {
        plan.act(Action::delete_set(set, view));
    } else if view.partition != PARKED && is_to_be_parked(wanted, observed, set, view) {
        plan.act(Action::ParkPartition { set: set.to_owned(), version: view.version.clone() });
    }
}

/// Whether to park the partition: all pods are new, or the controller may restart a pod without a slot.
fn is_to_be_parked(wanted: &Wanted, observed: &Observed, set: &str, view: &SetView) -> bool {
    let is_updated = observed.pods_of(set).all(|(_, pod)| pod.template == wanted.template && !pod.deleting);
    let restarting = observed.slot.current.iter().any(|slot| matches!(slot.work, Work::Restart { .. }));
    (view.rolled && is_updated) || (!restarting && restarts::is_rolling(observed, set, view))
}

/// How many pods a StatefulSet may have now, on the way to the wanted number.
fn possible_replicas(observed: &Observed, shape: &Shape, set: &str, view: &SetView, plan: &mut Plan) -> u32 {
    if observed.ring.is_none() {
        // A user may have scaled the StatefulSet by hand, without regard to the ring.
        return view.replicas.max(pods_with_disks(observed, set));
    }
    let floor = pod_floor(observed, set);
    let target = shape.count(set);
    let mut to = view.replicas.max(floor);
    // No pod is added while a slot removes pods or disks of this StatefulSet.
    let shrinks = |work: &Work| matches!(work, Work::Shrink { pods } if pods.iter().any(|pod| pod.set == set));
    if target > to && observed.slot.current.as_ref().is_some_and(|slot| shrinks(&slot.work)) {
        plan.wait(Why::DiskGoes { pod: PodId::new(set, to) });
        return to;
    }
    while to < target {
        let pod = PodId::new(set, to);
        if !may_start(observed, &pod) {
            plan.wait(Why::DiskGoes { pod });
            break;
        }
        to += 1;
    }
    to
}

/// Whether the pod may be created with regard to its old disk: that disk is not being deleted, and the node knows
/// whether to empty it.
fn may_start(observed: &Observed, pod: &PodId) -> bool {
    let Some(claim) = observed.claims.get(pod) else { return true };
    if claim.deleting {
        return false;
    }
    let left = match claim.mark {
        None | Some(Mark::NeverJoined) => 0,
        Some(Mark::Left { incarnation, kept: true }) => incarnation,
        Some(Mark::Left { .. } | Mark::Lost) => return false,
    };
    let gone = observed.ring.as_ref().and_then(|ring| ring.gone.get(pod)).copied().unwrap_or(0);
    observed.retired.get(pod).copied().unwrap_or(0) >= left.max(gone)
}
