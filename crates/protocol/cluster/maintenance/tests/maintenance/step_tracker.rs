//! When the driver seals a step, switches the epoch, or gives up, given reports that are made by hand.

use std::collections::BTreeSet;

use dynamo_maintenance::repair::fill::Fill;
use dynamo_maintenance::topology::report::{FillReport, Report, TableReport};
use dynamo_maintenance::topology::step::{Affected, Step};
use dynamo_maintenance::topology::step_tracker::{Decision, StepTracker};
use dynamo_ring::NodeId;
use dynamo_transfer::Ended;

const S: u64 = 1_000_000;

/// One partition moves from node 3 to node 4. N is 3, and two old replicas are needed.
fn step() -> Step {
    let old = vec![NodeId(1), NodeId(2), NodeId(3)];
    let affected = Affected { partition: 5, sources: old.clone(), old, gained: vec![NodeId(4)], accept_loss: false };
    Step { version: 9, epoch: 1, affected: vec![affected], tables: false }
}

fn nodes(ids: &[u128]) -> Vec<NodeId> {
    ids.iter().map(|id| NodeId(*id)).collect()
}

fn alive(ids: &[u128]) -> BTreeSet<NodeId> {
    nodes(ids).into_iter().collect()
}

/// The old replicas say that they are complete and have not sealed.
fn says(tracker: &mut StepTracker, version: u64, ids: &[u128]) {
    for id in ids {
        tracker.on_report(NodeId(*id), Report { version, ..Report::default() });
    }
}

fn seals(tracker: &mut StepTracker, ids: &[u128]) {
    for id in ids {
        tracker.on_report(NodeId(*id), Report { version: 9, sealed: true, ..Report::default() });
    }
}

fn fills(tracker: &mut StepTracker, caught_up: &[u128], drained: &[u128]) {
    let fill = FillReport { partition: 5, caught_up: nodes(caught_up), drained: nodes(drained) };
    tracker.on_report(NodeId(4), Report { version: 9, fills: vec![fill], ..Report::default() });
}

#[test]
fn replicas_seal_only_when_the_gaining_node_has_caught_up_with_all_that_answer() {
    let mut tracker = StepTracker::default();
    let step = step();
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 3, 4]), S), Decision::Wait);
    fills(&mut tracker, &[1, 2], &[]);
    says(&mut tracker, 9, &[1, 3]);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 3, 4]), S), Decision::Wait);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 4]), S), Decision::Wait, "2 has not said that it is complete");
    says(&mut tracker, 9, &[2]);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 4]), S), Decision::Seal);
    // One old replica is too few, whatever it has given.
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 4]), S), Decision::Wait);
    fills(&mut tracker, &[1, 2, 3], &[]);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 3, 4]), S), Decision::Seal);
}

#[test]
fn the_epoch_switches_only_when_sealed_partitions_are_fully_copied() {
    let mut tracker = StepTracker::default();
    let step = step();
    let all = alive(&[1, 2, 3, 4]);
    fills(&mut tracker, &[1, 2, 3], &[]);
    seals(&mut tracker, &[1, 2, 3]);
    assert_eq!(tracker.decide(&step, 2, &all, S), Decision::Seal);
    fills(&mut tracker, &[1, 2, 3], &[1]);
    assert_eq!(tracker.decide(&step, 2, &all, S + 2), Decision::Seal);
    // These are enough, but another replica that answers may still follow. The driver waits for it.
    fills(&mut tracker, &[1, 2, 3], &[1, 2]);
    assert_eq!(tracker.decide(&step, 2, &all, S + 3), Decision::Seal);
    assert_eq!(tracker.decide(&step, 2, &all, 3 * S), Decision::SwitchEpoch);
    fills(&mut tracker, &[1, 2, 3], &[1, 2, 3]);
    assert_eq!(tracker.decide(&step, 2, &all, S + 4), Decision::SwitchEpoch);
}

