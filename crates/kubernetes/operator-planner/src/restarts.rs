//! Rolling restarts: first one pod alone, then the largest set of pods that the ring can do without.
//!
//! *Partition* here means a StatefulSet's `rollingUpdate.partition`, not a part of the ring. The StatefulSet controller
//! recreates pods one by one, from the highest ordinal down to the partition, without asking the operator. A pod below
//! the partition keeps its revision even if it restarts. So the pods that may restart in a zone are always its highest
//! ones, and the operator lowers the partition only over pods that may all be down at once.
//!
//! A StatefulSet is *rolled* if its controller knows only the present template. Each of its pods then comes back from
//! that, wherever the partition is.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    action::{Action, Plan},
    disruption_slot::{DisruptionSlot, Kind, Work},
    inputs::Inputs,
    moves,
    names::{PodId, Uid},
    observed::{Misfit, Observed, PodView, RingView, SetView},
    quorum,
    wanted::Wanted,
    why::Why,
};

/// How long a disruption slot waits for the pods that it restarted. After that other work may have a slot. No healthy
/// pod restarts as long as a restarted one is not ready.
const TIMEOUT_S: u64 = 300;
/// How long a slot waits for pods that are stopping and whose nodes do not answer. If a machine is off, its pods
/// never finish stopping.
const STOPPING_S: u64 = 120;

/// Picks the pods that restart next.
pub fn next(inputs: Inputs<'_>, plan: &mut Plan) -> Option<Work> {
    let Inputs { wanted, observed, .. } = inputs;
    // Until each StatefulSet is seen to have the new template, its pods would come back from another one.
    if observed.sets.values().any(|set| set.template != wanted.template) {
        return None;
    }

    // The candidates of each zone, highest first, and those of them that do not serve.
    let mut candidates: Vec<Vec<&PodId>> = Vec::new();
    let mut broken = BTreeSet::new();
    for (set, view) in &observed.sets {
        let of_zone = restartable(wanted, observed, set, view, plan);
        broken.extend(choose_broken(observed, &of_zone, view.rolled).into_iter().cloned());
        candidates.push(of_zone);
    }
    if candidates.iter().all(Vec::is_empty) {
        return None;
    }

    let chosen = if broken.is_empty() { choose_healthy(wanted, observed, &candidates, plan) } else { broken };
    if chosen.is_empty() {
        free_stuck_pods(wanted, observed, plan);
    }

    let mut pods = BTreeMap::new();
    for pod in chosen {
        if !inputs.is_refused(Kind::Restart, &pod)
            && let Some(view) = observed.pods.get(&pod)
        {
            pods.insert(pod, view.uid.clone());
        }
    }
    if pods.is_empty() { None } else { Some(Work::Restart { pods, template: wanted.template.clone() }) }
}

/// The pods of a StatefulSet that were made from another template, highest first.
pub fn outdated<'a>(wanted: &Wanted, observed: &'a Observed, set: &str) -> Vec<&'a PodId> {
    let old = |pod: &PodView| pod.template != wanted.template && !pod.deleting;
    observed.pods_of(set).rev().filter(|(_, pod)| old(pod)).map(|(id, _)| id).collect()
}

/// The outdated pods of a StatefulSet, without those that another pod holds back.
///
/// A pod must not restart if it has the last copy of some data, or might not come back. So only the pods above it
/// can. If the StatefulSet is rolled, all others can. So if a broken pod is below it, the StatefulSet is created again,
/// which makes it rolled.
fn restartable<'a>(
    wanted: &Wanted,
    observed: &'a Observed,
    set: &str,
    view: &SetView,
    plan: &mut Plan,
) -> Vec<&'a PodId> {
    let all = outdated(wanted, observed, set);
    let is_held = |pod: &PodId| is_held(wanted, observed, pod);
    let Some(first) = all.iter().position(|pod| is_held(pod)) else { return all };
    // With a known ring, `replacement` reports what the disk waits for.
    if observed.confirmed_ring().is_none() {
        for pod in all.iter().filter(|pod| quorum::has_last_copy(wanted, observed, pod)) {
            plan.wait(Why::OnlyCopies { pod: (*pod).clone() });
        }
    }
    if view.rolled {
        return all.into_iter().filter(|pod| !is_held(pod)).collect();
    }
    if all[first..].iter().any(|pod| !is_held(pod) && is_broken(observed, pod)) {
        forget_old_revisions(observed, set, view, plan);
    }
    all[..first].to_vec()
}

