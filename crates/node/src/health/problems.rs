//! Turns a verdict into the problems that the admin API reports. All their sentences are worded here: the log, the
//! command, the console and the operator only repeat them.

use std::collections::BTreeMap;

use dynamo_gossip::{Slowness, Symptom};
use dynamo_health::{Evidence, SickNode, Verdict};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{HealthEvidence, HealthProblem};

/// A sentence names so many witnesses, and counts the others.
const WITNESSES_MAX: usize = 3;

/// The sick nodes, and then the bad links. A link that is bad in both directions is one problem.
pub fn of(verdict: &Verdict, name_of: impl Fn(NodeId) -> String) -> Vec<HealthProblem> {
    let named = |evidence: &Evidence| Complaint {
        witness: name_of(evidence.witness),
        peer: name_of(evidence.peer),
        symptom: evidence.symptom,
    };
    let mut problems = Vec::new();
    for SickNode { id, is_demoted, evidence } in &verdict.sick {
        problems.push(sick_node(name_of(*id), *is_demoted, evidence.iter().map(named).collect()));
    }

    let mut links: BTreeMap<[String; 2], Vec<Complaint>> = BTreeMap::new();
    for complaint in verdict.bad_links.iter().map(named) {
        let mut ends = [complaint.witness.clone(), complaint.peer.clone()];
        ends.sort();
        links.entry(ends).or_default().push(complaint);
    }
    problems.extend(links.into_iter().map(|(ends, complaints)| bad_link(ends, complaints)));
    problems
}

/// [`Evidence`] with the names of the nodes.
struct Complaint {
    witness: String,
    peer: String,
    symptom: Symptom,
}

impl Complaint {
    fn to_wire(&self) -> HealthEvidence {
        let mut evidence = HealthEvidence {
            witness: self.witness.clone(),
            peer: self.peer.clone(),
            symptom: symptom_name(self.symptom).to_owned(),
            ..HealthEvidence::default()
        };
        match self.symptom {
            Symptom::SlowAnswers(slowness) | Symptom::SlowDisk(slowness) => {
                evidence.took_ms = slowness.took_ms;
                evidence.usual_ms = slowness.usual_ms;
            }
            Symptom::Outages { count } => evidence.outages = count,
            Symptom::Cut => {}
        }
        evidence
    }
}

fn sick_node(name: String, is_demoted: bool, mut complaints: Vec<Complaint>) -> HealthProblem {
    complaints.sort_by(|one, other| one.witness.cmp(&other.witness));
    let mut by_symptom: BTreeMap<&str, Vec<&Complaint>> = BTreeMap::new();
    for complaint in &complaints {
        by_symptom.entry(symptom_name(complaint.symptom)).or_default().push(complaint);
    }
    let findings = Vec::from_iter(by_symptom.values().map(|alike| finding(alike, "it")));

    let effect = if is_demoted {
        "It is demoted: it keeps its data, but other nodes lead its partitions and take its clients"
    } else {
        "It is not demoted, because some partitions need it for their majority, so their calls are slow"
    };
    let has_slow_disk = complaints.iter().any(|complaint| matches!(complaint.symptom, Symptom::SlowDisk(_)));
    let advice = match (is_demoted, has_slow_disk) {
        (false, _) => "First get the other nodes back that are down or sick",
        (true, true) => "Check its volume for errors and for limits, and replace it if it stays slow",
        (true, false) => "Check its processor, memory and network, and restart it or move it to another machine",
    };
    HealthProblem {
        kind: HealthProblem::SICK_NODE.to_owned(),
        summary: format!("{name} is sick: {}", findings.join("; ")),
        nodes: vec![name],
        demoted: is_demoted,
        evidence: complaints.iter().map(Complaint::to_wire).collect(),
        effect: effect.to_owned(),
        advice: advice.to_owned(),
    }
}

fn bad_link(ends: [String; 2], mut complaints: Vec<Complaint>) -> HealthProblem {
    complaints.sort_by(|one, other| one.witness.cmp(&other.witness));
    let findings = Vec::from_iter(complaints.iter().map(|complaint| finding(&[complaint], &complaint.peer)));
    HealthProblem {
        kind: HealthProblem::BAD_LINK.to_owned(),
        summary: format!("the link between {} and {} is bad: {}", ends[0], ends[1], findings.join("; ")),
        nodes: ends.into(),
        demoted: false,
        evidence: complaints.iter().map(Complaint::to_wire).collect(),
        effect: "Calls avoid a bad link where another replica can answer them or pass them on".to_owned(),
        advice: "Check the routes and firewalls between its ends, and stop no other node until it is repaired"
            .to_owned(),
    }
}