#[test]
fn a_copy_from_an_unsealed_replica_does_not_count() {
    let mut tracker = StepTracker::default();
    let step = step();
    fills(&mut tracker, &[1, 2, 3], &[1, 2, 3]);
    seals(&mut tracker, &[1]);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 3, 4]), 5 * S), Decision::Seal);
    // Three are needed if a bucket reads one and writes three.
    seals(&mut tracker, &[1, 2]);
    assert_eq!(tracker.decide(&step, 3, &alive(&[1, 2, 4]), 5 * S), Decision::Seal);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 4]), 5 * S), Decision::SwitchEpoch);
}

#[test]
fn reports_of_another_version_say_nothing() {
    let mut tracker = StepTracker::default();
    let step = step();
    let old = |report| Report { version: 8, ..report };
    let fill = FillReport { partition: 5, caught_up: nodes(&[1, 2, 3]), drained: nodes(&[1, 2, 3]) };
    tracker.on_report(NodeId(4), old(Report { fills: vec![fill], ..Report::default() }));
    for id in 1..=3 {
        tracker.on_report(NodeId(id), old(Report { sealed: true, ..Report::default() }));
    }
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 3, 4]), S), Decision::Wait);
}

#[test]
fn replicas_that_are_sealed_for_too_long_serve_again_and_the_step_is_tried_later() {
    let mut tracker = StepTracker::default();
    let step = step();
    let all = alive(&[1, 2, 3, 4]);
    fills(&mut tracker, &[1, 2, 3], &[]);
    seals(&mut tracker, &[1, 2, 3]);
    assert_eq!(tracker.decide(&step, 2, &all, S), Decision::Seal);
    assert_eq!(tracker.decide(&step, 2, &all, 10 * S), Decision::Unseal);
    // The same step under the next version. The nodes have caught up again, but the driver waits for a while.
    let again = Step { version: 10, epoch: 2, ..step };
    let fill = FillReport { partition: 5, caught_up: nodes(&[1, 2, 3]), drained: vec![] };
    tracker.on_report(NodeId(4), Report { version: 10, fills: vec![fill], ..Report::default() });
    says(&mut tracker, 10, &[1, 2, 3]);
    assert_eq!(tracker.decide(&again, 2, &all, 11 * S), Decision::Wait);
    assert_eq!(tracker.decide(&again, 2, &all, 16 * S), Decision::Seal);
}

#[test]
fn a_replica_that_is_lost_is_not_waited_for() {
    let mut step = step();
    step.affected[0].sources = nodes(&[1, 2]);
    let mut tracker = StepTracker::default();
    fills(&mut tracker, &[1, 2], &[1, 2]);
    seals(&mut tracker, &[1, 2]);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 4]), S), Decision::SwitchEpoch);
    assert_eq!(tracker.decide(&step, 3, &alive(&[1, 2, 4]), S), Decision::SwitchEpoch);
}

fn lacks(tracker: &mut StepTracker, id: u128) {
    let lacking = vec![5];
    tracker.on_report(NodeId(id), Report { version: 9, sealed: true, lacking, ..Report::default() });
}

