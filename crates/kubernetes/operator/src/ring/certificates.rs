//! Asks each node itself which certificates it has loaded.
//!
//! The view of the ring has this for all nodes, but it comes from a single node. If the operator relied on it, one
//! lying node could make it withdraw an authority too early. A direct answer can be trusted, because the node's own
//! certificate authenticates the connection.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_operator_planner::{PodId, RingView};
use dynamo_wire::v1::{StatusRequest, StatusResponse, admin_client::AdminClient};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::timeout;

use super::{CERTIFICATES_TIMEOUT, Nodes, RESPONSE_BYTES, link::Target};

/// The certificates that a node has loaded.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Loaded {
    /// The fingerprints of the authorities that it trusts.
    pub trusts: BTreeSet<String>,
    /// The fingerprint of the authority that signed its certificate.
    pub signed_by: Option<String>,
}

impl Nodes<'_> {
    /// What each node has loaded. Nodes that do not answer are missing in the result.
    pub async fn loaded(&self) -> BTreeMap<PodId, Loaded> {
        let pending: FuturesUnordered<_> = self.targets.iter().map(|target| self.request_loaded(target)).collect();
        pending.filter_map(async |response| response).collect().await
    }

    async fn request_loaded(&self, target: &Target) -> Option<(PodId, Loaded)> {
        let mut admin = AdminClient::new(self.connection(target)).max_decoding_message_size(RESPONSE_BYTES);
        let response = timeout(CERTIFICATES_TIMEOUT, admin.status(StatusRequest {})).await.ok()?.ok()?.into_inner();
        if self.name.as_ref().is_some_and(|name| *name != response.cluster) {
            return None;
        }
        Some((target.pod.clone(), of_itself(response, &target.pod)?))
    }
}

/// Takes from a response only what the node says of itself.
fn of_itself(response: StatusResponse, pod: &PodId) -> Option<Loaded> {
    let itself = pod.to_string();
    let node = response.nodes.into_iter().find(|node| node.name == itself)?;
    let signed_by = Some(node.certificate_signed_by).filter(|signer| !signer.is_empty());
    Some(Loaded { trusts: node.trusted.into_iter().collect(), signed_by })
}

/// Replaces the certificates in the ring's view by what each node says itself. A node that did not answer counts as
/// having loaded nothing.
pub fn replace_certificates(ring: &mut RingView, mut loaded_by_pod: BTreeMap<PodId, Loaded>) {
    for (pod, node) in &mut ring.nodes {
        let loaded = loaded_by_pod.remove(pod).unwrap_or_default();
        node.trusts = loaded.trusts;
        node.signed_by = loaded.signed_by;
    }
}

#[cfg(test)]
mod tests {
    use dynamo_operator_planner::{NodeView, Observed, PodView, Why, certificates};
    use dynamo_wire::v1::NodeStatus;

    use super::*;

    fn pod(name: &str) -> PodId {
        name.parse().unwrap()
    }

    fn says(name: &str, trusted: &[&str], signer: &str) -> NodeStatus {
        let trusted = trusted.iter().map(|name| (*name).to_owned()).collect();
        NodeStatus { name: name.to_owned(), trusted, certificate_signed_by: signer.to_owned(), ..NodeStatus::default() }
    }

    #[test]
    fn a_node_speaks_for_itself_alone() {
        let response = |nodes| StatusResponse { nodes, ..StatusResponse::default() };
        let all = vec![says("c-a-0", &["new", "old"], "new"), says("c-b-0", &["new"], "new")];
        let loaded = of_itself(response(all), &pod("c-a-0")).unwrap();
        assert_eq!(loaded.signed_by.as_deref(), Some("new"));
        assert_eq!(loaded.trusts, ["new", "old"].map(str::to_owned).into());
        assert_eq!(of_itself(response(vec![says("c-b-0", &["new"], "new")]), &pod("c-a-0")), None);
    }

    /// The node that was asked for the ring says that all nodes show a certificate by the new authority. One of them
    /// does not.
    #[test]
    fn no_authority_is_withdrawn_by_the_word_of_another_node() {
        let lifetime = |from_s| certificates::Lifetime { from_s, until_s: from_s + 1000 };
        let authorities = certificates::Authorities {
            lifetimes: [("old".to_owned(), lifetime(1)), ("new".to_owned(), lifetime(2))].into(),
            wall_s: 10,
            trusted: ["old", "new"].map(str::to_owned).into(),
            signing: Some("new".to_owned()),
            rotate: None,
        };
        let mut observed = Observed { authorities: Some(authorities), ..Observed::default() };
        let mut ring = RingView::default();
        for name in ["c-a-0", "c-b-0"] {
            let trusts = ["new", "old"].map(str::to_owned).into();
            let node = NodeView { up: true, trusts, signed_by: Some("new".to_owned()), ..NodeView::default() };
            ring.nodes.insert(pod(name), node);
            let uid = String::new();
            let template = String::new();
            observed.pods.insert(pod(name), PodView { uid, host: None, ready: true, template, deleting: false });
        }
        observed.ring = Some(ring);
        assert!(certificates::depends_on_nodes(&observed), "it would be withdrawn by that");
        let loaded_by_pod = |signer: &str| Loaded { signed_by: Some(signer.to_owned()), ..Loaded::default() };
        let ring = observed.ring.as_mut().unwrap();
        replace_certificates(ring, [(pod("c-a-0"), loaded_by_pod("new")), (pod("c-b-0"), loaded_by_pod("old"))].into());
        let mut plan = dynamo_operator_planner::Plan::default();
        certificates::plan(&observed, &mut plan);
        assert_eq!(plan.actions, []);
        let lacks = |why: &Why| matches!(why, Why::CertificatesNotLoaded { pods, .. } if *pods == [pod("c-b-0")]);
        assert!(plan.waits.iter().any(lacks), "{plan:?}");
        assert!(!certificates::depends_on_nodes(&observed), "nothing is to be asked until it says otherwise");
    }
}
