//! Rolling restarts: first one pod alone, then the largest set of pods that the ring can do without.
//!
//! *Partition* here means a StatefulSet's `rollingUpdate.partition`, not a part of the ring. The StatefulSet controller
//! recreates pods one by one, from the highest ordinal down to the partition, without asking the operator. A pod below
//! the partition keeps its revision even if it restarts. So the pods that may restart in a zone are always its highest
//! ones, and the operator lowers the partition only over pods that may all be down at once.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    action::{Action, Plan},
    disruption_slot::{DisruptionSlot, Kind, Work},
    memory::{Fact, Memory},
    names::{PodId, Uid},
    observed::{Observed, PodView, RingView, SetView},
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
pub fn next((wanted, observed, memory): (&Wanted, &Observed, &Memory), plan: &mut Plan) -> Option<Work> {
    // Until each StatefulSet is seen to have the new template, its pods would come back from another one.
    if observed.sets.values().any(|set| set.template != wanted.template) {
        return None;
    }
    let outdated: Vec<Vec<&PodId>> =
        observed.sets.iter().map(|(set, view)| without_last_copies(wanted, observed, (set, view), plan)).collect();
    if outdated.iter().all(Vec::is_empty) {
        return None;
    }
    let sets = observed.sets.values().map(|view| view.rolled);
    let broken: BTreeSet<PodId> =
        outdated.iter().zip(sets).flat_map(|(zone, rolled)| broken(observed, zone, rolled)).cloned().collect();
    let chosen = if broken.is_empty() { healthy(wanted, observed, &outdated, plan) } else { broken };
    if chosen.is_empty() {
        remake(wanted, observed, plan);
    }
    let uid = |pod: PodId| observed.pods.get(&pod).map(|view| (pod.clone(), view.uid.clone()));
    let may = |pod: &PodId| !memory.is_refused(Kind::Restart, Some(pod), observed.now_s);
    let pods: BTreeMap<PodId, Uid> = chosen.into_iter().filter(may).filter_map(uid).collect();
    (!pods.is_empty()).then(|| Work::Restart { pods, template: wanted.template.clone() })
}

/// The pods of a StatefulSet that were made from another template, highest first.
fn outdated<'a>(wanted: &Wanted, observed: &'a Observed, set: &str) -> Vec<&'a PodId> {
    let old = |pod: &PodView| pod.template != wanted.template && !pod.deleting;
    observed.pods_of(set).rev().filter(|(_, pod)| old(pod)).map(|(id, _)| id).collect()
}

/// The outdated pods of a StatefulSet that can restart although another one may not, because that has the last copy of
/// something. These are the pods above it. If each pod comes back from the present template wherever it is (`rolled`),
/// they are all others. So if a broken pod is below it, the StatefulSet is deleted with its pods kept, and created
/// again: after that it knows only the present template.
fn without_last_copies<'a>(
    wanted: &Wanted,
    observed: &'a Observed,
    (set, view): (&String, &SetView),
    plan: &mut Plan,
) -> Vec<&'a PodId> {
    let all = outdated(wanted, observed, set);
    let is_held = |pod: &PodId| quorum::has_last_copy(wanted, observed, pod);
    let Some(first) = all.iter().position(|pod| is_held(pod)) else { return all };
    // With a known ring, `replacement` reports what the disk waits for.
    if observed.ring.as_ref().is_none_or(|ring| !ring.confirmed) {
        all.iter().filter(|pod| is_held(pod)).for_each(|pod| plan.wait(Why::OnlyCopies { pod: (*pod).clone() }));
    }
    if view.rolled {
        return all.into_iter().filter(|pod| !is_held(pod)).collect();
    }
    if all[first..].iter().any(|pod| !is_held(pod) && is_broken(observed, pod)) {
        forget_old_revisions((set, view), plan);
    }
    all[..first].to_vec()
}

/// Deletes a StatefulSet and keeps its pods, so that it is created again. That waits until its controller has seen it:
/// one that was just created again would otherwise be deleted over and over.
fn forget_old_revisions((set, view): (&String, &SetView), plan: &mut Plan) {
    if view.seen && !plan.touches(set) {
        let set = set.clone();
        let uid = view.uid.clone();
        let version = view.version.clone();
        plan.act(Action::DeleteSet { set, uid, version, orphan: true });
    }
}

