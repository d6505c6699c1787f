use dynamo_crd::status::{PlanStatus, PlannedStep, RingChange, RingStatus, StepState};
use dynamo_operator_planner::{
    PodId,
    disruption_slot::{DisruptionSlot, Work},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::*;

fn condition(kind: ConditionKind, status: &str, reason: &str) -> Condition {
    Condition {
        type_: kind.to_string(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: format!("the message of {reason}"),
        observed_generation: None,
        last_transition_time: Time(Timestamp::UNIX_EPOCH),
    }
}

fn with(conditions: Vec<Condition>) -> DynamoClusterStatus {
    DynamoClusterStatus { conditions, ..DynamoClusterStatus::default() }
}

/// The events while no work is under way.
fn of_status(before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> Vec<Notice> {
    super::of_status(before, after, None)
}

fn reasons(notices: &[Notice]) -> Vec<&str> {
    notices.iter().map(|notice| notice.reason.as_str()).collect()
}

#[test]
fn a_condition_is_told_when_it_changes_and_not_while_it_lasts() {
    let up = with(vec![condition(ConditionKind::Available, "True", "QuorumEverywhere")]);
    let down = with(vec![condition(ConditionKind::Available, "False", "QuorumLost")]);
    let notices = of_status(&up, &down);
    assert_eq!(notices, [Notice::warning("Unavailable", "the message of QuorumLost")]);
    assert_eq!(of_status(&down, &up), [Notice::normal("Available", "the message of QuorumEverywhere")]);
    assert_eq!(of_status(&up, &up), []);
    assert_eq!(of_status(&DynamoClusterStatus::default(), &down), [], "the first status is no turn");
}

#[test]
fn what_is_degraded_for_another_reason_is_told_again() {
    let degraded = |reason| with(vec![condition(ConditionKind::Degraded, "True", reason)]);
    assert_eq!(reasons(&of_status(&degraded("Forbidden"), &degraded("DiskRefuses"))), ["Degraded"]);
    let fine = with(vec![condition(ConditionKind::Degraded, "False", "AllServe")]);
    assert_eq!(reasons(&of_status(&degraded("Forbidden"), &fine)), ["Recovered"]);
    assert!(!of_status(&degraded("Forbidden"), &fine)[0].warning);
}

#[test]
fn of_a_new_cluster_it_is_told_when_it_is_available_and_not_how_its_nodes_came() {
    let status = |available, reason, state| DynamoClusterStatus {
        conditions: vec![condition(ConditionKind::Available, available, reason)],
        ..node(state, DiskState::Ok)
    };
    let starts = status("False", STARTING, NodeState::Starting);
    let suspect = status("False", STARTING, NodeState::Suspect);
    let serves = status("True", "QuorumEverywhere", NodeState::Serving);
    assert_eq!(of_status(&starts, &suspect), []);
    assert_eq!(reasons(&of_status(&suspect, &serves)), ["Available"]);
    let suspect = status("True", "QuorumEverywhere", NodeState::Suspect);
    assert_eq!(reasons(&of_status(&serves, &suspect)), ["NodeSuspect"]);
}

fn node(state: NodeState, disk: DiskState) -> DynamoClusterStatus {
    let node = NodeStatus {
        name: "shop-a-0".to_owned(),
        id: None,
        zone: "a".to_owned(),
        kubernetes_node: None,
        state,
        tokens: 0,
        incarnation: None,
        hints_about: 0,
        receiving: 0,
        disk,
        disk_used_percent: None,
        image: None,
    };
    DynamoClusterStatus { nodes: vec![node], ..DynamoClusterStatus::default() }
}

#[test]
fn nodes_and_disks_are_told_when_they_change() {
    let serving = node(NodeState::Serving, DiskState::Ok);
    let notices = of_status(&serving, &node(NodeState::Down, DiskState::Full));
    assert_eq!(reasons(&notices), ["NodeDown", "DiskFull"]);
    assert!(notices.iter().all(|notice| notice.warning));
    assert_eq!(reasons(&of_status(&node(NodeState::Down, DiskState::Full), &serving)), ["NodeBack", "DiskOk"]);
    let suspect = node(NodeState::Suspect, DiskState::Ok);
    assert_eq!(reasons(&of_status(&serving, &suspect)), ["NodeSuspect"]);
    assert_eq!(reasons(&of_status(&suspect, &node(NodeState::Down, DiskState::Ok))), ["NodeDown"]);
    assert_eq!(reasons(&of_status(&suspect, &serving)), ["NodeBack"]);
    assert_eq!(reasons(&of_status(&node(NodeState::Down, DiskState::Ok), &suspect)), [""; 0]);
    assert_eq!(of_status(&serving, &serving), []);
}

#[test]
fn a_planned_restart_causes_no_warning_unless_something_else_fails() {
    let status = |safe: [&str; 2], degraded: [&str; 2], states: [NodeState; 2]| {
        let mut nodes = states.map(|state| node(state, DiskState::Ok).nodes.remove(0));
        nodes[1].name = "shop-b-0".to_owned();
        let safe = condition(ConditionKind::DataSafe, safe[0], safe[1]);
        let degraded = condition(ConditionKind::Degraded, degraded[0], degraded[1]);
        DynamoClusterStatus { nodes: nodes.into(), ..with(vec![safe, degraded]) }
    };
    let well = status(["True", "AllReplicas"], ["False", "AllServe"], [NodeState::Serving; 2]);
    let work = Work::Restart { pods: [(PodId::new("shop-a", 0), "uid".to_owned())].into(), template: "t".to_owned() };
    let warnings = |degraded, other, work| {
        let after = status(["False", REPLICAS_MISSING], ["True", degraded], [NodeState::Down, other]);
        let notices = super::of_status(&well, &after, work);
        assert_eq!(reasons(&notices)[..3], ["DataAtRisk", "Degraded", "NodeDown"]);
        Vec::from_iter(notices.into_iter().filter(|notice| notice.warning).map(|notice| notice.reason))
    };
    assert_eq!(warnings(NODES_ABSENT, NodeState::Serving, Some(&work)), [""; 0]);
    assert_eq!(warnings("PodEndsAgain", NodeState::Serving, Some(&work)), ["Degraded"]);
    assert_eq!(warnings(NODES_ABSENT, NodeState::Down, Some(&work)), ["DataAtRisk", "Degraded", "NodeDown"]);
    assert_eq!(warnings(NODES_ABSENT, NodeState::Serving, None), ["DataAtRisk", "Degraded", "NodeDown"]);
}

#[test]
fn nodes_that_catch_up_cause_a_warning_only_after_an_absence_or_on_another_disk() {
    let status = |holds, state, receiving, incarnation| {
        let available = condition(ConditionKind::Available, holds, QUORUM_LOST);
        let safe = condition(ConditionKind::DataSafe, holds, REPLICAS_MISSING);
        let node = node(state, DiskState::Ok).nodes.remove(0);
        let nodes = vec![NodeStatus { receiving, incarnation: Some(incarnation), ..node }];
        DynamoClusterStatus { nodes, ..with(vec![available, safe]) }
    };
    let warnings = |state, incarnation| {
        let before = status("True", state, 0, 1);
        let after = status("False", NodeState::Serving, 8, incarnation);
        let notices = super::of_status(&before, &after, None).into_iter();
        notices.filter(|notice| notice.warning && ["Unavailable", "DataAtRisk"].contains(&&*notice.reason)).count()
    };
    assert_eq!(warnings(NodeState::Serving, 1), 0);
    assert_eq!(warnings(NodeState::Serving, 2), 2);
    assert_eq!(warnings(NodeState::Down, 1), 2);
}

#[test]
fn the_data_of_a_cluster_that_starts_is_not_at_risk() {
    let warns = |available: [&str; 2]| {
        let available = condition(ConditionKind::Available, available[0], available[1]);
        let status = |holds, reason| with(vec![available.clone(), condition(ConditionKind::DataSafe, holds, reason)]);
        let notices = super::of_status(&status("True", "AllReplicas"), &status("False", REPLICAS_MISSING), None);
        notices.iter().any(|notice| notice.warning)
    };
    assert!(!warns(["False", STARTING]));
    assert!(warns(["True", "Quorums"]));
}

#[test]
fn a_change_of_the_ring_is_told_at_its_end_and_when_it_stops_going_on() {
    let ring = |change: Option<&[&str]>, epoch| {
        let change = change.map(|waits| RingChange {
            what: "shop-a-1 joins".to_owned(),
            cancelled: false,
            steps: 4,
            steps_done: 1,
            waits_for: waits.iter().map(|why| (*why).to_owned()).collect(),
        });
        DynamoClusterStatus { ring: Some(RingStatus { epoch, members: 3, change }), ..DynamoClusterStatus::default() }
    };
    let notices = of_status(&ring(Some(&[]), 4), &ring(None, 5));
    assert_eq!(notices, [Notice::normal("RingSettled", "ring change (shop-a-1 joins) is done: epoch 5")]);
    let blocked = of_status(&ring(Some(&[]), 4), &ring(Some(&["shop-b-0 is down"]), 4));
    assert_eq!(reasons(&blocked), ["RingChangeBlocked"]);
    assert_eq!(of_status(&ring(Some(&["shop-b-0 is down"]), 4), &ring(Some(&["shop-b-0 is still down"]), 4)), []);
}

#[test]
fn what_waits_is_told_once_whatever_its_sentence_says_meanwhile() {
    let waiting = |sentence: &str| {
        let waits_for = if sentence.is_empty() { vec![] } else { vec![sentence.to_owned()] };
        let step = PlannedStep { what: "restart nodes".to_owned(), state: StepState::Blocked, waits_for };
        DynamoClusterStatus { plan: Some(PlanStatus { steps: vec![step] }), ..DynamoClusterStatus::default() }
    };
    let notices = of_status(&waiting(""), &waiting("up to 10 hints are not delivered yet"));
    assert_eq!(notices, [Notice::normal("Waiting", "restart nodes: up to 10 hints are not delivered yet")]);
    assert_eq!(of_status(&waiting("up to 10 hints"), &waiting("up to 100 hints")), []);
}

#[test]
fn what_is_done_is_told_in_the_planner_s_words() {
    let restart = Action::DeletePod { pod: PodId::new("shop-a", 0), uid: "u".to_owned(), under: 7 };
    assert_eq!(of_action(&restart), Some(Notice::normal("PodRestarted", "restart shop-a-0")));
    assert_eq!(of_action(&Action::CheckSets(BTreeMap::new())), None);
    let slot = |work| Action::TakeSlot { version: None, slot: DisruptionSlot { id: 1, work } };
    assert_eq!(of_action(&slot(Work::Ring)), None, "the change itself is told");
}

/// Kubernetes counts bytes, and refuses events with longer notes.
#[test]
fn a_note_fits_whatever_its_text_is() {
    for letter in ["a", "ß", "…", "𝄞"] {
        for length in [1, 300, 1021, 1022, 1023, 1024, 1025, 3000] {
            let text = letter.repeat(length);
            let note = cut(&text, NOTE_MAX);
            assert!(note.len() <= NOTE_MAX && (note == text || note.ends_with('…')), "{length} times {letter}");
            assert!(note.len() + 4 > NOTE_MAX.min(text.len()), "{length} times {letter}: {}", note.len());
        }
    }
}