#[test]
fn a_replica_that_is_not_complete_is_not_counted() {
    let mut tracker = StepTracker::default();
    let step = step();
    // Two of three are enough, and two are complete.
    fills(&mut tracker, &[1, 2, 3], &[]);
    seals(&mut tracker, &[1, 2]);
    lacks(&mut tracker, 3);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 3, 4]), S), Decision::Seal);
    fills(&mut tracker, &[1, 2, 3], &[1, 2]);
    assert_eq!(
        tracker.decide(&step, 2, &alive(&[1, 2, 3, 4]), S),
        Decision::SwitchEpoch,
        "it is not waited for either"
    );
    // One of these is down. The other one is not enough, sealed or not.
    assert_eq!(tracker.progress(&step, 2, &alive(&[2, 3, 4]), |id| id.0.to_string()).blocked_by, ["1 does not answer"]);
    let mut tracker = StepTracker::default();
    let mut step = step;
    step.affected[0].sources = nodes(&[2, 3]);
    fills(&mut tracker, &[2, 3], &[]);
    says(&mut tracker, 9, &[2]);
    tracker.on_report(NodeId(3), Report { version: 9, lacking: vec![5], ..Report::default() });
    assert_eq!(tracker.decide(&step, 2, &alive(&[2, 3, 4]), S), Decision::Wait);
    let blocked = tracker.progress(&step, 2, &alive(&[2, 3, 4]), |id| id.0.to_string()).blocked_by;
    assert!(blocked[0].starts_with("waiting for 3, which is being refilled; "), "{blocked:?}");
    step.affected[0].accept_loss = true;
    assert_eq!(tracker.decide(&step, 2, &alive(&[2, 3, 4]), S), Decision::Seal);
    assert!(tracker.progress(&step, 2, &alive(&[2, 3, 4]), |id| id.0.to_string()).blocked_by.is_empty());
}

#[test]
fn two_lost_replicas_of_three_are_too_many_unless_a_loss_is_accepted() {
    let mut tracker = StepTracker::default();
    let mut step = step();
    step.affected[0].sources = nodes(&[1]);
    fills(&mut tracker, &[1], &[1]);
    seals(&mut tracker, &[1]);
    assert_ne!(tracker.decide(&step, 2, &alive(&[1, 4]), S), Decision::SwitchEpoch);
    let blocked = tracker.progress(&step, 2, &alive(&[1, 4]), |id| id.0.to_string()).blocked_by;
    assert!(blocked[0].starts_with("1 of the 2 homes are left that must be read of partition 5; "), "{blocked:?}");
    step.affected[0].accept_loss = true;
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 4]), S), Decision::SwitchEpoch);
}

/// If R or W is 1, everything is needed from all replicas. But one replica that is down for good may be replaced.
#[test]
fn one_lost_replica_is_allowed_and_a_second_only_where_enough_are_left() {
    let cases = [
        (2, 3, 0, 2),
        (2, 3, 1, 2),
        (3, 3, 0, 3),
        (3, 3, 1, 2),
        (3, 3, 2, 2),
        (3, 5, 2, 3),
        (5, 5, 2, 4),
        (1, 1, 1, 1),
    ];
    for (needed, replicas, lost, wanted) in cases {
        assert_eq!(
            dynamo_maintenance::topology::step::sources_needed(needed, replicas, lost),
            wanted,
            "{needed} of {replicas}, {lost} lost"
        );
    }
}

#[test]
fn seals_are_enough_when_no_node_gains() {
    let mut step = step();
    step.affected[0].gained.clear();
    let mut tracker = StepTracker::default();
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 3]), S), Decision::Seal);
    seals(&mut tracker, &[1, 2, 3]);
    assert_eq!(tracker.decide(&step, 2, &alive(&[1, 2, 3]), S), Decision::SwitchEpoch);
}

/// The request for everything may overtake a seal that is on its way to the source's disk.
#[test]
fn a_source_that_has_not_sealed_yet_is_compared_again_soon() {
    let mut fill = Fill::new(5, nodes(&[1]));
    let source = NodeId(1);
    let both = alive(&[1]);
    let compared = |fill: &mut Fill, sealed, now| {
        assert_eq!(fill.next(true, &both, now), [source]);
        fill.begun(source);
        fill.ended(source, Ended::Complete { sealed, peer_is_complete: true, equal: true }, now);
    };
    fill.sealing();
    compared(&mut fill, false, S);
    compared(&mut fill, false, S + S / 20);
    compared(&mut fill, true, S + S / 10);
    assert!(fill.next(true, &both, 100 * S).is_empty());
    assert_eq!(fill.drained(), [source]);
}