fn is_held(wanted: &Wanted, observed: &Observed, pod: &PodId) -> bool {
    quorum::has_last_copy(wanted, observed, pod) || moves::would_strand(wanted, observed, pod)
}

/// Deletes a StatefulSet and keeps its pods, so that it is created again. That waits until its controller has seen it:
/// one that was just created again would otherwise be deleted over and over. It also waits while a pod reaches its
/// volume only by an old revision, unless the move that would end this is blocked by a member that the old revision
/// gets no machine and no volume.
fn forget_old_revisions(observed: &Observed, set: &str, view: &SetView, plan: &mut Plan) {
    let needs_old_revision = observed.pods_of(set).any(|(pod, _)| observed.misfit(pod) == Some(Misfit::Volume));
    let change = observed.ring.as_ref().and_then(|ring| ring.change.as_ref());
    let blocks_move = change.is_some_and(|change| !change.blocked_by.is_empty())
        && observed.pods_of(set).any(|(pod, pod_view)| {
            pod_view.template != view.template && moves::lacks_machine(observed, pod) && observed.unbound.contains(pod)
        });
    if view.is_current && (!needs_old_revision || blocks_move) && !plan.touches(set) {
        plan.act(Action::recreate_set(set, view));
    }
}

/// The pods that may restart whatever else is broken, because they do not serve. These are the highest ones down to
/// the first pod that serves. If `rolled`, each pod comes back from the present template wherever it is, so all
/// broken pods may restart.
fn choose_broken<'a>(observed: &Observed, outdated: &[&'a PodId], rolled: bool) -> Vec<&'a PodId> {
    let pods = outdated.iter().copied();
    if rolled {
        pods.filter(|pod| is_broken(observed, pod)).collect()
    } else {
        pods.take_while(|pod| is_broken(observed, pod)).collect()
    }
}

/// Frees a pod that is stuck on a bad revision. Such a pod was created from a template that no healthy pod has, and
/// is below healthy pods that may not be away while it is broken. The StatefulSet is deleted with its pods kept, and
/// created again. It then knows only the present revision, so this pod alone can restart from it.
fn free_stuck_pods(wanted: &Wanted, observed: &Observed, plan: &mut Plan) {
    let serving: BTreeSet<&String> =
        observed.pods.iter().filter(|(pod, _)| !is_broken(observed, pod)).map(|(_, view)| &view.template).collect();
    let has_stuck_pod = |set: &String| {
        let mut old = outdated(wanted, observed, set).into_iter();
        old.any(|pod| is_broken(observed, pod) && !serving.contains(&observed.pods[pod].template))
    };
    for (set, view) in observed.sets.iter().filter(|(set, view)| !view.rolled && has_stuck_pod(set)) {
        forget_old_revisions(observed, set, view, plan);
    }
}

/// Whether a pod does not serve. Restarting it costs nothing, so a corrected spec gets through whatever is broken. If
/// no node answers, Kubernetes' report has to do.
pub fn is_broken(observed: &Observed, pod: &PodId) -> bool {
    let unready = observed.pods.get(pod).is_none_or(|pod| !pod.ready);
    let down = observed.node(pod).is_none_or(|node| !node.up);
    unready && (down || observed.ring.is_none())
}

