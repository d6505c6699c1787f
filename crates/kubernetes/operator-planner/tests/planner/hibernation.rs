//! Tests hibernation. The model's judge checks each write, as in `converges`.

use dynamo_operator_planner::{Action, ClusterConditions, HIBERNATED, PodId, Wanted, Why, conditions, plan};
use dynamo_test_long::long;

use crate::world::{World, wanted, zones};

fn settled(seed: u64, replicas: u32) -> World {
    let spec = Wanted { zones: Some(zones("abc")), ..wanted(replicas, 3) };
    let mut world = World::new(seed, spec, "abcd", 2);
    world.settle(600);
    world
}

fn falls_asleep(world: &mut World) {
    world.wanted.maintenance.hibernate = true;
    for _ in 0..6000 {
        world.step();
        if world.kube.pods.is_empty() && world.kube.sets.values().all(|set| set.replicas == 0) {
            return world.run(60);
        }
    }
    let waits = plan(&world.wanted, &world.observe(0), &world.operators[0].memory).waits;
    panic!("seed {}: the cluster does not sleep: {waits:?}\n{}", world.seed, world.log.join("\n"));
}

fn wakes(world: &mut World) {
    world.wanted.maintenance.hibernate = false;
    world.settle(6000);
    world.stays_settled();
}

fn disks(world: &World) -> Vec<String> {
    world.kube.claims.values().map(|claim| claim.uid.clone()).collect()
}

#[long]
#[test]
fn a_cluster_sleeps_without_a_fault_and_wakes_with_its_disks_and_its_ring() {
    let mut world = settled(1, 7);
    let before = (disks(&world), world.nodes.epoch);
    falls_asleep(&mut world);
    world.stays_settled();
    let observed = world.observe(0);
    let plan = plan(&world.wanted, &observed, &world.operators[0].memory);
    assert_eq!(plan.waits, [Why::Hibernated]);
    let ClusterConditions { available, progressing, degraded, ring_settled, data_safe } = conditions(&observed, &plan);
    assert!(
        [available, progressing, degraded, ring_settled, data_safe]
            .iter()
            .all(|condition| condition.reason == HIBERNATED)
    );
    wakes(&mut world);
    assert_eq!((disks(&world), world.nodes.epoch), before);
}

#[long]
#[test]
fn edits_of_a_sleeping_cluster_take_effect_when_it_wakes() {
    for replicas in [3, 9] {
        let mut world = settled(2, 6);
        falls_asleep(&mut world);
        world.wanted.replicas = replicas;
        world.wanted.template = "two".to_owned();
        world.stays_settled();
        assert_eq!(world.kube.claims.len(), 6);
        wakes(&mut world);
    }
}

#[test]
fn a_waking_that_was_interrupted_goes_on_with_the_template_that_the_pods_had() {
    let mut world = settled(7, 3);
    falls_asleep(&mut world);
    world.wanted.maintenance.hibernate = false;
    world.wanted.template = "two".to_owned();
    let mut observed = world.observe(0);
    observed.sets.get_mut("c-a").unwrap().replicas = 1;
    let actions = plan(&world.wanted, &observed, &world.operators[0].memory).actions;
    let raised = actions.iter().filter(|action| matches!(action, Action::RaiseSet { to, .. } if *to == (0..1)));
    assert_eq!(raised.count(), 2, "{actions:?}");
}

#[long]
#[test]
fn a_change_of_the_ring_ends_before_the_pods_stop() {
    for replicas in [3, 9] {
        let mut world = settled(3, 6);
        world.wanted.replicas = replicas;
        while world.nodes.change.is_none() {
            world.step();
        }
        falls_asleep(&mut world);
        assert!(world.nodes.change.is_none());
        assert_eq!(world.nodes.members.len(), replicas as usize);
        wakes(&mut world);
    }
}

#[test]
fn pods_whose_stateful_set_is_being_recreated_stop_too() {
    let mut world = settled(6, 3);
    world.wanted.storage.size_bytes += 1;
    while world.kube.sets.len() == 3 {
        world.step();
    }
    falls_asleep(&mut world);
    wakes(&mut world);
}

#[test]
fn a_paused_cluster_goes_on_serving() {
    let mut world = settled(4, 3);
    world.wanted.maintenance.paused = true;
    world.wanted.maintenance.hibernate = true;
    world.stays_settled();
    assert_eq!(world.kube.pods.len(), 3);
}

#[long]
#[test]
fn a_disk_that_is_deleted_during_sleep_is_replaced() {
    for pod in [PodId::new("c-a", 0), PodId::new("c-a", 1), PodId::new("c-c", 0)] {
        let mut world = settled(5, 4);
        falls_asleep(&mut world);
        world.kube.claims.get_mut(&pod).unwrap().deleting = true;
        world.run(60);
        wakes(&mut world);
    }
}

#[long]
#[test]
fn hibernation_amid_edits_and_accidents_harms_nothing() {
    for seed in 0..100 {
        let mut world = settled(seed, 3 + seed as u32 % 5);
        world.operator_faults.rough = true;
        for _ in 0..600 {
            world.step();
            match world.rng.below(100) {
                0 => world.edit(),
                1 => world.random_accident(),
                2 => world.wanted.maintenance.hibernate ^= true,
                _ => {}
            }
        }
        world.calm();
        falls_asleep(&mut world);
        wakes(&mut world);
    }
}
