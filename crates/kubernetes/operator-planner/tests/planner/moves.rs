//! Tests moves to other pools, storage classes and volumes. The judge checks at each write that no healthy pod stops
//! before its successor can run.

use std::panic::{AssertUnwindSafe, catch_unwind};

use dynamo_kube_model::{Bad, NETWORK, in_pool};
use dynamo_operator_planner::{Action, Edit, PodId, Reclaim, Uid, Why, plan};
use dynamo_test_long::long;

use crate::world::{World, until_waits, waits, wanted};

const GIB: u64 = 1 << 30;

/// A cluster in the pool `old`, beside the empty pool `new`. Each machine has room for one pod, and each pool for the
/// cluster and no more.
fn settled(seed: u64, replicas: u32, class: Option<&str>) -> World {
    let mut spec = wanted(replicas, replicas.min(3));
    spec.template = in_pool("one", "old");
    spec.storage.class = class.map(str::to_owned);
    let mut world = World::new(seed, spec, "", 1 + seed as usize % 2);
    world.kube.pods_per_host = Some(1);
    for pool in ["old", "new"] {
        world.kube.add_pool(pool, "abc", replicas.div_ceil(3));
    }
    (0..world.operators.len()).for_each(|operator| world.refresh(operator));
    world.settle(600);
    world.run(40);
    world
}

fn move_to(world: &mut World, pool: &str) {
    world.wanted.template = in_pool(&world.wanted.template, pool);
}

fn names(world: &World) -> Vec<String> {
    world.kube.pods.keys().map(PodId::to_string).collect()
}

/// The uids of the members' pods.
fn processes(world: &World) -> Vec<Uid> {
    world.nodes.members.keys().map(|pod| world.kube.pods[pod].uid.clone()).collect()
}

fn runs_in(world: &World, pool: &str) -> bool {
    world.kube.pods.values().all(|pod| pod.host.as_ref().is_some_and(|host| host.starts_with(pool)))
}

/// Runs until the cluster has settled, and checks that all members serve all the time.
fn settle_without_absence(world: &mut World) {
    for _ in 0..3000 {
        world.step();
        let absent = world.nodes.members.keys().find(|pod| !world.nodes.serves(pod));
        assert_eq!(absent, None, "{}", world.log.join("\n"));
        assert!(world.nodes.members.len() >= world.wanted.replicas as usize);
        if world.is_settled().is_ok() {
            break;
        }
    }
    world.settle(1);
    world.stays_settled();
}

fn ask_to_move(world: &mut World, pod: &PodId) {
    world.wanted.maintenance.moves.insert(pod.clone(), world.kube.claims[pod].uid.clone());
}

#[test]
fn one_edit_moves_local_volumes_to_a_pool_of_the_same_size() {
    for (replicas, pods) in [(1, "c-a-1"), (3, "c-a-1 c-b-1 c-c-1"), (5, "c-a-2 c-a-3 c-b-2 c-b-3 c-c-1")] {
        let mut world = settled(0, replicas, None);
        move_to(&mut world, "new");
        settle_without_absence(&mut world);
        assert!(runs_in(&world, "new"));
        assert_eq!(names(&world).join(" "), pods);
        assert!(world.kube.claims.keys().eq(world.kube.pods.keys()), "the old volumes are deleted");
    }
}

#[test]
fn one_edit_changes_the_class_with_or_without_the_pool() {
    for pool in ["old", "new"] {
        let mut world = settled(0, 6, Some("slow"));
        world.kube.add_pool("old", "abc", 3);
        world.wanted.storage.class = Some("fast".to_owned());
        move_to(&mut world, pool);
        settle_without_absence(&mut world);
        assert!(runs_in(&world, pool));
        assert!(world.kube.claims.values().all(|claim| claim.class.as_deref() == Some("fast")));
        assert!(world.kube.sets.values().all(|set| set.start == 2), "each node moves once");
    }
}

#[test]
fn a_pod_that_is_deleted_during_a_move_comes_back_on_its_own_machine() {
    let mut world = settled(0, 6, Some("slow"));
    world.wanted.storage.class = Some("fast".to_owned());
    move_to(&mut world, "new");
    while world.kube.pods.contains_key(&PodId::new("c-a", 0)) {
        world.step();
    }
    for pod in [PodId::new("c-a", 1), PodId::new("c-a", 2)] {
        world.kill(&pod);
        world.run(12);
        assert!(world.nodes.is_up(&pod), "{pod}: {}", world.log.join("\n"));
    }
    world.settle(900);
}

