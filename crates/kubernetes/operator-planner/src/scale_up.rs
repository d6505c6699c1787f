//! Creates StatefulSets and adds pods: as many as are wanted, and never fewer than the ring has nodes.
//!
//! More pods disrupt nothing, so this needs no disruption slot. But two things must not happen. A pod must not start on
//! a disk that is being deleted. And it must not start on a disk that left the ring, before its node is told to empty
//! it.

use std::{collections::BTreeMap, ops::Range};

use crate::{
    action::{Action, PARKED, Plan},
    disruption_slot::Work,
    inputs::Inputs,
    names::PodId,
    observed::{Mark, Misfit, Observed, RingView, SetView},
    restarts, volumes,
    wanted::Wanted,
    why::Why,
    zones::{Shape, Zone},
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
    lacking.peek().is_some() && (ring.leavers.is_empty() || lacking.any(|(pod, _)| shape.runs(pod)))
}

/// The pods with which the ring keeps all of its nodes: members, and nodes that join, leave or still hand over.
pub fn ring_pods(observed: &Observed, set: &str) -> Range<u32> {
    let Some(ring) = &observed.ring else { return 0..0 };
    let moving = ring.change.iter().flat_map(|change| change.joins.iter().chain(&change.leaves));
    let pods = ring.members.keys().chain(moving).chain(&ring.leavers);
    range_of(pods.filter(|pod| pod.set == set))
}

/// The pods that the disks ask for: the claims that are not marked.
pub fn pods_with_disks(observed: &Observed, set: &str) -> Range<u32> {
    range_of(observed.claims_of(set).filter(|(_, claim)| claim.is_in_use()).map(|(pod, _)| pod))
}

/// The pods that a missing StatefulSet had: those that exist, have a disk, or are in the ring.
pub fn present_pods(observed: &Observed, set: &str) -> Range<u32> {
    let existing = range_of(observed.pods_of(set).map(|(pod, _)| pod));
    cover(cover(existing, pods_with_disks(observed, set)), ring_pods(observed, set))
}

fn range_of<'a>(pods: impl Iterator<Item = &'a PodId>) -> Range<u32> {
    pods.map(|pod| pod.ordinal..pod.ordinal.saturating_add(1)).fold(0..0, cover)
}

/// The smallest range that has the numbers of both.
pub fn cover(one: Range<u32>, other: Range<u32>) -> Range<u32> {
    match (one.is_empty(), other.is_empty()) {
        (_, true) => one,
        (true, _) => other,
        _ => one.start.min(other.start)..one.end.max(other.end),
    }
}

/// Whether `outer` has all numbers of `inner`.
pub fn covers(outer: &Range<u32>, inner: &Range<u32>) -> bool {
    inner.is_empty() || (outer.start <= inner.start && inner.end <= outer.end)
}

/// The pods that a StatefulSet's nodes need. Without a ring, its disks tell.
fn needed_pods(observed: &Observed, set: &str) -> Range<u32> {
    if observed.ring.is_some() { ring_pods(observed, set) } else { pods_with_disks(observed, set) }
}

/// Whether a StatefulSet has no pods, although it has nodes.
fn is_asleep(observed: &Observed, set: &str, view: &SetView) -> bool {
    view.replicas == 0 && !needed_pods(observed, set).is_empty()
}

/// Creates a missing StatefulSet with the pods that its nodes and disks need. A later plan adds the new ones.
fn create(wanted: &Wanted, observed: &Observed, shape: &Shape, set: &str, plan: &mut Plan) {
    let zone = shape.zone(set);
    let name = zone.map(|zone| zone.name.clone());
    let name = name.unwrap_or_else(|| set.strip_prefix(&format!("{}-", wanted.cluster)).unwrap_or(set).to_owned());
    let mut pods = present_pods(observed, set);
    if observed.ring.is_none() && pods.is_empty() {
        pods = 0..observed.founders.as_ref().and_then(|founders| founders.zones.get(&name)).copied().unwrap_or(0);
    }
    if pods.is_empty() && zone.is_none_or(|zone| zone.count == 0) {
        return;
    }
    plan.act(Action::CreateSet {
        set: set.to_owned(),
        zone: name,
        pods,
        template: wanted.template.clone(),
        storage_bytes: zone.map_or(wanted.storage.size_bytes, |zone| zone.storage_bytes),
        storage_class: zone.map_or(&wanted.storage.class, |zone| &zone.storage_class).clone(),
    });
}

