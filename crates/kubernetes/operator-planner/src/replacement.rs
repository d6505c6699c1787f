//! Replaces a disk that is lost or given up: the pod gets an empty disk, which is filled from the other replicas.
//!
//! A node's name in the ring is its pod's name, so an empty disk needs no ring change. The disk begins a new
//! incarnation, is filled, and votes again once it is complete. This module decides only whether the old disk can be
//! given up.

use crate::{
    action::{Action, Plan},
    decommission_proof::Cleared,
    disruption_slot::{DisruptionSlot, Kind, Work},
    memory::{Fact, Memory},
    names::PodId,
    observed::{ChangeView, Observed, RingView},
    quorum, restarts,
    wanted::Wanted,
    why::Why,
    zones::Shape,
};

/// How long a disruption slot waits for the new disk to show up.
const TIMEOUT_S: u64 = 600;

/// Whether a pod's disk is gone for good. These are the cases:
/// - there is no claim, or Kubernetes reports its volume as lost
/// - the claim was deleted, so that the disk goes with the next restart
/// - a person gives the disk up (`spec.maintenance.replace`)
/// - the disk left the ring, and its pod is wanted again
/// - the volume is tied to a machine that has been gone for `replace_after_s`
///
/// A machine that is only not ready may come back.
///
/// # Errors
/// The machine is gone, but not for long enough yet: the error says how many seconds are left.
pub fn is_lost(wanted: &Wanted, observed: &Observed, memory: &Memory, pod: &PodId) -> Result<bool, Why> {
    let Some(claim) = observed.claims.get(pod) else { return Ok(true) };
    if claim.lost || claim.deleting || wanted.maintenance.replace.get(pod) == Some(&claim.uid) {
        return Ok(true);
    }
    if has_left(observed, pod) {
        return Ok(true);
    }
    let Some(host) = claim.pinned_to.as_ref().filter(|host| observed.is_gone(host)) else { return Ok(false) };
    let gone_s = memory.age(&Fact::HostGone(host.clone()), observed.now_s);
    if gone_s >= wanted.replace_after_s {
        return Ok(true);
    }
    let pod = pod.clone();
    let host = host.clone();
    let left_s = wanted.replace_after_s - gone_s;
    Err(Why::MachineGone { pod, host, left_s })
}

/// Whether a node runs on a disk that left the ring. If the pod is wanted again, the disk is of no use: the node
/// would empty it at its next start.
fn has_left(observed: &Observed, pod: &PodId) -> bool {
    let Some(ring) = observed.ring.as_ref().filter(|ring| ring.confirmed && !ring.concerns(pod)) else { return false };
    ring.nodes.get(pod).is_some_and(|node| node.up && ring.is_gone(pod, node.incarnation))
}

/// Picks the next disk to give up. Nodes that are down come first: the cluster does without them already.
pub fn next(
    wanted: &Wanted,
    observed: &Observed,
    memory: &Memory,
    shape: &Shape,
    ring: &RingView,
    plan: &mut Plan,
) -> Option<Work> {
    let mut claims = Vec::from_iter(&observed.claims);
    claims.sort_by_key(|(pod, _)| ring.nodes.get(*pod).is_some_and(|node| node.up));
    for (pod, claim) in claims {
        // If a disk is already being deleted and no pod uses it, there is nothing to do.
        let runs = observed.pods.get(pod).is_some_and(|pod| !pod.deleting);
        let refused = memory.is_refused(Kind::Replace, Some(pod), observed.now_s);
        if !shape.wants(pod) || (claim.deleting && !runs) || refused {
            continue;
        }
        match is_lost(wanted, observed, memory, pod) {
            Ok(false) => {}
            Err(why) => plan.wait(why),
            Ok(true) => match check(observed, ring, pod) {
                Ok(()) => {
                    let incarnation = ring.nodes.get(pod).map_or(0, |node| node.incarnation);
                    return Some(Work::Replace { pod: pod.clone(), claim: claim.uid.clone(), incarnation });
                }
                Err(why) => plan.wait(why),
            },
        }
    }
    None
}