#[test]
fn nothing_stops_for_a_pool_or_class_that_is_missing_or_full() {
    let missing_pool = |world: &mut World| move_to(world, "missing");
    let missing_class = |world: &mut World| {
        world.kube.missing_classes.insert("missing".to_owned());
        world.wanted.storage.class = Some("missing".to_owned());
    };
    let no_room = |world: &mut World| world.wanted.storage.class = Some("fast".to_owned());
    for class in [None, Some(NETWORK)] {
        for edit in [&missing_pool as &dyn Fn(&mut World), &missing_class, &no_room] {
            let mut world = settled(0, 3, class);
            let spec = world.wanted.clone();
            let before = processes(&world);
            edit(&mut world);
            world.run(400);
            let why = until_waits(&mut world, "SuccessorStarts");
            assert!(why.contains("`kubectl describe pod c-a-1`"), "{why}");
            assert_eq!(processes(&world), before);

            world.wanted = spec;
            settle_without_absence(&mut world);
            assert_eq!(processes(&world), before);
            assert_eq!(world.kube.claims.len(), 3);
        }
    }
}

#[test]
fn a_typo_is_corrected_by_the_next_edit_even_if_volumes_are_retained() {
    let mut world = settled(0, 3, None);
    world.wanted.storage.on_scale_down = Reclaim::Retain;
    world.kube.missing_classes.insert("fsat".to_owned());
    for (pool, class) in [("nwe", "fsat"), ("new", "fsat"), ("new", "fast")] {
        assert_eq!(world.nodes.epoch, 1);
        move_to(&mut world, pool);
        world.wanted.storage.class = Some(class.to_owned());
        world.run(120);
    }
    world.settle(600);
    assert_eq!(names(&world), ["c-a-1", "c-b-1", "c-c-1"]);
    assert_eq!(world.kube.claims.len(), 6);
}

#[test]
fn volumes_that_follow_their_pods_only_restart() {
    let mut world = settled(0, 6, Some(NETWORK));
    let disks = |world: &World| Vec::from_iter(world.kube.claims.values().map(|claim| claim.uid.clone()));
    let before = disks(&world);
    move_to(&mut world, "new");
    world.settle(1800);
    world.stays_settled();
    assert!(runs_in(&world, "new"));
    assert_eq!(disks(&world), before);
    assert_eq!(world.nodes.epoch, 1, "no data moves");
    assert!(!world.log.iter().any(|line| line.contains("ChangeRing")));
}

#[test]
fn volumes_that_follow_their_pods_wait_for_room() {
    let mut world = settled(0, 6, Some(NETWORK));
    world.kube.add_pool("small", "abc", 1);
    move_to(&mut world, "small");
    world.run(1200);
    assert!(world.nodes.members.keys().all(|pod| world.nodes.serves(pod)));
    assert_eq!(world.nodes.members.keys().filter(|pod| world.kube.pods[pod].template == "one@small").count(), 3);
    until_waits(&mut world, "RoomIsTested");
    world.kube.add_pool("small", "abc", 2);
    world.settle(1200);
}

#[test]
fn a_drained_machine_hands_its_data_over_first() {
    let mut world = settled(0, 9, None);
    world.kube.add_pool("old", "b", 4);
    let pod = PodId::new("c-b", 1);
    let machine = world.kube.pods[&pod].host.clone().unwrap();
    world.kube.hosts.get_mut(&machine).unwrap().closed = true;
    ask_to_move(&mut world, &pod);
    settle_without_absence(&mut world);
    assert!(world.kube.pods.values().all(|pod| pod.host.as_ref() != Some(&machine)));
    assert_eq!(Vec::from_iter(world.kube.sets.values().map(|set| set.ordinals())), [0..3, 2..5, 0..3]);
}

#[test]
fn no_pod_restarts_on_a_cordoned_machine_that_has_its_volume() {
    let mut world = settled(0, 3, None);
    let pod = PodId::new("c-b", 0);
    let uid = world.kube.pods[&pod].uid.clone();
    world.kube.hosts.get_mut("old-b0").unwrap().closed = true;
    world.roll("two");
    world.run(400);
    assert!(until_waits(&mut world, "RestartWouldStrand").contains("`kubectl uncordon old-b0`"));
    assert_eq!(world.kube.pods[&pod].uid, uid);
    world.kube.hosts.get_mut("old-b0").unwrap().closed = false;
    world.settle(300);
}

#[test]
fn volumes_get_smaller_only_if_the_data_fits() {
    let mut world = settled(0, 3, None);
    world.kube.pods_per_host = None;
    world.wanted.storage.size_bytes = 100 * GIB;
    world.settle(300);
    world.data_bytes = 9 * GIB;
    let resize = |world: &mut World, bytes| {
        world.wanted.storage.size_bytes = bytes;
        world.wanted.storage.max_bytes = Some(bytes);
    };
    resize(&mut world, 10 * GIB);
    until_waits(&mut world, "DataWouldNotFit");
    world.run(200);
    assert_eq!(world.nodes.epoch, 1);

    resize(&mut world, 20 * GIB);
    settle_without_absence(&mut world);
    assert!(world.kube.claims.values().all(|claim| claim.size_bytes == 20 * GIB));
    assert!(world.kube.sets.values().all(|set| set.storage_bytes == 20 * GIB));
}

