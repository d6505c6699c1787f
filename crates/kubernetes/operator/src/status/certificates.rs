//! The status of a cluster's certificates, and how far the rotation of its authority is.

use dynamo_crd::{
    TlsMode,
    status::{CertificateAuthorityStatus, RotationPhase, TlsStatus},
};
use dynamo_operator_planner::{NodeView, certificates::Authorities};

use super::{StatusInputs, time};
use crate::authority::any_node;

const AUTHORITIES_MAX: usize = 2;
const BEHIND_MAX: usize = 32;

pub(super) fn tls(inputs: &StatusInputs<'_>) -> Option<TlsStatus> {
    let mode = inputs.cluster.spec.tls.mode;
    if mode == TlsMode::Plaintext {
        return None;
    }
    let ends = inputs.nodes.values().filter_map(|facts| facts.certificate_until_s).min();
    let mut status = TlsStatus {
        phase: RotationPhase::Settled,
        nodes_uri: if mode == TlsMode::Secret { inputs.cluster_name.map(any_node) } else { None },
        authorities: vec![],
        certificates_end_at: ends.map(time),
        behind: vec![],
    };

    let Some(authorities) = &inputs.observed.authorities else { return Some(status) };
    status.authorities = trusted(authorities);
    let Some(newest) = authorities.newest() else { return Some(status) };
    let lacking = |has: &dyn Fn(&NodeView) -> bool| -> Vec<String> {
        let lacks = inputs.observed.pods.keys().filter(|pod| !inputs.observed.node(pod).is_some_and(has));
        lacks.take(BEHIND_MAX).map(ToString::to_string).collect()
    };

    let is_first = authorities.trusted.is_empty() && authorities.signing.is_none();
    let trusts_older = |node: &NodeView| node.trusts.iter().any(|name| name != newest);
    if authorities.signing.as_ref() != Some(newest) && !is_first {
        // The newest authority does not sign yet.
        status.phase = RotationPhase::Trusting;
        status.behind = lacking(&|node| node.trusts.contains(newest));
    } else if authorities.trusted.iter().any(|name| name != newest) {
        // It signs, and the bundle still has an older one.
        status.phase = RotationPhase::Issuing;
        status.behind = lacking(&|node| node.signed_by.as_ref() == Some(newest));
    } else if inputs.observed.ring.iter().flat_map(|ring| ring.nodes.values()).any(trusts_older) {
        // Some nodes have not loaded the bundle without the older one.
        status.phase = RotationPhase::Retiring;
        status.behind = lacking(&|node| !trusts_older(node));
    }
    Some(status)
}

/// The newest trusted authorities whose lives are known.
fn trusted(authorities: &Authorities) -> Vec<CertificateAuthorityStatus> {
    let mut known: Vec<_> =
        authorities.lifetimes.iter().filter(|(name, _)| authorities.trusted.contains(*name)).collect();
    known.sort_by_key(|(name, lifetime)| std::cmp::Reverse((lifetime.from_s, (*name).clone())));
    let newest = known.into_iter().take(AUTHORITIES_MAX);
    newest
        .map(|(name, lifetime)| CertificateAuthorityStatus {
            fingerprint: name.clone(),
            ends_at: time(lifetime.until_s),
        })
        .collect()
}