/// Picks the healthy pods that may restart, or reports why none may.
fn choose_healthy(wanted: &Wanted, observed: &Observed, outdated: &[Vec<&PodId>], plan: &mut Plan) -> BTreeSet<PodId> {
    let Some(ring) = observed.confirmed_ring() else { return BTreeSet::new() };
    // A new pod without a machine says nothing about the template. It may be a successor for which there is no room.
    let is_updated = |(pod, view): &(&PodId, &PodView)| {
        view.template == wanted.template && (view.host.is_some() || ring.members.contains_key(*pod))
    };
    let updated: Vec<&PodId> = observed.pods.iter().filter(is_updated).map(|(pod, _)| pod).collect();
    if let Some(why) = template_problem(observed, ring, &updated) {
        plan.wait(why);
        return BTreeSet::new();
    }

    let absent = quorum::absent(observed);
    if let Some(why) = blocker(ring, &absent) {
        plan.wait(why);
        return choose_forced(wanted, outdated);
    }

    // One pod proves the template before others follow.
    let is_proven = updated.iter().any(|pod| ring.members.contains_key(*pod));
    let chosen = if is_proven { choose_largest(ring, &absent, outdated) } else { choose_one(ring, &absent, outdated) };
    if chosen.is_empty()
        && let Some(pod) = outdated.iter().flatten().next()
    {
        plan.wait(Why::RestartWouldBreakQuorum { pod: (*pod).clone(), down: absent.into_iter().collect() });
        return choose_forced(wanted, outdated);
    }
    chosen
}

/// Why the pods that have the new template give reason to doubt it.
fn template_problem(observed: &Observed, ring: &RingView, updated: &[&PodId]) -> Option<Why> {
    // A pod that was killed for lack of memory and is up again would be killed by the next load. So would the others
    // with this template.
    let killed: Vec<PodId> =
        updated.iter().copied().filter(|pod| observed.out_of_memory.contains(pod)).cloned().collect();
    if !killed.is_empty() {
        return Some(Why::UpdatedOutOfMemory { pods: killed });
    }
    let unready: Vec<PodId> = updated.iter().copied().filter(|pod| !is_back(observed, ring, pod)).cloned().collect();
    if unready.is_empty() { None } else { Some(Why::UpdatedNotReady { pods: unready }) }
}

/// Whether a pod is up again: a member has to serve, and a node that has not joined yet has to be ready.
fn is_back(observed: &Observed, ring: &RingView, pod: &PodId) -> bool {
    observed.is_ready(pod) && (!ring.members.contains_key(pod) || quorum::serves(observed, pod))
}

/// What has to end before a healthy pod restarts.
fn blocker(ring: &RingView, absent: &BTreeSet<PodId>) -> Option<Why> {
    if let Some(change) = &ring.change {
        return Some(Why::ChangeUnderWay { id: change.id, what: "restarting" });
    }
    // A sick node may never catch up, and a restart may be its cure. It counts as absent meanwhile.
    let is_refilling = |pod: &&PodId| ring.nodes.get(*pod).is_some_and(|node| node.refilling > 0 && !node.sick);
    let refilling: Vec<PodId> = ring.members.keys().filter(is_refilling).cloned().collect();
    if !refilling.is_empty() {
        return Some(Why::Refilling { pods: refilling });
    }
    if !ring.behind.is_empty() {
        return Some(Why::NodesBehind { pods: ring.behind.iter().cloned().collect() });
    }
    let hints: u64 = ring.nodes.values().filter(|node| node.up).map(|node| node.hints).sum();
    // Hints for a node that is down can't be delivered. They may be waiting for this very restart.
    (hints > 0 && absent.is_empty()).then_some(Why::HintsUndelivered { hints })
}

/// One pod, if a person insists (`spec.maintenance.restartAnyway`).
fn choose_forced(wanted: &Wanted, outdated: &[Vec<&PodId>]) -> BTreeSet<PodId> {
    if !is_forced(wanted) {
        return BTreeSet::new();
    }
    outdated.iter().flatten().take(1).copied().cloned().collect()
}

