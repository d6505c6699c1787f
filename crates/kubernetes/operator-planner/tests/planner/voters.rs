//! Tests the replacement of disks in rings where not each member votes, and after the loss of a zone.

use dynamo_operator_planner::{PodId, Uid, Why, plan};
use dynamo_test_long::long;

use crate::world::{World, wanted};

fn settled(replicas: u32) -> World {
    let mut world = World::new(7, wanted(replicas, 3), "abc", 1);
    world.settle(600);
    world
}

fn disks(world: &World) -> Vec<(PodId, Uid)> {
    world.kube.claims.iter().map(|(pod, claim)| (pod.clone(), claim.uid.clone())).collect()
}

/// Loses a zone for a while, and checks that the operator gives exactly its pods other disks.
fn heals(mut world: World, zone: &str) {
    let before = disks(&world);
    let epoch = world.nodes.epoch;
    world.lose_zone(zone);
    world.run(100);
    world.add_machines(zone);
    world.settle(1500);

    for ((pod, old), (_, new)) in before.iter().zip(disks(&world)) {
        assert_eq!(*old != new, pod.set == format!("c-{zone}"), "{pod} of {} pods", before.len());
    }
    assert_eq!(world.nodes.epoch, epoch, "the ring keeps its members");
}

#[long]
#[test]
fn each_zone_heals_after_it_has_lost_its_machines_and_volumes() {
    for replicas in 3..=12 {
        for zone in ["a", "b", "c"] {
            heals(settled(replicas), zone);
        }
    }
}

#[test]
fn the_larger_zone_of_four_nodes_heals_after_growing_and_after_shrinking() {
    for founders in [3, 5] {
        let mut world = settled(founders);
        world.wanted.replicas = 4;
        world.settle(900);
        // The claim of a node that has left goes a little later.
        world.run(60);
        heals(world, "a");
    }
}

#[test]
fn only_the_absence_of_a_voter_keeps_a_running_voter_on_its_disk() {
    let [voter, non_voter, given_up] = [("c-a", 0), ("c-a", 1), ("c-b", 0)].map(|(set, at)| PodId::new(set, at));
    let waits_without = |absent: &PodId| {
        let mut world = settled(4);
        let mut observed = world.observe(0);
        let ring = observed.ring.as_mut().unwrap();
        ring.nodes.get_mut(absent).unwrap().up = false;
        // The two share no partition, so that only the votes matter.
        ring.replicas.retain(|replicas| !replicas.contains(absent));
        world.wanted.maintenance.replace.insert(given_up.clone(), observed.claims[&given_up].uid.clone());
        plan(&world.wanted, &observed, &world.operators[0].memory).waits
    };
    let lacks_majority = |why: &Why| matches!(why, Why::ReplacementWouldBreakMajority { .. });
    assert!(!waits_without(&non_voter).iter().any(lacks_majority));
    let expected = Why::ReplacementWouldBreakMajority { pod: given_up.clone(), absent: vec![voter.clone()] };
    assert!(waits_without(&voter).contains(&expected));
}
