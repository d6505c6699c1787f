//! Reports what no decision mentions: machines that are down, and requests that wait behind other work.
//!
//! These are notices. Nothing is decided here, and the first wait of a plan stays the one that holds the work up.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    action::{Action, Plan},
    disruption_slot::Work,
    inputs::Inputs,
    memory::Fact,
    moves,
    names::{PodId, listed},
    observed::{ChangeView, Observed},
    restarts,
    why::Why,
    zones::Shape,
};

/// How long a ready pod's node must be silent before that is reported. A node that has just started counts as silent.
const SILENT_S: u64 = 10;

/// Adds the notices to a plan that is otherwise complete.
pub fn plan(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) {
    report_machines(inputs, plan);
    report_requests(inputs, shape, plan);
}

fn report_machines(inputs: Inputs<'_>, plan: &mut Plan) {
    let observed = inputs.observed;
    let mut down: BTreeMap<&String, Vec<PodId>> = BTreeMap::new();
    for (pod, view) in &observed.pods {
        // An evicted pod has no machine, but its volume may have one.
        let pinned_to = observed.claims.get(pod).and_then(|claim| claim.pinned_to.as_ref());
        let Some(host) = view.host.as_ref().or(pinned_to) else { continue };
        // `replacement` reports the machines that are gone for good.
        if observed.node(pod).is_some_and(|node| node.up) || observed.is_gone(host) {
            continue;
        }
        let is_down = match &observed.hosts {
            Some(hosts) => hosts.get(host).is_some_and(|host| host.not_ready),
            // Kubernetes marks the pods of a silent machine as not ready, against their kubelet's last report.
            None => !view.ready && !observed.unstarted.contains(pod),
        };
        if is_down {
            down.entry(host).or_default().push(pod.clone());
        } else if inputs.age_s(&Fact::Silent(pod.clone())) >= SILENT_S {
            plan.wait(Why::NodeSilent { pod: pod.clone(), host: host.clone() });
        }
    }
    for (host, pods) in down {
        plan.wait(Why::MachineDown { host: host.clone(), pods });
    }
}

fn report_requests(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) {
    let Inputs { wanted, observed, .. } = inputs;
    let begins = plan.actions.iter().find_map(|action| match action {
        Action::TakeSlot { slot, .. } => Some(slot),
        _ => None,
    });
    let work = observed.slot.current.as_ref().or(begins).map(|slot| slot.work.clone());
    // If nothing comes first, each request has been tried, and has said what it lacks.
    let Some(first) = what_comes_first(observed, work.as_ref()) else { return };
    let mut wait = |request: String, undo| plan.wait(Why::RequestWaits { request, first: first.clone(), undo });

    let is_pending = |(pod, uid): &(&PodId, &String)| {
        let has_begun = matches!(&work, Some(Work::Replace { pod: replaced, .. }) if replaced == *pod);
        !has_begun && observed.claims.get(*pod).is_some_and(|claim| claim.uid == **uid && claim.is_in_use())
    };
    let replaced: Vec<&PodId> = wanted.maintenance.replace.iter().filter(is_pending).map(|(pod, _)| pod).collect();
    if !replaced.is_empty() {
        wait(format!("the replacement of {}", listed(replaced)), "`kubectl dynamo cancel` takes it back");
    }

    let outdated = observed.sets.keys().flat_map(|set| restarts::outdated(wanted, observed, set));
    let restarted: BTreeSet<&PodId> =
        outdated.filter(|pod| shape.wants(pod) && !moves::would_strand(wanted, observed, pod)).collect();
    if !restarted.is_empty() && !matches!(work, Some(Work::Restart { .. })) {
        wait(format!("the restart of {}", listed(restarted)), "reverting the edit takes it back");
    }

    if work == Some(Work::Ring) {
        return;
    }
    let moved = shape.zones.iter().filter_map(|zone| match &zone.step {
        Some(moves::Step::Succeeds { pod, successor }) if !is_in_ring(observed, successor) => Some(pod),
        _ => None,
    });
    let moved: Vec<&PodId> = moved.collect();
    if !moved.is_empty() {
        wait(format!("the move of {}", listed(moved)), "`kubectl dynamo cancel`, or reverting the edit, ends it");
    }
    if let Some(change) = next_change(observed, shape) {
        wait(format!("the resize ({})", change.in_words()), "setting spec.replicas and spec.zones back ends it");
    }
}

fn is_in_ring(observed: &Observed, pod: &PodId) -> bool {
    observed.ring.as_ref().is_some_and(|ring| ring.concerns(pod))
}

/// What the requests wait for, in words.
fn what_comes_first(observed: &Observed, work: Option<&Work>) -> Option<String> {
    if let Some(work) = work {
        return Some(format!("the end of {}", work.in_words()));
    }
    let Some(ring) = observed.confirmed_ring() else { return Some("a majority of the members".to_owned()) };
    let change = ring.change.as_ref()?;
    Some(format!("the end of change {} of the ring ({})", change.id, change.in_words()))
}

/// The joins and leaves that have not begun, except those of moves, which have waits of their own.
fn next_change(observed: &Observed, shape: &Shape) -> Option<ChangeView> {
    let ring = observed.ring.as_ref()?;
    let has_begun = |pod: &PodId| {
        ring.change.as_ref().is_some_and(|change| change.joins.contains(pod) || change.leaves.contains(pod))
    };
    let is_move = |pod: &PodId| {
        let step = shape.zone(&pod.set).and_then(|zone| zone.step.as_ref());
        matches!(step, Some(moves::Step::Succeeds { pod: old, successor }) if old == pod || successor == pod)
    };
    let is_pending = |pod: &PodId| !has_begun(pod) && !is_move(pod);
    let wanted = shape.zones.iter().flat_map(|zone| PodId::each(&zone.set, zone.members.clone()));
    let change = ChangeView {
        joins: wanted.filter(|pod| !ring.members.contains_key(pod) && is_pending(pod)).collect(),
        leaves: ring.members.keys().filter(|pod| !shape.wants(pod) && is_pending(pod)).cloned().collect(),
        ..ChangeView::default()
    };
    if change.joins.is_empty() && change.leaves.is_empty() { None } else { Some(change) }
}