/// Whether a person insists on the restarts for the present template.
pub fn is_forced(wanted: &Wanted) -> bool {
    wanted.maintenance.restart_anyway.as_ref() == Some(&wanted.template)
}

/// Picks one pod. It restarts alone, and has to be ready before any other does.
fn choose_one(ring: &RingView, absent: &BTreeSet<PodId>, outdated: &[Vec<&PodId>]) -> BTreeSet<PodId> {
    let mut alone = outdated.iter().filter_map(|zone| zone.first()).map(|pod| BTreeSet::from([(*pod).clone()]));
    alone.find(|pod| quorum::keeps(ring, &(absent | pod))).unwrap_or_default()
}

/// Picks the largest set of pods that the ring can do without. It tries each zone as the start, and adds pods of the
/// other zones as long as every range keeps its quorum. If a range has only one replica, each restart interrupts that
/// range, so the pods restart one at a time.
fn choose_largest(ring: &RingView, absent: &BTreeSet<PodId>, outdated: &[Vec<&PodId>]) -> BTreeSet<PodId> {
    if ring.replicas.iter().any(|replicas| replicas.len() == 1) {
        return choose_one(ring, absent, outdated);
    }
    let mut best = BTreeSet::new();
    for start in 0..outdated.len() {
        let mut away = absent.clone();
        let mut chosen = BTreeSet::new();
        for zone in outdated[start..].iter().chain(&outdated[..start]) {
            for pod in zone {
                away.insert((*pod).clone());
                if !quorum::keeps(ring, &away) {
                    if !absent.contains(*pod) {
                        away.remove(*pod);
                    }
                    // The lower pods of this zone can't restart without this one.
                    break;
                }
                chosen.insert((*pod).clone());
            }
        }
        if chosen.len() > best.len() {
            best = chosen;
        }
    }
    best
}

/// The pods of a slot that were not recreated yet.
fn unchanged<'a>(observed: &Observed, pods: &'a BTreeMap<PodId, Uid>) -> Vec<&'a PodId> {
    let is_same = |(pod, uid): &(&PodId, &Uid)| observed.pods.get(*pod).is_some_and(|view| view.uid == **uid);
    pods.iter().filter(is_same).map(|(pod, _)| pod).collect()
}

/// The pods of a slot that still have to restart, except those whose restart was refused.
fn remaining<'a>(inputs: Inputs<'_>, pods: &'a BTreeMap<PodId, Uid>) -> Vec<&'a PodId> {
    let mut remaining = unchanged(inputs.observed, pods);
    remaining.retain(|pod| !inputs.is_refused(Kind::Restart, pod));
    remaining
}

/// Plans the slot's actions. It lowers the partition first, and deletes the pods once the lowered partition is
/// observed. Otherwise they would come back from their old revision.
pub fn act(inputs: Inputs<'_>, slot: &DisruptionSlot, plan: &mut Plan) {
    let Inputs { wanted, observed, .. } = inputs;
    let Work::Restart { pods, .. } = &slot.work else { return };

    // A controller must not go on once the slot is over, nor restart pods that the slot is not for.
    let is_done = is_done(inputs, slot);
    let mut has_to_park = false;
    for (set, view) in &observed.sets {
        if rolling_pods(observed, set, view).any(|pod| is_done || !pods.contains_key(pod)) {
            has_to_park = true;
            if !plan.touches(set) {
                plan.act(Action::ParkPartition { set: set.clone(), version: view.version.clone() });
            }
        }
    }
    if is_done || has_to_park {
        return;
    }

    let remaining = remaining(inputs, pods);
    for (set, view) in &observed.sets {
        let of_set: Vec<&PodId> = remaining.iter().copied().filter(|pod| pod.set == *set).collect();
        let Some(lowest) = of_set.iter().map(|pod| pod.ordinal).min() else { continue };
        if view.template != wanted.template || plan.touches(set) {
            continue;
        }
        if !view.rolled {
            // The controller would restart all outdated pods from `lowest` on, also those that the slot is not for.
            if outdated(wanted, observed, set).into_iter().any(|pod| pod.ordinal >= lowest && !pods.contains_key(pod)) {
                continue;
            }
            if view.partition > lowest {
                plan.act(Action::LowerPartition {
                    set: set.clone(),
                    to: lowest,
                    version: view.version.clone(),
                    under: slot.id,
                });
                continue;
            }
        }
        for pod in of_set.into_iter().filter(|pod| !is_stopping(observed, pod)) {
            plan.act(Action::DeletePod { pod: pod.clone(), uid: pods[pod].clone(), under: slot.id });
        }
    }
}

