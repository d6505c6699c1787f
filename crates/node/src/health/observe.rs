//! Logs each change of the cluster's health, and keeps its metrics.
//!
//! A gauge exists from the first problem that it describes, and is 0 after that has ended. So a healthy cluster has no
//! series for each pair of nodes.

use std::collections::BTreeSet;

use dynamo_wire::v1::HealthProblem;
use metrics::{Counter, counter, describe_counter, describe_gauge, gauge};

const DEMOTIONS: &str = "dynamo_peer_demotions_total";
const DEMOTED: &str = "dynamo_peer_demoted";
const SICK: &str = "dynamo_peer_sick";
const LINK_BAD: &str = "dynamo_peer_link_bad";

/// A gauge's name and labels.
type Series = (&'static str, Vec<(&'static str, String)>);

/// Remembers what it has reported last.
pub struct Observer {
    own_name: String,
    problems: Vec<HealthProblem>,
    demotions: Counter,
}

impl Observer {
    pub fn new(own_name: String) -> Self {
        describe_counter!(DEMOTIONS, "Demotions of any node that this node has seen, its own among them");
        describe_gauge!(DEMOTED, "1 while the peer is demoted. The peer may be this node");
        describe_gauge!(SICK, "1 for each symptom of a peer about which most nodes complain. It may be this node");
        describe_gauge!(LINK_BAD, "1 while this node finds this symptom on its link to a peer that is not sick");
        Self { own_name, problems: Vec::new(), demotions: counter!(DEMOTIONS) }
    }

    /// Reports how the present problems differ from the last ones.
    pub fn observe(&mut self, problems: Vec<HealthProblem>) {
        log_changes(&self.problems, &problems);
        let before = self.raised_gauges(&self.problems);
        let now = self.raised_gauges(&problems);
        for (name, labels) in before.difference(&now) {
            gauge!(*name, labels).set(0);
        }
        for (name, labels) in now.difference(&before) {
            gauge!(*name, labels).set(1);
            if *name == DEMOTED {
                self.demotions.increment(1);
            }
        }
        self.problems = problems;
    }

    fn raised_gauges(&self, problems: &[HealthProblem]) -> BTreeSet<Series> {
        let mut raised = BTreeSet::new();
        for problem in problems {
            for evidence in &problem.evidence {
                let labels = vec![("peer", evidence.peer.clone()), ("symptom", evidence.symptom.clone())];
                if problem.sick_node().is_some() {
                    raised.insert((SICK, labels));
                } else if evidence.witness == self.own_name {
                    raised.insert((LINK_BAD, labels));
                }
            }
            if problem.demoted {
                raised.insert((DEMOTED, vec![("peer", problem.nodes[0].clone())]));
            }
        }
        raised
    }
}

fn log_changes(before: &[HealthProblem], now: &[HealthProblem]) {
    // The figures of a sick node may change each second, and are no news.
    let is_same = |one: &HealthProblem, other: &HealthProblem| {
        one.nodes == other.nodes && one.effect == other.effect && one.advice == other.advice
    };
    for problem in now.iter().filter(|problem| !before.iter().any(|former| is_same(former, problem))) {
        let HealthProblem { summary, effect, advice, .. } = problem;
        tracing::warn!(target: "dynamo_node::health", "{summary}. {effect}. {advice}");
    }
    // The verdict also drops a node that has died, so these lines do not say that all is well.
    for ended in before.iter().filter(|former| now.iter().all(|problem| problem.nodes != former.nodes)) {
        let nodes = ended.nodes.join(" and ");
        if ended.sick_node().is_some() {
            tracing::info!(target: "dynamo_node::health", "{nodes} no longer counts as sick");
        } else {
            tracing::info!(target: "dynamo_node::health", "the link between {nodes} no longer counts as bad");
        }
    }
}

#[cfg(test)]
mod tests {
    use dynamo_gossip::Symptom;
    use dynamo_health::Verdict;
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;
    use crate::health::problems::tests::{evidence, named, sick, slow_disk};

    #[test]
    fn gauges_follow_the_problems_and_each_demotion_counts_once() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _of_this_thread = metrics::set_default_local_recorder(&recorder);
        let mut observer = Observer::new("node-1".to_owned());
        let mut samples_after = |problems| {
            observer.observe(problems);
            let page = recorder.handle().render();
            let samples = page.lines().filter_map(|line| line.strip_prefix("dynamo_peer_"));
            Vec::from_iter(BTreeSet::from_iter(samples.map(str::to_owned)))
        };
        assert_eq!(samples_after(Vec::new()), ["demotions_total 0"]);
        assert_eq!(
            samples_after(sick(false, &[slow_disk(300)])),
            ["demotions_total 0", r#"sick{peer="node-9",symptom="slow-disk"} 1"#]
        );
        samples_after(sick(true, &[slow_disk(300)]));
        assert_eq!(
            samples_after(sick(true, &[slow_disk(900)]))[..2],
            [r#"demoted{peer="node-9"} 1"#, "demotions_total 1"]
        );

        let bad_links = vec![evidence(1, 2, Symptom::Cut), evidence(3, 4, Symptom::Cut)];
        assert_eq!(
            samples_after(named(&Verdict { sick: Vec::new(), bad_links })),
            [
                r#"demoted{peer="node-9"} 0"#,
                "demotions_total 1",
                r#"link_bad{peer="node-2",symptom="cut"} 1"#,
                r#"sick{peer="node-9",symptom="slow-disk"} 0"#
            ]
        );
    }
}
