//! Moves nodes to other machines or volumes: a *successor* joins the ring, and its zone's lowest pod leaves it.
//!
//! A zone's pods have consecutive numbers, because a StatefulSet has no gaps. So a move shifts that range up by one,
//! and repeats until no node in it has to move. This module only decides on the ranges. The successor is added, joins,
//! and the old pod is removed by the same code that scales a cluster. No object records a move, so an edit can be
//! changed or taken back at any time.
//!
//! A pod whose volume can follow it to another machine only restarts. A *scout*, which is a successor that never joins,
//! first shows that there is room for it.

use std::ops::Range;

use crate::{
    action::Plan,
    inputs::Inputs,
    names::PodId,
    observed::{ClaimView, Misfit, Observed, RingView},
    replacement, restarts, ring_changes, room,
    scale_up::{present_pods, ring_pods},
    wanted::Wanted,
    why::Why,
    zones::{Shape, Zone},
};

/// What a zone's extra pod is for, and how far it has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The successor is to start. `pod` is the first that has to move.
    Starts { pod: PodId, because: &'static str, successor: PodId },
    /// The successor runs, but the data would not fit on these nodes.
    LacksSpace { pods: Vec<PodId> },
    /// The successor joins, and `pod` leaves.
    Succeeds { pod: PodId, successor: PodId },
    /// The scout shows that `pod` can restart on another machine.
    Scouts { pod: PodId, scout: PodId },
}

/// Decides which pods each zone has in the ring, and which it runs.
pub fn decide(inputs: Inputs<'_>, shape: &mut Shape) {
    for index in 0..shape.zones.len() {
        let mut zone = shape.zones[index].clone();
        let first = first_member(inputs.observed, &zone);
        zone.members = first..first + zone.count;
        zone.pods = zone.members.clone();
        if let Some(ring) = &inputs.observed.ring
            && zone.count > 0
        {
            zone.step = step(inputs, shape, &zone, ring);
            if zone.step.is_some() {
                zone.pods.end += 1;
            }
            if matches!(zone.step, Some(Step::Succeeds { .. })) {
                zone.members = first + 1..zone.pods.end;
                zone.pods = zone.members.clone();
            }
            stop_at_obstacle(inputs, &mut zone);
        }
        shape.zones[index] = zone;
    }
}

/// The number of a zone's lowest wanted pod. That is the StatefulSet's first, unless it has left the ring and a
/// successor is there. A pod that was taken out of the ring without one joins again.
fn first_member(observed: &Observed, zone: &Zone) -> u32 {
    let start = observed.sets.get(&zone.set).map_or_else(|| present_pods(observed, &zone.set).start, |set| set.start);
    let members = observed.ring.iter().flat_map(|ring| ring.members.keys());
    let ordinals: Vec<u32> = members.filter(|pod| pod.set == zone.set).map(|pod| pod.ordinal).collect();
    match (ordinals.first(), ordinals.last()) {
        (Some(lowest), Some(highest)) => start.max((highest + 1).saturating_sub(zone.count)).min(*lowest),
        _ => start,
    }
}

/// The next step of a zone whose range has not been shifted. `None`: none of its pods has to move.
fn step(inputs: Inputs<'_>, shape: &Shape, zone: &Zone, ring: &RingView) -> Option<Step> {
    let lowest = PodId::new(&zone.set, zone.members.start);
    let successor = PodId::new(&zone.set, zone.members.end);
    if is_under_way(ring, &lowest, &successor) && reason_to_move(inputs, zone, &successor).is_none() {
        return Some(Step::Succeeds { pod: lowest, successor });
    }

    let has_data = |pod: &PodId| ring.members.contains_key(pod) && !inputs.observed.unbound.contains(pod);
    let mut members = PodId::each(&zone.set, zone.members.clone()).filter(has_data);
    let Some((because, pod)) = members.find_map(|pod| Some((reason_to_move(inputs, zone, &pod)?, pod))) else {
        let pod = displaced(inputs.wanted, inputs.observed, &zone.set)?;
        return Some(Step::Scouts { pod: pod.clone(), scout: successor });
    };
    if !can_take_over(inputs, zone, ring) {
        return Some(Step::Starts { pod, because, successor });
    }
    if !ring.concerns(&successor) {
        let staying: Vec<&PodId> = ring.members.keys().filter(|pod| **pod != lowest).chain([&successor]).collect();
        let pods = room::overfilled(shape, ring, inputs.wanted.n, &staying);
        if !pods.is_empty() {
            return Some(Step::LacksSpace { pods });
        }
    }
    Some(Step::Succeeds { pod: lowest, successor })
}