#[test]
fn a_late_node_is_named_after_a_delay_and_an_unreachable_node_at_once() {
    let mut tracker = StepTracker::default();
    let step = step();
    let all = alive(&[1, 2, 3, 4]);
    let blocked = |tracker: &StepTracker, alive: &BTreeSet<NodeId>| {
        tracker.progress(&step, 2, alive, |id| id.0.to_string()).blocked_by
    };
    tracker.decide(&step, 2, &all, S);
    assert!(blocked(&tracker, &all).is_empty());
    assert_eq!(blocked(&tracker, &alive(&[1, 3, 4])), ["2 does not answer"]);
    seals(&mut tracker, &[1, 2, 3]);
    tracker.decide(&step, 2, &all, 5 * S);
    assert_eq!(blocked(&tracker, &all), ["4 has not reported yet"]);
    let next = Step { version: 10, ..step.clone() };
    assert!(tracker.progress(&next, 2, &all, |id| id.0.to_string()).blocked_by.is_empty(), "it has only begun");
}

#[test]
fn only_repeated_copy_failures_are_reported() {
    let mut fill = Fill::new(5, nodes(&[1, 2]));
    for failures in 1..=4 {
        assert_eq!(fill.error(), None, "after {failures} failures");
        fill.begun(NodeId(2));
        fill.ended(NodeId(2), Ended::Silent, S);
    }
    assert_eq!(fill.error(), Some((NodeId(2), Ended::Silent)));
    fill.begun(NodeId(1));
    fill.ended(NodeId(1), Ended::Complete { sealed: false, peer_is_complete: true, equal: true }, S);
    assert_eq!(fill.error(), None);
}

#[test]
fn an_emptied_home_refills_from_enough_complete_replicas_or_from_all() {
    let ended = |complete| Ended::Complete { sealed: false, peer_is_complete: complete, equal: true };
    let others = || [NodeId(1), NodeId(2), NodeId(3), NodeId(4)];
    // Of N = 5, three are needed: a write with W = 3 reached one of any three.
    let mut fill = Fill::new(7, others());
    fill.ended(NodeId(1), ended(true), S);
    fill.ended(NodeId(2), ended(true), S);
    fill.ended(NodeId(3), ended(false), S);
    assert!(!fill.is_refilled(3), "node 3 was emptied too: what node 4 alone has would be missed");
    fill.ended(NodeId(3), ended(true), 2 * S);
    assert!(fill.is_refilled(3), "it is complete by now");
    // A new cluster, or one in which all disks were emptied. No node has more than this.
    let mut fill = Fill::new(7, others());
    for other in others() {
        assert!(!fill.is_refilled(3));
        fill.ended(other, ended(false), S);
    }
    assert!(fill.is_refilled(3));
}

#[test]
fn a_step_waits_for_the_leader_of_the_tables() {
    let mut tracker = StepTracker::default();
    let step = Step { tables: true, ..step() };
    let decide = |tracker: &mut StepTracker, sealed, caught_up: &[u16], handed_over: &[u16]| {
        let tables = TableReport { caught_up: caught_up.to_vec(), handed_over: handed_over.to_vec(), sealed };
        let report = Report { version: 9, sealed, tables, ..Report::default() };
        tracker.on_report(NodeId(1), Report::decode(&report.encode()).unwrap());
        tracker.decide(&step, 2, &alive(&[1, 2, 3, 4]), S)
    };
    fills(&mut tracker, &[1, 2, 3], &[]);
    says(&mut tracker, 9, &[2, 3]);
    assert_eq!(decide(&mut tracker, false, &[], &[]), Decision::Wait);
    assert_eq!(decide(&mut tracker, false, &[5], &[]), Decision::Seal);
    fills(&mut tracker, &[1, 2, 3], &[1, 2, 3]);
    seals(&mut tracker, &[2, 3]);
    assert_eq!(decide(&mut tracker, true, &[5], &[]), Decision::Seal);
    assert_eq!(decide(&mut tracker, true, &[5], &[5]), Decision::SwitchEpoch);
}