#[test]
fn a_moved_cluster_hibernates_scales_and_gets_its_statefulsets_back() {
    let mut world = settled(0, 3, None);
    world.kube.pods_per_host = None;
    move_to(&mut world, "new");
    world.wanted.maintenance.hibernate = true;
    until_waits(&mut world, "Hibernated");
    world.kube.delete_set("c-a", false, world.now, &mut world.rng);
    world.wanted.maintenance.hibernate = false;
    world.settle(300);
    assert_eq!(names(&world), ["c-a-1", "c-b-1", "c-c-1"]);
    for replicas in [4, 3] {
        world.wanted.replicas = replicas;
        world.settle(300);
        assert_eq!(world.kube.sets["c-a"].ordinals(), 1..replicas - 1);
    }
}

#[test]
fn a_node_that_is_down_is_removed_only_when_a_person_gives_its_disk_up() {
    let mut world = settled(0, 3, None);
    let pod = PodId::new("c-a", 0);
    world.held.insert(pod.clone(), u64::MAX);
    world.kill(&pod);
    world.run(20);
    move_to(&mut world, "new");
    world.run(400);
    assert!(world.nodes.members.contains_key(&pod) && world.kube.pods[&pod].template == "one@old");
    world.wanted.maintenance.replace.insert(pod.clone(), world.kube.claims[&pod].uid.clone());
    world.held.clear();
    world.settle(1800);
    assert!(runs_in(&world, "new"));
}

#[test]
fn an_empty_disk_for_which_its_pool_has_no_machine_follows_the_next_edit_at_once() {
    for (replicas, ordinal) in [(3, 0), (6, 0), (6, 1), (9, 0), (9, 2), (9, 1)] {
        let mut world = settled(0, replicas, None);
        let pod = PodId::new("c-c", ordinal);
        let disk = world.kube.claims[&pod].uid.clone();
        world.lose_machine(&pod);
        while world.kube.claims.get(&pod).is_none_or(|claim| claim.uid == disk) {
            world.step();
        }
        world.run(20);
        assert_eq!(world.kube.pods[&pod].host, None);

        move_to(&mut world, "new");
        world.run(200);
        assert!(world.nodes.members.keys().all(|pod| world.nodes.serves(pod)), "{}", world.log.join("\n"));
        world.settle(1800);
        assert!(runs_in(&world, "new"));
    }
}

#[test]
fn a_statefulset_with_fixed_seeds_is_created_again_before_its_first_successor() {
    let mut world = settled(0, 3, None);
    ask_to_move(&mut world, &PodId::new("c-a", 0));
    let mut observed = world.observe(0);
    observed.sets.values_mut().for_each(|set| set.has_fixed_seeds = true);
    let actions = plan(&world.wanted, &observed, &world.operators[0].memory).actions;
    assert!(matches!(&actions[..], [Action::DeleteSet { set, orphan: true, .. }] if set == "c-a"), "{actions:?}");
}

#[long]
#[test]
fn an_edit_is_taken_back_or_changed_at_any_second() {
    for (seed, after_s) in (0..200).step_by(7).enumerate() {
        for pool in ["old", "third"] {
            let mut world = settled(seed as u64, 6, None);
            world.kube.add_pool("third", "abc", 2);
            world.operator_faults.rough = seed % 3 == 0;
            move_to(&mut world, "new");
            world.run(after_s);
            move_to(&mut world, pool);
            world.run(200);
            world.calm();
            settle_without_absence(&mut world);
            assert!(runs_in(&world, pool));
        }
    }
}

/// Tests the judge itself.
#[test]
fn an_operator_that_restarts_what_has_to_move_is_caught() {
    let mut world = settled(0, 3, None);
    world.bad = Some(Bad::VolumesFollow);
    move_to(&mut world, "new");
    let report = catch_unwind(AssertUnwindSafe(|| world.run(60))).unwrap_err();
    assert!(report.downcast_ref::<String>().unwrap().contains("no machine takes it"));
}

#[test]
fn a_node_leaves_in_the_change_in_which_its_successor_joins() {
    let mut world = settled(0, 3, None);
    world.kube.pods_per_host = None;
    ask_to_move(&mut world, &PodId::new("c-b", 0));
    while world.nodes.change.is_none() {
        world.step();
    }
    let pod = PodId::new("c-b", 0);
    let successor = PodId::new("c-b", 1);
    let expected = [Edit::Join { pod: successor.clone(), weight: 1 }, Edit::Leave { pod: pod.clone() }];
    let is_move = |action: &Action| matches!(action, Action::ChangeRing { edits, .. } if *edits == expected);
    assert!(world.last_writes.iter().any(|(action, _)| is_move(action)), "{:?}", world.last_writes);

    world.wanted.maintenance.moves.clear();
    assert!(waits(&world).contains(&Why::NodeMoves { pod, successor }), "a move that has begun ends");
}
