//! Tests the disruption budget, also while StatefulSets are missing.

use std::collections::BTreeMap;

use dynamo_operator_planner::{Action, PodId};

use crate::world::{World, wanted};

/// How many pods may be evicted now. The disruption controller counts a plain `minAvailable` by the pods alone.
fn allowed(world: &World) -> u32 {
    let ready = world.kube.pods.values().filter(|pod| pod.ready && pod.gone_at.is_none()).count() as u32;
    ready.saturating_sub(world.kube.budget.unwrap_or(0))
}

/// Runs until the cluster is settled, and calls `reconcile` every second.
fn watch(world: &mut World, mut reconcile: impl FnMut(&World)) {
    for _ in 0..900 {
        if world.is_settled().is_ok() {
            return;
        }
        world.step();
        reconcile(world);
    }
    panic!("not settled");
}

#[test]
fn never_more_than_one_pod_may_be_evicted_while_their_number_changes() {
    let mut world = World::new(7, wanted(3, 3), "abc", 1);
    world.settle(600);
    world.run(60);
    assert_eq!((world.kube.budget, allowed(&world)), (Some(2), 1));
    for replicas in [9, 4, 6] {
        world.wanted.replicas = replicas;
        watch(&mut world, |world| assert!(allowed(world) <= 1, "second {}: {:?}", world.now, world.kube.budget));
        world.run(60);
        assert_eq!((world.kube.budget, allowed(&world)), (Some(replicas - 1), 1));
    }
}

#[test]
fn a_statefulset_that_is_missing_lets_nobody_else_go() {
    let mut world = World::new(7, wanted(6, 3), "abc", 1);
    world.settle(600);
    world.run(60);
    let pods: BTreeMap<PodId, String> =
        world.kube.pods.iter().map(|(pod, view)| (pod.clone(), view.uid.clone())).collect();
    // The operator is away.
    world.operators[0].asleep_until = world.now + 60;
    world.kube.delete_set("c-a", true, world.now, &mut world.rng);
    world.run(30);
    assert_eq!((world.kube.budget, allowed(&world)), (Some(5), 1));
    watch(&mut world, |world| assert!(allowed(world) <= 1));
    assert!(world.kube.pods.iter().all(|(pod, view)| pods[pod] == view.uid));
}

/// The budget rises before pods are added, even if the operator dies in between.
#[test]
fn the_number_rises_before_there_are_more_pods() {
    let mut world = World::new(7, wanted(3, 3), "abc", 1);
    world.settle(600);
    world.run(60);
    world.wanted.replicas = 6;
    watch(&mut world, |world| {
        let raised = |(action, taken): &(Action, bool)| *taken && matches!(action, Action::RaiseSet { .. });
        if world.last_writes.iter().any(raised) {
            assert!(world.kube.budget >= Some(5));
        }
    });
}

#[test]
fn no_pods_are_added_while_the_number_may_not_rise() {
    let mut world = World::new(7, wanted(3, 3), "abc", 1);
    world.settle(600);
    world.run(60);
    world.refuses = |action| matches!(action, Action::SetBudget(_));
    world.wanted.replicas = 6;
    world.run(300);
    assert_eq!((world.kube.pods.len(), allowed(&world)), (3, 1));
    world.refuses = |_| false;
    world.settle(900);
    assert_eq!(world.kube.pods.len(), 6);
}