/// Adds pods to a StatefulSet, deletes it if its zone is gone, or parks its partition.
fn adjust(wanted: &Wanted, observed: &Observed, shape: &Shape, set: &str, view: &SetView, plan: &mut Plan) {
    // A user may have scaled the StatefulSet by hand, without regard to the ring.
    let needed = cover(view.ordinals(), needed_pods(observed, set));
    let mut to = needed.start.min(view.start)..needed.end;
    let mut partition = view.partition;
    if let Some(zone) = shape.zone(set)
        && observed.ring.is_some()
    {
        let first_new = to.end;
        to.end = add_pods(wanted, observed, zone, view, first_new, plan);
        if to.end > first_new && needs_present_template(wanted, observed, zone, view) {
            partition = partition.min(first_new.max(view.ordinals().end));
        }
    }
    if !covers(&view.ordinals(), &to) {
        plan.act(Action::RaiseSet { set: set.to_owned(), to, partition, version: view.version.clone() });
        return;
    }

    let is_empty = view.replicas == 0 && observed.pods_of(set).next().is_none();
    let has_no_nodes = observed.confirmed_ring().is_some() && ring_pods(observed, set).is_empty();
    if shape.zone(set).is_none() && is_empty && has_no_nodes {
        plan.act(Action::delete_set(set, view));
    } else if view.partition != PARKED && is_to_be_parked(wanted, observed, set, view) {
        plan.act(Action::ParkPartition { set: set.to_owned(), version: view.version.clone() });
    }
}

/// Whether new pods have to get the template that is being rolled out, because the former one would put them on the
/// wrong machines. Otherwise they get the one that is proven.
fn needs_present_template(wanted: &Wanted, observed: &Observed, zone: &Zone, view: &SetView) -> bool {
    let changes_machines = observed.misfits.values().any(|misfit| *misfit != Misfit::Closed);
    !view.rolled && view.template == wanted.template && (changes_machines || view.storage_class != zone.storage_class)
}

/// Whether to park the partition: all pods are new, or the controller may restart a pod without a slot.
fn is_to_be_parked(wanted: &Wanted, observed: &Observed, set: &str, view: &SetView) -> bool {
    let is_updated = observed.pods_of(set).all(|(_, pod)| pod.template == wanted.template && !pod.deleting);
    let restarting = observed.slot.current.iter().any(|slot| matches!(slot.work, Work::Restart { .. }));
    (view.rolled && is_updated) || (!restarting && restarts::is_rolling(observed, set, view))
}

/// The end of the pods that a StatefulSet may have now, on the way from `first_new` to the wanted ones.
fn add_pods(wanted: &Wanted, observed: &Observed, zone: &Zone, view: &SetView, first_new: u32, plan: &mut Plan) -> u32 {
    if first_new >= zone.pods.end {
        return first_new;
    }
    // No pod is added while a slot removes pods or disks of this StatefulSet.
    if let Some(Work::Shrink { pods }) = observed.slot.current.as_ref().map(|slot| &slot.work)
        && pods.iter().any(|pod| pod.set == zone.set)
    {
        if zone.step.is_none() {
            plan.wait(Why::DiskGoes { pod: PodId::new(&zone.set, first_new) });
        }
        return first_new;
    }
    // `volumes` creates the StatefulSet again first, so that no successor has a seed that leaves.
    if zone.step.is_some() && view.has_fixed_seeds && volumes::is_rolled_out(wanted, observed, &zone.set, view) {
        return first_new;
    }

    let size_bytes = if zone.step.is_some() { zone.new_volume_bytes } else { zone.storage_bytes };
    // A small claim that can grow is good enough for a new node, and may fit a quota that refuses the larger one.
    let grows_later = zone.step.is_none() && observed.expandable != Some(false);
    let is_too_small = view.storage_bytes < size_bytes && !grows_later;
    let needs_own_claims = is_too_small || volumes::makes_wrong_claims(wanted, zone, view);
    let mut end = first_new;
    for pod in PodId::each(&zone.set, first_new..zone.pods.end) {
        if !may_start(observed, &pod) {
            plan.wait(Why::DiskGoes { pod });
            break;
        }
        if needs_own_claims && !observed.claims.contains_key(&pod) {
            let storage_class = zone.storage_class.clone();
            plan.act(Action::CreateClaim { pod, zone: zone.name.clone(), size_bytes, storage_class });
        } else if pod.ordinal == end {
            end += 1;
        }
    }
    end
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
