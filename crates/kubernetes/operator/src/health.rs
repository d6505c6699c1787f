//! The condition `Healthy`, which names the sick nodes and the bad links in the nodes' own words.
//!
//! A cluster has it only while it is false. It is no part of `Ready`, because the cluster serves and the spec is not at
//! fault. A demoted node has no ready pod, so it counts there as a node that is absent.

use dynamo_crd::{DynamoCluster, DynamoClusterStatus};
use dynamo_operator_planner::{NODES_ABSENT, Observed, PodId};
use dynamo_wire::v1::HealthProblem;

use crate::{
    dependent::{Conditions, find},
    events::Notice,
    status::{SETTLED, SUMMARY_MAX, cut},
};

const HEALTHY: &str = "Healthy";
/// The message describes so many problems, and counts the others.
const DESCRIBED_MAX: usize = 3;

/// Adds the condition to the status, and returns its event. `problems` is `None` if no node has answered.
pub(crate) fn report(
    cluster: &DynamoCluster,
    problems: Option<&[HealthProblem]>,
    observed: &Observed,
    status: &mut DynamoClusterStatus,
    now_s: u64,
) -> Option<Notice> {
    let problems = problems?;
    let conditions = Conditions::of_cluster(cluster, now_s);
    let former = find(conditions.before, HEALTHY);
    let Some(first) = problems.first() else {
        return former.map(|_| Notice::normal(HEALTHY, "no node counts as sick any more, and no link as bad"));
    };

    let reason = if first.sick_node().is_some() { "NodeSick" } else { "LinkBad" };
    let (described, others) = problems.split_at(problems.len().min(DESCRIBED_MAX));
    let mut sentences = Vec::from_iter(described.iter().map(|problem| describe(problem, observed)));
    if !others.is_empty() {
        sentences.push(format!("`kubectl dynamo nodes` names {} more", others.len()));
    }
    let message = sentences.join(". Also, ");
    status.conditions.push(conditions.make(HEALTHY, Some(false), reason, &message));

    // The summary must not say "settled", and this says more than that a node which is up can't serve.
    let are_all_up = status.ready_replicas == status.replicas;
    if status.reason.as_deref().is_some_and(|reason| reason == SETTLED || (reason == NODES_ABSENT && are_all_up)) {
        status.reason = Some(reason.to_owned());
        status.summary = cut(&first.summary, SUMMARY_MAX);
    }

    let is_told = |problem: &HealthProblem| former.is_some_and(|former| former.message.contains(headline(problem)));
    if described.iter().all(is_told) { None } else { Some(Notice::warning(reason, message)) }
}

/// The start of a problem's summary, which has the names and none of the figures.
fn headline(problem: &HealthProblem) -> &str {
    problem.summary.split_once(':').map_or(&problem.summary, |(headline, _)| headline)
}

/// The nodes' sentences, and what only Kubernetes knows.
fn describe(problem: &HealthProblem, observed: &Observed) -> String {
    let HealthProblem { nodes, demoted, summary, effect, advice, .. } = problem;
    let mut text = format!("{summary}. {effect}. {advice}");
    for node in nodes {
        let pod = node.parse::<PodId>().ok().and_then(|pod| observed.pods.get(&pod));
        if let Some(host) = pod.and_then(|pod| pod.host.as_ref()) {
            text += &format!(". {node} runs on machine {host}");
        }
    }
    if *demoted && let Some(node) = problem.sick_node() {
        text += &format!(
            ". `kubectl delete pod {node}` restarts it, and `kubectl dynamo replace {node}` gives it an empty disk"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use dynamo_operator_planner::PodView;

    use super::*;

    fn sick(node: &str, evidence: &str) -> HealthProblem {
        HealthProblem {
            kind: HealthProblem::SICK_NODE.to_owned(),
            nodes: vec![node.to_owned()],
            demoted: true,
            summary: format!("{node} is sick: {evidence}"),
            effect: "It is demoted".to_owned(),
            advice: "Check it".to_owned(),
            evidence: Vec::new(),
        }
    }

    fn bad_link() -> HealthProblem {
        HealthProblem {
            kind: HealthProblem::BAD_LINK.to_owned(),
            nodes: vec!["c-a-0".to_owned(), "c-b-0".to_owned()],
            summary: "the link between c-a-0 and c-b-0 is bad: cut".to_owned(),
            ..HealthProblem::default()
        }
    }

    /// Writes the status of a cluster that has this reason otherwise. Returns the event.
    fn reconcile(cluster: &mut DynamoCluster, reason: &str, problems: Option<&[HealthProblem]>) -> Option<Notice> {
        let host = Some("worker-1".to_owned());
        let pod = PodView { uid: String::new(), host, ready: false, template: String::new(), deleting: false };
        let observed = Observed { pods: [(PodId::new("c-a", 0), pod)].into(), ..Observed::default() };
        let mut status = DynamoClusterStatus { reason: Some(reason.to_owned()), ..DynamoClusterStatus::default() };
        let notice = report(cluster, problems, &observed, &mut status, 1000);
        cluster.status = Some(status);
        notice
    }

    #[test]
    fn the_condition_names_the_node_its_evidence_its_machine_and_the_commands() {
        let mut cluster = DynamoCluster::new("c", Default::default());
        reconcile(&mut cluster, NODES_ABSENT, Some(&[sick("c-a-0", "310 ms")]));
        let status = cluster.status.unwrap();
        let [condition] = &status.conditions[..] else { panic!("{status:?}") };
        assert_eq!([&condition.type_, &condition.status, &condition.reason], ["Healthy", "False", "NodeSick"]);
        assert_eq!(
            condition.message,
            "c-a-0 is sick: 310 ms. It is demoted. Check it. c-a-0 runs on machine worker-1. `kubectl delete pod \
             c-a-0` restarts it, and `kubectl dynamo replace c-a-0` gives it an empty disk"
        );
        assert_eq!((status.reason.as_deref(), status.summary.as_str()), (Some("NodeSick"), "c-a-0 is sick: 310 ms"));
    }

    #[test]
    fn a_bad_link_takes_the_place_of_settled_and_of_nothing_worse() {
        for (otherwise, expected) in [(SETTLED, "LinkBad"), ("PossibleLoss", "PossibleLoss")] {
            let mut cluster = DynamoCluster::new("c", Default::default());
            reconcile(&mut cluster, otherwise, Some(&[bad_link()]));
            assert_eq!(cluster.status.unwrap().reason.as_deref(), Some(expected));
        }
    }

    #[test]
    fn each_new_problem_and_the_end_of_all_have_one_event_and_new_figures_have_none() {
        let mut cluster = DynamoCluster::new("c", Default::default());
        let mut event = |problems: Option<&[HealthProblem]>| {
            reconcile(&mut cluster, SETTLED, problems).map(|notice| (notice.warning, notice.reason))
        };
        assert_eq!(event(Some(&[])), None);
        assert_eq!(event(Some(&[bad_link()])), Some((true, "LinkBad".to_owned())));
        assert_eq!(event(Some(&[sick("c-c-0", "310 ms"), bad_link()])), Some((true, "NodeSick".to_owned())));
        assert_eq!(event(Some(&[sick("c-c-0", "900 ms")])), None);
        assert_eq!(event(Some(&[])), Some((false, "Healthy".to_owned())));
        event(Some(&[bad_link()]));
        assert_eq!(event(None), None, "that no node answers is no recovery");
    }
}
