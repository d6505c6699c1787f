//! Creates StatefulSets and adds pods: as many as are wanted, and never fewer than the ring has nodes.
//!
//! More pods disrupt nothing, so this needs no disruption slot. But two things must not happen. A pod must not start on
//! a disk that is being deleted. And it must not start on a disk that left the ring, before its node is told to empty
//! it.

use std::collections::BTreeMap;

use crate::{
    action::{Action, PARKED, Plan},
    disruption_slot::Work,
    memory::Memory,
    names::PodId,
    observed::{Mark, Observed, RingView, SetView},
    restarts,
    wanted::Wanted,
    why::Why,
    zones::Shape,
};

/// Plans the StatefulSets. Returns the templates that StatefulSets refused a moment ago. They have to come last in
/// the plan, because they are not sent now, and a plan writes to each StatefulSet only once.
pub fn plan((wanted, observed, memory): (&Wanted, &Observed, &Memory), shape: &Shape, plan: &mut Plan) -> Vec<Action> {
    let retired = retired(observed);
    // While no node answers, it is unknown which nodes left, so the list stays as it is.
    if observed.ring.as_ref().is_some_and(|ring| is_to_be_told(observed, shape, ring, &retired)) {
        plan.act(Action::Retire(retired));
    }
    let mut refused = Vec::new();
    for set in shape.sets(observed) {
        match observed.sets.get(&set) {
            // A StatefulSet without pods forgets its former template, so it wakes before it gets another one.
            Some(view) if is_asleep(observed, &set, view) => keep(wanted, observed, shape, (&set, view), plan),
            Some(view) => match template(wanted, (&set, view)) {
                Some(action) if memory.rests(&action, observed.now_s) => {
                    refused.push(action);
                    keep(wanted, observed, shape, (&set, view), plan);
                }
                Some(action) => plan.act(action),
                None => keep(wanted, observed, shape, (&set, view), plan),
            },
            None => create(wanted, observed, shape, &set, plan),
        }
    }
    refused
}

/// For each pod, the last incarnation of its disk that must be emptied before the node starts. This is read from the
/// claims and from the register, so that no crash loses one.
fn retired(observed: &Observed) -> BTreeMap<PodId, u64> {
    let left = observed.claims.iter().filter_map(|(pod, claim)| match claim.mark {
        Some(Mark::Left { incarnation, .. }) if !claim.deleting => Some((pod, incarnation)),
        _ => None,
    });
    // A node that still hands over may have the only copy of a hint, so its disk must not be emptied.
    let released = |ring: &RingView, pod: &PodId| !ring.leavers.contains(pod);
    let gone = observed.ring.iter().flat_map(|ring| {
        let incarnations = ring.gone.iter().map(|(pod, incarnation)| (pod, *incarnation));
        incarnations.filter(move |(pod, _)| released(ring, pod))
    });
    let mut retired = BTreeMap::new();
    for (pod, incarnation) in left.chain(gone.filter(|(pod, _)| observed.claims.contains_key(*pod))) {
        let last = retired.entry(pod.clone()).or_insert(incarnation);
        *last = incarnation.max(*last);
    }
    retired
}

/// Whether the nodes' configuration has to list more incarnations than it does. If several nodes leave together, they
/// are listed once the last of them has left, or at once if one of the pods is wanted again. Entries that are not
/// needed any more are dropped with the next such write. They do no harm: a later disk of the pod has a later
/// incarnation.
fn is_to_be_told(observed: &Observed, shape: &Shape, ring: &RingView, retired: &BTreeMap<PodId, u64>) -> bool {
    let lacks = |(pod, incarnation): &(&PodId, &u64)| observed.retired.get(*pod).is_none_or(|told| told < *incarnation);
    let mut lacking = retired.iter().filter(lacks).peekable();
    lacking.peek().is_some() && (ring.leavers.is_empty() || lacking.any(|(pod, _)| shape.wants(pod)))
}

/// The lowest number of pods with which the ring keeps all of its nodes: members, and nodes that join, leave or still
/// hand over.
pub fn floor(observed: &Observed, set: &str) -> u32 {
    let Some(ring) = &observed.ring else { return 0 };
    let moving = ring.change.iter().flat_map(|change| change.joins.iter().chain(&change.leaves));
    let pods = ring.members.keys().chain(moving).chain(&ring.leavers);
    above(pods.filter(|pod| pod.set == set))
}

