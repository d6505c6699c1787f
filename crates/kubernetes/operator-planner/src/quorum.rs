//! Which nodes can't serve, and which may stop while every key range keeps its read and write quorums.

use std::collections::BTreeSet;

use crate::{
    health,
    names::PodId,
    observed::{Observed, RingView},
    wanted::Wanted,
};

/// Members that can't serve now: they do not answer, are being filled, or have no ready pod.
pub fn absent(observed: &Observed) -> BTreeSet<PodId> {
    let Some(ring) = &observed.ring else { return BTreeSet::new() };
    ring.members.keys().filter(|pod| !serves(observed, pod)).cloned().collect()
}

/// Whether a node serves, by both Kubernetes' and the ring's account. Before there is a ring, no node does.
pub fn serves(observed: &Observed, pod: &PodId) -> bool {
    observed.ring.as_ref().is_some_and(|ring| ring.is_complete(pod)) && observed.is_ready(pod)
}

/// How many of a range's replicas have to serve. If a bucket needs every replica, one replica may still be away,
/// because otherwise no node could ever restart. Each restart then interrupts that bucket.
fn needed(ring: &RingView, replicas: usize) -> usize {
    (ring.quorum as usize).min(replicas.saturating_sub(1))
}

/// Whether these nodes may be away: every range keeps its quorum, and does not come to need a sick node or a bad link.
pub fn keeps(ring: &RingView, absent: &BTreeSet<PodId>) -> bool {
    let works = |replicas: &Vec<PodId>| health::keeps_working(ring, replicas, needed(ring, replicas.len()), absent);
    is_available(ring, absent) && ring.replicas.iter().all(works)
}

/// Whether every range has its quorum while these nodes are away, however slow that is.
pub fn is_available(ring: &RingView, absent: &BTreeSet<PodId>) -> bool {
    let serving = |replicas: &Vec<PodId>| replicas.iter().filter(|pod| !absent.contains(*pod)).count();
    ring.replicas.iter().all(|replicas| serving(replicas) >= needed(ring, replicas.len()))
}

/// The voters that do not serve, if the ring would lose its majority with the disk of this node. An empty disk has no
/// vote until a majority admits it, so that ring could not change any more.
pub fn lacking_voters(observed: &Observed, ring: &RingView, pod: &PodId) -> Option<Vec<PodId>> {
    let voters = Vec::from_iter(ring.members.keys().filter(|member| !ring.non_voters.contains(member)));
    if !voters.contains(&pod) || !ring.is_up(pod) {
        return None;
    }
    // A node reports that it is being filled until its disk is admitted, so each voter that serves has its vote.
    let others = voters.iter().copied().filter(|voter| *voter != pod);
    let (serving, absent): (Vec<PodId>, Vec<PodId>) = others.cloned().partition(|voter| serves(observed, voter));
    if 2 * serving.len() > voters.len() { None } else { Some(absent) }
}

/// Whether the other replicas have every acknowledged write of the ranges that a node is a replica of: enough of the
/// other replicas are up and complete.
pub fn has_sources_without(ring: &RingView, pod: &PodId) -> bool {
    ring.replicas.iter().filter(|replicas| replicas.contains(pod)).all(|replicas| {
        let complete = replicas.iter().filter(|other| *other != pod && ring.is_complete(other)).count();
        // If a range has too few replicas for `sources`, all others have to be complete, and there has to be one.
        let others = replicas.len().saturating_sub(1);
        complete >= (ring.sources as usize).min(others).max(1)
    })
}

/// Whether data or the ring's majority would be lost with a pod. That is so if its claim was deleted, so that the disk
/// goes with the pod, and the other nodes can't do without that disk. If no node answers, they are taken to have
/// everything as long as every other disk stays and N is more than 1.
pub fn has_last_copy(wanted: &Wanted, observed: &Observed, pod: &PodId) -> bool {
    let never_had_a_disk = observed.unbound.contains(pod) && observed.claims.get(pod).is_some_and(|claim| !claim.lost);
    if !observed.loses_disk_with_pod(pod) || never_had_a_disk {
        return false;
    }
    match &observed.ring {
        Some(ring) => !has_sources_without(ring, pod) || lacking_voters(observed, ring, pod).is_some(),
        None => wanted.n == 1 || observed.pods.keys().any(|other| other != pod && observed.loses_disk_with_pod(other)),
    }
}
