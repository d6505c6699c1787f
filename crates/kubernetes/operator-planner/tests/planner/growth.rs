//! Tests volumes that grow by themselves.

use dynamo_operator_planner::{Action, PodId, Why, conditions, plan};

use crate::world::{World, until_waits, waits, wanted, zones};

const GIB: u64 = 1 << 30;

/// Three nodes with a gibibyte of data each, on volumes of ten.
fn settled(max_gib: Option<u64>) -> World {
    let mut spec = wanted(3, 3);
    spec.storage.size_bytes = 10 * GIB;
    spec.storage.max_bytes = max_gib.map(|gib| gib * GIB);
    let mut world = World::new(7, spec, "abcd", 1);
    world.wanted.zones = Some(zones("abc"));
    world.data_bytes = GIB;
    world.settle(600);
    world.run(40);
    world
}

fn sizes_gib(world: &World) -> Vec<u64> {
    world.kube.claims.values().map(|claim| claim.size_bytes / GIB).collect()
}

#[test]
fn volumes_stay_ahead_of_the_data_although_a_resize_is_slow() {
    let mut world = settled(Some(40));
    world.kube.resize_s = 120;
    let pods = Vec::from_iter(world.kube.pods.values().map(|pod| pod.uid.clone()));
    let mut steps = Vec::new();
    while world.data_bytes < 28 * GIB {
        world.data_bytes += 10 << 20;
        world.step();
        // What a node keeps free: its reserve, and the room for merges.
        let kept = (448 << 20) + world.data_bytes / 16;
        assert!(world.kube.claims.values().all(|claim| claim.capacity_bytes > world.data_bytes + kept));
        for (action, _) in &world.last_writes {
            if let Action::GrowClaim { pod, to_bytes, .. } = action
                && pod.set == "c-a"
            {
                steps.push(to_bytes / GIB);
            }
        }
    }
    assert_eq!(steps, [15, 23, 35, 40]);
    world.run(120);
    world.stays_settled();
    assert!(world.kube.pods.values().map(|pod| &pod.uid).eq(&pods), "no pod restarts");
}

#[test]
fn nothing_grows_without_a_limit_in_the_spec() {
    let mut world = settled(None);
    world.data_bytes = 9 * GIB;
    world.stays_settled();
    assert_eq!(sizes_gib(&world), [10; 3]);
}

#[test]
fn new_and_replaced_claims_have_the_grown_size_from_the_start() {
    let mut world = settled(Some(40));
    world.data_bytes = 8 * GIB;
    world.run(60);
    assert_eq!(sizes_gib(&world), [15; 3]);

    world.data_bytes = GIB;
    let pod = PodId::new("c-a", 0);
    let disk = world.kube.claims[&pod].uid.clone();
    world.wanted.maintenance.replace.insert(pod.clone(), disk.clone());
    world.wanted.zones = Some(zones("abcd"));
    world.wanted.replicas = 5;
    for _ in 0..300 {
        world.step();
        assert!(sizes_gib(&world).iter().all(|gib| *gib == 15), "{:?}", world.kube.claims);
    }
    world.settle(1);
    assert_ne!(world.kube.claims[&pod].uid, disk);
}

#[test]
fn the_limit_needs_a_person() {
    let mut world = settled(Some(12));
    world.data_bytes = 9 * GIB;
    assert!(until_waits(&mut world, "VolumesAtLimit").contains("beyond 12Gi: raise spec.storage.maxSize"));
    assert_eq!(sizes_gib(&world), [12; 3]);
    let observed = world.observe(0);
    let planned = plan(&world.wanted, &observed, &world.operators[0].memory);
    assert_eq!(conditions(&observed, &planned).degraded.reason, "VolumesAtLimit");

    world.wanted.storage.max_bytes = Some(20 * GIB);
    world.run(100);
    assert_eq!((sizes_gib(&world), waits(&world)), (vec![18; 3], vec![]));
}

#[test]
fn a_class_that_cannot_expand_is_reported_and_a_move_helps() {
    let mut world = settled(Some(40));
    world.kube.cannot_expand = true;
    world.data_bytes = 8 * GIB;
    assert!(until_waits(&mut world, "VolumesCannotGrow").contains("`kubectl dynamo move c-a-0`"));
    world.run(100);
    assert_eq!(sizes_gib(&world), [10; 3]);

    let claims = world.kube.claims.iter().map(|(pod, claim)| (pod.clone(), claim.uid.clone()));
    world.wanted.maintenance.moves = claims.collect();
    world.settle(600);
    world.stays_settled();
    assert_eq!((sizes_gib(&world), waits(&world)), (vec![15; 3], vec![]));
}

#[test]
fn a_resize_that_hangs_is_reported_and_asked_for_once() {
    let mut world = settled(Some(40));
    world.kube.resize_s = 100_000;
    world.data_bytes = 8 * GIB;
    world.stays_settled();
    assert_eq!(sizes_gib(&world), [15; 3]);
    assert!(matches!(&waits(&world)[..], [Why::VolumesResize { pods }] if pods.len() == 3));
    assert!(until_waits(&mut world, "VolumesResize").contains("`kubectl dynamo move c-a-0`"));
}