/// The pods that may restart whatever else is broken, because they do not serve. These are the highest ones down to
/// the first pod that serves. If `rolled`, each pod comes back from the present template wherever it is, so all
/// broken pods may restart.
fn broken<'a>(observed: &Observed, outdated: &[&'a PodId], rolled: bool) -> Vec<&'a PodId> {
    let all = outdated.iter().copied();
    let first_well = outdated.iter().position(|pod| !is_broken(observed, pod));
    match (rolled, first_well) {
        (true, _) => all.filter(|pod| is_broken(observed, pod)).collect(),
        (false, well) => all.take(well.unwrap_or(outdated.len())).collect(),
    }
}

/// Frees a pod that is stuck on a bad revision. Such a pod was created from a template that no healthy pod has, and
/// is below healthy pods that may not be away while it is broken. The StatefulSet is deleted with its pods kept, and
/// created again. It then knows only the present revision, so this pod alone can restart from it.
fn remake(wanted: &Wanted, observed: &Observed, plan: &mut Plan) {
    let serving: BTreeSet<&String> =
        observed.pods.iter().filter(|(pod, _)| !is_broken(observed, pod)).map(|(_, view)| &view.template).collect();
    let astray = |set: &String| {
        let mut old = outdated(wanted, observed, set).into_iter();
        old.any(|pod| is_broken(observed, pod) && !serving.contains(&observed.pods[pod].template))
    };
    for set in observed.sets.iter().filter(|(set, view)| !view.rolled && astray(set)) {
        forget_old_revisions(set, plan);
    }
}

/// Whether a pod does not serve. Restarting it costs nothing, so a corrected spec gets through whatever is broken. If
/// no node answers, Kubernetes' report has to do.
fn is_broken(observed: &Observed, pod: &PodId) -> bool {
    let unready = observed.pods.get(pod).is_none_or(|pod| !pod.ready);
    let down = observed.node(pod).is_none_or(|node| !node.up);
    unready && (down || observed.ring.is_none())
}

/// Picks the healthy pods that may restart, or reports why none may.
fn healthy(wanted: &Wanted, observed: &Observed, outdated: &[Vec<&PodId>], plan: &mut Plan) -> BTreeSet<PodId> {
    let none = BTreeSet::new();
    let Some(ring) = observed.ring.as_ref().filter(|ring| ring.confirmed) else {
        return none;
    };
    let updated = || observed.pods.iter().filter(|(_, view)| view.template == wanted.template);
    // A pod that was killed for lack of memory and is up again would be killed by the next load. So would the others
    // with this template.
    let killed = updated().map(|(pod, _)| pod).filter(|pod| observed.out_of_memory.contains(pod));
    let killed: Vec<PodId> = killed.cloned().collect();
    if !killed.is_empty() {
        plan.wait(Why::UpdatedOutOfMemory { pods: killed });
        return none;
    }
    let unready: Vec<PodId> =
        updated().filter(|(pod, _)| !is_well(observed, ring, pod)).map(|(pod, _)| pod.clone()).collect();
    if !unready.is_empty() {
        plan.wait(Why::UpdatedNotReady { pods: unready });
        return none;
    }
    let absent = quorum::absent(observed);
    if let Some(why) = gate(ring, &absent) {
        plan.wait(why);
        return forced(wanted, outdated);
    }
    let chosen = match updated().next() {
        None => first(ring, &absent, outdated),
        Some(_) => largest(ring, &absent, outdated),
    };
    if let (true, Some(pod)) = (chosen.is_empty(), outdated.iter().flatten().next()) {
        plan.wait(Why::RestartWouldBreakQuorum { pod: (*pod).clone(), down: absent.into_iter().collect() });
        return forced(wanted, outdated);
    }
    chosen
}

/// Whether a pod is up again: a member has to serve, and a node that has not joined yet has to be ready.
fn is_well(observed: &Observed, ring: &RingView, pod: &PodId) -> bool {
    let ready = observed.pods.get(pod).is_some_and(|pod| pod.ready && !pod.deleting);
    ready && (!ring.members.contains_key(pod) || quorum::serves(observed, pod))
}

