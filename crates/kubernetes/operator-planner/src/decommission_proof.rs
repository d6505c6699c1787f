//! Proofs of decommission: the proof that a pod or a disk is not needed any more.
//!
//! *Invariant:* only this module makes a [`DecommissionProof`], and every action that removes a pod or a disk needs
//! one.

use crate::{
    names::PodId,
    observed::{Mark, Observed},
    wanted::{Reclaim, Wanted},
    why::Why,
};

/// The proof that a pod and its disk are not needed any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecommissionProof {
    pod: PodId,
    mark: Mark,
}

impl DecommissionProof {
    /// The pod that may be removed.
    pub fn pod(&self) -> &PodId {
        &self.pod
    }

    /// The reason. The operator writes it to the claim before it removes the pod, because afterwards there is no node
    /// to ask.
    pub fn mark(&self) -> Mark {
        self.mark
    }

    /// The proof of decommission for a disk that is given up while its node stays a member. The module `replacement`
    /// has checked that the other replicas have everything.
    pub(crate) fn given_up(pod: &PodId) -> DecommissionProof {
        DecommissionProof { pod: pod.clone(), mark: Mark::Lost }
    }
}

/// Decides whether a node may be removed. Two things have to be true: the ring, confirmed by a majority, does not
/// involve the node, and the node itself reports that it has nothing left. If the node does not answer, the
/// register's record is enough, as long as it does not list the node as handing over.
///
/// # Errors
/// What is still missing.
pub fn clear(wanted: &Wanted, observed: &Observed, pod: &PodId) -> Result<DecommissionProof, Why> {
    let ring = observed.ring.as_ref().ok_or(Why::NoNodeAnswers)?;
    if !ring.confirmed {
        return Err(Why::RingNotConfirmed);
    }
    if ring.leavers.contains(pod) {
        return Err(Why::HandsOver { pod: pod.clone() });
    }
    if ring.concerns(pod) {
        return Err(Why::StillMember { pod: pod.clone() });
    }

    let cleared = |mark| Ok(DecommissionProof { pod: pod.clone(), mark });
    if !ring.is_up(pod) {
        return cleared(mark_if_silent(wanted, observed, pod));
    }
    match observed.proofs.get(pod) {
        Some(proof) if proof.complete => {
            let incarnation = proof.incarnation;
            let kept = wanted.storage.on_scale_down == Reclaim::Retain;
            cleared(if ring.is_gone(pod, incarnation) { Mark::Left { incarnation, kept } } else { Mark::NeverJoined })
        }
        Some(proof) => Err(Why::NoReceipt { pod: pod.clone(), missing: proof.missing.clone() }),
        None => Err(Why::NoReceipt { pod: pod.clone(), missing: vec!["it was not asked yet".to_owned()] }),
    }
}

/// The mark for the disk of a node that does not answer: the one that was recorded before, or that the disk is lost,
/// or else that the node never joined, because the ring does not know it.
fn mark_if_silent(wanted: &Wanted, observed: &Observed, pod: &PodId) -> Mark {
    let Some(claim) = observed.claims.get(pod) else { return Mark::NeverJoined };
    let given_up = wanted.maintenance.replace.get(pod) == Some(&claim.uid);
    let gone = claim.pinned_to.as_ref().is_some_and(|host| observed.is_gone(host));
    let lost = given_up || gone || claim.lost;
    claim.mark.unwrap_or(if lost { Mark::Lost } else { Mark::NeverJoined })
}
