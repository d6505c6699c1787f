//! Tests zones whose machines take none of the cluster's pods, both at the founding and when a founder was placed
//! there nevertheless.

use dynamo_operator_planner::{Founders, PodId, Why};
use dynamo_test_long::long;

use crate::world::{World, waits, wanted, zones};

fn close(world: &mut World, zone: &str, closed: bool) {
    for host in world.kube.hosts.values_mut().filter(|host| host.zone.as_deref() == Some(zone)) {
        host.closed = closed;
    }
}

fn is_closed(zone: &str) -> Why {
    Why::ZoneClosed { zone: zone.to_owned() }
}

#[test]
fn only_zones_whose_machines_take_pods_are_founded_in() {
    let mut world = World::new(7, wanted(4, 3), "abcd", 1);
    close(&mut world, "b", true);
    world.refresh(0);
    world.settle(600);
    assert_eq!(world.kube.zones, ["a", "c", "d"]);
    world.stays_settled();
    assert_eq!(waits(&world), [], "a control plane is no zone to be told of");
    close(&mut world, "b", false);
    world.refresh(0);
    assert_eq!(waits(&world), [Why::NewZone { zone: "b".to_owned() }]);
}

#[test]
fn a_cluster_makes_pods_for_an_autoscaler_if_no_machine_takes_them() {
    let mut world = World::new(7, wanted(3, 3), "ab", 1);
    ["a", "b"].iter().for_each(|zone| close(&mut world, zone, true));
    world.refresh(0);
    world.run(60);
    assert_eq!((world.observe(0).pods.len(), waits(&world).contains(&is_closed("a"))), (3, true));
    ["a", "b"].iter().for_each(|zone| close(&mut world, zone, false));
    world.settle(600);
    assert_eq!(world.kube.zones, ["a", "b"]);
}

#[test]
fn a_machine_that_is_cordoned_for_a_while_is_no_closed_zone() {
    let mut world = World::new(7, wanted(3, 3), "abc", 1);
    world.settle(600);
    close(&mut world, "b", true);
    world.stays_settled();
    assert_eq!(waits(&world), []);
}

/// An earlier release founded a cluster like this: a member of the first ring should run where no machine takes it.
fn founded_in_a_closed_zone(seed: u64, operators: usize) -> World {
    let mut world = World::new(seed, wanted(4, 3), "abcd", operators);
    close(&mut world, "d", true);
    let zones = ["a", "b", "c", "d"].map(str::to_owned);
    world.kube.zones = zones.to_vec();
    let founders = Founders { zones: zones.map(|zone| (zone, 1)).into() };
    world.write(&dynamo_operator_planner::Action::CreateFounders(founders)).expect("nobody else writes");
    (0..operators).for_each(|at| world.refresh(at));
    world
}

#[test]
fn a_founder_that_no_machine_took_starts_elsewhere_and_leaves_once_its_zone_is_taken_out() {
    let mut world = founded_in_a_closed_zone(7, 1);
    world.run(120);
    let stuck = PodId::new("c-d", 0);
    assert_eq!(world.kube.pods[&stuck].host, None);
    assert!(waits(&world).contains(&is_closed("d")), "{:?}", waits(&world));

    world.wanted.zones = Some(zones("abc"));
    world.settle(900);
    assert!(!world.kube.sets.contains_key("c-d") && !world.nodes.members.contains_key(&stuck));
    assert!(world.nodes.last_incarnation.contains_key(&stuck), "it left by the ring, which takes a process");
    world.stays_settled();
}

#[long]
#[test]
fn operators_that_see_old_things_and_die_free_a_founder_and_harm_nothing() {
    for seed in 0..8 {
        let mut world = founded_in_a_closed_zone(seed, 2);
        world.operator_faults.rough = true;
        world.run(60);
        world.wanted.zones = Some(zones("abc"));
        world.run(200);
        world.calm();
        world.settle(3000);
        assert!(!world.kube.sets.contains_key("c-d"));
        world.stays_settled();
    }
}
