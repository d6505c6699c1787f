//! The disruption budget: whether Kubernetes may evict a pod right now, for example to drain a machine.
//!
//! The budget is a number of pods that have to stay ready (`minAvailable`). Kubernetes counts `maxUnavailable` by the
//! StatefulSets that own the pods, and would allow several evictions at once while a StatefulSet is being recreated.
//! So the operator computes the number itself. It raises the number before it adds pods, and lowers it once pods are
//! gone.

use std::collections::BTreeSet;

use crate::{
    action::{Action, Plan},
    disruption_slot::Work,
    names::PodId,
    observed::Observed,
    quorum,
    wanted::Wanted,
    why::Why,
};

/// Allows one eviction, or none. One pod may be evicted if every range would keep its quorum without it, whichever
/// pod it is, and no hint waits to be delivered. Pods that are not ready may always be evicted
/// (`unhealthyPodEvictionPolicy: AlwaysAllow`), so that a broken node does not hold up a drain.
pub fn plan(wanted: &Wanted, observed: &Observed, plan: &mut Plan) {
    let held = why_held(wanted, observed, current_work(wanted, observed, plan));
    if let Some(because) = held {
        plan.wait(Why::EvictionsHeld { because });
    }
    let evictions = if held.is_some() { 0 } else { 1 };
    let min_available = pod_count(wanted, observed, plan).saturating_sub(evictions);

    match observed.budget {
        Some(present) if present == min_available => {}
        // A lower number is the plan's last write, and a higher one its first.
        Some(present) if present > min_available => plan.act(Action::SetBudget(min_available)),
        _ => plan.actions.insert(0, Action::SetBudget(min_available)),
    }
}

/// Counts all pods that exist, and those that StatefulSets are creating or will create by this plan.
fn pod_count(wanted: &Wanted, observed: &Observed, plan: &Plan) -> u32 {
    let mut pods: BTreeSet<PodId> = observed.pods.keys().cloned().collect();
    for (set, view) in &observed.sets {
        pods.extend(PodId::each(set, view.ordinals()));
    }
    if !wanted.maintenance.plan_only {
        for action in &plan.actions {
            if let Action::CreateSet { set, pods: to, .. } | Action::RaiseSet { set, to, .. } = action {
                pods.extend(PodId::each(set, to.clone()));
            }
        }
    }
    pods.len() as u32
}

/// The work that is under way, or begins with this plan. Counting the latter means that no eviction slips in between
/// two disruption slots that follow each other.
fn current_work<'a>(wanted: &Wanted, observed: &'a Observed, plan: &'a Plan) -> Option<&'a Work> {
    if let Some(slot) = &observed.slot.current {
        return Some(&slot.work);
    }
    if wanted.maintenance.plan_only || wanted.maintenance.paused {
        return None;
    }
    plan.actions.iter().find_map(|action| match action {
        Action::TakeSlot { slot, .. } => Some(&slot.work),
        _ => None,
    })
}

/// Why no pod may be evicted, if so.
fn why_held(wanted: &Wanted, observed: &Observed, work: Option<&Work>) -> Option<&'static str> {
    let Some(ring) = &observed.ring else { return Some("no node answers") };
    // Pods that are not ready may be evicted whatever the budget says.
    let mut ready = observed.pods.iter().filter(|(_, pod)| pod.ready);
    if ready.any(|(pod, _)| quorum::has_last_copy(wanted, observed, pod)) {
        return Some("a node whose volume goes with its pod has the only copies, or a vote that the ring needs");
    }
    match work {
        None | Some(Work::Ring | Work::Hibernate) => {}
        Some(Work::Restart { .. }) => return Some("pods are being restarted"),
        Some(Work::Shrink { .. }) => return Some("pods that left are being taken away"),
        Some(Work::Replace { .. }) => return Some("a disk is being replaced"),
    }
    if ring.nodes.values().any(|node| node.up && node.hints > 0) {
        return Some("hints are not delivered yet");
    }

    // The budget can't say which pod may go, so the quorums must hold without any one of them.
    let absent = quorum::absent(observed);
    let mut serving = ring.members.keys().filter(|pod| !absent.contains(*pod));
    let breaks = serving.any(|pod| {
        let mut away = absent.clone();
        away.insert(pod.clone());
        !quorum::keeps(ring, &away)
    });
    breaks.then_some("a range would lose its quorum by it")
}