/// Checks that the other replicas have everything, and that the quorums and the ring's majority stay without this
/// node.
fn check(observed: &Observed, ring: &RingView, pod: &PodId) -> Result<(), Why> {
    may_start_anew(ring, pod)?;
    let goes = |pod: &PodId| observed.claims.get(pod).is_some_and(|claim| claim.deleting);
    // Do not give up a healthy disk while another disk with the same data is being deleted.
    let stays = !goes(pod) && ring.nodes.get(pod).is_some_and(|node| node.up);
    let beside_another =
        stays && ring.replicas.iter().any(|replicas| replicas.contains(pod) && replicas.iter().any(goes));
    if beside_another || !quorum::has_sources_without(ring, pod) {
        return Err(Why::OnlyCopies { pod: pod.clone() });
    }
    let mut absent = quorum::absent(observed);
    absent.insert(pod.clone());
    if !quorum::keeps(ring, &absent) {
        return Err(Why::ReplacementWouldBreakQuorum { pod: pod.clone() });
    }
    match quorum::lacking_voters(observed, ring, pod) {
        Some(absent) => Err(Why::ReplacementWouldBreakMajority { pod: pod.clone(), absent }),
        None => Ok(()),
    }
}

/// Checks that the ring does not need this disk at the moment. A node that joins is no replica yet, so no range relies
/// on its disk. But while the change goes on, it may become a replica a moment later. A node that hands over may have
/// the only copy of a hint, so it is waited for as long as it answers.
fn may_start_anew(ring: &RingView, pod: &PodId) -> Result<(), Why> {
    if ring.leavers.contains(pod) && ring.nodes.get(pod).is_some_and(|node| node.up) {
        return Err(Why::HandsOver { pod: pod.clone() });
    }
    let goes_on = |change: &&ChangeView| change.blocked_by.is_empty() && change.joins.contains(pod);
    match ring.change.as_ref().filter(goes_on) {
        Some(change) => Err(Why::ChangeUnderWay { id: change.id, what: "an empty disk for a joining node" }),
        None => Ok(()),
    }
}

/// Plans the slot's actions. The claim is deleted first: it stays until its pod is gone, so that the next pod finds
/// no old disk.
pub fn act(
    (wanted, observed, memory): (&Wanted, &Observed, &Memory),
    ring: &RingView,
    (slot, pod): (&DisruptionSlot, &PodId),
    plan: &mut Plan,
) {
    let Work::Replace { claim: old, .. } = &slot.work else { return };
    let Some(claim) = observed.claims.get(pod).filter(|claim| claim.uid == *old) else { return };
    // An earlier slot left a partition lowered. Wait until it is parked.
    if observed.sets.iter().any(|(set, view)| restarts::is_loose(observed, set, view)) {
        return;
    }
    let under = slot.id;
    if let Err(why) = check(observed, ring, pod) {
        plan.wait(why);
        return;
    }
    if !is_lost(wanted, observed, memory, pod).is_ok_and(|lost| lost) {
        return;
    }
    if !claim.deleting {
        let uid = claim.uid.clone();
        let version = claim.version.clone();
        plan.act(Action::DeleteClaim { pod: pod.clone(), uid, version, cleared: Cleared::given_up(pod), under });
    }
    if let Some(view) = observed.pods.get(pod).filter(|pod| !pod.deleting) {
        plan.act(Action::DeletePod { pod: pod.clone(), uid: view.uid.clone(), under });
    }
}

/// Whether the slot is over: the ring knows a new incarnation of the pod's disk, or there is nothing left to give up.
/// The slot does not last until the disk is filled, because a node that is not complete counts as absent anyway.
pub fn is_over((wanted, observed, memory): (&Wanted, &Observed, &Memory), slot: &DisruptionSlot) -> bool {
    let Work::Replace { pod, claim: old, incarnation } = &slot.work else { return true };
    if memory.is_refused(Kind::Replace, Some(pod), observed.now_s) {
        return true;
    }
    match observed.claims.get(pod) {
        Some(claim) if claim.uid == *old => {
            let lost = is_lost(wanted, observed, memory, pod).is_ok_and(|lost| lost);
            let late = memory.age(&Fact::Slot(slot.id), observed.now_s) > TIMEOUT_S;
            // The slot does not wait for what is not allowed now, nor for a pod on a machine that does not answer.
            !lost || late || observed.ring.as_ref().is_none_or(|ring| check(observed, ring, pod).is_err())
        }
        _ => {
            let new = observed.node(pod).is_some_and(|node| node.up && node.incarnation != *incarnation);
            new || memory.age(&Fact::Slot(slot.id), observed.now_s) > TIMEOUT_S
        }
    }
}
