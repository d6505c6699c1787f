//! Turns a node's response about the ring into the planner's view, in which nodes have the names of their pods.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_operator_planner::{ChangeView, LossView, NodeView, PodId, RingView};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{HealthProblem, ViewChange, ViewNode, ViewResponse};

/// The ring has a member that is no pod. Nothing that depends on the members can be decided.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is in the ring and is no pod of a StatefulSet: the ring is left as it is; take that node out with `dynamo \
     node leave` or `remove`"
)]
pub struct ForeignMemberError(String);

/// The planner's view of a response. `pods` are the pods that Kubernetes knows in any way. The register may have only
/// the id of a node that is gone, and the name is then found among these pods.
///
/// # Errors
/// A member is no pod.
pub fn ring_view(response: &ViewResponse, pods: &BTreeSet<PodId>) -> Result<RingView, ForeignMemberError> {
    let names = PodNames::of(response, pods);
    let mut ring = RingView {
        version: response.version,
        epoch: response.epoch,
        confirmed: response.confirmed,
        quorum: response.quorum,
        sources: response.sources,
        loss: response.possible_loss.as_ref().map(|loss| LossView {
            id: loss.id.clone(),
            summary: loss.summary.clone(),
            noticed_s: loss.noticed_ms.div_ceil(1000),
            partitions: loss.partitions.len() as u32,
        }),
        ..RingView::default()
    };

    for node in &response.nodes {
        let Some(pod) = names.pod(&node.id, &node.name) else {
            if node.member || node.leaver {
                return Err(ForeignMemberError(if node.name.is_empty() { node.id.clone() } else { node.name.clone() }));
            }
            continue;
        };
        if node.member {
            ring.members.insert(pod.clone(), node.weight);
        }
        if node.non_voter {
            ring.non_voters.insert(pod.clone());
        }
        if node.leaver {
            ring.leavers.insert(pod.clone());
        }
        if node.behind {
            ring.behind.insert(pod.clone());
        }
        ring.nodes.insert(pod, node_view(node, &response.health_problems));
    }

    for list in &response.homes {
        ring.replicas.insert(replicas(response, &list.nodes, &names)?);
    }
    for gone in &response.gone {
        if let Some(pod) = names.pod(&gone.id, &gone.name) {
            let last = ring.gone.entry(pod).or_default();
            *last = gone.incarnation.max(*last);
        }
    }
    ring.change = response.change.as_ref().map(change_view).transpose()?;
    Ok(ring)
}

/// The pods' names by the ids that the register uses.
struct PodNames {
    by_id: BTreeMap<String, PodId>,
}

impl PodNames {
    fn of(response: &ViewResponse, pods: &BTreeSet<PodId>) -> PodNames {
        let id = |pod: &PodId| NodeId::initial(&response.cluster, &pod.to_string()).to_string();
        PodNames { by_id: pods.iter().map(|pod| (id(pod), pod.clone())).collect() }
    }

    fn pod(&self, id: &str, name: &str) -> Option<PodId> {
        if name.is_empty() { self.by_id.get(id).cloned() } else { name.parse().ok() }
    }
}

fn replicas(response: &ViewResponse, indexes: &[u32], names: &PodNames) -> Result<Vec<PodId>, ForeignMemberError> {
    let replica = |index: &u32| {
        let node = response.nodes.get(*index as usize);
        let pod = node.and_then(|node| names.pod(&node.id, &node.name));
        pod.ok_or_else(|| ForeignMemberError(node.map_or_else(|| index.to_string(), |node| node.name.clone())))
    };
    indexes.iter().map(replica).collect()
}

fn node_view(node: &ViewNode, problems: &[HealthProblem]) -> NodeView {
    NodeView {
        // A node does not count as up if some others do not reach it, if it is about to stop, or if it has only just
        // started.
        up: node.state == "up",
        sick: problems.iter().any(|problem| problem.sick_node() == Some(&node.name)),
        bad_links: problems.iter().filter_map(|problem| problem.link_from(&node.name)?.parse().ok()).collect(),
        incarnation: node.incarnation,
        refilling: node.refilling,
        hints: node.hints,
        disk_refuses: matches!(node.disk.as_str(), "full" | "failing"),
        data_bytes: node.disk_bytes,
        free_bytes: node.disk_free_bytes,
        trusts: node.trusted.iter().cloned().collect(),
        signed_by: Some(node.certificate_signed_by.clone()).filter(|signer| !signer.is_empty()),
    }
}

fn change_view(change: &ViewChange) -> Result<ChangeView, ForeignMemberError> {
    let pods = |names: &[String]| -> Result<BTreeSet<PodId>, ForeignMemberError> {
        names.iter().map(|name| name.parse().map_err(|_| ForeignMemberError(name.clone()))).collect()
    };
    let progress = change.change.clone().unwrap_or_default();
    Ok(ChangeView {
        id: progress.change,
        joins: pods(&change.joins)?,
        leaves: pods(&change.leaves)?,
        cancelled: progress.cancelled,
        blocked_by: progress.blocked_by,
    })
}

#[cfg(test)]
mod tests {
    use dynamo_wire::v1::{GoneLife, PreferenceList, RingChange};

    use super::*;

    fn node(name: &str, state: &str) -> ViewNode {
        let id = NodeId::initial("ns/c/1", name).to_string();
        ViewNode { id, name: name.to_owned(), state: state.to_owned(), weight: 1, member: true, ..ViewNode::default() }
    }

    fn response(nodes: Vec<ViewNode>) -> ViewResponse {
        ViewResponse { cluster: "ns/c/1".to_owned(), version: 7, confirmed: true, nodes, ..ViewResponse::default() }
    }

    fn pod(name: &str) -> PodId {
        name.parse().unwrap()
    }

    #[test]
    fn nodes_are_told_by_their_pods_and_replicas_by_their_order() {
        let mut reply = response(vec![node("c-a-0", "up"), node("c-b-0", "suspect")]);
        reply.homes = vec![PreferenceList { nodes: vec![1, 0] }];
        let ring = ring_view(&reply, &BTreeSet::new()).unwrap();
        assert_eq!((ring.version, ring.confirmed, ring.members.len()), (7, true, 2));
        assert_eq!(ring.replicas, BTreeSet::from([vec![pod("c-b-0"), pod("c-a-0")]]));
        assert!(ring.nodes[&pod("c-a-0")].up && !ring.nodes[&pod("c-b-0")].up, "some do not reach it");
    }

    #[test]
    fn a_sick_node_and_both_ends_of_a_bad_link_are_marked() {
        let problem = |kind: &str, nodes: &[&str]| HealthProblem {
            kind: kind.to_owned(),
            nodes: nodes.iter().map(|name| (*name).to_owned()).collect(),
            ..HealthProblem::default()
        };
        let mut reply = response(["c-a-0", "c-b-0", "c-c-0"].map(|name| node(name, "up")).into());
        reply.health_problems =
            vec![problem(HealthProblem::SICK_NODE, &["c-c-0"]), problem(HealthProblem::BAD_LINK, &["c-a-0", "c-b-0"])];
        let nodes = ring_view(&reply, &BTreeSet::new()).unwrap().nodes;
        let marks = Vec::from_iter(nodes.into_values().map(|node| (node.sick, Vec::from_iter(node.bad_links))));
        assert_eq!(marks, [(false, vec![pod("c-b-0")]), (false, vec![pod("c-a-0")]), (true, vec![])]);
    }

    #[test]
    fn who_nobody_remembers_the_name_of_is_told_by_the_id() {
        let mut leaver = node("c-a-1", "unknown");
        leaver.name = String::new();
        leaver.member = false;
        leaver.leaver = true;
        let gone = GoneLife { id: leaver.id.clone(), name: String::new(), incarnation: 9 };
        let reply = ViewResponse { gone: vec![gone], ..response(vec![leaver]) };
        let ring = ring_view(&reply, &BTreeSet::from([pod("c-a-1")])).unwrap();
        assert_eq!(ring.leavers, BTreeSet::from([pod("c-a-1")]));
        assert_eq!(ring.gone, BTreeMap::from([(pod("c-a-1"), 9)]));
        let unknown = ring_view(&reply, &BTreeSet::new()).unwrap_err().to_string();
        assert!(unknown.contains("left as it is"), "{unknown}");
    }

    #[test]
    fn a_member_that_is_no_pod_is_told_and_nothing_is_guessed() {
        let error = ring_view(&response(vec![node("laptop", "up")]), &BTreeSet::new()).unwrap_err();
        assert!(error.to_string().contains("\"laptop\""), "{error}");
        let mut guest = node("laptop", "up");
        guest.member = false;
        assert_eq!(ring_view(&response(vec![guest]), &BTreeSet::new()).unwrap().nodes.len(), 0);
    }

    #[test]
    fn a_change_is_told_with_who_comes_and_who_goes() {
        let progress = RingChange { change: 5, blocked_by: vec!["c-a-1 is down".to_owned()], ..RingChange::default() };
        let joins = vec!["c-a-1".to_owned()];
        let change = ViewChange { change: Some(progress), joins, ..ViewChange::default() };
        let reply = ViewResponse { change: Some(change), ..response(vec![node("c-a-0", "up")]) };
        let change = ring_view(&reply, &BTreeSet::new()).unwrap().change.unwrap();
        assert_eq!((change.id, change.joins), (5, BTreeSet::from([pod("c-a-1")])));
        assert_eq!(change.blocked_by, ["c-a-1 is down"]);
    }
}