/// Whether the data is on its way to the successor. Such a change ends even if the reason for it is gone.
fn is_under_way(ring: &RingView, pod: &PodId, successor: &PodId) -> bool {
    ring.change.as_ref().is_some_and(|change| {
        let goes_on = !change.cancelled && change.blocked_by.is_empty();
        goes_on && change.leaves.contains(pod) && change.joins.contains(successor)
    })
}

/// Whether the zone keeps its number of nodes if its range is shifted now (invariant 12).
fn can_take_over(inputs: Inputs<'_>, zone: &Zone, ring: &RingView) -> bool {
    let will_serve = |pod: &PodId| {
        let joins = ring.change.as_ref().is_some_and(|change| !change.cancelled && change.joins.contains(pod));
        let is_ready = !ring.concerns(pod) && ring_changes::may_join(inputs.observed, ring, pod, &mut Plan::default());
        ring.members.contains_key(pod) || ((joins || is_ready) && !is_obstacle(inputs, zone, pod))
    };
    let Range { start, end } = zone.members;
    let before = ring.members.keys().filter(|pod| pod.set == zone.set).count().min(zone.count as usize);
    let after = PodId::each(&zone.set, start + 1..end + 1).filter(will_serve).count();
    let is_clear = first_obstacle(inputs, zone, start..end + 1).is_none();
    after >= before && is_clear && will_serve(&PodId::new(&zone.set, end))
}

/// Why a node can't stay on its volume, if so.
fn reason_to_move(inputs: Inputs<'_>, zone: &Zone, pod: &PodId) -> Option<&'static str> {
    let Inputs { wanted, observed, .. } = inputs;
    let claim = observed.claims.get(pod)?;
    // A pod with the present template stays whatever becomes of its machine's labels, as in Kubernetes itself.
    let is_outdated = match observed.pods.get(pod) {
        Some(view) => view.template != wanted.template,
        None => observed.sets.get(&pod.set).is_some_and(|set| !set.rolled),
    };
    if is_outdated && observed.misfit(pod) == Some(Misfit::Volume) {
        return Some("spec.podTemplate excludes the machine of its volume");
    }
    flaw_of_claim(wanted, zone, pod, claim)
}

fn flaw_of_claim(wanted: &Wanted, zone: &Zone, pod: &PodId, claim: &ClaimView) -> Option<&'static str> {
    if wanted.maintenance.moves.get(pod) == Some(&claim.uid) {
        Some("spec.maintenance.move asks for it")
    } else if zone.storage_class.is_some() && claim.storage_class != zone.storage_class {
        Some("its volume has another storage class than the spec")
    } else if wanted.storage.max_bytes.is_some_and(|max_bytes| claim.size_bytes > max_bytes) {
        Some("its volume is larger than spec.storage.maxSize")
    } else {
        None
    }
}

/// Whether a pod that is no member has a claim on which it must not join, such as one from before the last edit.
fn is_obstacle(inputs: Inputs<'_>, zone: &Zone, pod: &PodId) -> bool {
    let Inputs { wanted, observed, .. } = inputs;
    let Some(claim) = observed.claims.get(pod) else { return false };
    if observed.misfit(pod) == Some(Misfit::Volume) || flaw_of_claim(wanted, zone, pod, claim).is_some() {
        return true;
    }
    // Only the disks of wanted members are replaced, and only claims that can grow reach the size.
    let is_extra = pod.ordinal >= zone.members.end && !observed.ring.as_ref().is_some_and(|ring| ring.concerns(pod));
    let stays_small = claim.size_bytes < zone.new_volume_bytes && observed.expandable == Some(false);
    is_extra && (stays_small || replacement::is_lost(inputs, pod) == Ok(true))
}

/// The first obstacle among those of these pods that are above all nodes of the ring.
fn first_obstacle(inputs: Inputs<'_>, zone: &Zone, pods: Range<u32>) -> Option<PodId> {
    let new = pods.start.max(ring_pods(inputs.observed, &zone.set).end)..pods.end;
    PodId::each(&zone.set, new).find(|pod| is_obstacle(inputs, zone, pod))
}