fn above<'a>(pods: impl Iterator<Item = &'a PodId>) -> u32 {
    pods.map(|pod| pod.ordinal + 1).max().unwrap_or(0)
}

/// The number of pods that the disks ask for: the claims that are not marked.
pub fn with_disks(observed: &Observed, set: &str) -> u32 {
    above(observed.claims_of(set).filter(|(_, claim)| claim.mark.is_none() && !claim.deleting).map(|(pod, _)| pod))
}

fn is_asleep(observed: &Observed, set: &str, view: &SetView) -> bool {
    let nodes = if observed.ring.is_some() { floor } else { with_disks };
    view.replicas == 0 && nodes(observed, set) > 0
}

fn create(wanted: &Wanted, observed: &Observed, shape: &Shape, set: &str, plan: &mut Plan) {
    let zone = shape.zone(set).map(|zone| zone.name.clone());
    let zone = zone.unwrap_or_else(|| set.strip_prefix(&format!("{}-", wanted.cluster)).unwrap_or(set).to_owned());
    let there = above(observed.pods_of(set).map(|(pod, _)| pod));
    let mut replicas = floor(observed, set).max(there).max(with_disks(observed, set));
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

/// The action that gives a StatefulSet the wanted template, if it has another one.
fn template(wanted: &Wanted, (name, view): (&String, &SetView)) -> Option<Action> {
    let set = name.clone();
    let template = wanted.template.clone();
    let version = view.version.clone();
    (view.template != wanted.template).then_some(Action::SetTemplate { set, template, version })
}

fn keep(wanted: &Wanted, observed: &Observed, shape: &Shape, set: (&String, &SetView), plan: &mut Plan) {
    let (name, view) = set;
    let to = reachable(observed, shape, set, plan);
    if to > view.replicas {
        plan.act(Action::RaiseSet { set: name.clone(), to, version: view.version.clone() });
        return;
    }
    let empty = view.replicas == 0 && observed.pods_of(name).next().is_none();
    let unneeded = observed.ring.as_ref().is_some_and(|ring| ring.confirmed) && floor(observed, name) == 0;
    if shape.zone(name).is_none() && empty && unneeded {
        plan.act(Action::DeleteSet {
            set: name.clone(),
            uid: view.uid.clone(),
            version: view.version.clone(),
            orphan: false,
        });
    } else if view.partition != PARKED && is_to_be_parked(wanted, observed, set) {
        plan.act(Action::ParkPartition { set: name.clone(), version: view.version.clone() });
    }
}

/// Whether to park the partition: all pods are new, or the controller may restart a pod without a slot.
fn is_to_be_parked(wanted: &Wanted, observed: &Observed, (set, view): (&String, &SetView)) -> bool {
    let new = observed.pods_of(set).all(|(_, pod)| pod.template == wanted.template && !pod.deleting);
    let restarting = observed.slot.current.iter().any(|slot| matches!(slot.work, Work::Restart { .. }));
    (view.rolled && new) || (!restarting && restarts::is_loose(observed, set, view))
}

/// How many pods a StatefulSet may have now, on the way to the wanted number.
fn reachable(observed: &Observed, shape: &Shape, (set, view): (&String, &SetView), plan: &mut Plan) -> u32 {
    if observed.ring.is_none() {
        // Somebody may have scaled the StatefulSet by hand, without regard to the ring.
        return view.replicas.max(with_disks(observed, set));
    }
    let least = floor(observed, set);
    let target = shape.count(set);
    let mut to = view.replicas.max(least);
    let shrinks = |work: &Work| matches!(work, Work::Shrink { pods } if pods.iter().any(|pod| pod.set == *set));
    if target > to && observed.slot.current.as_ref().is_some_and(|slot| shrinks(&slot.work)) {
        plan.wait(Why::DiskGoes { pod: PodId::new(set, to) });
        return to;
    }
    while to < target {
        let pod = PodId::new(set, to);
        if !may_come(observed, &pod) {
            plan.wait(Why::DiskGoes { pod });
            break;
        }
        to += 1;
    }
    to
}

/// Whether the pod may be created with regard to its old disk: that disk is not being deleted, and the node knows
/// whether to empty it.
fn may_come(observed: &Observed, pod: &PodId) -> bool {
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
