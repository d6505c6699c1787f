//! Replaces a disk that is lost or given up: the pod gets an empty disk, which is filled from the other replicas.
//!
//! A node's name in the ring is its pod's name, so an empty disk needs no ring change. The disk begins a new
//! incarnation, is filled, and votes again once it is complete. This module decides only whether the old disk can be
//! given up.

use crate::{
    action::{Action, Plan},
    decommission_proof::DecommissionProof,
    disruption_slot::{DisruptionSlot, Kind, Work},
    inputs::Inputs,
    memory::Fact,
    names::PodId,
    observed::{ChangeView, Observed, RingView},
    quorum, restarts,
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
pub fn is_lost(inputs: Inputs<'_>, pod: &PodId) -> Result<bool, Why> {
    let Inputs { wanted, observed, .. } = inputs;
    let Some(claim) = observed.claims.get(pod) else { return Ok(true) };
    if claim.lost || claim.deleting || wanted.maintenance.replace.get(pod) == Some(&claim.uid) {
        return Ok(true);
    }
    if has_left(observed, pod) {
        return Ok(true);
    }
    let Some(host) = claim.pinned_to.as_ref().filter(|host| observed.is_gone(host)) else { return Ok(false) };
    let gone_s = inputs.age_s(&Fact::HostGone(host.clone()));
    if gone_s >= wanted.replace_after_s {
        return Ok(true);
    }
    Err(Why::MachineGone { pod: pod.clone(), host: host.clone(), left_s: wanted.replace_after_s - gone_s })
}

/// Whether a node runs on a disk that left the ring. If the pod is wanted again, the disk is of no use: the node
/// would empty it at its next start.
fn has_left(observed: &Observed, pod: &PodId) -> bool {
    let Some(ring) = observed.confirmed_ring() else { return false };
    !ring.concerns(pod) && ring.nodes.get(pod).is_some_and(|node| node.up && ring.is_gone(pod, node.incarnation))
}

/// Picks the next disk to give up. Nodes that are down come first: the cluster does without them already.
pub fn next(inputs: Inputs<'_>, shape: &Shape, ring: &RingView, plan: &mut Plan) -> Option<Work> {
    let observed = inputs.observed;
    let mut claims = Vec::from_iter(&observed.claims);
    claims.sort_by_key(|(pod, _)| ring.is_up(pod));
    for (pod, claim) in claims {
        // If a disk is already being deleted and no pod uses it, there is nothing to do.
        let runs = observed.pods.get(pod).is_some_and(|pod| !pod.deleting);
        let refused = inputs.is_refused(Kind::Replace, pod);
        if !shape.wants(pod) || (claim.deleting && !runs) || refused {
            continue;
        }
        match is_lost(inputs, pod) {
            Ok(false) => {}
            Err(why) => plan.wait(why),
            Ok(true) => match check_safety(observed, ring, pod) {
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
fn check_safety(observed: &Observed, ring: &RingView, pod: &PodId) -> Result<(), Why> {
    check_ring_change(ring, pod)?;

    let is_deleting = |pod: &PodId| observed.claims.get(pod).is_some_and(|claim| claim.deleting);
    // Do not give up a healthy disk while another disk with the same data is being deleted.
    let stays = !is_deleting(pod) && ring.is_up(pod);
    let beside_another =
        stays && ring.replicas.iter().any(|replicas| replicas.contains(pod) && replicas.iter().any(is_deleting));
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
fn check_ring_change(ring: &RingView, pod: &PodId) -> Result<(), Why> {
    if ring.leavers.contains(pod) && ring.is_up(pod) {
        return Err(Why::HandsOver { pod: pod.clone() });
    }
    let is_joining = |change: &&ChangeView| change.blocked_by.is_empty() && change.joins.contains(pod);
    match ring.change.as_ref().filter(is_joining) {
        Some(change) => Err(Why::ChangeUnderWay { id: change.id, what: "an empty disk for a joining node" }),
        None => Ok(()),
    }
}

/// Plans the slot's actions. The claim is deleted first: it stays until its pod is gone, so that the next pod finds
/// no old disk.
pub fn act(inputs: Inputs<'_>, ring: &RingView, slot: &DisruptionSlot, plan: &mut Plan) {
    let observed = inputs.observed;
    let Work::Replace { pod, claim: old_uid, .. } = &slot.work else { return };
    let Some(claim) = observed.claims.get(pod).filter(|claim| claim.uid == *old_uid) else { return };
    // An earlier slot left a partition lowered. Wait until it is parked.
    if observed.sets.iter().any(|(set, view)| restarts::is_rolling(observed, set, view)) {
        return;
    }

    // The slot was taken on an earlier observation, so everything is checked again.
    if let Err(why) = check_safety(observed, ring, pod) {
        plan.wait(why);
        return;
    }
    if is_lost(inputs, pod) != Ok(true) {
        return;
    }

    let under = slot.id;
    if !claim.deleting {
        plan.act(Action::DeleteClaim {
            pod: pod.clone(),
            uid: claim.uid.clone(),
            version: claim.version.clone(),
            cleared: DecommissionProof::given_up(pod),
            under,
        });
    }
    if let Some(view) = observed.pods.get(pod).filter(|pod| !pod.deleting) {
        plan.act(Action::DeletePod { pod: pod.clone(), uid: view.uid.clone(), under });
    }
}

/// Whether the slot is over: the ring knows a new incarnation of the pod's disk, the new pod has no machine, or there
/// is nothing left to give up. The slot does not last until the disk is filled, because a node that is down or not
/// complete counts as absent anyway.
pub fn is_over(inputs: Inputs<'_>, slot: &DisruptionSlot) -> bool {
    let observed = inputs.observed;
    let Work::Replace { pod, claim: old_uid, incarnation } = &slot.work else { return true };
    // The timeout ends the wait for a pod on a machine that does not answer.
    if inputs.is_refused(Kind::Replace, pod) || inputs.slot_age_s(slot) > TIMEOUT_S {
        return true;
    }
    let has_old_claim = observed.claims.get(pod).is_some_and(|claim| claim.uid == *old_uid);
    if !has_old_claim {
        // A pod without a machine may get one only by other work, such as a restart from a new template.
        let has_no_machine = observed.pods.get(pod).is_some_and(|view| view.host.is_none());
        return observed
            .node(pod)
            .is_some_and(|node| if node.up { node.incarnation != *incarnation } else { has_no_machine });
    }
    // The slot does not wait for what is not allowed now.
    let is_safe = observed.ring.as_ref().is_some_and(|ring| check_safety(observed, ring, pod).is_ok());
    is_lost(inputs, pod) != Ok(true) || !is_safe
}