/// Ends a zone's ranges before the first new pod whose claim is an obstacle. The pod and its claim are then removed
/// like any that are not wanted, and created again as the spec says.
fn stop_at_obstacle(inputs: Inputs<'_>, zone: &mut Zone) {
    let obstacle = first_obstacle(inputs, zone, zone.pods.clone());
    if let Some(pod) = &obstacle {
        zone.pods.end = pod.ordinal;
        zone.members.end = zone.members.end.min(pod.ordinal);
    }
    zone.obstacle = obstacle;
}

/// The healthy pod of a StatefulSet that restarts on another machine next. There is none while a restarted member has
/// no machine, because it may be waiting for the room that the scout has.
fn displaced<'a>(wanted: &Wanted, observed: &'a Observed, set: &str) -> Option<&'a PodId> {
    if observed.pods_of(set).any(|(pod, _)| lacks_machine(observed, pod)) {
        return None;
    }
    let mut outdated = restarts::outdated(wanted, observed, set).into_iter();
    outdated.find(|pod| observed.misfit(pod) == Some(Misfit::Machine) && is_needed(observed, pod))
}

/// Whether the ring would miss a pod that does not come back.
fn is_needed(observed: &Observed, pod: &PodId) -> bool {
    !restarts::is_broken(observed, pod) && observed.ring.as_ref().is_none_or(|ring| ring.concerns(pod))
}

/// Whether a member has a pod for which no machine was found.
pub fn lacks_machine(observed: &Observed, pod: &PodId) -> bool {
    observed.is_member(pod) && observed.pods.get(pod).is_some_and(|view| view.host.is_none())
}

/// Whether a StatefulSet has a ready pod with the present template that the ring does not need.
fn has_scout(wanted: &Wanted, observed: &Observed, set: &str) -> bool {
    let Some(ring) = &observed.ring else { return false };
    let last = observed.pods_of(set).next_back();
    last.is_some_and(|(pod, view)| !ring.concerns(pod) && observed.is_ready(pod) && view.template == wanted.template)
}

/// Whether a restarted pod gets no machine before its zone's scout is removed.
pub fn waits_for_scout(wanted: &Wanted, observed: &Observed, pod: &PodId) -> bool {
    lacks_machine(observed, pod) && has_scout(wanted, observed, &pod.set)
}

/// Whether an outdated pod must not restart, because it might not come back (invariant 12).
pub fn would_strand(wanted: &Wanted, observed: &Observed, pod: &PodId) -> bool {
    match observed.misfit(pod) {
        None => false,
        // Even a pod that does not serve may recover where it is.
        Some(Misfit::Volume) => true,
        Some(_) if !is_needed(observed, pod) || restarts::is_forced(wanted) => false,
        Some(Misfit::Closed) => true,
        Some(Misfit::Machine) => {
            displaced(wanted, observed, &pod.set) != Some(pod) || !has_scout(wanted, observed, &pod.set)
        }
    }
}

/// Prepares the successors' claims for the join, and reports what the moves wait for.
pub fn plan(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) {
    let Inputs { wanted, observed, .. } = inputs;
    for zone in &shape.zones {
        match zone.step.clone() {
            None => {}
            Some(Step::Starts { pod, because, successor }) => {
                if let Some(ring) = observed.confirmed_ring()
                    && shape.runs(&successor)
                {
                    ring_changes::may_join(observed, ring, &successor, plan);
                }
                plan.wait(Why::SuccessorStarts { pod, because, successor });
            }
            Some(Step::LacksSpace { pods }) => plan.wait(Why::DataWouldNotFit { pods }),
            Some(Step::Succeeds { pod, successor }) => plan.wait(Why::NodeMoves { pod, successor }),
            Some(Step::Scouts { pod, scout }) => plan.wait(Why::RoomIsTested { pod, scout }),
        }
    }

    for (pod, view) in observed.pods.iter().filter(|(pod, _)| shape.wants(pod)) {
        match (observed.misfit(pod), &view.host) {
            (Some(Misfit::Volume), None) => plan.wait(Why::PodStranded { pod: pod.clone() }),
            (Some(Misfit::Closed), Some(host))
                if view.template != wanted.template && would_strand(wanted, observed, pod) =>
            {
                plan.wait(Why::RestartWouldStrand { pod: pod.clone(), host: host.clone() });
            }
            _ => {}
        }
    }
}