/// What has to end before a healthy pod restarts.
fn gate(ring: &RingView, absent: &BTreeSet<PodId>) -> Option<Why> {
    if let Some(change) = &ring.change {
        return Some(Why::ChangeUnderWay { id: change.id, what: "restarting" });
    }
    let named = |pods: Vec<&PodId>| pods.into_iter().cloned().collect::<Vec<PodId>>();
    let refilling: Vec<&PodId> = ring.nodes.iter().filter(|(_, node)| node.refilling > 0).map(|(pod, _)| pod).collect();
    let refilling: Vec<&PodId> = refilling.into_iter().filter(|pod| ring.members.contains_key(*pod)).collect();
    if !refilling.is_empty() {
        return Some(Why::Refilling { pods: named(refilling) });
    }
    if !ring.behind.is_empty() {
        return Some(Why::NodesBehind { pods: named(ring.behind.iter().collect()) });
    }
    let hints: u64 = ring.nodes.values().filter(|node| node.up).map(|node| node.hints).sum();
    // Hints for a node that is down can't be delivered. They may be waiting for this very restart.
    (hints > 0 && absent.is_empty()).then_some(Why::HintsUndelivered { hints })
}

/// One pod, if a person insists (`spec.maintenance.restartAnyway`).
fn forced(wanted: &Wanted, outdated: &[Vec<&PodId>]) -> BTreeSet<PodId> {
    let insists = wanted.maintenance.restart_anyway.as_ref() == Some(&wanted.template);
    outdated.iter().flatten().take(usize::from(insists)).copied().cloned().collect()
}

/// Picks one pod. It restarts alone, and has to be ready before any other does.
fn first(ring: &RingView, absent: &BTreeSet<PodId>, outdated: &[Vec<&PodId>]) -> BTreeSet<PodId> {
    let mut alone = outdated.iter().filter_map(|zone| zone.first()).map(|pod| BTreeSet::from([(*pod).clone()]));
    alone.find(|pod| quorum::keeps(ring, &(absent | pod))).unwrap_or_default()
}

/// Picks the largest set of pods that the ring can do without. It tries each zone as the start, and adds pods of the
/// other zones as long as every range keeps its quorum. If a range has only one replica, each restart interrupts that
/// range, so the pods restart one at a time.
fn largest(ring: &RingView, absent: &BTreeSet<PodId>, outdated: &[Vec<&PodId>]) -> BTreeSet<PodId> {
    if ring.replicas.iter().any(|replicas| replicas.len() == 1) {
        return first(ring, absent, outdated);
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
fn unchanged<'a>(observed: &Observed, pods: &'a BTreeMap<PodId, Uid>) -> Vec<(&'a PodId, &'a Uid)> {
    let same = |(pod, uid): &(&PodId, &Uid)| observed.pods.get(*pod).is_some_and(|view| view.uid == **uid);
    pods.iter().filter(same).collect()
}

/// The pods of a slot that still have to restart, except those whose restart was refused.
fn remaining<'a>(observed: &Observed, memory: &Memory, pods: &'a BTreeMap<PodId, Uid>) -> Vec<(&'a PodId, &'a Uid)> {
    let may = |(pod, _): &(&PodId, &Uid)| !memory.is_refused(Kind::Restart, Some(pod), observed.now_s);
    unchanged(observed, pods).into_iter().filter(may).collect()
}

/// Plans the slot's actions. It lowers the partition first, and deletes the pods once the lowered partition is
/// observed. Otherwise they would come back from their old revision.
pub fn act((wanted, observed, memory): (&Wanted, &Observed, &Memory), slot: &DisruptionSlot, plan: &mut Plan) {
    let Work::Restart { pods, .. } = &slot.work else { return };
    let left = remaining(observed, memory, pods);
    let done = is_done((wanted, observed, memory), slot);
    // A controller must not go on once the slot is over, nor restart pods that the slot is not for.
    let others = |set: &String, view: &SetView| loose(observed, set, view).any(|pod| done || !pods.contains_key(pod));
    let to_park: Vec<_> = observed.sets.iter().filter(|(set, view)| others(set, view)).collect();
    if done || !to_park.is_empty() {
        for (set, view) in to_park {
            if plan.touches(set) {
                continue;
            }
            plan.act(Action::ParkPartition { set: set.clone(), version: view.version.clone() });
        }
        return;
    }
    for (set, view) in &observed.sets {
        let Some(lowest) = left.iter().filter(|(pod, _)| pod.set == *set).map(|(pod, _)| pod.ordinal).min() else {
            continue;
        };
        if view.template != wanted.template || plan.touches(set) {
            continue;
        }
        let mut above = outdated(wanted, observed, set).into_iter().filter(|pod| pod.ordinal >= lowest);
        let others_go_too = above.any(|pod| !pods.contains_key(pod));
        if others_go_too && !view.rolled {
            continue;
        }
        if view.partition > lowest && !view.rolled {
            let set = set.clone();
            let version = view.version.clone();
            plan.act(Action::LowerPartition { set, to: lowest, version, under: slot.id });
            continue;
        }
        for (pod, uid) in left.iter().filter(|(pod, _)| pod.set == *set) {
            if observed.pods.get(*pod).is_some_and(|view| !view.deleting) {
                plan.act(Action::DeletePod { pod: (*pod).clone(), uid: (*uid).clone(), under: slot.id });
            }
        }
    }
}