/// What witnesses with the same kind of symptom say about `subject`, with the figures of the median witness.
fn finding(alike: &[&Complaint], subject: &str) -> String {
    let mut symptoms = Vec::from_iter(alike.iter().map(|complaint| complaint.symptom));
    symptoms.sort_by_key(|symptom| match *symptom {
        Symptom::SlowAnswers(slowness) | Symptom::SlowDisk(slowness) => slowness.took_ms,
        Symptom::Outages { count } => count,
        Symptom::Cut => 0,
    });
    let what = match symptoms[symptoms.len() / 2] {
        Symptom::SlowAnswers(Slowness { took_ms, usual_ms }) => {
            format!("{subject} answers after {took_ms} ms, against {usual_ms} ms for the others")
        }
        // A slow disk never makes a link bad, so the subject is the sick node.
        Symptom::SlowDisk(Slowness { took_ms, usual_ms }) => {
            format!("its disk takes {took_ms} ms, against {usual_ms} ms on the others")
        }
        Symptom::Outages { count } => format!("{subject} has gone silent {count} times within two minutes"),
        Symptom::Cut => format!("{subject} does not answer, although other nodes reach it"),
    };

    let witnesses = Vec::from_iter(alike.iter().map(|complaint| complaint.witness.as_str()));
    let (last, others) = witnesses.split_last().expect("a finding has a witness");
    match others.len() {
        0 => format!("{last} finds that {what}"),
        1..=WITNESSES_MAX => format!("{} and {last} find that {what}", others.join(", ")),
        _ => {
            let (named, counted) = witnesses.split_at(WITNESSES_MAX);
            format!("{} and {} others find that {what}", named.join(", "), counted.len())
        }
    }
}

/// The name that responses and metrics use.
fn symptom_name(symptom: Symptom) -> &'static str {
    match symptom {
        Symptom::SlowAnswers(_) => "slow-answers",
        Symptom::SlowDisk(_) => "slow-disk",
        Symptom::Outages { .. } => "outages",
        Symptom::Cut => "cut",
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn evidence(witness: u128, peer: u128, symptom: Symptom) -> Evidence {
        Evidence { witness: NodeId(witness), peer: NodeId(peer), symptom }
    }

    pub fn slow_disk(took_ms: u32) -> Symptom {
        Symptom::SlowDisk(Slowness { took_ms, usual_ms: 2 })
    }

    /// The problems if node-9 is sick. Its witnesses are node-1, node-2 and so on.
    pub fn sick(is_demoted: bool, symptoms: &[Symptom]) -> Vec<HealthProblem> {
        let evidence = symptoms.iter().zip(1..).map(|(symptom, witness)| evidence(witness, 9, *symptom)).collect();
        named(&Verdict { sick: vec![SickNode { id: NodeId(9), is_demoted, evidence }], bad_links: Vec::new() })
    }

    pub fn named(verdict: &Verdict) -> Vec<HealthProblem> {
        of(verdict, |id| format!("node-{}", id.0))
    }

    #[test]
    fn a_sick_node_is_named_with_its_witnesses_and_their_figures() {
        let [problem] = &sick(true, &[slow_disk(290), slow_disk(310)])[..] else { panic!("one problem") };
        assert_eq!(
            problem.summary,
            "node-9 is sick: node-1 and node-2 find that its disk takes 310 ms, against 2 ms on the others"
        );
        assert_eq!((problem.sick_node(), problem.demoted), (Some("node-9"), true));
        let HealthEvidence { witness, peer, symptom, took_ms, usual_ms, outages } = &problem.evidence[0];
        assert_eq!([witness, peer, symptom], ["node-1", "node-9", "slow-disk"]);
        assert_eq!([*took_ms, *usual_ms, *outages], [290, 2, 0]);
        assert!(problem.advice.contains("volume"));
    }

    #[test]
    fn each_symptom_has_its_clause_and_many_witnesses_are_counted() {
        let mut symptoms = [3, 9, 4, 3, 5].map(|count| Symptom::Outages { count }).to_vec();
        symptoms.push(Symptom::SlowAnswers(Slowness { took_ms: 400, usual_ms: 1 }));
        assert_eq!(
            sick(true, &symptoms)[0].summary,
            "node-9 is sick: node-1, node-2, node-3 and 2 others find that it has gone silent 4 times within two \
             minutes; node-6 finds that it answers after 400 ms, against 1 ms for the others"
        );
    }

    #[test]
    fn users_are_not_told_to_take_away_a_sick_node_that_the_cluster_needs() {
        let problem = &sick(false, &[slow_disk(300)])[0];
        assert!(problem.effect.contains("not demoted") && problem.advice.starts_with("First get the other nodes"));
    }

    #[test]
    fn both_directions_of_a_link_are_one_problem() {
        let bad_links = [(2, 1), (3, 1), (1, 2)].map(|(witness, peer)| evidence(witness, peer, Symptom::Cut)).into();
        let problems = named(&Verdict { sick: Vec::new(), bad_links });
        assert_eq!(Vec::from_iter(problems.iter().map(|problem| problem.evidence.len())), [2, 1]);
        assert_eq!(
            problems[1].summary,
            "the link between node-1 and node-3 is bad: node-3 finds that node-1 does not answer, although other \
             nodes reach it"
        );
        let far_ends = ["node-1", "node-2", "node-3"].map(|node| problems[0].link_from(node));
        assert_eq!((far_ends, problems[0].sick_node()), ([Some("node-2"), Some("node-1"), None], None));
    }
}
