//! Lets pods see new certificates at once.
//!
//! The kubelet updates a mounted ConfigMap or Secret after a minute or two, or as soon as any client writes to the pod.
//! A rotation waits for such updates three times. So the operator writes an annotation to the pods that are behind.

use dynamo_operator_planner::{NodeView, PodId, PodView, certificates::Authorities};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;

use super::{
    TIMEOUT,
    failure::{ActError, Failure},
    write::{Writer, once},
};

/// The pod's annotation for this. It has the version of the trust bundle for which the operator last wrote to the
/// pod.
pub const ANNOTATION_TRUST: &str = "dynamo-k8s.io/trust";

impl Writer<'_> {
    /// Writes to the pods whose nodes have not loaded the present certificates, and returns to how many. Each pod is
    /// written to once for each version of the bundle, even if its kubelet is down.
    ///
    /// # Errors
    /// The API server refused a write.
    pub async fn refresh_mounts(&self, behind: &[PodId]) -> Result<usize, ActError> {
        let Some(version) = self.observation.authority.trust_version() else { return Ok(0) };
        if self.cluster.spec.maintenance.plan_only {
            return Ok(0);
        }
        let mut written = 0;
        for pod in behind {
            let Some(live) = self.observation.objects.pods.get(pod) else { continue };
            if live.annotations().get(ANNOTATION_TRUST).map(String::as_str) == Some(version) {
                continue;
            }
            // The uid is a precondition: a new pod of this name has started with the present certificates.
            let patch = json!({"metadata": {"uid": live.uid(), "annotations": {ANNOTATION_TRUST: version}}});
            match once(TIMEOUT, self.merge::<Pod>("pods", &pod.to_string(), patch)).await {
                Ok(()) => written += 1,
                Err(Failure::Dropped(dropped)) => {
                    tracing::debug!(
                        target: "dynamo_operator::act::hasten",
                        %pod,
                        %dropped,
                        "the pod's mounts were not refreshed"
                    )
                }
                Err(Failure::Error(error)) => return Err(error),
            }
        }
        Ok(written)
    }

    /// The pods whose nodes have not loaded the present certificates. If no node answers, these are all ready pods,
    /// because none of the nodes may trust the operator's own certificate. During a rotation, a node that has not
    /// started may be waiting for the new authority.
    pub fn pods_with_old_certificates(&self) -> Vec<PodId> {
        let observed = &self.observation.observed;
        let Some(authorities) = &observed.authorities else { return Vec::new() };
        let is_outdated = |(pod, view): &(&PodId, &PodView)| match observed.node(pod).filter(|node| node.up) {
            Some(node) => is_behind(node, authorities),
            None if observed.unstarted.contains(*pod) => authorities.trusted.len() > 1,
            None => observed.ring.is_none() && view.ready,
        };
        observed.pods.iter().filter(is_outdated).map(|(pod, _)| pod.clone()).collect()
    }
}

fn is_behind(node: &NodeView, authorities: &Authorities) -> bool {
    node.trusts != authorities.trusted || node.signed_by != authorities.signing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_behind_that_trusts_or_shows_another() {
        let set = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
        let authorities =
            Authorities { trusted: set(&["a", "b"]), signing: Some("b".to_owned()), ..Authorities::default() };
        let node = |trusts: &[&str], shows: &str| NodeView {
            trusts: set(trusts),
            signed_by: Some(shows.to_owned()),
            ..NodeView::default()
        };
        assert!(!is_behind(&node(&["a", "b"], "b"), &authorities));
        assert!(is_behind(&node(&["a"], "a"), &authorities), "it does not trust the new one");
        assert!(is_behind(&node(&["a", "b"], "a"), &authorities), "it has not asked the new one");
        let alone = Authorities { trusted: set(&["b"]), ..authorities };
        assert!(is_behind(&node(&["a", "b"], "b"), &alone), "it still trusts the former one");
    }
}