/// The pods that a StatefulSet's controller may restart right now.
fn loose<'a>(observed: &'a Observed, set: &str, view: &SetView) -> impl Iterator<Item = &'a PodId> {
    let old = move |(pod, of): &(&PodId, &PodView)| pod.ordinal >= view.partition && of.template != view.template;
    observed.pods_of(set).filter(old).map(|(pod, _)| pod)
}

/// Whether a StatefulSet's controller may restart a pod right now.
pub fn is_loose(observed: &Observed, set: &str, view: &SetView) -> bool {
    loose(observed, set, view).next().is_some()
}

fn stops(observed: &Observed, pod: &PodId) -> bool {
    observed.pods.get(pod).is_some_and(|view| view.deleting)
}

/// Whether the pods that still have to restart may all be away at once.
fn may_be_away(wanted: &Wanted, observed: &Observed, left: &[(&PodId, &Uid)]) -> bool {
    // Pods that are already stopping are away whatever is decided here, and have to come back from the new template.
    let stays = || left.iter().map(|(pod, _)| *pod).filter(|pod| !stops(observed, pod));
    if stays().any(|pod| quorum::has_last_copy(wanted, observed, pod)) {
        return false;
    }
    let mut healthy = stays().filter(|pod| !is_broken(observed, pod)).peekable();
    if healthy.peek().is_none() || wanted.maintenance.restart_anyway.as_ref() == Some(&wanted.template) {
        return true;
    }
    let mut away = quorum::absent(observed);
    away.extend(healthy.cloned());
    observed.ring.as_ref().is_some_and(|ring| ring.confirmed && quorum::keeps(ring, &away))
}

/// Whether the slot's work is done: all pods are back or have had their time, another template is wanted, or the
/// remaining pods may not be away any more.
fn is_done((wanted, observed, memory): (&Wanted, &Observed, &Memory), slot: &DisruptionSlot) -> bool {
    let Work::Restart { pods, template } = &slot.work else { return true };
    if *template != wanted.template || memory.age(&Fact::Slot(slot.id), observed.now_s) > TIMEOUT_S {
        return true;
    }
    let left = remaining(observed, memory, pods);
    if !left.is_empty() {
        let is_off = |(pod, _): &(&PodId, &Uid)| stops(observed, pod) && observed.node(pod).is_none_or(|node| !node.up);
        let off = memory.age(&Fact::Slot(slot.id), observed.now_s) > STOPPING_S && left.iter().all(is_off);
        // This includes pods whose deletion was refused: the StatefulSet's controller may still restart them.
        return off || !may_be_away(wanted, observed, &unchanged(observed, pods));
    }
    let back = |pod: &PodId| {
        let gone = observed.sets.get(&pod.set).is_none_or(|set| pod.ordinal >= set.replicas);
        gone || observed.ring.as_ref().is_some_and(|ring| is_well(observed, ring, pod))
    };
    pods.keys().all(back)
}

/// Whether the slot is over: its work is done, and no StatefulSet's controller can continue it.
pub fn is_over(inputs: (&Wanted, &Observed, &Memory), slot: &DisruptionSlot) -> bool {
    let (_, observed, _) = inputs;
    is_done(inputs, slot) && !observed.sets.iter().any(|(set, view)| is_loose(observed, set, view))
}