/// The pods that a StatefulSet's controller may restart right now.
fn rolling_pods<'a>(observed: &'a Observed, set: &str, view: &SetView) -> impl Iterator<Item = &'a PodId> {
    let old =
        move |(pod, pod_view): &(&PodId, &PodView)| pod.ordinal >= view.partition && pod_view.template != view.template;
    observed.pods_of(set).filter(old).map(|(pod, _)| pod)
}

/// Whether a StatefulSet's controller may restart a pod right now.
pub fn is_rolling(observed: &Observed, set: &str, view: &SetView) -> bool {
    rolling_pods(observed, set, view).next().is_some()
}

fn is_stopping(observed: &Observed, pod: &PodId) -> bool {
    observed.pods.get(pod).is_some_and(|view| view.deleting)
}

/// Whether the pods that still have to restart may all be away at once.
fn may_be_away(wanted: &Wanted, observed: &Observed, mut pods: Vec<&PodId>) -> bool {
    // Pods that are already stopping are away whatever is decided here, and have to come back from the new template.
    pods.retain(|pod| !is_stopping(observed, pod));
    if pods.iter().any(|pod| is_held(wanted, observed, pod)) {
        return false;
    }
    pods.retain(|pod| !is_broken(observed, pod));
    if pods.is_empty() || is_forced(wanted) {
        return true;
    }
    let mut away = quorum::absent(observed);
    away.extend(pods.into_iter().cloned());
    observed.confirmed_ring().is_some_and(|ring| quorum::keeps(ring, &away))
}

/// Whether the slot's work is done: all pods are back or have had their time, another template is wanted, or the
/// remaining pods may not be away any more.
fn is_done(inputs: Inputs<'_>, slot: &DisruptionSlot) -> bool {
    let Inputs { wanted, observed, .. } = inputs;
    let Work::Restart { pods, template } = &slot.work else { return true };
    let age_s = inputs.slot_age_s(slot);
    if *template != wanted.template || age_s > TIMEOUT_S {
        return true;
    }

    let remaining = remaining(inputs, pods);
    if remaining.is_empty() {
        return pods.keys().all(|pod| {
            let is_scaled_away = observed.sets.get(&pod.set).is_none_or(|set| !set.ordinals().contains(&pod.ordinal));
            let is_back = observed.ring.as_ref().is_some_and(|ring| is_back(observed, ring, pod));
            is_scaled_away || is_back || moves::waits_for_scout(wanted, observed, pod)
        });
    }

    let hangs = |pod: &&PodId| is_stopping(observed, pod) && observed.node(pod).is_none_or(|node| !node.up);
    if age_s > STOPPING_S && remaining.iter().all(hangs) {
        return true;
    }
    // This includes pods whose deletion was refused: the StatefulSet's controller may still restart them.
    !may_be_away(wanted, observed, unchanged(observed, pods))
}

/// Whether the slot is over: its work is done, and no StatefulSet's controller can continue it.
pub fn is_over(inputs: Inputs<'_>, slot: &DisruptionSlot) -> bool {
    let observed = inputs.observed;
    is_done(inputs, slot) && !observed.sets.iter().any(|(set, view)| is_rolling(observed, set, view))
}
